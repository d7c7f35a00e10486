//! The kinds of folder that can be browsed and restored.

use posthouse_store::FolderUse;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The type of items in a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SavedFolderKind)]
pub enum FolderKind {
    /// Messages.
    Mail,
    /// Events.
    Calendar,
    /// Tasks.
    Tasks,
    /// Contacts.
    Contacts,
    /// Notes.
    Notes,
}

impl FolderKind {
    /// Returns `None` for folders that are hidden from users, namely recovery folders.
    pub(super) fn from_use(purpose: FolderUse) -> Option<Self> {
        match purpose {
            FolderUse::Calendar => Some(Self::Calendar),
            FolderUse::Tasks => Some(Self::Tasks),
            FolderUse::Contacts => Some(Self::Contacts),
            FolderUse::Notes => Some(Self::Notes),
            other => other.is_mail().then_some(Self::Mail),
        }
    }
}
