//! Retains deleted items as recoverable items and records the actor in the audit log.
//!
//! The request inside a [`Request::Audited`] runs unchanged and only reports which items have left
//! their folders. These items are processed after the request completes.

mod arrival_times;
mod audit_log;
pub(super) mod fuzz;
mod preserve;
mod purge;
mod recover;
mod recovery_folders;
mod restrict;
mod transfer;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, HashMap, HashSet},
};

use rusqlite::params;

use super::{ApplyContext, OperationError, OperationResult, row, single_body};
use crate::{
    Actor, AuditAction, DeletedItemRetention, Flags, Folder, FolderChange, FolderUse, MailboxId,
    ObjectRow, RecoverableChange, RecoverableFilter, Refusal, Request, Response,
    command::NewBody,
    folder_names, read,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached,
        recovery_folder::{self, RecoveryKind},
        signed,
    },
};

/// The number of most recently changed folders that are searched for a copy of a deleted message.
const COPY_SEARCH_FOLDERS: usize = 16;
/// The number of newest items per folder that are searched for a copy of a deleted message. One
/// more item is searched for each deleted item. If no copy is found, the message becomes a
/// recoverable item.
const COPY_SEARCH_ITEMS: usize = 500;
/// The number of newest items that are searched for the replacement of a draft.
const DRAFT_SEARCH_ITEMS: i64 = 10;

/// The state of the [`Request::Audited`] that is being applied.
pub(super) struct AuditContext {
    by: Actor,
    retention: DeletedItemRetention,
    removed: Vec<RemovedItems>,
    /// The only folders in which a copy turns a deletion into a move. Without
    /// [`Request::AfterCopies`] it is `None`, and a copy in any folder does.
    copy_targets: Option<HashSet<String>>,
    /// The request is wrapped in [`Request::Preserving`].
    is_preserving: bool,
}

/// The items that have left one folder for the same destination.
struct RemovedItems {
    from: Folder,
    /// The destination folder. If it is `None`, the items were deleted, and this value holds a
    /// reference to the body of each.
    to: Option<String>,
    items: Vec<ItemRow>,
    /// The object, if the single item is an object.
    object: Option<ObjectRow>,
}

