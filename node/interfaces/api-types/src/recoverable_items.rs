//! The recoverable items and the audit log of a mailbox. Times are in milliseconds since the Unix
//! epoch.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The kind of items in a folder.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FolderContentKind {
    /// Messages.
    Mail,
    /// Events.
    Calendar,
    /// Tasks.
    Tasks,
    /// Notes.
    Notes,
    /// Contacts.
    Contacts,
}

/// The folder from which an item was deleted.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct OriginalFolderView {
    /// The value to pass as `folder` in a search or a recovery.
    pub name: String,
    /// The display name.
    pub title: String,
    /// The kind of items in the folder.
    pub kind: FolderContentKind,
    /// Whether the folder itself was deleted. It is recreated when an item is recovered.
    pub gone: bool,
}

/// A recoverable item.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RecoverableItemView {
    /// The value to pass in `items` in a recovery.
    pub id: String,
    /// The folder from which the item was deleted.
    pub folder: OriginalFolderView,
    /// Subject of a message, title of an event, name of a contact.
    pub subject: String,
    /// The sender, for a message.
    pub sender: String,
    /// The Message-ID, for a message.
    pub message_id: String,
    /// When the message was received, or the object was last stored.
    pub received: u64,
    /// The size in bytes.
    pub size: u32,
    /// When the item was deleted.
    pub deleted: u64,
    /// The actor who deleted the item: an address, or the name of an automatic task.
    pub deleted_by: String,
    /// When the item expires.
    pub until: u64,
    /// Whether a newer version has replaced the item.
    pub replaced: bool,
}

/// A page of recoverable items, most recently deleted first.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RecoverableItemList {
    /// The items. A search can return a short or empty page and still have more results.
    pub items: Vec<RecoverableItemView>,
    /// The value to pass as `after` if there may be more items.
    pub next: Option<String>,
    /// The retention period in days; 0 if deleted items are not kept.
    pub days: u32,
}

/// The recoverable items of one folder.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RecoverableFolderView {
    /// The folder.
    pub folder: OriginalFolderView,
    /// The number of items.
    pub items: u64,
    /// The total size of the items.
    pub bytes: u64,
    /// When the latest item was deleted.
    pub deleted: u64,
}

/// The folders that have recoverable items, sorted by name.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RecoverableFolderList {
    /// The folders.
    pub items: Vec<RecoverableFolderView>,
    /// The retention period in days; 0 if deleted items are not kept.
    pub days: u32,
}

/// Selects the items that match all given criteria. At least one of `items`, `folder`, `since` and
/// `all` is required.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ItemSelectionInput {
    /// Up to 1000 item IDs. Items that are not recoverable any more are skipped.
    pub items: Option<Vec<String>>,
    /// Selects items from the folder with this name or title, and from its deleted subfolders.
    pub folder: Option<String>,
    /// Selects items deleted at or after this time.
    pub since: Option<u64>,
    /// Selects all items.
    #[serde(default)]
    pub all: bool,
    /// An alternative destination for a recovery. Messages go to the folder with this name, which
    /// is created if necessary. Events and contacts go to the calendar or address book with this
    /// title, if it exists.
    pub to: Option<String>,
}

/// The result of recovering or erasing items.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RecoveryResultView {
    /// The number of items recovered or erased.
    pub items: u64,
    /// Up to 20 of the folders that now contain the items.
    pub folders: Vec<String>,
    /// The number of events or contacts that were not recovered because their folder has another
    /// version. Use `to` to recover them into a different folder.
    pub in_the_way: u64,
    /// Whether items remain. If so, repeat the request.
    pub more: bool,
}

/// An action in the mailbox audit log.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MailboxAuditAction {
    /// A message was moved to another folder.
    Moved,
    /// A message was deleted.
    Deleted,
    /// A draft was deleted because it was superseded or sent.
    Replaced,
    /// A deleted message was recovered.
    Recovered,
    /// A folder was renamed or moved.
    FolderMoved,
    /// A folder, a calendar or an address book was deleted.
    FolderDeleted,
    /// Recoverable items of a folder were erased.
    Erased,
}

/// An entry in the mailbox audit log.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailboxAuditEntryView {
    /// The time of the action.
    pub at: u64,
    /// The actor: an address, or the name of an automatic task.
    pub who: String,
    /// The protocol that was used: `IMAP`, `POP3`, `DAV`, `JMAP` or `API`; empty if the server
    /// itself acted.
    pub protocol: String,
    /// The name by which the client application identified itself, if any.
    pub program: String,
    /// The client's IP address.
    pub address: String,
    /// The action.
    pub action: MailboxAuditAction,
    /// The source folder.
    pub from: String,
    /// The destination folder.
    pub to: Option<String>,
    /// The number of items; 1 for a message.
    pub items: u64,
    /// The subject, for a message.
    pub subject: String,
    /// The sender, for a message.
    pub sender: String,
    /// The Message-ID, for a message.
    pub message_id: String,
}

/// Mailbox audit log entries of the last 30 days, newest first.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct MailboxAuditList {
    /// The entries.
    pub items: Vec<MailboxAuditEntryView>,
    /// The value to pass as `after` if there are more entries.
    pub next: Option<u64>,
}

/// What would be erased for good soon after a change.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ErasurePreview {
    /// The number of messages in the archive.
    pub archived_messages: u64,
    /// The number of recoverable items, including those that only a legal hold has kept.
    pub recoverable_items: u64,
    /// The number of restore points.
    pub restore_points: u64,
    /// Whether there may be more, because something could not be read in time.
    pub incomplete: bool,
}
