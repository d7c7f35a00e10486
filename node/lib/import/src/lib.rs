//! Mail, calendars and people as other servers and their files have them. Knows nothing of ours.
#![forbid(unsafe_code)]

pub mod charset;
pub mod dav;
pub mod files;
#[doc(hidden)]
pub mod fuzz;
pub mod imap;
pub mod people;
pub mod saved;
mod source;
pub mod spreadsheet;
mod text;
mod xml;

pub use source::{Entry, Fetched, Flags, Folder, Listing, Problem, Role, Source, Trouble};
