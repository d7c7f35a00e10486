//! Creates, updates and deletes events, tasks, notes and contacts.

use rusqlite::{OptionalExtension, params};

use super::{ApplyContext, OperationError, OperationResult, items::check_uid_space, row};
use crate::{
    Event, Flags, FolderId, FolderUse, MailboxId, ObjectChange, ObjectId, ObjectRow,
    OutgoingMessage, Precondition, Property, Refusal, Response, UidSet,
    command::NewBody,
    read,
    rows::{FolderRow, ItemRow, MailboxRow, body_hash, cached, object, signed},
};

/// The maximum length of an object or folder name in bytes.
const MAX_NAME: usize = 255;
/// The maximum length of a UID in bytes.
const MAX_IDENT: usize = 2000;
/// The maximum number of messages that are sent with one change.
const MAX_MAIL: usize = 200;

/// Returns the database name of an object folder. Its first level is empty, so it cannot collide
/// with a mail folder.
pub(super) fn folder_name(purpose: FolderUse, slug: &str) -> Result<String, Refusal> {
    let root = match purpose {
        FolderUse::Contacts => "card",
        FolderUse::Calendar | FolderUse::Tasks | FolderUse::Notes => "cal",
        _ => return Err(Refusal::BadName),
    };
    match slug.contains('/') {
        true => Err(Refusal::BadName),
        false => Ok(format!("/{root}/{}", validate_name(slug)?)),
    }
}

/// Returns whether the name is valid for a folder of this kind.
pub(super) fn is_folder_name(purpose: FolderUse, name: &str) -> bool {
    if purpose == FolderUse::Recovery {
        return name.starts_with(crate::rows::recovery_folder::ROOT);
    }
    if purpose == FolderUse::Quarantine {
        return name == crate::rows::quarantine::FOLDER_NAME;
    }
    let slug = name.rsplit('/').next().unwrap_or_default();
    folder_name(purpose, slug).is_ok_and(|right| right == name)
}

fn validate_name(name: &str) -> Result<&str, Refusal> {
    let is_plain = !name.chars().any(char::is_control);
    let fits = is_plain && (1..=MAX_NAME).contains(&name.len());
    fits.then_some(name).ok_or(Refusal::BadName)
}

/// An object that has not been deleted, with its item.
struct LiveObject {
    row: ObjectRow,
    item: ItemRow,
}

struct PutOptions {
    keep_schedule_tag: bool,
    keeps_version: bool,
    precondition: Precondition,
}

