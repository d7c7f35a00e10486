//! `posthouse store`: commands for stores and mailbox moves.

use anyhow::{Context, Result};
use clap::Subcommand;
use posthouse_api_types::{ClusterOperation, MoveState, MoveView};
use serde_json::json;
use uuid::Uuid;

use super::{
    CliSession,
    cluster_operation::ConfirmOptions,
    cluster_status,
    output::TableColumn,
    sites::{self, MoveToSiteArguments},
    time::format_utc,
    units::format_size,
};

const MOVES: &[TableColumn<MoveView>] = &[
    ("MAILBOX", |row| json!(row.name)),
    ("FROM", |row| json!(row.from)),
    ("TO", |row| json!(row.to)),
    ("STATE", |row| json!(row.state)),
    ("MESSAGES", |row| json!(fraction(row.messages_done, row.messages, |count| count.to_string()))),
    ("SIZE", |row| json!(fraction(row.bytes_done, row.bytes, format_size))),
    ("REQUESTED", |row| json!(format_utc(row.created))),
    ("PROBLEM", |row| json!(row.problem)),
    ("ID", |row| json!(row.id)),
];

/// Formats the progress of a move. The total is 0 if no running node knows it, and then nothing is
/// shown.
fn fraction(done: u64, total: u64, format: fn(u64) -> String) -> String {
    match total {
        0 => String::new(),
        _ => format!("{} of {}", format(done), format(total)),
    }
}

