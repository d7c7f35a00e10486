//! `posthouse cluster diverged`: replicas that have changes which the cluster has lost.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{ClusterOperation, DivergedReplica};
use serde_json::json;

use super::{
    CliSession,
    cluster_operation::{ConfirmOptions, node_name},
    output::TableColumn,
    time::format_utc,
};

/// A row has the name of the node that keeps the replica.
const COLUMNS: &[TableColumn<(DivergedReplica, String)>] = &[
    ("ID", |(replica, _)| json!(replica.id)),
    ("NODE", |(_, node)| json!(node)),
    ("STORE", |(replica, _)| replica.store.map_or(json!("configuration"), |store| json!(store))),
    ("DETECTED", |(replica, _)| json!(format_utc(replica.detected))),
    ("STATE", |(replica, _)| json!(replica.state)),
    ("RESTORED", |(replica, _)| json!(replica.restored)),
    ("PROBLEMS", |(replica, _)| json!(replica.problems.join("; "))),
];

#[derive(Debug, Subcommand)]
pub enum DivergedCommand {
    /// List the diverged replicas of all nodes, with the results of their restores.
    List,
    /// Restore the items that only a diverged replica has.
    #[command(after_help = "Example:\n  posthouse cluster diverged restore 1-1-1798885658")]
    Restore {
        /// The id shown by `posthouse cluster diverged list`.
        id: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Permanently delete a diverged replica. Lost configuration changes are listed first.
    #[command(
        after_help = "Example:\n  posthouse cluster diverged discard 1-0-1798885658 --dry-run"
    )]
    Discard {
        /// The id shown by `posthouse cluster diverged list`.
        id: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
}

pub(super) async fn run(session: &CliSession, command: DivergedCommand) -> Result<()> {
    match command {
        DivergedCommand::List => {
            let status = session.cluster_status().await?;
            let replicas = &status.diverged_replicas;
            let row = |one: &DivergedReplica| (one.clone(), node_name(&status, one.node));
            let rows: Vec<_> = replicas.iter().map(row).collect();
            session.print_rows(&json!(replicas), &rows, None, COLUMNS)
        }
        DivergedCommand::Restore { id, confirm } => {
            let done =
                "The restore has started. `posthouse cluster diverged list` shows its result.";
            session.run_operation(ClusterOperation::RestoreDiverged { id }, confirm, done).await
        }
        DivergedCommand::Discard { id, confirm } => {
            let done = "The diverged replica was deleted.";
            session.run_operation(ClusterOperation::DiscardDiverged { id }, confirm, done).await
        }
    }
}
