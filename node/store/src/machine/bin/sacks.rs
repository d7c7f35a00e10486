//! Adds items to recovery folders and removes them, within the limits on recoverable items.

use rusqlite::params;

use super::{
    super::{Step, Stop, row},
    Acting,
};
use crate::{
    Flags, Folder, FolderId, FolderUse, Keep, ObjectId, ObjectRow, Property, Refusal, Uid, UidSet,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached, object, purpose_number,
        sack::{Kind, Label, ROOT, Stamp},
        signed, unsigned,
    },
};

/// The maximum number of deletions per recovery folder. Its properties are copied in a single chunk
/// when the mailbox moves.
const DELETIONS: u32 = 500;
/// A recovery folder is closed when it reaches the limits divided by this number, so that little is
/// lost when the oldest one is purged.
const PARTS: u64 = 8;

/// The totals of the recoverable items in a mailbox.
#[derive(Clone, Copy)]
struct Load {
    sacks: u64,
    items: u64,
    bytes: u64,
}

impl Load {
    fn is_above(self, mailbox: &MailboxRow, times: u64) -> bool {
        self.sacks > Keep::MAX_FOLDERS * times
            || self.items > Keep::MAX_ITEMS * times
            || self.bytes > Keep::max_bytes(mailbox.quota).saturating_mul(times)
    }
}

