//! `posthouse connection`: the client connections and web sessions of all nodes.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{ConnectionList, ConnectionView, DisconnectOutcome};
use posthouse_net::percent;
use serde_json::json;

use super::{
    CliSession,
    output::{TableColumn, sanitized},
    time::format_utc,
};

const COLUMNS: &[TableColumn<ConnectionView>] = &[
    ("PROTOCOL", |view| json!(view.protocol)),
    ("USER", |view| json!(view.user_name)),
    ("CLIENT", |view| json!(view.address)),
    ("TLS", |view| json!(view.tls)),
    ("SINCE", |view| json!(view.since.map(format_utc))),
    ("NODE", |view| json!(view.node.as_deref().unwrap_or("all"))),
    ("ID", |view| json!(view.id)),
];

#[derive(Debug, Subcommand)]
pub enum ConnectionCommand {
    /// List connections and web sessions (HTTPS), newest first.
    #[command(after_help = "\
Examples:
  posthouse connection list imap
  posthouse connection list --user anna")]
    List {
        /// Show only entries whose protocol, user, client address or node contains this text.
        #[arg(default_value = "")]
        search: String,
        /// Show only the connections of this user.
        #[arg(long)]
        user: Option<String>,
        /// Maximum number of entries, up to 1000.
        #[arg(long, default_value_t = 200)]
        limit: usize,
    },
    /// Close a connection, or end a web session on all nodes. The user can sign in again.
    Disconnect {
        /// The ID from the list.
        id: String,
    },
}

pub(super) async fn connection(session: &CliSession, command: ConnectionCommand) -> Result<()> {
    match command {
        ConnectionCommand::List { search, user, limit } => {
            let mut path =
                format!("connections?contains={}&limit={limit}", percent::encode(&search));
            if let Some(user) = user {
                path = format!("{path}&user={}", session.id("users", &user).await?);
            }
            let list = session.get_as::<ConnectionList>(&path).await?;
            for node in &list.silent {
                eprintln!("{} did not respond; its connections are not listed.", sanitized(node));
            }
            session.print_rows(&list.json, &list.items, Some(list.total), COLUMNS)
        }
        ConnectionCommand::Disconnect { id } => {
            let path = format!("connections/{}", percent::encode(&id));
            let outcome = session.delete_as::<DisconnectOutcome>(&path).await?;
            for node in &outcome.silent {
                eprintln!("{} did not respond and may still accept the session.", sanitized(node));
            }
            let text = match outcome.closed {
                true => "The client was disconnected.",
                false => "The connection will close when its current command has finished.",
            };
            session.print_success(text, &outcome.json)
        }
    }
}
