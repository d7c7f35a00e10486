//! Integration tests. They form one binary, so that the crate is linked only once.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod attacks;
mod fetching;
mod guide;
mod mail_rules;
mod scenarios;
mod searching;
mod sharing;
mod support;
