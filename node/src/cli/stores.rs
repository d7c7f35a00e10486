//! `posthouse store`: commands for stores and mailbox moves.

use anyhow::Result;
use clap::Subcommand;
use posthouse_http::ClusterOrder;
use serde_json::{Value, json};

use super::{Session, cluster_screen, order::Confirm, output::Column, system::when};

const MOVES: &[Column] = &[
    ("ID", "id"),
    ("MAILBOX", "name"),
    ("FROM", "from"),
    ("TO", "to"),
    ("STATE", "state"),
    ("MESSAGES", "messages_shown"),
    ("SIZE", "bytes_shown"),
    ("ASKED FOR", "created"),
    ("PROBLEM", "problem"),
];

#[derive(Debug, Subcommand)]
pub(super) enum StoreCommand {
    /// List the stores with their location, leader and replication state.
    List,
    /// Move a mailbox to another store while it remains online.
    #[command(after_help = "\
Examples:
  posthouse store move anna 2 --dry-run
  posthouse store move anna@example.test 2
  posthouse store moves                      how far it is")]
    Move {
        /// Login name or address.
        user: String,
        /// Number of the store.
        store: u64,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// List running, queued and recently finished mailbox moves.
    Moves,
    /// Cancel a move. The mailbox remains in its original store.
    Cancel {
        /// The id shown by `posthouse store moves`.
        id: String,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Move all mailboxes, replicas and leadership off a node. The node remains a member of the
    /// cluster.
    #[command(after_help = "Example:\n  posthouse store drain n3 --dry-run")]
    Drain {
        /// Node number or host name.
        node: String,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Return a drained or draining node to service. This also cancels `posthouse cluster leave`.
    #[command(after_help = "Example:\n  posthouse store undrain n3")]
    Undrain {
        /// Node number or host name.
        node: String,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Set the number of replicas of a store.
    #[command(after_help = "Example:\n  posthouse store set-replicas 2 3")]
    SetReplicas {
        /// Number of the store.
        store: u64,
        /// Number of replicas, from 1 to 5.
        replicas: u32,
        #[command(flatten)]
        confirm: Confirm,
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
        confirm: Confirm,
    },
}

pub(super) async fn store(session: &Session, command: StoreCommand) -> Result<()> {
    match command {
        StoreCommand::List => list(session).await,
        StoreCommand::Move { user, store, confirm } => {
            let account = match session.id("users", &user).await {
                Ok(id) => id,
                // Resources also have a mailbox, which holds their calendar.
                Err(unknown) => session.id("resources", &user).await.map_err(|_| unknown)?,
            };
            let account = account.parse()?;
            let done =
                format!("The mailbox of {user} is being moved; `posthouse store moves` shows it.");
            session.order(ClusterOrder::MoveMailbox { account, store }, confirm, &done).await
        }
        StoreCommand::Moves => moves(session).await,
        StoreCommand::Cancel { id, confirm } => {
            let done = "The move was stopped; the mailbox is where it was.";
            session.order(ClusterOrder::CancelMove { id: id.parse()? }, confirm, done).await
        }
        StoreCommand::Drain { node, confirm } => {
            let order = ClusterOrder::Drain { node: session.node_id(&node).await? };
            let done = format!("{node} is being emptied; `posthouse store list` shows how far.");
            session.order(order, confirm, &done).await
        }
        StoreCommand::Undrain { node, confirm } => {
            let order = ClusterOrder::Activate { node: session.node_id(&node).await? };
            session.order(order, confirm, &format!("{node} is in use again.")).await
        }
        StoreCommand::SetReplicas { store, replicas, confirm } => {
            let done = format!("Store {store} is to have {replicas} replicas.");
            session.order(ClusterOrder::SetReplicas { store, replicas }, confirm, &done).await
        }
        StoreCommand::Transfer { store, node, confirm } => {
            let order = ClusterOrder::Transfer { store, node: session.node_id(&node).await? };
            session.order(order, confirm, &format!("{node} leads store {store}.")).await
        }
    }
}

async fn list(session: &Session) -> Result<()> {
    if session.json {
        let status = session.get("cluster").await?;
        return session.print_object(&status["stores"]);
    }
    for line in cluster_screen::stores(&session.cluster().await?) {
        say!("{line}");
    }
    Ok(())
}

async fn moves(session: &Session) -> Result<()> {
    let mut list = session.get("cluster/moves").await?;
    if !session.json {
        list.as_array_mut().into_iter().flatten().for_each(show);
    }
    session.print_list(&list, MOVES)
}

/// Formats the progress and the creation time of a move for display.
fn show(row: &mut Value) {
    let number = |key: &str| row[key].as_u64().unwrap_or(0);
    let messages = format!("{} of {}", number("messages_done"), number("messages"));
    let size = |key| cluster_screen::size(number(key));
    let bytes = format!("{} of {}", size("bytes_done"), size("bytes"));
    let created = when(&row["created"]);
    row["messages_shown"] = json!(messages);
    row["bytes_shown"] = json!(bytes);
    row["created"] = json!(created);
}
