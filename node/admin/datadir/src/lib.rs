//! What the node shares with the programs beside it on its machine: its command line, and the appliance around it.
//!
//! The data folder ([`Layout`]) with `node.toml` ([`NodeConfig`]), the way to the API of the node that runs on it
//! ([`client`]), what node and appliance tell each other ([`notice`], [`door`]), and how all of them ask web servers
//! ([`web_client`], [`fetch`]).
#![forbid(unsafe_code)]

mod addresses;
pub mod client;
mod config;
mod disk;
pub mod door;
pub mod fetch;
mod files;
pub mod format;
mod layout;
pub mod notice;
pub mod ports;
pub mod tls;
pub mod web_client;

pub use addresses::{addresses, url};
pub use config::{NodeConfig, Port, Profile};
pub use disk::nearly_full;
pub use files::{MAX_UNTRUSTED, erase, read_untrusted, write_file};
pub use layout::{Layout, auth_folder};
