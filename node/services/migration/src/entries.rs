//! Splits iCalendar and vCard documents into events, tasks, notes and contacts in their stored
//! form. No scheduling messages are sent for imported meetings.

use std::sync::LazyLock;

use posthouse_groupware::{
    Calendar, Card, Component, InvalidObjectError, Revision, TimeZones, extract_metadata, ics_file,
    latest_revision, parse_cards,
};
use posthouse_store::{
    BodyHash, FolderId, Message, Object, ObjectChange, ObjectMetadata, Precondition,
};
use uuid::Builder;

/// The time zone database that all imports share. It needs no per-user default zone, because that
/// default applies only to floating times, which are resolved when they are viewed.
pub static ZONES: LazyLock<TimeZones> = LazyLock::new(TimeZones::default);

/// A calendar or address book object that is ready to be stored.
pub struct ParsedObject {
    /// A label that identifies the object to a reader.
    pub label: String,
    /// The serialised object.
    pub text: Vec<u8>,
    /// The hash of `text`.
    pub hash: BodyHash,
    /// The metadata that the store indexes.
    pub metadata: ObjectMetadata,
    /// The last modification, if the object declares one.
    pub revised: Option<Revision>,
}

impl ParsedObject {
    /// Returns the change that stores the object without sending any mail.
    pub fn into_change(
        self,
        folder: FolderId,
        name: String,
        precondition: Precondition,
    ) -> ObjectChange {
        let (object, metadata, mail) = (Message(self.text.into()), self.metadata, Vec::new());
        ObjectChange::Put {
            folder,
            name,
            object,
            facts: metadata,
            keep_schedule_tag: true,
            by: None,
            precondition,
            mail,
        }
    }
}

/// The label of an object, and the reason why it cannot be stored.
pub type RejectedObject = (String, String);

/// The result for one object of a document.
pub type ObjectResult = Result<ParsedObject, RejectedObject>;

/// An error that rejects a whole document.
#[derive(Debug, thiserror::Error)]
pub enum ObjectFileError {
    /// The document is not valid in its format.
    #[error(transparent)]
    Invalid(#[from] InvalidObjectError),
    /// The document has too many objects. The values are the count and the limit.
    #[error("the file contains {0} entries, but the limit is {1}")]
    TooMany(usize, usize),
}

fn check_count(count: usize, limit: usize) -> Result<(), ObjectFileError> {
    if count <= limit { Ok(()) } else { Err(ObjectFileError::TooMany(count, limit)) }
}

/// Derives a UID that is the same each time the same file is imported, so that a second import
/// creates no duplicates.
fn stable_uid(seed: &[u8], number: usize) -> String {
    let mut hash = blake3::Hasher::new();
    hash.update(seed).update(&number.to_be_bytes());
    let bytes = hash.finalize().as_bytes().first_chunk().copied().unwrap_or_default();
    Builder::from_custom_bytes(bytes).into_uuid().to_string()
}

fn body_hash(text: &[u8]) -> BodyHash {
    BodyHash(*blake3::hash(text).as_bytes())
}

/// Returns the value of the first of these properties that is present, truncated to 80 characters.
fn label<'c>(parts: impl Iterator<Item = Component<'c>>, names: &[&str]) -> String {
    let parts: Vec<_> = parts.collect();
    let texts = names.iter().flat_map(|name| parts.iter().filter_map(|part| part.text(name)));
    let text = texts.map(|text| text.trim().chars().take(80).collect::<String>()).next();
    text.unwrap_or_default()
}

/// Parses a vCard document. This is slow for large documents.
pub fn parse_contacts(file: &[u8], limit: usize) -> Result<Vec<ObjectResult>, ObjectFileError> {
    let cards = parse_cards(file)?;
    check_count(cards.len(), limit)?;
    let entry = |mut card: Card<'_>| {
        card.ensure_uid(&stable_uid(&card.to_bytes(), 0));
        let label = label([card.root()].into_iter(), &["FN", "N", "ORG", "EMAIL", "UID"]);
        let metadata = card.metadata().map_err(|error| (label.clone(), error.to_string()))?;
        let text = card.to_bytes();
        let (hash, revised) = (body_hash(&text), latest_revision([card.root()]));
        Ok(ParsedObject { label, text, hash, metadata, revised })
    };
    Ok(cards.into_iter().map(entry).collect())
}

/// Parses an iCalendar document. This is slow for large documents.
pub fn parse_calendar(file: &[u8], limit: usize) -> Result<Vec<ObjectResult>, ObjectFileError> {
    let (whole, mut number) = (body_hash(file), 0);
    let texts = ics_file::split(file, &ZONES, || {
        number += 1;
        stable_uid(&whole.0, number)
    })?;
    check_count(texts.len(), limit)?;
    Ok(texts.into_iter().map(parse_single_object).collect())
}

/// Parses an iCalendar document that is already a single object.
pub(crate) fn parse_single_object(text: Vec<u8>) -> ObjectResult {
    let rejected = |error: InvalidObjectError| (String::new(), error.to_string());
    let mut calendar = Calendar::parse(&text).map_err(rejected)?;
    let is_changed = calendar.remove_duplicates();
    let label = label(calendar.items(), &["SUMMARY", "DESCRIPTION", "UID"]);
    let metadata =
        extract_metadata(&calendar, &ZONES).map_err(|error| (label.clone(), error.to_string()))?;
    let revised = latest_revision(calendar.items());
    let changed = is_changed.then(|| calendar.to_bytes());
    drop(calendar);
    let text = changed.unwrap_or(text);
    Ok(ParsedObject { label, hash: body_hash(&text), text, metadata, revised })
}

/// Returns the last modification that a stored object declares, or otherwise the time at which it
/// was stored.
pub fn revision(object: &Object) -> Revision {
    let text = object.content.as_deref().unwrap_or_default();
    let declared = match Calendar::parse(text) {
        Ok(calendar) => latest_revision(calendar.items()),
        Err(_) => Card::parse(text).ok().and_then(|card| latest_revision([card.root()])),
    };
    declared.unwrap_or((i64::try_from(object.changed.0 / 1000).unwrap_or(0), 0))
}
