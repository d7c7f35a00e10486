//! The CalDAV and CardDAV server for calendars, tasks and contacts.
//!
//! [`codec`] parses request bodies, headers and paths, and writes XML responses. [`router`] serves
//! requests from the mailbox store.
#![forbid(unsafe_code)]

pub mod codec;
#[cfg(any(test, feature = "testing"))]
pub mod fuzz;
mod server;

pub use server::{DavContext, DavState, router};
