//! The source side of a mailbox move. The target side is in [`target`].
//!
//! A mailbox that has been moved is stored under the hidden id of its move until it is erased, so
//! that it cannot be found by its own id.

pub(crate) mod digest;
pub(crate) mod export;
pub(super) mod fuzz;
mod import;
mod salvage;
mod target;

pub(super) use target::has_inactive_copy;

use std::time::Duration;

use posthouse_cluster::{GroupId, Timestamp};
use rusqlite::{Connection, OptionalExtension, Row, params};

use super::{ApplyContext, OperationError, OperationResult};
use crate::{
    Departure, DepartureState, Event, MailboxId, MoveId, MoveStep, Refusal, Response,
    command::NewBody,
    rows::{FolderRow, ItemRow, MailboxRow, cached, signed, unsigned},
};

/// How long the record of a finished move is retained, so that late steps from a stale move driver
/// are refused.
const FINISHED_MOVE_RETENTION: Duration = Duration::from_secs(30 * 24 * 3600);

/// The states, indexed by their value in the database.
const STATES: [DepartureState; 7] = [
    DepartureState::Copying,
    DepartureState::Frozen,
    DepartureState::Aborted,
    DepartureState::Detached,
    DepartureState::Erased,
    DepartureState::Closed,
    DepartureState::Returned,
];

const COLUMNS: &str = "id, mailbox, target, state";

