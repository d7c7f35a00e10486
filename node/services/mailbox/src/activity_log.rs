//! The activity log of a shared mailbox, in which the members can read each other's actions. This
//! module builds the entries, and [`crate::MailboxWriter`] writes them.

use std::{collections::BTreeMap, fmt};

use posthouse_directory::{Account, Directory};
use posthouse_mime::decode_words;
use posthouse_store::{
    EditResult, Email, EmailEdit, EmailId, EmailLocation, FlagChange, Flags, Folder, FolderUse,
    SharedMailboxAuditEntry,
};

use crate::team::CLOSED;

/// The text that an entry lists for a message without a Subject header field.
const NO_SUBJECT: &str = "(no subject)";
/// The text that logs show instead of the subject of a private message.
pub const PRIVATE_SUBJECT: &str = "(subject withheld)";

/// An action that the activity log records. Reading a message is not recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ActivityLogAction<'a> {
    Answered,
    Forwarded,
    Deleted,
    /// A conversation was assigned to the named member, or to nobody.
    Assigned(Option<&'a str>),
    Closed,
    /// Messages were moved to the named folder of the same mailbox.
    MovedTo(&'a str),
    /// Messages were moved to another mailbox.
    MovedOut,
    FolderRenamed {
        from: &'a str,
        to: &'a str,
    },
    FolderDeleted(&'a str),
    /// A message that another user had scheduled was cancelled.
    SendCancelled,
}

impl fmt::Display for ActivityLogAction<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answered => f.write_str("Answered"),
            Self::Forwarded => f.write_str("Forwarded"),
            Self::Deleted => f.write_str("Deleted"),
            Self::Assigned(Some(name)) => write!(f, "Assigned to {name}"),
            Self::Assigned(None) => f.write_str("Removed the assignment"),
            Self::Closed => f.write_str("Closed"),
            Self::MovedTo(folder) => write!(f, "Moved to {folder}"),
            Self::MovedOut => f.write_str("Moved to another mailbox"),
            Self::FolderRenamed { from, to } => write!(f, "Renamed the folder {from} to {to}"),
            Self::FolderDeleted(name) => write!(f, "Deleted the folder {name}"),
            Self::SendCancelled => f.write_str("Cancelled a scheduled message"),
        }
    }
}

impl ActivityLogAction<'_> {
    /// Returns the actions that a client indicates with this flag change.
    pub(crate) fn for_flag_change(change: FlagChange, flags: &Flags) -> Vec<Self> {
        let all = [Self::Answered, Self::Forwarded, Self::Closed, Self::Deleted].into_iter();
        all.filter(|action| change != FlagChange::Remove && action.is_flagged_in(flags)).collect()
    }

    /// Returns whether `flags` contains the flag that indicates this action.
    pub(crate) fn is_flagged_in(self, flags: &Flags) -> bool {
        let has_keyword = |name| flags.keywords.iter().any(|one| one.eq_ignore_ascii_case(name));
        match self {
            Self::Answered => flags.system & Flags::ANSWERED != 0,
            Self::Deleted => flags.system & Flags::DELETED != 0,
            Self::Forwarded => has_keyword("$Forwarded"),
            Self::Closed => has_keyword(CLOSED),
            _ => false,
        }
    }

    /// Returns a log entry for this action. The caller adds the messages and the acting user.
    pub(crate) fn entry(self) -> SharedMailboxAuditEntry {
        SharedMailboxAuditEntry { what: self.to_string(), ..SharedMailboxAuditEntry::default() }
    }
}

/// Returns whether the mailbox of `owner` has an activity log.
pub(crate) fn is_enabled(owner: &Account) -> bool {
    owner.is_shared_mailbox()
}

/// Returns whether actions on the messages of a folder are recorded. Drafts is omitted, because every
/// save replaces a draft. The `\Draft` flag does not count, since a member could set it unrecorded.
pub(crate) fn covers(owner: &Account, folder: &Folder) -> bool {
    is_enabled(owner) && folder.purpose != FolderUse::Drafts
}

/// Returns the text that an entry lists for a message with this Subject header field.
pub(crate) fn subject(field: Option<&str>) -> String {
    field.map_or_else(|| NO_SUBJECT.to_owned(), |text| decode_words(text).trim().to_owned())
}

