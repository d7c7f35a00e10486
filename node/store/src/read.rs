//! Executes read requests, each on one snapshot of the database.

pub(crate) mod archive;
pub(crate) mod audit_log;
mod base_subject;
mod candidates;
pub(crate) mod documents;
pub(crate) mod drafts;
pub(crate) mod emails;
mod envelope_search;
mod flag_cache;
pub(crate) mod fold;
pub(crate) mod header_cache;
mod keywords;
mod lru;
mod objects;
mod private_events;
mod private_items;
pub(crate) mod quarantine;
pub(crate) mod recoverable_items;
mod references;
mod search;
mod sort;
pub(crate) mod text;
mod threading;
mod uid_cache;

use bytes::Bytes;
use posthouse_cluster::{MachineError, Timestamp};
use rusqlite::{Connection, OptionalExtension, Row, params};

use crate::{
    BodyHash, DeliveryId, Folder, FolderId, Item, ItemParts, MailboxId, ModSeq, Refusal, Request,
    Response, SpoolEntry, SpoolId, UidSet,
    error::OperationError,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached, moves::missing_mailbox_refusal, signed, unsigned,
    },
    stored_body::StoredBody,
    unicode_names,
};
pub(crate) use candidates::Candidates;
use flag_cache::FlagCache;
pub(crate) use header_cache::{FolderHeaders, HeaderCache};
pub(crate) use keywords::keywords;
pub(crate) use lru::LruCache;
pub(crate) use objects::{object_changes, object_folder, object_folders, objects, properties};
pub(crate) use private_events::EventKey;
pub(crate) use private_items::{
    Classification, Pending, PrivateItems, UnclassifiedBatch, UnclassifiedItem,
};
pub(crate) use search::{
    candidates, fields_for_query, load_undecided, matches_message, prepare_query, text_criteria,
};
pub(crate) use sort::{fields_for_sort as sort_fields, fields_for_threading, sorted, threaded};
use uid_cache::UidCache;

/// The total size of the structures at which a response is cut off and sets `more`.
const MAX_STRUCTURE_BYTES: usize = 8 << 20;
/// If more items than this have changed, they are found by scanning the requested UIDs. Listing all
/// changes again for each page would take quadratic time.
const MAX_LISTED_CHANGES: usize = 4 * Request::MAX_ITEMS;
/// The maximum number of spool entries in one response.
const MAX_SPOOL_ENTRIES: u32 = 1000;

/// The in-memory caches of the database. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct ReadCaches {
    pub(crate) uids: UidCache,
    pub(crate) flags: FlagCache,
    pub(crate) headers: HeaderCache,
    pub(crate) queries: emails::QueryCache,
    pub(crate) private: private_items::PrivateItemCache,
}

/// Lists the mailboxes, without the hidden copies of moves and those that are being erased.
pub(crate) fn mailbox_ids(db: &Connection) -> rusqlite::Result<Vec<MailboxId>> {
    let sql = "SELECT uuid FROM mailboxes WHERE uuid < x'ffffffffffffffff'
               AND uuid NOT IN (SELECT id FROM arrivals UNION SELECT id FROM departures)";
    let mut statement = db.prepare(sql)?;
    let ids = statement.query_map([], |row| row.get(0).map(uuid::Uuid::from_bytes))?;
    ids.map(|id| Ok(MailboxId(id?))).collect()
}

pub(crate) fn mailbox(db: &Connection, id: MailboxId) -> Result<MailboxRow, OperationError> {
    match MailboxRow::load(db, id)? {
        Some(mailbox) => Ok(mailbox),
        None => Err(missing_mailbox_refusal(db, id)?.into()),
    }
}

/// Loads a folder of the mailbox by id, excluding hidden folders.
pub(crate) fn folder(
    db: &Connection,
    mailbox: MailboxId,
    id: FolderId,
) -> Result<FolderRow, OperationError> {
    let found = any_folder(db, mailbox, id)?;
    Ok(Some(found).filter(|row| !row.folder.purpose.is_hidden()).ok_or(Refusal::NoSuchFolder)?)
}

/// Loads a folder including hidden folders, for callers that copy a whole mailbox.
pub(crate) fn any_folder(
    db: &Connection,
    mailbox_id: MailboxId,
    id: FolderId,
) -> Result<FolderRow, OperationError> {
    let mailbox = mailbox(db, mailbox_id)?;
    Ok(FolderRow::by_id(db, &mailbox, id)?.ok_or(Refusal::NoSuchFolder)?)
}