impl ApplyContext<'_> {
    pub(super) fn move_step(&mut self, step: MoveStep, bodies: &[NewBody]) -> OperationResult {
        match step {
            MoveStep::BeginExport { mailbox, id, to } => self.begin_export(mailbox, id, to),
            MoveStep::Freeze { id, since, items, bytes } => self.freeze(id, since, items, bytes),
            MoveStep::Abort { id } => self.abort_move(id),
            MoveStep::Close { id } => self.close_move(id),
            MoveStep::Detach { id } => self.detach(id),
            MoveStep::Erase { id } => self.erase_source(id),
            MoveStep::BeginImport { mailbox, id, from } => self.begin_import(mailbox, id, from),
            MoveStep::Import { id, step, chunks } => self.import(id, step, chunks, bodies),
            MoveStep::Drop { id } => self.drop_arrival(id),
            MoveStep::Activate { id } => self.activate(id),
            MoveStep::Salvage { mailbox, lost } => self.salvage(mailbox, lost),
        }
    }

    fn begin_export(&mut self, mailbox: MailboxId, id: MoveId, to: GroupId) -> OperationResult {
        if let Some(known) = departure(self.db, id)? {
            return Ok(Response::Departure(known));
        }
        self.mailbox(mailbox)?;
        if open_departure(self.db, mailbox)?.is_some() {
            return Err(Refusal::Moving(mailbox).into());
        }
        self.prune_finished_moves()?;
        self.put_departure(Departure { id, mailbox, to, state: DepartureState::Copying })
    }

    fn freeze(&mut self, id: MoveId, since: u64, items: u64, bytes: u64) -> OperationResult {
        let known = departure(self.db, id)?.ok_or(Refusal::MoveFinished)?;
        match known.state {
            DepartureState::Copying => {}
            DepartureState::Frozen => return Ok(Response::Departure(known)),
            _ => return Err(Refusal::MoveFinished.into()),
        }
        let mailbox = self.mailbox(known.mailbox)?;
        let (changed, size) = changed_since(self.db, &mailbox, since)?;
        if changed > items || size > bytes {
            return Ok(Response::Departure(known));
        }
        self.set_frozen(known.mailbox, true)?;
        self.put_departure(Departure { state: DepartureState::Frozen, ..known })
    }

    fn abort_move(&mut self, id: MoveId) -> OperationResult {
        let Some(known) = departure(self.db, id)? else {
            // Record the move as closed, so that a stale driver cannot start it.
            let (mailbox, to) = (id.hidden(), GroupId(0));
            return self.put_departure(Departure {
                id,
                mailbox,
                to,
                state: DepartureState::Closed,
            });
        };
        match known.state {
            DepartureState::Copying | DepartureState::Frozen => {
                self.set_frozen(known.mailbox, false)?;
                self.put_departure(Departure { state: DepartureState::Aborted, ..known })
            }
            _ => Ok(Response::Departure(known)),
        }
    }

    fn close_move(&mut self, id: MoveId) -> OperationResult {
        let known = departure(self.db, id)?.ok_or(Refusal::MoveFinished)?;
        match known.state {
            DepartureState::Aborted => {
                self.put_departure(Departure { state: DepartureState::Closed, ..known })
            }
            DepartureState::Closed => Ok(Response::Departure(known)),
            _ => Err(Refusal::MoveFinished.into()),
        }
    }

    fn detach(&mut self, id: MoveId) -> OperationResult {
        let known = departure(self.db, id)?.ok_or(Refusal::MoveFinished)?;
        match known.state {
            DepartureState::Frozen => {}
            DepartureState::Detached | DepartureState::Erased | DepartureState::Returned => {
                return Ok(Response::Departure(known));
            }
            _ => return Err(Refusal::MoveFinished.into()),
        }
        self.rename_mailbox(known.mailbox, id.hidden())?;
        self.set_frozen(id.hidden(), false)?;
        self.events.push(Event::Folders { mailbox: known.mailbox });
        self.put_departure(Departure { state: DepartureState::Detached, ..known })
    }

    fn erase_source(&mut self, id: MoveId) -> OperationResult {
        let known = departure(self.db, id)?.ok_or(Refusal::MoveFinished)?;
        match known.state {
            DepartureState::Detached => {}
            DepartureState::Erased | DepartureState::Returned => return Ok(Response::More(false)),
            _ => return Err(Refusal::MoveFinished.into()),
        }
        let more = self.erase_batch(id.hidden())?;
        if !more {
            self.put_departure(Departure { state: DepartureState::Erased, ..known })?;
        }
        Ok(Response::More(more))
    }

    /// Aborts the move of a mailbox that was deleted, so that the partial copy in the target is
    /// removed too.
    pub(super) fn abort_move_of_removed(
        &mut self,
        mailbox: MailboxId,
    ) -> Result<(), OperationError> {
        if let Some(open) = open_departure(self.db, mailbox)? {
            self.put_departure(Departure { state: DepartureState::Aborted, ..open })?;
        }
        Ok(())
    }

    fn put_departure(&self, departure: Departure) -> OperationResult {
        let state = STATES.iter().position(|known| *known == departure.state).unwrap_or(0);
        cached(
            self.db,
            "INSERT INTO departures (id, mailbox, target, state, changed) VALUES (?, ?, ?, ?, ?)
             ON CONFLICT (id) DO UPDATE SET state = excluded.state, changed = excluded.changed",
        )?
        .execute(params![
            departure.id.0.to_be_bytes(),
            departure.mailbox.0.as_bytes(),
            signed(departure.to.0),
            state as i64,
            signed(self.at.0)
        ])?;
        Ok(Response::Departure(departure))
    }

    fn set_frozen(&self, mailbox: MailboxId, frozen: bool) -> Result<(), OperationError> {
        cached(self.db, "UPDATE mailboxes SET frozen = ? WHERE uuid = ?")?
            .execute(params![frozen, mailbox.0.as_bytes()])?;
        Ok(())
    }

    fn rename_mailbox(&self, from: MailboxId, to: MailboxId) -> Result<(), OperationError> {
        cached(self.db, "UPDATE mailboxes SET uuid = ? WHERE uuid = ?")?
            .execute([to.0.as_bytes(), from.0.as_bytes()])?;
        Ok(())
    }

    /// Erases up to [`MoveStep::ERASE_BATCH_SIZE`] items of a hidden mailbox, and the mailbox
    /// itself once it is empty. Returns whether more remains.
    fn erase_batch(&self, hidden: MailboxId) -> Result<bool, OperationError> {
        let Some(mut mailbox) = MailboxRow::load(self.db, hidden)? else { return Ok(false) };
        let mut budget = MoveStep::ERASE_BATCH_SIZE;
        for mut folder in FolderRow::all(self.db, &mailbox)? {
            let items = self.first_items(&folder, budget)?;
            for item in &items {
                self.remove_item(&mut mailbox, &mut folder, item)?;
            }
            budget -= items.len();
            if budget == 0 {
                folder.save(self.db)?;
                mailbox.save(self.db)?;
                return Ok(true);
            }
            self.erase_folder(&mailbox, &folder)?;
            self.clear_import_position(&folder)?;
        }
        self.erase_mailbox_metadata(mailbox.row)?;
        cached(self.db, "DELETE FROM mailboxes WHERE id = ?")?.execute([mailbox.row])?;
        Ok(false)
    }

    pub(super) fn first_items(
        &self,
        folder: &FolderRow,
        limit: usize,
    ) -> Result<Vec<ItemRow>, OperationError> {
        let sql =
            format!("SELECT {} FROM items WHERE folder = ? ORDER BY uid LIMIT ?", ItemRow::COLUMNS);
        let mut statement = cached(self.db, &sql)?;
        let items = statement.query_map([super::row(folder), limit as i64], ItemRow::read)?;
        Ok(items.collect::<Result<_, _>>()?)
    }

    fn prune_finished_moves(&self) -> Result<(), OperationError> {
        let since = self.at.0.saturating_sub(FINISHED_MOVE_RETENTION.as_millis() as u64);
        cached(self.db, "DELETE FROM departures WHERE state > 4 AND changed < ?")?
            .execute([signed(since)])?;
        cached(self.db, "DELETE FROM arrivals WHERE state > 1 AND changed < ?")?
            .execute([signed(since)])?;
        Ok(())
    }
}

