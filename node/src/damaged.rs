//! Databases that the disk did not keep. Where other nodes have a replica, the broken files are set aside and the replica is filled anew
//! from theirs; the log of this node stays, so that it takes nothing back that it promised. Who is alone is told what to do.

use anyhow::Result;
use posthouse_cluster::{GroupId, MachineError, Node, NodeId, OpenError};
use posthouse_datadir::Layout;
use posthouse_directory::StoreInfo;

use crate::given_up;

/// What is wrong with the state of a group, as far as others can help.
enum Loss {
    /// The file is damaged.
    Damaged(String),
    /// It is gone, or too old for the log.
    Behind(String),
}

fn loss(error: &anyhow::Error) -> Option<Loss> {
    match error.chain().find_map(|cause| cause.downcast_ref::<OpenError>())? {
        OpenError::Machine(MachineError::Damaged(text)) => Some(Loss::Damaged(text.clone())),
        OpenError::Behind(text) => Some(Loss::Behind(text.clone())),
        _ => None,
    }
}

/// The other nodes that have a replica of a store.
pub(crate) fn others(info: &StoreInfo, me: u64) -> Vec<NodeId> {
    info.replicas.iter().copied().filter(|node| *node != me).map(NodeId).collect()
}

/// Sets a store aside that did not open, if it can be filled anew from others; says why it is. Otherwise the error, with what to do.
pub(crate) async fn set_aside(
    node: &Node,
    layout: &Layout,
    info: &StoreInfo,
    error: anyhow::Error,
) -> Result<String> {
    let Some(loss) = loss(&error) else { return Err(error) };
    let id = info.id.0;
    if others(info, node.id().0).is_empty() {
        return Err(error.context(alone(id)));
    }
    let text = match loss {
        Loss::Damaged(text) => {
            given_up::mark_damaged(node, layout.store(id)).await?;
            text
        }
        Loss::Behind(text) => text,
    };
    tracing::error!(target: "error", store = id, text, "the database of a store was lost and is filled anew from the other nodes");
    Ok(text)
}

/// What to do where nobody else has a replica.
fn alone(store: u64) -> String {
    format!(
        "the disk did not keep the database of store {store}, and no other node has a replica: check the disk, then restore a backup into an \
         empty data folder (`posthouse backup restore`)"
    )
}

/// What is said while a damaged database is still needed, since too few other replicas are there.
pub(crate) fn needed(store: u64) -> String {
    format!(
        "the database of store {store} is damaged, and too few other nodes have a replica to go on without it: start those that are off, or add \
         nodes; if this node is alone, save its mail by IMAP while it can be read, check the disk, and restore a backup"
    )
}

/// As [`set_aside`], for the directory. Afterwards it can be opened from `others`.
pub(crate) async fn set_directory_aside(
    node: &Node,
    layout: &Layout,
    others: &[NodeId],
    error: OpenError,
) -> Result<()> {
    let error = anyhow::Error::from(error);
    let Some(loss) = loss(&error) else { return Err(error) };
    if others.is_empty() {
        return Err(error.context(
            "the disk did not keep the directory, and there is no other node: check the disk, then restore a backup into an empty data \
             folder (`posthouse backup restore`)",
        ));
    }
    if let Loss::Damaged(_) = loss {
        given_up::mark_damaged(node, layout.domain()).await?;
    }
    tracing::error!(target: "error", "the directory of this node was lost and comes from the other nodes: {error:#}");
    given_up::begin_anew(node, GroupId::DOMAIN, layout.domain()).await
}
