//! A client for the Netlogon Remote Protocol (MS-NRPC), with which a domain member asks a domain
//! controller to validate an NTLM response.
//!
//! ```text
//! client (failover, retry) ── channel (sockets) ── handshake, association (state) ── messages, pdu, ndr (encoding)
//!                                                             └── seal (signing and encryption)
//! ```
//!
//! The machine account's password establishes a *session key* with one controller. Every later
//! request and response is sealed with that key.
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
