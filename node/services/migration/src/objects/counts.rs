//! Counts the objects of a source folder by kind. One item, such as a file, can hold many.

use std::collections::{HashMap, HashSet};

use posthouse_import::FolderRole;
use posthouse_store::{FolderUse, ObjectKind};

use super::{FolderSync, ObjectImporter};
use crate::{MigrationKind, entries::ParsedObject};

/// What a run has found in the current folder, apart from the objects in the ledger.
#[derive(Default)]
pub(super) struct Outstanding {
    /// The objects that have been read, by UID. Only a copy run stores them.
    read: HashMap<String, MigrationKind>,
    /// The objects that could not be read or stored, and the items that a survey does not read.
    others: Vec<MigrationKind>,
}

pub(super) fn kind_of_folder(role: FolderRole) -> MigrationKind {
    match role {
        FolderRole::Contacts => MigrationKind::Contacts,
        FolderRole::Tasks => MigrationKind::Tasks,
        FolderRole::Notes => MigrationKind::Notes,
        _ => MigrationKind::Events,
    }
}

pub(super) fn kind_of_object(object: &ParsedObject) -> MigrationKind {
    match object.metadata.kind {
        ObjectKind::Contact | ObjectKind::Group => MigrationKind::Contacts,
        ObjectKind::Task => MigrationKind::Tasks,
        ObjectKind::Note => MigrationKind::Notes,
        _ => MigrationKind::Events,
    }
}

impl Outstanding {
    pub(super) fn add_read(&mut self, object: &ParsedObject) {
        self.read.insert(object.metadata.ident.clone(), kind_of_object(object));
    }

    pub(super) fn add_other(&mut self, kind: MigrationKind) {
        self.others.push(kind);
    }
}

impl ObjectImporter<'_> {
    /// Reports the counts of a folder whose items have these keys.
    pub(super) fn report_counts(&mut self, sync: &FolderSync<'_>, keys: &HashSet<String>) {
        let Outstanding { mut read, others } = std::mem::take(&mut self.outstanding);
        let items = self.ledger.folders.get(&sync.folder_key).into_iter();
        let items = items.flat_map(|state| &state.objects).filter(|(key, _)| keys.contains(*key));
        let objects = items.flat_map(|(_, item)| &item.objects);
        let arrived: HashMap<_, _> = objects.map(|it| (&it.ident, it.folder)).collect();
        let tracker = &self.source_run.run.tracker;
        for (uid, folder) in arrived {
            read.remove(uid);
            let local = self.local_folders.iter().find(|local| local.id.0 == folder);
            let kind = match local.map(|local| local.purpose) {
                Some(FolderUse::Tasks) => MigrationKind::Tasks,
                Some(FolderUse::Notes) => MigrationKind::Notes,
                _ => kind_of_folder(sync.folder.role),
            };
            tracker.count(kind, 1, 1);
        }
        read.into_values().chain(others).for_each(|kind| tracker.count(kind, 1, 0));
    }
}
