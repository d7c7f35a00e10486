//! Shared folders, delegates, shared mailboxes and public folders.

use posthouse_directory::ShareAccess;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::accounts::{AccountInput, AccountView};

/// The level of access to another user's folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AccessLevel {
    /// Can see the free/busy times of a calendar.
    Busy,
    /// Can read the folder. Private events appear only as busy times.
    Read,
    /// Can also change the folder's contents.
    Write,
    /// Can also share and rename the folder.
    Own,
}

impl From<ShareAccess> for AccessLevel {
    fn from(access: ShareAccess) -> Self {
        match access {
            ShareAccess::Busy => Self::Busy,
            ShareAccess::Read => Self::Read,
            ShareAccess::Write => Self::Write,
            ShareAccess::Own => Self::Own,
        }
    }
}

impl From<AccessLevel> for ShareAccess {
    fn from(level: AccessLevel) -> Self {
        match level {
            AccessLevel::Busy => Self::Busy,
            AccessLevel::Read => Self::Read,
            AccessLevel::Write => Self::Write,
            AccessLevel::Own => Self::Own,
        }
    }
}

/// A user, group or room. In a share, it can also stand for all users of one domain or of all
/// domains.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ColleagueView {
    /// The ID of the account or domain; the nil UUID for all domains.
    pub id: Uuid,
    /// The display name.
    pub name: String,
    /// The account's address, or its name if it has no address. It is `@domain` for all users of a
    /// domain, and `anyone` for all users.
    pub mail: String,
}

/// A share of a folder.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ShareView {
    /// The user or group.
    pub who: ColleagueView,
    /// The access level.
    pub access: AccessLevel,
    /// Whether the share is that of the parent folder, with which it changes and ends.
    #[serde(default)]
    pub inherited: bool,
}

/// A share to grant.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShareInput {
    /// The address, name or ID of a user or group in the address book, `@domain` for all users of a
    /// domain, or `anyone`.
    pub who: String,
    /// The access level.
    pub access: AccessLevel,
}

/// A delegate to add or change.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DelegateInput {
    /// Address, name or id of a user or a group.
    pub who: String,
    /// Whether the delegate can see private messages, events, tasks and notes in the shared
    /// folders. If omitted, a new delegate cannot, and an existing one keeps the permission.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub private_items: Option<bool>,
}

/// A mail folder.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailFolderView {
    /// The folder ID.
    pub id: String,
    /// The folder name, with `/` as the hierarchy separator.
    pub name: String,
    /// Number of messages in it.
    pub messages: u32,
    /// The users and groups with whom the folder is shared.
    pub shares: Vec<ShareView>,
    /// Whether a new share of the parent folder also applies to this folder.
    #[serde(default)]
    pub inherits: bool,
}

/// The mail folders of a mailbox, and the rights that apply to the whole mailbox.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailFolderList {
    /// The folders, sorted by name.
    pub items: Vec<MailFolderView>,
    /// The shares that cover the whole mailbox, including calendars and address books. They use the
    /// folder ID 0.
    pub all: Vec<ShareView>,
    /// The owner's delegates, or the members of a shared mailbox.
    #[serde(rename = "deputies")]
    pub delegates: Vec<ColleagueView>,
    /// The IDs of the delegates who can see private items.
    #[serde(default)]
    pub private_item_delegates: Vec<Uuid>,
}

/// The name of a public mail folder.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MailFolderName {
    /// The name, with `/` as the hierarchy separator.
    pub name: String,
}

/// A shared mailbox. To update or remove it, use the user operations with the same ID.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SharedMailboxView {
    #[serde(flatten)]
    pub account: AccountView,
    /// The members that were added locally.
    pub members: Vec<ColleagueView>,
    /// The members that come from the external directory.
    pub members_of_directory: Vec<ColleagueView>,
}

/// A page of shared mailboxes.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SharedMailboxPage {
    /// The shared mailboxes on this page.
    pub items: Vec<SharedMailboxView>,
    /// The total number of shared mailboxes.
    pub total: usize,
}

/// A shared mailbox to create.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SharedMailboxInput {
    #[serde(flatten)]
    pub account: AccountInput,
    /// The users and groups who can open the mailbox and send as it, by address, name or ID.
    #[serde(default)]
    pub members: Vec<String>,
}

/// The public folders of a domain.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PublicFoldersView {
    /// The ID of the account that owns the public folders; null until they are set up. Use this ID
    /// with the `folders` and `calendars` operations of users.
    pub mailbox: Option<Uuid>,
}
