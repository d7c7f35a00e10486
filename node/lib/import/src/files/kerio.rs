//! Reads a folder of the Kerio Connect store, which consists of files such as `#msgs/0000002a.eml`
//! and an `index.fld` with one line per file. The guide cites the sources for this format.

use std::collections::HashMap;

use posthouse_mime::{Part, Structure};

use crate::{Flags, Role};

pub(super) const MESSAGES: &str = "#msgs";
pub(super) const INDEX: &str = "index.fld";

/// One line of the index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) flags: Flags,
    pub(super) received: Option<i64>,
    role: Role,
}

/// Returns the index records by file number. Lines that cannot be parsed are skipped.
pub(super) fn index(file: &[u8]) -> HashMap<u32, Line> {
    String::from_utf8_lossy(file).split(['\r', '\n']).filter_map(line).collect()
}

fn line(text: &str) -> Option<(u32, Line)> {
    let word = |letter| {
        text.split_ascii_whitespace().find_map(|word: &str| word.strip_prefix::<char>(letter))
    };
    let number = |letter| u32::from_str_radix(word(letter)?, 16).ok();
    // The remaining bit is undocumented. Interpreting it as \Deleted could lose mail.
    let known = Flags::SEEN | Flags::ANSWERED | Flags::FLAGGED | Flags::DRAFT;
    let flags = Flags { system: number('F')?.to_le_bytes()[0] & known, keywords: Vec::new() };
    let class = word('C').unwrap_or_default().to_ascii_lowercase();
    let role = match class.strip_prefix("ipm.").and_then(|class| class.split('.').next()) {
        Some("appointment") => Role::Calendar,
        Some("task") => Role::Tasks,
        Some("contact" | "distlist") => Role::Contacts,
        _ => Role::Mail,
    };
    Some((
        number('U')?,
        Line { flags, received: number('D').filter(|time| *time > 0).map(i64::from), role },
    ))
}

/// Parses the number in the name of a file in [`MESSAGES_DIR`].
pub(super) fn number(stem: &str) -> Option<u32> {
    u32::from_str_radix(stem, 16).ok()
}

/// Returns the role of a folder if it has one of the standard names that every mailbox has.
pub(super) fn usual(path: &[String]) -> Option<Role> {
    let [name] = path else { return None };
    Some(match name.as_str() {
        "INBOX" => Role::Inbox,
        "Sent Items" => Role::Sent,
        "Deleted Items" => Role::Trash,
        "Junk E-mail" => Role::Junk,
        "Drafts" => Role::Drafts,
        "Calendar" => Role::Calendar,
        "Contacts" => Role::Contacts,
        "Tasks" => Role::Tasks,
        _ => return None,
    })
}

/// Returns the role that the majority of the index records indicate.
pub(super) fn role(index: &HashMap<u32, Line>) -> Role {
    let is_most =
        |role: &Role| index.values().filter(|line| line.role == *role).count() * 2 > index.len();
    [Role::Calendar, Role::Tasks, Role::Contacts].into_iter().find(is_most).unwrap_or_default()
}

/// Infers the role from a file's content, for a folder without an index. An invitation counts as
/// mail.
pub(super) fn role_of(message: &[u8]) -> Role {
    let structure = Structure::parse(message);
    let text = inner(&structure.root, message).filter(|_| structure.root.children.is_empty());
    match text.unwrap_or_default() {
        text if text.contains("BEGIN:VCARD") => Role::Contacts,
        text if text.contains("\nMETHOD:") && !text.contains("\nMETHOD:PUBLISH") => Role::Mail,
        text if text.contains("BEGIN:VTODO") => Role::Tasks,
        text if text.contains("BEGIN:VEVENT") => Role::Calendar,
        _ => Role::Mail,
    }
}

/// Returns the event, task or contact that is stored as this message.
pub(super) fn object(message: &[u8]) -> Option<String> {
    inner(&Structure::parse(message).root, message)
}

fn inner(part: &Part, message: &[u8]) -> Option<String> {
    if !part.children.is_empty() {
        return part.children.iter().find_map(|part| inner(part, message));
    }
    let text = part.kind.eq_ignore_ascii_case("text").then(|| part.text(message))?;
    ["BEGIN:VCALENDAR", "BEGIN:VCARD"]
        .iter()
        .any(|begin| text.trim_start().starts_with(begin))
        .then_some(text)
}
