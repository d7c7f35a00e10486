//! API types for archived messages.

use data_encoding::HEXLOWER;
use mail_parser::{MessageParser, MimeHeaders};
use posthouse_mime::{body_text, utc};
use posthouse_store::{ArchiveParty, ArchiveRecord, Direction, MailboxId, RecordContent, Uid};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The maximum length of the body text that is shown.
const MAX_TEXT_CHARS: usize = 100_000;

/// A message in the archive, with its envelope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchivedMessage {
    /// The message id, consisting of the volume and the record number.
    pub id: String,
    /// When the message was accepted, in milliseconds since the Unix epoch.
    pub at: u64,
    /// The id of the message in message tracking.
    pub delivery: String,
    /// One or more of `in`, `out`, `internal` and `relayed`.
    pub directions: Vec<String>,
    /// The envelope sender. It is empty for bounces and other delivery reports.
    pub sender: String,
    /// The address in the From header.
    pub author: String,
    /// The sending account, followed by the signed-in user if that is a different account.
    #[serde(rename = "signed_on")]
    pub authenticated: Vec<String>,
    /// The address of the sending client. It is absent if the server generated the message.
    pub client: Option<String>,
    /// The envelope recipients, including Bcc recipients.
    pub recipients: Vec<ArchivedRecipient>,
    /// The subject, truncated if it is long.
    pub subject: String,
    /// The size in bytes.
    pub size: u32,
    /// The BLAKE3 hash of the message, computed when it was accepted.
    pub blake3: String,
}

/// A recipient of an archived message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchivedRecipient {
    /// The address as given in the envelope.
    pub address: String,
    /// The recipients that the address expanded to.
    pub reached: Vec<String>,
}

/// An archived message with its text.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ArchivedMessageContent {
    /// The envelope.
    pub envelope: ArchivedMessage,
    /// The body text, truncated if it is long. HTML is converted to plain text.
    pub text: String,
    /// The names of the attachments.
    pub attachments: Vec<String>,
}

pub(crate) const fn direction_name(direction: Direction) -> &'static str {
    match direction {
        Direction::In => "in",
        Direction::Out => "out",
        Direction::Internal => "internal",
        Direction::Relayed => "relayed",
    }
}

/// Formats milliseconds since the Unix epoch, as in `2026-12-24 18:00:00 UTC`.
pub fn format_time(at: u64) -> String {
    utc::format(at / 1000, "%F %T UTC").unwrap_or_else(|| at.to_string())
}

pub(crate) fn message_id(volume: MailboxId, number: Uid) -> String {
    format!("{}-{number}", volume.0.simple())
}

pub(crate) fn parse_id(id: &str) -> Option<(MailboxId, Uid)> {
    let (volume, number) = id.rsplit_once('-')?;
    Some((MailboxId(Uuid::parse_str(volume).ok()?), number.parse().ok()?))
}

impl ArchivedMessage {
    /// Returns `None` if the record does not describe a message.
    pub(crate) fn from_record(volume: MailboxId, record: &ArchiveRecord) -> Option<Self> {
        let RecordContent::Mail { body, size, envelope } = &record.content else { return None };
        let names = |all: &[ArchiveParty]| all.iter().map(|one| one.address.clone()).collect();
        let mut directions: Vec<_> =
            envelope.matched_scopes.iter().map(|(_, direction)| *direction).collect();
        directions.sort_unstable();
        directions.dedup();
        let recipients = envelope.recipients.iter().map(|to| ArchivedRecipient {
            address: to.address.clone(),
            reached: names(&to.targets),
        });
        Some(Self {
            id: message_id(volume, record.number),
            at: record.at.0,
            delivery: format!("{:016x}", envelope.delivery.0 >> 64),
            directions: directions.into_iter().map(|one| direction_name(one).to_owned()).collect(),
            sender: envelope.sender.address.clone(),
            author: envelope.author.clone(),
            authenticated: names(&envelope.authenticated),
            client: envelope.client.map(|client| client.to_string()),
            recipients: recipients.collect(),
            subject: envelope.subject.clone(),
            size: *size,
            blake3: HEXLOWER.encode(&body.0),
        })
    }
}

impl ArchivedMessageContent {
    /// Parses the message, which takes time proportional to its size.
    pub fn new(envelope: ArchivedMessage, message: &[u8]) -> Self {
        let parsed = MessageParser::default().parse(message);
        let text = parsed.as_ref().map(body_text).unwrap_or_default();
        let parts = parsed.iter().flat_map(|parsed| parsed.attachments());
        let names = parts.map(|part| part.attachment_name().unwrap_or("(no name)").to_owned());
        Self {
            envelope,
            text: text.chars().take(MAX_TEXT_CHARS).collect(),
            attachments: names.collect(),
        }
    }
}
