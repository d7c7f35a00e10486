//! `posthouse cluster recover`: recovers, in one operation, every Raft group that has no quorum
//! because nodes are permanently lost, and waits for completion.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use clap::Args;
use posthouse_api_types::{ClusterNode, ClusterNodeState, ClusterOperation, ClusterStatus};
use posthouse_datadir::client::AdminClient;

use super::{CliSession, cluster_operation::ConfirmOptions};

/// How long the command waits. The node continues the recovery after that.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(300);
/// The interval at which the cluster status is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The nodes that are permanently lost.
#[derive(Debug, Args)]
#[command(after_help = "\
Run this command on a remaining node. It first reports possible data loss. The lost nodes must be powered off: any data that they still accept is lost.

Examples:
  posthouse cluster recover --lost 1 --dry-run      node 1 of two is lost: show the steps and the possible data loss
  posthouse cluster recover --lost n1,n3            two of three nodes are lost
  posthouse cluster recover                         the lost nodes are already removed, but stores are still unavailable")]
pub struct RecoverArguments {
    /// Comma-separated numbers or host names of all nodes that are permanently lost.
    #[arg(long, value_delimiter = ',')]
    lost: Vec<String>,
    #[command(flatten)]
    confirm: ConfirmOptions,
}

/// Submits the recovery operation and waits for it to complete.
pub(super) async fn recover(
    session: &CliSession,
    data: &Path,
    arguments: RecoverArguments,
) -> Result<()> {
    let mut lost = Vec::new();
    for name in &arguments.lost {
        lost.push(session.node_id(name.trim()).await?);
    }
    let operation = ClusterOperation::Recover { lost: lost.clone() };
    let Some(outcome) = session.confirm_and_submit(operation, arguments.confirm).await? else {
        return Ok(());
    };
    let status = wait_for_recovery(session, data).await?;
    let is_still_member =
        |node: &&ClusterNode| lost.contains(&node.id) && node.state != ClusterNodeState::Removed;
    if let Some(node) = status.nodes.iter().find(is_still_member) {
        bail!("node {} ({}) is reachable again and was not removed", node.id, node.host);
    }
    session.print_success(
        "Recovery is complete. The remaining nodes have resumed service.",
        &serde_json::to_value(&outcome)?,
    )
}

/// Polls until the node reports that recovery is complete. The node may restart in the meantime and
/// listen on a different port.
async fn wait_for_recovery(session: &CliSession, data: &Path) -> Result<ClusterStatus> {
    let begin = Instant::now();
    let mut last_reported = String::new();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let waits = match status(data).await {
            Ok(status) if status.recovery.is_empty() => return Ok(status),
            Ok(status) => status.recovery,
            Err(_) => "this node is restarting".into(),
        };
        if begin.elapsed() >= RECOVERY_TIMEOUT {
            bail!(
                "recovery is not complete yet: {waits}. The node continues it automatically; see \
                 `posthouse cluster status`"
            );
        }
        if waits != last_reported && !session.json {
            say!("… {waits}");
        }
        last_reported = waits;
    }
}

async fn status(data: &Path) -> Result<ClusterStatus> {
    CliSession { client: AdminClient::new(data)?, json: true }.cluster_status().await
}
