//! `posthouse queue`: the outbound mail queue.

use anyhow::Result;
use clap::Subcommand;
use serde_json::{Value, json};

use super::{CliSession, output::Column, time::format_timestamp};

const QUEUE: &[Column] = &[
    ("ID", "id"),
    ("SENDER", "sender"),
    ("RECIPIENTS", "to"),
    ("SIZE", "size"),
    ("DUE", "due_at"),
    ("LAST ERROR", "last_error"),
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
            let mut list = session.get("queue?limit=1000").await?;
            if !session.json {
                let entries = match list.get_mut("items") {
                    Some(items) => items.as_array_mut(),
                    None => list.as_array_mut(),
                };
                entries.into_iter().flatten().for_each(format_queue_row);
            }
            session.print_list(&list, QUEUE)
        }
        QueueCommand::Retry { id } => {
            let path = id.map_or("queue/retry".to_owned(), |id| format!("queue/{id}/retry"));
            session.post(&path, &json!({})).await?;
            session.print_success("It is tried again now.", &Value::Null)
        }
        QueueCommand::Remove { id } => {
            session.delete(&format!("queue/{id}")).await?;
            session.print_success(&format!("{id} was removed from the queue."), &Value::Null)
        }
    }
}

/// Flattens a queue entry with several recipients into one table row.
fn format_queue_row(entry: &mut Value) {
    let recipients = entry["recipients"].as_array().cloned().unwrap_or_default();
    let to: Vec<_> =
        recipients.iter().filter_map(|recipient| recipient["address"].as_str()).collect();
    let error =
        recipients.iter().filter_map(|recipient| recipient["last_error"].as_str()).next_back();
    let (to, error) = (json!(to.join(", ")), json!(error.unwrap_or("")));
    let due = json!(format_timestamp(&entry["due"]));
    entry["to"] = to;
    entry["last_error"] = error;
    entry["due_at"] = due;
}
