//! SMTP: receiving from strangers, submission by users, and sending from the spool.
//!
//! [`codec`] turns bytes into types, [`session`] decides without IO, [`serve()`] moves the bytes; [`run_sender`] empties
//! the spool. Acceptance is one [`posthouse_store::Request::Deliver`]: the 250 leaves when a majority has the message on disk.
#![forbid(unsafe_code)]

pub mod codec;
#[doc(hidden)]
pub mod fuzz;
pub mod history;
mod limits;
pub mod message;
mod outside;
mod sender;
mod serve;
pub mod session;

pub use limits::{LIMITS, Limit};
pub use sender::{
    RecipientDescription, Resolver, SRS_SECRET, SenderContext, SpoolDescription, Web, describe,
    run_sender, secret_name,
};
pub use serve::{Context, DnsRecord, RecordState, Rehearsal, Timeouts, serve, sts_id};
