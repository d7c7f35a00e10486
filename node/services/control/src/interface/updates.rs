//! The interface to the updates and disks of appliances. The node implements it, and the API, the
//! web UI and the command line use it.

use bytes::Bytes;
use posthouse_api_types::{NodeDisks, OfferedUpdate, RollingUpdate, UpdateCheck, UpdateStatus};
use posthouse_directory::Actor;

use super::ClusterResult;

/// Inspects and controls the updates and disks of appliances.
pub trait UpdateControl: Send + Sync {
    /// Returns the full status. It queries the other nodes and waits at most ten seconds for each.
    fn status(&self) -> ClusterResult<UpdateStatus>;

    /// Returns the result of this node's last check for a release.
    fn last_check(&self) -> UpdateCheck;

    /// Checks for a release now.
    fn check(&self) -> ClusterResult<UpdateCheck>;

    /// Starts to download the available release, which must be `version`, and to install it on all
    /// appliances.
    fn install(&self, version: String) -> ClusterResult<()>;

    /// Stores a chunk of an update whose total size is `size` bytes. Chunks must arrive in order,
    /// and offset 0 restarts the upload.
    fn put_chunk(&self, offset: u64, size: u64, chunk: Bytes) -> ClusterResult<OfferedUpdate>;

    /// Starts downloading an update from a web server.
    fn fetch(&self, url: String) -> ClusterResult<()>;

    /// Starts a rolling update of `nodes` with the staged release. An empty list means all
    /// appliances.
    fn begin(&self, actor: Actor, nodes: Vec<u64>) -> ClusterResult<RollingUpdate>;

    /// Stops the rolling update that this node coordinates. A node that is being updated finishes.
    fn stop(&self) -> ClusterResult<()>;

    /// Reboots this machine into its other installed release, and returns that release's version.
    fn revert(&self) -> ClusterResult<String>;

    /// Returns the disks of all nodes. It waits at most ten seconds for each node.
    fn disks(&self) -> ClusterResult<Vec<NodeDisks>>;

    /// Starts to move the data of `node` to its blank disk `disk`.
    fn move_data(&self, node: u64, disk: String) -> ClusterResult<()>;
}
