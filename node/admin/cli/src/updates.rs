//! `posthouse update cluster`: updates all appliances of the cluster.

use std::{fs::File, io::Read, time::Duration};

use anyhow::{Context, Result, bail};
use clap::Subcommand;
use hyper::Method;
use posthouse_api_types::{
    FetchInput, MAX_BODY, OfferedUpdate, RoundInput, UpdateRound, UpdateStatus,
};
use serde_json::Value;

use super::CliSession;

/// The interval at which the node is polled while it downloads an update.
const DOWNLOAD_POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Subcommand)]
pub enum ClusterUpdateCommand {
    /// Show the release of each node and the progress of the update.
    Status,
    /// Upload an update to this node and restart the nodes with it, one at a time. The rollout
    /// stops at the first failure.
    #[command(after_help = "\
Examples:
  posthouse update cluster start posthouse-1.1.0.update
  posthouse update cluster start https://updates.example.test/posthouse-1.1.0.update
  posthouse update cluster start posthouse-1.1.0.update --node n3      update only this node
  posthouse update cluster status")]
    Start {
        /// File or URL.
        source: String,
        /// Update only this node, given by number or host name. Can be repeated.
        #[arg(long = "node")]
        nodes: Vec<String>,
    },
    /// Stop the rollout and leave the remaining nodes unchanged.
    Stop,
}

/// Runs a command of `posthouse update cluster`.
pub async fn updates(session: &CliSession, command: ClusterUpdateCommand) -> Result<()> {
    match command {
        ClusterUpdateCommand::Status => status(session).await,
        ClusterUpdateCommand::Start { source, nodes } => {
            let mut node_ids = Vec::new();
            for node in &nodes {
                node_ids.push(session.node_id(node).await?);
            }
            match source.contains("://") {
                true => fetch(session, &source).await?,
                false => upload(session, &source).await?,
            }
            let input = RoundInput { nodes: node_ids };
            let round = session.post_as::<UpdateRound>("updates/round", &input).await?;
            let text = format!(
                "{} is being installed on the nodes {:?}, one at a time: see `posthouse update \
                 cluster status`.",
                round.version, round.waiting
            );
            session.print_success(&text, &round.json)
        }
        ClusterUpdateCommand::Stop => {
            session.delete("updates/round").await?;
            session.print_success(
                "The rollout was stopped. The remaining nodes are not updated.",
                &Value::Null,
            )
        }
    }
}

/// Uploads a file to the node in chunks of the maximum request size.
async fn upload(session: &CliSession, path: &str) -> Result<()> {
    let mut file = File::open(path).with_context(|| format!("cannot read {path}"))?;
    let size = file.metadata()?.len();
    let mut offset = 0;
    while offset < size || offset == 0 {
        let mut part = Vec::new();
        file.by_ref().take(MAX_BODY as u64).read_to_end(&mut part)?;
        let length = part.len() as u64;
        let url = format!("updates/file?offset={offset}&size={size}");
        session.client.send(Method::PUT, &url, "application/octet-stream", part).await?;
        if length == 0 {
            break;
        }
        offset += length;
    }
    Ok(())
}

/// Makes the node download the update, and waits for the download to complete.
async fn fetch(session: &CliSession, url: &str) -> Result<()> {
    session.post("updates/fetch", &FetchInput { url: url.to_owned() }).await?;
    loop {
        tokio::time::sleep(DOWNLOAD_POLL_INTERVAL).await;
        let status = session.get_as::<UpdateStatus>("updates").await?.body;
        match status.offered {
            Some(OfferedUpdate { problem, .. }) if !problem.is_empty() => bail!("{problem}"),
            Some(offered) if !offered.version.is_empty() => return Ok(()),
            _ => {}
        }
    }
}

async fn status(session: &CliSession) -> Result<()> {
    let status = session.get_as::<UpdateStatus>("updates").await?;
    if session.json {
        return session.print_object(&status.json);
    }
    for node in &status.nodes {
        let trial = if node.on_trial { ", trial boot" } else { "" };
        say!("{:3} {:32} {}{trial}", node.node, node.host, node.running);
        for text in [&node.work, &node.last, &node.note].into_iter().filter(|text| !text.is_empty())
        {
            say!("    {text}");
        }
    }
    if let Some(round) = &status.round {
        let state = format!("{:?}", round.state).to_lowercase();
        say!(
            "\nUpdate to {}: {state}, updated nodes {:?}, remaining nodes {:?}",
            round.version,
            round.done,
            round.waiting
        );
        if !round.note.is_empty() {
            say!("    {}", round.note);
        }
    }
    Ok(())
}
