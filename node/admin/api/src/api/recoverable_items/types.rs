//! Request and response types for recoverable items and the mailbox audit log. Times are in
//! milliseconds since the Unix epoch.

use posthouse_store::{
    AuditAction, AuditRecord, FolderUse, OriginalFolder, RecoverableFolder, RecoveryResult,
};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

const fn default_limit() -> u32 {
    100
}

/// The recoverable items to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RecoverableItemQuery {
    /// Matches the subject, sender or Message-ID of a message, or the text of an event or contact,
    /// ignoring case.
    #[serde(default)]
    pub(super) search: String,
    /// Matches items from the folder with this name or title, and from its deleted subfolders.
    pub(super) folder: Option<String>,
    /// Matches items deleted at or after this time.
    pub(super) since: Option<u64>,
    /// Includes superseded drafts, and events or contacts that are now in another folder.
    #[serde(default)]
    pub(super) replaced: bool,
    /// The `next` value of the previous page.
    pub(super) after: Option<String>,
    /// The maximum number of items, up to 1000.
    #[serde(default = "default_limit")]
    pub(super) limit: u32,
}

/// The kind of items in a folder.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = BinKind)]
pub(crate) enum FolderContentKind {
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
#[derive(Serialize, ToSchema)]
#[schema(as = BinOrigin)]
pub(crate) struct OriginalFolderView {
    /// The value to pass as `folder` in a search or a recovery.
    name: String,
    /// The display name.
    title: String,
    /// The kind of items in the folder.
    kind: FolderContentKind,
    /// Whether the folder itself was deleted. It is recreated when an item is recovered.
    gone: bool,
}

impl From<OriginalFolder> for OriginalFolderView {
    fn from(OriginalFolder { name, title, purpose, is_deleted }: OriginalFolder) -> Self {
        let kind = match purpose {
            FolderUse::Calendar => FolderContentKind::Calendar,
            FolderUse::Tasks => FolderContentKind::Tasks,
            FolderUse::Notes => FolderContentKind::Notes,
            FolderUse::Contacts => FolderContentKind::Contacts,
            _ => FolderContentKind::Mail,
        };
        Self { name, title, kind, gone: is_deleted }
    }
}

/// A recoverable item.
#[derive(Serialize, ToSchema)]
#[schema(as = BinItem)]
pub(crate) struct RecoverableItemView {
    /// The value to pass in `items` in a recovery.
    pub(super) id: String,
    /// The folder from which the item was deleted.
    pub(super) folder: OriginalFolderView,
    /// Subject of a message, title of an event, name of a contact.
    pub(super) subject: String,
    /// The sender, for a message.
    pub(super) sender: String,
    /// The Message-ID, for a message.
    pub(super) message_id: String,
    /// When the message was received, or the object was last stored.
    pub(super) received: u64,
    /// The size in bytes.
    pub(super) size: u32,
    /// When the item was deleted.
    pub(super) deleted: u64,
    /// The actor who deleted the item: an address, or the name of an automatic task.
    pub(super) deleted_by: String,
    /// When the item expires.
    pub(super) until: u64,
    /// Whether a newer version has replaced the item.
    pub(super) replaced: bool,
}

/// A page of recoverable items, most recently deleted first.
#[derive(Serialize, ToSchema)]
#[schema(as = BinItemList)]
pub(crate) struct RecoverableItemList {
    /// The items. A search can return a short or empty page and still have more results.
    pub(super) items: Vec<RecoverableItemView>,
    /// The value to pass as `after` if there may be more items.
    pub(super) next: Option<String>,
    /// The retention period in days; 0 if deleted items are not kept.
    pub(super) days: u32,
}

/// The recoverable items of one folder.
#[derive(Serialize, ToSchema)]
#[schema(as = BinFolderView)]
pub(crate) struct RecoverableFolderView {
    /// The folder.
    folder: OriginalFolderView,
    /// The number of items.
    items: u64,
    /// The total size of the items.
    bytes: u64,
    /// When the latest item was deleted.
    deleted: u64,
}

impl From<RecoverableFolder> for RecoverableFolderView {
    fn from(RecoverableFolder { from, items, bytes, deleted }: RecoverableFolder) -> Self {
        Self { folder: from.into(), items, bytes, deleted: deleted.0 }
    }
}

/// The folders that have recoverable items, sorted by name.
#[derive(Serialize, ToSchema)]
#[schema(as = BinFolderList)]
pub(crate) struct RecoverableFolderList {
    /// The folders.
    pub(super) items: Vec<RecoverableFolderView>,
    /// The retention period in days; 0 if deleted items are not kept.
    pub(super) days: u32,
}

/// Selects the items that match all given criteria. At least one of `items`, `folder`, `since` and
/// `all` is required.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = BinChoice)]
pub(crate) struct ItemSelectionInput {
    /// Up to 1000 item IDs. Items that are not recoverable any more are skipped.
    pub(super) items: Option<Vec<String>>,
    /// Selects items from the folder with this name or title, and from its deleted subfolders.
    pub(super) folder: Option<String>,
    /// Selects items deleted at or after this time.
    pub(super) since: Option<u64>,
    /// Selects all items.
    #[serde(default)]
    pub(super) all: bool,
    /// An alternative destination for a recovery. Messages go to the folder with this name, which
    /// is created if necessary. Events and contacts go to the calendar or address book with this
    /// title, if it exists.
    pub(super) to: Option<String>,
}

/// The result of recovering or erasing items.
#[derive(Serialize, ToSchema)]
#[schema(as = BinOutcome)]
pub(crate) struct RecoveryResultView {
    /// The number of items recovered or erased.
    items: u64,
    /// Up to 20 of the folders that now contain the items.
    folders: Vec<String>,
    /// The number of events or contacts that were not recovered because their folder has another
    /// version. Use `to` to recover them into a different folder.
    in_the_way: u64,
    /// Whether items remain. If so, repeat the request.
    more: bool,
}

impl From<RecoveryResult> for RecoveryResultView {
    fn from(RecoveryResult { items, folders, conflicts, more, .. }: RecoveryResult) -> Self {
        Self { items, folders, in_the_way: conflicts, more }
    }
}

/// The mailbox audit log entries to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct MailboxAuditParams {
    /// Matches the subject, sender, Message-ID, folders, actor or client, ignoring case.
    #[serde(default)]
    pub(super) search: String,
    /// Matches entries at or after this time.
    pub(super) since: Option<u64>,
    /// The `next` value of the previous page.
    pub(super) after: Option<u64>,
    /// The maximum number of entries, up to 1000.
    #[serde(default = "default_limit")]
    pub(super) limit: u32,
}

