//! Detects the type of directories and files whose names do not reveal it.

use bytes::Bytes;
use posthouse_remote_storage::{RemoteStorage, StorageEntry, StorageEntryKind};

use super::to_source_error;
use crate::SourceError;

/// The number of bytes in which the properties of a calendar and the header of a table are sought.
const TEXT_HEAD_SIZE: u64 = 64 << 10;

pub(super) fn has_folder(entries: &[StorageEntry], name: &str) -> bool {
    entries.iter().any(|entry| entry.kind == StorageEntryKind::Folder && entry.name == name)
}

/// Returns whether the directory has a subdirectory with one of these names.
pub(super) async fn has_any_subfolder(
    storage: &dyn RemoteStorage,
    path: &str,
    names: &[&str],
) -> Result<bool, SourceError> {
    match storage.list(path).await.map_err(to_source_error) {
        Ok(entries) => Ok(names.iter().any(|name| has_folder(&entries, name))),
        Err(SourceError::FolderUnreadable(_)) => Ok(false),
        Err(other) => Err(other),
    }
}

/// Reads and decodes the complete lines at the beginning of a calendar or contact file.
pub(super) async fn read_text_head(
    storage: &dyn RemoteStorage,
    path: &str,
) -> Result<String, SourceError> {
    let head = storage.read_range(path, 0, TEXT_HEAD_SIZE).await.map_err(to_source_error)?;
    let cut =
        head.iter().rposition(|byte| matches!(byte, b'\r' | b'\n')).map_or(head.len(), |at| at + 1);
    // In UTF-16, both bytes of the line ending must be kept.
    let head = &head[..(cut + usize::from(head.get(cut) == Some(&0))).min(head.len())];
    // A decoding error is reported when the whole file is read.
    Ok(crate::text_file::read(head, None, "").map(|file| file.text).unwrap_or_default())
}

/// Returns whether a CSV file is the export of an address book. An unreadable file counts as one,
/// so that the error is reported when it is fetched.
pub(super) async fn is_address_book(
    storage: &dyn RemoteStorage,
    path: &str,
) -> Result<bool, SourceError> {
    match read_text_head(storage, path).await {
        Err(SourceError::FolderUnreadable(_)) => Ok(true),
        head => Ok(crate::contact_csv::is_address_book(&head?)),
    }
}

pub(super) fn is_maildir(entries: &[StorageEntry]) -> bool {
    let has = |name| has_folder(entries, name);
    has("cur") || (has("new") && has("tmp"))
}

/// Returns whether a top-level directory with this name contains all the mail, and so is not a
/// level of the folder hierarchy.
pub(super) fn is_mail_root(name: &str) -> bool {
    ["maildir", ".maildir", "mail", "local folders"].contains(&name.to_lowercase().as_str())
}

/// Reads the beginning of a file.
pub(super) async fn read_head(
    storage: &dyn RemoteStorage,
    path: &str,
) -> Result<Bytes, SourceError> {
    storage.read_range(path, 0, 4096).await.map_err(to_source_error)
}
