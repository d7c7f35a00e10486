//! The SMTP server for mail transfer and submission.
//!
//! [`posthouse_smtp_proto`] parses bytes into types, [`session`] is the protocol state machine
//! without I/O, and [`serve()`] performs the network I/O. [`posthouse_mta`] decides about senders,
//! recipients and messages.
#![forbid(unsafe_code)]

mod limits;
mod server;
pub mod session;

pub use limits::{LIMITS, Limit};
pub use server::{SmtpContext, Timeouts, serve};
