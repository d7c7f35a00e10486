//! Adds items to recovery folders and removes them, within the limits on recoverable items.

use rusqlite::params;

use super::{
    super::{ApplyContext, OperationError, row},
    AuditContext,
};
use crate::{
    DeletedItemRetention, Flags, Folder, FolderId, FolderUse, ObjectId, ObjectRow, Property,
    Refusal, Uid, UidSet,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached, object, purpose_number,
        recovery_folder::{ROOT, RecoveryKind, RecoveryLabel, UidStamp},
        signed, unsigned,
    },
};

/// The maximum number of deletions per recovery folder. Each deletion adds a folder property, and
/// all properties must fit in a single chunk when the mailbox moves.
const MAX_DELETIONS: u32 = 500;
/// A recovery folder accepts no further items once it reaches the mailbox's limits on recoverable
/// items divided by this number. Purging the oldest recovery folder then loses only a small share
/// of the items.
const LIMIT_DIVISOR: u64 = 8;

/// The totals of the recoverable items in a mailbox.
#[derive(Clone, Copy)]
struct RecoverableUsage {
    recovery_folders: u64,
    items: u64,
    bytes: u64,
}

impl RecoverableUsage {
    fn exceeds_limits(self, mailbox: &MailboxRow, factor: u64) -> bool {
        self.recovery_folders > DeletedItemRetention::MAX_FOLDERS * factor
            || self.items > DeletedItemRetention::MAX_ITEMS * factor
            || self.bytes > DeletedItemRetention::max_bytes(mailbox.quota).saturating_mul(factor)
    }
}

