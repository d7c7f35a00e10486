//! Runs the collector against a mock provider and a real directory, store and queue.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod first_run;
mod provider;
