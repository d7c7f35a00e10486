//! The target side of a mailbox move.

use posthouse_cluster::GroupId;
use rusqlite::{Connection, OptionalExtension, params};

use super::super::{ApplyContext, OperationError, OperationResult, row};
use crate::{
    Arrival, ArrivalState, Event, FolderId, MailboxId, MoveId, Refusal, Response, SyncPosition,
    rows::{FolderRow, MailboxRow, cached, signed, unsigned},
};

/// The states, indexed by their value in the database.
const STATES: [ArrivalState; 4] =
    [ArrivalState::Importing, ArrivalState::Dropping, ArrivalState::Dropped, ArrivalState::Active];

/// The stored state of an incoming move.
pub(super) struct ArrivalRow {
    pub id: MoveId,
    pub mailbox: MailboxId,
    pub state: ArrivalState,
    pub step: u64,
    pub responses: u64,
}

impl ArrivalRow {
    pub(super) fn load(db: &Connection, id: MoveId) -> rusqlite::Result<Option<Self>> {
        cached(db, "SELECT mailbox, state, step, answers FROM arrivals WHERE id = ?")?
            .query_row([id.0.to_be_bytes()], |row| {
                let state: i64 = row.get(1)?;
                Ok(Self {
                    id,
                    mailbox: MailboxId(uuid::Uuid::from_bytes(row.get(0)?)),
                    state: usize::try_from(state)
                        .ok()
                        .and_then(|at| STATES.get(at))
                        .copied()
                        .unwrap_or(ArrivalState::Dropped),
                    step: unsigned(row.get(2)?),
                    responses: unsigned(row.get(3)?),
                })
            })
            .optional()
    }
}

impl ApplyContext<'_> {
    pub(super) fn begin_import(
        &mut self,
        mailbox: MailboxId,
        id: MoveId,
        from: GroupId,
    ) -> OperationResult {
        match ArrivalRow::load(self.db, id)?.map(|known| known.state) {
            Some(ArrivalState::Importing) => return Ok(Response::Done),
            Some(_) => return Err(Refusal::MoveFinished.into()),
            None => {}
        }
        if MailboxRow::load(self.db, mailbox)?.is_some() {
            return Err(Refusal::Limit("the mailbox is in this store already".into()).into());
        }
        // The remains of an earlier copy must be erased first, because folders keep their ids.
        if has_inactive_copy(self.db, mailbox)?
            || super::open_departure(self.db, mailbox)?.is_some()
        {
            return Err(Refusal::Moving(mailbox).into());
        }
        self.prune_finished_moves()?;
        cached(self.db, "INSERT INTO mailboxes (uuid, next_validity) VALUES (?, 1)")?
            .execute([id.hidden().0.as_bytes()])?;
        self.put_arrival(id, mailbox, from, ArrivalState::Importing)?;
        Ok(Response::Done)
    }

    pub(super) fn drop_arrival(&mut self, id: MoveId) -> OperationResult {
        match ArrivalRow::load(self.db, id)?.map(|known| known.state) {
            // Record the move as dropped, so that a stale driver cannot start it.
            None => self.put_arrival(id, id.hidden(), GroupId(0), ArrivalState::Dropped)?,
            Some(ArrivalState::Active) => return Err(Refusal::MoveFinished.into()),
            Some(ArrivalState::Dropped) => {}
            Some(ArrivalState::Importing | ArrivalState::Dropping) => {
                let more = self.erase_batch(id.hidden())?;
                let state = if more { ArrivalState::Dropping } else { ArrivalState::Dropped };
                self.set_arrival(id, state)?;
                return Ok(Response::More(more));
            }
        }
        Ok(Response::More(false))
    }

    pub(super) fn activate(&mut self, id: MoveId) -> OperationResult {
        let known = ArrivalRow::load(self.db, id)?.ok_or(Refusal::MoveFinished)?;
        match known.state {
            ArrivalState::Importing => {}
            ArrivalState::Active => return Ok(Response::Done),
            _ => return Err(Refusal::MoveFinished.into()),
        }
        let mailbox = known.mailbox;
        if MailboxRow::load(self.db, mailbox)?.is_some() {
            return Err(Refusal::Limit("the mailbox is in this store already".into()).into());
        }
        let mut hidden = self.mailbox(id.hidden())?;
        if let Some((validity, modseq)) = self.take_removed_counters(mailbox)? {
            hidden.next_uid_validity = hidden.next_uid_validity.max(validity);
            hidden.modseq = hidden.modseq.max(modseq);
            hidden.save(self.db)?;
        }
        self.rename_mailbox(id.hidden(), mailbox)?;
        self.record_return(mailbox)?;
        self.set_arrival(id, ArrivalState::Active)?;
        self.events.push(Event::Folders { mailbox });
        for folder in FolderRow::all(self.db, &hidden)? {
            self.clear_import_position(&folder)?;
            self.events.push(Event::Folder {
                mailbox,
                folder: folder.folder.id,
                modseq: folder.folder.highest_modseq,
            });
        }
        Ok(Response::Done)
    }

    /// Records that the mailbox has returned from another store.
    pub(super) fn record_return(&self, mailbox: MailboxId) -> Result<(), OperationError> {
        cached(
            self.db,
            "UPDATE departures SET state = 6, changed = ?2 WHERE mailbox = ?1 AND state = 4",
        )?
        .execute(params![mailbox.0.as_bytes(), super::to_sql_time(self.at)])?;
        Ok(())
    }

    fn put_arrival(
        &self,
        id: MoveId,
        mailbox: MailboxId,
        from: GroupId,
        state: ArrivalState,
    ) -> Result<(), OperationError> {
        cached(
            self.db,
            "INSERT INTO arrivals (id, mailbox, source, state, changed) VALUES (?, ?, ?, ?, ?)",
        )?
        .execute(params![
            id.0.to_be_bytes(),
            mailbox.0.as_bytes(),
            signed(from.0),
            state_to_sql(state),
            super::to_sql_time(self.at)
        ])?;
        Ok(())
    }

    pub(super) fn set_arrival(
        &self,
        id: MoveId,
        state: ArrivalState,
    ) -> Result<(), OperationError> {
        cached(self.db, "UPDATE arrivals SET state = ?2, changed = ?3 WHERE id = ?1")?.execute(
            params![id.0.to_be_bytes(), state_to_sql(state), super::to_sql_time(self.at)],
        )?;
        Ok(())
    }

    /// Deletes the positions up to which the items and tombstones of a folder have been imported.
    pub(super) fn clear_import_position(&self, folder: &FolderRow) -> Result<(), OperationError> {
        cached(self.db, "DELETE FROM arriving_folders WHERE folder = ?")?.execute([row(folder)])?;
        Ok(())
    }
}

