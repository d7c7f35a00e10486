//! Sharing: folders of any kind, delegates, shared mailboxes and public folders.

mod delegates;
mod folders;
pub(super) mod mailbox_access;
mod mailboxes;
mod shares;
mod subscriptions;

pub(crate) use delegates::*;
pub(crate) use folders::*;
pub(crate) use mailboxes::*;
pub(crate) use shares::*;
pub(crate) use subscriptions::*;
