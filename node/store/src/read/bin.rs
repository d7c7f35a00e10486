//! Reads recoverable items. Each request runs on one snapshot of the database.

use std::{cmp::Reverse, collections::BTreeMap};

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, params};

use super::{StoredBody, fold::fold, stored, trail};
use crate::{
    BinAnswer, BinFolder, BinId, BinPage, BinQuestion, Binned, Entered, Flags, FolderId, MailboxId,
    Pick, Response, Summary, Trace, Uid, UidSet,
    bin::DAY,
    outcome::Stop,
    rows::{
        ItemRow, MailboxRow, body_hash, cached,
        sack::{self, Kind, OWN, Sack, Stamp},
        signed, unsigned,
    },
};

/// The maximum number of items that a search examines for one page.
const EXAMINED: usize = 20_000;

pub(crate) fn answer(
    db: &Connection,
    id: MailboxId,
    question: BinQuestion,
) -> Result<Response, Stop> {
    let mailbox = super::mailbox(db, id)?;
    Ok(Response::Bin(match question {
        BinQuestion::Items { pick, text, after, limit } => {
            let limit = (limit as usize).clamp(1, Pick::MAX);
            BinAnswer::Items(items(db, &mailbox, (&pick, &fold(text.trim())), after, limit)?)
        }
        BinQuestion::Folders => BinAnswer::Folders(folders(db, &mailbox)?),
        BinQuestion::Trail(question) => BinAnswer::Trail(trail::page(db, &mailbox, &question)?),
        BinQuestion::EnteredBefore { folder, before } => {
            BinAnswer::Entered(entered(db, super::folder(db, id, folder)?.folder.id, before)?)
        }
    }))
}

fn items(
    db: &Connection,
    mailbox: &MailboxRow,
    (pick, text): (&Pick, &str),
    after: Option<(Timestamp, BinId)>,
    limit: usize,
) -> Result<BinPage, Stop> {
    let mut sacks = Vec::new();
    for sack in Sack::all(db, mailbox)? {
        let picked = sack.picked(db, pick)?;
        sacks.extend((!picked.is_empty()).then_some((sack, picked)));
    }
    let mut deletions = Vec::new();
    for (sack, picked) in &sacks {
        let since = |(stamp, _): &(Stamp, Uid)| pick.since.is_none_or(|since| stamp.at >= since);
        let own = sack.deletions(db)?.into_iter().filter(since);
        deletions.extend(own.map(|(stamp, last)| (sack, picked, stamp, last)));
    }
    deletions.sort_by_key(|(sack, _, stamp, _)| Reverse((stamp.at, sack.row.folder.id, stamp.uid)));
    let sql = format!(
        "SELECT {} FROM items WHERE folder = ? AND uid BETWEEN ? AND ? ORDER BY uid DESC",
        ItemRow::COLUMNS
    );
    let mut statement = cached(db, &sql)?;
    let (mut items, mut examined, mut place) = (Vec::new(), 0, after);
    for (sack, picked, stamp, mut last) in deletions {
        let folder = sack.row.folder.id;
        match after {
            Some((at, id)) if (at, id.sack) < (stamp.at, folder) => continue,
            Some((at, id)) if (at, id.sack) == (stamp.at, folder) => {
                last = last.min(id.uid.saturating_sub(1));
            }
            _ => {}
        }
        for item in
            statement.query_map(params![signed(folder.0), stamp.uid, last], ItemRow::read)?
        {
            if items.len() == limit || examined == EXAMINED {
                return Ok(BinPage { items, next: place });
            }
            let item = item?;
            let id = BinId { sack: folder, uid: item.uid };
            (examined, place) = (examined + 1, Some((stamp.at, id)));
            if picked.contains(item.uid)
                && let Some(summary) = matching(db, sack, &item, text)?
            {
                items.push(Binned {
                    id,
                    from: sack.origin.clone(),
                    deleted: stamp.at,
                    by: stamp.by.clone(),
                    is_replaced: sack.label.kind == Kind::Replaced,
                    flags: Flags { system: item.flags & !Flags::DELETED, ..item.flags() },
                    received: item.received,
                    size: item.size,
                    body: body_hash(db, item.body)?,
                    summary,
                });
            }
        }
    }
    Ok(BinPage { items, next: None })
}

/// Returns the summary of an item if the item contains the case-folded text.
fn matching(
    db: &Connection,
    sack: &Sack,
    item: &ItemRow,
    text: &str,
) -> Result<Option<Summary>, Stop> {
    if sack.label.purpose.is_mail() {
        let summary = trail::decoded(sack::summary(db, item.body)?);
        return Ok(trail::has(&summary, text).then_some(summary));
    }
    let has = text.is_empty()
        || matches!(stored(db, item.body)?, StoredBody::Inline(_, bytes)
            if fold(&String::from_utf8_lossy(&bytes).replace("\r\n ", "")).contains(text));
    Ok(has.then(Summary::default))
}