pub(crate) fn folders(db: &Connection, id: MailboxId) -> Result<Response, OperationError> {
    let rows = FolderRow::all(db, &mailbox(db, id)?)?;
    let folders = rows.into_iter().map(|row| row.folder);
    Ok(Response::Folders(folders.filter(|folder| folder.purpose.is_mail()).collect()))
}

/// Returns the existing mail folders, sorted by name.
pub(crate) fn mail_folders(
    db: &Connection,
    mailbox: &MailboxRow,
) -> Result<Vec<Folder>, OperationError> {
    let folders = FolderRow::all(db, mailbox)?.into_iter().map(|row| row.folder);
    Ok(folders.filter(|folder| folder.purpose.is_mail() && folder.is_present()).collect())
}

pub(crate) fn folder_named(
    db: &Connection,
    id: MailboxId,
    name: &str,
) -> Result<Response, OperationError> {
    let row = unicode_names::find(db, &mailbox(db, id)?, name)?.ok_or(Refusal::NoSuchFolder)?;
    Ok(Response::Folder(row.folder))
}

pub(crate) fn quota(db: &Connection, id: MailboxId) -> Result<Response, OperationError> {
    let mailbox = mailbox(db, id)?;
    Ok(Response::Quota { usage: mailbox.usage, quota: mailbox.quota })
}

/// Returns the items with the given UIDs, each with its body hash and, if requested, its structure.
pub(crate) fn items(
    db: &Connection,
    folder: &FolderRow,
    uids: &UidSet,
    parts: ItemParts,
    changed_since: ModSeq,
) -> Result<Response, OperationError> {
    let uids = UidSet::from_ranges(uids.0.iter().copied());
    let uids =
        if changed_since > 0 { changed_among(db, folder, &uids, changed_since)? } else { uids };
    let mut page = ItemPage::default();
    let condition = "i.folder = ?1 AND i.uid BETWEEN ?2 AND ?3 AND (?4 = 0 OR i.modseq > ?4)";
    let mut statement = cached(db, &select_items(condition, parts))?;
    'all: for (first, last) in uids.0 {
        let mut rows = statement.query(params![
            signed(folder.folder.id.0),
            first,
            last,
            signed(changed_since)
        ])?;
        while let Some(row) = rows.next()? {
            if page.is_full() {
                page.more = true;
                break 'all;
            }
            page.add(read_item(row)?);
        }
    }
    Ok(Response::Items { items: page.items, more: page.more })
}

#[derive(Default)]
struct ItemPage {
    items: Vec<Item>,
    structures: usize,
    more: bool,
}

impl ItemPage {
    fn is_full(&self) -> bool {
        self.items.len() >= Request::MAX_ITEMS || self.structures > MAX_STRUCTURE_BYTES
    }

    fn add(&mut self, item: Item) {
        self.structures += item.structure.as_ref().map_or(0, Bytes::len);
        self.items.push(item);
    }
}

fn select_items(condition: &str, parts: ItemParts) -> String {
    let (column, join) = match parts.structure {
        true => (", s.bytes", "LEFT JOIN structures s ON s.body = i.body"),
        false => (", NULL", ""),
    };
    format!(
        "SELECT i.uid, i.modseq, i.flags, i.size, i.received, i.sent, i.body, i.keywords, b.hash
         {column} FROM items i JOIN bodies b ON b.id = i.body {join}
         WHERE {condition} ORDER BY i.folder, i.uid"
    )
}

fn read_item(row: &Row<'_>) -> rusqlite::Result<Item> {
    let mut item = ItemRow::read(row)?.into_item(BodyHash(row.get(8)?));
    item.structure = row.get::<_, Option<Vec<u8>>>(9)?.map(Bytes::from);
    Ok(item)
}

/// Narrows the UIDs to those that changed after a modseq, using only the modseq index. Returns all
/// of them if there are more than [`MAX_LISTED_CHANGES`] changes.
fn changed_among(
    db: &Connection,
    folder: &FolderRow,
    uids: &UidSet,
    since: ModSeq,
) -> Result<UidSet, OperationError> {
    let mut statement = cached(db, "SELECT uid FROM items WHERE folder = ? AND modseq > ?")?;
    let changed = statement
        .query_map([signed(folder.folder.id.0), signed(since)], |row| row.get(0))?
        .take(MAX_LISTED_CHANGES + 1)
        .collect::<Result<Vec<u32>, _>>()?;
    if changed.len() > MAX_LISTED_CHANGES {
        return Ok(uids.clone());
    }
    Ok(UidSet::from_uids(changed.into_iter().filter(|uid| uids.contains(*uid))))
}

