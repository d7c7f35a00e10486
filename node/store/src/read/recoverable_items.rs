//! Reads recoverable items. Each request runs on one snapshot of the database.

use std::{cmp::Reverse, collections::BTreeMap};

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, params};

use super::{audit_log, fold::fold, stored_body};
use crate::{
    AgedItems, AuditRecord, Flags, FolderId, MailboxId, MessageSummary, RecoverableFilter,
    RecoverableFolder, RecoverableItem, RecoverableItemId, RecoverablePage, RecoverableQuery,
    RecoverableResponse, RecoverableScope, Response, Uid, UidSet,
    api::DAY_MILLIS,
    error::OperationError,
    rows::{
        ItemRow, MailboxRow, body_hash, cached,
        recovery_folder::{self, INTERNAL_VIEWER, RecoveryFolder, UidStamp},
        signed, unsigned,
    },
    stored_body::StoredBody,
};

/// The maximum number of items that a search examines for one page.
const MAX_EXAMINED: usize = 20_000;

pub(crate) fn execute(
    db: &Connection,
    id: MailboxId,
    query: RecoverableQuery,
) -> Result<Response, OperationError> {
    let mailbox = super::mailbox(db, id)?;
    Ok(Response::Recoverable(match query {
        RecoverableQuery::Items { filter, text, after, limit } => {
            let selection = (RecoverableScope::Ordinary, &filter, text.as_str());
            RecoverableResponse::Items(items(db, &mailbox, selection, after, limit)?)
        }
        RecoverableQuery::ItemsIn { scope, filter, text, after, limit } => {
            let selection = (scope, &filter, text.as_str());
            RecoverableResponse::Items(items(db, &mailbox, selection, after, limit)?)
        }
        RecoverableQuery::Folders => RecoverableResponse::Folders(folders(db, &mailbox)?),
        RecoverableQuery::AuditLog(query) => {
            RecoverableResponse::AuditLog(audit_log::page(db, &mailbox, &query)?)
        }
        RecoverableQuery::ArrivedBefore { folder, before } => RecoverableResponse::AgedItems(
            aged_items(db, super::folder(db, id, folder)?.folder.id, before)?,
        ),
    }))
}

fn items(
    db: &Connection,
    mailbox: &MailboxRow,
    (scope, filter, text): (RecoverableScope, &RecoverableFilter, &str),
    after: Option<(Timestamp, RecoverableItemId)>,
    limit: u32,
) -> Result<RecoverablePage, OperationError> {
    let (text, limit) =
        (fold(text.trim()), (limit as usize).clamp(1, RecoverableFilter::MAX_ITEMS));
    let mut recovery_folders = Vec::new();
    for recovery_folder in RecoveryFolder::all(db, mailbox)? {
        let selected = recovery_folder.selected_uids(db, scope, filter)?;
        recovery_folders.extend((!selected.is_empty()).then_some((recovery_folder, selected)));
    }
    let mut deletions = Vec::new();
    for (recovery_folder, selected) in &recovery_folders {
        let since =
            |(stamp, _): &(UidStamp, Uid)| filter.since.is_none_or(|since| stamp.at >= since);
        let own = recovery_folder.deletions(db)?.into_iter().filter(since);
        deletions.extend(own.map(|(stamp, last)| (recovery_folder, selected, stamp, last)));
    }
    deletions.sort_by_key(|(recovery_folder, _, stamp, _)| {
        Reverse((stamp.at, recovery_folder.row.folder.id, stamp.uid))
    });
    let sql = format!(
        "SELECT {} FROM items WHERE folder = ? AND uid BETWEEN ? AND ? ORDER BY uid DESC",
        ItemRow::COLUMNS
    );
    let mut statement = cached(db, &sql)?;
    let (mut items, mut examined, mut cursor) = (Vec::new(), 0, after);
    for (recovery_folder, selected, stamp, mut last) in deletions {
        let folder = recovery_folder.row.folder.id;
        match after {
            Some((at, id)) if (at, id.recovery_folder) < (stamp.at, folder) => continue,
            Some((at, id)) if (at, id.recovery_folder) == (stamp.at, folder) => {
                last = last.min(id.uid.saturating_sub(1));
            }
            _ => {}
        }
        for item in
            statement.query_map(params![signed(folder.0), stamp.uid, last], ItemRow::read)?
        {
            if items.len() == limit || examined == MAX_EXAMINED {
                return Ok(RecoverablePage { items, next: cursor });
            }
            let item = item?;
            let id = RecoverableItemId { recovery_folder: folder, uid: item.uid };
            (examined, cursor) = (examined + 1, Some((stamp.at, id)));
            if selected.contains(item.uid)
                && let Some(summary) = matching_summary(db, recovery_folder, &item, &text)?
            {
                items.push(RecoverableItem {
                    id,
                    from: recovery_folder.origin.clone(),
                    deleted: stamp.at,
                    by: stamp.by.clone(),
                    is_replaced: recovery_folder.label.kind.is_replaced(),
                    flags: Flags { system: item.flags & !Flags::DELETED, ..item.flags() },
                    received: item.received,
                    size: item.size,
                    body: body_hash(db, item.body)?,
                    summary,
                });
            }
        }
    }
    Ok(RecoverablePage { items, next: None })
}

