//! The node components that a backup reads.

use posthouse_auth::Authenticator;
use posthouse_cluster::Environment;
use posthouse_directory::Directory;
use posthouse_store::Stores;

/// The components of a node that has been set up.
#[derive(Clone)]
pub struct NodeState {
    /// The domain's accounts and settings.
    pub directory: Directory,
    /// Authentication and the secret vault.
    pub auth: Authenticator,
    /// The mail stores.
    pub stores: Stores,
    /// The clock and other injected dependencies.
    pub env: Environment,
    /// The id of this node.
    pub node: u64,
}
