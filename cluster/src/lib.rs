//! How nodes agree. Knows nothing of mail or users.
//!
//! Start at [`Node`]: it owns one durable log that all groups of this node share. A [`Group`] is one
//! Raft group; what it agrees on is a [`StateMachine`]. openraft is an implementation detail of this
//! crate: no type of it is public. Methods that reach it return boxed futures. An `async fn` is compiled
//! in each crate that calls it, which would compile openraft again there and multiply build times.
//!
//! Clock, disk, randomness and task spawning are handed in ([`env`]), so that a cluster can be
//! simulated from a seed.
#![forbid(unsafe_code)]

/// Highest level of commands that this program knows. A kind of command is proposed only once all nodes have agreed on its level.
///
/// 1. What one node could.
/// 2. The distributed domain.
/// 3. Moves of mailboxes.
/// 4. Documents, sources besides Active Directory.
/// 5. Changes that two administrators make at once, local parts of more than 64 bytes.
/// 6. Mailboxes that outlive the store that they were moving from or to; sign-on state that no single wrong clock ends.
/// 7. Mail as it really is: what the settings, commands and spool entries of this level hold besides.
/// 8. Directories as they really are: an address belongs to whom the directory gives it, and what it says beside the accounts.
/// 9. Mail is judged: a message goes into another folder than INBOX, and what was learnt of spam.
/// 10. Events, tasks, notes and contacts.
/// 11. Messages with ids and threads that last, uploads, mail that is held back, and what the pages for mail keep.
/// 12. What was deleted can be got back; the archive; backups by a timetable; moving in.
pub const LEVEL: u32 = 12;

#[cfg(test)]
extern crate self as posthouse_cluster;

#[cfg(test)]
#[path = "../tests/it/common.rs"]
mod common;

pub mod authority;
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
mod tls;
pub mod watch;

pub use copy_rate::CopyRate;
pub use env::{Environment, Timestamp};
pub use error::OpenError;
pub use group::{
    Group, GroupSpec, GroupState, GroupStatus, LogEnd, MemberError, MemberStatus, Members,
    ProposeError,
};
pub use ids::{GroupId, NodeId};
pub use machine::{Applied, Command, CopyWork, MachineError, Schema, StateMachine};
pub use node::{ForceError, Forced, Node, NodeOptions};
pub use raft::snapshot::SnapshotProgress;
pub use secret::Secret;
