//! The SMTP server and MTA: inbound mail, message submission and delivery from the spool.
//!
//! [`codec`] parses bytes into types, [`session`] is the protocol state machine without I/O,
//! [`serve()`] performs the network I/O, and [`run_queue`] delivers spooled messages. A message is
//! accepted with a single [`posthouse_store::Request::DeliverTo`], and the 250 reply is sent once a
//! quorum has the message on disk.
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
