//! Reads mail, calendars, contacts and accounts from other servers and their files. This crate does
//! not depend on how Posthouse stores them.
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
