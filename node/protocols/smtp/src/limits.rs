//! The table of fixed limits that a peer can reach. Configurable limits are not included. The guide
//! lists the same limits, and a test checks that they agree.

use posthouse_mta::{message, queue};

use crate::{server, session};

/// A fixed protocol limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The quantity that is limited.
    pub name: &'static str,
    pub value: u64,
    pub unit: &'static str,
}

const fn limit(name: &'static str, value: u64, unit: &'static str) -> Limit {
    Limit { name, value, unit }
}

/// All fixed limits.
pub const LIMITS: &[Limit] = &[
    limit("command line", posthouse_smtp_proto::MAX_MAIL_LINE as u64, "bytes"),
    limit("line of a sign-on", session::MAX_SASL_LINE as u64, "bytes"),
    limit("header of a message", message::MAX_HEADER as u64, "bytes"),
    limit("errors in one connection", session::MAX_ERRORS as u64, ""),
    limit("failed sign-ons in one connection", session::MAX_AUTH_FAILURES as u64, ""),
    limit("commands without a message in one connection", session::MAX_COMMANDS as u64, ""),
    limit(
        "unknown recipients from one outside address in an hour",
        posthouse_mta::MAX_UNKNOWN_RECIPIENTS as u64,
        "",
    ),
    limit(
        "messages being received at a time, all connections",
        server::MAX_BUFFERED_BYTES as u64,
        "bytes",
    ),
    limit(
        "mailboxes and outside addresses behind one message",
        posthouse_mta::MAX_TARGETS as u64,
        "",
    ),
    limit("wait for a command line", server::Timeouts::DEFAULT.command.as_secs(), "seconds"),
    limit("silence within a message", server::Timeouts::DEFAULT.data_idle.as_secs(), "seconds"),
    limit("wait for a whole message", server::Timeouts::DEFAULT.data_total.as_secs(), "seconds"),
    limit("TLS handshake", server::Timeouts::DEFAULT.handshake.as_secs(), "seconds"),
    limit(
        "wait for a client to take an answer",
        server::Timeouts::DEFAULT.write.as_secs(),
        "seconds",
    ),
    limit("connections to next hops", queue::MAX_CONNECTIONS as u64, ""),
    limit("connections to one domain", queue::MAX_CONNECTIONS_PER_DOMAIN as u64, ""),
    limit("recipients in one transaction with a next hop", queue::MAX_RECIPIENTS as u64, ""),
    limit("addresses of a domain tried in one attempt", queue::MAX_ADDRESSES as u64, ""),
    limit("hosts of a domain asked in vain in one attempt", queue::MAX_SESSIONS as u64, ""),
    limit(
        "connections anew to hosts that hang up in one attempt",
        queue::MAX_RECONNECTS as u64,
        "",
    ),
];

#[cfg(test)]
mod tests {
    use super::*;
    use posthouse_smtp_proto::Reply;

    const GUIDE: &str = include_str!("../../../../docs/reference/smtp.md");

    #[test]
    fn guide_lists_all_limits_replies_and_retry_delays() {
        for Limit { name, value, unit } in LIMITS {
            let row = format!("| {name} | {} |\n", format!("{value} {unit}").trim());
            assert!(GUIDE.contains(&row), "{row}");
        }
        for reply in Reply::ALL.iter().filter(|reply| reply.is_error()) {
            let (code, enhanced, text) = reply.parts();
            let row = format!("| {code} | {enhanced} | {text} |\n");
            assert!(GUIDE.contains(&row), "{row}");
        }
        let minutes = queue::RETRY_SCHEDULE.map(|delay| (delay.as_secs() / 60).to_string());
        assert!(GUIDE.contains(&format!("{} minutes", minutes.join(", "))));
    }
}
