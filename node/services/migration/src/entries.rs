//! Splits iCalendar, vCard and CSV documents into events, tasks, notes and contacts in their stored
//! form. No scheduling messages are sent for imported meetings.

use std::{collections::HashSet, sync::LazyLock};

use posthouse_groupware::{
    Calendar, Card, Component, FileWarning, InvalidObjectError, Revision, TimeZones,
    canonical_content, escape_text, extract_metadata, fold_lines,
    ics_file::{self, CalendarProperties},
    latest_revision, object_kind, parse_cards, split_cards,
};
use posthouse_import::contact_csv::{self, ContactProperty};
use posthouse_store::{
    BodyHash, FolderId, Message, Object, ObjectMetadata, ObjectPut, Precondition,
};
use uuid::Builder;

/// The time zone database that all imports share. It needs no per-user default zone, because that
/// default applies only to floating times, which are resolved when they are viewed.
pub static ZONES: LazyLock<TimeZones> = LazyLock::new(TimeZones::default);

/// A calendar or address book object that is ready to be stored.
#[derive(Clone)]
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
    /// Returns the write that stores the object without sending any mail.
    pub fn into_put(self, folder: FolderId, name: String, precondition: Precondition) -> ObjectPut {
        ObjectPut {
            folder,
            name,
            object: Message(self.text.into()),
            facts: self.metadata,
            keep_schedule_tag: true,
            by: None,
            precondition,
            mail: Vec::new(),
        }
    }
}

/// The label of an object, and the reason why it cannot be stored.
pub type RejectedObject = (String, String);

/// The result for one object of a document.
pub type ObjectResult = Result<ParsedObject, RejectedObject>;

/// The contents of a document.
#[derive(Default)]
pub struct ParsedFile {
    pub objects: Vec<ObjectResult>,
    /// The parts of the document that were skipped or guessed.
    pub warnings: Vec<FileWarning>,
    /// The properties that an iCalendar document declares for its calendar.
    pub properties: CalendarProperties,
}

