//! `posthouse etrn`: polls other servers for queued mail with ETRN.

use anyhow::{Result, bail, ensure};
use clap::{Args, Subcommand};
use posthouse_api_types::{DomainView, EtrnServerInput, EtrnServerView};
use serde_json::json;

use super::{
    CliSession,
    lookup::pick,
    output::TableColumn,
    relay::{SmtpServerArguments, print_transcript},
    units,
};

const COLUMNS: &[TableColumn<EtrnServerView>] = &[
    ("SERVER", |etrn| json!(etrn.server.host)),
    ("DOMAINS", |etrn| json!(etrn.domains)),
    ("EVERY", |etrn| {
        json!(units::format_value("minutes", &json!(etrn.every)).filter(|_| etrn.at.is_empty()))
    }),
    ("DAILY AT", |etrn| json!(etrn.at)),
    ("SCHEDULE", |etrn| json!(etrn.during)),
    ("ID", |etrn| json!(etrn.id)),
];

/// A server that is polled with ETRN.
#[derive(Debug, Args)]
pub struct EtrnPollArguments {
    #[command(flatten)]
    server: SmtpServerArguments,
    /// A domain to request mail for. Defaults to all domains of this cluster.
    #[arg(long = "domain")]
    domains: Vec<String>,
    /// Polling interval in minutes, or with a unit such as 2h.
    #[arg(long, default_value_t = EtrnServerInput::default_interval(), value_parser = units::parse_minutes)]
    every: u32,
    /// Poll once a day at this local time, instead of at an interval.
    #[arg(long, value_name = "HH:MM", conflicts_with = "every")]
    at: Option<String>,
    /// Poll only during this schedule, named as in `posthouse schedule list`.
    #[arg(long, default_value = "")]
    during: String,
}

#[derive(Debug, Subcommand)]
pub enum EtrnCommand {
    /// List the polled servers.
    List,
    /// Poll a server at regular intervals.
    #[command(
        after_help = "Example:\n  posthouse etrn add mail.provider.example --user company --every 10 --during office"
    )]
    Add(Box<EtrnPollArguments>),
    /// Poll a server now and show the SMTP transcript.
    #[command(name = "poll")]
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
            let servers = session.get_as::<Vec<EtrnServerView>>("etrn").await?;
            session.print_rows(&servers.json, &servers.body, None, COLUMNS)
        }
        EtrnCommand::Add(arguments) => add(session, *arguments).await,
        EtrnCommand::Ask { server } => {
            let EtrnServerView { id, server, .. } = find(session, server.as_deref()).await?;
            let result = session.post_as(&format!("etrn/{id}/poll"), &json!({})).await?;
            print_transcript(
                session,
                &result,
                &format!("{} accepted the request to deliver its queued mail.", server.host),
            )
        }
        EtrnCommand::Remove { server } => {
            let EtrnServerView { id, server, .. } = find(session, Some(&server)).await?;
            let response = session.delete(&format!("etrn/{id}")).await?;
            session.print_success(&format!("{} is no longer polled.", server.host), &response)
        }
    }
}

async fn add(session: &CliSession, arguments: EtrnPollArguments) -> Result<()> {
    let EtrnPollArguments { server, domains, every, at, during } = arguments;
    let when = at.as_ref().map_or(format!("every {every} minutes"), |at| format!("daily at {at}"));
    let server = server.into_input()?;
    let input = EtrnServerInput {
        domains: if domains.is_empty() {
            all_domains(session, &server.host).await?
        } else {
            domains
        },
        server,
        every,
        at: at.unwrap_or_default(),
        during,
        description: String::new(),
        disabled: false,
    };
    let created = session.post_as::<EtrnServerView>("etrn", &input).await?;
    let text = format!("{} is polled {when}.", created.server.host);
    session.print_success(&text, &created.json)
}

/// Returns the domains of this cluster. Fails if `host` is polled for another set of domains, as it
/// is when the command is repeated after a domain has been added.
async fn all_domains(session: &CliSession, host: &str) -> Result<Vec<String>> {
    let all = session.get_as::<Vec<DomainView>>("domains").await?.body;
    let all: Vec<_> = all.into_iter().map(|domain| domain.name).collect();
    let mut polled = session.get_as::<Vec<EtrnServerView>>("etrn").await?.body;
    polled.retain(|etrn| etrn.server.host.eq_ignore_ascii_case(host));
    let has_all = |etrn: &EtrnServerView| {
        etrn.domains.len() == all.len() && all.iter().all(|one| etrn.domains.contains(one))
    };
    ensure!(
        polled.is_empty() || polled.iter().any(has_all),
        "{host} is already polled for another set of domains: specify --domain, or remove the \
         server first"
    );
    Ok(all)
}

/// Returns the server with this id or host name or, if neither is given, the only server.
async fn find(session: &CliSession, wanted: Option<&str>) -> Result<EtrnServerView> {
    let mut all = session.get_as::<Vec<EtrnServerView>>("etrn").await?.body;
    if let Some(wanted) = wanted {
        return pick(all, "ETRN server", wanted, |etrn| (etrn.id, etrn.server.host.clone()));
    }
    match (all.pop(), all.len()) {
        (Some(etrn), 0) => Ok(etrn),
        (None, _) => bail!("no server is polled: see posthouse etrn add"),
        _ => bail!("several servers are polled: specify one from posthouse etrn list"),
    }
}
