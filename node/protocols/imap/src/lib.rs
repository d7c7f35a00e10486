//! The IMAP4rev2 and IMAP4rev1 server (RFC 9051, RFC 3501), built on the mailbox API.
//!
//! [`codec`] parses commands and encodes responses, [`session`] executes commands, and [`server`]
//! handles network I/O.
#![forbid(unsafe_code)]

pub mod capability;
pub mod codec;
pub mod server;
pub mod session;

pub use server::{ImapContext, ImapServices, serve};
