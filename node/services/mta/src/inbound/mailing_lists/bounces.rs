//! Counts bounces and suspends members. A late bounce names its member in a signed VERP address. A
//! refusal in the SMTP dialogue arrives as this server's own DSN, which names the members itself.

use posthouse_directory::{Change, MemberStatus};
use posthouse_mime::MessageStructure;
use posthouse_smtp_proto::Address;

use super::{
    List, ListError, MailingLists, Result, Trigger,
    incoming::Incoming,
    notices::{DAY, Notice, today},
    tokens::Keys,
};
use crate::{
    inbound::quarantine::defang, message::srs, notices::Text, queue::dkim::is_locally_submitted,
};

/// A member is suspended after bounces on this many days within [`WINDOW_DAYS`].
const SUSPENSION_DAYS: usize = 3;
const WINDOW_DAYS: u32 = 30;
const BOUNCE_SPACE: &str = "list bounces";
/// The maximum size of a delivery status part that is read.
const MAX_STATUS_BYTES: usize = 256 << 10;
/// The statuses that describe the post or the server's reputation, and not the member's mailbox.
const NOT_COUNTED: [&str; 4] = ["5.7.", "5.6.", "5.3.4", "5.2.3"];

/// A recipient that a DSN reports as failed (RFC 3464 §2.3).
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Failure {
    /// The original recipient, or else the final one, in lower case.
    pub(crate) recipient: String,
    pub(crate) status: String,
}

/// Returns the failures in a DSN that count against a member.
pub(crate) fn parse_failures(message: &[u8]) -> Vec<Failure> {
    let root = MessageStructure::parse(message).root;
    let part = root.children.iter().find(|part| part.subtype.ends_with("delivery-status"));
    let Some(content) = part.map(|part| part.content(message)) else { return Vec::new() };
    let text = String::from_utf8_lossy(content.get(..MAX_STATUS_BYTES).unwrap_or(&content));
    text.replace('\r', "").to_lowercase().split("\n\n").filter_map(parse_failure).collect()
}

fn parse_failure(block: &str) -> Option<Failure> {
    let field = |name: &str| {
        let mut fields = block.lines().filter_map(|line| line.split_once(':'));
        fields.find(|(found, _)| found.trim_end() == name).map(|(_, value)| value.trim())
    };
    let status = field("status")?.split([' ', '(']).next()?;
    let recipient = field("original-recipient").or_else(|| field("final-recipient"))?;
    let recipient = recipient.split_once(';')?.1.trim().trim_matches(['<', '>']);
    let is_status = status.len() <= 9 && status.chars().all(|c| c.is_ascii_digit() || c == '.');
    // A sender that is throttled until its mail expires gets a status of class 4.
    let is_policy = status.starts_with("4.7.") || NOT_COUNTED.iter().any(|s| status.starts_with(s));
    (field("action")?.starts_with("failed") && is_status && !is_policy)
        .then(|| Failure { recipient: recipient.to_owned(), status: status.to_owned() })
}

fn verp_key(keys: &Keys, list: &List) -> [u8; 32] {
    keys.key(&format!("bounces {}", list.id.0))
}

/// Returns the envelope sender for a member. Its detail has the format of SRS without the prefix.
/// A member whose address does not fit into another address gets the plain bounce address.
pub(super) fn verp_address(keys: &Keys, list: &List, member: &str) -> String {
    let signed = srs::encode(&verp_key(keys, list), today(list), member, "");
    let detail = signed.as_deref().and_then(|one| one.strip_prefix("SRS0=")?.strip_suffix('@'));
    let address = detail.map(|detail| list.service_address(&format!("bounces+{detail}")));
    let address = address.filter(|one| one.is_ascii() && Address::parse(one).is_some());
    address.unwrap_or_else(|| list.service_address("bounces"))
}

