//! Retains deleted items as recoverable items and records the actor in the audit log.
//!
//! The request inside a [`Request::Audited`] runs unchanged and only reports which items have left
//! their folders. These items are processed after the request completes.

mod entries;
mod erase;
pub(super) mod fuzz;
mod inherit;
mod recover;
mod sacks;
mod trail;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
};

use rusqlite::params;

use super::{Outcome, Step, Stop, row};
use crate::{
    Action, Actor, BinChange, Flags, Folder, FolderChange, FolderUse, Keep, MailboxId, ObjectRow,
    Pick, Refusal, Request, Response,
    command::NewBody,
    read,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached,
        sack::{self, Kind},
        signed,
    },
};

/// The number of most recently changed folders that are searched for a copy of a deleted message.
const FOLDERS: usize = 16;
/// The number of newest items per folder that are searched for a copy, plus one for each deleted
/// item. If no copy is found, the message is retained.
const RECENT: usize = 500;
/// The number of newest items that are searched for the replacement of a draft.
const DRAFTS: i64 = 10;

/// The state of the [`Request::Audited`] that is being applied.
pub(super) struct Acting {
    by: Actor,
    keep: Keep,
    left: Vec<Left>,
}

/// The items that have left one folder for the same destination.
struct Left {
    from: Folder,
    /// The destination folder. If it is `None`, the items were deleted, and this value holds a
    /// reference to the body of each.
    to: Option<String>,
    items: Vec<ItemRow>,
    /// The object, if the single item is an object.
    object: Option<ObjectRow>,
}

