//! Announcements of planned restarts, during which the absence of a node raises no alert.

use std::time::Duration;

use posthouse_directory::Directory;
use serde_json::Value;

use crate::ledger::{SPACE, actor, put};

/// How long a node may take to return from a planned restart.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// The timeout for the write, which must not hold up the restart.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);

/// Tells the other nodes that `node` is about to restart. A failure can only cause a needless alert.
pub async fn announce_restart(directory: &Directory, node: u64) {
    write(directory, node, Some(Value::Bool(true))).await;
}

/// Withdraws the announcement of a node that has returned. Returns false if that has failed.
pub(crate) async fn withdraw(directory: &Directory, node: u64) -> bool {
    !is_announced(directory, node) || write(directory, node, None).await
}

/// Returns the nodes that have announced a restart.
pub(crate) fn restarting_nodes(directory: &Directory) -> Vec<u64> {
    let nodes = directory.nodes().into_iter().map(|node| node.id);
    nodes.filter(|node| is_announced(directory, *node)).collect()
}

fn is_announced(directory: &Directory, node: u64) -> bool {
    directory.ephemeral(SPACE, key(node).as_bytes()).is_some()
}

async fn write(directory: &Directory, node: u64, value: Option<Value>) -> bool {
    let expires = directory.environment().clock.now().after(RESTART_TIMEOUT);
    let change = directory.change(actor(), put(&key(node), value, expires));
    matches!(tokio::time::timeout(WRITE_TIMEOUT, change).await, Ok(Ok(())))
}

fn key(node: u64) -> String {
    format!("restart/{node}")
}
