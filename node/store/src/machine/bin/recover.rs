//! Recovers deleted items in batches. A recovered item stops being recoverable, so a repeated
//! request has no further effect.

use rusqlite::{OptionalExtension, params};

use super::super::{
    Outcome, Step, Stop, items::check_uids, names::Bounds, objects::folder_name, row,
    sweep::PORTION,
};
use crate::{
    Action, BinAnswer, Event, Flags, FolderUse, ObjectId, ObjectRow, Pick, Response, Taken, UidSet,
    read,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached, object,
        sack::{self, Kind, OWN, Sack},
    },
};

/// The state of one batch of a recovery.
struct Way<'a> {
    mailbox: MailboxRow,
    pick: &'a Pick,
    to: Option<&'a str>,
    room: usize,
    taken: Taken,
}

impl Step<'_> {
    pub(super) fn recover(
        &mut self,
        mailbox: MailboxRow,
        pick: &Pick,
        to: Option<&str>,
    ) -> Outcome {
        let mut way = Way { mailbox, pick, to, room: PORTION, taken: Taken::default() };
        // One folder may be refused after others have already been written.
        self.db.execute_batch("SAVEPOINT recover")?;
        let told = self.events.len();
        if let Err(stop) = self.recover_portion(&mut way) {
            self.db.execute_batch("ROLLBACK TO recover; RELEASE recover")?;
            self.events.truncate(told);
            return Err(stop);
        }
        self.db.execute_batch("RELEASE recover")?;
        Ok(Response::Bin(BinAnswer::Taken(way.taken)))
    }

    fn recover_portion(&mut self, way: &mut Way<'_>) -> Result<(), Stop> {
        way.mailbox.modseq += 1;
        let mut sacks = Sack::all(self.db, &way.mailbox)?;
        // Messages keep their order. Among objects with the same UID, the most recently deleted one
        // is recovered.
        sacks.sort_by_key(|sack| match sack.label.purpose.is_mail() {
            true => (false, sack.last.0),
            false => (sack.label.kind == Kind::Replaced, u64::MAX - sack.last.0),
        });
        for sack in sacks {
            let uids = sack.picked(self.db, way.pick)?;
            match sack.label.purpose.is_mail() {
                true => self.recover_messages(way, sack, &uids)?,
                false => self.recover_objects(way, sack, &uids)?,
            }
            if way.room == 0 || way.taken.is_full {
                way.taken.more = !way.taken.is_full;
                break;
            }
        }
        if way.taken.items > 0 {
            way.mailbox.save(self.db)?;
        }
        Ok(())
    }

    fn recover_messages(
        &mut self,
        way: &mut Way<'_>,
        mut sack: Sack,
        uids: &UidSet,
    ) -> Result<(), Stop> {
        let mut items = self.among(&sack.row, uids, way.room)?;
        let (mut bytes, mut count) = (0, 0);
        items.retain(|item| {
            (bytes, count) = (bytes + u64::from(item.size), count + 1);
            way.taken.is_full = way.mailbox.is_full(bytes, count);
            !way.taken.is_full
        });
        if items.is_empty() {
            return Ok(());
        }
        let mut target = self.mail_target(way, &sack)?;
        check_uids(&target, items.len())?;
        for item in &items {
            self.add_references(item.body, 1)?;
            let item = ItemRow { flags: item.flags & !Flags::DELETED, ..item.clone() };
            self.add_item(&mut way.mailbox, &mut target, item)?;
        }
        let folders = (sack.origin.name.as_str(), Some(target.folder.name.as_str()));
        self.trace(&way.mailbox, Action::Recovered, folders, &items)?;
        self.came_back(way, &mut sack, &target, &items)
    }

    fn came_back(
        &mut self,
        way: &mut Way<'_>,
        sack: &mut Sack,
        target: &FolderRow,
        items: &[ItemRow],
    ) -> Result<(), Stop> {
        self.unsack(&mut way.mailbox, &mut sack.row, items)?;
        target.save(self.db)?;
        self.changed(&way.mailbox, target);
        let folder = &target.folder;
        way.taken.went_to(sack::title(self.db, folder.id, folder.purpose, &folder.name)?);
        way.taken.items += items.len() as u64;
        way.room = way.room.saturating_sub(items.len());
        Ok(())
    }

    /// Returns the destination for the messages of a recovery folder, and creates it if necessary.
    fn mail_target(&mut self, way: &mut Way<'_>, sack: &Sack) -> Result<FolderRow, Stop> {
        let from = &sack.origin.name;
        let name = match way.to {
            // Preserve the folder hierarchy below the destination.
            Some(to) => {
                let below = way.pick.folder.as_ref().and_then(|above| from.strip_prefix(above));
                Bounds::NOW.check(&format!("{to}{}", below.unwrap_or_default()))?
            }
            None => Bounds::NOW.check(from)?,
        };
        if let Some(there) = FolderRow::by_name(self.db, &way.mailbox, &name)? {
            return Ok(there);
        }
        self.check_room(&way.mailbox)?;
        for name in super::super::names::parents(&name).chain([name.as_str()]) {
            if FolderRow::by_name(self.db, &way.mailbox, name)?.is_none() {
                self.add_folder(&mut way.mailbox, name, FolderUse::None, true)?;
            }
        }
        self.events.push(Event::Folders { mailbox: way.mailbox.id });
        self.folder_named(&way.mailbox, &name)
    }

    /// Recovers objects. No scheduling messages are sent, so attendees keep the state that they
    /// last received.
    fn recover_objects(
        &mut self,
        way: &mut Way<'_>,
        mut sack: Sack,
        uids: &UidSet,
    ) -> Result<(), Stop> {
        // Conflicting objects stay in place, so the number of items to examine cannot be bounded in
        // advance.
        let items = self.among(&sack.row, uids, usize::MAX)?;
        let (mut target, mut back) = (None, Vec::new());
        for item in items.into_iter().rev() {
            let Some(mut object) = self.sacked_object(&sack, &item)? else { continue };
            way.taken.is_full = way.mailbox.is_full(item.size.into(), 1);
            if way.taken.is_full || back.len() >= way.room {
                break;
            }
            let target = match &mut target {
                Some(known) => known,
                None => target.insert(self.object_target(way, &sack)?),
            };
            match self.body_with(target, &object.facts.ident)? {
                Some(same) if same == item.body => {}
                Some(_) => {
                    way.taken.in_the_way += 1;
                    continue;
                }
                None => {
                    check_uids(target, 1)?;
                    object.id = ObjectId(self.next("object")?);
                    object.name = self.free_name(target, &object)?;
                    let now = way.mailbox.modseq;
                    (object.born, object.modseq, object.schedule) = (now, now, now);
                    (object.made_by, object.changed_by) = (None, None);
                    self.add_references(item.body, 1)?;
                    object.uid = self.add_item(&mut way.mailbox, target, item.clone())?;
                    object::put(self.db, target.folder.id, &object)?;
                }
            }
            back.push(item);
        }
        match target.filter(|_| !back.is_empty()) {
            Some(target) => self.came_back(way, &mut sack, &target, &back),
            None => Ok(()),
        }
    }

    /// Loads a deleted object with its original name and UID.
    fn sacked_object(&self, sack: &Sack, item: &ItemRow) -> Result<Option<ObjectRow>, Stop> {
        let columns = object::COLUMNS;
        let sql =
            format!("SELECT {columns} FROM objects o WHERE folder = ? AND uid = ? AND uid > 0");
        let key = params![row(&sack.row), item.uid];
        let mut found = cached(self.db, &sql)?.query_row(key, object::read).optional()?;
        if let Some(object) = found.as_mut().filter(|_| sack.label.kind != Kind::Whole) {
            for text in [&mut object.name, &mut object.facts.ident] {
                *text = text.split_once(' ').map_or(text.as_str(), |(_, own)| own).to_owned();
            }
        }
        Ok(found)
    }

    /// Returns the body of the object with this UID.
    fn body_with(&self, folder: &FolderRow, ident: &str) -> Result<Option<i64>, Stop> {
        let sql =
            "SELECT i.body FROM objects o JOIN items i ON i.folder = o.folder AND i.uid = o.uid
                   WHERE o.folder = ? AND o.ident = ? AND o.uid > 0";
        let key = params![row(folder), ident];
        Ok(cached(self.db, sql)?.query_row(key, |row| row.get(0)).optional()?)
    }

    /// Returns the object's original name, or a generated one if that name is now taken.
    fn free_name(&self, folder: &FolderRow, object: &ObjectRow) -> Result<String, Stop> {
        let sql = "SELECT 1 FROM objects WHERE folder = ? AND name = ? AND uid > 0";
        let ending = if folder.folder.purpose == FolderUse::Contacts { "vcf" } else { "ics" };
        let (mut name, mut id) = (object.name.clone(), object.id.0);
        while cached(self.db, sql)?.exists(params![row(folder), name])? {
            name = format!("recovered-{id}.{ending}");
            id = self.next("object")?;
        }
        Ok(name)
    }

    /// Returns the destination for the objects of a recovery folder, and creates it if necessary.
    fn object_target(&mut self, way: &mut Way<'_>, sack: &Sack) -> Result<FolderRow, Stop> {
        let purpose = sack.label.purpose;
        if let Some(to) = way.to {
            for other in FolderRow::all(self.db, &way.mailbox)? {
                let crate::Folder { id, name, .. } = &other.folder;
                if other.folder.purpose == purpose
                    && (name == to || sack::title(self.db, *id, purpose, name)? == to)
                {
                    return Ok(other);
                }
            }
        }
        let mut slug = sack.origin.name.rsplit('/').next().unwrap_or_default().to_owned();
        let name = loop {
            let name = folder_name(purpose, &slug)?;
            match FolderRow::by_name(self.db, &way.mailbox, &name)? {
                Some(there) if there.folder.purpose == purpose => return Ok(there),
                // The name is taken by a folder of another kind, such as a task list in place of a
                // calendar.
                Some(there) => slug = format!("recovered-{}", there.folder.id.0),
                None => break name,
            }
        };
        self.check_room(&way.mailbox)?;
        let id = self.add_folder(&mut way.mailbox, &name, purpose, false)?;
        let mut properties = read::properties(self.db, sack.described)?;
        properties.retain(|one| one.viewer.is_none_or(|viewer| *viewer.0.as_bytes() != OWN));
        self.set_properties(id, &properties)?;
        self.events.push(Event::Folders { mailbox: way.mailbox.id });
        self.any_folder(&way.mailbox, id)
    }
}
