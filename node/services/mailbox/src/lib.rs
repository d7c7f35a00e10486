//! The mailbox service: decides what a user may do in own, shared and public mail folders, for
//! every protocol that serves mail.
//!
//! A [`MailboxView`] is one mailbox as one user sees it, and makes the decisions about single
//! folders. [`FolderRights`] holds its decisions for all folders, for protocols that address
//! messages by id. [`activity_log`] defines what is recorded about the members of a shared mailbox.
//! [`news`] presents public mail folders as newsgroups, and [`snooze`] returns snoozed messages to
//! the INBOX.
//!
//! The following rules differ between IMAP and JMAP, so each protocol applies its own:
//!
//! | rule | IMAP | JMAP |
//! | --- | --- | --- |
//! | renaming the INBOX | the owner | nobody |
//! | assigning a special use | the owner | anyone who may create the folder, unless it is public |
//! | reading the quota | the owner | anyone with [full access](MailboxView::has_full_access) |
//! | activity log entries for drafts | recorded | not recorded |
#![forbid(unsafe_code)]

pub mod activity_log;
mod error;
mod folder_name;
mod folder_rights;
pub mod news;
pub mod snooze;
#[cfg(test)]
mod tests;
mod view;

pub use error::MailboxError;
pub use folder_name::{ancestors, is_descendant};
pub use folder_rights::FolderRights;
pub use view::MailboxView;