/// Returns the changes in a folder after a modseq.
pub(crate) fn changes(
    db: &Connection,
    folder: &FolderRow,
    since: ModSeq,
    present: impl FnOnce() -> Result<UidSet, OperationError>,
) -> Result<Response, OperationError> {
    let (modseq, uids) = changed_page(db, folder, since)?;
    let mut changed = Vec::new();
    let by_uid = select_items("i.folder = ?1 AND i.uid = ?2", ItemParts::default());
    let mut statement = cached(db, &by_uid)?;
    for uid in uids.iter() {
        changed.extend(
            statement.query_row(params![signed(folder.folder.id.0), uid], read_item).optional()?,
        );
    }
    let vanished = match since < folder.horizon {
        true => UidSet::from_ranges(
            folder.folder.uid_next.checked_sub(1).filter(|last| *last > 0).map(|last| (1, last)),
        )
        .minus(&present()?),
        false => expunged_uids(db, folder, since, modseq)?,
    };
    Ok(Response::Changes { changed, vanished, modseq })
}

/// Returns the modseq up to which the page is complete, and the UIDs that changed after `since`.
fn changed_page(
    db: &Connection,
    folder: &FolderRow,
    since: ModSeq,
) -> Result<(ModSeq, UidSet), OperationError> {
    let mut uids = Vec::new();
    let mut last = since;
    let mut statement = cached(
        db,
        "SELECT modseq, uid FROM items WHERE folder = ? AND modseq > ? ORDER BY modseq",
    )?;
    let mut rows = statement.query([signed(folder.folder.id.0), signed(since)])?;
    while let Some(row) = rows.next()? {
        let modseq = unsigned(row.get(0)?);
        if modseq > last && uids.len() >= Request::MAX_CHANGES {
            return Ok((last, UidSet::from_uids(uids)));
        }
        last = modseq;
        uids.push(row.get(1)?);
    }
    Ok((folder.folder.highest_modseq, UidSet::from_uids(uids)))
}

/// Returns the UIDs that were expunged after `since` and up to `until`.
pub(crate) fn expunged_uids(
    db: &Connection,
    folder: &FolderRow,
    since: ModSeq,
    until: ModSeq,
) -> Result<UidSet, OperationError> {
    let mut statement = cached(
        db,
        "SELECT first, last FROM tombstones WHERE folder = ? AND modseq > ? AND modseq <= ?",
    )?;
    let ranges = statement
        .query_map([signed(folder.folder.id.0), signed(since), signed(until)], |row| {
            Ok((row.get(0)?, row.get(1)?))
        })?
        .collect::<Result<Vec<_>, _>>()?;
    Ok(UidSet::from_ranges(ranges))
}

/// Returns a body, provided that an item of the mailbox references it.
pub(crate) fn body(
    db: &Connection,
    id: MailboxId,
    hash: BodyHash,
) -> Result<StoredBody, OperationError> {
    let mailbox = mailbox(db, id)?;
    let row: i64 = cached(
        db,
        "SELECT b.id FROM bodies b JOIN mailbox_bodies m ON m.body = b.id AND m.mailbox = ?2
         WHERE b.hash = ?1",
    )?
    .query_row(params![&hash.0, mailbox.row], |row| row.get(0))
    .optional()?
    .ok_or(Refusal::NotFound)?;
    stored_body(db, row)
}

/// Returns the body of a spool entry.
pub(crate) fn spool_body(db: &Connection, id: SpoolId) -> Result<StoredBody, OperationError> {
    let row: i64 = cached(db, "SELECT body FROM spool WHERE id = ?")?
        .query_row([signed(id.0)], |row| row.get(0))
        .optional()?
        .ok_or(Refusal::NotFound)?;
    stored_body(db, row)
}

/// Returns a body by its row id.
pub(crate) fn stored_body(db: &Connection, body: i64) -> Result<StoredBody, OperationError> {
    let stored = cached(
        db,
        "SELECT b.hash, b.size, s.bytes FROM bodies b LEFT JOIN small_bodies s ON s.body = b.id
         WHERE b.id = ?",
    )?
    .query_row([body], |row| StoredBody::from_row(row, 0))
    .optional()?;
    Ok(stored.ok_or_else(|| MachineError::Corrupt(format!("bodies: no row {body}")))?)
}