impl MailingLists {
    pub(super) async fn count_bounces(
        &self,
        list: &List,
        detail: &str,
        trigger: Trigger,
        mail: &Incoming<'_>,
    ) -> Result<String> {
        let key = verp_key(&self.keys().await?, list);
        let member = srs::decode(&key, today(list), &format!("SRS0={detail}"));
        // Every accepted message has a Received field, and automatic replies count as submitted.
        let is_own = mail.envelope.sender.is_empty()
            && mail.header().all("Received").next().is_none()
            && !is_locally_submitted(&mail.header());
        if member.is_none() && !is_own {
            return Err(ListError::Ignored("the bounce address is not signed"));
        }
        let mut failures = parse_failures(&mail.message.0);
        if let Some(member) = member {
            failures.truncate(1);
            failures.iter_mut().for_each(|failure| failure.recipient.clone_from(&member));
        }
        failures.retain(|one| list.status(&one.recipient) == Some(MemberStatus::Subscribed));
        for failure in &failures {
            self.count_bounce(list, trigger.derive(&failure.recipient), failure).await?;
        }
        Ok(format!("counted a bounce for {} members", failures.len()))
    }

    async fn count_bounce(&self, list: &List, trigger: Trigger, failure: &Failure) -> Result<()> {
        let address = list.canonical(&failure.recipient);
        let key = [list.id.0.as_bytes(), address.as_bytes()].concat();
        let stored = list.directory.ephemeral(BOUNCE_SPACE, &key);
        let mut days: Vec<u64> =
            stored.and_then(|days| serde_json::from_slice(&days).ok()).unwrap_or_default();
        if days.contains(&today(list)) {
            return Ok(());
        }
        days.retain(|day| day + u64::from(WINDOW_DAYS) > today(list));
        days.push(today(list));
        let is_suspended = days.len() >= SUSPENSION_DAYS;
        if is_suspended || list.options.notify_bounces {
            let text = if is_suspended { Text::ListSuspended } else { Text::ListBounced };
            let values = [("address", &*defang(&address)), ("status", &failure.status)];
            let notice = Notice::new(Text::ListMemberSubject, text, &values);
            self.notify_moderators(list, trigger, notice).await?;
        }
        let mut changes = vec![Change::PutEphemeral {
            space: BOUNCE_SPACE.to_owned(),
            key,
            value: serde_json::to_vec(&days).ok().filter(|_| !is_suspended),
            expires: self.mta.env.clock.now().after(DAY * WINDOW_DAYS),
            only_new: false,
        }];
        if is_suspended {
            changes.extend(list.set_status(&address, "", MemberStatus::Suspended));
            let text = format!("suspended {address} on the mailing list {}", list.address);
            changes.push(Change::Audit(text));
        }
        self.change(changes).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failures_of_the_mailbox_count_against_a_member() {
        for (fields, counted) in [
            ("Action: failed\r\nStatus: 5.1.1 (unknown)", Some("a@x.test")),
            ("Action: Failed\r\nStatus: 4.2.2", Some("a@x.test")),
            ("Original-Recipient: rfc822;<B@y>\r\nAction: failed\r\nStatus: 5.0.0", Some("b@y")),
            ("Action: delayed\r\nStatus: 4.4.1", None),
            ("Action: failed\r\nStatus: 5.7.26", None),
            ("Action: failed\r\nStatus: 5.3.4", None),
            ("Action: failed\r\nStatus: https://x.test", None),
        ] {
            let dsn = format!(
                "Content-Type: multipart/report; boundary=b\r\n\r\n--b\r\n\
                 Content-Type: message/delivery-status\r\n\r\nReporting-MTA: dns; x\r\n\r\n\
                 Final-Recipient: rfc822; a@x.test\r\n{fields}\r\n--b--\r\n"
            );
            let failure = parse_failures(dsn.as_bytes()).pop();
            assert_eq!(failure.map(|one| one.recipient).as_deref(), counted, "{fields}");
        }
    }
}
