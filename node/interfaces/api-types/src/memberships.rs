//! The groups of a user, and the other mailboxes that the user can open.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{AccessLevel, AdminRole};

/// A group that contains a user.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UserGroupView {
    pub id: Uuid,
    /// The display name, or else the name.
    pub name: String,
    /// The primary address; may be empty.
    pub mail: String,
    /// Whether the user is a member only through another group.
    pub nested: bool,
    /// The administrative rights that the group confers.
    pub rights: AdminRole,
}

/// Another mailbox in which a user has rights, directly or through a group.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailboxRightsView {
    /// The owner.
    pub id: Uuid,
    /// The display name, or else the name.
    pub name: String,
    /// The primary address; may be empty.
    pub mail: String,
    /// Whether the user has access to at least one folder.
    pub can_open: bool,
    /// The access to all folders, or null if no share covers all of them.
    pub all_folders: Option<AccessLevel>,
    /// Whether the user is a delegate, a member of the shared mailbox or a manager of the room.
    pub acts_for: bool,
}

/// A user's groups and rights in other mailboxes, as far as the caller can see them.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Memberships {
    pub groups: Vec<UserGroupView>,
    pub mailboxes: Vec<MailboxRightsView>,
}
