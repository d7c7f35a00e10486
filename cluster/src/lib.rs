//! Raft consensus between nodes. This crate is independent of mail and users.
//!
//! Start at [`Node`], which owns the durable log that all groups of a node share. A [`Group`] is
//! one Raft group, which replicates a [`StateMachine`]. openraft is an implementation detail: none
//! of its types is public. Methods that call it return boxed futures, because an `async fn` is
//! compiled in each calling crate, which would compile openraft again there and multiply build
//! times.
//!
//! The clock, disk, randomness and task spawning are injected ([`env`]), so that a cluster can be
//! simulated from a seed.
#![forbid(unsafe_code)]

/// The cluster level of this release. Whatever the previous release cannot read is written only
/// after all nodes have agreed on it; the directory's `Feature` lists what that is.
pub const LEVEL: u32 = 68;

/// The level of the previous release. No node serves clients below it.
pub const MIN_LEVEL: u32 = 67;

#[cfg(test)]
extern crate self as posthouse_cluster;

#[cfg(test)]
#[path = "../tests/it/common.rs"]
mod common;

mod backoff;
pub mod binary;
pub mod ca;
mod copy_rate;
pub mod env;
mod error;
pub mod failpoint;
#[doc(hidden)]
pub mod fuzz;
mod group;
mod ids;
pub mod join;
pub mod link;
mod log;
mod machine;
pub mod network;
mod node;
#[cfg(test)]
mod order;
pub mod placement;
mod raft;
mod secret;
pub mod sim;
pub mod sqlite;
pub mod supervisor;
mod tls;
pub mod watch;

pub use backoff::Backoff;
pub use copy_rate::CopyRateLimiter;
pub use env::{Environment, Timestamp};
pub use error::OpenError;
pub use group::{
    Divergence, Group, GroupSpec, GroupState, GroupStatus, LogEnd, MemberStatus, Members,
    MembershipError, ProposeError, leader_change::LEADER_CHANGE_TIMEOUT,
};
pub use ids::{GroupId, NodeId};
pub use machine::{
    AppliedPosition, Command, CompletenessCheck, FailedEntry, MachineError, SchemaVersion,
    SnapshotJob, StateMachine, variant_name,
};
pub use node::{ForceError, ForceReport, Node, NodeOptions, SkipError, SkipPlan};
pub use raft::snapshot::SnapshotProgress;
pub use secret::DirSecret;
