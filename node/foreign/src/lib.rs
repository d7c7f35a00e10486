//! Mail, calendars and people as other servers and their files have them. Knows nothing of ours.
#![forbid(unsafe_code)]

pub mod imap;
mod source;

pub use source::{Entry, Fetched, Flags, Folder, Listing, Problem, Role, Source, Trouble};
