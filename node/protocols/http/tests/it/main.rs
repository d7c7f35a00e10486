//! Integration tests. They form one binary, so that the crate is linked only once.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access;
mod administration;
mod calendars;
mod cluster;
mod connections;
mod devices;
mod domains_apart;
mod naming;
mod relay;
mod session;
mod sharing;
mod support;
mod webmail;