/// Returns the number and total size of the items that changed after a modseq.
fn changed_since(
    db: &Connection,
    mailbox: &MailboxRow,
    since: u64,
) -> Result<(u64, u64), OperationError> {
    let mut sum = (0, 0);
    let mut statement = cached(
        db,
        "SELECT count(*), coalesce(sum(size), 0) FROM items WHERE folder = ? AND modseq > ?",
    )?;
    for folder in FolderRow::all(db, mailbox)? {
        if folder.folder.highest_modseq > since {
            let found = statement.query_row([super::row(&folder), signed(since)], |row| {
                Ok((unsigned(row.get(0)?), unsigned(row.get(1)?)))
            })?;
            sum = (sum.0 + found.0, sum.1 + found.1);
        }
    }
    Ok(sum)
}

/// Loads an outgoing move.
pub(crate) fn departure(db: &Connection, id: MoveId) -> rusqlite::Result<Option<Departure>> {
    cached(db, &format!("SELECT {COLUMNS} FROM departures WHERE id = ?"))?
        .query_row([id.0.to_be_bytes()], read)
        .optional()
}

fn open_departure(db: &Connection, mailbox: MailboxId) -> rusqlite::Result<Option<Departure>> {
    let sql = format!("SELECT {COLUMNS} FROM departures WHERE mailbox = ? AND state < 4");
    cached(db, &sql)?.query_row([mailbox.0.as_bytes()], read).optional()
}

/// Returns the unfinished outgoing moves.
pub(crate) fn open_departures(db: &Connection) -> rusqlite::Result<Vec<Departure>> {
    let sql = format!("SELECT {COLUMNS} FROM departures WHERE state < 4 ORDER BY id");
    cached(db, &sql)?.query_map([], read)?.collect()
}

fn read(row: &Row<'_>) -> rusqlite::Result<Departure> {
    let state: i64 = row.get(3)?;
    Ok(Departure {
        id: MoveId(u128::from_be_bytes(row.get(0)?)),
        mailbox: MailboxId(uuid::Uuid::from_bytes(row.get(1)?)),
        to: GroupId(unsigned(row.get(2)?)),
        state: usize::try_from(state)
            .ok()
            .and_then(|at| STATES.get(at))
            .copied()
            .unwrap_or(DepartureState::Closed),
    })
}

/// Converts a timestamp to its database value.
fn to_sql_time(at: Timestamp) -> i64 {
    signed(at.0)
}

/// Initialises the folder and object id counters. Each store allocates from a different base, so
/// that ids never change when a mailbox moves and sessions with an open folder are unaffected.
pub(super) fn init_folder_ids(db: &Connection, store: GroupId) -> rusqlite::Result<()> {
    let base = store.0.saturating_sub(1) << 32;
    if base > 0 {
        db.execute(
            "INSERT OR IGNORE INTO counters (name, value) VALUES ('folder', ?1), ('object', ?1)",
            [signed(base)],
        )?;
    }
    Ok(())
}
