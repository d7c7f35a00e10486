//! Code that the node shares with the other processes on its machine: the command line and the
//! appliance.
//!
//! It covers the data directory ([`DataDirectory`]) with `node.toml` ([`NodeConfig`]), the client
//! for the local node's API ([`client`]), communication between the node and the appliance
//! ([`notice`], [`update_protocol`]), and outbound HTTP requests ([`web_client`], [`fetch`]).
#![forbid(unsafe_code)]

mod addresses;
pub mod client;
mod config;
mod disk;
pub mod fetch;
mod files;
pub mod format;
mod layout;
pub mod notice;
pub mod ports;
pub mod remote;
mod time_sync;
pub mod tls;
pub mod update_protocol;
mod versions;
pub mod web_client;

pub use addresses::{addresses, url};
pub use config::{NodeConfig, Port, PortProfile};
pub use disk::nearly_full;
pub use files::{MAX_UNTRUSTED_BYTES, erase, read_untrusted, write_file};
pub use layout::{DataDirectory, auth_folder};
pub use time_sync::TimeSync;
