//! The replicated mail store: mailboxes, folders, items, message bodies and the spool, with their
//! state machine and the mailbox API.
//!
//! [`Request`] defines everything that a store does. IMAP, SMTP, JMAP, DAV and the web UI are views
//! over this API. The crate has no knowledge of sockets, protocols or the directory.
#![forbid(unsafe_code)]

mod api;
mod archive;
mod audit_log;
mod bodylog;
mod client;
mod command;
mod compression;
mod default_folders;
mod detached;
pub mod directive;
mod documents;
mod drafts;
mod emails;
mod error;
mod fail_points;
mod flags;
mod folder_names;
mod full_text;
#[doc(hidden)]
pub mod fuzz;
mod machine;
mod missing_bodies;
mod moves;
mod objects;
mod peer;
mod prepare;
mod quarantine;
mod read;
mod recoverable_items;
mod relay_recipient;
mod request;
mod response;
mod rows;
mod schema;
mod shared_mailbox_audit;
mod sort;
mod spam_feedback;
mod special_use;
mod status;
mod store;
mod stored_body;
mod stored_structure;
mod stores;
mod submissions;
mod uids;
mod unicode_names;

#[cfg(test)]
mod tests;

pub use api::*;
pub use archive::*;
pub use audit_log::*;
pub use client::*;
pub use command::proposed_at;
pub use default_folders::{DEFAULT_OBJECT_FOLDERS, PUBLIC_FOLDERS};
pub use detached::DetachedStore;
pub use documents::*;
pub use drafts::EditedDraft;
pub use emails::*;
pub use fail_points::FAIL_POINTS;
pub use full_text::{AttachmentExtractor, AttachmentMatches, FullTextQuery, SearchField};
pub use moves::*;
pub use objects::*;
pub use posthouse_mime::{
    BodyPart, Importance, MailAddress, MailEnvelope, MessageStructure, ObjectKind, ObjectMetadata,
};
pub use quarantine::*;
pub use recoverable_items::*;
pub use relay_recipient::*;
pub use request::*;
pub use response::*;
pub use shared_mailbox_audit::SharedMailboxAuditEntry;
pub use sort::*;
pub use spam_feedback::{FeedbackAction, SpamFeedback};
pub use status::{ReplicaState, StoreTotals};
pub use store::{ScrubReport, Store, StoreOptions};
pub use stores::{FiledMessage, RecoverableItemsError, StoreLocator, Stores};
pub use submissions::*;

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::command::{Command, NewBody};
}
