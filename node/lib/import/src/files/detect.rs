//! Detects the type of directories and files whose names do not reveal it.

use bytes::Bytes;
use posthouse_remote_storage::{RemoteStorage, StorageEntry, StorageEntryKind};

use super::to_source_error;
use crate::{SourceError, dav::multistatus::colour, text::lines};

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

/// Returns whether a file that begins with `head` contains mail.
pub(super) fn looks_like_mail(head: &[u8]) -> bool {
    let is_field = |line: &[u8]| {
        ["received:", "return-path:", "message-id:", "from:"].iter().any(|name| {
            line.get(..name.len()).is_some_and(|own| own.eq_ignore_ascii_case(name.as_bytes()))
        })
    };
    lines(head).take_while(|line| !line.trim_ascii().is_empty()).any(is_field)
}

/// Returns the calendar name and colour that the beginning of an iCalendar file declares.
pub(super) fn calendar_properties(head: &[u8]) -> (Option<String>, Option<String>) {
    let cut =
        head.iter().rposition(|byte| matches!(byte, b'\r' | b'\n')).map_or(head.len(), |at| at + 1);
    // In UTF-16, both bytes of the line ending must be kept.
    let head = &head[..(cut + usize::from(head.get(cut) == Some(&0))).min(head.len())];
    let text = crate::text_file::text(head, "")
        .unwrap_or_default()
        .replace("\r\n ", "")
        .replace("\r\n\t", "");
    let value = |name: &str| {
        let line = text.lines().find(|line| {
            line.split([':', ';']).next().is_some_and(|one| one.eq_ignore_ascii_case(name))
        })?;
        Some(line.split_once(':')?.1.trim()).filter(|value| !value.is_empty())
    };
    let name = value("X-WR-CALNAME")
        .map(|name| name.replace("\\,", ",").replace("\\;", ";").replace("\\\\", "\\"));
    (name, value("X-APPLE-CALENDAR-COLOR").and_then(colour))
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
