//! Reads a folder of the Kerio Connect store, which consists of files such as `#msgs/0000002a.eml`
//! and an `index.fld` with one line per file. docs/reference/kerio-store.md cites the sources
//! for this format.

use std::collections::HashMap;

use posthouse_mime::{BodyPart, MessageStructure};
use posthouse_remote_storage::{RemoteStorage, StorageErrorKind, join};

use super::{MAX_ACL_SIZE, to_source_error};
use crate::{FolderRole, SourceError, SourceFlags, acl::AclEntry};

pub(super) const MESSAGES_DIR: &str = "#msgs";
pub(super) const INDEX_FILE: &str = "index.fld";
const STATUS_FILE: &str = "status.fld";

/// One line of the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct IndexRecord {
    pub(super) flags: SourceFlags,
    pub(super) received: Option<i64>,
    role: FolderRole,
}

/// Returns the index records by file number. Lines that cannot be parsed are skipped.
pub(super) fn parse_index(file: &[u8]) -> HashMap<u32, IndexRecord> {
    String::from_utf8_lossy(file).split(['\r', '\n']).filter_map(parse_record).collect()
}

fn parse_record(text: &str) -> Option<(u32, IndexRecord)> {
    let word = |letter| {
        text.split_ascii_whitespace().find_map(|word: &str| word.strip_prefix::<char>(letter))
    };
    let number = |letter| u32::from_str_radix(word(letter)?, 16).ok();
    // Only the documented flag bits are imported. The remaining bit is ignored, because
    // interpreting it as \Deleted could lose mail.
    let known =
        SourceFlags::SEEN | SourceFlags::ANSWERED | SourceFlags::FLAGGED | SourceFlags::DRAFT;
    let flags = SourceFlags { system: number('F')?.to_le_bytes()[0] & known, keywords: Vec::new() };
    let class = word('C').unwrap_or_default().to_ascii_lowercase();
    let role = match class.strip_prefix("ipm.").and_then(|class| class.split('.').next()) {
        Some("appointment") => FolderRole::Calendar,
        Some("stickynote") => FolderRole::Notes,
        Some("task") => FolderRole::Tasks,
        Some("contact" | "distlist") => FolderRole::Contacts,
        _ => FolderRole::Mail,
    };
    Some((
        number('U')?,
        IndexRecord { flags, received: number('D').filter(|time| *time > 0).map(i64::from), role },
    ))
}

/// Returns the permissions in a status file, whose lines for them have the form
/// `Aidentifier rights`. Returns `None` if such a line is not understood, because it may restrict
/// the others.
pub(super) fn parse_acl(file: &[u8]) -> Option<Vec<AclEntry>> {
    let entry = |line: &str| {
        let (identifier, rights) = line.trim_end().rsplit_once(' ')?;
        let is_rights = rights.chars().all(|right| "lrswipkxtecda".contains(right));
        is_rights.then(|| AclEntry::new(identifier, rights))
    };
    let text = posthouse_text::decode(file, None, "").text;
    text.split(['\r', '\n']).filter_map(|line| line.strip_prefix('A')).map(entry).collect()
}

/// Reads the permissions of a folder. Returns `None` if it has no status file.
pub(super) async fn read_acl(
    storage: &dyn RemoteStorage,
    directory: &str,
) -> Result<Option<Vec<AclEntry>>, SourceError> {
    let unknown = || {
        SourceError::FolderUnreadable(format!(
            "the folder is shared, but {STATUS_FILE} has an entry in an unknown format"
        ))
    };
    match storage.read(&join(directory, STATUS_FILE), MAX_ACL_SIZE).await {
        Ok(file) => parse_acl(&file).map(Some).ok_or_else(unknown),
        Err(error) if error.kind == StorageErrorKind::NotFound => Ok(None),
        Err(error) => Err(to_source_error(error)),
    }
}

/// Parses the number in the name of a file in [`MESSAGES_DIR`].
pub(super) fn file_number(stem: &str) -> Option<u32> {
    u32::from_str_radix(stem, 16).ok()
}

/// Returns the role of a folder if it has one of the standard names that every mailbox has.
pub(crate) fn standard_role(path: &[String]) -> Option<FolderRole> {
    let [name] = path else { return None };
    Some(match name.as_str() {
        "INBOX" => FolderRole::Inbox,
        "Sent Items" => FolderRole::Sent,
        "Deleted Items" => FolderRole::Trash,
        "Junk E-mail" => FolderRole::Junk,
        "Drafts" => FolderRole::Drafts,
        "Calendar" => FolderRole::Calendar,
        "Contacts" => FolderRole::Contacts,
        "Tasks" => FolderRole::Tasks,
        "Notes" => FolderRole::Notes,
        _ => return None,
    })
}

/// Returns the role that the majority of the index records indicate.
pub(super) fn role(index: &HashMap<u32, IndexRecord>) -> FolderRole {
    let is_majority = |role: &FolderRole| {
        index.values().filter(|record| record.role == *role).count() * 2 > index.len()
    };
    [FolderRole::Calendar, FolderRole::Tasks, FolderRole::Notes, FolderRole::Contacts]
        .into_iter()
        .find(is_majority)
        .unwrap_or_default()
}

/// Infers the role from a file's content, for a folder without an index. An invitation counts as
/// mail.
pub(super) fn role_of_message(message: &[u8]) -> FolderRole {
    let structure = MessageStructure::parse(message);
    let text = find_object(&structure.root, message).filter(|_| structure.root.children.is_empty());
    match text.unwrap_or_default() {
        text if text.contains("BEGIN:VCARD") => FolderRole::Contacts,
        text if text.contains("\nMETHOD:") && !text.contains("\nMETHOD:PUBLISH") => {
            FolderRole::Mail
        }
        text if text.contains("BEGIN:VTODO") => FolderRole::Tasks,
        text if text.contains("BEGIN:VEVENT") => FolderRole::Calendar,
        _ => FolderRole::Mail,
    }
}

/// Returns the event, task or contact that is stored as this message.
pub(super) fn extract_object(message: &[u8]) -> Option<String> {
    find_object(&MessageStructure::parse(message).root, message)
}

fn find_object(part: &BodyPart, message: &[u8]) -> Option<String> {
    if !part.children.is_empty() {
        return part.children.iter().find_map(|part| find_object(part, message));
    }
    let text = part.kind.eq_ignore_ascii_case("text").then(|| part.text(message))?;
    ["BEGIN:VCALENDAR", "BEGIN:VCARD"]
        .iter()
        .any(|begin| text.trim_start().starts_with(begin))
        .then_some(text)
}