#[derive(Debug, Subcommand)]
pub enum StoreCommand {
    /// List the stores with their location, leader and replication state.
    List,
    /// Move a mailbox to another store while it remains online.
    #[command(after_help = "\
Examples:
  posthouse store move anna 2 --dry-run
  posthouse store move anna@example.test 2
  posthouse store moves                      show the progress")]
    Move {
        /// Login name or address.
        user: String,
        /// Number of the store.
        store: u64,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// List the mailboxes that are not in the site of their user or room.
    Misplaced {
        /// Maximum number of results.
        #[arg(long, default_value_t = 200)]
        limit: usize,
    },
    /// Move mailboxes to the sites of their users and rooms while they remain online.
    #[command(after_help = "\
Examples:
  posthouse store move-to-site anna ben
  posthouse store move-to-site --all --bandwidth 2MB/s")]
    MoveToSite(MoveToSiteArguments),
    /// List running, queued and recently finished mailbox moves.
    Moves,
    /// Cancel a move. The mailbox remains in its original store.
    Cancel {
        /// The user or room whose mailbox is being moved, or the ID of the move.
        name: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Drain a node by moving its mailboxes, replicas and leader roles to other nodes. The node
    /// remains a member of the cluster.
    #[command(after_help = "Example:\n  posthouse store drain n3 --dry-run")]
    Drain {
        /// Node number or host name.
        node: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Return a drained or draining node to service. This also cancels `posthouse cluster leave`.
    #[command(after_help = "Example:\n  posthouse store undrain n3")]
    Undrain {
        /// Node number or host name.
        node: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Set the number of replicas of a store.
    #[command(after_help = "Example:\n  posthouse store set-replicas 2 3")]
    SetReplicas {
        /// Number of the store.
        store: u64,
        /// Number of replicas, from 1 to 5.
        replicas: u32,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Assign a store to a site. Its replicas and its home node move there while it remains online.
    #[command(after_help = "Example:\n  posthouse store set-site 4 hamburg")]
    SetSite {
        /// Number of the store.
        store: u64,
        /// Name of the site.
        site: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
    /// Transfer the leadership of a store to another node. Leadership later returns to the store's
    /// home node if that node is healthy.
    #[command(after_help = "Example:\n  posthouse store transfer 2 n1")]
    Transfer {
        /// Number of the store.
        store: u64,
        /// Node number or host name.
        node: String,
        #[command(flatten)]
        confirm: ConfirmOptions,
    },
}

pub(super) async fn store(session: &CliSession, command: StoreCommand) -> Result<()> {
    match command {
        StoreCommand::List => list(session).await,
        StoreCommand::Move { user, store, confirm } => {
            let account = mailbox_id(session, &user).await?;
            let done = format!(
                "The mailbox of {user} is being moved; `posthouse store moves` shows the progress."
            );
            session
                .run_operation(ClusterOperation::MoveMailbox { account, store }, confirm, &done)
                .await
        }
        StoreCommand::Misplaced { limit } => sites::misplaced(session, limit).await,
        StoreCommand::MoveToSite(arguments) => sites::move_to_site(session, arguments).await,
        StoreCommand::Moves => moves(session).await,
        StoreCommand::Cancel { name, confirm } => {
            let id = move_id(session, &name).await?;
            let done = "The move was cancelled; the mailbox remains in its original store.";
            session.run_operation(ClusterOperation::CancelMove { id }, confirm, done).await
        }
        StoreCommand::Drain { node, confirm } => {
            let operation = ClusterOperation::Drain { node: session.node_id(&node).await? };
            let done =
                format!("Node {node} is being drained; `posthouse store list` shows the progress.");
            session.run_operation(operation, confirm, &done).await
        }
        StoreCommand::Undrain { node, confirm } => {
            let operation = ClusterOperation::Activate { node: session.node_id(&node).await? };
            session
                .run_operation(operation, confirm, &format!("Node {node} is back in service."))
                .await
        }
        StoreCommand::SetReplicas { store, replicas, confirm } => {
            let done = format!("The replica count of store {store} was set to {replicas}.");
            session
                .run_operation(ClusterOperation::SetReplicas { store, replicas }, confirm, &done)
                .await
        }
        StoreCommand::SetSite { store, site, confirm } => {
            let done = format!(
                "Store {store} was assigned to the site {site}; `posthouse store list` shows the progress."
            );
            session
                .run_operation(ClusterOperation::SetStoreSite { store, site }, confirm, &done)
                .await
        }
        StoreCommand::Transfer { store, node, confirm } => {
            let operation =
                ClusterOperation::Transfer { store, node: session.node_id(&node).await? };
            session
                .run_operation(operation, confirm, &format!("Node {node} now leads store {store}."))
                .await
        }
    }
}

/// Returns the id of the user with this name or else of the resource, whose calendar is also stored
/// in a mailbox.
pub(super) async fn mailbox_id(session: &CliSession, name: &str) -> Result<Uuid> {
    match session.uuid("users", name).await {
        Ok(id) => Ok(id),
        Err(unknown) => session.uuid("resources", name).await.map_err(|_| unknown),
    }
}

/// Returns the id of the unfinished move of a mailbox, unless `name` is already an id.
async fn move_id(session: &CliSession, name: &str) -> Result<Uuid> {
    if let Ok(id) = name.parse() {
        return Ok(id);
    }
    let account = mailbox_id(session, name).await?;
    let moves = session.get_as::<Vec<MoveView>>("cluster/moves").await?.body;
    let has_ended = |one: &MoveView| {
        matches!(one.state, MoveState::Done | MoveState::Cancelled | MoveState::Failed)
    };
    let found = moves.into_iter().find(|one| one.account == account && !has_ended(one));
    Ok(found.with_context(|| format!("the mailbox of {name} is not being moved"))?.id)
}

async fn list(session: &CliSession) -> Result<()> {
    let status = session.cluster_status().await?;
    if session.json {
        return session.print_object(&json!(status.stores));
    }
    for line in cluster_status::stores(&status) {
        say!("{line}");
    }
    Ok(())
}

async fn moves(session: &CliSession) -> Result<()> {
    let moves = session.get_as::<Vec<MoveView>>("cluster/moves").await?;
    session.print_rows(&moves.json, &moves.body, None, MOVES)
}
