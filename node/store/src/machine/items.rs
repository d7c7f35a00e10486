//! Appends, flags, copies, moves and expunges items.

use rusqlite::params;

use super::{ApplyContext, OperationError, OperationResult, row};
use crate::{
    FlagChange, Flags, FolderId, MailboxId, ModSeq, NewItem, Refusal, Request, Response, Uid,
    UidSet,
    command::NewBody,
    flags,
    rows::{FolderRow, ItemRow, MailboxRow, body_hash, cached, signed},
};

impl ApplyContext<'_> {
    pub(super) fn append(
        &mut self,
        mailbox: MailboxId,
        folder: &str,
        messages: Vec<NewItem>,
        bodies: &[NewBody],
    ) -> OperationResult {
        let mut mailbox = self.mailbox(mailbox)?;
        let mut folder = self.folder_named(&mailbox, folder)?;
        if messages.len() != bodies.len() || messages.is_empty() {
            return Err(Refusal::Limit("a message is missing".into()).into());
        }
        let size = bodies.iter().map(|body| u64::from(body.size)).sum();
        self.check_quota(&mailbox, size, bodies.len() as u64)?;
        check_uid_space(&folder, bodies.len())?;
        let flags = messages
            .iter()
            .map(|new| flags::validate(&new.flags))
            .collect::<Result<Vec<_>, _>>()?;
        mailbox.modseq += 1;
        let mut uids = Vec::with_capacity(bodies.len());
        for ((message, body), (system, keywords)) in messages.iter().zip(bodies).zip(flags) {
            let item = ItemRow {
                uid: 0,
                modseq: 0,
                flags: system,
                size: body.size,
                received: message.received,
                sent: body.sent,
                body: self.insert_body(body, 1)?,
                keywords,
            };
            uids.push(self.add_item(&mut mailbox, &mut folder, item)?);
        }
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &folder);
        Ok(Response::Appended {
            folder: folder.folder.id,
            uid_validity: folder.folder.uid_validity,
            uids,
        })
    }

    /// Adds an item with the next UID at the mailbox's current modseq. The caller has already taken
    /// a reference to the body and must save the folder and the mailbox.
    pub(super) fn add_item(
        &self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        mut item: ItemRow,
    ) -> Result<Uid, OperationError> {
        item.uid = folder.folder.uid_next;
        item.modseq = mailbox.modseq;
        item.insert(self.db, folder.folder.id)?;
        self.link_body(mailbox.row, item.body)?;
        folder.folder.uid_next += 1;
        folder.folder.highest_modseq = mailbox.modseq;
        folder.add_to_counters(&item);
        mailbox.add_usage(folder, item.size.into(), 1);
        Ok(item.uid)
    }

    pub(super) fn set_flags(
        &mut self,
        mailbox: MailboxId,
        folder: FolderId,
        uids: &UidSet,
        change: FlagChange,
        flags: &Flags,
        unchanged_since: Option<ModSeq>,
    ) -> OperationResult {
        let mut mailbox = self.mailbox(mailbox)?;
        let mut folder = self.folder(&mailbox, folder)?;
        flags::validate(flags)?;
        let mut conflicting = UidSet::default();
        let mut updates = Vec::new();
        for mut item in self.select(&folder, uids)? {
            if unchanged_since.is_some_and(|since| item.modseq > since) {
                conflicting.push(item.uid);
                continue;
            }
            let before = item.flags();
            let (system, keywords) = flags::validate(&flags::change(&before, change, flags))?;
            if system != item.flags || keywords != item.keywords {
                folder.subtract_from_counters(&item);
                (item.modseq, item.flags, item.keywords) = (mailbox.modseq + 1, system, keywords);
                folder.add_to_counters(&item);
                updates.push(item);
            }
        }
        if updates.is_empty() {
            return Ok(Response::Flagged { changed: Vec::new(), conflicting });
        }
        mailbox.modseq += 1;
        folder.folder.highest_modseq = mailbox.modseq;
        let share_a_statement = |a: &ItemRow, b: &ItemRow| {
            a.uid + 1 == b.uid && a.flags == b.flags && a.keywords == b.keywords
        };
        for run in updates.chunk_by(share_a_statement) {
            self.save_flags(&mailbox, &folder, run)?;
        }
        let mut changed = Vec::with_capacity(updates.len());
        for item in updates {
            let hash = body_hash(self.db, item.body)?;
            changed.push(item.into_item(hash));
        }
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &folder);
        Ok(Response::Flagged { changed, conflicting })
    }

    /// Sets the flags of an item at the mailbox's current modseq. The caller must save the folder.
    pub(super) fn update_flags(
        &self,
        mailbox: &MailboxRow,
        folder: &mut FolderRow,
        item: &mut ItemRow,
        flags: (u8, Option<String>),
    ) -> Result<(), OperationError> {
        folder.subtract_from_counters(item);
        item.modseq = mailbox.modseq;
        (item.flags, item.keywords) = flags;
        folder.add_to_counters(item);
        folder.folder.highest_modseq = mailbox.modseq;
        self.save_flags(mailbox, folder, std::slice::from_ref(item))
    }

    /// Writes items that have consecutive UIDs, and the same flags and modseq.
    fn save_flags(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        run: &[ItemRow],
    ) -> Result<(), OperationError> {
        let (Some(first), Some(last)) = (run.first(), run.last()) else { return Ok(()) };
        let sql = "UPDATE items SET modseq = ?, flags = ?, keywords = ?
                   WHERE folder = ? AND uid BETWEEN ? AND ?";
        let modseq = signed(first.modseq);
        let values = params![modseq, first.flags, first.keywords, row(folder), first.uid, last.uid];
        cached(self.db, sql)?.execute(values)?;
        let sql = "SELECT 1 FROM emails WHERE folder = ? AND uid BETWEEN ? AND ?";
        if cached(self.db, sql)?.exists(params![row(folder), first.uid, last.uid])? {
            run.iter().try_for_each(|item| self.on_item_flags_changed(mailbox, folder, item))?;
        }
        Ok(())
    }

    pub(super) fn copy(
        &mut self,
        mailbox: MailboxId,
        folder: FolderId,
        uids: &UidSet,
        to: &str,
        check: fn(&Self, &MailboxRow, &[ItemRow]) -> Result<(), OperationError>,
    ) -> OperationResult {
        let mut mailbox = self.mailbox(mailbox)?;
        let source = self.folder(&mailbox, folder)?;
        let mut target = self.folder_named(&mailbox, to)?;
        let items = self.select(&source, uids)?;
        check(self, &mailbox, &items)?;
        check_uid_space(&target, items.len())?;
        let mut copied = Vec::with_capacity(items.len());
        if !items.is_empty() {
            mailbox.modseq += 1;
            for item in items {
                self.add_references(item.body, 1)?;
                let from = item.uid;
                copied.push((from, self.add_item(&mut mailbox, &mut target, item)?));
            }
            target.save(self.db)?;
            mailbox.save(self.db)?;
            self.notify_folder_changed(&mailbox, &target);
        }
        Ok(Response::Copied { uid_validity: target.folder.uid_validity, uids: copied })
    }

    pub(super) fn move_items(
        &mut self,
        mailbox: MailboxId,
        folder: FolderId,
        uids: &UidSet,
        to: &str,
    ) -> OperationResult {
        let mut mailbox = self.mailbox(mailbox)?;
        let mut source = self.folder(&mailbox, folder)?;
        let target = self.folder_named(&mailbox, to)?;
        let items = self.select(&source, uids)?;
        check_uid_space(&target, items.len())?;
        let uid_validity = target.folder.uid_validity;
        let mut moved = Vec::with_capacity(items.len());
        if items.is_empty() {
            return Ok(Response::Copied { uid_validity, uids: moved });
        }
        mailbox.modseq += 1;
        self.record_removal(&source, &items, Some(&target))?;
        for (item, uid) in items.iter().zip(target.folder.uid_next..) {
            self.on_item_moved(&mailbox, (folder, item.uid), (target.folder.id, uid))?;
            // Keep the body referenced during the move. `add_item` takes over this reference.
            self.add_references(item.body, 1)?;
            self.remove_item(&mut mailbox, &mut source, item)?;
        }
        let expunged = UidSet::from_uids(items.iter().map(|item| item.uid));
        self.add_tombstones(&mailbox, &mut source, &expunged)?;
        source.save(self.db)?;
        // Reload the target, because it may be the same folder as the source.
        let mut target = self.folder(&mailbox, target.folder.id)?;
        for item in items {
            let from = item.uid;
            moved.push((from, self.add_item(&mut mailbox, &mut target, item)?));
        }
        target.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &source);
        self.notify_folder_changed(&mailbox, &target);
        Ok(Response::Copied { uid_validity, uids: moved })
    }

    /// Removes the items that `select` chooses.
    pub(super) fn remove(
        &mut self,
        mailbox: MailboxId,
        folder: FolderId,
        select: impl FnOnce(&Self, &FolderRow) -> Result<Vec<ItemRow>, OperationError>,
    ) -> OperationResult {
        let mut mailbox = self.mailbox(mailbox)?;
        let mut folder = self.folder(&mailbox, folder)?;
        let items = select(self, &folder)?;
        if items.is_empty() {
            let modseq = folder.folder.highest_modseq;
            return Ok(Response::Expunged { uids: UidSet::default(), modseq });
        }
        mailbox.modseq += 1;
        self.record_removal(&folder, &items, None)?;
        for item in &items {
            self.remove_item(&mut mailbox, &mut folder, item)?;
        }
        let expunged = UidSet::from_uids(items.iter().map(|item| item.uid));
        self.add_tombstones(&mailbox, &mut folder, &expunged)?;
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &folder);
        Ok(Response::Expunged { uids: expunged, modseq: mailbox.modseq })
    }

    /// Removes an item and releases its body reference. The caller must save the folder and the
    /// mailbox.
    pub(super) fn remove_item(
        &self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        item: &ItemRow,
    ) -> Result<(), OperationError> {
        cached(self.db, "DELETE FROM items WHERE folder = ? AND uid = ?")?
            .execute(params![row(folder), item.uid])?;
        self.on_item_removed(mailbox, folder, item.uid)?;
        self.unlink_body(mailbox.row, item.body)?;
        folder.subtract_from_counters(item);
        mailbox.subtract_usage(folder, item.size.into(), 1);
        Ok(())
    }

    /// Returns the existing items with the given UIDs in ascending order.
    pub(super) fn select(
        &self,
        folder: &FolderRow,
        uids: &UidSet,
    ) -> Result<Vec<ItemRow>, OperationError> {
        let sql = format!(
            "SELECT {} FROM items WHERE folder = ?1 AND uid BETWEEN ?2 AND ?3 ORDER BY uid",
            ItemRow::COLUMNS
        );
        self.query_items(folder, uids, &sql)
    }

    /// Returns the items that have \Deleted, optionally restricted to the given UIDs.
    pub(super) fn select_deleted(
        &self,
        folder: &FolderRow,
        uids: Option<&UidSet>,
    ) -> Result<Vec<ItemRow>, OperationError> {
        let sql = format!(
            "SELECT {} FROM items INDEXED BY items_deleted
             WHERE folder = ?1 AND uid BETWEEN ?2 AND ?3 AND flags & 8 <> 0 ORDER BY uid",
            ItemRow::COLUMNS
        );
        let all = UidSet(vec![(1, Uid::MAX)]);
        self.query_items(folder, uids.unwrap_or(&all), &sql)
    }

    fn query_items(
        &self,
        folder: &FolderRow,
        uids: &UidSet,
        sql: &str,
    ) -> Result<Vec<ItemRow>, OperationError> {
        let mut found = Vec::new();
        let mut statement = cached(self.db, sql)?;
        for (first, last) in UidSet::from_ranges(uids.0.iter().copied()).0 {
            let mut rows = statement.query(params![row(folder), first, last])?;
            while let Some(row) = rows.next()? {
                if found.len() == Request::MAX_ITEMS_PER_WRITE {
                    let limit = Request::MAX_ITEMS_PER_WRITE;
                    return Err(Refusal::Limit(format!("{limit} items in one change")).into());
                }
                found.push(ItemRow::read(row)?);
            }
        }
        Ok(found)
    }
}

/// Checks that the folder has enough UIDs left for `items` new items.
pub(super) fn check_uid_space(folder: &FolderRow, items: usize) -> Result<(), OperationError> {
    if u64::from(folder.folder.uid_next) + items as u64 >= u64::from(Uid::MAX) {
        return Err(Refusal::Limit("uids of the folder".into()).into());
    }
    Ok(())
}
