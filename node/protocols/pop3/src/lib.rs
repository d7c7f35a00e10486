//! The POP3 server (RFC 1939) with capabilities (RFC 2449), STLS (RFC 2595) and SASL (RFC 5034). It
//! gives access to the INBOX.
//!
//! [`codec`] parses commands and encodes messages, [`session`] executes commands, and [`server`]
//! handles network I/O.
#![forbid(unsafe_code)]

pub mod capability;
pub mod codec;
pub mod server;
pub mod session;

pub use server::{Pop3Context, Pop3Services, serve};
