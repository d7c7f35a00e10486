//! CalDAV and CardDAV: calendars, tasks and contacts of phones and mail programs.
//!
//! [`codec`] turns bodies, headers and paths into values, and answers into XML; [`router`] answers over the mailbox store.
#![forbid(unsafe_code)]

pub mod codec;
#[doc(hidden)]
pub mod fuzz;
mod serve;

pub use serve::{Context, Shared, router};
