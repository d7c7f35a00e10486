//! Delivery status notifications (RFC 3464, RFC 6522).

use std::{collections::HashSet, fmt::Write};

use posthouse_cluster::Timestamp;
use posthouse_filter::auth_results::strip_internal;
use posthouse_mime::{
    Header,
    compose::{MimeWriter, TransferEncoding},
    privacy::is_private,
};

use super::{date_time, notification::wrap_lines, strip_delivery_fields, with_sensitivity};
use crate::notices::{Catalogue, Text};

/// The Action field of a recipient (RFC 3464 §2.3.3), ordered from most to least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DsnAction {
    /// Delivery failed permanently.
    Failed,
    /// Delivery is delayed and will be retried.
    Delayed,
    /// The message was relayed to a host that does not support DSNs.
    Relayed,
    /// The message was delivered to the mailbox.
    Delivered,
}

impl DsnAction {
    const fn name(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Delayed => "delayed",
            Self::Relayed => "relayed",
            Self::Delivered => "delivered",
        }
    }

    const fn subject_and_intro(self) -> (Text, Text) {
        match self {
            Self::Failed => (Text::DsnFailedSubject, Text::DsnFailed),
            Self::Delayed => (Text::DsnDelayedSubject, Text::DsnDelayed),
            Self::Relayed => (Text::DsnRelayedSubject, Text::DsnRelayed),
            Self::Delivered => (Text::DsnDeliveredSubject, Text::DsnDelivered),
        }
    }
}

/// The per-recipient fields of a DSN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DsnRecipient {
    /// The final recipient.
    pub address: String,
    /// ORCPT as `type;address`.
    pub original: Option<String>,
    pub action: DsnAction,
    /// The enhanced status code.
    pub status: String,
    /// The remote MTA that returned the status.
    pub remote: Option<String>,
    /// The remote MTA's reply, or a description of the local error.
    pub diagnostic: String,
}

impl DsnRecipient {
    /// Returns the recipients as the sender may see them. Of the targets behind an address, only the
    /// status is disclosed, because a host name or a reply can name them too (RFC 3461 §5.2.7.4).
    pub(crate) fn for_sender(all: &[Self]) -> Vec<Self> {
        let mut seen = HashSet::new();
        let disclosed =
            all.iter().map(|to| match used_address(&to.address, to.original.as_deref()) {
                Some(used) => Self {
                    address: sanitise(used, true),
                    remote: None,
                    diagnostic: explain_status(to.action, &to.status).to_owned(),
                    ..to.clone()
                },
                None => to.clone(),
            });
        disclosed.filter(|to| seen.insert((to.address.clone(), to.status.clone()))).collect()
    }
}

/// Returns the address that the sender has used, if it is not that of the final recipient.
/// `original` is the recipient's ORCPT.
pub(crate) fn used_address<'a>(address: &str, original: Option<&'a str>) -> Option<&'a str> {
    let (_, used) = original?.split_once(';')?;
    (!used.eq_ignore_ascii_case(address)).then_some(used)
}

/// Describes the result for a recipient whom the report does not name.
fn explain_status(action: DsnAction, status: &str) -> &'static str {
    match (action, status.get(2..).unwrap_or_default()) {
        (DsnAction::Delivered | DsnAction::Relayed, _) => {
            "passed on to a recipient of this address"
        }
        (_, "1.1") => "a recipient of this address does not exist",
        (_, "2.2") => "a recipient of this address cannot be reached: the mailbox is full",
        (_, "2.3" | "3.4") => "the message is too large for a recipient of this address",
        (_, "4.7") => "the message expired before it reached a recipient of this address",
        _ => "a recipient of this address has not received the message",
    }
}

/// The part of the original message that a failure DSN contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReturnedContent {
    Header,
    /// The whole message, unless it is large.
    SmallMessage,
    /// The whole message at any size, because the recipient of the DSN may have no other copy.
    Message,
}

impl ReturnedContent {
    /// Returns the content for a sender who has or has not specified RET=FULL.
    pub fn requested(return_full: bool) -> Self {
        if return_full { Self::SmallMessage } else { Self::Header }
    }
}

/// The input for building a DSN.
#[derive(Clone, Debug)]
pub struct DsnSpec<'a> {
    /// The name of the reporting MTA.
    pub host: &'a str,
    /// The sender of the original message, who receives the DSN.
    pub to: &'a str,
    /// The texts of the subject and the human-readable part.
    pub texts: &'a Catalogue,
    /// ENVID.
    pub envelope_id: Option<&'a str>,
    /// The time at which the message was accepted.
    pub arrival: Timestamp,
    /// The time at which retries end.
    pub expires: Timestamp,
    /// The current time.
    pub at: Timestamp,
    /// A unique string of letters and digits, used for the Message-ID and the MIME boundary.
    pub id: &'a str,
    /// How much of the message a failure DSN returns.
    pub returned: ReturnedContent,
    /// The original message.
    pub original: &'a [u8],
    /// The recipients to report on. There must be at least one.
    pub recipients: &'a [DsnRecipient],
}

/// Maximum size in bytes of a [`ReturnedContent::SmallMessage`].
const MAX_RETURNED: usize = 1 << 20;
/// Maximum size of a returned header in bytes.
const MAX_RETURNED_HEADER: usize = 64 * 1024;
/// Maximum number of bytes of untrusted text in one line.
const MAX_TEXT: usize = 900;

