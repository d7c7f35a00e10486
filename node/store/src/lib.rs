//! The replicated mail store: mailboxes, folders, items, message bodies and the spool, with their
//! state machine and the mailbox API.
//!
//! [`Request`] defines everything that a store does. IMAP, SMTP, JMAP, DAV and the web UI are views
//! over this API. The crate has no knowledge of sockets, protocols or the directory.
#![forbid(unsafe_code)]

mod absent;
mod api;
mod archive;
mod arrange;
mod bin;
mod bodylog;
mod command;
mod emails;
mod flags;
#[doc(hidden)]
pub mod fuzz;
mod journal;
mod machine;
mod moves;
mod objects;
mod outcome;
mod peer;
mod prepare;
mod read;
mod request;
mod response;
mod rows;
mod schema;
mod sorted;
mod spelling;
mod store;
mod stores;
mod structures;
mod submissions;
mod trail;
mod uids;
mod uses;
mod usual;
mod words;

#[cfg(test)]
mod tests;

pub use api::*;
pub use archive::*;
pub use arrange::*;
pub use bin::*;
pub use command::proposed_at;
pub use emails::*;
pub use journal::Deed;
pub use moves::*;
pub use objects::*;
pub use posthouse_mime::{Facts, MailAddress, MailEnvelope, ObjectKind, Part, Structure};
pub use request::*;
pub use response::*;
pub use sorted::{Sorted, Way};
pub use store::{Collection, FAIL_POINTS, ReplicaState, Scrub, Store, StoreOptions, Totals};
pub use stores::{Locate, Stores};
pub use submissions::*;
pub use trail::*;
pub use usual::{PUBLIC_FOLDERS, USUAL_FOLDERS};
pub use words::{Field, Words};

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::command::{Command, NewBody};
}
