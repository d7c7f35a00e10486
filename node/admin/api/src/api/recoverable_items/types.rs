//! The query parameters for recoverable items and the mailbox audit log, and the conversion of store
//! records to responses. Times are in milliseconds since the Unix epoch.

use posthouse_api_types::{
    FolderContentKind, MailboxAuditAction, MailboxAuditEntryView, OriginalFolderView,
    RecoverableFolderView, RecoveryResultView,
};
use posthouse_store::{
    AuditAction, AuditRecord, FolderUse, OriginalFolder, RecoverableFolder, RecoveryResult,
};
use serde::Deserialize;
use utoipa::IntoParams;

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

pub(super) fn original_folder_view(
    OriginalFolder { name, title, purpose, is_deleted }: OriginalFolder,
) -> OriginalFolderView {
    let kind = match purpose {
        FolderUse::Calendar => FolderContentKind::Calendar,
        FolderUse::Tasks => FolderContentKind::Tasks,
        FolderUse::Notes => FolderContentKind::Notes,
        FolderUse::Contacts => FolderContentKind::Contacts,
        _ => FolderContentKind::Mail,
    };
    OriginalFolderView { name, title, kind, gone: is_deleted }
}

pub(super) fn folder_view(
    RecoverableFolder { from, items, bytes, deleted }: RecoverableFolder,
) -> RecoverableFolderView {
    RecoverableFolderView { folder: original_folder_view(from), items, bytes, deleted: deleted.0 }
}

pub(super) fn result_view(
    RecoveryResult { items, folders, conflicts, more, .. }: RecoveryResult,
) -> RecoveryResultView {
    RecoveryResultView { items, folders, in_the_way: conflicts, more }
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

pub(super) fn audit_entry_view(
    AuditRecord { at, by, action, from, to, message, items }: AuditRecord,
) -> MailboxAuditEntryView {
    let message = message.unwrap_or_default();
    MailboxAuditEntryView {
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
