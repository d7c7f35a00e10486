//! Imports the chunks of a mailbox that is being moved into this store.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use rusqlite::{OptionalExtension, params};

use super::{
    super::{ApplyContext, OperationError, OperationResult, objects, response_cache, row},
    target::ArrivalRow,
};
use crate::{
    ArrivalState, BodyHash, FolderId, FolderState, FolderUse, MailboxState, ModSeq, MoveChunk,
    MoveId, MovedItem, Refusal, RequestId, Response, SyncPosition, Uid, UidSet,
    command::NewBody,
    flags, folder_names,
    machine::delivery_dedup::DeliveryTarget,
    rows::{FolderRow, ItemRow, MailboxRow, body_hash, cached, object, purpose_number, signed},
};

/// The number of items that are removed per query.
const REMOVE_BATCH_SIZE: i64 = 1000;

/// The source of an imported item's body.
enum BodySource<'a> {
    /// The item already exists.
    Item(ItemRow),
    /// Another item or the spool already references the body.
    Row(i64),
    /// The body is included in the command.
    New(&'a NewBody),
}

struct ValidatedItem<'a> {
    item: MovedItem,
    system: u8,
    keywords: Option<String>,
    source: BodySource<'a>,
}

impl ApplyContext<'_> {
    pub(super) fn import(
        &mut self,
        id: MoveId,
        step: u64,
        chunks: Vec<MoveChunk>,
        bodies: &[NewBody],
    ) -> OperationResult {
        let known = ArrivalRow::load(self.db, id)?.ok_or(Refusal::MoveFinished)?;
        if known.state != ArrivalState::Importing {
            return Err(Refusal::MoveFinished.into());
        }
        if step != known.step + 1 {
            return Err(Refusal::OutOfSequence(known.step).into());
        }
        // The savepoint makes the step atomic. Each chunk is validated before it is written, but a
        // later chunk may be refused after earlier ones were written.
        self.db.execute_batch("SAVEPOINT import")?;
        let imported = chunks.into_iter().try_for_each(|chunk| {
            let mut mailbox = self.mailbox(id.hidden())?;
            self.import_chunk(&known, &mut mailbox, chunk, bodies)
        });
        if let Err(error) = imported {
            self.db.execute_batch("ROLLBACK TO import; RELEASE import")?;
            return Err(error);
        }
        self.db.execute_batch("RELEASE import")?;
        cached(self.db, "UPDATE arrivals SET step = ?2 WHERE id = ?1")?
            .execute(params![id.0.to_be_bytes(), signed(step)])?;
        Ok(Response::Done)
    }

    fn import_chunk(
        &mut self,
        arrival: &ArrivalRow,
        mailbox: &mut MailboxRow,
        chunk: MoveChunk,
        bodies: &[NewBody],
    ) -> Result<(), OperationError> {
        match chunk {
            MoveChunk::Mailbox(state) => self.import_mailbox(mailbox, &state),
            MoveChunk::Folders(folders) => self.import_folders(mailbox, &folders),
            MoveChunk::DeletedFolders(folders) => self.import_deleted_folders(mailbox, &folders),
            MoveChunk::Items { folder, items, until, messages: _ } => {
                let mut folder = self.any_folder(mailbox, folder)?;
                self.import_items(mailbox, &mut folder, items, bodies)?;
                self.save_item_position(&folder, until)
            }
            MoveChunk::Tombstones { folder, ranges, until } => {
                let mut folder = self.any_folder(mailbox, folder)?;
                self.import_tombstones(mailbox, &mut folder, &ranges)?;
                self.save_tombstone_position(&folder, until)
            }
            MoveChunk::Retain { folder, uids, horizon } => {
                let mut folder = self.any_folder(mailbox, folder)?;
                self.retain(mailbox, &mut folder, &uids)?;
                self.save_tombstone_position(
                    &folder,
                    SyncPosition { modseq: horizon, uid: Uid::MAX },
                )
            }
            MoveChunk::Responses { responses, until } => {
                self.import_responses(arrival, responses, until)
            }
            MoveChunk::Objects { folder, objects } => {
                let folder = self.any_folder(mailbox, folder)?;
                for object in &objects {
                    object::put(self.db, folder.folder.id, object)?;
                }
                Ok(())
            }
            MoveChunk::Properties { folder, properties } => {
                let folder = self.any_folder(mailbox, folder)?;
                cached(self.db, "DELETE FROM properties WHERE folder = ?")?
                    .execute([row(&folder)])?;
                self.set_properties(folder.folder.id, &properties)
            }
            MoveChunk::Emails { folder, emails } => {
                self.import_emails(mailbox, &self.folder(mailbox, folder)?, &emails)
            }
            MoveChunk::EmailEvents(events) => self.import_events(mailbox, &events),
            MoveChunk::EmailsState(state) => self.import_emails_state(mailbox, &state),
            MoveChunk::Upload { body, at, message: _ } => {
                self.import_upload(mailbox, (body, at), bodies)
            }
            MoveChunk::EditedDrafts { folder, drafts } => {
                let folder = self.any_folder(mailbox, folder)?;
                drafts.iter().try_for_each(|draft| self.put_edited_draft(&folder, draft))
            }
            MoveChunk::Documents(rows) => {
                rows.iter().try_for_each(|row| self.put_document(mailbox, row))
            }
            MoveChunk::RetainDocuments(versions) => self.retain_documents(mailbox, &versions),
            MoveChunk::AuditLog(rows) => {
                rows.iter().try_for_each(|row| self.put_audit_row(mailbox, row))
            }
            MoveChunk::Deliveries { deliveries } => {
                for delivery in deliveries {
                    self.record_delivery(DeliveryTarget::Mailbox(arrival.mailbox), delivery)?;
                }
                Ok(())
            }
        }
    }

    fn import_mailbox(
        &self,
        mailbox: &mut MailboxRow,
        state: &MailboxState,
    ) -> Result<(), OperationError> {
        cached(self.db, "UPDATE mailboxes SET quota_bytes = ?, quota_items = ? WHERE id = ?")?
            .execute(params![
                state.quota.bytes.map(signed),
                state.quota.items.map(signed),
                mailbox.row
            ])?;
        mailbox.modseq = state.modseq;
        mailbox.next_uid_validity = state.next_validity;
        Ok(mailbox.save(self.db)?)
    }

    fn import_folders(
        &self,
        mailbox: &mut MailboxRow,
        folders: &[FolderState],
    ) -> Result<(), OperationError> {
        let (mut ids, mut taken) = (BTreeSet::new(), BTreeSet::new());
        for FolderState { folder, .. } in folders {
            let is_name = match folder.purpose.is_mail() {
                true => folder_names::normalise(&folder.name).as_ref() == Some(&folder.name),
                false => objects::is_folder_name(folder.purpose, &folder.name),
            };
            if !is_name {
                return Err(Refusal::BadName.into());
            }
            let owner: Option<i64> = cached(self.db, "SELECT mailbox FROM folders WHERE id = ?")?
                .query_row([signed(folder.id.0)], |row| row.get(0))
                .optional()?;
            let foreign = owner.is_some_and(|owner| owner != mailbox.row);
            if foreign || !ids.insert(folder.id) || !taken.insert(&folder.name) {
                return Err(Refusal::FolderExists.into());
            }
        }
        for state in folders {
            let before = FolderRow::by_id(self.db, mailbox, state.folder.id)?;
            if let Some(before) = before
                && before.is_recovery_folder() != (state.folder.purpose == FolderUse::Recovery)
            {
                // The folder was deleted in the source and is now a recovery folder, so its items
                // stop counting towards the quota.
                let (bytes, items) = (before.folder.size, u64::from(before.folder.exists));
                mailbox.subtract_usage(&before, bytes, items);
                mailbox.add_usage(
                    &FolderRow { folder: state.folder.clone(), ..before },
                    bytes,
                    items,
                );
                mailbox.save(self.db)?;
            }
            self.rename_conflicting_folder(mailbox, state)?;
            self.put_folder(mailbox, state)?;
        }
        Ok(())
    }

    /// Renames another folder that has the same name. That folder was renamed or deleted in the
    /// source, and the change will be imported too.
    fn rename_conflicting_folder(
        &self,
        mailbox: &MailboxRow,
        state: &FolderState,
    ) -> Result<(), OperationError> {
        cached(
            self.db,
            "UPDATE folders SET name = char(1) || id WHERE mailbox = ? AND name = ? AND id <> ?",
        )?
        .execute(params![mailbox.row, state.folder.name, signed(state.folder.id.0)])?;
        Ok(())
    }

    fn put_folder(&self, mailbox: &MailboxRow, state: &FolderState) -> Result<(), OperationError> {
        let folder = &state.folder;
        cached(
            self.db,
            "INSERT INTO folders
                 (id, mailbox, name, purpose, subscribed, uid_validity, uid_next, modseq, horizon)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)
             ON CONFLICT (id) DO UPDATE SET name = ?3, purpose = ?4, subscribed = ?5,
                 uid_validity = ?6, uid_next = max(uid_next, ?7), modseq = max(modseq, ?8),
                 horizon = max(horizon, ?9)",
        )?
        .execute(params![
            signed(folder.id.0),
            mailbox.row,
            folder.name,
            purpose_number(folder.purpose),
            folder.subscribed,
            folder.uid_validity,
            folder.uid_next.max(1),
            signed(folder.highest_modseq),
            signed(state.horizon)
        ])?;
        let pruned = cached(self.db, "DELETE FROM tombstones WHERE folder = ? AND modseq <= ?")?
            .execute([signed(folder.id.0), signed(state.horizon)])?;
        cached(self.db, "DELETE FROM objects WHERE folder = ? AND modseq <= ? AND uid = 0")?
            .execute([signed(folder.id.0), signed(state.horizon)])?;
        if pruned > 0 {
            cached(self.db, "UPDATE folders SET tombstones = max(tombstones - ?, 0) WHERE id = ?")?
                .execute([pruned as i64, signed(folder.id.0)])?;
        }
        Ok(())
    }

    fn import_deleted_folders(
        &self,
        mailbox: &mut MailboxRow,
        folders: &[FolderId],
    ) -> Result<(), OperationError> {
        for id in folders {
            let Some(folder) = FolderRow::by_id(self.db, mailbox, *id)? else { continue };
            mailbox.subtract_usage(&folder, folder.folder.size, folder.folder.exists.into());
            self.erase_folder(mailbox, &folder)?;
            self.clear_import_position(&folder)?;
        }
        Ok(mailbox.save(self.db)?)
    }

    fn import_items(
        &self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        items: Vec<MovedItem>,
        bodies: &[NewBody],
    ) -> Result<(), OperationError> {
        for validated in self.validate_items(folder, items, bodies)? {
            self.put_item(mailbox, folder, validated)?;
        }
        folder.save(self.db)?;
        Ok(mailbox.save(self.db)?)
    }

    fn validate_items<'a>(
        &self,
        folder: &FolderRow,
        items: Vec<MovedItem>,
        bodies: &'a [NewBody],
    ) -> Result<Vec<ValidatedItem<'a>>, OperationError> {
        let included: HashMap<BodyHash, &NewBody> =
            bodies.iter().map(|body| (body.hash, body)).collect();
        let mut uids = BTreeSet::new();
        let mut validated = Vec::with_capacity(items.len());
        for item in items {
            if item.uid == 0 || item.uid == Uid::MAX || !uids.insert(item.uid) {
                return Err(Refusal::Limit("uids of a portion".into()).into());
            }
            let (system, keywords) = flags::validate(&item.flags)?;
            let source = match self.item(folder, item.uid)? {
                Some(existing) if body_hash(self.db, existing.body)? == item.body => {
                    BodySource::Item(existing)
                }
                Some(_) => return Err(Refusal::Limit("one body of an item".into()).into()),
                None => self.find_body(&item, &included)?,
            };
            validated.push(ValidatedItem { item, system, keywords, source });
        }
        Ok(validated)
    }

    fn find_body<'a>(
        &self,
        item: &MovedItem,
        included: &HashMap<BodyHash, &'a NewBody>,
    ) -> Result<BodySource<'a>, OperationError> {
        if let Some(body) = included.get(&item.body) {
            return Ok(BodySource::New(body));
        }
        let row: Option<i64> = cached(self.db, "SELECT id FROM bodies WHERE hash = ?")?
            .query_row([&item.body.0], |row| row.get(0))
            .optional()?;
        Ok(BodySource::Row(row.ok_or(Refusal::NotFound)?))
    }

    pub(in crate::machine) fn item(
        &self,
        folder: &FolderRow,
        uid: Uid,
    ) -> Result<Option<ItemRow>, OperationError> {
        let sql = format!("SELECT {} FROM items WHERE folder = ? AND uid = ?", ItemRow::COLUMNS);
        Ok(cached(self.db, &sql)?.query_row(params![row(folder), uid], ItemRow::read).optional()?)
    }

    fn put_item(
        &self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        validated: ValidatedItem<'_>,
    ) -> Result<(), OperationError> {
        let ValidatedItem { item, system, keywords, source } = validated;
        let body = match &source {
            BodySource::Item(existing) => existing.body,
            BodySource::Row(body) => {
                self.add_references(*body, 1)?;
                *body
            }
            BodySource::New(new) => self.insert_body(new, 1)?,
        };
        let imported = ItemRow {
            uid: item.uid,
            modseq: item.modseq,
            flags: system,
            size: item.size,
            received: item.received,
            sent: item.sent,
            body,
            keywords,
        };
        if let BodySource::Item(existing) = source {
            self.on_item_flags_changed(mailbox, folder, &imported)?;
            folder.subtract_from_counters(&existing);
            mailbox.subtract_usage(folder, existing.size.into(), 1);
            cached(self.db, "DELETE FROM items WHERE folder = ? AND uid = ?")?
                .execute(params![row(folder), item.uid])?;
        } else {
            self.link_body(mailbox.row, body)?;
        }
        imported.insert(self.db, folder.folder.id)?;
        folder.add_to_counters(&imported);
        mailbox.add_usage(folder, imported.size.into(), 1);
        folder.folder.uid_next = folder.folder.uid_next.max(item.uid + 1);
        folder.folder.highest_modseq = folder.folder.highest_modseq.max(item.modseq);
        Ok(())
    }

    fn import_tombstones(
        &self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        ranges: &[(ModSeq, Uid, Uid)],
    ) -> Result<(), OperationError> {
        for (modseq, first, last) in ranges {
            let new = cached(
                self.db,
                "INSERT OR IGNORE INTO tombstones (folder, modseq, first, last)
                 VALUES (?, ?, ?, ?)",
            )?
            .execute(params![row(folder), signed(*modseq), first, last])?;
            folder.tombstones += new as u64;
            self.remove_range(mailbox, folder, *first, *last)?;
        }
        folder.save(self.db)?;
        Ok(mailbox.save(self.db)?)
    }

    fn remove_range(
        &self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        first: Uid,
        last: Uid,
    ) -> Result<(), OperationError> {
        let sql = format!(
            "SELECT {} FROM items WHERE folder = ? AND uid BETWEEN ? AND ? ORDER BY uid LIMIT ?",
            ItemRow::COLUMNS
        );
        loop {
            let items = cached(self.db, &sql)?
                .query_map(params![row(folder), first, last, REMOVE_BATCH_SIZE], ItemRow::read)?
                .collect::<Result<Vec<_>, _>>()?;
            for item in &items {
                self.remove_item(mailbox, folder, item)?;
            }
            if items.is_empty() {
                return Ok(());
            }
        }
    }

    fn retain(
        &self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        uids: &UidSet,
    ) -> Result<(), OperationError> {
        let kept = UidSet::from_ranges(uids.0.iter().copied());
        let all = UidSet(vec![(1, Uid::MAX)]);
        for (first, last) in all.minus(&kept).0 {
            self.remove_range(mailbox, folder, first, last)?;
        }
        let sql = "DELETE FROM objects WHERE folder = ?1 AND uid > 0
                   AND uid NOT IN (SELECT uid FROM items WHERE folder = ?1)";
        cached(self.db, sql)?.execute([row(folder)])?;
        folder.save(self.db)?;
        Ok(mailbox.save(self.db)?)
    }

    fn import_responses(
        &self,
        arrival: &ArrivalRow,
        responses: Vec<(RequestId, Bytes)>,
        until: u64,
    ) -> Result<(), OperationError> {
        for (id, response) in responses {
            response_cache::insert_imported(self.db, id, arrival.mailbox, &response)?;
        }
        cached(self.db, "UPDATE arrivals SET answers = max(answers, ?2) WHERE id = ?1")?
            .execute(params![arrival.id.0.to_be_bytes(), signed(until)])?;
        Ok(())
    }

    fn save_item_position(
        &self,
        folder: &FolderRow,
        until: SyncPosition,
    ) -> Result<(), OperationError> {
        cached(
            self.db,
            "INSERT INTO arriving_folders (folder, modseq, uid) VALUES (?1, ?2, ?3)
             ON CONFLICT (folder) DO UPDATE SET modseq = ?2, uid = ?3",
        )?
        .execute(params![row(folder), signed(until.modseq), until.uid])?;
        Ok(())
    }

    fn save_tombstone_position(
        &self,
        folder: &FolderRow,
        until: SyncPosition,
    ) -> Result<(), OperationError> {
        cached(
            self.db,
            "INSERT INTO arriving_folders (folder, buried_modseq, buried_uid) VALUES (?1, ?2, ?3)
             ON CONFLICT (folder) DO UPDATE SET buried_modseq = ?2, buried_uid = ?3",
        )?
        .execute(params![row(folder), signed(until.modseq), until.uid])?;
        Ok(())
    }
}
