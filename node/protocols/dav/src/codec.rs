//! Parses DAV requests and serialises responses. This module performs no I/O and reads no clock.
//!
//! A request has a [`DavPath`], [`DavHeaders`] and a body, which is parsed by [`Propfind`],
//! [`Proppatch`], [`Mkcol`], [`Report`] or [`SharingRequest`]. The response is a [`Multistatus`],
//! or the error body from [`RequestError::body`].

mod conditions;
mod data;
mod error;
mod filter;
mod multistatus;
pub mod name;
mod path;
mod propfind;
mod proppatch;
mod report;
pub(crate) mod samples;
mod share;
mod value;
mod writer;
mod xml;

pub use conditions::{Conditions, Depth, Headers};
pub use data::{CalendarData, CardData, Dates};
pub use error::{Condition, Refused};
pub use filter::moment;
pub use multistatus::{Answer, Multistatus, schedule_response, search_properties};
pub use name::Name;
pub use path::{BadPath, Home, INBOX, OUTBOX, Path, Shelf};
pub use propfind::Propfind;
pub use proppatch::{Change, Making, Mkcol, Proppatch};
pub use report::{Expanded, Report, Search, Wanted, Zone};
pub use share::{Access, Invite, Posted};
pub use value::{Ace, Sharee, Value, http_date};
pub use writer::Writer;
pub use xml::{Element, MAX_BODY, Node};
