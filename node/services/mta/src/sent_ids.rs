//! The Message-IDs of the mail that has left in the name of an address with delivery restrictions.
//! They tell a genuine report from a forged one.
//!
//! They are kept in the directory, because a report can arrive at any node, a group has no mailbox,
//! and many clients file no copy in Sent.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, Directory, Feature, SenderIdentity};
use posthouse_mime::{BodyPart, Field, Fields, Header, MessageStructure};
use tokio::time::timeout;

use crate::queue::{dkim::is_locally_submitted, is_redirected};

const SPACE: &str = "sent message ids";
/// A read receipt can come weeks after the message.
const LIFETIME: Duration = Duration::from_hours(30 * 24);
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of ids that are read from one report.
const MAX_QUOTED: usize = 3;

fn id_in(field: &Field<'_>) -> Option<String> {
    Some(String::from_utf8_lossy(field.value).trim().to_owned()).filter(|id| !id.is_empty())
}

pub(crate) fn message_id(header: &Header<'_>) -> Option<String> {
    id_in(&header.all("Message-ID").next()?)
}

/// Returns the ids of the message to which a multipart/report (RFC 6522) refers, and none for any
/// other message. This function is CPU-intensive.
pub(crate) fn quoted_by_report(message: &[u8]) -> Vec<String> {
    let (header, root) = (Header::parse(message), MessageStructure::parse(message).root);
    let is_report = root.kind == "multipart" && root.subtype == "report";
    if !is_report || header.all("Content-Type").count() > 1 {
        return Vec::new();
    }
    let has_fields = |part: &&BodyPart| part.kind == "message" || part.subtype == "rfc822-headers";
    let quoted = |part: &BodyPart| {
        let content = part.content(message);
        let is_id = |field: &Field<'_>| field.is("Message-ID") || field.is("Original-Message-ID");
        let field = Fields::new(&content).find(is_id)?;
        id_in(&field)
    };
    let in_parts = root.children.iter().filter(has_fields).filter_map(quoted);
    let in_header = header.all("In-Reply-To").filter_map(|field| id_in(&field));
    let mut ids: Vec<String> = in_parts.chain(in_header).take(MAX_QUOTED).collect();
    ids.dedup();
    ids
}

fn key(address: &str, id: &str) -> Vec<u8> {
    blake3::hash(format!("{} {id}", address.to_lowercase()).as_bytes()).as_bytes().to_vec()
}

/// Returns whether a message with this id has recently left in the name of `address`.
pub(crate) fn contains(directory: &Directory, address: &str, id: &str) -> bool {
    directory.ephemeral(SPACE, &key(address, id)).is_some()
}

/// Records a message that is about to leave. It is sent even if that fails.
pub(crate) async fn record(directory: &Directory, sender: &str, message: &[u8], now: Timestamp) {
    if sender.is_empty() || !directory.supports(Feature::SentMessageIds) {
        return;
    }
    for key in missing_keys(directory, sender, message) {
        let (space, value, expires) = (SPACE.to_owned(), Some(Vec::new()), now.after(LIFETIME));
        let change = Change::PutEphemeral { space, key, value, expires, only_new: false };
        let write = directory.change(Actor::System("delivery restrictions".to_owned()), change);
        if !matches!(timeout(WRITE_TIMEOUT, write).await, Ok(Ok(()))) {
            tracing::warn!(target: "warning", sender, "cannot record a sent message, so reports about it may be refused");
        }
    }
}

/// A DSN goes to the envelope sender, and a read receipt usually to the author. The sender of other
/// mail that passes through has chosen both, and the id.
fn missing_keys(directory: &Directory, sender: &str, message: &[u8]) -> Vec<Vec<u8>> {
    let header = Header::parse(message);
    let mut addresses = vec![sender.to_owned()];
    if is_locally_submitted(&header) {
        let author = header.addresses("From").find_map(|one| one.mailbox.zip(one.host));
        let author = author.map(|(local, host)| format!("{local}@{host}"));
        addresses.extend(author.filter(|author| author != sender));
    } else if !is_redirected(message) {
        return Vec::new();
    }
    let Some(id) = message_id(&header) else { return Vec::new() };
    addresses.retain(|one| is_restricted(directory, one) && !contains(directory, one, &id));
    addresses.iter().map(|address| key(address, &id)).collect()
}

/// Returns whether an unauthenticated sender cannot reach all the targets of an address.
pub(crate) fn is_restricted(directory: &Directory, address: &str) -> bool {
    let Ok(mut found) = directory.resolve_for(address, SenderIdentity::Anonymous) else {
        return true;
    };
    let limited = directory.apply_mail_limits(None, &mut found.targets);
    let is_open = found.refused_by.is_empty() && !found.is_forward_limited;
    !(is_open && limited.is_ok_and(|limited| !limited.any()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_report_quotes_an_id() {
        const REPORT: &str = "Content-Type: Multipart/Report;\r\n boundary=b";
        let returned = "Subject: x\r\nMessage-Id:\r\n <a@x>\r\n";
        let receipt = "Final-Recipient: rfc822; b@y\r\nOriginal-Message-ID: <a@x>\r\n";
        let (reply, ambiguous) =
            (format!("In-Reply-To: <a@x>\r\n{REPORT}"), format!("{REPORT}\r\nContent-Type: a/b"));
        for (header, kind, content, is_quoted) in [
            (REPORT, "message/rfc822", returned, true),
            (REPORT, "text/rfc822-headers", returned, true),
            (REPORT, "message/disposition-notification", receipt, true),
            (reply.as_str(), "text/plain", "", true),
            (REPORT, "text/plain", returned, false),
            (ambiguous.as_str(), "message/rfc822", returned, false),
            ("Content-Type: multipart/mixed; boundary=b", "message/rfc822", returned, false),
        ] {
            let message = format!(
                "{header}\r\n\r\n--b\r\nContent-Type: {kind}\r\n\r\n{content}\r\n--b--\r\n"
            );
            let expected = Vec::from_iter(is_quoted.then_some("<a@x>"));
            assert_eq!(quoted_by_report(message.as_bytes()), expected, "{message}");
        }
    }
}