/// Returns the summary of an item if the item contains the case-folded text.
fn matching_summary(
    db: &Connection,
    recovery_folder: &RecoveryFolder,
    item: &ItemRow,
    text: &str,
) -> Result<Option<MessageSummary>, OperationError> {
    if recovery_folder.label.purpose.is_mail() {
        let summary = audit_log::decode_summary(recovery_folder::summary(db, item.body)?);
        return Ok(audit_log::summary_contains(&summary, text).then_some(summary));
    }
    let has = text.is_empty()
        || matches!(stored_body(db, item.body)?, StoredBody::Inline(_, bytes)
            if fold(&String::from_utf8_lossy(&bytes).replace("\r\n ", "")).contains(text));
    Ok(has.then(MessageSummary::default))
}

fn folders(
    db: &Connection,
    mailbox: &MailboxRow,
) -> Result<Vec<RecoverableFolder>, OperationError> {
    let mut folders = BTreeMap::new();
    for recovery_folder in RecoveryFolder::all(db, mailbox)? {
        let (items, bytes) = unrestricted_totals(db, &recovery_folder)?;
        let RecoveryFolder { label, origin, last_deletion, .. } = recovery_folder;
        if !label.kind.is_replaced() && items > 0 {
            let (name, is_deleted) = (origin.name.clone(), origin.is_deleted);
            let new =
                RecoverableFolder { from: origin, items: 0, bytes: 0, deleted: last_deletion };
            let folder = folders.entry(name).or_insert(new);
            folder.items += items;
            folder.bytes += bytes;
            folder.deleted = folder.deleted.max(last_deletion);
            folder.from.is_deleted |= is_deleted;
        }
    }
    Ok(folders.into_values().collect())
}

/// Returns the number and the size of the items that are not restricted.
fn unrestricted_totals(
    db: &Connection,
    recovery_folder: &RecoveryFolder,
) -> rusqlite::Result<(u64, u64)> {
    let folder = &recovery_folder.row.folder;
    let (mut items, mut bytes) = (u64::from(folder.exists), folder.size);
    let sql = "SELECT count(*), coalesce(sum(size), 0) FROM items
               WHERE folder = ? AND uid BETWEEN ? AND ?";
    for (first, last) in &recovery_folder.restricted.0 {
        let (count, size): (i64, i64) = cached(db, sql)?
            .query_row(params![signed(folder.id.0), first, last], |row| {
                Ok((row.get(0)?, row.get(1)?))
            })?;
        items = items.saturating_sub(unsigned(count));
        bytes = bytes.saturating_sub(unsigned(size));
    }
    Ok((items, bytes))
}

fn aged_items(
    db: &Connection,
    folder: FolderId,
    before: Timestamp,
) -> Result<AgedItems, OperationError> {
    let stamps = UidStamp::all(db, folder)?;
    let below =
        stamps.iter().take_while(|stamp| stamp.at <= before).last().map_or(0, |stamp| stamp.uid);
    let (mut uids, mut bytes) = (UidSet::default(), 0);
    let sql = "SELECT uid, size FROM items WHERE folder = ? AND uid < ? ORDER BY uid";
    let mut statement = cached(db, sql)?;
    let mut rows = statement.query(params![signed(folder.0), below])?;
    while let Some(row) = rows.next()? {
        uids.push(row.get(0)?);
        bytes += unsigned(row.get(1)?);
    }
    Ok(AgedItems { uids, bytes })
}

