//! Archived messages as people and programs are told of them.

use mail_parser::{MessageParser, MimeHeaders};
use posthouse_store::{Direction, MailboxId, Party, Record, Recorded, Uid};
use serde::{Deserialize, Serialize};
use time::{OffsetDateTime, macros::format_description};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::rows::hex;

/// Characters of a message's text that are shown.
const TEXT: usize = 100_000;

/// A message in the archive, with its envelope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchivedMessage {
    /// Its volume and its number there.
    pub id: String,
    /// When it was accepted, in milliseconds since the Unix epoch.
    pub at: u64,
    /// Its id in the history of messages.
    pub delivery: String,
    /// Of `in`, `out`, `internal` and `relayed`.
    pub directions: Vec<String>,
    /// The sender of the envelope; empty for reports.
    pub sender: String,
    /// The address in From.
    pub author: String,
    /// The account that has sent it, then who was signed on if that is somebody else.
    pub signed_on: Vec<String>,
    /// From where it came; none if this program has made it.
    pub client: Option<String>,
    /// The recipients of the envelope, hidden ones too.
    pub recipients: Vec<ArchivedRecipient>,
    /// The beginning of its subject.
    pub subject: String,
    /// In bytes.
    pub size: u32,
    /// BLAKE3 hash of the message, as it was taken when it was accepted.
    pub blake3: String,
}

/// A recipient of an archived message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ArchivedRecipient {
    /// As it was given.
    pub address: String,
    /// Whom it led to.
    pub reached: Vec<String>,
}

/// An archived message for reading.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct OpenedMessage {
    /// Its envelope.
    pub envelope: ArchivedMessage,
    /// The beginning of its text; HTML as plain text.
    pub text: String,
    /// Names of its attachments.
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

/// Such as `2026-12-24 18:00:00 UTC`, of milliseconds since the Unix epoch.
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
    /// `None` if the record is of no message.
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
    /// Takes time in proportion to the length of the message.
    pub fn of(envelope: ArchivedMessage, message: &[u8]) -> Self {
        let parsed = MessageParser::default().parse(message);
        let text = parsed.as_ref().and_then(|parsed| parsed.body_text(0)).unwrap_or_default();
        let parts = parsed.iter().flat_map(|parsed| parsed.attachments());
        let names = parts.map(|part| part.attachment_name().unwrap_or("without a name").to_owned());
        Self { envelope, text: text.chars().take(TEXT).collect(), attachments: names.collect() }
    }
}