/// Returns whether this store holds any part of an inactive copy of the mailbox.
pub(in crate::machine) fn has_inactive_copy(
    db: &Connection,
    mailbox: MailboxId,
) -> rusqlite::Result<bool> {
    cached(db, "SELECT 1 FROM arrivals WHERE mailbox = ? AND state < 2")?
        .exists([mailbox.0.as_bytes()])
}

/// Returns the unfinished incoming moves.
pub(super) fn open_arrivals(
    db: &Connection,
) -> rusqlite::Result<Vec<(MoveId, MailboxId, GroupId)>> {
    let sql = "SELECT id, mailbox, source FROM arrivals WHERE state < 2 ORDER BY id";
    let read = |row: &rusqlite::Row<'_>| {
        let mailbox = MailboxId(uuid::Uuid::from_bytes(row.get(1)?));
        Ok((MoveId(u128::from_be_bytes(row.get(0)?)), mailbox, GroupId(unsigned(row.get(2)?))))
    };
    cached(db, sql)?.query_map([], read)?.collect()
}

fn state_to_sql(state: ArrivalState) -> i64 {
    STATES.iter().position(|known| *known == state).unwrap_or(0) as i64
}

/// Returns the progress of an incoming move.
pub(crate) fn arrival(db: &Connection, id: MoveId) -> Result<Arrival, OperationError> {
    let known = ArrivalRow::load(db, id)?.ok_or(Refusal::MoveFinished)?;
    let mut folders = Vec::new();
    if let Some(mailbox) = MailboxRow::load(db, id.hidden())? {
        let mut statement = cached(
            db,
            "SELECT f.id, a.modseq, a.uid, a.buried_modseq, a.buried_uid
             FROM folders f LEFT JOIN arriving_folders a ON a.folder = f.id
             WHERE f.mailbox = ? ORDER BY f.id",
        )?;
        let mut rows = statement.query([mailbox.row])?;
        while let Some(row) = rows.next()? {
            let position = |modseq: usize| -> rusqlite::Result<SyncPosition> {
                Ok(SyncPosition {
                    modseq: unsigned(row.get::<_, Option<i64>>(modseq)?.unwrap_or(0)),
                    uid: row.get::<_, Option<u32>>(modseq + 1)?.unwrap_or(0),
                })
            };
            folders.push((FolderId(unsigned(row.get(0)?)), position(1)?, position(3)?));
        }
    }
    Ok(Arrival { state: known.state, step: known.step, responses: known.responses, folders })
}
