//! Exchange's item model: messages, appointments, contacts, tasks and notes as typed values, and
//! their mapping to MIME, iCalendar and vCard.
//!
//! A client knows only part of an item, so changes are merged: whatever the client did not change
//! keeps its bytes. The crate has no I/O and no clock, and it knows no protocol's encoding.
#![forbid(unsafe_code)]

pub mod appointment;
pub mod availability;
pub mod contact;
pub mod formatted_notes;
pub mod mapi;
pub mod meeting;
pub mod merge;
pub mod message;
pub mod note;
pub mod recurrence;
pub mod task;
pub mod time_zone;
