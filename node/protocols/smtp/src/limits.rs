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
    limit("AUTH response line", session::MAX_SASL_LINE as u64, "bytes"),
    limit("message header", message::MAX_HEADER as u64, "bytes"),
    limit("errors per connection", session::MAX_ERRORS as u64, ""),
    limit("failed authentication attempts per connection", session::MAX_AUTH_FAILURES as u64, ""),
    limit("commands without a message per connection", session::MAX_COMMANDS as u64, ""),
    limit(
        "memory for messages being received by all protocols",
        posthouse_memory::RECEIVING_BYTES as u64,
        "bytes",
    ),
    limit(
        "mailboxes and external addresses per message after expansion",
        posthouse_mta::MAX_TARGETS as u64,
        "",
    ),
    limit("command timeout", server::Timeouts::DEFAULT.command.as_secs(), "seconds"),
    limit(
        "idle timeout during message data",
        server::Timeouts::DEFAULT.data_idle.as_secs(),
        "seconds",
    ),
    limit(
        "timeout for a complete message",
        server::Timeouts::DEFAULT.data_total.as_secs(),
        "seconds",
    ),
    limit("TLS handshake timeout", server::Timeouts::DEFAULT.handshake.as_secs(), "seconds"),
    limit("write timeout", server::Timeouts::DEFAULT.write.as_secs(), "seconds"),
    limit("recipients per outbound transaction", queue::MAX_RECIPIENTS as u64, ""),
    limit("IP addresses tried per domain and delivery attempt", queue::MAX_ADDRESSES as u64, ""),
    limit("hosts that may defer per domain and delivery attempt", queue::MAX_SESSIONS as u64, ""),
    limit(
        "reconnections after a lost connection per delivery attempt",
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
