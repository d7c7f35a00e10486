//! Assigns floating IP addresses to this machine.
//!
//! Changing the addresses of an interface needs privileges that a node does not have. The node
//! therefore uses an [`AddressClient`] to ask a separate service over a Unix socket. Every address
//! has a short kernel lifetime, so it disappears when the node stops renewing it.

mod client;
mod protocol;

pub use client::{AddressClient, AddressError};
pub use protocol::{Assignment, Probe};

/// The path of the service's socket unless `node.toml` sets `address_socket`.
pub const DEFAULT_SOCKET: &str = "/run/posthouse-address.sock";
