//! Caches, for whole folders, the header fields that searching and sorting need: values from the
//! stored envelopes, and references from the message headers. Messages are immutable, so entries
//! are only appended to, and evicted entries are recomputed.

use std::sync::Arc;

use memchr::memmem;
use parking_lot::{Mutex, MutexGuard};
use posthouse_mime::decode_words;
use rusqlite::{Connection, params};

use super::{
    StoredBody,
    fold::fold_into,
    references,
    shelf::{Shelf, make_room},
};
use crate::{
    BodyHash, FolderId, Structure, Uid, UidSet,
    bodylog::BodyLog,
    outcome::Stop,
    rows::{FolderRow, cached, signed},
};

/// The memory for all folders, which holds the subjects, senders and references of about 100,000
/// messages.
const ROOM: usize = 32 << 20;
/// The size of one folder's column beyond which new values are truncated to [`TRUNCATED_BYTES`]. A
/// search then reads the message.
const LARGE: usize = 32 << 20;
const SHORT: usize = 16;
/// The number of messages that are loaded per batch, which bounds the delay for other database
/// readers.
const STEP: usize = 2_000;
/// The batch size when each message requires a disk read.
const STEP_ON_DISK: usize = 100;

/// A header-derived value that can be cached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Text {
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
pub(crate) struct Texts(Shelf<(FolderId, Text), Column>);

impl Default for Texts {
    fn default() -> Self {
        Self(Shelf::new(ROOM))
    }
}

/// The values of one field for all messages of a folder, in ascending UID order.
#[derive(Default)]
pub(crate) struct Column {
    rows: Vec<Row>,
    bytes: Vec<u8>,
    /// The first UID that has not been loaded.
    next: Uid,
}

#[derive(Clone, Copy)]
struct Row {
    uid: Uid,
    end: u32,
    /// The value was not truncated and was decoded without errors.
    whole: bool,
}

/// The columns of one folder that one request uses.
#[derive(Clone)]
pub(crate) struct Columns {
    texts: Texts,
    folder: FolderId,
    columns: Vec<(Text, Arc<Mutex<Column>>)>,
}

impl Texts {
    /// Returns the requested columns, which may not be fully loaded yet.
    pub(crate) fn of(&self, folder: FolderId, mut wanted: Vec<Text>) -> Columns {
        // A fixed locking order prevents deadlocks.
        wanted.sort_unstable();
        wanted.dedup();
        let columns = wanted.into_iter().map(|text| (text, self.0.get((folder, text)))).collect();
        Columns { texts: self.clone(), folder, columns }
    }
}

impl Columns {
    /// Loads one batch of messages and returns whether all columns are complete.
    pub(crate) fn fill(
        &self,
        db: &Connection,
        bodies: &BodyLog,
        folder: &FolderRow,
    ) -> Result<bool, Stop> {
        let mut left = STEP;
        for (text, column) in &self.columns {
            let mut column = column.lock();
            let before = column.rows.len();
            let most = if *text == Text::References { left.min(STEP_ON_DISK) } else { left };
            let complete = column.fill(db, bodies, folder, *text, most)?;
            let added = column.rows.len() - before;
            if added > 0 || before == 0 {
                self.texts.0.weigh((self.folder, *text), column.weight());
            }
            left -= added.min(left);
            if !complete {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Locks the columns for reading.
    pub(crate) fn open(&self) -> Open<'_> {
        Open(self.columns.iter().map(|(text, column)| (*text, column.lock(), 0)).collect())
    }
}

/// Locked columns, which are fastest to read in ascending UID order.
pub(crate) struct Open<'a>(Vec<(Text, MutexGuard<'a, Column>, usize)>);

impl Open<'_> {
    /// Returns all UIDs that have a cached value.
    pub(crate) fn uids(&self) -> Vec<Uid> {
        let first = self.0.first();
        first
            .map(|(_, column, _)| column.rows.iter().map(|row| row.uid).collect())
            .unwrap_or_default()
    }

    /// Searches a column in one pass. Returns the UIDs whose value contains the string, and the
    /// UIDs whose messages must be read to decide.
    pub(crate) fn with(&self, text: Text, words: &str) -> Option<(UidSet, UidSet)> {
        let (_, column, _) =
            self.0.iter().find(|(known, ..)| *known == text && !words.is_empty())?;
        let finder = memmem::Finder::new(words);
        let find = |from: usize| Some(from + finder.find(column.bytes.get(from..)?)?);
        let (mut found, mut open, mut next) = (UidSet::default(), UidSet::default(), find(0));
        for row in &column.rows {
            let end = row.end as usize;
            if next.is_some_and(|at| at + words.len() <= end) {
                found.push(row.uid);
            } else if !row.whole {
                open.push(row.uid);
            }
            if next.is_some_and(|at| at < end) {
                next = find(end);
            }
        }
        Some((found, open))
    }

    /// Returns a value and whether it is complete, or `None` if it is not cached.
    pub(crate) fn get(&mut self, text: Text, uid: Uid) -> Option<(&[u8], bool)> {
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
        Some((column.bytes.get(start as usize..row.end as usize)?, row.whole))
    }
}

