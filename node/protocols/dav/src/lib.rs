//! The CalDAV and CardDAV server for calendars, tasks and contacts.
//!
//! [`codec`] parses request bodies, headers and paths, and writes XML responses. [`router`] serves
//! requests from the mailbox store.
#![forbid(unsafe_code)]

pub mod codec;
#[doc(hidden)]
pub mod fuzz;
mod serve;

pub use serve::{Context, Shared, router};