fn folders(db: &Connection, mailbox: &MailboxRow) -> Result<Vec<BinFolder>, Stop> {
    let mut folders = BTreeMap::new();
    for Sack { row, label, origin, last, .. } in Sack::all(db, mailbox)? {
        if label.kind != Kind::Replaced {
            let (name, is_gone) = (origin.name.clone(), origin.is_gone);
            let new = BinFolder { from: origin, items: 0, bytes: 0, deleted: last };
            let folder = folders.entry(name).or_insert(new);
            folder.items += u64::from(row.folder.exists);
            folder.bytes += row.folder.size;
            folder.deleted = folder.deleted.max(last);
            folder.from.is_gone |= is_gone;
        }
    }
    Ok(folders.into_values().collect())
}

fn entered(db: &Connection, folder: FolderId, before: Timestamp) -> Result<Entered, Stop> {
    let notes = Stamp::all(db, folder)?;
    let below = notes.iter().take_while(|note| note.at <= before).last().map_or(0, |note| note.uid);
    let (mut uids, mut bytes) = (UidSet::default(), 0);
    let sql = "SELECT uid, size FROM items WHERE folder = ? AND uid < ? ORDER BY uid";
    let mut statement = cached(db, sql)?;
    let mut rows = statement.query(params![signed(folder.0), below])?;
    while let Some(row) = rows.next()? {
        uids.push(row.get(0)?);
        bytes += unsigned(row.get(1)?);
    }
    Ok(Entered { uids, bytes })
}

/// The maintenance that a mailbox may need from the leader of its store.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Chores {
    /// The deletion time of the oldest recoverable item.
    pub oldest: Option<Timestamp>,
    pub has_old_trail: bool,
    /// The folders that have received items since their last arrival stamp, which is about a day
    /// old or more.
    pub entered: Vec<FolderId>,
}

/// Returns the maintenance needs of up to `limit` mailboxes after the row id `after`, each with its
/// row id. Mailboxes that are stored under the hidden id of a move are skipped.
pub(crate) fn chores(
    db: &Connection,
    (after, limit): (i64, i64),
    now: Timestamp,
) -> rusqlite::Result<Vec<(i64, MailboxId, Chores)>> {
    let sql = "SELECT id, uuid FROM mailboxes WHERE id > ?
               AND uuid NOT IN (SELECT id FROM arrivals) AND uuid NOT IN (SELECT id FROM departures)
               AND substr(uuid, 1, 7) <> CAST('archive' AS BLOB)
               ORDER BY id LIMIT ?";
    let mailboxes: Vec<(i64, [u8; 16])> = cached(db, sql)?
        .query_map([after, limit], |row| Ok((row.get(0)?, row.get(1)?)))?
        .collect::<Result<_, _>>()?;
    // The value of a stamp begins with its time.
    let oldest = "SELECT min(coalesce((SELECT CAST(value AS INTEGER) FROM properties
            WHERE folder = f.id AND viewer = ?2 AND name < ':' ORDER BY name LIMIT 1), 0))
        FROM folders f INDEXED BY sacks WHERE mailbox = ?1 AND purpose = 11";
    let entered = "SELECT id FROM folders f WHERE mailbox = ?1 AND purpose <= 6 AND items > 0
        AND coalesce((SELECT CAST(name AS INTEGER) < f.uid_next AND CAST(value AS INTEGER) <= ?3
            FROM properties WHERE folder = f.id AND viewer = ?2 ORDER BY name DESC LIMIT 1), 1)";
    // The audit log is expired one day's worth at a time.
    let (old, noted) =
        (Trace::horizon(now).0.saturating_sub(DAY), now.0.saturating_sub(DAY * 23 / 24));
    let mut all = Vec::new();
    for (row, id) in mailboxes {
        let oldest: Option<i64> =
            cached(db, oldest)?.query_row(params![row, OWN], |row| row.get(0))?;
        let chores = Chores {
            oldest: oldest.map(|at| Timestamp(unsigned(at))),
            has_old_trail: cached(db, "SELECT 1 FROM trail WHERE mailbox = ? AND at < ?")?
                .exists([row, signed(old)])?,
            entered: cached(db, entered)?
                .query_map(params![row, OWN, signed(noted)], |row| {
                    Ok(FolderId(unsigned(row.get(0)?)))
                })?
                .collect::<Result<_, _>>()?,
        };
        all.push((row, MailboxId(uuid::Uuid::from_bytes(id)), chores));
    }
    Ok(all)
}
