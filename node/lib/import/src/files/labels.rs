//! Maps Gmail labels to folders and flags. Google Takeout puts all mail in one file, with label
//! names in the language of the account.

use super::marks::Marks;
use crate::{Flags, Role};

/// The system labels in English and German. In other languages they become folders like any other
/// label.
const FOLDERS: [(Role, &str, &[&str]); 6] = [
    (Role::Trash, "Trash", &["trash", "bin", "papierkorb"]),
    (Role::Junk, "Junk", &["spam"]),
    (Role::Inbox, "INBOX", &["inbox", "posteingang"]),
    (Role::Sent, "Sent", &["sent", "gesendet"]),
    (Role::Drafts, "Drafts", &["draft", "drafts", "entwurf", "entwürfe"]),
    (Role::Archive, WITHOUT, &[]),
];
/// The folder for messages without a label.
pub(super) const WITHOUT: &str = "Archive";
/// Maximum number of folders that one message is copied to.
const MAX_LABELS: usize = 100;

/// Returns the folders of a message, with `/` as the hierarchy separator. Labels that represent
/// flags are applied to `status`.
pub(super) fn folders(marks: &mut Marks) -> Vec<String> {
    let text = marks.labels.take().unwrap_or_default();
    let mut is_quoted = false;
    let labels = text.split(|c| {
        is_quoted ^= c == '"';
        c == ',' && !is_quoted
    });
    let mut found: Vec<String> = Vec::new();
    marks.flags.system |= Flags::SEEN;
    for label in labels.map(|label| label.trim().trim_matches('"')).take(MAX_LABELS) {
        let lower = label.to_lowercase();
        match lower.as_str() {
            "unread" | "ungelesen" => marks.flags.system &= !Flags::SEEN,
            "starred" | "markiert" => marks.flags.system |= Flags::FLAGGED,
            "important" | "wichtig" => marks.keyword("$Important"),
            "" | "opened" | "geöffnet" | "archived" | "archiviert" => {}
            _ if ["category ", "kategorie ", "kategorie: "]
                .iter()
                .any(|word| lower.starts_with(word)) => {}
            _ => match label.strip_prefix("IMAP_") {
                Some(keyword) => marks.keyword(keyword),
                None => {
                    let usual = FOLDERS.iter().find(|(.., names)| names.contains(&lower.as_str()));
                    found.push(usual.map_or(label, |(_, name, _)| name).to_owned());
                }
            },
        }
    }
    found.sort();
    found.dedup();
    if found.iter().any(|name| role(name) == Role::Drafts) {
        marks.flags.system |= Flags::DRAFT;
    }
    // A message in Trash or Spam keeps its labels, but Gmail shows it under none of them.
    match found.iter().find(|name| matches!(role(name), Role::Trash | Role::Junk)) {
        Some(only) => vec![only.clone()],
        None if found.is_empty() => vec![WITHOUT.to_owned()],
        None => found,
    }
}

/// Returns the role of a folder that [`folders`] returned.
pub(super) fn role(folder: &str) -> Role {
    FOLDERS.iter().find(|(_, name, _)| *name == folder).map_or(Role::Mail, |(role, ..)| *role)
}
