//! Presents the folders of a PST or OST file, which `posthouse_pst` reads, as source folders.

use std::{fs::File, path::Path, sync::Arc};

use posthouse_pst::{
    Entry, ItemKind, ItemLocation, MailState, PstError, PstFile, Remark, SpecialUse, TargetUser,
};

use super::read::Items;
use crate::{
    FetchResult, FolderRole, ImportProblem, ImportTarget, Listing, SourceError, SourceFlags,
    SourceFolder, SourceItem, text::to_crlf,
};

pub(super) fn open(copy: &Path) -> Result<PstFile, PstError> {
    PstFile::open(File::open(copy)?)
}

/// Returns the folders in the order of [`PstFile::folders`]. `parent` is the folder into which the
/// file is imported.
pub(super) fn source_folders(pst: &PstFile, file: &str, parent: &[String]) -> Vec<SourceFolder> {
    let top = [if pst.name.trim().is_empty() { "Outlook".to_owned() } else { pst.name.clone() }];
    let describe = |folder: &posthouse_pst::Folder| {
        let (role, kind) = match folder.kind {
            ItemKind::Mail => (mail_role(folder.special_use.filter(|_| parent.is_empty())), "mail"),
            ItemKind::Event => (FolderRole::Calendar, "events"),
            ItemKind::Contact => (FolderRole::Contacts, "contacts"),
            ItemKind::Task => (FolderRole::Tasks, "tasks"),
            ItemKind::Note => (FolderRole::Notes, "notes"),
        };
        let path = if folder.path.is_empty() { &top[..] } else { &folder.path };
        SourceFolder {
            // The name of a folder can contain a slash.
            key: format!("{}{file}:{}:{kind}", SourceFolder::PST_PREFIX, folder.path.join("\0")),
            path: [parent, path].concat(),
            role,
            ..SourceFolder::default()
        }
    };
    pst.folders.iter().map(describe).collect()
}

fn mail_role(special_use: Option<SpecialUse>) -> FolderRole {
    match special_use {
        Some(SpecialUse::Inbox) => FolderRole::Inbox,
        Some(SpecialUse::Sent) => FolderRole::Sent,
        Some(SpecialUse::Trash) => FolderRole::Trash,
        None => FolderRole::Mail,
    }
}

/// Returns whether this migration has imported the file with readpst. Its ledger then knows the
/// items only by hashes of readpst's output, so no other reader can tell which of them are new.
pub(super) fn was_read_with_readpst(pst: &PstFile, file: &str, target: &ImportTarget) -> bool {
    let is_imported = |folder: SourceFolder| (target.is_imported)(&folder);
    if source_folders(pst, file, &[]).into_iter().any(is_imported) {
        return false;
    }
    let paths = pst.folders.iter().flat_map(|folder| readpst_paths(pst, &folder.path));
    let folders = paths.flat_map(|path| {
        [("eml", FolderRole::Mail), ("ics", FolderRole::Calendar), ("vcf", FolderRole::Contacts)]
            .map(|(extension, role)| SourceFolder {
                key: format!("pst:{file}:{path}:{extension}"),
                role,
                ..SourceFolder::default()
            })
    });
    folders.into_iter().any(is_imported)
}

/// Returns the paths under which readpst may have unpacked a folder.
fn readpst_paths(pst: &PstFile, path: &[String]) -> Vec<String> {
    let top = [if pst.name.is_empty() { "file.pst".to_owned() } else { pst.name.clone() }];
    let names = if path.is_empty() { &top[..] } else { path };
    let names: Vec<_> = names.iter().map(|name| name.replace(['/', '\\', ':'], "_")).collect();
    let path = names.join("/");
    // readpst does not know the code page of an ANSI file, and numbers a name that is repeated.
    let bytes = pst.encoding().encode(&path).0;
    let as_latin_1 = bytes.iter().copied().map(char::from).collect();
    vec![as_latin_1, String::from_utf8_lossy(&bytes).into_owned(), format!("{path}1"), path.clone()]
}

/// Converts a remark about a whole file.
pub(super) fn file_problem(file: &str, remark: &Remark) -> ImportProblem {
    ImportProblem::new(format!("{file}: {}", remark.subject), &remark.reason)
}

/// A folder of an open file.
#[derive(Clone)]
pub(super) struct PstFolder {
    pub(super) file: Arc<PstFile>,
    /// The position in [`PstFile::folders`].
    pub(super) index: usize,
    pub(super) user: Arc<TargetUser>,
}

impl PstFolder {
    /// Returns the items, and notes on what their conversion changes.
    pub(super) fn list(&self) -> Result<(Items, Vec<ImportProblem>), SourceError> {
        let listing = self.file.list(&self.file.folders[self.index], &self.user);
        let listing = listing.map_err(|error| SourceError::FolderUnreadable(error.to_string()))?;
        let convert = |remarks: Vec<Remark>| {
            remarks
                .into_iter()
                .map(|remark| ImportProblem::new(remark.subject, remark.reason))
                .collect()
        };
        let item = |Entry { key, version, size, state, location }| {
            let item =
                SourceItem { key, version, size, received: state.received, flags: flags(state) };
            (item, super::read::ItemLocation::Pst(self.clone(), location))
        };
        let items = listing.entries.into_iter().map(item).collect();
        Ok((Listing { items, problems: convert(listing.problems) }, convert(listing.notes)))
    }

    pub(super) fn fetch(&self, location: ItemLocation) -> FetchResult {
        match self.file.read(location, &self.user) {
            Ok(bytes) => FetchResult::Bytes(to_crlf(bytes.into())),
            Err(error) => FetchResult::Unreadable(error.to_string()),
        }
    }
}

fn flags(MailState { flags, is_draft, .. }: MailState) -> SourceFlags {
    let bits = [
        (flags.is_read, SourceFlags::SEEN),
        (flags.is_answered, SourceFlags::ANSWERED),
        (flags.is_flagged, SourceFlags::FLAGGED),
        (is_draft, SourceFlags::DRAFT),
    ];
    let system = bits.into_iter().filter(|(is_set, _)| *is_set).map(|(_, bit)| bit).sum();
    SourceFlags { system, keywords: flags.keywords }
}
