//! Integration tests. They form one binary, so that the crate is linked only once.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod client;
mod cluster;
mod common;
mod long;
mod store;
