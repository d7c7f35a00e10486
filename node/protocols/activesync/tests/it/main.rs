//! Tests ActiveSync with a router in the test's process, and with the real mail services.
#![allow(clippy::unwrap_used, unreachable_pub)] // Tests fail by panicking.

mod android;
mod client_fixes;
mod commands;
mod conversations;
mod deleted_flag;
mod follow_up;
mod invitations;
mod scheduling;
mod sending;
mod support;
