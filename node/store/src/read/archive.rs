//! Reads the archive.

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use rusqlite::{Connection, OptionalExtension, params};
use uuid::Uuid;

use crate::{
    ArchiveFilter, ArchiveQuery, ArchiveRecord, ArchiveResponse, ArchiveRow, BodyHash, MailboxId,
    Month, Refusal, Request, Response, Uid, UidSet, Volume,
    archive::{MESSAGES_FOLDER, RECORDS_FOLDER},
    error::{OperationError, OperationResult},
    rows::{FolderRow, MailboxRow, cached, signed, unsigned},
    stored_body::StoredBody,
};

/// The name of the counter that holds the row id of the open volume.
pub(crate) const OPEN_VOLUME_COUNTER: &str = "open-volume";
/// The maximum size of the records that one request scans, because other requests share the reader
/// threads.
const MAX_SCANNED_BYTES: usize = 2 << 20;

/// The database rows of a volume.
pub(crate) struct VolumeRow {
    pub mailbox: MailboxRow,
    pub messages: FolderRow,
    pub records: FolderRow,
}

impl VolumeRow {
    pub(crate) fn load(db: &Connection, id: MailboxId) -> rusqlite::Result<Option<Self>> {
        let Some(mailbox) = MailboxRow::load(db, id)?.filter(|_| id.is_archive()) else {
            return Ok(None);
        };
        let messages = FolderRow::by_name(db, &mailbox, MESSAGES_FOLDER)?;
        let both = messages.zip(FolderRow::by_name(db, &mailbox, RECORDS_FOLDER)?);
        Ok(both.map(|(messages, records)| Self { mailbox, messages, records }))
    }

    pub(crate) fn save(&self, db: &Connection) -> rusqlite::Result<()> {
        self.messages.save(db)?;
        self.records.save(db)?;
        self.mailbox.save(db)
    }

    /// Returns the number and the body row id of the last record.
    pub(crate) fn last(&self, db: &Connection) -> rusqlite::Result<Option<(Uid, i64)>> {
        cached(db, "SELECT uid, body FROM items WHERE folder = ? ORDER BY uid DESC LIMIT 1")?
            .query_row([signed(self.records.folder.id.0)], |row| Ok((row.get(0)?, row.get(1)?)))
            .optional()
    }
}

pub(crate) fn open_volume(db: &Connection) -> rusqlite::Result<Option<MailboxId>> {
    let sql = "SELECT m.uuid FROM counters c JOIN mailboxes m ON m.id = c.value WHERE c.name = ?";
    cached(db, sql)?
        .query_row([OPEN_VOLUME_COUNTER], |row| Ok(MailboxId(Uuid::from_bytes(row.get(0)?))))
        .optional()
}

/// Executes [`Request::Archive`].
pub(crate) fn execute(db: &Connection, query: ArchiveQuery) -> OperationResult {
    Ok(Response::Archive(match query {
        ArchiveQuery::Volumes => ArchiveResponse::Volumes(volumes(db)?),
        ArchiveQuery::Rows { volume, numbers, ascending, filter, limit } => {
            let volume = VolumeRow::load(db, volume)?.ok_or(Refusal::NotFound)?;
            let limit = (limit as usize).clamp(1, Request::MAX_ITEMS);
            rows(
                db,
                &volume,
                (UidSet::from_ranges(numbers.0), ascending),
                filter.as_deref(),
                limit,
            )?
        }
    }))
}

fn volumes(db: &Connection) -> Result<Vec<Volume>, OperationError> {
    let first = MailboxId::volume(Month(0), &[0; 32]).0.into_bytes();
    let last = MailboxId::volume(Month(u16::MAX), &[0xff; 32]).0.into_bytes();
    let sql = "SELECT uuid FROM mailboxes WHERE uuid BETWEEN ? AND ? ORDER BY uuid";
    let ids: Vec<[u8; 16]> =
        cached(db, sql)?.query_map([first, last], |row| row.get(0))?.collect::<Result<_, _>>()?;
    let (open, mut all) = (open_volume(db)?, Vec::new());
    for id in ids.into_iter().map(|id| MailboxId(Uuid::from_bytes(id))) {
        let Some(volume) = VolumeRow::load(db, id)? else { continue };
        let folder = &volume.messages.folder;
        all.push(Volume {
            id,
            store: GroupId(0),
            folder: folder.id,
            messages: folder.exists,
            bytes: folder.size,
            last: volume.last(db)?.map_or(0, |(number, _)| number),
            modseq: volume.mailbox.modseq,
            is_open: open == Some(id),
        });
    }
    Ok(all)
}

fn rows(
    db: &Connection,
    volume: &VolumeRow,
    (numbers, ascending): (UidSet, bool),
    filter: Option<&ArchiveFilter>,
    limit: usize,
) -> Result<ArchiveResponse, OperationError> {
    let mut statement = cached(
        db,
        &format!(
            "SELECT i.uid, i.received, b.hash, b.size, s.bytes
             FROM items i JOIN bodies b ON b.id = i.body LEFT JOIN small_bodies s ON s.body = i.body
             WHERE i.folder = ? AND i.uid BETWEEN ? AND ? ORDER BY i.uid {}",
            if ascending { "ASC" } else { "DESC" }
        ),
    )?;
    let mut message = cached(
        db,
        "SELECT b.hash FROM items i JOIN bodies b ON b.id = i.body WHERE i.folder = ? AND i.uid = ?",
    )?;
    let (records, messages) = (volume.records.folder.id.0, volume.messages.folder.id.0);
    let mut ranges = numbers.0.clone();
    if !ascending {
        ranges.reverse();
    }
    let (mut rows, mut scanned_bytes) = (Vec::new(), 0);
    for (first, last) in ranges {
        let mut found = statement.query(params![signed(records), first, last])?;
        while let Some(row) = found.next()? {
            let number: Uid = row.get(0)?;
            if rows.len() >= limit || scanned_bytes >= MAX_SCANNED_BYTES {
                let done = if ascending { (0, number - 1) } else { (number + 1, Uid::MAX) };
                return Ok(ArchiveResponse::Rows {
                    rows,
                    rest: numbers.minus(&UidSet(vec![done])),
                });
            }
            let stored = StoredBody::from_row(row, 2)?;
            let (link, bytes) = (stored.hash(), stored.into_inline());
            scanned_bytes += bytes.as_ref().map_or(0, Bytes::len);
            // A record that cannot be decoded is returned, so that the caller learns of it.
            let is_mismatch = |filter: &ArchiveFilter| {
                bytes
                    .as_deref()
                    .and_then(ArchiveRecord::decode)
                    .is_some_and(|record| !filter.matches(&record))
            };
            if filter.is_some_and(is_mismatch) {
                continue;
            }
            let hash = message.query_row(params![signed(messages), number], |row| row.get(0));
            rows.push(ArchiveRow {
                number,
                at: Timestamp(unsigned(row.get(1)?)),
                link,
                bytes,
                message: hash.optional()?.map(BodyHash),
            });
        }
    }
    Ok(ArchiveResponse::Rows { rows, rest: UidSet::default() })
}
