//! `posthouse pickup`: polls other servers for queued mail with ETRN.

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::{CliSession, output::Column, relay::SmtpServerArguments};

const PICKUPS: &[Column] = &[
    ("ID", "id"),
    ("SERVER", "host"),
    ("DOMAINS", "domains"),
    ("MINUTES", "every"),
    ("DURING", "during"),
];

/// A server that is polled with ETRN.
#[derive(Debug, Args)]
pub struct EtrnPollArguments {
    #[command(flatten)]
    server: SmtpServerArguments,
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
pub enum EtrnCommand {
    /// List the polled servers.
    List,
    /// Poll a server at regular intervals.
    #[command(
        after_help = "Example:\n  posthouse pickup add mail.provider.example --user company --every 10 --during office"
    )]
    Add(Box<EtrnPollArguments>),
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

pub(super) async fn etrn(session: &CliSession, command: EtrnCommand) -> Result<()> {
    match command {
        EtrnCommand::List => {
            let mut all = session.get("pickups").await?;
            if !session.json {
                for one in all.as_array_mut().into_iter().flatten() {
                    one["host"] = one["server"]["host"].clone();
                }
            }
            session.print_list(&all, PICKUPS)
        }
        EtrnCommand::Add(new) => {
            let EtrnPollArguments { server, mut domains, every, during } = *new;
            if domains.is_empty() {
                let all = session.get("domains").await?;
                let all = all.get("items").unwrap_or(&all).as_array().cloned().unwrap_or_default();
                let names = all.iter().filter_map(|domain| domain["name"].as_str());
                domains = names.map(str::to_owned).collect();
            }
            let body = json!({
                "server": server.into_request_body()?, "domains": domains, "every": every, "during": during,
            });
            let created = session.post("pickups", &body).await?;
            let host = created["server"]["host"].as_str().unwrap_or_default();
            session.print_success(&format!("{host} is asked every {every} minutes."), &created)
        }
        EtrnCommand::Ask { server } => {
            let (id, host) = find_etrn_server(session, server.as_deref()).await?;
            let result = session.post(&format!("pickups/{id}/ask"), &json!({})).await?;
            super::relay::print_transcript(
                session,
                &result,
                &format!("{host} sends what waits there."),
            )
        }
        EtrnCommand::Remove { server } => {
            let (id, host) = find_etrn_server(session, Some(&server)).await?;
            let gone = session.delete(&format!("pickups/{id}")).await?;
            session.print_success(&format!("{host} is asked no more."), &gone)
        }
    }
}

async fn find_etrn_server(session: &CliSession, wanted: Option<&str>) -> Result<(String, String)> {
    let all = session.get("pickups").await?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let all = all.as_array().cloned().unwrap_or_default();
    let known = all.iter().map(|one| (text(&one["id"]), text(&one["server"]["host"])));
    let is_match = |(id, host): &(String, String)| {
        wanted.is_none_or(|w| w == id || w.eq_ignore_ascii_case(host))
    };
    let mut found: Vec<_> = known.filter(is_match).collect();
    match (found.pop(), found.len()) {
        (Some(one), 0) => Ok(one),
        (None, _) => bail!("there is no such server: see posthouse pickup list"),
        _ => bail!("there are several: give the id that posthouse pickup list shows"),
    }
}
