//! Assigns floating IP addresses to this machine.
//!
//! Changing the addresses of an interface needs privileges that a node does not have. The node
//! therefore uses an [`AddressClient`] to ask a separate service over a Unix socket. Every address
//! has a short kernel lifetime, so it disappears when the node stops renewing it.

mod client;
mod frames;
mod interfaces;
mod leases;
mod neighbours;
mod protocol;
mod service;

pub use client::{AddressClient, AddressError};
#[doc(hidden)]
pub use frames::fuzz;
pub use interfaces::own_addresses;
pub use protocol::{Assignment, Probe};
pub use service::serve;

/// The path of the service's socket unless `node.toml` sets `address_socket`.
pub const DEFAULT_SOCKET: &str = "/run/posthouse-address.sock";
