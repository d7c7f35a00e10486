//! Parses DAV requests and serialises responses. This module performs no I/O and reads no clock.
//!
//! A request has a [`DavPath`], [`DavHeaders`] and a body, which is parsed by [`Propfind`],
//! [`Proppatch`], [`Mkcol`], [`Report`] or [`SharingRequest`]. The response is a [`Multistatus`],
//! or the error body from [`RequestError::body`].

mod data;
mod error;
mod filter;
mod headers;
mod multistatus;
pub mod name;
pub mod object_text;
mod path;
mod propfind;
mod proppatch;
mod report;
#[cfg(any(test, feature = "testing"))]
pub(crate) mod samples;
mod share;
mod value;
mod writer;

pub use data::{AddressData, CalendarData, RecurrenceMode};
pub use error::{FailedCondition, RequestError};
pub use filter::parse_utc_time;
pub use headers::{DavHeaders, Depth, Preconditions};
pub use multistatus::{
    CheckedProperty, Multistatus, PropertyResult, principal_search_property_set,
    refused_properties, schedule_response,
};
pub use name::XmlName;
pub use path::{DavPath, Home, HomeKind, INBOX, OUTBOX, PathError, ProxyAccess};
pub use posthouse_net::xml::{Element, MAX_BODY_SIZE, Node};
pub use propfind::Propfind;
pub use proppatch::{CollectionType, Mkcol, PropertyChange, Proppatch};
pub use report::{ExpandedProperty, PropertySearch, QueryTimeZone, Report, RequestedProperties};
pub use share::{ShareAccess, ShareChange, SharingRequest};
pub use value::{Ace, PropertyValue, Sharee, http_date};
pub use writer::XmlWriter;
