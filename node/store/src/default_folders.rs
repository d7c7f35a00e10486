//! The default folders of a mailbox: its mail folders, calendar, task list and address book.

use crate::{FolderUse, ObjectFolder, folder_names::INBOX};

/// The mail folders of a new mailbox. INBOX, the only mandatory one, comes first.
pub(crate) const DEFAULT_MAIL_FOLDERS: [(&str, FolderUse); 6] = [
    (INBOX, FolderUse::Inbox),
    ("Drafts", FolderUse::Drafts),
    ("Sent", FolderUse::Sent),
    ("Trash", FolderUse::Trash),
    ("Junk", FolderUse::Junk),
    ("Archive", FolderUse::Archive),
];

/// The parent of all mail folders in a domain's public folder mailbox. Because of this parent, no
/// public folder is mistaken for that mailbox's INBOX or archive folder.
pub const PUBLIC_FOLDERS: &str = "Public";

/// The special use, the last path segment and the display name of each default folder.
pub const DEFAULT_OBJECT_FOLDERS: &[(FolderUse, &str, &str)] = &[
    (FolderUse::Calendar, "calendar", "Calendar"),
    (FolderUse::Tasks, "tasks", "Tasks"),
    (FolderUse::Contacts, "contacts", "Contacts"),
];

impl ObjectFolder {
    /// Returns whether this is one of the [`DEFAULT_OBJECT_FOLDERS`].
    pub fn is_initial(&self) -> bool {
        DEFAULT_OBJECT_FOLDERS
            .iter()
            .any(|(purpose, slug, _)| *purpose == self.purpose && *slug == self.slug)
    }
}
