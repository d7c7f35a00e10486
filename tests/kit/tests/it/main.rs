//! Tests of the test kit.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod settle;
mod wait;
