//! Maps Gmail labels to folders and flags. Google Takeout puts all mail in one file, with label
//! names in the language of the account.

use super::status_headers::StatusHeaders;
use crate::{FolderRole, SourceFlags};

/// The system labels in English and German. In other languages they become folders like any other
/// label.
const SYSTEM_LABELS: [(FolderRole, &str, &[&str]); 6] = [
    (FolderRole::Trash, "Trash", &["trash", "bin", "papierkorb"]),
    (FolderRole::Junk, "Junk", &["spam"]),
    (FolderRole::Inbox, "INBOX", &["inbox", "posteingang"]),
    (FolderRole::Sent, "Sent", &["sent", "gesendet"]),
    (FolderRole::Drafts, "Drafts", &["draft", "drafts", "entwurf", "entwürfe"]),
    (FolderRole::Archive, UNLABELLED_FOLDER, &[]),
];
/// The folder for messages without a label.
pub(super) const UNLABELLED_FOLDER: &str = "Archive";
/// Maximum number of folders that one message is copied to.
const MAX_LABELS: usize = 100;

/// Returns the folders of a message, with `/` as the hierarchy separator. Labels that represent
/// flags are applied to `status`.
pub(super) fn folders(status: &mut StatusHeaders) -> Vec<String> {
    let text = status.labels.take().unwrap_or_default();
    let mut is_quoted = false;
    let labels = text.split(|c| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    });
    let mut found: Vec<String> = Vec::new();
    status.flags.system |= SourceFlags::SEEN;
    for label in labels.map(|label| label.trim().trim_matches('"')).take(MAX_LABELS) {
        let lower = label.to_lowercase();
        match lower.as_str() {
            "unread" | "ungelesen" => status.flags.system &= !SourceFlags::SEEN,
            "starred" | "markiert" => status.flags.system |= SourceFlags::FLAGGED,
            "important" | "wichtig" => status.add_keyword("$Important"),
            "" | "opened" | "geöffnet" | "archived" | "archiviert" => {}
            _ if ["category ", "kategorie ", "kategorie: "]
                .iter()
                .any(|word| lower.starts_with(word)) => {}
            _ => match label.strip_prefix("IMAP_") {
                Some(keyword) => status.add_keyword(keyword),
                None => {
                    let system =
                        SYSTEM_LABELS.iter().find(|(.., names)| names.contains(&lower.as_str()));
                    found.push(system.map_or(label, |(_, name, _)| name).to_owned());
                }
            },
        }
    }
    found.sort();
    found.dedup();
    if found.iter().any(|name| role(name) == FolderRole::Drafts) {
        status.flags.system |= SourceFlags::DRAFT;
    }
    // A message in Trash or Spam keeps its labels, but Gmail shows it under none of them.
    match found.iter().find(|name| matches!(role(name), FolderRole::Trash | FolderRole::Junk)) {
        Some(only) => vec![only.clone()],
        None if found.is_empty() => vec![UNLABELLED_FOLDER.to_owned()],
        None => found,
    }
}

/// Returns the role of a folder that [`folders`] returned.
pub(super) fn role(folder: &str) -> FolderRole {
    SYSTEM_LABELS
        .iter()
        .find(|(_, name, _)| *name == folder)
        .map_or(FolderRole::Mail, |(role, ..)| *role)
}
