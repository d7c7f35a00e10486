//! `posthouse token`: API tokens for scripts and for the remote command line.

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use posthouse_api_types::{ApiTokenInput, ApiTokenView, CreatedApiToken};
use serde_json::json;

use super::{CliSession, lookup::pick, output::TableColumn, time::format_with_age, units};

const COLUMNS: &[TableColumn<ApiTokenView>] = &[
    ("NAME", |token| json!(token.name)),
    ("OWNER", |token| json!(token.owner_name)),
    ("RIGHTS", |token| json!(token.effective_rights)),
    ("NETWORKS", |token| json!(token.networks)),
    ("EXPIRES", |token| json!(format_with_age(token.expires))),
    ("LAST USED", |token| json!(token.last_used.map(format_with_age))),
    ("FROM", |token| json!(token.last_address)),
    ("ID", |token| json!(token.id)),
];

#[derive(Debug, Args)]
pub struct NewTokenArguments {
    /// Name of the token, which the audit log shows.
    name: String,
    /// The administrator whose rights the token uses.
    #[arg(long)]
    owner: String,
    /// Role of the token: own_domain, help_desk, read_only or full.
    #[arg(long)]
    role: String,
    /// Days until the token expires.
    #[arg(long, default_value_t = ApiTokenInput::default_valid_days(), value_parser = units::parse_days)]
    days: u32,
    /// An address or network from which the token is accepted. Defaults to all.
    #[arg(long = "network")]
    networks: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// List the API tokens.
    List,
    /// Create an API token and print it. It cannot be shown again.
    #[command(
        after_help = "Example:\n  posthouse token add onboarding --owner admin --role full --days 90 --network 192.0.2.0/24"
    )]
    Add(NewTokenArguments),
    /// Revoke an API token.
    Revoke {
        /// Name or id of the token.
        token: String,
    },
}

pub(super) async fn token(session: &CliSession, command: TokenCommand) -> Result<()> {
    match command {
        TokenCommand::List => {
            let tokens = session.get_as::<Vec<ApiTokenView>>("api-tokens").await?;
            session.print_rows(&tokens.json, &tokens.body, None, COLUMNS)
        }
        TokenCommand::Add(arguments) => add(session, arguments).await,
        TokenCommand::Revoke { token } => {
            let ApiTokenView { id, name, .. } = find(session, &token).await?;
            let response = session.delete(&format!("api-tokens/{id}")).await?;
            session.print_success(&format!("The API token {name} was revoked."), &response)
        }
    }
}

async fn add(session: &CliSession, arguments: NewTokenArguments) -> Result<()> {
    let NewTokenArguments { name, owner, role, days, networks } = arguments;
    let input = ApiTokenInput {
        name,
        role: serde_json::from_value(json!(role)).context("invalid value for --role")?,
        valid_days: days,
        networks,
        owner: Some(session.uuid("users", &owner).await?),
    };
    let created = session.add_with_secret::<CreatedApiToken>("api-tokens", &input).await?;
    let Some(created) = created else { return Ok(()) };
    // Standard output holds only the token, so that it can be redirected to a file.
    session.print_success(&created.token, &created.json)
}

async fn find(session: &CliSession, wanted: &str) -> Result<ApiTokenView> {
    let all = session.get_as::<Vec<ApiTokenView>>("api-tokens").await?.body;
    pick(all, "API token", wanted, |token| (token.id, token.name.clone()))
}
