//! The conditions under which a node acts for the whole cluster.

use posthouse_cluster::NodeId;
use posthouse_directory::Directory;

/// A test of whether this node leads the domain group. The variants differ in how a leader behaves
/// once it has lost contact with the other nodes.
#[derive(Clone, Copy, Debug)]
pub enum Leadership {
    /// This node is the last leader that it knows of. The condition can remain true while the node
    /// is partitioned from the others.
    Elected,
    /// This node is the leader and is in contact with a quorum, so it can change the directory.
    WithQuorum,
    /// This node holds the leader lease and has applied all committed changes, so its reads are not
    /// stale. The condition is briefly false while a change is being applied.
    WithLease,
}

impl Leadership {
    /// Returns whether the condition is true for this node, whose id is `node`.
    pub fn is_held(self, directory: &Directory, node: u64) -> bool {
        let is_elected = || directory.leader() == Some(NodeId(node));
        match self {
            Self::Elected => is_elected(),
            Self::WithQuorum => is_elected() && directory.has_quorum(),
            Self::WithLease => directory.group().leads(),
        }
    }
}