/// Lists spool entries.
pub(crate) fn spool(
    db: &Connection,
    after: SpoolId,
    limit: u32,
    due: Option<Timestamp>,
) -> Result<Response, OperationError> {
    let now = due.unwrap_or(Timestamp(u64::MAX));
    let far = now.after(SpoolEntry::MAX_RETRY_DELAY);
    let mut statement = cached(
        db,
        "SELECT s.id, s.accepted, s.due, s.envelope, s.recipients, b.hash, b.size,
                s.delivery
         FROM spool s JOIN bodies b ON b.id = s.body
         WHERE s.id > ? AND (s.due <= ? OR s.due = s.accepted OR s.due > ?)
         ORDER BY s.id LIMIT ?",
    )?;
    let limit = limit.min(MAX_SPOOL_ENTRIES);
    let mut rows =
        statement.query(params![signed(after.0), signed(now.0), signed(far.0), limit])?;
    let mut entries = Vec::new();
    while let Some(row) = rows.next()? {
        let delivery: Option<[u8; 16]> = row.get(7)?;
        entries.push(SpoolEntry {
            id: SpoolId(unsigned(row.get(0)?)),
            accepted: Timestamp(unsigned(row.get(1)?)),
            due: Timestamp(unsigned(row.get(2)?)),
            envelope: postcard::from_bytes(row.get_ref(3)?.as_blob().unwrap_or_default())?,
            recipients: postcard::from_bytes(row.get_ref(4)?.as_blob().unwrap_or_default())?,
            body: BodyHash(row.get(5)?),
            size: row.get(6)?,
            delivery: delivery.map(|id| DeliveryId(u128::from_be_bytes(id))),
        });
    }
    Ok(Response::Spool(entries))
}

/// Returns the hashes of all referenced bodies that belong in the body log.
pub(crate) fn logged_bodies(db: &Connection) -> Result<Vec<BodyHash>, MachineError> {
    let mut statement = db.prepare("SELECT hash FROM bodies WHERE inline = 0")?;
    let hashes = statement.query_map([], |row| row.get(0).map(BodyHash))?;
    Ok(hashes.collect::<Result<_, _>>()?)
}

/// Returns the hashes and sizes of all referenced bodies that belong in the body log.
pub(crate) fn logged_bodies_with_size(
    db: &Connection,
) -> Result<Vec<(BodyHash, u32)>, MachineError> {
    let mut statement = db.prepare("SELECT hash, size FROM bodies WHERE inline = 0")?;
    let rows = statement.query_map([], |row| Ok((BodyHash(row.get(0)?), row.get(1)?)))?;
    Ok(rows.collect::<Result<_, _>>()?)
}

pub(crate) fn is_body_referenced(db: &Connection, hash: BodyHash) -> Result<bool, MachineError> {
    let mut statement = cached(db, "SELECT 1 FROM bodies WHERE hash = ?")?;
    Ok(statement.exists([&hash.0])?)
}

/// Returns an inline body without verifying it.
pub(crate) fn inline_body(db: &Connection, hash: BodyHash) -> Result<Option<Bytes>, MachineError> {
    let sql = "SELECT b.hash, b.size, s.bytes FROM small_bodies s JOIN bodies b ON b.id = s.body
               WHERE b.hash = ?";
    let stored = cached(db, sql)?.query_row([&hash.0], |row| StoredBody::from_row(row, 0));
    Ok(stored.optional()?.and_then(StoredBody::into_inline))
}

/// Returns a page of inline bodies in ascending row order, for scrubbing.
pub(crate) fn inline_bodies(
    db: &Connection,
    after: i64,
    limit: i64,
) -> Result<Vec<(i64, StoredBody)>, MachineError> {
    let mut statement = db.prepare_cached(
        "SELECT b.id, b.hash, b.size, s.bytes FROM small_bodies s JOIN bodies b ON b.id = s.body
         WHERE s.body > ? ORDER BY s.body LIMIT ?",
    )?;
    let bodies = statement
        .query_map([after, limit], |row| Ok((row.get(0)?, StoredBody::from_row(row, 1)?)))?;
    Ok(bodies.collect::<Result<_, _>>()?)
}

/// Returns the totals of the whole store.
pub(crate) fn totals(db: &Connection) -> Result<crate::StoreTotals, MachineError> {
    let mut totals = crate::StoreTotals::default();
    let sql = "SELECT count(*), coalesce(sum(used_bytes), 0) FROM mailboxes";
    (totals.mailboxes, totals.bytes) =
        cached(db, sql)?.query_row([], |row| Ok((unsigned(row.get(0)?), unsigned(row.get(1)?))))?;
    // Held submissions count as spooled, so that the store is not considered empty even if their
    // senders have moved.
    let sql = "SELECT (SELECT count(*) FROM spool) + count(*) FROM submissions WHERE status = 0";
    totals.spooled = cached(db, sql)?.query_row([], |row| Ok(unsigned(row.get(0)?)))?;
    Ok(totals)
}
