//! Google Takeout has all mail in one file, and says by labels where it is. Their names are in the language of the account.

use super::marks::Marks;
use crate::{Flags, Role};

/// In English and German. In another language they are labels like any other: folders.
const FOLDERS: [(Role, &str, &[&str]); 6] = [
    (Role::Trash, "Trash", &["trash", "bin", "papierkorb"]),
    (Role::Junk, "Junk", &["spam"]),
    (Role::Inbox, "INBOX", &["inbox", "posteingang"]),
    (Role::Sent, "Sent", &["sent", "gesendet"]),
    (Role::Drafts, "Drafts", &["draft", "drafts", "entwurf", "entwürfe"]),
    (Role::Archive, WITHOUT, &[]),
];
/// The folder of messages without a label.
pub(super) const WITHOUT: &str = "Archive";
/// Most folders that one message is put into.
const MAX_LABELS: usize = 100;

/// The folders of a message, with `/` between levels. Labels that are flags go into `marks`.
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
    // what was deleted keeps its labels, and is shown under none of them
    match found.iter().find(|name| matches!(role(name), Role::Trash | Role::Junk)) {
        Some(only) => vec![only.clone()],
        None if found.is_empty() => vec![WITHOUT.to_owned()],
        None => found,
    }
}

/// Of one of these folders.
pub(super) fn role(folder: &str) -> Role {
    FOLDERS.iter().find(|(_, name, _)| *name == folder).map_or(Role::Mail, |(role, ..)| *role)
}
