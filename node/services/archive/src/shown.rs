//! API types for archived messages.

use mail_parser::{MessageParser, MimeHeaders};
use posthouse_store::{Direction, MailboxId, Party, Record, Recorded, Uid};
use serde::{Deserialize, Serialize};
use time::{OffsetDateTime, macros::format_description};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::rows::hex;

/// The maximum length of the body text that is shown.
const TEXT: usize = 100_000;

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
    pub signed_on: Vec<String>,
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
pub struct OpenedMessage {
    /// The envelope.
    pub envelope: ArchivedMessage,
    /// The body text, truncated if it is long. HTML is converted to plain text.
    pub text: String,
    /// The names of the attachments.
    pub attachments: Vec<String>,
}

pub(crate) const fn word(direction: Direction) -> &'static str {
    match direction {
        Direction::In => "in",
        Direction::Out => "out",
        Direction::Internal => "internal",
        Direction::Relayed => "relayed",
    }
}

/// Formats milliseconds since the Unix epoch, as in `2026-12-24 18:00:00 UTC`.
pub fn time_in_words(at: u64) -> String {
    let form = format_description!("[year]-[month]-[day] [hour]:[minute]:[second] UTC");
    let time = OffsetDateTime::from_unix_timestamp((at / 1000) as i64).ok();
    time.and_then(|time| time.format(form).ok()).unwrap_or_else(|| at.to_string())
}

pub(crate) fn id_of(volume: MailboxId, number: Uid) -> String {
    format!("{}-{number}", volume.0.simple())
}

pub(crate) fn parse_id(id: &str) -> Option<(MailboxId, Uid)> {
    let (volume, number) = id.rsplit_once('-')?;
    Some((MailboxId(Uuid::parse_str(volume).ok()?), number.parse().ok()?))
}

impl ArchivedMessage {
    /// Returns `None` if the record does not describe a message.
    pub(crate) fn of(volume: MailboxId, record: &Record) -> Option<Self> {
        let Recorded::Mail { body, size, entry } = &record.what else { return None };
        let names = |all: &[Party]| all.iter().map(|one| one.address.clone()).collect();
        let mut directions: Vec<_> = entry.ways.iter().map(|(_, direction)| *direction).collect();
        directions.sort_unstable();
        directions.dedup();
        let recipients = entry.recipients.iter().map(|to| ArchivedRecipient {
            address: to.address.clone(),
            reached: names(&to.reached),
        });
        Some(Self {
            id: id_of(volume, record.number),
            at: record.at.0,
            delivery: format!("{:016x}", entry.delivery.0 >> 64),
            directions: directions.into_iter().map(|one| word(one).to_owned()).collect(),
            sender: entry.sender.address.clone(),
            author: entry.author.clone(),
            signed_on: names(&entry.signed_on),
            client: entry.client.map(|client| client.to_string()),
            recipients: recipients.collect(),
            subject: entry.subject.clone(),
            size: *size,
            blake3: hex(&body.0),
        })
    }
}

impl OpenedMessage {
    /// Parses the message, which takes time proportional to its size.
    pub fn of(envelope: ArchivedMessage, message: &[u8]) -> Self {
        let parsed = MessageParser::default().parse(message);
        let text = parsed.as_ref().and_then(|parsed| parsed.body_text(0)).unwrap_or_default();
        let parts = parsed.iter().flat_map(|parsed| parsed.attachments());
        let names = parts.map(|part| part.attachment_name().unwrap_or("without a name").to_owned());
        Self { envelope, text: text.chars().take(TEXT).collect(), attachments: names.collect() }
    }
}
