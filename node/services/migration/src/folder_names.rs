//! Maps the names of source mail folders to local names. This module performs no I/O.

use std::collections::{HashMap, HashSet};

use posthouse_import::{FolderRole, SourceFolder};
use posthouse_store::FolderUse;

/// The store's limits, reduced to leave room for a numeric suffix.
const MAX_LEVEL_LENGTH: usize = 245;
const MAX_NAME: usize = 1900;
const MAX_LEVELS: usize = 60;

/// The local name of a source folder.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MappedName {
    pub name: String,
    /// The name had to be changed to be valid.
    pub is_adjusted: bool,
}

fn declared_use(role: FolderRole) -> Option<FolderUse> {
    Some(match role {
        FolderRole::Inbox => FolderUse::Inbox,
        FolderRole::Sent => FolderUse::Sent,
        FolderRole::Drafts => FolderUse::Drafts,
        FolderRole::Trash => FolderUse::Trash,
        FolderRole::Junk => FolderUse::Junk,
        FolderRole::Archive => FolderUse::Archive,
        _ => return None,
    })
}

/// Returns the special use, such as Sent or Trash, of each folder. If the source declares no folder
/// for a special use, the folder is inferred from its name.
pub(crate) fn special_uses(folders: &[SourceFolder]) -> Vec<Option<FolderUse>> {
    let taken: HashSet<_> = folders.iter().filter_map(|folder| declared_use(folder.role)).collect();
    let by_name = |folder: &SourceFolder| match folder.path.as_slice() {
        [only] if only.eq_ignore_ascii_case("INBOX") => Some(FolderUse::Inbox),
        path => FolderUse::from_name(&path.join("/")).filter(|purpose| !taken.contains(purpose)),
    };
    folders.iter().map(|folder| declared_use(folder.role).or_else(|| by_name(folder))).collect()
}

/// Returns whether a pattern matches the folder or one of its ancestors. Case is ignored, and `*`
/// matches any text.
pub(crate) fn is_excluded(folder: &SourceFolder, pattern: &str) -> bool {
    let name = format!("{}/", folder.path.join("/")).to_lowercase();
    let pattern = format!("{}/", pattern.trim_end_matches('/')).to_lowercase();
    let mut parts = pattern.split('*');
    let rest = name.strip_prefix(parts.next().unwrap_or_default());
    rest.and_then(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)))
        .is_some()
}

fn sanitize_level(name: &str) -> String {
    let name = name.replace(char::is_control, " ").replace('/', "_");
    let name = name.get(..name.floor_char_boundary(MAX_LEVEL_LENGTH)).unwrap_or_default();
    if name.trim().is_empty() { "_".into() } else { name.into() }
}

/// Returns the local name of each folder. `local_names` has the name of the local folder for each
/// special use. Children of a special-use folder are placed under the corresponding local folder.
pub(crate) fn map_names(
    folders: &[SourceFolder],
    local_names: &HashMap<FolderUse, String>,
) -> Vec<MappedName> {
    let purposes = special_uses(folders);
    let special = folders.iter().zip(&purposes);
    let special: HashMap<&[String], &String> = special
        .filter_map(|(folder, purpose)| {
            Some((folder.path.as_slice(), local_names.get(&(*purpose)?)?))
        })
        .collect();
    let mapped = |folder: &SourceFolder| {
        let path = folder.path.as_slice();
        let mut ancestor = (1..=path.len().min(MAX_LEVELS)).rev();
        let ancestor = ancestor.find_map(|depth| Some((special.get(path.get(..depth)?)?, depth)));
        let rest = path.get(ancestor.map_or(0, |(_, depth)| depth)..).unwrap_or_default();
        let mut name = ancestor.map(|(name, _)| (*name).clone()).unwrap_or_default();
        let mut is_adjusted = false;
        for (depth, original) in rest.iter().enumerate() {
            let adjusted = sanitize_level(original);
            is_adjusted |= adjusted != *original;
            if depth == MAX_LEVELS || name.len() + adjusted.len() > MAX_NAME {
                return MappedName { name, is_adjusted: true };
            }
            name = if name.is_empty() { adjusted } else { format!("{name}/{adjusted}") };
        }
        match name.is_empty() {
            true => MappedName { name: "_".into(), is_adjusted: true },
            false => MappedName { name, is_adjusted },
        }
    };
    let mut all: Vec<MappedName> = folders.iter().map(mapped).collect();
    // Adjusted names can collide. A numeric suffix keeps folders distinct that are distinct in the
    // source.
    let unchanged = all.iter().filter(|mapped| !mapped.is_adjusted);
    let mut taken: HashMap<String, u32> =
        unchanged.map(|mapped| (mapped.name.clone(), 1)).collect();
    for mapped in all.iter_mut().filter(|mapped| mapped.is_adjusted) {
        let count = taken.entry(mapped.name.clone()).or_default();
        *count += 1;
        if *count > 1 {
            mapped.name = format!("{} ({count})", mapped.name);
        }
    }
    all
}
