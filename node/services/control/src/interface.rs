//! The traits through which the admin API controls a node.

mod cluster;
mod sources;
mod updates;

pub use cluster::{ClusterControl, ClusterError, ClusterResult, PeerHealth};
pub use sources::SourceControl;
pub use updates::UpdateControl;