/// The maintenance that a mailbox may need from the leader of its store.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct MaintenanceNeeds {
    /// The deletion time of the oldest recoverable item.
    pub oldest: Option<Timestamp>,
    /// The latest arrival or deletion time, or the last day of a delivery to the store.
    pub latest_stamp: Option<Timestamp>,
    pub has_expired_audit_rows: bool,
    /// The folders that have received items since their last arrival stamp, which is about a day
    /// old or more.
    pub unstamped_folders: Vec<FolderId>,
}

/// Returns the maintenance needs of up to `limit` mailboxes after the row id `after`, each with its
/// row id. Mailboxes that are stored under the hidden id of a move are skipped.
pub(crate) fn maintenance_needs(
    db: &Connection,
    (after, limit): (i64, i64),
    now: Timestamp,
) -> rusqlite::Result<Vec<(i64, MailboxId, MaintenanceNeeds)>> {
    let sql = "SELECT id, uuid FROM mailboxes WHERE id > ?
               AND uuid NOT IN (SELECT id FROM arrivals) AND uuid NOT IN (SELECT id FROM departures)
               AND substr(uuid, 1, 7) <> CAST('archive' AS BLOB)
               ORDER BY id LIMIT ?";
    let mailboxes: Vec<(i64, [u8; 16])> = cached(db, sql)?
        .query_map([after, limit], |row| Ok((row.get(0)?, row.get(1)?)))?
        .collect::<Result<_, _>>()?;
    // The stored value of a `UidStamp` begins with its time, so casting it to an integer yields
    // that time.
    let oldest = "SELECT min(coalesce((SELECT CAST(value AS INTEGER) FROM properties
            WHERE folder = f.id AND viewer = ?2 AND name < ':' ORDER BY name LIMIT 1), 0))
        FROM folders f INDEXED BY sacks WHERE mailbox = ?1 AND purpose = 11";
    // Arrival times ascend, so only recovery folders have to be read in full.
    let latest_sql = "SELECT max(CASE purpose
            WHEN 11 THEN (SELECT max(CAST(value AS INTEGER)) FROM properties
                WHERE folder = f.id AND viewer = ?2 AND name < ':')
            ELSE (SELECT CAST(value AS INTEGER) FROM properties
                WHERE folder = f.id AND viewer = ?2 AND name < ':' ORDER BY name DESC LIMIT 1) END)
        FROM folders f WHERE mailbox = ?1";
    let unstamped_sql = "SELECT id FROM folders f WHERE mailbox = ?1 AND purpose <= 6 AND items > 0
        AND coalesce((SELECT CAST(name AS INTEGER) < f.uid_next AND CAST(value AS INTEGER) <= ?3
            FROM properties WHERE folder = f.id AND viewer = ?2 ORDER BY name DESC LIMIT 1), 1)";
    // Expiry of the audit log is due only a day after its oldest record has expired, so that a
    // day's records are removed at a time.
    let (old, stamped_before) = (
        AuditRecord::horizon(now).0.saturating_sub(DAY_MILLIS),
        now.0.saturating_sub(DAY_MILLIS * 23 / 24),
    );
    let last_day: Option<i64> = cached(db, "SELECT max(date) * ? FROM days")?
        .query_row([signed(DAY_MILLIS)], |row| row.get(0))?;
    let mut all = Vec::new();
    for (row, id) in mailboxes {
        let oldest: Option<i64> =
            cached(db, oldest)?.query_row(params![row, INTERNAL_VIEWER], |row| row.get(0))?;
        let latest: Option<i64> =
            cached(db, latest_sql)?.query_row(params![row, INTERNAL_VIEWER], |row| row.get(0))?;
        let needs = MaintenanceNeeds {
            latest_stamp: latest.max(last_day).map(|at| Timestamp(unsigned(at))),
            oldest: oldest.map(|at| Timestamp(unsigned(at))),
            has_expired_audit_rows: cached(db, "SELECT 1 FROM trail WHERE mailbox = ? AND at < ?")?
                .exists([row, signed(old)])?,
            unstamped_folders: cached(db, unstamped_sql)?
                .query_map(params![row, INTERNAL_VIEWER, signed(stamped_before)], |row| {
                    Ok(FolderId(unsigned(row.get(0)?)))
                })?
                .collect::<Result<_, _>>()?,
        };
        all.push((row, MailboxId(uuid::Uuid::from_bytes(id)), needs));
    }
    Ok(all)
}
