//! Caches, for whole folders, the header fields that searching and sorting need: values from the
//! stored envelopes, and references from the message headers. Messages are immutable, so entries
//! are only appended to, and evicted entries are recomputed.

use std::sync::Arc;

use memchr::memmem;
use parking_lot::{Mutex, MutexGuard};
use posthouse_mime::decode_words;
use rusqlite::{Connection, params};

use super::{
    fold::fold_into,
    lru::{LruCache, reserve_sparingly},
    references,
};
use crate::{
    FolderId, MessageStructure, Uid, UidSet,
    bodylog::BodyLog,
    error::OperationError,
    rows::{FolderRow, cached, signed},
    stored_body::StoredBody,
};

/// The memory for all folders, which holds the subjects, senders and references of about 200,000
/// messages.
const CACHE_BYTES: usize = 64 << 20;
/// The size of one folder's column beyond which new values are truncated to [`TRUNCATED_BYTES`]. A
/// search then reads the message.
const MAX_COLUMN_BYTES: usize = 32 << 20;
const TRUNCATED_BYTES: usize = 16;
/// The number of messages that are loaded per batch, which bounds the delay for other database
/// readers.
const BATCH_SIZE: usize = 2_000;
/// The batch size when each message requires a disk read.
const DISK_BATCH_SIZE: usize = 100;

/// A header-derived value that can be cached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum CachedField {
    /// The folded subject.
    Subject,
    /// The folded display names and addresses.
    From,
    To,
    Cc,
    Bcc,
    MessageId,
    InReplyTo,
    /// The local part of the first address, for sorting.
    FromMailbox,
    ToMailbox,
    CcMailbox,
    /// The display name, or else the address (RFC 5957 §3).
    FromDisplay,
    ToDisplay,
    /// The hashes of the message ids. See [`references`].
    References,
}

/// The cached header fields of all folders. Cheap to clone.
#[derive(Clone)]
pub(crate) struct HeaderCache(LruCache<(FolderId, CachedField), FieldColumn>);

impl Default for HeaderCache {
    fn default() -> Self {
        Self(LruCache::new(CACHE_BYTES))
    }
}

/// The values of one field for all messages of a folder, in ascending UID order.
#[derive(Default)]
pub(crate) struct FieldColumn {
    rows: Vec<ColumnRow>,
    bytes: Vec<u8>,
    /// The first UID that has not been loaded.
    next: Uid,
}

#[derive(Clone, Copy)]
struct ColumnRow {
    uid: Uid,
    end: u32,
    /// The value was not truncated and was decoded without errors.
    is_complete: bool,
}

/// The columns of one folder that one request uses.
#[derive(Clone)]
pub(crate) struct FolderHeaders {
    cache: HeaderCache,
    folder: FolderId,
    columns: Vec<(CachedField, Arc<Mutex<FieldColumn>>)>,
}

impl HeaderCache {
    /// Returns the requested columns, which may not be fully loaded yet.
    pub(crate) fn columns(&self, folder: FolderId, mut wanted: Vec<CachedField>) -> FolderHeaders {
        // A fixed locking order prevents deadlocks.
        wanted.sort_unstable();
        wanted.dedup();
        let columns = wanted.into_iter().map(|text| (text, self.0.get((folder, text)))).collect();
        FolderHeaders { cache: self.clone(), folder, columns }
    }
}

impl FolderHeaders {
    /// Loads one batch of messages and returns whether all columns are complete.
    pub(crate) fn fill(
        &self,
        db: &Connection,
        bodies: &BodyLog,
        folder: &FolderRow,
    ) -> Result<bool, OperationError> {
        let mut remaining = BATCH_SIZE;
        for (text, column) in &self.columns {
            let mut column = column.lock();
            let before = column.rows.len();
            let max = if *text == CachedField::References {
                remaining.min(DISK_BATCH_SIZE)
            } else {
                remaining
            };
            let complete = column.fill(db, bodies, folder, *text, max)?;
            let added = column.rows.len() - before;
            if added > 0 || before == 0 {
                self.cache.0.set_size((self.folder, *text), column.size());
            }
            remaining -= added.min(remaining);
            if !complete {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Locks the columns for reading.
    pub(crate) fn lock(&self) -> LockedHeaders<'_> {
        LockedHeaders(self.columns.iter().map(|(text, column)| (*text, column.lock(), 0)).collect())
    }
}

/// Locked columns, which are fastest to read in ascending UID order.
pub(crate) struct LockedHeaders<'a>(Vec<(CachedField, MutexGuard<'a, FieldColumn>, usize)>);

