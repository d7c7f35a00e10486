//! Integration tests. Only `network` opens connections, and only to its own mock on loopback. All
//! other tests use a transport that has no sockets.
#![allow(clippy::unwrap_used, unreachable_pub)] // Tests fail by panicking.

mod addresses;
mod browser;
mod events;
mod network;
mod schedule;
mod subscriptions;
mod support;
