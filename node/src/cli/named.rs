//! `posthouse network`, `posthouse time` and `posthouse pickup`: named network groups, named time
//! ranges and ETRN polling.

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::{Session, output::Column, relay::Server};

const NETWORKS: &[Column] = &[("NAME", "name"), ("NETWORKS", "networks"), ("USED BY", "used_by")];
const TIMES: &[Column] = &[("NAME", "name"), ("TIMES", "times"), ("USED BY", "used_by")];
const PICKUPS: &[Column] = &[
    ("ID", "id"),
    ("SERVER", "host"),
    ("DOMAINS", "domains"),
    ("MINUTES", "every"),
    ("DURING", "during"),
];

#[derive(Debug, Subcommand)]
pub(super) enum NamedCommand {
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
async fn named(
    session: &Session,
    command: NamedCommand,
    path: &str,
    columns: &[Column],
) -> Result<()> {
    match command {
        NamedCommand::List => session.print_list(&session.get(path).await?, columns),
        NamedCommand::Set { name, parts, description } => {
            let body = json!({ path: parts.join(", "), "description": description });
            let set = session.put(&format!("{path}/{name}"), &body).await?;
            session.done(&format!("{name} is set."), &set)
        }
        NamedCommand::Remove { name } => {
            let gone = session.delete(&format!("{path}/{name}")).await?;
            session.done(&format!("{name} is gone."), &gone)
        }
    }
}

pub(super) async fn network(session: &Session, command: NamedCommand) -> Result<()> {
    named(session, command, "networks", NETWORKS).await
}

pub(super) async fn time(session: &Session, command: NamedCommand) -> Result<()> {
    named(session, command, "times", TIMES).await
}

/// A server that is polled with ETRN.
#[derive(Debug, Args)]
pub(super) struct NewPickup {
    #[command(flatten)]
    server: Server,
    /// A domain to request mail for. Defaults to all domains of this cluster.
    #[arg(long = "domain")]
    domains: Vec<String>,
    /// Polling interval in minutes.
    #[arg(long, default_value_t = 15)]
    every: u32,
    /// Poll only during this time range, named as in `posthouse time list`.
    #[arg(long, default_value = "")]
    during: String,
}

#[derive(Debug, Subcommand)]
pub(super) enum PickupCommand {
    /// List the polled servers.
    List,
    /// Poll a server at regular intervals.
    #[command(
        after_help = "Example:\n  posthouse pickup add mail.provider.example --user company --every 10 --during office"
    )]
    Add(Box<NewPickup>),
    /// Poll a server now and show the SMTP transcript.
    Ask {
        /// Host name or id of the server. Can be omitted if there is only one.
        server: Option<String>,
    },
    /// Stop polling a server.
    Remove {
        /// Host name or id of the server.
        server: String,
    },
}

async fn find(session: &Session, wanted: Option<&str>) -> Result<(String, String)> {
    let all = session.get("pickups").await?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let all = all.as_array().cloned().unwrap_or_default();
    let known = all.iter().map(|one| (text(&one["id"]), text(&one["server"]["host"])));
    let fits = |(id, host): &(String, String)| {
        wanted.is_none_or(|w| w == id || w.eq_ignore_ascii_case(host))
    };
    let mut found: Vec<_> = known.filter(fits).collect();
    match (found.pop(), found.len()) {
        (Some(one), 0) => Ok(one),
        (None, _) => bail!("there is no such server: see posthouse pickup list"),
        _ => bail!("there are several: give the id that posthouse pickup list shows"),
    }
}

pub(super) async fn pickup(session: &Session, command: PickupCommand) -> Result<()> {
    match command {
        PickupCommand::List => {
            let mut all = session.get("pickups").await?;
            if !session.json {
                for one in all.as_array_mut().into_iter().flatten() {
                    one["host"] = one["server"]["host"].clone();
                }
            }
            session.print_list(&all, PICKUPS)
        }
        PickupCommand::Add(new) => {
            let NewPickup { server, mut domains, every, during } = *new;
            if domains.is_empty() {
                let all = session.get("domains").await?;
                let all = all.get("items").unwrap_or(&all).as_array().cloned().unwrap_or_default();
                let names = all.iter().filter_map(|domain| domain["name"].as_str());
                domains = names.map(str::to_owned).collect();
            }
            let body = json!({
                "server": server.body()?, "domains": domains, "every": every, "during": during,
            });
            let made = session.post("pickups", &body).await?;
            let host = made["server"]["host"].as_str().unwrap_or_default();
            session.done(&format!("{host} is asked every {every} minutes."), &made)
        }
        PickupCommand::Ask { server } => {
            let (id, host) = find(session, server.as_deref()).await?;
            let asked = session.post(&format!("pickups/{id}/ask"), &json!({})).await?;
            super::relay::show_talk(session, &asked, &format!("{host} sends what waits there."))
        }
        PickupCommand::Remove { server } => {
            let (id, host) = find(session, Some(&server)).await?;
            let gone = session.delete(&format!("pickups/{id}")).await?;
            session.done(&format!("{host} is asked no more."), &gone)
        }
    }
}
