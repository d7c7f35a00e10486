//! Requests as programs send them, answered over a real directory and store.
#![allow(clippy::unwrap_used, unreachable_pub)] // a test fails by panicking

mod attacks;
mod meetings;
mod sharing;
mod support;
mod syncing;
