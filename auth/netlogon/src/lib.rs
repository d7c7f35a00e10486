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
mod backoff;
mod channel;
mod client;
mod computer_account;
mod crypto;
mod endpoint_mapper;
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
mod seal;
#[cfg(test)]
mod tests;

pub use channel::DomainController;
pub use client::{BoxFuture, ChannelConfig, LogonDeadlines, NetlogonClient};
pub use computer_account::ComputerAccount;
pub use crypto::Key;
pub use error::LogonError;
pub use messages::{NetworkLogon, ValidationInfo};
