//! Salvages a mailbox when the other store of its move is permanently lost, so that the data in
//! this store is all that remains.

use posthouse_cluster::GroupId;
use rusqlite::{OptionalExtension, params};

use super::super::{ApplyContext, OperationError, OperationResult, row};
use crate::{
    ArrivalState, Departure, DepartureState, Event, MailboxId, MoveId, Request, Response,
    default_folders::DEFAULT_MAIL_FOLDERS,
    rows::{FolderRow, MailboxRow, cached, signed},
};

impl ApplyContext<'_> {
    pub(super) fn salvage(&mut self, mailbox: MailboxId, lost: GroupId) -> OperationResult {
        if MailboxRow::load(self.db, mailbox)?.is_some() {
            return Ok(Response::Done);
        }
        if let Some(id) = self.arrival_from(mailbox, lost)? {
            self.activate_salvaged(id.hidden(), mailbox)?;
            self.set_arrival(id, ArrivalState::Active)?;
            self.record_return(mailbox)?;
        } else if let Some(departure) = self.departure_to(mailbox, lost)? {
            if departure.state == DepartureState::Detached {
                self.activate_salvaged(departure.id.hidden(), mailbox)?;
            }
            self.put_departure(Departure { state: DepartureState::Returned, ..departure })?;
        }
        Ok(Response::Done)
    }

    /// Returns the outgoing move that handed the mailbox over from this store to the `lost` store.
    fn departure_to(
        &self,
        mailbox: MailboxId,
        lost: GroupId,
    ) -> Result<Option<Departure>, OperationError> {
        let sql = format!(
            "SELECT {} FROM departures WHERE mailbox = ? AND target = ? AND state IN (3, 4)
             ORDER BY state LIMIT 1",
            super::COLUMNS
        );
        Ok(cached(self.db, &sql)?
            .query_row(params![mailbox.0.as_bytes(), signed(lost.0)], super::read)
            .optional()?)
    }

    fn arrival_from(
        &self,
        mailbox: MailboxId,
        lost: GroupId,
    ) -> Result<Option<MoveId>, OperationError> {
        let sql = "SELECT id FROM arrivals WHERE mailbox = ? AND source = ? AND state < 2";
        Ok(cached(self.db, sql)?
            .query_row(params![mailbox.0.as_bytes(), signed(lost.0)], |row| {
                Ok(MoveId(u128::from_be_bytes(row.get(0)?)))
            })
            .optional()?)
    }

    /// Gives the hidden mailbox its real id and forces clients to resynchronise all of it.
    fn activate_salvaged(
        &mut self,
        hidden: MailboxId,
        mailbox: MailboxId,
    ) -> Result<(), OperationError> {
        let Some(mut salvaged) = MailboxRow::load(self.db, hidden)? else { return Ok(()) };
        let (validity, modseq) = self.take_removed_counters(mailbox)?.unwrap_or_default();
        salvaged.next_uid_validity =
            salvaged.next_uid_validity.max(validity).max(self.uid_validity_from_clock());
        let folders = FolderRow::all(self.db, &salvaged)?;
        // The folders' modseqs are included, because data imported in the first copy round can be
        // newer than the stored modseq of the mailbox.
        let highest = folders.iter().map(|folder| folder.folder.highest_modseq).max();
        let last_document = crate::read::documents::versions(self.db, &salvaged)?.pop();
        let modseq = salvaged.modseq.max(modseq).max(highest.max(last_document).unwrap_or(0));
        salvaged.modseq = modseq.saturating_add(u64::from(Request::RENEWAL_GAP));
        self.rename_mailbox(hidden, mailbox)?;
        salvaged.id = mailbox;
        self.events.push(Event::Folders { mailbox });
        let standard =
            if folders.is_empty() { &DEFAULT_MAIL_FOLDERS[..] } else { &DEFAULT_MAIL_FOLDERS[..1] };
        for folder in folders.into_iter().filter(|folder| folder.folder.is_present()) {
            self.reset_folder(&mut salvaged, folder, Request::RENEWAL_GAP)?;
        }
        for (name, purpose) in standard {
            if FolderRow::by_name(self.db, &salvaged, name)?.is_none() {
                self.add_folder(&mut salvaged, name, *purpose, true)?;
            }
        }
        self.reset_email_state(&salvaged)?;
        Ok(salvaged.save(self.db)?)
    }

    /// Gives a folder a new UIDVALIDITY and erases its change history. The caller must save the
    /// mailbox.
    pub(in crate::machine) fn reset_folder(
        &mut self,
        mailbox: &mut MailboxRow,
        mut folder: FolderRow,
        uid_gap: u32,
    ) -> Result<(), OperationError> {
        let id = folder.folder.id;
        cached(self.db, "UPDATE folders SET uid_validity = ? WHERE id = ?")?
            .execute(params![mailbox.next_uid_validity, row(&folder)])?;
        mailbox.next_uid_validity += 1;
        if folder.folder.name.starts_with(char::is_control) {
            // The import gave the folder a temporary name, because it was being renamed in the
            // source. Its final name is unknown, so one is generated.
            let mut name = format!("Folder {}", id.0);
            while FolderRow::by_name(self.db, mailbox, &name)?.is_some() {
                name.push('+');
            }
            cached(self.db, "UPDATE folders SET name = ? WHERE id = ?")?
                .execute(params![name, row(&folder)])?;
        }
        for sql in [
            "DELETE FROM tombstones WHERE folder = ?",
            "DELETE FROM edited_drafts WHERE folder = ?",
            "DELETE FROM objects WHERE folder = ? AND uid = 0",
            // Remove objects whose items had not been imported yet.
            "DELETE FROM objects WHERE folder = ?1
             AND uid NOT IN (SELECT uid FROM items WHERE folder = ?1)",
        ] {
            cached(self.db, sql)?.execute([row(&folder)])?;
        }
        (folder.tombstones, folder.horizon) = (0, mailbox.modseq);
        folder.folder.highest_modseq = mailbox.modseq;
        folder.folder.uid_next = folder.folder.uid_next.saturating_add(uid_gap);
        folder.save(self.db)?;
        self.clear_import_position(&folder)?;
        self.events.push(Event::Folder { mailbox: mailbox.id, folder: id, modseq: mailbox.modseq });
        Ok(())
    }
}