/// Adds the name and address of the user who acted to an entry.
pub(crate) fn attribute_to(
    directory: &Directory,
    user: &Account,
    entry: SharedMailboxAuditEntry,
) -> SharedMailboxAuditEntry {
    let name = user.display_name_or_login().to_owned();
    let address = directory.address_of(user).unwrap_or_default();
    SharedMailboxAuditEntry { name, address, ..entry }
}

/// Returns one entry for each action in a batch of edits. `before` holds those of the edited emails
/// that the log [covers], with their MIME structure.
pub(crate) fn entries_for_edits(
    before: &[Email],
    edits: &[(EmailId, EmailEdit)],
    result: &EditResult,
) -> Vec<SharedMailboxAuditEntry> {
    let mut entries = BTreeMap::new();
    for ((id, edit), outcome) in edits.iter().zip(&result.outcomes) {
        let email = before.iter().find(|email| email.id == *id);
        let (Some(email), Ok(location)) = (email, outcome) else { continue };
        let field =
            email.structure.as_ref().and_then(|structure| structure.envelope.subject.as_deref());
        for action in actions_of_edit(&email.flags, edit, *location, result) {
            let entry = entries.entry(action.to_string()).or_insert_with(|| action.entry());
            entry.count += 1;
            if entry.subjects.len() < SharedMailboxAuditEntry::MAX_SUBJECTS {
                entry.subjects.push(subject(field));
            }
        }
    }
    entries.into_values().collect()
}

/// Returns the actions of one successful edit. `location` is `None` if the email was destroyed.
fn actions_of_edit<'a>(
    old_flags: &Flags,
    edit: &EmailEdit,
    location: Option<EmailLocation>,
    result: &'a EditResult,
) -> Vec<ActivityLogAction<'a>> {
    let (EmailEdit::Update { flags: changes, .. }, Some(location)) = (edit, location) else {
        return vec![ActivityLogAction::Deleted];
    };
    let mut actions = Vec::new();
    for (change, flags) in changes {
        for action in ActivityLogAction::for_flag_change(*change, flags) {
            if !action.is_flagged_in(old_flags) && !actions.contains(&action) {
                actions.push(action);
            }
        }
    }
    if location.from != location.folder {
        let target = result.targets.iter().find(|(id, _)| *id == location.folder);
        actions.extend(target.map(|(_, name)| ActivityLogAction::MovedTo(name)));
    }
    actions
}

#[cfg(test)]
mod tests {
    use posthouse_store::FolderId;

    use super::{ActivityLogAction::*, *};

    #[test]
    fn only_new_flags_moves_and_deletions_are_recorded() {
        let system = |system| Flags { system, keywords: Vec::new() };
        let (none, seen, answered) = (system(0), system(Flags::SEEN), system(Flags::ANSWERED));
        let forwarded = Flags { system: 0, keywords: vec!["$forwarded".into()] };
        let targets = vec![(FolderId(1), "INBOX".into()), (FolderId(2), "Done".into())];
        let result = EditResult { old_state: 0, outcomes: Vec::new(), targets };
        let (add, remove) = (FlagChange::Add, FlagChange::Remove);
        for (old, changes, folder, expected) in [
            (&none, vec![(add, &seen)], 1, vec![]),
            (&none, vec![(remove, &answered)], 1, vec![]),
            (&answered, vec![(add, &answered)], 1, vec![]),
            (&none, vec![(FlagChange::Replace, &answered), (add, &answered)], 1, vec![Answered]),
            (&none, vec![(add, &forwarded)], 2, vec![Forwarded, MovedTo("Done")]),
        ] {
            let flags = changes.into_iter().map(|(how, flags)| (how, flags.clone())).collect();
            let edit = EmailEdit::Update { flags, to: None };
            let (from, folder) = (FolderId(1), FolderId(folder));
            let location = EmailLocation { from, folder, uid: 1, flags_changed: true };
            assert_eq!(actions_of_edit(old, &edit, Some(location), &result), expected, "{edit:?}");
        }
        assert_eq!(actions_of_edit(&none, &EmailEdit::Destroy, None, &result), [Deleted]);
    }
}
