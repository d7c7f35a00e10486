//! The mail transfer agent. It owns a message from acceptance to its last delivery attempt.
//!
//! Protocols hand messages to [`Mta::accept`], which stores each with a single
//! [`posthouse_store::Request::DeliverTo`] and returns once a quorum has it on disk. [`run_queue`]
//! delivers spooled messages, retries them and sends DSNs. [`tracking`] records every decision.
#![forbid(unsafe_code)]

mod folder_selector;
#[doc(hidden)]
pub mod fuzz;
mod inbound;
mod mailboxes;
pub mod message;
pub mod queue;
mod rate_limit;
mod spool_flags;
pub mod tracking;
mod transaction;

pub use inbound::{
    Accepted, DnsRecord, FILTER_TIMEOUT, MAX_TARGETS, MAX_UNKNOWN_RECIPIENTS, Mta, RecordState,
    SenderKind, mta_sts_id,
};
pub use queue::{
    ConnectionTest, HttpClient, QueueContext, RecipientDescription, SRS_SECRET, SpoolDescription,
    describe, dkim_secret_name, run_queue,
};
pub use transaction::{AuthenticatedUser, Channel, EarlyRejection, Peer, Recipient, Transaction};