/// Builds a DSN. The result contains no bare CR or LF and no control characters, whatever the next
/// hop replied.
pub fn build_dsn(spec: &DsnSpec<'_>) -> Vec<u8> {
    let worst = spec.recipients.iter().map(|r| r.action).min().unwrap_or(DsnAction::Failed);
    let DsnSpec { host, to, id, .. } = spec;
    let (subject, _) = worst.subject_and_intro();
    let text = MimeWriter::new()
        .field("Content-Type", "text/plain; charset=utf-8")
        .body(TransferEncoding::EightBit, human_readable_part(spec).as_bytes());
    let parts = [text, status_part(spec), returned_part(spec, worst)];
    let dsn = MimeWriter::new()
        .field("From", &format!("Mail Delivery System <mailer-daemon@{host}>"))
        .field("To", &format!("<{to}>"))
        .text_field("Subject", spec.texts.get(subject))
        .field("Date", &date_time(spec.at))
        .field("Message-ID", &format!("<{id}@{host}>"))
        .field("Auto-Submitted", "auto-replied")
        .field("MIME-Version", "1.0")
        .multipart("multipart/report; report-type=delivery-status", &format!("=_{id}"), parts);
    with_sensitivity(dsn, is_private(spec.original))
}

/// Builds the machine-readable part, which must not be encoded (RFC 3464 §2.1).
fn status_part(spec: &DsnSpec<'_>) -> Vec<u8> {
    let (kind, encoding) = match spec.recipients.iter().all(|r| r.address.is_ascii()) {
        true => ("message/delivery-status", TransferEncoding::SevenBit),
        false => ("message/global-delivery-status", TransferEncoding::EightBit),
    };
    MimeWriter::new().field("Content-Type", kind).body(encoding, status(spec).as_bytes())
}

/// Builds the part that returns the original message or its header, unencoded (RFC 6522 §3).
fn returned_part(spec: &DsnSpec<'_>, worst: DsnAction) -> Vec<u8> {
    let stored = strip_delivery_fields(spec.original);
    let stripped = strip_internal(stored);
    let original = stripped.as_deref().unwrap_or(stored);
    let full = worst == DsnAction::Failed
        && match spec.returned {
            ReturnedContent::Header => false,
            ReturnedContent::SmallMessage => original.len() <= MAX_RETURNED,
            ReturnedContent::Message => true,
        };
    let returned = if full { original } else { returned_header(original) };
    let kind = match std::str::from_utf8(returned) {
        _ if full => "message/rfc822",
        // RFC 6533 §6.3 defines this type for UTF-8 headers.
        Ok(text) if !text.is_ascii() => "message/global-headers",
        // RFC 6522 §4 defines this type.
        _ => "text/rfc822-headers",
    };
    MimeWriter::new()
        .field("Content-Type", kind)
        .body(TransferEncoding::identity(returned), returned)
}

/// Returns the header section, truncated at a field boundary if it is too large.
fn returned_header(message: &[u8]) -> &[u8] {
    let mut length = 0;
    for line in Header::parse(message).lines() {
        let raw = line.map_or_else(|line| line, |field| field.raw);
        if length + raw.len() > MAX_RETURNED_HEADER {
            break;
        }
        length += raw.len();
    }
    message.get(..length).unwrap_or_default()
}

fn human_readable_part(spec: &DsnSpec<'_>) -> String {
    let mut text = wrap_lines(&spec.texts.format(Text::DsnGreeting, &[("host", spec.host)]));
    let mut actions: Vec<DsnAction> = spec.recipients.iter().map(|r| r.action).collect();
    actions.sort_unstable();
    actions.dedup();
    for action in actions {
        let intro = spec.texts.get(action.subject_and_intro().1);
        let _ = write!(text, "\r\n{}\r\n", wrap_lines(intro));
        for recipient in spec.recipients.iter().filter(|r| r.action == action) {
            let _ = write!(
                text,
                "  <{}>\r\n    {}\r\n",
                recipient.address,
                sanitise(&recipient.diagnostic, true)
            );
        }
        if action == DsnAction::Delayed {
            let until =
                spec.texts.format(Text::DsnRetryUntil, &[("date", &date_time(spec.expires))]);
            let _ = write!(text, "\r\n{}", wrap_lines(&until));
        }
    }
    text
}

fn status(spec: &DsnSpec<'_>) -> String {
    let mut text = format!("Reporting-MTA: dns; {}\r\n", spec.host);
    if let Some(id) = spec.envelope_id {
        let _ = write!(text, "Original-Envelope-Id: {}\r\n", sanitise(id, false));
    }
    let _ = write!(text, "Arrival-Date: {}\r\n", date_time(spec.arrival));
    for recipient in spec.recipients {
        text.push_str("\r\n");
        let kind = if recipient.address.is_ascii() { "rfc822" } else { "utf-8" };
        if let Some(original) = &recipient.original {
            let _ = write!(text, "Original-Recipient: {}\r\n", sanitise(original, false));
        }
        let _ = write!(text, "Final-Recipient: {kind}; {}\r\n", recipient.address);
        let _ =
            write!(text, "Action: {}\r\nStatus: {}\r\n", recipient.action.name(), recipient.status);
        if let Some(remote) = &recipient.remote {
            let _ = write!(text, "Remote-MTA: dns; {}\r\n", sanitise(remote, false));
            let _ = write!(
                text,
                "Diagnostic-Code: smtp; {}\r\n",
                sanitise(&recipient.diagnostic, false)
            );
        }
        if recipient.action == DsnAction::Delayed {
            let _ = write!(text, "Will-Retry-Until: {}\r\n", date_time(spec.expires));
        }
    }
    text
}

/// Converts `text` to one printable line that fits within the line length limit together with a
/// field name.
fn sanitise(text: &str, unicode: bool) -> String {
    let is_allowed = |c: char| !c.is_control() && (unicode || c.is_ascii());
    let mut line: String = text.chars().map(|c| if is_allowed(c) { c } else { '?' }).collect();
    line.truncate(line.floor_char_boundary(MAX_TEXT));
    line
}
