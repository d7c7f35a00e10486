//! Cluster control: what a node does as a member of a cluster.
//!
//! [`start`] opens the node's replicas and repairs those that are lost or damaged. [`cluster`] then
//! keeps them in the state that the directory describes, and carries out joins, moves, recovery and
//! rolling updates. The admin API uses this crate through the traits in [`interface`], and queries
//! all nodes through [`nodes`].
#![forbid(unsafe_code)]

pub mod cluster;
mod corruption;
mod diverged_replica;
pub mod dns_check;
pub mod identity;
pub mod interface;
mod keepalive;
pub mod listen;
mod mailbox_provisioner;
pub mod nodes;
mod orphaned_store;
pub mod replica_removal;
pub mod sources;
pub mod start;
pub mod sync_renewal;
pub mod takeover;
pub mod vm_generation;

/// The version of the server, which all crates of the workspace share.
const VERSION: &str = env!("CARGO_PKG_VERSION");