impl Step<'_> {
    /// Adds deleted items to a recovery folder. The caller has already taken references to their
    /// bodies and must save the mailbox.
    pub(super) fn sack_items(
        &self,
        mailbox: &mut MailboxRow,
        (from, kind): (&Folder, Kind),
        items: Vec<ItemRow>,
        mut object: Option<ObjectRow>,
        acting: &Acting,
    ) -> Result<(), Stop> {
        let mut sack = self.open_sack(mailbox, from, kind)?;
        let id = sack.folder.id;
        Label::of(kind, from).save(self.db, id)?;
        let (uid, by) = (sack.folder.uid_next, acting.by.name.clone());
        Stamp { uid, at: self.at, by }.save(self.db, id)?;
        for mut item in items {
            item.flags &= !Flags::DELETED;
            let uid = self.add_item(mailbox, &mut sack, item)?;
            if let Some(mut object) = object.take() {
                // Prefix the item's UID, because an object with the same name or UID may be deleted
                // again.
                object.name = format!("{uid} {}", object.name);
                object.facts.ident = format!("{uid} {}", object.facts.ident);
                let (new, modseq) = (ObjectId(self.next("object")?), mailbox.modseq);
                object::put(self.db, id, &ObjectRow { id: new, uid, modseq, ..object })?;
            }
        }
        sack.save(self.db)?;
        self.keep_bounds(mailbox, id, acting.keep)
    }

    /// Returns the open recovery folder for deletions from a folder.
    fn open_sack(
        &self,
        mailbox: &mut MailboxRow,
        from: &Folder,
        kind: Kind,
    ) -> Result<FolderRow, Stop> {
        let name = format!("{ROOT}open-{}-{}", kind as u8, from.id.0);
        if let Some(open) = FolderRow::by_name(self.db, mailbox, &name)? {
            let Folder { id, uid_next, size, .. } = open.folder;
            if Stamp::count(self.db, id)? < DELETIONS
                && u64::from(uid_next) < Keep::MAX_ITEMS / PARTS
                && size < Keep::max_bytes(mailbox.quota) / PARTS
            {
                return Ok(open);
            }
            self.close_sack(mailbox, id)?;
        }
        let id = self.add_folder(mailbox, &name, FolderUse::Bin, false)?;
        let sql = "INSERT INTO properties SELECT ?, viewer, name, value FROM properties
                   WHERE folder = ? AND viewer = zeroblob(16) AND name IN (?, ?)";
        let (to, from) = (signed(id.0), signed(from.id.0));
        cached(self.db, sql)?.execute(params![to, from, Property::NAME, Property::COMPONENTS])?;
        self.any_folder(mailbox, id)
    }

    /// Turns a folder into a recovery folder that accepts no further items.
    fn close_sack(&self, mailbox: &MailboxRow, id: FolderId) -> Result<(), Stop> {
        let sql = "UPDATE folders SET name = ? || id, purpose = ?, subscribed = 0, modseq = ? WHERE id = ?";
        let purpose = purpose_number(FolderUse::Bin);
        cached(self.db, sql)?.execute(params![
            ROOT,
            purpose,
            signed(mailbox.modseq),
            signed(id.0)
        ])?;
        Ok(())
    }

    /// Turns a deleted folder into a recovery folder, leaving its items in place.
    pub(super) fn sack_folder(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        acting: &Acting,
    ) -> Result<(), Stop> {
        let id = folder.folder.id;
        self.close_sack(mailbox, id)?;
        Stamp::forget(self.db, id, (0, Uid::MAX))?;
        Stamp { uid: 1, at: self.at, by: acting.by.name.clone() }.save(self.db, id)?;
        Label::of(Kind::Whole, &folder.folder).save(self.db, id)?;
        self.keep_bounds(mailbox, id, acting.keep)
    }

    fn load(&self, mailbox: &MailboxRow) -> Result<Load, Stop> {
        let sql = "SELECT count(*), coalesce(sum(items), 0), coalesce(sum(size), 0)
                   FROM folders INDEXED BY sacks WHERE mailbox = ? AND purpose = 11";
        Ok(cached(self.db, sql)?.query_row([mailbox.row], |row| {
            let number = |at| row.get(at).map(unsigned);
            Ok(Load { sacks: number(0)?, items: number(1)?, bytes: number(2)? })
        })?)
    }

    /// Purges the oldest recovery folders until the limits are met. The folder that was just
    /// written is never purged.
    fn keep_bounds(&self, mailbox: &MailboxRow, newest: FolderId, keep: Keep) -> Result<(), Stop> {
        let mut load = self.load(mailbox)?;
        if keep.held || !load.is_above(mailbox, 1) {
            return Ok(());
        }
        let mut sacks = Vec::new();
        for row in FolderRow::all(self.db, mailbox)? {
            if row.is_sack() && row.folder.id != newest {
                // The modseq alone does not give the age, because it also rises when items are
                // removed.
                sacks.push((Stamp::last(self.db, row.folder.id)?.map(|last| last.at), row));
            }
        }
        sacks.sort_by_key(|(at, row)| (*at, row.folder.highest_modseq, row.folder.id));
        for (_, sack) in sacks {
            self.discard_folder(mailbox, &sack)?;
            load.sacks = load.sacks.saturating_sub(1);
            load.items = load.items.saturating_sub(sack.folder.exists.into());
            load.bytes = load.bytes.saturating_sub(sack.folder.size);
            if !load.is_above(mailbox, 1) {
                break;
            }
        }
        Ok(())
    }

    /// Refuses a deletion that would exceed the limits of a mailbox on hold, where nothing may be
    /// purged.
    pub(super) fn check_held_room(&self, mailbox: &MailboxRow) -> Result<(), Stop> {
        if self.load(mailbox)?.is_above(mailbox, Keep::HELD) {
            let text = "room for deleted items; ask an administrator for a larger quota";
            return Err(Refusal::Limit(text.into()).into());
        }
        Ok(())
    }

    /// Returns the first `limit` items with the given UIDs.
    pub(super) fn among(
        &self,
        sack: &FolderRow,
        uids: &UidSet,
        limit: usize,
    ) -> Result<Vec<ItemRow>, Stop> {
        let sql = format!(
            "SELECT {} FROM items WHERE folder = ? AND uid BETWEEN ? AND ? ORDER BY uid LIMIT ?",
            ItemRow::COLUMNS
        );
        let (mut statement, mut found) = (cached(self.db, &sql)?, Vec::new());
        for (first, last) in &uids.0 {
            let room = i64::try_from(limit - found.len()).unwrap_or(i64::MAX);
            for item in statement.query_map(params![row(sack), first, last, room], ItemRow::read)? {
                found.push(item?);
            }
        }
        Ok(found)
    }

    /// Removes items from a recovery folder at the mailbox's current modseq, and discards the
    /// folder once it is empty.
    pub(super) fn unsack(
        &self,
        mailbox: &mut MailboxRow,
        sack: &mut FolderRow,
        items: &[ItemRow],
    ) -> Result<(), Stop> {
        if items.is_empty() {
            return Ok(());
        }
        let sql = "UPDATE objects SET uid = 0, modseq = ? WHERE folder = ? AND uid = ? AND uid > 0";
        for item in items {
            self.remove_item(mailbox, sack, item)?;
            cached(self.db, sql)?.execute(params![signed(mailbox.modseq), row(sack), item.uid])?;
        }
        self.bury(mailbox, sack, &UidSet::from_uids(items.iter().map(|item| item.uid)))?;
        sack.save(self.db)?;
        if sack.folder.exists == 0 {
            self.discard_folder(mailbox, sack)?;
        }
        Ok(())
    }
}
