//! Handles a Kerio Connect mailbox as a whole: its filters, and the mail that is left to IMAP.

use std::collections::HashSet;

use posthouse_remote_storage::{StorageEntry, StorageEntryKind, display_path, join};

use super::{FileSource, kerio, to_source_error};
use crate::{
    ImportProblem, KerioRoute, SourceError, SourceFolder,
    acl::AclEntry,
    kerio_route::StoreFolder,
    settings::{KerioFilters, MailboxSettings},
};

const FILTERS_FILE: &str = "filter.siv";
const MAX_FILTERS_SIZE: u64 = 1 << 20;
/// The name under which the store keeps the public folders.
pub const KERIO_PUBLIC_USER: &str = "#public";

/// The parts of a Kerio mailbox that were found among a user's files.
#[derive(Default)]
pub(super) struct KerioMailbox {
    /// The folders with their full paths. The path of the mailbox's root is empty.
    pub(super) folders: Vec<SourceFolder>,
    /// The path of the file with the filters.
    filters: Option<String>,
}

impl KerioMailbox {
    /// Looks for the filters at the top of a user's files. Returns the other entries.
    pub(super) fn take_filters(
        &mut self,
        directory: &str,
        entries: &[StorageEntry],
    ) -> Vec<StorageEntry> {
        let mut others = entries.to_vec();
        let is_filters =
            |it: &StorageEntry| it.kind == StorageEntryKind::File && it.name == FILTERS_FILE;
        if let Some(at) = others.iter().position(is_filters).filter(|_| self.filters.is_none()) {
            self.filters = Some(join(directory, &others.remove(at).name));
        }
        others
    }

    /// Returns whether a folder is the root of the mailbox. The root is merged with the inbox, to
    /// which its permissions do not apply.
    pub(super) fn is_root(&self, folder: &SourceFolder) -> bool {
        self.folders.iter().any(|one| one.path.is_empty() && one.key == folder.key)
    }

    fn mail_folders(&self) -> impl Iterator<Item = &SourceFolder> {
        self.folders.iter().filter(|folder| folder.role.is_mail())
    }
}

impl FileSource {
    /// Leaves the mail of a Kerio store to the IMAP source of the same route.
    #[must_use]
    pub fn with_kerio_route(self, route: Option<KerioRoute>) -> Self {
        Self { route, ..self }
    }

    /// Switches to the public folders of the user's domain. This is done only beside an IMAP
    /// source, for which the account for public folders must borrow the name of a user.
    pub(super) fn select_kerio_public_folders(&mut self) -> bool {
        if self.route.is_none() {
            return false;
        }
        let domain = self.user.find('@').map_or("", |at| &self.user[at..]);
        self.user = format!("{KERIO_PUBLIC_USER}{domain}");
        true
    }

    /// Removes the store's mail folders from the listing if their mail comes over IMAP.
    pub(super) fn leave_mail_to_imap(&self, folders: &mut Vec<SourceFolder>) {
        let Some(route) = &self.route else { return };
        // IMAP does not move or delete the messages that an earlier run has taken from the store.
        // If only some folders were still read, a message that is moved to another would be lost.
        let reads_mail = self.kerio.mail_folders().any(|folder| (self.target.is_imported)(folder));
        route.add_store(self.kerio.folders.iter().map(|folder| StoreFolder {
            path: folder.path.clone(),
            role: folder.role,
            is_imported: reads_mail || !folder.role.is_mail(),
        }));
        if !reads_mail {
            let mail: HashSet<_> = self.kerio.mail_folders().map(|it| &it.key).collect();
            folders.retain(|folder| !mail.contains(&folder.key));
        }
    }

    /// Reads the permissions of other users on a folder.
    pub(super) async fn kerio_acl(
        &self,
        directory: &str,
    ) -> Result<Option<Vec<AclEntry>>, SourceError> {
        let Some(mut entries) = kerio::read_acl(&*self.storage, directory).await? else {
            return Ok(None);
        };
        entries.retain(|entry| !entry.identifier.eq_ignore_ascii_case(&self.user));
        Ok(Some(entries))
    }

    pub(super) async fn kerio_settings(&self) -> Result<Option<MailboxSettings>, SourceError> {
        let Some(path) = &self.kerio.filters else { return Ok(None) };
        let text = match self.storage.read(path, MAX_FILTERS_SIZE).await.map_err(to_source_error) {
            Ok(bytes) => posthouse_text::decode(&bytes, None, &self.user)
                .into_text()
                .map_err(|error| error.to_string()),
            Err(SourceError::FolderUnreadable(reason)) => Err(reason),
            Err(other) => return Err(other),
        };
        let mut settings = MailboxSettings::default();
        match text {
            Ok(script) => {
                let named = self.kerio.mail_folders().filter(|folder| !folder.path.is_empty());
                settings.mail_folders = named.cloned().collect();
                settings.kerio_filters = Some(KerioFilters { script, owner: self.user.clone() });
            }
            Err(reason) => settings.problems.push(ImportProblem::new(
                display_path(path),
                format!("the filters were not migrated: {reason}"),
            )),
        }
        Ok(Some(settings))
    }
}
