//! `posthouse demo`: demo data for evaluation.

use anyhow::{Context, Result};
use clap::Subcommand;
use hyper::Method;
use serde_json::{Value, json};

use super::CliSession;

#[derive(Debug, Subcommand)]
pub enum DemoCommand {
    /// Create users with mail, events and contacts. They share one generated password, which is
    /// printed once.
    Users {
        /// Number of users.
        count: u32,
        /// Number of events per user. Defaults to 5.
        #[arg(long)]
        events: Option<u32>,
        /// Number of contacts per user. Defaults to 5.
        #[arg(long)]
        contacts: Option<u32>,
    },
}

pub(super) async fn demo(session: &CliSession, command: DemoCommand) -> Result<()> {
    let DemoCommand::Users { count, events, contacts } = command;
    if !session.json {
        say!("Creating {count} users with mail…");
    }
    let body =
        serde_json::to_vec(&json!({ "count": count, "events": events, "contacts": contacts }))?;
    let response =
        session.client.send(Method::POST, "demo/users", "application/json", body).await?;
    let last = String::from_utf8_lossy(&response).lines().last().unwrap_or("").to_owned();
    let last: Value = serde_json::from_str(&last)
        .context("the node stopped before finishing; the data created so far remains")?;
    if let Some(message) = last["problem"]["message"].as_str() {
        anyhow::bail!("{message}");
    }
    session.print_object(&last)
}
