//! Integration tests that send client requests to the DAV router, backed by a real directory and
//! store.
#![allow(clippy::unwrap_used, unreachable_pub)] // Tests fail by panicking.

mod attacks;
mod encodings;
mod exported_files;
mod outlook;
mod preconditions;
mod properties;
mod proxies;
mod reports;
mod scheduling;
mod sharing;
mod support;
mod syncing;
mod working_hours;