impl ApplyContext<'_> {
    /// Applies [`Request::Audited`].
    pub(super) fn run_audited(
        &mut self,
        (by, retention): (Actor, DeletedItemRetention),
        request: Request,
        bodies: Vec<NewBody>,
    ) -> OperationResult {
        let owner = request.mailboxes().first().copied();
        let is_preserving = matches!(request, Request::Preserving { .. });
        let needs_actor = is_preserving || request.inner().is_audited();
        let Some(id) = owner.filter(|_| self.audit.is_none() && needs_actor) else {
            return Err(Refusal::Limit("a request that nobody acts by".into()).into());
        };
        let mailbox = self.mailbox(id)?;
        if retention.on_hold && (is_preserving || request.inner().deletes()) {
            self.check_hold_limits(&mailbox)?;
        }
        let renamed = match &request {
            Request::ChangeFolder { change: FolderChange::Rename { from, to }, .. } => {
                Some((self.folder_named(&mailbox, from)?.folder, to.clone()))
            }
            _ => None,
        };
        let by = by.sanitised();
        let (removed, copy_targets) = (Vec::new(), None);
        self.audit = Some(AuditContext { by, retention, removed, copy_targets, is_preserving });
        let outcome = self.dispatch(request, bodies);
        if let (Some((folder, to)), Ok(_)) = (renamed, &outcome) {
            self.reset_arrival_times(&mailbox, &folder.name, &to)?;
            let items = folder.exists.into();
            self.audit_bulk(&mailbox, AuditAction::FolderMoved, (folder.name, Some(to)), items)?;
        }
        let removed = self.audit.as_mut().map(|audit| std::mem::take(&mut audit.removed));
        for removed in removed.unwrap_or_default() {
            self.audit_and_retain(id, removed)?;
        }
        outcome
    }

    /// Applies [`Request::AfterCopies`].
    pub(super) fn run_after_copies(
        &mut self,
        folders: &[String],
        request: Request,
        bodies: Vec<NewBody>,
    ) -> OperationResult {
        if let Some(audit) = &mut self.audit {
            audit.copy_targets =
                Some(folders.iter().filter_map(|name| folder_names::normalise(name)).collect());
        }
        self.dispatch(request, bodies)
    }

    /// Applies [`Request::ChangeRecoverable`].
    pub(super) fn change_recoverable(
        &mut self,
        mailbox: MailboxId,
        change: RecoverableChange,
        bodies: &[NewBody],
    ) -> OperationResult {
        let mailbox = self.mailbox(mailbox)?;
        // The state machine learns of holds only from the retention settings that `Stores` adds to
        // a request. If they are missing, a hold is assumed, so that nothing is purged.
        let retention = self
            .audit
            .as_ref()
            .map_or(DeletedItemRetention { days: 0, on_hold: true }, |audit| audit.retention);
        let named_items = match &change {
            RecoverableChange::Recover { filter, .. } | RecoverableChange::Purge(filter) => {
                filter.items.as_ref().map_or(0, Vec::len)
            }
            RecoverableChange::SetRestricted { items, .. } => items.len(),
            _ => 0,
        };
        if named_items > RecoverableFilter::MAX_ITEMS {
            return Err(
                Refusal::Limit(format!("{} items at once", RecoverableFilter::MAX_ITEMS)).into()
            );
        }
        match change {
            RecoverableChange::Recover { filter, to } => {
                self.recover(mailbox, &filter, to.as_deref())
            }
            RecoverableChange::Purge(filter) => self.purge_recoverable(mailbox, &filter, retention),
            RecoverableChange::Expire => self.expire(mailbox, retention),
            RecoverableChange::RecordArrivals(folders) => {
                self.record_arrivals(&mailbox, &folders)?;
                Ok(Response::Done)
            }
            RecoverableChange::ResetFutureStamps => self.reset_future_stamps(mailbox),
            RecoverableChange::Preserve { origin, message: _ } => {
                self.preserve_once(mailbox, origin, single_body(bodies)?)
            }
            RecoverableChange::SetRestricted { items, is_restricted } => {
                self.set_restricted(mailbox, &items, is_restricted)
            }
            RecoverableChange::RemoveEmpty(folder) => match self.folder(&mailbox, folder)?.folder {
                Folder { exists: 1.., .. } => Err(Refusal::FolderInUse.into()),
                Folder { name, .. } => {
                    self.change_folder(mailbox.id, FolderChange::Discard { name })
                }
            },
        }
    }

    /// Records that items are about to be moved to another folder or deleted.
    pub(super) fn record_removal(
        &mut self,
        from: &FolderRow,
        items: &[ItemRow],
        to: Option<&FolderRow>,
    ) -> Result<(), OperationError> {
        if self.audit.is_some() && to.is_none() {
            items.iter().try_for_each(|item| self.add_references(item.body, 1))?;
        }
        let Some(AuditContext { removed, .. }) = &mut self.audit else { return Ok(()) };
        let (from, to) = (&from.folder, to.map(|to| to.folder.name.clone()));
        match removed.iter_mut().find(|removed| removed.from.id == from.id && removed.to == to) {
            Some(removed) => removed.items.extend_from_slice(items),
            None => removed.push(RemovedItems {
                from: from.clone(),
                to,
                items: items.to_vec(),
                object: None,
            }),
        }
        Ok(())
    }

    /// Records that an object is about to be deleted.
    pub(super) fn record_object_removal(
        &mut self,
        from: &FolderRow,
        object: &ObjectRow,
        item: &ItemRow,
    ) -> Result<(), OperationError> {
        let Some(audit) = self.audit.as_mut().filter(|audit| audit.retention.retains_items())
        else {
            return Ok(());
        };
        let (from, items, object) = (from.folder.clone(), vec![item.clone()], Some(object.clone()));
        audit.removed.push(RemovedItems { from, to: None, items, object });
        self.add_references(item.body, 1)
    }

    /// Deletes a folder on behalf of a user, in constant time. The caller must update the quota
    /// usage.
    pub(super) fn soft_delete_folder(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
    ) -> Result<(), OperationError> {
        let Folder { id, name, purpose, exists, .. } = &folder.folder;
        let title = recovery_folder::title(self.db, *id, *purpose, name)?;
        self.audit_bulk(mailbox, AuditAction::FolderDeleted, (title, None), u64::from(*exists))?;
        match &self.audit {
            Some(audit) if audit.retention.retains_items() && *exists > 0 => {
                self.retain_folder(mailbox, folder, audit)
            }
            _ => self.discard_folder(mailbox, folder),
        }
    }

    fn audit_and_retain(
        &self,
        mailbox: MailboxId,
        removed: RemovedItems,
    ) -> Result<(), OperationError> {
        let Some(audit) = &self.audit else { return Ok(()) };
        let mut mailbox = self.mailbox(mailbox)?;
        let RemovedItems { from, to, items, object } = removed;
        if to.is_some() {
            return self.audit_messages(
                &mailbox,
                AuditAction::Moved,
                (&from.name, to.as_deref()),
                &items,
            );
        }
        if let Some(object) = object {
            let is_elsewhere = self.exists_in_other_folder(&mailbox, &from, &object)?;
            let kind = if is_elsewhere { RecoveryKind::Replaced } else { RecoveryKind::Items };
            self.retain_items(&mut mailbox, (&from, kind), items, Some(object), audit)?;
            return Ok(mailbox.save(self.db)?);
        }
        let copies = self.find_copies(&mailbox, &from, &items)?;
        let (mut moved, mut deleted, mut replaced) = (BTreeMap::new(), Vec::new(), Vec::new());
        let mut successors = None;
        for item in items {
            match copies.get(&item.body) {
                Some(to) => moved.entry(to).or_insert_with(Vec::new).push(item),
                None if self.is_replaced_draft(&mailbox, &from, &item, &mut successors)? => {
                    replaced.push(item);
                }
                None => deleted.push(item),
            }
        }
        for (to, items) in moved {
            self.audit_messages(&mailbox, AuditAction::Moved, (&from.name, Some(to)), &items)?;
            items.iter().try_for_each(|item| self.drop_reference(item.body))?;
        }
        let copied_to = audit.by.copied_to.as_deref();
        for (kind, action, items) in [
            (RecoveryKind::Items, AuditAction::Deleted, deleted),
            (RecoveryKind::Replaced, AuditAction::Replaced, replaced),
        ] {
            let action = copied_to.map_or(action, |_| AuditAction::Moved);
            self.audit_messages(&mailbox, action, (&from.name, copied_to), &items)?;
            match audit.retention.retains_items() && !items.is_empty() {
                true => self.retain_items(&mut mailbox, (&from, kind), items, None, audit)?,
                false => items.iter().try_for_each(|item| self.drop_reference(item.body))?,
            }
        }
        Ok(mailbox.save(self.db)?)
    }

    /// Returns the bodies of deleted messages that another folder also holds, each with that
    /// folder's name. There is no index from bodies to items, because it would slow down every
    /// delivery. Instead, this relies on the fact that a client which moves by copying has just
    /// appended the copies to a folder.
    fn find_copies(
        &self,
        mailbox: &MailboxRow,
        from: &Folder,
        items: &[ItemRow],
    ) -> Result<HashMap<i64, String>, OperationError> {
        let (mut wanted, mut found) = (HashSet::new(), HashMap::new());
        for item in items {
            if self.mailbox_references(mailbox.row, item.body)? > 0 {
                wanted.insert(item.body);
            }
        }
        if wanted.is_empty() {
            return Ok(found);
        }
        let mut folders = read::mail_folders(self.db, mailbox)?;
        folders.retain(|folder| folder.id != from.id && folder.exists > 0);
        if let Some(targets) = self.audit.as_ref().and_then(|audit| audit.copy_targets.as_ref()) {
            folders.retain(|folder| targets.contains(&folder.name));
        }
        folders.sort_by_key(|folder| Reverse(folder.highest_modseq));
        let sql = "SELECT body FROM items WHERE folder = ? ORDER BY uid DESC LIMIT ?";
        let (mut statement, last) =
            (cached(self.db, sql)?, (items.len() + COPY_SEARCH_ITEMS) as i64);
        for folder in folders.iter().take(COPY_SEARCH_FOLDERS) {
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
    fn is_replaced_draft(
        &self,
        mailbox: &MailboxRow,
        from: &Folder,
        item: &ItemRow,
        successors: &mut Option<Vec<(ItemRow, crate::MessageSummary)>>,
    ) -> Result<bool, OperationError> {
        let is_draft = from.purpose == FolderUse::Drafts
            || item.has(Flags::DRAFT) && from.purpose != FolderUse::Trash;
        if !is_draft {
            return Ok(false);
        }
        let successors = match successors {
            Some(known) => known,
            None => successors.insert(self.draft_successors(mailbox, from)?),
        };
        let draft = recovery_folder::summary(self.db, item.body)?;
        Ok(successors.iter().any(|(later, summary)| {
            let has_id = !draft.message_id.is_empty() && summary.message_id == draft.message_id;
            has_id || later.received >= item.received && summary.subject == draft.subject
        }))
    }

    fn draft_successors(
        &self,
        mailbox: &MailboxRow,
        drafts: &Folder,
    ) -> Result<Vec<(ItemRow, crate::MessageSummary)>, OperationError> {
        let sent = FolderRow::by_use(self.db, mailbox, FolderUse::Sent)?;
        let columns = ItemRow::COLUMNS;
        let sql = format!("SELECT {columns} FROM items WHERE folder = ? ORDER BY uid DESC LIMIT ?");
        let mut found = Vec::new();
        for folder in [signed(drafts.id.0)].into_iter().chain(sent.as_ref().map(row)) {
            for item in
                cached(self.db, &sql)?.query_map([folder, DRAFT_SEARCH_ITEMS], ItemRow::read)?
            {
                let item = item?;
                let summary = recovery_folder::summary(self.db, item.body)?;
                found.push((item, summary));
            }
        }
        Ok(found)
    }

    /// Returns whether a folder of the same kind has an object with the same UID, which means that
    /// a client moved the object by storing it again.
    fn exists_in_other_folder(
        &self,
        mailbox: &MailboxRow,
        from: &Folder,
        object: &ObjectRow,
    ) -> Result<bool, OperationError> {
        let sql = "SELECT 1 FROM folders f CROSS JOIN objects o ON o.folder = f.id
                   WHERE f.mailbox = ? AND f.purpose = ? AND o.ident = ? AND o.uid > 0";
        let purpose = crate::rows::purpose_number(from.purpose);
        Ok(cached(self.db, sql)?.exists(params![mailbox.row, purpose, object.facts.ident])?)
    }
}
