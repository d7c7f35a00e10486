//! `posthouse queue`: the outbound mail queue.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::QueueEntry;
use serde_json::{Value, json};

use super::{CliSession, output::TableColumn, time::format_utc};

const QUEUE: &[TableColumn<QueueEntry>] = &[
    ("ID", |entry| json!(entry.id)),
    ("SENDER", |entry| json!(entry.sender)),
    ("RECIPIENTS", |entry| {
        json!(entry.recipients.iter().map(|to| &to.address).collect::<Vec<_>>())
    }),
    ("SIZE", |entry| json!(entry.size)),
    ("NEXT ATTEMPT", |entry| json!(format_utc(entry.due))),
    ("LAST ERROR", |entry| json!(last_error(entry))),
];

#[derive(Debug, Subcommand)]
pub enum QueueCommand {
    /// List queued messages.
    List,
    /// Retry delivery now.
    Retry {
        /// Queue id of the message. Defaults to all messages.
        id: Option<u64>,
    },
    /// Delete a message from the queue without delivering it.
    Remove {
        /// Queue id of the message.
        id: u64,
    },
}

pub(super) async fn queue(session: &CliSession, command: QueueCommand) -> Result<()> {
    match command {
        QueueCommand::List => {
            let queue = session.get_as::<Vec<QueueEntry>>("queue?limit=1000").await?;
            session.print_rows(&queue.json, &queue.body, None, QUEUE)
        }
        QueueCommand::Retry { id } => {
            let path = id.map_or("queue/retry".to_owned(), |id| format!("queue/{id}/retry"));
            session.post(&path, &json!({})).await?;
            session.print_success("Delivery is being retried now.", &Value::Null)
        }
        QueueCommand::Remove { id } => {
            session.delete(&format!("queue/{id}")).await?;
            session.print_success(&format!("{id} was removed from the queue."), &Value::Null)
        }
    }
}

/// Returns the error of the last recipient that has one.
fn last_error(entry: &QueueEntry) -> Option<&str> {
    entry.recipients.iter().rev().find_map(|recipient| recipient.last_error.as_deref())
}
