//! Tests against a mock of Exchange. Its responses have the structure that Microsoft documents and
//! that published logs of real servers show, with data of our own.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod connection;
mod events;
mod folders;
mod mock;
mod objects;
mod settings;
