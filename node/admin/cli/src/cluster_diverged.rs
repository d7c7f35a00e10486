//! `posthouse cluster diverged`: replicas that have changes which the cluster has lost.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{ClusterOperation, DivergedReplica};
use serde_json::json;

use super::{CliSession, cluster_operation::ConfirmOptions, output::TableColumn, time::format_utc};

const COLUMNS: &[TableColumn<DivergedReplica>] = &[
    ("ID", |replica| json!(replica.id)),
    ("NODE", |replica| json!(replica.node)),
    ("STORE", |replica| replica.store.map_or(json!("configuration"), |store| json!(store))),
    ("DETECTED", |replica| json!(format_utc(replica.detected))),
    ("STATE", |replica| json!(replica.state)),
    ("RESTORED", |replica| json!(replica.restored)),
    ("PROBLEMS", |replica| json!(replica.problems.join("; "))),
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
            let replicas = session.cluster_status().await?.diverged_replicas;
            session.print_rows(&json!(replicas), &replicas, None, COLUMNS)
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