impl Column {
    fn fill(
        &mut self,
        db: &Connection,
        bodies: &BodyLog,
        folder: &FolderRow,
        text: Text,
        most: usize,
    ) -> Result<bool, Stop> {
        if self.next >= folder.folder.uid_next {
            return Ok(true);
        }
        let needs_header = text == Text::References;
        let mut statement = cached(db, if needs_header { WITH_HEADER } else { WITH_ENVELOPE })?;
        let limit = i64::try_from(most).unwrap_or(i64::MAX);
        let mut rows = statement.query(params![signed(folder.folder.id.0), self.next, limit])?;
        let mut count = 0;
        while let Some(row) = rows.next()? {
            let uid = row.get(0)?;
            let structure = row.get_ref(1)?.as_blob_or_null()?.unwrap_or_default();
            let envelope = match text {
                Text::Subject => Envelope::beginning(structure),
                _ => Envelope::decode(structure),
            };
            if needs_header {
                let stored = match row.get_ref(3)?.as_blob_or_null()? {
                    Some(header) => {
                        StoredBody::Inline(BodyHash(row.get(2)?), header.to_vec().into())
                    }
                    None => StoredBody::Logged(BodyHash(row.get(2)?)),
                };
                let header = references::header(bodies, stored);
                self.add(
                    uid,
                    &references::of(&header, envelope.in_reply_to, envelope.message_id),
                    true,
                );
            } else {
                let (value, whole) = envelope.text(text);
                self.add(uid, &value, whole);
            }
            self.next = uid.saturating_add(1);
            count += 1;
        }
        let complete = count < most || self.next >= folder.folder.uid_next;
        if complete {
            self.next = folder.folder.uid_next;
        }
        Ok(complete)
    }

    fn add(&mut self, uid: Uid, text: &[u8], whole: bool) {
        let most = if self.bytes.len() < LARGE { LARGE } else { SHORT };
        let kept = text.get(..most).unwrap_or(text);
        make_room(&mut self.bytes, kept.len());
        make_room(&mut self.rows, 1);
        self.bytes.extend_from_slice(kept);
        let end = u32::try_from(self.bytes.len()).unwrap_or(u32::MAX);
        self.rows.push(Row { uid, end, whole: whole && kept.len() == text.len() });
    }

    fn weight(&self) -> usize {
        100 + self.bytes.capacity() + self.rows.capacity() * size_of::<Row>()
    }
}

const WITH_ENVELOPE: &str =
    "SELECT i.uid, s.bytes FROM items i LEFT JOIN structures s ON s.body = i.body
     WHERE i.folder = ? AND i.uid >= ? ORDER BY i.uid LIMIT ?";
const WITH_HEADER: &str = "SELECT i.uid, s.bytes, b.hash, m.bytes
     FROM items i JOIN bodies b ON b.id = i.body LEFT JOIN structures s ON s.body = i.body
     LEFT JOIN small_bodies m ON m.body = i.body
     WHERE i.folder = ? AND i.uid >= ? ORDER BY i.uid LIMIT ?";

/// The display name, local part and domain of an address.
type Address<'a> = (Option<&'a str>, Option<&'a str>, Option<&'a str>);

/// A stored [`crate::MailEnvelope`], deserialised without copying.
#[derive(Default, serde::Deserialize)]
pub(super) struct Envelope<'a> {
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

impl<'a> Envelope<'a> {
    /// Decodes the envelope at the start of an encoded structure.
    pub(super) fn decode(structure: &'a [u8]) -> Self {
        postcard::take_from_bytes(structure).map(|(envelope, _)| envelope).unwrap_or_default()
    }

    /// Decodes only the date and the subject, which come first.
    pub(super) fn beginning(structure: &'a [u8]) -> Self {
        let fields =
            postcard::take_from_bytes::<(Option<&str>, Option<i64>, Option<&str>)>(structure);
        let (date, _, subject) = fields.map(|(fields, _)| fields).unwrap_or_default();
        Self { date, subject, ..Self::default() }
    }

    /// Returns the folded value of a field and whether it is complete.
    pub(super) fn text(&self, text: Text) -> (Vec<u8>, bool) {
        let mut folded = Vec::new();
        let mut whole = true;
        let mut add = |value: &str| {
            // A replacement character means that an older release could not decode the value.
            whole &= !value.contains(char::REPLACEMENT_CHARACTER);
            fold_into(&decode_words(value), &mut folded);
        };
        match text {
            Text::Subject => add(self.subject.unwrap_or_default()),
            Text::From | Text::To | Text::Cc | Text::Bcc => all(self.addresses(text), &mut add),
            Text::MessageId => add(self.message_id.unwrap_or_default()),
            Text::InReplyTo => add(self.in_reply_to.unwrap_or_default()),
            Text::FromMailbox => add(mailbox(&self.from)),
            Text::ToMailbox => add(mailbox(&self.to)),
            Text::CcMailbox => add(mailbox(&self.cc)),
            Text::FromDisplay => add(&display(&self.from)),
            Text::ToDisplay => add(&display(&self.to)),
            Text::References => {}
        }
        // The stored envelope truncates long address lists.
        (folded, whole && self.addresses(text).len() < Structure::MAX_ADDRESSES)
    }

    fn addresses(&self, text: Text) -> &[Address<'a>] {
        match text {
            Text::From => &self.from,
            Text::To => &self.to,
            Text::Cc => &self.cc,
            Text::Bcc => &self.bcc,
            _ => &[],
        }
    }
}

/// Writes addresses in header syntax: `Anna Berg <anna@example.net>, ben@example.net`.
fn all(addresses: &[Address<'_>], add: &mut dyn FnMut(&str)) {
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
