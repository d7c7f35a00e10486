//! Events, tasks, notes and contacts of a text, each as it is stored. Nobody is told of meetings among them.

use std::sync::LazyLock;

use posthouse_groupware::{
    Calendar, Card, Component, Invalid, Revision, Zones, cards, facts, files, revised,
};
use posthouse_store::{BodyHash, Facts, FolderId, Message, Object, ObjectChange, Only};
use uuid::Builder;

/// Their names mean the same for everybody. Whose clock an event without one is told on matters to who looks at it, not here.
pub static ZONES: LazyLock<Zones> = LazyLock::new(Zones::default);

/// Something that can be stored.
pub struct Entry {
    /// What people know it by.
    pub label: String,
    /// Its bytes.
    pub text: Vec<u8>,
    /// Their hash.
    pub hash: BodyHash,
    /// What a store has to know of it.
    pub facts: Facts,
    /// When it was changed last, if it says so.
    pub revised: Option<Revision>,
}

impl Entry {
    /// What stores it, and sends nothing.
    pub fn put(self, folder: FolderId, name: String, only: Only) -> ObjectChange {
        let (object, facts, mail) = (Message(self.text.into()), self.facts, Vec::new());
        ObjectChange::Put { folder, name, object, facts, quiet: true, by: None, only, mail }
    }
}

/// What people know it by, and why it cannot be stored.
pub type Unfit = (String, String);

/// One of a text.
pub type Found = Result<Entry, Unfit>;

/// Why nothing of a text is taken.
#[derive(Debug, thiserror::Error)]
pub enum Unread {
    /// It is not of its kind.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// It has so many entries, and so many are the most.
    #[error("there are {0} entries in this file, and {1} are the most")]
    TooMany(usize, usize),
}

fn too_many(count: usize, most: usize) -> Result<(), Unread> {
    if count <= most { Ok(()) } else { Err(Unread::TooMany(count, most)) }
}

/// A name that is the same when the same file comes again: or else everything would be there twice.
fn uid(of: &[u8], number: usize) -> String {
    let mut hash = blake3::Hasher::new();
    hash.update(of).update(&number.to_be_bytes());
    let bytes = hash.finalize().as_bytes().first_chunk().copied().unwrap_or_default();
    Builder::from_custom_bytes(bytes).into_uuid().to_string()
}

fn hashed(text: &[u8]) -> BodyHash {
    BodyHash(*blake3::hash(text).as_bytes())
}

/// The first of these lines that says something.
fn label<'c>(parts: impl Iterator<Item = Component<'c>>, names: &[&str]) -> String {
    let parts: Vec<_> = parts.collect();
    let texts = names.iter().flat_map(|name| parts.iter().filter_map(|part| part.text(name)));
    let text = texts.map(|text| text.trim().chars().take(80).collect::<String>()).next();
    text.unwrap_or_default()
}

/// Those of a text in vCard. Takes a while for a large one.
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

/// Those of a text in iCalendar. Takes a while for a large one.
pub fn objects(file: &[u8], most: usize) -> Result<Vec<Found>, Unread> {
    let (whole, mut number) = (hashed(file), 0);
    let texts = files::split(file, &ZONES, || {
        number += 1;
        uid(&whole.0, number)
    })?;
    too_many(texts.len(), most)?;
    Ok(texts.into_iter().map(object).collect())
}

/// A text that is one object as it is.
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

/// When an object that is stored was changed last; where it does not say so, when it was stored.
pub fn revision(object: &Object) -> Revision {
    let text = object.content.as_deref().unwrap_or_default();
    let said = match Calendar::parse(text) {
        Ok(calendar) => revised(calendar.items()),
        Err(_) => Card::parse(text).ok().and_then(|card| revised([card.whole()])),
    };
    said.unwrap_or((i64::try_from(object.changed.0 / 1000).unwrap_or(0), 0))
}
