//! Divides a Kerio Connect mailbox between two sources. The mail comes over IMAP, and all other
//! folders come from the store. IMAP does not reveal the type of a folder, so the store must be
//! listed first.

use std::{
    collections::{BTreeMap, HashSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use crate::{FolderRole, ImportProblem, ImportTarget, Listing, SourceFolder, files::kerio};

const STORE_UNREADABLE: &str =
    "the folder is not copied until the Kerio store can be read, because it may not contain mail";
const NOT_IN_STORE: &str = "the folder is not copied over IMAP, because it does not contain mail, \
    and the Kerio store does not have it: update the copy of the store";
const NOT_ON_SERVER: &str = "the mail folder is not copied, because it is in the Kerio store but \
    the server does not list it: it may have been renamed or deleted since the store was copied";

/// The link between the IMAP source and the file sources of one user, for one run.
#[derive(Clone, Default)]
pub struct KerioRoute(Arc<Mutex<Option<StoreFolders>>>);

/// The folders of the store, by their paths in lower case.
type StoreFolders = BTreeMap<Vec<String>, StoreFolder>;

/// A folder of the store.
pub(crate) struct StoreFolder {
    pub(crate) path: Vec<String>,
    pub(crate) role: FolderRole,
    /// Whether the file source imports the folder.
    pub(crate) is_imported: bool,
}

/// What the IMAP source leaves out.
#[derive(Default)]
pub(crate) struct LeftOut {
    pub(crate) skipped: Vec<SourceFolder>,
    pub(crate) notes: Vec<ImportProblem>,
}

fn lower_case(path: &[String]) -> Vec<String> {
    path.iter().map(|level| level.to_lowercase()).collect()
}

/// Returns the role of a folder, or else of its nearest ancestor whose role is known.
fn role_in(store: &StoreFolders, path: &[String]) -> FolderRole {
    let key = lower_case(path);
    let known = (1..=key.len()).rev().find_map(|depth| store.get(&key[..depth]));
    // Other programs keep notes as mail in a folder of the same name.
    let standard = || kerio::standard_role(path.get(..1)?).filter(|it| *it != FolderRole::Notes);
    known.map(|folder| folder.role).or_else(standard).unwrap_or_default()
}

impl KerioRoute {
    fn store(&self) -> MutexGuard<'_, Option<StoreFolders>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that a file source has been listed, and has these Kerio folders.
    pub(crate) fn add_store(&self, folders: impl Iterator<Item = StoreFolder>) {
        let folders = folders.filter(|folder| !folder.path.is_empty());
        let by_path = folders.map(|folder| (lower_case(&folder.path), folder));
        self.store().get_or_insert_default().extend(by_path);
    }

    /// Removes the folders without mail from the listing of the IMAP server.
    pub(crate) fn keep_mail(
        &self,
        listing: &mut Listing<SourceFolder>,
        target: &ImportTarget,
    ) -> LeftOut {
        let guard = self.store();
        let Some(store) = guard.as_ref() else {
            keep_known_mail(listing, target);
            return LeftOut::default();
        };
        let listed: HashSet<_> = listing.items.iter().map(|it| lower_case(&it.path)).collect();
        let skipped: Vec<_> =
            listing.items.extract_if(.., |it| !role_in(store, &it.path).is_mail()).collect();
        let note = |path: &[String], reason| ImportProblem::new(path.join("/"), reason);
        let not_in_store = skipped.iter().filter(|it| !store.contains_key(&lower_case(&it.path)));
        let mut notes: Vec<_> = not_in_store.map(|it| note(&it.path, NOT_IN_STORE)).collect();
        let unlisted = store.iter().filter(|(key, it)| !it.is_imported && !listed.contains(*key));
        notes.extend(unlisted.map(|(_, it)| note(&it.path, NOT_ON_SERVER)));
        LeftOut { skipped, notes }
    }
}

/// Postpones the folders whose type cannot be told without the store.
fn keep_known_mail(listing: &mut Listing<SourceFolder>, target: &ImportTarget) {
    let is_mail = |folder: &SourceFolder| match kerio::standard_role(&folder.path) {
        Some(role) => role.is_mail(),
        None => (target.is_imported)(folder),
    };
    let postponed = listing.items.extract_if(.., |folder| !is_mail(folder));
    let problems = postponed.map(|it| ImportProblem::new(it.path.join("/"), STORE_UNREADABLE));
    listing.problems.extend(problems);
}
