//! Handles corrupt or lost databases. If other nodes have a replica, the corrupt files are
//! quarantined and the replica is reseeded from those nodes. The local Raft log is kept, so the
//! node never retracts a vote or an acknowledged entry. If there is no other replica, the error
//! tells the administrator what to do.

use anyhow::Result;
use posthouse_cluster::{GroupId, MachineError, Node, NodeId, OpenError};
use posthouse_datadir::DataDirectory;
use posthouse_directory::StoreInfo;

use crate::replica_removal;

/// A loss of a group's local state that another replica can repair.
enum DatabaseLoss {
    /// The database file is corrupt.
    Damaged(String),
    /// The database is missing or too old for the Raft log.
    Behind(String),
}

fn classify_loss(error: &anyhow::Error) -> Option<DatabaseLoss> {
    match error.chain().find_map(|cause| cause.downcast_ref::<OpenError>())? {
        OpenError::Machine(MachineError::Damaged(text)) => {
            Some(DatabaseLoss::Damaged(text.clone()))
        }
        OpenError::StateBehindLog(text) => Some(DatabaseLoss::Behind(text.clone())),
        _ => None,
    }
}

/// Returns the other nodes that have a replica of a store.
pub(crate) fn other_replicas(info: &StoreInfo, me: u64) -> Vec<NodeId> {
    info.replicas.iter().copied().filter(|node| *node != me).map(NodeId).collect()
}

/// Prepares a store that failed to open for reseeding, and returns the reason. If the store cannot
/// be reseeded from other nodes, returns the error with advice for the administrator.
pub(crate) async fn quarantine_store(
    node: &Node,
    layout: &DataDirectory,
    info: &StoreInfo,
    error: anyhow::Error,
) -> Result<String> {
    let Some(loss) = classify_loss(&error) else { return Err(error) };
    let id = info.id.0;
    if other_replicas(info, node.id().0).is_empty() {
        return Err(error.context(no_other_replica_message(id)));
    }
    let text = match loss {
        DatabaseLoss::Damaged(text) => {
            replica_removal::mark_corrupt(node, layout.store(id)).await?;
            text
        }
        DatabaseLoss::Behind(text) => text,
    };
    tracing::error!(target: "error", store = id, text,
        "the database of a store was lost and is being restored from the other nodes");
    Ok(text)
}

/// Returns the advice for a lost database that has no other replica.
fn no_other_replica_message(store: u64) -> String {
    format!(
        "the database of store {store} was lost from the disk, and no other node has a replica: \
         check the disk, then restore a backup into an empty data directory (`posthouse backup \
         restore`)"
    )
}

/// Returns the message for a corrupt database that must stay in use because too few other replicas
/// are available.
pub(crate) fn too_few_replicas_message(store: u64) -> String {
    format!(
        "the database of store {store} is damaged, and too few other nodes have a replica to \
         continue without it: start any nodes that are down, or add nodes; if this is the only \
         node, export its mail over IMAP while it is still readable, check the disk, and restore \
         a backup"
    )
}

/// Does the same as [`quarantine_store`] for the directory, which can then be opened from `others`.
pub(crate) async fn quarantine_directory(
    node: &Node,
    layout: &DataDirectory,
    others: &[NodeId],
    error: OpenError,
) -> Result<()> {
    let error = anyhow::Error::from(error);
    let Some(loss) = classify_loss(&error) else { return Err(error) };
    if others.is_empty() {
        return Err(error.context(
            "the configuration database was lost from the disk, and there is no other node: \
             check the disk, then restore a backup into an empty data directory (`posthouse \
             backup restore`)",
        ));
    }
    if let DatabaseLoss::Damaged(_) = loss {
        replica_removal::mark_corrupt(node, layout.domain()).await?;
    }
    tracing::error!(target: "error",
        "this node's configuration database was lost and is being restored from the other nodes: \
         {error:#}");
    replica_removal::reset_if_marked(node, layout, GroupId::DOMAIN).await
}
