//! The traits through which the admin API controls a node, and their substitutes for tests.

mod cluster;
mod mail;
mod sources;
mod updates;

pub use cluster::{ClusterControl, ClusterError, ClusterResult, NoCluster, PeerHealth};
pub use mail::{ClusterCounts, ClusterGroupUse, MailControl, NoMail};
pub use sources::SourceControl;
pub use updates::{NoUpdates, UpdateControl};
