//! The Netlogon Remote Protocol (MS-NRPC) as a member of a domain needs it: a controller is asked whether an NTLM response is right.
//!
//! ```text
//! client (which controller, again or not) ── channel (sockets) ── handshake, association (decide) ── messages, pdu, ndr (bytes)
//!                                                                        └── seal (what the session key protects)
//! ```
//!
//! A machine account and its password make a *session key* with one controller; with that, every question and answer is sealed.
#![forbid(unsafe_code)]

mod association;
mod channel;
mod client;
mod crypto;
mod endpoint;
mod error;
#[cfg(test)]
mod fake;
#[doc(hidden)]
pub mod fuzz;
mod handshake;
mod messages;
mod ndr;
pub mod pac;
mod pdu;
mod resting;
mod seal;
#[cfg(test)]
mod tests;

pub use channel::{Account, Controller};
pub use client::{Boxed, Client, Limits, Way};
pub use crypto::Key;
pub use error::Failure;
pub use messages::{Logon, Validation};
