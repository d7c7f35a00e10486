//! Tests the rules that the calendar service applies for every protocol.
#![allow(clippy::unwrap_used, unreachable_pub)] // Tests fail by panicking.

mod delegates;
mod folders;
mod objects;
mod renames;
mod support;
