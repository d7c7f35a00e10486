//! The default calendar, task list and address book that every user has.

use crate::FolderUse;

/// The parent of all mail folders in a domain's public folder mailbox. It prevents any of them from
/// being treated as that mailbox's INBOX or archive.
pub const PUBLIC_FOLDERS: &str = "Public";

/// The special use, the last path segment and the display name of each default folder.
pub const DEFAULT_OBJECT_FOLDERS: &[(FolderUse, &str, &str)] = &[
    (FolderUse::Calendar, "calendar", "Calendar"),
    (FolderUse::Tasks, "tasks", "Tasks"),
    (FolderUse::Contacts, "contacts", "Contacts"),
];
