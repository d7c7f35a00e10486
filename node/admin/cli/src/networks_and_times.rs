//! `posthouse network` and `posthouse schedule`: named network groups and named time ranges.

use anyhow::Result;
use clap::Subcommand;
use posthouse_api_types::{
    NetworkGroupInput, NetworkGroupView, NetworkGroups, ScheduleInput, ScheduleList, ScheduleView,
};
use posthouse_net::percent;
use serde::Serialize;
use serde_json::json;

use super::{CliSession, output::TableColumn};

const NETWORKS: &[TableColumn<NetworkGroupView>] = &[
    ("NAME", |group| json!(group.name)),
    ("NETWORKS", |group| json!(group.networks)),
    ("USED BY", |group| json!(group.used_by)),
];

const TIMES: &[TableColumn<ScheduleView>] = &[
    ("NAME", |range| json!(range.name)),
    ("TIMES", |range| json!(range.times)),
    ("USED BY", |range| json!(range.used_by)),
];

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

pub(super) async fn network(session: &CliSession, command: NamedListCommand) -> Result<()> {
    match command {
        NamedListCommand::List => {
            let list = session.get_as::<NetworkGroups>("networks").await?;
            session.print_rows(&list.json, &list.items, None, NETWORKS)
        }
        NamedListCommand::Set { name, parts, description } => {
            let input = NetworkGroupInput { networks: parts.join(", "), description };
            set(session, "networks", &name, &input).await
        }
        NamedListCommand::Remove { name } => remove(session, "networks", &name).await,
    }
}

pub(super) async fn time(session: &CliSession, command: NamedListCommand) -> Result<()> {
    match command {
        NamedListCommand::List => {
            let list = session.get_as::<ScheduleList>("schedules").await?;
            session.print_rows(&list.json, &list.items, None, TIMES)
        }
        NamedListCommand::Set { name, parts, description } => {
            let input = ScheduleInput { times: parts.join(", "), description };
            set(session, "schedules", &name, &input).await
        }
        NamedListCommand::Remove { name } => remove(session, "schedules", &name).await,
    }
}

async fn set(session: &CliSession, path: &str, name: &str, input: &impl Serialize) -> Result<()> {
    let response = session.put(&format!("{path}/{}", percent::encode(name)), input).await?;
    session.print_success(&format!("{name} was saved."), &response)
}

async fn remove(session: &CliSession, path: &str, name: &str) -> Result<()> {
    let response = session.delete(&format!("{path}/{}", percent::encode(name))).await?;
    session.print_success(&format!("{name} was removed."), &response)
}