impl ApplyContext<'_> {
    /// Adds deleted items to a recovery folder. The caller has already taken references to their
    /// bodies and must save the mailbox.
    pub(super) fn retain_items(
        &self,
        mailbox: &mut MailboxRow,
        (from, kind): (&Folder, RecoveryKind),
        items: Vec<ItemRow>,
        mut object: Option<ObjectRow>,
        audit: &AuditContext,
    ) -> Result<(), OperationError> {
        let mut recovery_folder = self.open_recovery_folder(mailbox, from, kind)?;
        let id = recovery_folder.folder.id;
        RecoveryLabel::new(kind, from).save(self.db, id)?;
        let (uid, by) = (recovery_folder.folder.uid_next, audit.by.name.clone());
        UidStamp { uid, at: self.at, by }.save(self.db, id)?;
        for mut item in items {
            item.flags &= !Flags::DELETED;
            let uid = self.add_item(mailbox, &mut recovery_folder, item)?;
            if let Some(mut object) = object.take() {
                // The object's name and UID are prefixed with the item's UID to keep them unique,
                // because another object with the same name or UID may be deleted later.
                object.name = format!("{uid} {}", object.name);
                object.facts.ident = format!("{uid} {}", object.facts.ident);
                let (new, modseq) = (ObjectId(self.next_counter("object")?), mailbox.modseq);
                object::put(self.db, id, &ObjectRow { id: new, uid, modseq, ..object })?;
            }
        }
        recovery_folder.save(self.db)?;
        self.enforce_recoverable_limits(mailbox, id, audit.retention)
    }

    /// Returns the open recovery folder for deletions from a folder.
    fn open_recovery_folder(
        &self,
        mailbox: &mut MailboxRow,
        from: &Folder,
        kind: RecoveryKind,
    ) -> Result<FolderRow, OperationError> {
        let name = format!("{ROOT}open-{}-{}", kind as u8, from.id.0);
        if let Some(open) = FolderRow::by_name(self.db, mailbox, &name)? {
            let Folder { id, uid_next, size, .. } = open.folder;
            if UidStamp::count(self.db, id)? < MAX_DELETIONS
                && u64::from(uid_next) < DeletedItemRetention::MAX_ITEMS / LIMIT_DIVISOR
                && size < DeletedItemRetention::max_bytes(mailbox.quota) / LIMIT_DIVISOR
            {
                return Ok(open);
            }
            self.close_recovery_folder(mailbox, id)?;
        }
        let id = self.add_folder(mailbox, &name, FolderUse::Recovery, false)?;
        let sql = "INSERT INTO properties SELECT ?, viewer, name, value FROM properties
                   WHERE folder = ? AND viewer = zeroblob(16) AND name IN (?, ?)";
        let (to, from) = (signed(id.0), signed(from.id.0));
        cached(self.db, sql)?.execute(params![to, from, Property::NAME, Property::COMPONENTS])?;
        self.any_folder(mailbox, id)
    }

    /// Turns a folder into a recovery folder that accepts no further items.
    fn close_recovery_folder(
        &self,
        mailbox: &MailboxRow,
        id: FolderId,
    ) -> Result<(), OperationError> {
        let sql = "UPDATE folders SET name = ? || id, purpose = ?, subscribed = 0, modseq = ? WHERE id = ?";
        let purpose = purpose_number(FolderUse::Recovery);
        cached(self.db, sql)?.execute(params![
            ROOT,
            purpose,
            signed(mailbox.modseq),
            signed(id.0)
        ])?;
        Ok(())
    }

    /// Turns a deleted folder into a recovery folder, leaving its items in place.
    pub(super) fn retain_folder(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        audit: &AuditContext,
    ) -> Result<(), OperationError> {
        let id = folder.folder.id;
        self.close_recovery_folder(mailbox, id)?;
        UidStamp::delete_range(self.db, id, (0, Uid::MAX))?;
        UidStamp { uid: 1, at: self.at, by: audit.by.name.clone() }.save(self.db, id)?;
        RecoveryLabel::new(RecoveryKind::Folder, &folder.folder).save(self.db, id)?;
        self.enforce_recoverable_limits(mailbox, id, audit.retention)
    }

    fn recoverable_usage(&self, mailbox: &MailboxRow) -> Result<RecoverableUsage, OperationError> {
        let sql = "SELECT count(*), coalesce(sum(items), 0), coalesce(sum(size), 0)
                   FROM folders INDEXED BY sacks WHERE mailbox = ? AND purpose = 11";
        Ok(cached(self.db, sql)?.query_row([mailbox.row], |row| {
            let number = |at| row.get(at).map(unsigned);
            Ok(RecoverableUsage {
                recovery_folders: number(0)?,
                items: number(1)?,
                bytes: number(2)?,
            })
        })?)
    }

    /// Purges the oldest recovery folders until the limits are met. The folder that was just
    /// written is never purged.
    fn enforce_recoverable_limits(
        &self,
        mailbox: &MailboxRow,
        newest: FolderId,
        retention: DeletedItemRetention,
    ) -> Result<(), OperationError> {
        let mut usage = self.recoverable_usage(mailbox)?;
        if retention.on_hold || !usage.exceeds_limits(mailbox, 1) {
            return Ok(());
        }
        let mut recovery_folders = Vec::new();
        for row in FolderRow::all(self.db, mailbox)? {
            if row.is_recovery_folder() && row.folder.id != newest {
                // The folders are ordered by the time of their last deletion. The modseq alone does
                // not give the age, because it also rises when items are recovered or purged.
                recovery_folders
                    .push((UidStamp::last(self.db, row.folder.id)?.map(|last| last.at), row));
            }
        }
        recovery_folders.sort_by_key(|(at, row)| (*at, row.folder.highest_modseq, row.folder.id));
        for (_, recovery_folder) in recovery_folders {
            self.discard_folder(mailbox, &recovery_folder)?;
            usage.recovery_folders = usage.recovery_folders.saturating_sub(1);
            usage.items = usage.items.saturating_sub(recovery_folder.folder.exists.into());
            usage.bytes = usage.bytes.saturating_sub(recovery_folder.folder.size);
            if !usage.exceeds_limits(mailbox, 1) {
                break;
            }
        }
        Ok(())
    }

    /// Refuses a deletion that would exceed the limits of a mailbox on hold, where nothing may be
    /// purged.
    pub(super) fn check_hold_limits(&self, mailbox: &MailboxRow) -> Result<(), OperationError> {
        if self
            .recoverable_usage(mailbox)?
            .exceeds_limits(mailbox, DeletedItemRetention::HOLD_LIMIT_FACTOR)
        {
            let text = "room for deleted items; ask an administrator for a larger quota";
            return Err(Refusal::Limit(text.into()).into());
        }
        Ok(())
    }

    /// Returns the first `limit` items with the given UIDs.
    pub(super) fn first_items_in(
        &self,
        recovery_folder: &FolderRow,
        uids: &UidSet,
        limit: usize,
    ) -> Result<Vec<ItemRow>, OperationError> {
        let sql = format!(
            "SELECT {} FROM items WHERE folder = ? AND uid BETWEEN ? AND ? ORDER BY uid LIMIT ?",
            ItemRow::COLUMNS
        );
        let (mut statement, mut found) = (cached(self.db, &sql)?, Vec::new());
        for (first, last) in &uids.0 {
            let remaining = i64::try_from(limit - found.len()).unwrap_or(i64::MAX);
            for item in statement
                .query_map(params![row(recovery_folder), first, last, remaining], ItemRow::read)?
            {
                found.push(item?);
            }
        }
        Ok(found)
    }

    /// Removes items from a recovery folder at the mailbox's current modseq, and discards the
    /// folder once it is empty.
    pub(super) fn remove_recoverable(
        &self,
        mailbox: &mut MailboxRow,
        recovery_folder: &mut FolderRow,
        items: &[ItemRow],
    ) -> Result<(), OperationError> {
        if items.is_empty() {
            return Ok(());
        }
        let sql = "UPDATE objects SET uid = 0, modseq = ? WHERE folder = ? AND uid = ? AND uid > 0";
        for item in items {
            self.remove_item(mailbox, recovery_folder, item)?;
            cached(self.db, sql)?.execute(params![
                signed(mailbox.modseq),
                row(recovery_folder),
                item.uid
            ])?;
        }
        self.add_tombstones(
            mailbox,
            recovery_folder,
            &UidSet::from_uids(items.iter().map(|item| item.uid)),
        )?;
        recovery_folder.save(self.db)?;
        if recovery_folder.folder.exists == 0 {
            self.discard_folder(mailbox, recovery_folder)?;
        }
        Ok(())
    }
}
