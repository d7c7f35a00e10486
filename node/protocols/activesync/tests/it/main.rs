//! Tests ActiveSync with a router in the test's process, and with the real mail services.
#![allow(clippy::unwrap_used, unreachable_pub)] // Tests fail by panicking.

mod client_fixes;
mod commands;
mod scheduling;
mod sending;
mod support;