/// An action in the mailbox audit log.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = TrailAction)]
pub(crate) enum MailboxAuditAction {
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
#[derive(Serialize, ToSchema)]
#[schema(as = TrailLine)]
pub(crate) struct MailboxAuditEntryView {
    /// The time of the action.
    at: u64,
    /// The actor: an address, or the name of an automatic task.
    who: String,
    /// `IMAP`, `POP3`, `DAV`, `JMAP` or `API`; empty for the server.
    protocol: String,
    /// The name that the client reported, if any.
    program: String,
    /// The client's IP address.
    address: String,
    /// The action.
    action: MailboxAuditAction,
    /// The source folder.
    from: String,
    /// The destination folder.
    to: Option<String>,
    /// The number of items; 1 for a message.
    items: u64,
    /// The subject, for a message.
    subject: String,
    /// The sender, for a message.
    sender: String,
    /// The Message-ID, for a message.
    message_id: String,
}

impl From<AuditRecord> for MailboxAuditEntryView {
    fn from(AuditRecord { at, by, action, from, to, message, items }: AuditRecord) -> Self {
        let message = message.unwrap_or_default();
        Self {
            at: at.0,
            who: by.name,
            protocol: by.protocol,
            program: by.user_agent,
            address: by.address,
            action: match action {
                AuditAction::Moved => MailboxAuditAction::Moved,
                AuditAction::Deleted => MailboxAuditAction::Deleted,
                AuditAction::Replaced => MailboxAuditAction::Replaced,
                AuditAction::Recovered => MailboxAuditAction::Recovered,
                AuditAction::FolderMoved => MailboxAuditAction::FolderMoved,
                AuditAction::FolderDeleted => MailboxAuditAction::FolderDeleted,
                AuditAction::Purged => MailboxAuditAction::Erased,
            },
            from,
            to,
            items,
            subject: message.subject,
            sender: message.sender,
            message_id: message.message_id,
        }
    }
}

/// Mailbox audit log entries of the last 30 days, newest first.
#[derive(Serialize, ToSchema)]
#[schema(as = TrailList)]
pub(crate) struct MailboxAuditList {
    /// The entries.
    pub(super) items: Vec<MailboxAuditEntryView>,
    /// The value to pass as `after` if there are more entries.
    pub(super) next: Option<u64>,
}