impl LockedHeaders<'_> {
    /// Returns all UIDs that have a cached value.
    pub(crate) fn uids(&self) -> Vec<Uid> {
        let first = self.0.first();
        first
            .map(|(_, column, _)| column.rows.iter().map(|row| row.uid).collect())
            .unwrap_or_default()
    }

    /// Searches a column in one pass. Returns the UIDs whose value contains the string, and the
    /// UIDs whose messages must be read to decide.
    pub(crate) fn search(&self, text: CachedField, needle: &str) -> Option<(UidSet, UidSet)> {
        let (_, column, _) =
            self.0.iter().find(|(known, ..)| *known == text && !needle.is_empty())?;
        let finder = memmem::Finder::new(needle);
        let find = |from: usize| Some(from + finder.find(column.bytes.get(from..)?)?);
        let (mut found, mut undecided, mut next) = (UidSet::default(), UidSet::default(), find(0));
        for row in &column.rows {
            let end = row.end as usize;
            if next.is_some_and(|at| at + needle.len() <= end) {
                found.push(row.uid);
            } else if !row.is_complete {
                undecided.push(row.uid);
            }
            if next.is_some_and(|at| at < end) {
                next = find(end);
            }
        }
        Some((found, undecided))
    }

    /// Returns a value and whether it is complete, or `None` if it is not cached.
    pub(crate) fn get(&mut self, text: CachedField, uid: Uid) -> Option<(&[u8], bool)> {
        let (_, column, at) = self.0.iter_mut().find(|(known, ..)| *known == text)?;
        let is_here = |at: &usize| column.rows.get(*at).is_some_and(|row| row.uid == uid);
        // The requested row is usually the next one, or the same one for another criterion.
        let near = [*at, at.saturating_sub(1)].into_iter().find(is_here);
        *at = match near {
            Some(near) => near,
            None => column.rows.binary_search_by_key(&uid, |row| row.uid).ok()?,
        };
        let row = column.rows.get(*at)?;
        let start =
            at.checked_sub(1).and_then(|before| column.rows.get(before)).map_or(0, |row| row.end);
        *at += 1;
        Some((column.bytes.get(start as usize..row.end as usize)?, row.is_complete))
    }
}

impl FieldColumn {
    fn fill(
        &mut self,
        db: &Connection,
        bodies: &BodyLog,
        folder: &FolderRow,
        text: CachedField,
        max: usize,
    ) -> Result<bool, OperationError> {
        if self.next >= folder.folder.uid_next {
            return Ok(true);
        }
        let needs_header = text == CachedField::References;
        let mut statement = cached(db, if needs_header { WITH_HEADER } else { WITH_ENVELOPE })?;
        let limit = i64::try_from(max).unwrap_or(i64::MAX);
        let mut rows = statement.query(params![signed(folder.folder.id.0), self.next, limit])?;
        let mut count = 0;
        while let Some(row) = rows.next()? {
            let uid = row.get(0)?;
            let structure = row.get_ref(1)?.as_blob_or_null()?.unwrap_or_default();
            let envelope = match text {
                CachedField::Subject => EnvelopeRef::decode_prefix(structure),
                _ => EnvelopeRef::decode(structure),
            };
            if needs_header {
                let header = references::header(bodies, StoredBody::from_row(row, 2)?);
                self.add(
                    uid,
                    &references::reference_hashes(
                        &header,
                        envelope.in_reply_to,
                        envelope.message_id,
                    ),
                    true,
                );
            } else {
                let (value, is_complete) = envelope.text(text);
                self.add(uid, &value, is_complete);
            }
            self.next = uid.saturating_add(1);
            count += 1;
        }
        let complete = count < max || self.next >= folder.folder.uid_next;
        if complete {
            self.next = folder.folder.uid_next;
        }
        Ok(complete)
    }

    fn add(&mut self, uid: Uid, text: &[u8], is_complete: bool) {
        let max =
            if self.bytes.len() < MAX_COLUMN_BYTES { MAX_COLUMN_BYTES } else { TRUNCATED_BYTES };
        let kept = text.get(..max).unwrap_or(text);
        reserve_sparingly(&mut self.bytes, kept.len());
        reserve_sparingly(&mut self.rows, 1);
        self.bytes.extend_from_slice(kept);
        let end = u32::try_from(self.bytes.len()).unwrap_or(u32::MAX);
        self.rows.push(ColumnRow {
            uid,
            end,
            is_complete: is_complete && kept.len() == text.len(),
        });
    }

    fn size(&self) -> usize {
        100 + self.bytes.capacity() + self.rows.capacity() * size_of::<ColumnRow>()
    }
}

const WITH_ENVELOPE: &str =
    "SELECT i.uid, s.bytes FROM items i LEFT JOIN structures s ON s.body = i.body
     WHERE i.folder = ? AND i.uid >= ? ORDER BY i.uid LIMIT ?";
const WITH_HEADER: &str = "SELECT i.uid, s.bytes, b.hash, b.size, m.bytes
     FROM items i JOIN bodies b ON b.id = i.body LEFT JOIN structures s ON s.body = i.body
     LEFT JOIN small_bodies m ON m.body = i.body
     WHERE i.folder = ? AND i.uid >= ? ORDER BY i.uid LIMIT ?";

