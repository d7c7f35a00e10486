//! The retained mailboxes of removed users.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::users::MailboxTransferView;

/// The retained mailbox of a removed user.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RetainedMailboxView {
    /// The ID of the removed user.
    pub id: Uuid,
    /// The address of the removed user. If `removed` is null, the address is inferred from the
    /// messages; if that fails, the field holds the ID.
    pub mail: String,
    /// The name within the domain; empty if it is not known.
    pub name: String,
    /// The full name.
    pub display_name: String,
    /// The domain, if it is known.
    pub domain: Option<Uuid>,
    /// When the user was removed, in milliseconds since the Unix epoch; missing for an orphaned
    /// mailbox, which was found in a store without an account.
    pub removed: Option<u64>,
    /// The number of items; null while the store is not responding.
    pub messages: Option<u64>,
    /// The total size of the items.
    pub bytes: Option<u64>,
    /// Whether a hold prevents the mailbox from being erased or transferred.
    pub held: bool,
    /// Whether the caller may open and dispose of the mailbox. This depends on the role that its
    /// user had.
    #[serde(default)]
    pub changeable: bool,
    /// Whether the account was a shared mailbox, as which it is then restored.
    #[serde(default)]
    pub shared_mailbox: bool,
    /// The transfer in progress, if any.
    pub successor: Option<MailboxTransferView>,
}

/// A page of retained mailboxes, most recently removed first.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RetainedMailboxPage {
    /// The mailboxes on this page.
    pub items: Vec<RetainedMailboxView>,
    /// The total number of retained mailboxes.
    pub total: usize,
}

/// The target of a mailbox transfer.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TransferTargetInput {
    /// The user who receives the mailbox.
    pub mail_to: Uuid,
}