impl ApplyContext<'_> {
    pub(super) fn change_objects(
        &mut self,
        mailbox: MailboxId,
        change: ObjectChange,
        bodies: &[NewBody],
    ) -> OperationResult {
        let (owner, mailbox) = (mailbox, self.mailbox(mailbox)?);
        let keeps_version = matches!(change, ObjectChange::PutVersion { .. });
        match change {
            ObjectChange::CreateFolder { purpose, slug, properties } => {
                self.create_object_folder(mailbox, purpose, &slug, &properties)
            }
            ObjectChange::SetProperties { folder, properties } => {
                self.update_properties(mailbox, folder, &properties)
            }
            ObjectChange::DiscardFolder { folder } => {
                let folder = self.object_folder(&mailbox, folder)?;
                self.remove_folder_row(mailbox, &folder, Self::soft_delete_folder)
            }
            ObjectChange::Put {
                folder,
                name,
                object: _,
                facts,
                keep_schedule_tag,
                by,
                precondition,
                mail,
            }
            | ObjectChange::PutVersion {
                folder,
                name,
                object: _,
                facts,
                keep_schedule_tag,
                by,
                precondition,
                mail,
            } => {
                let folder = self.object_folder(&mailbox, folder)?;
                let (body, rest) = bodies
                    .split_first()
                    .ok_or_else(|| Refusal::Limit("an object is missing".into()))?;
                let new = ObjectRow {
                    id: ObjectId(0),
                    name: validate_name(&name)?.to_owned(),
                    uid: 0,
                    facts,
                    created: 0,
                    modseq: 0,
                    schedule: 0,
                    created_by: by,
                    changed_by: by,
                };
                check_mail(&mail, rest)?;
                let options = PutOptions { keep_schedule_tag, keeps_version, precondition };
                let stored = self.put_object(mailbox, folder, new, options, body)?;
                self.preserve_outgoing(owner, rest)?;
                self.enqueue_outgoing(mail, rest)?;
                Ok(stored)
            }
            ObjectChange::Remove { folder, name, precondition, mail } => {
                let folder = self.object_folder(&mailbox, folder)?;
                check_mail(&mail, bodies)?;
                self.remove_object(mailbox, folder, &name, precondition)?;
                self.preserve_outgoing(owner, bodies)?;
                self.enqueue_outgoing(mail, bodies)?;
                Ok(Response::Done)
            }
            ObjectChange::Move { folder, name, to, new_name, replace, precondition } => {
                let new_name = validate_name(&new_name)?;
                self.move_object(mailbox, (folder, &name), (to, new_name, replace), precondition)
            }
        }
    }

    /// Loads an object folder.
    fn object_folder(
        &self,
        mailbox: &MailboxRow,
        id: FolderId,
    ) -> Result<FolderRow, OperationError> {
        let found = self.any_folder(mailbox, id)?;
        let is_it = !found.folder.purpose.is_mail()
            && !found.folder.purpose.is_hidden()
            && found.folder.is_present();
        Ok(is_it.then_some(found).ok_or(Refusal::NoSuchFolder)?)
    }

    fn create_object_folder(
        &mut self,
        mut mailbox: MailboxRow,
        purpose: FolderUse,
        slug: &str,
        properties: &[Property],
    ) -> OperationResult {
        let name = folder_name(purpose, slug)?;
        if FolderRow::by_name(self.db, &mailbox, &name)?.is_some() {
            return Err(Refusal::FolderExists.into());
        }
        check_properties(properties)?;
        self.check_folder_limit(&mailbox)?;
        mailbox.modseq += 1;
        let id = self.add_folder(&mut mailbox, &name, purpose, false)?;
        self.set_properties(id, properties)?;
        mailbox.save(self.db)?;
        self.events.push(Event::Folders { mailbox: mailbox.id });
        let created = self.any_folder(&mailbox, id)?;
        Ok(Response::ObjectFolders(vec![read::object_folder(self.db, created, None)?]))
    }

    fn update_properties(
        &mut self,
        mut mailbox: MailboxRow,
        folder: FolderId,
        properties: &[Property],
    ) -> OperationResult {
        let mut folder = self.object_folder(&mailbox, folder)?;
        check_properties(properties)?;
        let mut known = read::properties(self.db, folder.folder.id)?;
        known.retain(|old| properties.iter().any(|one| one.viewer == old.viewer));
        let is_new = |one: &&Property| {
            one.value.is_some()
                && !known.iter().any(|old| old.name == one.name && old.viewer == one.viewer)
        };
        let new = properties.iter().filter(is_new).count();
        if new > 0 && known.len() + new > Property::MAX {
            return Err(Refusal::Limit(format!("{} properties of a folder", Property::MAX)).into());
        }
        self.set_properties(folder.folder.id, properties)?;
        mailbox.modseq += 1;
        folder.folder.highest_modseq = mailbox.modseq;
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &folder);
        Ok(Response::Done)
    }

    pub(super) fn set_properties(
        &self,
        folder: FolderId,
        properties: &[Property],
    ) -> Result<(), OperationError> {
        for Property { viewer, name, value } in properties {
            let viewer = viewer.map_or(uuid::Uuid::nil(), |viewer| viewer.0);
            let key = params![signed(folder.0), viewer.as_bytes(), name];
            cached(self.db, "DELETE FROM properties WHERE folder = ? AND viewer = ? AND name = ?")?
                .execute(key)?;
            if let Some(value) = value {
                let sql =
                    "INSERT INTO properties (folder, viewer, name, value) VALUES (?, ?, ?, ?)";
                let values = params![signed(folder.0), viewer.as_bytes(), name, value];
                cached(self.db, sql)?.execute(values)?;
            }
        }
        Ok(())
    }

    /// Loads the object or tombstone with this name.
    fn object_by_name(
        &self,
        folder: &FolderRow,
        name: &str,
    ) -> Result<Option<ObjectRow>, OperationError> {
        let sql =
            format!("SELECT {} FROM objects o WHERE folder = ? AND name = ?", object::COLUMNS);
        Ok(cached(self.db, &sql)?.query_row(params![row(folder), name], object::read).optional()?)
    }

    fn live_object(
        &self,
        folder: &FolderRow,
        row: ObjectRow,
    ) -> Result<Option<LiveObject>, OperationError> {
        let item = if row.uid > 0 { self.item(folder, row.uid)? } else { None };
        Ok(item.map(|item| LiveObject { row, item }))
    }

    fn check_precondition(
        &self,
        precondition: Precondition,
        folder: &FolderRow,
        existing: Option<&LiveObject>,
    ) -> Result<(), OperationError> {
        let holds = match precondition {
            Precondition::None => true,
            Precondition::NotExists => existing.is_none(),
            Precondition::Folder(modseq) => folder.folder.highest_modseq == modseq,
            Precondition::Body(body) => match existing {
                Some(existing) => body_hash(self.db, existing.item.body)? == body,
                None => false,
            },
        };
        if holds { Ok(()) } else { Err(Refusal::PreconditionFailed.into()) }
    }

    /// Checks that no other object in the folder has this UID.
    fn check_uid_unique(
        &self,
        folder: &FolderRow,
        ident: &str,
        name: &str,
    ) -> Result<(), OperationError> {
        let sql =
            "SELECT name FROM objects WHERE folder = ? AND ident = ? AND uid > 0 AND name <> ?";
        let other: Option<String> = cached(self.db, sql)?
            .query_row(params![row(folder), ident, name], |row| row.get(0))
            .optional()?;
        other.map_or(Ok(()), |name| Err(Refusal::UidConflict(name).into()))
    }

    fn put_object(
        &mut self,
        mut mailbox: MailboxRow,
        mut folder: FolderRow,
        mut new: ObjectRow,
        PutOptions { keep_schedule_tag, keeps_version, precondition }: PutOptions,
        body: &NewBody,
    ) -> OperationResult {
        if new.facts.ident.is_empty() || new.facts.ident.len() > MAX_IDENT {
            return Err(Refusal::Limit(format!("{MAX_IDENT} bytes in a UID")).into());
        }
        let known = self.object_by_name(&folder, &new.name)?;
        let id = known.as_ref().map(|row| row.id);
        let existing = known.map(|row| self.live_object(&folder, row)).transpose()?.flatten();
        self.check_precondition(precondition, &folder, existing.as_ref())?;
        self.check_uid_unique(&folder, &new.facts.ident, &new.name)?;
        if let Some(LiveObject { row, item }) = &existing
            && row.facts == new.facts
            && body_hash(self.db, item.body)? == body.hash
        {
            return Ok(stored(row, false));
        }
        let before = existing.as_ref().map_or(0, |existing| u64::from(existing.item.size));
        let more = u64::from(body.size).saturating_sub(before);
        self.check_quota(&mailbox, more, u64::from(existing.is_none()))?;
        check_uid_space(&folder, 1)?;
        mailbox.modseq += 1;
        new.id = match id {
            Some(id) => id,
            None => ObjectId(self.next_counter("object")?),
        };
        (new.created, new.modseq, new.schedule) = (mailbox.modseq, mailbox.modseq, mailbox.modseq);
        if let Some(LiveObject { row, item }) = &existing {
            (new.created, new.created_by) = (row.created, row.created_by);
            self.keep_version(mailbox.row, row, item, keeps_version)?;
            self.preserve_version(&mut mailbox, &folder, row, item)?;
            if keep_schedule_tag {
                new.schedule = row.schedule;
            }
            self.remove_item(&mut mailbox, &mut folder, item)?;
            self.add_tombstones(&mailbox, &mut folder, &UidSet(vec![(item.uid, item.uid)]))?;
        }
        let item = ItemRow {
            uid: 0,
            modseq: 0,
            flags: Flags::SEEN,
            size: body.size,
            received: self.at,
            sent: None,
            body: self.insert_body(body, 1)?,
            keywords: None,
        };
        new.uid = self.add_item(&mut mailbox, &mut folder, item)?;
        object::put(self.db, folder.folder.id, &new)?;
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &folder);
        Ok(stored(&new, existing.is_none()))
    }

    fn remove_object(
        &mut self,
        mut mailbox: MailboxRow,
        mut folder: FolderRow,
        name: &str,
        precondition: Precondition,
    ) -> Result<(), OperationError> {
        let row = self.object_by_name(&folder, name)?.ok_or(Refusal::NotFound)?;
        let existing = self.live_object(&folder, row)?.ok_or(Refusal::NotFound)?;
        self.check_precondition(precondition, &folder, Some(&existing))?;
        mailbox.modseq += 1;
        self.delete_object(&mut mailbox, &mut folder, existing)?;
        folder.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &folder);
        Ok(())
    }

    /// Deletes an object at the mailbox's current modseq. The caller must save the folder and the
    /// mailbox.
    fn delete_object(
        &mut self,
        mailbox: &mut MailboxRow,
        folder: &mut FolderRow,
        LiveObject { row, item }: LiveObject,
    ) -> Result<(), OperationError> {
        self.record_object_removal(folder, &row, &item)?;
        self.drop_object_versions(mailbox.row, &row)?;
        self.remove_item(mailbox, folder, &item)?;
        self.add_tombstones(mailbox, folder, &UidSet(vec![(item.uid, item.uid)]))?;
        let tombstone = ObjectRow { uid: 0, modseq: mailbox.modseq, changed_by: None, ..row };
        Ok(object::put(self.db, folder.folder.id, &tombstone)?)
    }

    fn move_object(
        &mut self,
        mut mailbox: MailboxRow,
        (from, name): (FolderId, &str),
        (to, new_name, replace): (FolderId, &str, bool),
        precondition: Precondition,
    ) -> OperationResult {
        let mut source = self.object_folder(&mailbox, from)?;
        let target = self.object_folder(&mailbox, to)?;
        let row = self.object_by_name(&source, name)?.ok_or(Refusal::NotFound)?;
        let mut moved = self.live_object(&source, row)?.ok_or(Refusal::NotFound)?;
        self.check_precondition(precondition, &source, Some(&moved))?;
        if (from, name) == (to, new_name) {
            return Ok(stored(&moved.row, false));
        }
        let conflicting = self.object_by_name(&target, new_name)?;
        let replaced = conflicting.map(|row| self.live_object(&target, row)).transpose()?.flatten();
        if replaced.is_some() && !replace {
            return Err(Refusal::PreconditionFailed.into());
        }
        // Within the same folder, the object's old name is not a conflict.
        let own = if from == to { name } else { new_name };
        let same = replaced.as_ref().is_some_and(|r| r.row.facts.ident == moved.row.facts.ident);
        if !same {
            self.check_uid_unique(&target, &moved.row.facts.ident, own)?;
        }
        check_uid_space(&target, 1)?;
        mailbox.modseq += 1;
        let is_new = replaced.is_none();
        if let Some(replaced) = replaced {
            let mut folder = self.object_folder(&mailbox, to)?;
            self.delete_object(&mut mailbox, &mut folder, replaced)?;
            folder.save(self.db)?;
            source = self.object_folder(&mailbox, from)?;
        }
        self.keep_version(mailbox.row, &moved.row, &moved.item, false)?;
        // The device ids are cleared, because no device has a copy of the object in the target
        // folder yet.
        (moved.row.created_by, moved.row.changed_by) = (None, None);
        let new = self.relocate_object(mailbox, source, moved, to, new_name)?;
        Ok(stored(&new, is_new))
    }

    /// Moves an object to a name that is free, and returns its new row.
    fn relocate_object(
        &mut self,
        mut mailbox: MailboxRow,
        mut source: FolderRow,
        moved: LiveObject,
        to: FolderId,
        new_name: &str,
    ) -> Result<ObjectRow, OperationError> {
        // Keep the body referenced during the move. `add_item` takes over this reference.
        self.add_references(moved.item.body, 1)?;
        self.remove_item(&mut mailbox, &mut source, &moved.item)?;
        self.add_tombstones(
            &mailbox,
            &mut source,
            &UidSet(vec![(moved.item.uid, moved.item.uid)]),
        )?;
        source.save(self.db)?;
        // Clients that synchronise the source folder must see a deletion. The object keeps its id,
        // so the tombstone gets a new one.
        let tombstone = ObjectRow {
            id: ObjectId(self.next_counter("object")?),
            uid: 0,
            modseq: mailbox.modseq,
            ..moved.row.clone()
        };
        let mut target = self.object_folder(&mailbox, to)?;
        let mut new = ObjectRow { name: new_name.to_owned(), modseq: mailbox.modseq, ..moved.row };
        new.uid = self.add_item(&mut mailbox, &mut target, moved.item)?;
        object::put(self.db, to, &new)?;
        object::put(self.db, source.folder.id, &tombstone)?;
        target.save(self.db)?;
        mailbox.save(self.db)?;
        self.notify_folder_changed(&mailbox, &source);
        self.notify_folder_changed(&mailbox, &target);
        Ok(new)
    }
}

fn stored(row: &ObjectRow, is_new: bool) -> Response {
    Response::Stored { id: row.id, modseq: row.modseq, schedule: row.schedule, is_new }
}

fn check_mail(mail: &[OutgoingMessage], bodies: &[NewBody]) -> Result<(), Refusal> {
    if mail.len() > MAX_MAIL || mail.len() != bodies.len() {
        return Err(Refusal::Limit(format!("{MAX_MAIL} messages with a change")));
    }
    Ok(())
}

fn check_properties(properties: &[Property]) -> Result<(), Refusal> {
    let is_long = |one: &Property| {
        let value = one.value.as_ref().map_or(0, String::len);
        one.name.is_empty() || one.name.len() + value > Property::MAX_BYTES
    };
    if properties.len() > Property::MAX || properties.iter().any(is_long) {
        return Err(Refusal::Limit(format!("{} bytes in a property", Property::MAX_BYTES)));
    }
    Ok(())
}
