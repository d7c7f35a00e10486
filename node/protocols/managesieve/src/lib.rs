//! The ManageSieve server (RFC 5804), with which clients list, check, store and activate a user's
//! Sieve scripts.
//!
//! [`codec`] parses commands, [`session`] executes them without I/O, and [`serve()`] handles
//! network I/O.
#![forbid(unsafe_code)]

pub mod codec;
mod server;
pub mod session;

pub use server::{ManageSieveContext, serve};
