//! The XML types of Exchange Web Services, and their translation to the item model.
//!
//! The EWS server reads its clients' requests with this crate, and a migration reads the responses
//! of Exchange. The crate has no I/O.
#![forbid(unsafe_code)]

pub mod attachment;
pub mod calendar;
pub mod common;
pub mod contact;
pub mod dates;
pub mod edit;
mod error;
pub mod permissions;
pub mod recurrence;
pub mod rules;
pub mod task;
pub mod time_zones;
pub mod times;
pub mod xml;

pub use error::ParseError;
