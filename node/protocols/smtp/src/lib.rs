//! The SMTP server and MTA: inbound mail, message submission and delivery from the spool.
//!
//! [`codec`] parses bytes into types, [`session`] is the protocol state machine without I/O,
//! [`serve()`] performs the network I/O, and [`run_queue`] delivers spooled messages. A message is
//! accepted with a single [`posthouse_store::Request::DeliverTo`], and the 250 reply is sent once a
//! quorum has the message on disk.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod fuzz;
mod limits;
pub mod message;
mod queue;
mod rate_limit;
mod server;
pub mod session;
pub mod tracking;

pub use limits::{LIMITS, Limit};
pub use queue::{
    HttpClient, QueueContext, RecipientDescription, Resolver, SRS_SECRET, SpoolDescription,
    describe, dkim_secret_name, run_queue,
};
pub use server::{
    ConnectionTest, DnsRecord, RecordState, SmtpContext, Timeouts, mta_sts_id, serve,
};
