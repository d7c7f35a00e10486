//! Maps the names of source mail folders to local names. This module performs no I/O.

use std::collections::{HashMap, HashSet};

use posthouse_import::{Folder, Role};
use posthouse_store::FolderUse;

/// The store's limits, reduced to leave room for a numeric suffix.
const MAX_LEVEL: usize = 245;
const MAX_NAME: usize = 1900;
const MAX_LEVELS: usize = 60;

/// The local name of a source folder.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Named {
    pub name: String,
    /// The name had to be changed to be valid.
    pub is_mended: bool,
}

fn told(role: Role) -> Option<FolderUse> {
    Some(match role {
        Role::Inbox => FolderUse::Inbox,
        Role::Sent => FolderUse::Sent,
        Role::Drafts => FolderUse::Drafts,
        Role::Trash => FolderUse::Trash,
        Role::Junk => FolderUse::Junk,
        Role::Archive => FolderUse::Archive,
        _ => return None,
    })
}

/// Returns the special use of each folder. A use that the source assigns to no folder is inferred
/// from the folder names.
pub(crate) fn uses(folders: &[Folder]) -> Vec<Option<FolderUse>> {
    let taken: HashSet<_> = folders.iter().filter_map(|folder| told(folder.role)).collect();
    let by_name = |folder: &Folder| match folder.path.as_slice() {
        [only] if only.eq_ignore_ascii_case("INBOX") => Some(FolderUse::Inbox),
        path => FolderUse::of_name(&path.join("/")).filter(|purpose| !taken.contains(purpose)),
    };
    folders.iter().map(|folder| told(folder.role).or_else(|| by_name(folder))).collect()
}

fn level(name: &str) -> String {
    let name = name.replace(char::is_control, " ").replace('/', "_");
    let name = name.get(..name.floor_char_boundary(MAX_LEVEL)).unwrap_or_default();
    if name.trim().is_empty() { "_".into() } else { name.into() }
}

/// Returns the local name of each folder. `local_names` has the name of the local folder for each
/// special use. Children of a special-use folder are placed under the corresponding local folder.
pub(crate) fn names(folders: &[Folder], ours: &HashMap<FolderUse, String>) -> Vec<Named> {
    let uses = uses(folders);
    let special = folders.iter().zip(&uses);
    let special: HashMap<&[String], &String> = special
        .filter_map(|(folder, purpose)| Some((folder.path.as_slice(), ours.get(&(*purpose)?)?)))
        .collect();
    let named = |folder: &Folder| {
        let path = folder.path.as_slice();
        let mut above = (1..=path.len().min(MAX_LEVELS)).rev();
        let above = above.find_map(|depth| Some((special.get(path.get(..depth)?)?, depth)));
        let rest = path.get(above.map_or(0, |(_, depth)| depth)..).unwrap_or_default();
        let mut name = above.map(|(name, _)| (*name).clone()).unwrap_or_default();
        let mut is_mended = false;
        for (depth, own) in rest.iter().enumerate() {
            let mended = level(own);
            is_mended |= mended != *own;
            if depth == MAX_LEVELS || name.len() + mended.len() > MAX_NAME {
                return Named { name, is_mended: true };
            }
            name = if name.is_empty() { mended } else { format!("{name}/{mended}") };
        }
        match name.is_empty() {
            true => Named { name: "_".into(), is_mended: true },
            false => Named { name, is_mended },
        }
    };
    let mut all: Vec<Named> = folders.iter().map(named).collect();
    // Folders that are distinct in the source must remain distinct.
    let whole = all.iter().filter(|named| !named.is_mended);
    let mut taken: HashMap<String, u32> = whole.map(|named| (named.name.clone(), 1)).collect();
    for named in all.iter_mut().filter(|named| named.is_mended) {
        let count = taken.entry(named.name.clone()).or_default();
        *count += 1;
        if *count > 1 {
            named.name = format!("{} ({count})", named.name);
        }
    }
    all
}
