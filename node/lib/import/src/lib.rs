//! Reads mail, calendars, contacts and accounts from other servers and their files. This crate does
//! not depend on how Posthouse stores them.
#![forbid(unsafe_code)]

pub mod accounts;
pub mod acl;
pub mod calendar_head;
pub mod contact_csv;
pub mod csv;
pub mod dav;
pub mod files;
#[doc(hidden)]
pub mod fuzz;
pub mod imap;
mod kerio_route;
mod message;
pub mod settings;
mod source;
pub mod spreadsheet;
mod target;
mod text;
pub mod text_file;
mod xml;

pub use kerio_route::KerioRoute;
pub use message::arrival_time;
pub use source::{
    FetchResult, FolderRole, ImportProblem, ImportSource, Listing, SourceError, SourceFlags,
    SourceFolder, SourceItem,
};
pub use target::{AddressResolver, ImportTarget, ResolverLoader};