/// An error that rejects a whole document.
#[derive(Debug, thiserror::Error)]
pub enum ObjectFileError {
    /// The document is not valid in its format.
    #[error(transparent)]
    Invalid(#[from] InvalidObjectError),
    /// The document is a table of contacts that is malformed or too long.
    #[error("{0}")]
    InvalidTable(String),
    #[error("the file is neither a vCard file nor a CSV file with known column titles")]
    NotContacts,
    /// The document has too many objects. The values are the count and the limit.
    #[error("the file contains {0} entries, but the limit is {1}")]
    TooMany(usize, usize),
}

fn check_count(count: usize, limit: usize) -> Result<(), ObjectFileError> {
    if count <= limit { Ok(()) } else { Err(ObjectFileError::TooMany(count, limit)) }
}

/// Derives a UID from the content of an object, so that a second import creates no duplicates.
fn stable_uid(content: &[u8]) -> String {
    let mut hash = blake3::Hasher::new();
    // The suffix is part of the UIDs that are already stored.
    hash.update(content).update(&[0; 8]);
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

/// Parses a vCard document or a table of contacts. This is slow for large documents.
pub fn parse_contacts(file: &[u8], limit: usize) -> Result<ParsedFile, ObjectFileError> {
    match parse_cards(file) {
        Err(InvalidObjectError::NotVCard) => parse_contact_table(file, limit),
        // Most cells of an exported table are empty, so it can exceed the limit on separators.
        Err(InvalidObjectError::TooManyLines) if !file.starts_with(b"BEGIN:") => {
            parse_contact_table(file, limit)
        }
        cards => prepare_cards(cards?, limit),
    }
}

fn parse_contact_table(file: &[u8], limit: usize) -> Result<ParsedFile, ObjectFileError> {
    let table = contact_csv::parse(&String::from_utf8_lossy(file));
    let table =
        table.map_err(ObjectFileError::InvalidTable)?.ok_or(ObjectFileError::NotContacts)?;
    let text: String = table.contacts.iter().map(|contact| format_card(contact)).collect();
    let cards = if text.is_empty() { Vec::new() } else { parse_cards(text.as_bytes())? };
    let warnings = table.warnings.iter().map(|it| FileWarning::new(&it.subject, &it.reason));
    Ok(ParsedFile { warnings: warnings.collect(), ..prepare_cards(cards, limit)? })
}

fn format_card(contact: &[ContactProperty]) -> String {
    let line = |ContactProperty { name, types, values }: &ContactProperty| {
        let mut parameters: String = types.iter().flat_map(|kind| [";TYPE=", *kind]).collect();
        let values: Vec<String> = values.iter().map(|value| escape_text(value)).collect();
        let value = values.join(if *name == "CATEGORIES" { "," } else { ";" });
        if *name == "BDAY" && value.starts_with("1604-") {
            parameters.push_str(";X-APPLE-OMIT-YEAR=1604");
        }
        format!("{name}{parameters}:{value}")
    };
    let lines: Vec<String> = contact.iter().map(line).collect();
    format!("BEGIN:VCARD\r\nVERSION:3.0\r\n{}END:VCARD\r\n", fold_lines(&lines))
}

fn prepare_cards(cards: Vec<Card<'_>>, limit: usize) -> Result<ParsedFile, ObjectFileError> {
    check_count(cards.len(), limit)?;
    let file = split_cards(cards, stable_uid);
    let objects = file.objects.into_iter().map(parse_single_card).collect();
    Ok(ParsedFile { objects, warnings: file.warnings, ..ParsedFile::default() })
}

fn parse_single_card(text: Vec<u8>) -> ObjectResult {
    let card = Card::parse(&text).map_err(|error| (String::new(), error.to_string()))?;
    let label = label([card.root()].into_iter(), &["FN", "N", "ORG", "EMAIL", "UID"]);
    let metadata = card.metadata().map_err(|error| (label.clone(), error.to_string()))?;
    let revised = latest_revision([card.root()]);
    drop(card);
    Ok(ParsedObject { label, hash: body_hash(&text), text, metadata, revised })
}

/// Parses an iCalendar document. This is slow for large documents.
pub fn parse_calendar(file: &[u8], limit: usize) -> Result<ParsedFile, ObjectFileError> {
    let mut derived = HashSet::new();
    let (file, properties) = ics_file::read(file, &ZONES, |content| {
        let uid = stable_uid(content);
        derived.insert(uid.clone());
        uid
    })?;
    check_count(file.objects.len(), limit)?;
    let mut objects: Vec<_> = file.objects.into_iter().map(parse_single_object).collect();
    // An object with a derived UID has no later versions, so it must never replace a local edit.
    for object in objects.iter_mut().flatten().filter(|it| derived.contains(&it.metadata.ident)) {
        object.revised = None;
    }
    Ok(ParsedFile { objects, warnings: file.warnings, properties })
}

/// Parses an iCalendar document that is already a single object.
pub(crate) fn parse_single_object(text: Vec<u8>) -> ObjectResult {
    let rejected = |error: InvalidObjectError| (String::new(), error.to_string());
    let mut calendar = Calendar::parse(&text).map_err(rejected)?;
    let is_master = |item: &Component<'_>| {
        object_kind(&item.name()).is_some() && item.text("RECURRENCE-ID").is_none()
    };
    if calendar.items().filter(is_master).count() > 1 {
        return Err(rejected(InvalidObjectError::MultipleObjects));
    }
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

/// Returns a hash of an object that ignores its formatting and its timestamps, which many web sites
/// set to the time of the download.
pub fn content_hash(text: &[u8]) -> BodyHash {
    let mut parts: Vec<Vec<u8>> = match Calendar::parse(text) {
        Ok(calendar) => calendar.items().map(canonical_content).collect(),
        Err(_) => Card::parse(text).iter().map(|card| canonical_content(card.root())).collect(),
    };
    parts.sort_unstable();
    body_hash(&parts.concat())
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
