//! The mailbox service: decides what a user may do in own, shared and public mail folders, and makes
//! the changes, for every protocol, Sieve and the admin API.
//!
//! A [`MailboxView`] is one mailbox as one user sees it, and makes the decisions about single
//! folders. [`FolderRights`] holds its decisions for all folders, for protocols that address
//! messages by id. A [`MailboxWriter`] changes folders and messages with the rights of a view, and
//! maintains shares, subscriptions, mail rules and the activity log of a shared mailbox. Decision 47
//! lists its rules. An [`AccessUpdate`] changes the shares and the delegation of one grantee,
//! and [`DelegateAccess`] builds one for the default folders.
//!
//! [`news`] presents public mail folders as newsgroups, and [`snooze`] returns snoozed messages to
//! the INBOX. The [`FolderCache`] lists the folders of a shared mailbox whose store is unreachable.
//! [`team`] makes a shared mailbox a team inbox.
#![forbid(unsafe_code)]

mod access_update;
mod activity_log;
mod backend;
mod delegate_access;
mod error;
mod folder_cache;
mod folder_name;
mod folder_order;
mod folder_rights;
mod inheritance;
mod labels;
mod management;
pub mod news;
mod private_mail;
mod rule_authors;
mod scheduled;
mod shared_store;
pub mod snooze;
pub mod team;
#[cfg(test)]
mod tests;
mod unsent_reply;
mod view;
mod writer;

pub use access_update::{AccessError, AccessUpdate};
pub use activity_log::PRIVATE_SUBJECT;
pub use backend::MailboxBackend;
pub use delegate_access::{DelegateAccess, DelegateChange};
pub use error::MailboxError;
pub use folder_cache::{FolderCache, FolderList};
pub use folder_name::{ancestors, is_descendant};
pub use folder_order::{FolderOrder, FolderPosition};
pub use folder_rights::FolderRights;
pub use inheritance::{ReducedShare, ShareInheritance};
pub use management::RuleError;
pub use private_mail::hides_private_mail;
pub use rule_authors::{MailboxRules, RuleAuthor};
pub use scheduled::{ScheduledMessage, ScheduledMessages, SentCopy};
pub use shared_store::shared_store;
pub use unsent_reply::UnsentReply;
pub use view::MailboxView;
pub use writer::{CreatedFolder, Destination, FlagUpdate, MailboxWriter, NewFolder, Subscriptions};
