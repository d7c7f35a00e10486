//! What is backed up.

use posthouse_auth::Authenticator;
use posthouse_cluster::Environment;
use posthouse_directory::Directory;
use posthouse_store::Stores;

/// What a set-up node consists of.
#[derive(Clone)]
pub struct Parts {
    /// Who is in the domain.
    pub directory: Directory,
    /// How they prove it.
    pub auth: Authenticator,
    /// What is kept.
    pub stores: Stores,
    /// What was handed in.
    pub env: Environment,
    /// Number of this node.
    pub node: u64,
}
