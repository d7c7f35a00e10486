//! Sharing: folders of any kind, delegates, shared mailboxes and public folders.

mod deputies;
mod folders;
pub(super) mod home;
mod mailboxes;
mod shares;
mod subscriptions;

pub(crate) use deputies::*;
pub(crate) use folders::*;
pub(crate) use mailboxes::*;
pub(crate) use shares::*;
pub(crate) use subscriptions::*;