impl Step<'_> {
    /// Applies [`Request::Audited`].
    pub(super) fn act(
        &mut self,
        (by, keep): (Actor, Keep),
        request: Request,
        bodies: Vec<NewBody>,
    ) -> Outcome {
        let owner = request.mailboxes().first().copied();
        let Some(id) = owner.filter(|_| self.acting.is_none() && request.inner().is_act()) else {
            return Err(Refusal::Limit("a request that nobody acts by".into()).into());
        };
        let mailbox = self.mailbox(id)?;
        if keep.held && request.inner().deletes() {
            self.check_held_room(&mailbox)?;
        }
        let renamed = match &request {
            Request::ChangeFolder { change: FolderChange::Rename { from, to }, .. } => {
                Some((self.folder_named(&mailbox, from)?.folder, to.clone()))
            }
            _ => None,
        };
        self.acting = Some(Acting { by: by.bounded(), keep, left: Vec::new() });
        let outcome = self.run(request, bodies);
        if let (Some((folder, to)), Ok(_)) = (renamed, &outcome) {
            self.forget_entries(&mailbox, &folder.name, &to)?;
            let items = folder.exists.into();
            self.trace_many(&mailbox, Action::FolderMoved, (folder.name, Some(to)), items)?;
        }
        let left = self.acting.as_mut().map(|acting| std::mem::take(&mut acting.left));
        for left in left.unwrap_or_default() {
            self.look_after(id, left)?;
        }
        outcome
    }

    /// Applies [`Request::ChangeRecoverable`].
    pub(super) fn change_bin(&mut self, mailbox: MailboxId, change: BinChange) -> Outcome {
        let mailbox = self.mailbox(mailbox)?;
        // Only `Stores` knows about holds, so assume a hold if the request has no retention
        // settings.
        let keep = self.acting.as_ref().map_or(Keep { days: 0, held: true }, |acting| acting.keep);
        if let BinChange::Recover { pick, .. } | BinChange::Erase(pick) = &change
            && pick.items.as_ref().is_some_and(|items| items.len() > Pick::MAX)
        {
            return Err(Refusal::Limit(format!("{} items at once", Pick::MAX)).into());
        }
        match change {
            BinChange::Recover { pick, to } => self.recover(mailbox, &pick, to.as_deref()),
            BinChange::Erase(pick) => self.erase_binned(mailbox, &pick, keep),
            BinChange::Expire => self.expire(mailbox, keep),
            BinChange::NoteEntries(folders) => {
                self.note_entries(&mailbox, &folders)?;
                Ok(Response::Done)
            }
            BinChange::RemoveEmpty(folder) => match self.folder(&mailbox, folder)?.folder {
                Folder { exists: 1.., .. } => Err(Refusal::FolderInUse.into()),
                Folder { name, .. } => {
                    self.change_folder(mailbox.id, FolderChange::Discard { name })
                }
            },
        }
    }

    /// Records that items are about to be moved to another folder or deleted.
    pub(super) fn leaving(
        &mut self,
        from: &FolderRow,
        items: &[ItemRow],
        to: Option<&FolderRow>,
    ) -> Result<(), Stop> {
        if self.acting.is_some() && to.is_none() {
            items.iter().try_for_each(|item| self.add_references(item.body, 1))?;
        }
        let Some(Acting { left, .. }) = &mut self.acting else { return Ok(()) };
        let (from, to) = (&from.folder, to.map(|to| to.folder.name.clone()));
        match left.iter_mut().find(|left| left.from.id == from.id && left.to == to) {
            Some(left) => left.items.extend_from_slice(items),
            None => left.push(Left { from: from.clone(), to, items: items.to_vec(), object: None }),
        }
        Ok(())
    }

    /// Records that an object is about to be deleted.
    pub(super) fn object_leaving(
        &mut self,
        from: &FolderRow,
        object: &ObjectRow,
        item: &ItemRow,
    ) -> Result<(), Stop> {
        let Some(acting) = self.acting.as_mut().filter(|acting| acting.keep.keeps()) else {
            return Ok(());
        };
        let (from, items, object) = (from.folder.clone(), vec![item.clone()], Some(object.clone()));
        acting.left.push(Left { from, to: None, items, object });
        self.add_references(item.body, 1)
    }

    /// Deletes a folder on behalf of a user, in constant time. The caller must update the quota
    /// usage.
    pub(super) fn throw_away(&self, mailbox: &MailboxRow, folder: &FolderRow) -> Result<(), Stop> {
        let Folder { id, name, purpose, exists, .. } = &folder.folder;
        let title = sack::title(self.db, *id, *purpose, name)?;
        self.trace_many(mailbox, Action::FolderDeleted, (title, None), u64::from(*exists))?;
        match &self.acting {
            Some(acting) if acting.keep.keeps() && *exists > 0 => {
                self.sack_folder(mailbox, folder, acting)
            }
            _ => self.discard_folder(mailbox, folder),
        }
    }

    fn look_after(&self, mailbox: MailboxId, left: Left) -> Result<(), Stop> {
        let Some(acting) = &self.acting else { return Ok(()) };
        let mut mailbox = self.mailbox(mailbox)?;
        let Left { from, to, items, object } = left;
        if to.is_some() {
            return self.trace(&mailbox, Action::Moved, (&from.name, to.as_deref()), &items);
        }
        if let Some(object) = object {
            let is_elsewhere = self.is_elsewhere(&mailbox, &from, &object)?;
            let kind = if is_elsewhere { Kind::Replaced } else { Kind::Items };
            self.sack_items(&mut mailbox, (&from, kind), items, Some(object), acting)?;
            return Ok(mailbox.save(self.db)?);
        }
        let copies = self.copies(&mailbox, &from, &items)?;
        let (mut moved, mut deleted, mut replaced) = (BTreeMap::new(), Vec::new(), Vec::new());
        let mut successors = None;
        for item in items {
            match copies.get(&item.body) {
                Some(to) => moved.entry(to).or_insert_with(Vec::new).push(item),
                None if self.is_replaced(&mailbox, &from, &item, &mut successors)? => {
                    replaced.push(item);
                }
                None => deleted.push(item),
            }
        }
        for (to, items) in moved {
            self.trace(&mailbox, Action::Moved, (&from.name, Some(to)), &items)?;
            items.iter().try_for_each(|item| self.drop_reference(item.body))?;
        }
        let onward = acting.by.onward.as_deref();
        for (kind, action, items) in
            [(Kind::Items, Action::Deleted, deleted), (Kind::Replaced, Action::Replaced, replaced)]
        {
            let action = onward.map_or(action, |_| Action::Moved);
            self.trace(&mailbox, action, (&from.name, onward), &items)?;
            match acting.keep.keeps() && !items.is_empty() {
                true => self.sack_items(&mut mailbox, (&from, kind), items, None, acting)?,
                false => items.iter().try_for_each(|item| self.drop_reference(item.body))?,
            }
        }
        Ok(mailbox.save(self.db)?)
    }

    /// Returns the bodies of deleted messages that another folder also holds, each with that
    /// folder's name. There is no index from bodies to items, because it would slow down every
    /// delivery. Instead, this relies on the fact that a client which moves by copying has just
    /// appended the copies to a folder.
    fn copies(
        &self,
        mailbox: &MailboxRow,
        from: &Folder,
        items: &[ItemRow],
    ) -> Result<HashMap<i64, String>, Stop> {
        let (mut wanted, mut found) = (HashSet::new(), HashMap::new());
        for item in items {
            if self.held(mailbox.row, item.body)? > 0 {
                wanted.insert(item.body);
            }
        }
        if wanted.is_empty() {
            return Ok(found);
        }
        let mut folders = read::mail_folders(self.db, mailbox)?;
        folders.retain(|folder| folder.id != from.id && folder.exists > 0);
        folders.sort_by_key(|folder| Reverse(folder.highest_modseq));
        let sql = "SELECT body FROM items WHERE folder = ? ORDER BY uid DESC LIMIT ?";
        let (mut statement, last) = (cached(self.db, sql)?, (items.len() + RECENT) as i64);
        for folder in folders.iter().take(FOLDERS) {
            let mut rows = statement.query([signed(folder.id.0), last])?;
            while let Some(row) = rows.next()?.filter(|_| !wanted.is_empty()) {
                if let Some(body) = wanted.take(&row.get(0)?) {
                    found.insert(body, folder.name.clone());
                }
            }
        }
        Ok(found)
    }

    /// Returns whether the item is a draft whose Message-ID or subject appears in a later draft or
    /// a sent message. Clients replace drafts in many ways, so this is a heuristic. A replaced
    /// draft is retained like any other item, but is listed only on request.
    fn is_replaced(
        &self,
        mailbox: &MailboxRow,
        from: &Folder,
        item: &ItemRow,
        successors: &mut Option<Vec<(ItemRow, crate::Summary)>>,
    ) -> Result<bool, Stop> {
        let is_draft = from.purpose == FolderUse::Drafts
            || item.has(Flags::DRAFT) && from.purpose != FolderUse::Trash;
        if !is_draft {
            return Ok(false);
        }
        let successors = match successors {
            Some(known) => known,
            None => successors.insert(self.successors(mailbox, from)?),
        };
        let draft = sack::summary(self.db, item.body)?;
        Ok(successors.iter().any(|(later, summary)| {
            let has_id = !draft.message_id.is_empty() && summary.message_id == draft.message_id;
            has_id || later.received >= item.received && summary.subject == draft.subject
        }))
    }

    fn successors(
        &self,
        mailbox: &MailboxRow,
        drafts: &Folder,
    ) -> Result<Vec<(ItemRow, crate::Summary)>, Stop> {
        let sent = FolderRow::by_use(self.db, mailbox, FolderUse::Sent)?;
        let columns = ItemRow::COLUMNS;
        let sql = format!("SELECT {columns} FROM items WHERE folder = ? ORDER BY uid DESC LIMIT ?");
        let mut found = Vec::new();
        for folder in [signed(drafts.id.0)].into_iter().chain(sent.as_ref().map(row)) {
            for item in cached(self.db, &sql)?.query_map([folder, DRAFTS], ItemRow::read)? {
                let item = item?;
                let summary = sack::summary(self.db, item.body)?;
                found.push((item, summary));
            }
        }
        Ok(found)
    }

    /// Returns whether a folder of the same kind has an object with the same UID, which means that
    /// a client moved the object by storing it again.
    fn is_elsewhere(
        &self,
        mailbox: &MailboxRow,
        from: &Folder,
        object: &ObjectRow,
    ) -> Result<bool, Stop> {
        let sql = "SELECT 1 FROM folders f CROSS JOIN objects o ON o.folder = f.id
                   WHERE f.mailbox = ? AND f.purpose = ? AND o.ident = ? AND o.uid > 0";
        let purpose = crate::rows::purpose_number(from.purpose);
        Ok(cached(self.db, sql)?.exists(params![mailbox.row, purpose, object.facts.ident])?)
    }
}
