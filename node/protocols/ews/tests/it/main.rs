//! In-process EWS tests against a real directory and store.
#![allow(clippy::unwrap_used, unreachable_pub)] // Tests fail by panicking.

mod availability;
mod birthdays;
mod calendar;
mod client_data;
mod client_requests;
mod find;
mod folders;
mod inbox_rules;
mod item_requests;
mod mapi;
mod moved_meetings;
mod notifications;
mod objects;
mod people;
mod reading;
mod requests;
mod rights;
mod services;
mod support;
mod versions;
mod writing;