/// The display name, local part and domain of an address.
type Address<'a> = (Option<&'a str>, Option<&'a str>, Option<&'a str>);

/// A stored [`crate::MailEnvelope`], deserialised without copying.
#[derive(Default, serde::Deserialize)]
pub(super) struct EnvelopeRef<'a> {
    pub(super) date: Option<&'a str>,
    _sent: Option<i64>,
    subject: Option<&'a str>,
    #[serde(borrow)]
    from: Vec<Address<'a>>,
    _sender: Vec<Address<'a>>,
    _reply_to: Vec<Address<'a>>,
    to: Vec<Address<'a>>,
    cc: Vec<Address<'a>>,
    bcc: Vec<Address<'a>>,
    in_reply_to: Option<&'a str>,
    message_id: Option<&'a str>,
}

impl<'a> EnvelopeRef<'a> {
    /// Decodes the envelope at the start of an encoded structure.
    pub(super) fn decode(structure: &'a [u8]) -> Self {
        postcard::take_from_bytes(structure).map(|(envelope, _)| envelope).unwrap_or_default()
    }

    /// Decodes only the date and the subject, which come first.
    pub(super) fn decode_prefix(structure: &'a [u8]) -> Self {
        let fields =
            postcard::take_from_bytes::<(Option<&str>, Option<i64>, Option<&str>)>(structure);
        let (date, _, subject) = fields.map(|(fields, _)| fields).unwrap_or_default();
        Self { date, subject, ..Self::default() }
    }

    /// Returns the folded value of a field and whether it is complete.
    pub(super) fn text(&self, text: CachedField) -> (Vec<u8>, bool) {
        let mut folded = Vec::new();
        let mut is_complete = true;
        let mut add = |value: &str| {
            // A replacement character means that an older release could not decode the value, so a
            // search must read the message.
            is_complete &= !value.contains(char::REPLACEMENT_CHARACTER);
            fold_into(&decode_words(value), &mut folded);
        };
        match text {
            CachedField::Subject => add(self.subject.unwrap_or_default()),
            CachedField::From | CachedField::To | CachedField::Cc | CachedField::Bcc => {
                write_addresses(self.addresses(text), &mut add)
            }
            CachedField::MessageId => add(self.message_id.unwrap_or_default()),
            CachedField::InReplyTo => add(self.in_reply_to.unwrap_or_default()),
            CachedField::FromMailbox => add(mailbox(&self.from)),
            CachedField::ToMailbox => add(mailbox(&self.to)),
            CachedField::CcMailbox => add(mailbox(&self.cc)),
            CachedField::FromDisplay => add(&display(&self.from)),
            CachedField::ToDisplay => add(&display(&self.to)),
            CachedField::References => {}
        }
        // The stored envelope truncates long address lists, so a list of the maximum length counts
        // as incomplete.
        (folded, is_complete && self.addresses(text).len() < MessageStructure::MAX_ADDRESSES)
    }

    fn addresses(&self, text: CachedField) -> &[Address<'a>] {
        match text {
            CachedField::From => &self.from,
            CachedField::To => &self.to,
            CachedField::Cc => &self.cc,
            CachedField::Bcc => &self.bcc,
            _ => &[],
        }
    }
}

/// Writes addresses in header syntax: `Anna Berg <anna@example.net>, ben@example.net`.
fn write_addresses(addresses: &[Address<'_>], add: &mut dyn FnMut(&str)) {
    for (at, (name, mailbox, host)) in addresses.iter().enumerate() {
        add(if at > 0 { ", " } else { "" });
        if let Some(name) = name {
            add(name);
            add(" <");
        }
        add(mailbox.unwrap_or_default());
        if let Some(host) = host {
            add("@");
            add(host);
        }
        add(if name.is_some() { ">" } else { "" });
    }
}

fn mailbox<'a>(addresses: &[Address<'a>]) -> &'a str {
    addresses.first().and_then(|(_, mailbox, _)| *mailbox).unwrap_or_default()
}

fn display(addresses: &[Address<'_>]) -> String {
    match addresses.first() {
        Some((Some(name), ..)) if !name.trim().is_empty() => (*name).to_owned(),
        Some((_, Some(mailbox), Some(host))) => format!("{mailbox}@{host}"),
        Some((_, Some(group), None)) => (*group).to_owned(),
        _ => String::new(),
    }
}

/// Returns the envelope field that a header search uses, if there is one (RFC 9051 §6.4.4).
pub(super) fn field_for_header(header: &str) -> Option<CachedField> {
    match header {
        "subject" => Some(CachedField::Subject),
        "from" => Some(CachedField::From),
        "to" => Some(CachedField::To),
        "cc" => Some(CachedField::Cc),
        "bcc" => Some(CachedField::Bcc),
        "message-id" => Some(CachedField::MessageId),
        "in-reply-to" => Some(CachedField::InReplyTo),
        _ => None,
    }
}
