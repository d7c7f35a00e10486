//! `posthouse network` and `posthouse time`: named network groups and named time ranges.

use anyhow::Result;
use clap::Subcommand;
use serde_json::json;

use super::{CliSession, output::Column};

const NETWORKS: &[Column] = &[("NAME", "name"), ("NETWORKS", "networks"), ("USED BY", "used_by")];

const TIMES: &[Column] = &[("NAME", "name"), ("TIMES", "times"), ("USED BY", "used_by")];

#[derive(Debug, Subcommand)]
pub enum NamedListCommand {
    /// List all entries.
    List,
    /// Create or replace an entry.
    Set {
        /// Name of the entry.
        name: String,
        /// Its networks or times, such as 192.0.2.0/24 or 'Mon-Fri 08:00-18:00'.
        #[arg(required = true)]
        parts: Vec<String>,
        /// A description.
        #[arg(long, default_value = "")]
        description: String,
    },
    /// Remove an entry that is not in use.
    Remove {
        /// Name of the entry.
        name: String,
    },
}

/// Runs a command on network groups or time ranges. `path` is `networks` or `times`, which is also
/// the name of the field that holds the values.
async fn run_named_list(
    session: &CliSession,
    command: NamedListCommand,
    path: &str,
    columns: &[Column],
) -> Result<()> {
    match command {
        NamedListCommand::List => session.print_list(&session.get(path).await?, columns),
        NamedListCommand::Set { name, parts, description } => {
            let body = json!({ path: parts.join(", "), "description": description });
            let set = session.put(&format!("{path}/{name}"), &body).await?;
            session.print_success(&format!("{name} is set."), &set)
        }
        NamedListCommand::Remove { name } => {
            let gone = session.delete(&format!("{path}/{name}")).await?;
            session.print_success(&format!("{name} is gone."), &gone)
        }
    }
}

pub(super) async fn network(session: &CliSession, command: NamedListCommand) -> Result<()> {
    run_named_list(session, command, "networks", NETWORKS).await
}

pub(super) async fn time(session: &CliSession, command: NamedListCommand) -> Result<()> {
    run_named_list(session, command, "times", TIMES).await
}
