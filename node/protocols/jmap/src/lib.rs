//! JMAP server (RFC 8620): mail, calendars and contacts for the web UI and other clients.
//!
//! [`codec`] parses requests and defines the structures that all methods share. [`router`] serves
//! requests from the mailbox store. The methods are registered in three groups: `mail`, `sending`
//! and `groupware`.
#![forbid(unsafe_code)]

pub mod codec;
mod endpoints;
mod groupware;
mod mail;
mod sending;
mod server;
mod team;

pub use endpoints::{method_names, router, run_push};
#[doc(hidden)]
pub use mail::fuzz as fuzz_message;
pub use server::{ClientIp, JmapContext, JmapSharedState, RemoteImageClient};

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::sending::sieve::ScriptDocument as SieveScript;
}
