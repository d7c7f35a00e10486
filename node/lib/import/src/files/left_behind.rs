//! Recognises the files of a user that cannot be imported, so that the report can name them.

use posthouse_remote_storage::{RemoteStorage, StorageEntry, StorageEntryKind, display_path, join};

use super::{names, to_source_error};
use crate::{ImportProblem, SourceError};

/// The number of bytes of a rules file in which a rule is sought.
const RULES_HEAD_SIZE: u64 = 64 << 10;
/// The names under which procmail, maildrop and sendmail keep a user's rules and forwarding.
const RULES_FILES: [&str; 3] = [".procmailrc", ".mailfilter", ".forward"];

pub(super) const UNSUPPORTED_TYPE: &str =
    "This file type is not supported. Extract archives, and export mail as mbox, .eml or .pst";

pub(super) fn is_archive(extension: &str) -> bool {
    ["zip", "tgz", "gz", "tar", "7z", "rar"].contains(&extension)
}

/// Returns whether a file can hold a whole mailbox, but in a format that cannot be read.
pub(super) fn is_unsupported_mailbox(entry: &StorageEntry) -> bool {
    let extension = names::extension(&entry.name).1;
    entry.kind == StorageEntryKind::File
        && (["olm", "dbx", "nsf"].contains(&extension.as_str()) || is_archive(&extension))
}

fn is_rules_file(entry: &StorageEntry) -> bool {
    let is_sieve = ["siv", "sieve"].contains(&names::extension(&entry.name).1.as_str());
    entry.kind == StorageEntryKind::File
        && !names::is_apple_double(&entry.name)
        && (is_sieve || RULES_FILES.contains(&entry.name.as_str()))
}

/// Returns whether a script does more than the default delivery.
fn has_rules(script: &str) -> bool {
    let mut lines = script.split(['\r', '\n']).map(str::trim);
    lines.any(|line| {
        let is_require = line.starts_with("require") && line.matches(';').count() <= 1;
        !(line.is_empty() || line.starts_with('#') || is_require || line == "keep;")
    })
}

/// Returns a note for each file of a directory that contains mail rules.
pub(super) async fn rules_notes(
    storage: &dyn RemoteStorage,
    directory: &str,
    entries: &[StorageEntry],
) -> Result<Vec<ImportProblem>, SourceError> {
    let mut notes = Vec::new();
    for entry in entries.iter().filter(|entry| is_rules_file(entry)) {
        let path = join(directory, &entry.name);
        match storage.read_range(&path, 0, RULES_HEAD_SIZE).await.map_err(to_source_error) {
            Ok(head) if !has_rules(&posthouse_text::decode(&head, None, "").text) => {}
            Ok(_) | Err(SourceError::FolderUnreadable(_)) => notes.push(ImportProblem::new(
                display_path(&path),
                "The mail rules in this file were not migrated. Create them again for the user",
            )),
            Err(other) => return Err(other),
        }
    }
    Ok(notes)
}
