//! Splits iCalendar and vCard documents into events, tasks, notes and contacts in their stored
//! form. No scheduling messages are sent for imported meetings.

use std::sync::LazyLock;

use posthouse_groupware::{
    Calendar, Card, Component, Invalid, Revision, Zones, cards, facts, files, revised,
};
use posthouse_store::{BodyHash, Facts, FolderId, Message, Object, ObjectChange, Only};
use uuid::Builder;

/// The time zone database, whose names mean the same for all users. The zone of a floating time
/// depends on the viewer and does not matter here.
pub static ZONES: LazyLock<Zones> = LazyLock::new(Zones::default);

/// A calendar or address book object that is ready to be stored.
pub struct Entry {
    /// A label that identifies the object to a reader.
    pub label: String,
    /// The serialised object.
    pub text: Vec<u8>,
    /// The hash of `text`.
    pub hash: BodyHash,
    /// The metadata that the store indexes.
    pub facts: Facts,
    /// The last modification, if the object declares one.
    pub revised: Option<Revision>,
}

impl Entry {
    /// Returns the change that stores the object without sending any mail.
    pub fn put(self, folder: FolderId, name: String, only: Only) -> ObjectChange {
        let (object, facts, mail) = (Message(self.text.into()), self.facts, Vec::new());
        ObjectChange::Put { folder, name, object, facts, quiet: true, by: None, only, mail }
    }
}

/// The label of an object, and the reason why it cannot be stored.
pub type Unfit = (String, String);

/// The result for one object of a document.
pub type Found = Result<Entry, Unfit>;

/// An error that rejects a whole document.
#[derive(Debug, thiserror::Error)]
pub enum Unread {
    /// The document is not valid in its format.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The document has too many objects. The values are the count and the limit.
    #[error("there are {0} entries in this file, and {1} are the most")]
    TooMany(usize, usize),
}

fn too_many(count: usize, most: usize) -> Result<(), Unread> {
    if count <= most { Ok(()) } else { Err(Unread::TooMany(count, most)) }
}

/// Derives a UID that is the same each time the same file is imported, so that a second import
/// creates no duplicates.
fn uid(of: &[u8], number: usize) -> String {
    let mut hash = blake3::Hasher::new();
    hash.update(of).update(&number.to_be_bytes());
    let bytes = hash.finalize().as_bytes().first_chunk().copied().unwrap_or_default();
    Builder::from_custom_bytes(bytes).into_uuid().to_string()
}

fn hashed(text: &[u8]) -> BodyHash {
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
pub fn contacts(file: &[u8], most: usize) -> Result<Vec<Found>, Unread> {
    let cards = cards(file)?;
    too_many(cards.len(), most)?;
    let entry = |mut card: Card<'_>| {
        card.ensure_uid(&uid(&card.to_bytes(), 0));
        let label = label([card.whole()].into_iter(), &["FN", "N", "ORG", "EMAIL", "UID"]);
        let facts = card.facts().map_err(|error| (label.clone(), error.to_string()))?;
        let text = card.to_bytes();
        let (hash, revised) = (hashed(&text), revised([card.whole()]));
        Ok(Entry { label, text, hash, facts, revised })
    };
    Ok(cards.into_iter().map(entry).collect())
}

/// Parses an iCalendar document. This is slow for large documents.
pub fn objects(file: &[u8], most: usize) -> Result<Vec<Found>, Unread> {
    let (whole, mut number) = (hashed(file), 0);
    let texts = files::split(file, &ZONES, || {
        number += 1;
        uid(&whole.0, number)
    })?;
    too_many(texts.len(), most)?;
    Ok(texts.into_iter().map(object).collect())
}

/// Parses an iCalendar document that is already a single object.
pub(crate) fn object(text: Vec<u8>) -> Found {
    let unread = |error: Invalid| (String::new(), error.to_string());
    let mut calendar = Calendar::parse(&text).map_err(unread)?;
    let is_changed = calendar.drop_repeats();
    let label = label(calendar.items(), &["SUMMARY", "DESCRIPTION", "UID"]);
    let facts = facts(&calendar, &ZONES).map_err(|error| (label.clone(), error.to_string()))?;
    let revised = revised(calendar.items());
    let changed = is_changed.then(|| calendar.to_bytes());
    drop(calendar);
    let text = changed.unwrap_or(text);
    Ok(Entry { label, hash: hashed(&text), text, facts, revised })
}

/// Returns the last modification that a stored object declares, or otherwise the time at which it
/// was stored.
pub fn revision(object: &Object) -> Revision {
    let text = object.content.as_deref().unwrap_or_default();
    let said = match Calendar::parse(text) {
        Ok(calendar) => revised(calendar.items()),
        Err(_) => Card::parse(text).ok().and_then(|card| revised([card.whole()])),
    };
    said.unwrap_or((i64::try_from(object.changed.0 / 1000).unwrap_or(0), 0))
}
