//! Maps source calendars and address books to local ones, and reads the local objects.

use std::collections::{HashMap, HashSet};

use posthouse_import::{Folder, Role};
use posthouse_store::{
    BodyHash, FolderId, FolderUse, Object, ObjectChange, ObjectFolder, ObjectKind, Property,
    Request, Response, Which,
};

use super::{Objects, There};
use crate::{
    entries::{Entry, revision},
    here::{Fault, refusal, wrong},
    ledger::{HeldObject, Link, Note, hash},
    tally::called,
};

/// The names that servers give to the default calendar and address book, in lower case.
const USUAL: [&str; 20] = [
    "default",
    "personal",
    "calendar",
    "kalender",
    "calendrier",
    "calendario",
    "agenda",
    "contacts",
    "kontakte",
    "contactos",
    "contatti",
    "addressbook",
    "address book",
    "adressbuch",
    "tasks",
    "aufgaben",
    "tâches",
    "notes",
    "notizen",
    "persönlich",
];

/// The property in which CalDAV stores the colour of a calendar.
const COLOUR: &str = "{http://apple.com/ns/ical/}calendar-color";

fn colour(said: &str) -> Option<String> {
    let digits = said.strip_prefix('#')?.get(..6)?;
    let element =
        format!("<calendar-color xmlns=\"http://apple.com/ns/ical/\">#{digits}</calendar-color>");
    digits.bytes().all(|digit| digit.is_ascii_hexdigit()).then_some(element)
}

/// Returns, for each folder, whether it is the default folder of its kind.
pub(super) fn usual(folders: &[Folder], is_server: bool) -> Vec<bool> {
    let (mut counts, mut taken) = (HashMap::<Role, usize>::new(), HashSet::new());
    folders.iter().for_each(|folder| *counts.entry(folder.role).or_default() += 1);
    let is_usual = |folder: &Folder| {
        let is_only = is_server && counts.get(&folder.role) == Some(&1);
        (is_only || USUAL.contains(&called(folder).to_lowercase().as_str()))
            && taken.insert(folder.role)
    };
    folders.iter().map(is_usual).collect()
}

fn purpose(there: &There<'_>, kind: Option<ObjectKind>) -> FolderUse {
    match (kind, there.folder.role) {
        (_, Role::Contacts) => FolderUse::Contacts,
        (Some(ObjectKind::Task), _) | (None, Role::Tasks) => FolderUse::Tasks,
        (Some(ObjectKind::Note), _) | (None, Role::Notes) => FolderUse::Notes,
        _ => FolderUse::Calendar,
    }
}

fn slug(there: &There<'_>, purpose: FolderUse) -> String {
    let of = format!("{} {purpose:?}", there.shelf);
    format!("moved-{:08x}", hash(of.as_bytes()).as_fields().0)
}

impl Objects<'_> {
    /// Finds the local folder for objects of this kind from a source folder. If `kind` is `None`,
    /// the source folder's own kind is used.
    fn find(&self, there: &There<'_>, kind: Option<ObjectKind>) -> Option<&ObjectFolder> {
        let (purpose, name) = (purpose(there, kind), called(there.folder));
        let (slug, link) = (slug(there, purpose), self.ledger.shelves.get(&there.shelf));
        let takes =
            |ours: &&ObjectFolder| kind.map_or(ours.purpose == purpose, |it| ours.takes(it));
        let all = || self.ours.iter().filter(takes);
        let linked = all().find(|ours| link.is_some_and(|shelf| shelf.link.here == ours.id.0));
        (linked.or_else(|| all().find(|ours| ours.slug == slug)))
            .or_else(|| all().filter(|_| there.is_usual).min_by_key(|ours| ours.id))
            .or_else(|| all().find(|ours| ours.property(Property::NAME) == Some(&name)))
    }

    pub(super) fn name_here(&self, there: &There<'_>) -> String {
        let name = self.find(there, None).and_then(|ours| ours.property(Property::NAME));
        name.map_or_else(|| called(there.folder), str::to_owned)
    }

    /// Like [`Self::find`], but creates the folder if there is none.
    pub(super) async fn target(
        &mut self,
        there: &There<'_>,
        kind: Option<ObjectKind>,
    ) -> Result<u64, Fault> {
        let (id, is_made) = match self.find(there, kind) {
            Some(ours) => (ours.id.0, false),
            None => (self.make(there, purpose(there, kind)).await?, true),
        };
        if kind.is_none() {
            let link = Link { origin: self.visit.origin, here: id, is_made, subscribed: true };
            self.ledger.note(Note::Folder(there.shelf, Some(link)));
        }
        Ok(id)
    }

    async fn make(&mut self, there: &There<'_>, purpose: FolderUse) -> Result<u64, Fault> {
        let here = &self.visit.run.here;
        let said = [
            (Property::NAME, Some(called(there.folder))),
            (COLOUR, there.folder.colour.as_deref().and_then(colour)),
        ];
        let said = said.into_iter().filter(|(_, value)| value.is_some());
        let properties =
            said.map(|(name, value)| Property { viewer: None, name: name.into(), value });
        let (slug, properties) = (slug(there, purpose), properties.collect());
        let change = ObjectChange::Make { purpose, slug, properties };
        let request = Request::ChangeObjects { mailbox: here.mailbox, change };
        let Response::ObjectFolders(made) = here.ask(request).await? else { return wrong() };
        let Some(id) = made.first().map(|folder| folder.id.0) else { return wrong() };
        self.ours.extend(made);
        Ok(id)
    }

    /// Returns the selected objects of a local folder. The result is empty if the folder no longer
    /// exists.
    async fn read(&self, folder: u64, which: Which, content: bool) -> Result<Vec<Object>, Fault> {
        let (here, mut all) = (&self.visit.run.here, Vec::<Object>::new());
        if self.ours.iter().all(|ours| ours.id.0 != folder) {
            return Ok(all);
        }
        loop {
            let after = all.last().map(|object| object.row.name.clone()).unwrap_or_default();
            let (mailbox, folder, which) = (here.mailbox, FolderId(folder), which.clone());
            let request = Request::Objects { mailbox, folder, which, after, content };
            let Ok(answer) = refusal(here.ask(request).await)? else { return Ok(all) };
            let Response::Objects { objects, more } = answer else { return wrong() };
            all.extend(objects);
            if !more {
                return Ok(all);
            }
        }
    }

    pub(super) async fn stored(
        &mut self,
        folder: u64,
    ) -> Result<&HashMap<String, (String, BodyHash)>, Fault> {
        if !self.stored.contains_key(&folder) {
            let all = self.read(folder, Which::All, false).await?.into_iter();
            let all = all.map(|object| (object.row.facts.ident, (object.row.name, object.body)));
            self.stored.insert(folder, all.collect());
        }
        Ok(self.stored.entry(folder).or_default())
    }

    /// Returns whether the source object is newer than a local object that the migration did not
    /// import. A file import applies the same rule.
    pub(super) async fn is_newer(&self, noted: &HeldObject, object: &Entry) -> Result<bool, Fault> {
        if self.before.contains_key(&noted.ident) {
            return Ok(false);
        }
        let ours = self.read(noted.folder, Which::Ident(noted.ident.clone()), true).await?;
        Ok(ours.first().is_some_and(|ours| object.revised > Some(revision(ours))))
    }
}
