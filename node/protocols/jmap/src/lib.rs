//! JMAP (RFC 8620): mail, calendars and contacts for our own pages and for other programs.
//!
//! [`codec`] reads requests and knows the forms that all methods share; [`router`] answers over the mailbox store. Each area is a table of
//! methods: `mail`, `sending` and `groupware`.
#![forbid(unsafe_code)]

pub mod codec;
mod groupware;
mod mail;
mod sending;
mod serve;

pub use mail::Web;
#[doc(hidden)]
pub use mail::fuzz as fuzz_message;
pub use serve::{Client, Context, Shared, methods, router};

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::sending::sieve::Kept as SieveScript;
}
