//! Maps source calendars and address books to local ones, and reads the local objects.

use std::collections::{HashMap, HashSet};

use posthouse_calendar::property;
use posthouse_groupware::ics_file::CalendarProperties;
use posthouse_import::{FolderRole, SourceFolder};
use posthouse_store::{
    BodyHash, FolderId, FolderUse, Object, ObjectFolder, ObjectKind, ObjectSelector, Property,
};

use super::{FolderSync, ObjectImporter};
use crate::{
    entries::{ParsedObject, revision},
    ledger::{FolderMapping, ImportedObject, LedgerRecord, hash},
    target::{RunError, empty_if_folder_is_gone},
    tracker::display_name,
};

/// The names that servers give to the default calendar and address book, in lower case.
const DEFAULT_FOLDER_NAMES: [&str; 20] = [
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

/// Returns, for each folder, whether it is the default folder of its kind.
pub(super) fn default_folders(folders: &[SourceFolder], is_server: bool) -> Vec<bool> {
    let (mut counts, mut taken) = (HashMap::<FolderRole, usize>::new(), HashSet::new());
    folders.iter().for_each(|folder| *counts.entry(folder.role).or_default() += 1);
    let is_default = |folder: &SourceFolder| {
        let is_only = is_server && counts.get(&folder.role) == Some(&1);
        (is_only || DEFAULT_FOLDER_NAMES.contains(&display_name(folder).to_lowercase().as_str()))
            && taken.insert(folder.role)
    };
    folders.iter().map(is_default).collect()
}

fn purpose(sync: &FolderSync<'_>, kind: Option<ObjectKind>) -> FolderUse {
    match (kind, sync.folder.role) {
        (_, FolderRole::Contacts) => FolderUse::Contacts,
        (Some(ObjectKind::Task), _) | (None, FolderRole::Tasks) => FolderUse::Tasks,
        (Some(ObjectKind::Note), _) | (None, FolderRole::Notes) => FolderUse::Notes,
        _ => FolderUse::Calendar,
    }
}

fn slug(sync: &FolderSync<'_>, purpose: FolderUse) -> String {
    let seed = format!("{} {purpose:?}", sync.folder_key);
    format!("moved-{:08x}", hash(seed.as_bytes()).as_fields().0)
}

impl ObjectImporter<'_> {
    /// Finds the local folder for objects of this kind from a source folder. If `kind` is `None`,
    /// the source folder's own kind is used.
    fn find(&self, sync: &FolderSync<'_>, kind: Option<ObjectKind>) -> Option<&ObjectFolder> {
        let (purpose, name) = (purpose(sync, kind), display_name(sync.folder));
        let (slug, mapping) = (slug(sync, purpose), self.ledger.folders.get(&sync.folder_key));
        let accepts =
            |local: &&ObjectFolder| kind.map_or(local.purpose == purpose, |it| local.accepts(it));
        let all = || self.local_folders.iter().filter(accepts);
        let mapped =
            all().find(|local| mapping.is_some_and(|state| state.mapping.target == local.id.0));
        (mapped.or_else(|| all().find(|local| local.slug == slug)))
            .or_else(|| all().filter(|_| sync.is_default).min_by_key(|local| local.id))
            .or_else(|| all().find(|local| local.property(Property::NAME) == Some(&name)))
    }

    pub(super) fn local_name(&self, sync: &FolderSync<'_>) -> String {
        let name = self.find(sync, None).and_then(|local| local.property(Property::NAME));
        name.map_or_else(|| display_name(sync.folder), str::to_owned)
    }

    /// Like [`Self::find`], but creates the folder if there is none.
    pub(super) async fn target_folder(
        &mut self,
        sync: &FolderSync<'_>,
        kind: Option<ObjectKind>,
    ) -> Result<u64, RunError> {
        let (id, is_created) = match self.find(sync, kind) {
            Some(local) => (local.id.0, false),
            None => (self.create_folder(sync, purpose(sync, kind)).await?, true),
        };
        if kind.is_none() || is_created {
            self.copy_properties(sync.folder, id).await?;
        }
        if kind.is_none() {
            let mapping = FolderMapping {
                origin: self.source_run.origin,
                target: id,
                is_created,
                subscribed: true,
                ..FolderMapping::default()
            };
            self.ledger.record(LedgerRecord::Folder(sync.folder_key, Some(mapping)));
        }
        Ok(id)
    }

    /// Renames a folder that the migration has created after its source, unless the user has
    /// renamed it on this server.
    pub(super) async fn follow_name(&mut self, sync: &FolderSync<'_>) -> Result<(), RunError> {
        let name = Some(display_name(sync.folder));
        let mapping = self.ledger.folders.get(&sync.folder_key).map(|state| state.mapping.clone());
        let Some(mapping) = mapping.filter(|it| it.is_created && it.name != name) else {
            return Ok(());
        };
        let local = self.local_folders.iter().find(|local| local.id.0 == mapping.target);
        let local_name = local.and_then(|local| local.property(Property::NAME));
        if local_name.is_some() && local_name == mapping.name.as_deref() {
            let property =
                Property { viewer: None, name: Property::NAME.into(), value: name.clone() };
            let client = self.source_run.run.target.client();
            client.set_properties(FolderId(mapping.target), vec![property]).await?;
            self.local_folders = client.object_folders(None).await?;
        }
        let mapping = FolderMapping { name, ..mapping };
        self.ledger.record(LedgerRecord::Folder(sync.folder_key, Some(mapping)));
        Ok(())
    }

    /// Gives a local folder the colour and description of its source, unless it has its own.
    async fn copy_properties(&self, source: &SourceFolder, id: u64) -> Result<(), RunError> {
        let (colour, description) = (source.colour.clone(), source.description.clone());
        let imported = CalendarProperties { name: None, colour, description };
        let local = self.local_folders.iter().find(|local| local.id.0 == id);
        let properties = local.map(|local| property::from_import(local, &imported));
        if let Some(properties) = properties.filter(|properties| !properties.is_empty()) {
            let target = &self.source_run.run.target;
            target.client().set_properties(FolderId(id), properties).await?;
        }
        Ok(())
    }

    async fn create_folder(
        &mut self,
        sync: &FolderSync<'_>,
        purpose: FolderUse,
    ) -> Result<u64, RunError> {
        let target = &self.source_run.run.target;
        let value = Some(display_name(sync.folder));
        let properties = vec![Property { viewer: None, name: Property::NAME.into(), value }];
        let slug = slug(sync, purpose);
        let created = target.client().create_object_folder(purpose, &slug, properties).await?;
        let id = created.id.0;
        self.local_folders.push(created);
        Ok(id)
    }

    /// Returns the selected objects of a local folder. The result is empty if the folder no longer
    /// exists.
    async fn load_objects(
        &self,
        folder: u64,
        selector: ObjectSelector,
        content: bool,
    ) -> Result<Vec<Object>, RunError> {
        if self.local_folders.iter().all(|local| local.id.0 != folder) {
            return Ok(Vec::new());
        }
        let client = self.source_run.run.target.client();
        empty_if_folder_is_gone(client.objects(FolderId(folder), selector, content).await)
    }

    pub(super) async fn stored_objects(
        &mut self,
        folder: u64,
    ) -> Result<&HashMap<String, (String, BodyHash)>, RunError> {
        if !self.stored.contains_key(&folder) {
            let all = self.load_objects(folder, ObjectSelector::All, false).await?.into_iter();
            let all = all.map(|object| (object.row.facts.ident, (object.row.name, object.body)));
            self.stored.insert(folder, all.collect());
        }
        Ok(self.stored.entry(folder).or_default())
    }

    /// Returns whether the source object is newer than a local object that the migration did not
    /// import. A file import applies the same rule.
    pub(super) async fn is_newer(
        &self,
        record: &ImportedObject,
        object: &ParsedObject,
    ) -> Result<bool, RunError> {
        if self.previously_imported.contains_key(&record.ident) {
            return Ok(false);
        }
        let local = self
            .load_objects(record.folder, ObjectSelector::Uid(record.ident.clone()), true)
            .await?;
        Ok(local.first().is_some_and(|local| object.revised > Some(revision(local))))
    }
}
