//! Tests the writer against a real directory and store.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod access_update;
mod folders;
mod inheritance;
mod messages;
mod news;
mod private_mail;
mod support;
