//! Node and group ids.

use std::fmt;

/// The id of a node in the cluster. Ids are never reused.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct NodeId(pub u64);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {}", self.0)
    }
}

/// The id of a Raft group in the cluster. Group 0 replicates the directory, and the groups of the
/// mail stores are numbered from 1.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct GroupId(pub u64);

impl GroupId {
    /// The group that replicates the directory and all settings.
    pub const DOMAIN: Self = Self(0);
}
