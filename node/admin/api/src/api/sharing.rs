//! Sharing: folders of any kind, delegates, shared mailboxes and public folders.

mod delegate_access;
mod delegates;
mod folders;
mod group_folders;
pub(super) mod mailbox_access;
pub(super) mod mailboxes;
pub(super) mod shares;
mod subscriptions;
