//! `posthouse update cluster`: updates all appliances of the cluster.

use std::{fs::File, io::Read, time::Duration};

use anyhow::{Context, Result, bail};
use clap::Subcommand;
use hyper::Method;
use posthouse_api_types::{
    InstallReleaseInput, MAX_BODY, NodeUpdate, OfferedUpdate, RollingUpdate, RollingUpdateInput,
    RollingUpdateState, UpdateCheck, UpdateDownloadInput, UpdateSettings, UpdateStatus,
};
use serde_json::{Value, json};

use super::{
    CliSession,
    client::ApiResponse,
    layout::hanging,
    output::{TableColumn, sanitized},
};

/// The interval at which the node is polled while it downloads an update.
const DOWNLOAD_POLL_INTERVAL: Duration = Duration::from_secs(1);

const NODES: &[TableColumn<NodeUpdate>] = &[
    ("NODE", |node| json!(node.node)),
    ("HOST", |node| json!(node.host)),
    ("VERSION", |node| match node.on_trial {
        true => json!(format!("{}, trial boot", node.running)),
        false => json!(node.running),
    }),
];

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
    /// Show or change where the nodes check for releases, and when appliances install them.
    #[command(after_help = "\
Examples:
  posthouse update cluster settings --index-url https://updates.example.test/releases.index
  posthouse update cluster settings --window 'Sun 02:00-04:00'")]
    Settings {
        /// URL of the signed release index. An empty value turns checks off.
        #[arg(long, value_name = "URL")]
        index_url: Option<String>,
        /// Times at which updates start automatically. An empty value removes the window.
        #[arg(long, value_name = "TIMES")]
        window: Option<String>,
    },
    /// Check for a new release now.
    Check,
    /// Download the available release and install it on all appliances, one at a time.
    Install,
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
            let input = RollingUpdateInput { nodes: node_ids };
            let round = session.post_as::<RollingUpdate>("updates/round", &input).await?;
            let text = format!(
                "{} is being installed on the nodes {}, one at a time: see `posthouse update \
                 cluster status`.",
                round.version,
                name_nodes(&round.waiting, &[])
            );
            session.print_success(&text, &round.json)
        }
        ClusterUpdateCommand::Settings { index_url, window } => {
            settings(session, index_url, window).await
        }
        ClusterUpdateCommand::Check => {
            let check = check(session).await?;
            session.print_success(&describe_available(&check), &check.json)
        }
        ClusterUpdateCommand::Install => install(session).await,
        ClusterUpdateCommand::Stop => {
            session.delete("updates/round").await?;
            session.print_success(
                "The rollout was stopped. The remaining nodes are not updated.",
                &Value::Null,
            )
        }
    }
}

async fn settings(
    session: &CliSession,
    index_url: Option<String>,
    window: Option<String>,
) -> Result<()> {
    let stored = session.get_as::<UpdateSettings>("updates/settings").await?;
    if index_url.is_none() && window.is_none() {
        return session.print_success(&describe_settings(&stored), &stored.json);
    }
    let stored = stored.body;
    let index_url = index_url.unwrap_or(stored.index_url);
    let window = if index_url.is_empty() { window } else { window.or(stored.window) };
    let input = UpdateSettings { index_url, window };
    let saved = session.put_as::<UpdateSettings>("updates/settings", &input).await?;
    let text = format!("The settings were saved.\n{}", describe_settings(&saved));
    session.print_success(&text, &saved.json)
}

fn describe_settings(UpdateSettings { index_url, window }: &UpdateSettings) -> String {
    if index_url.is_empty() {
        return "The nodes do not check for releases.".to_owned();
    }
    let window = window.as_deref().filter(|times| !times.is_empty()).unwrap_or("none");
    format!("Release index: {}\nUpdate window: {}", sanitized(index_url), sanitized(window))
}

async fn check(session: &CliSession) -> Result<ApiResponse<UpdateCheck>> {
    let check = session.post_as::<UpdateCheck>("updates/check", &json!({})).await?;
    if !check.problem.is_empty() {
        bail!("{}", check.problem);
    }
    Ok(check)
}

fn describe_available(check: &UpdateCheck) -> String {
    let Some(release) = &check.available else { return "This node is up to date.".to_owned() };
    let noun = if release.security { "Security update" } else { "Update" };
    let notes = release.notes_url.as_ref().map(|url| format!(" Release notes: {url}"));
    format!("{noun} {} is available.{}", release.version, notes.unwrap_or_default())
}

async fn install(session: &CliSession) -> Result<()> {
    let check = check(session).await?;
    let Some(release) = &check.available else {
        session.client.note_changed(Some(false));
        return session.print_state(&describe_available(&check), &check.json);
    };
    let version = &release.version;
    session.post("updates/install", &InstallReleaseInput { version: version.clone() }).await?;
    wait_for_download(session).await?;
    let text = format!(
        "{version} has been downloaded: follow its installation with `posthouse update cluster \
         status`."
    );
    session.print_success(&text, &check.json)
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
    session.post("updates/fetch", &UpdateDownloadInput { url: url.to_owned() }).await?;
    wait_for_download(session).await
}

async fn wait_for_download(session: &CliSession) -> Result<()> {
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
    session.print_rows(&status.json, &status.nodes, None, NODES)?;
    for node in &status.nodes {
        for text in [&node.work, &node.last, &node.note] {
            print_note(&format!("Node {}: ", node.node), text);
        }
    }
    if status.check.available.is_some() {
        say!("\n{}", describe_available(&status.check));
    }
    let download_problem = status.offered.as_ref().map_or("", |offered| offered.problem.as_str());
    for (label, problem) in [
        ("The last check failed", status.check.problem.as_str()),
        ("The automatic update failed", status.check.window_problem.as_str()),
        ("The last download was discarded", download_problem),
    ] {
        if !problem.is_empty() {
            say!("{label}: {}", sanitized(problem));
        }
    }
    if let Some(round) = &status.round {
        let state = match round.state {
            RollingUpdateState::Running => "running",
            RollingUpdateState::Done => "done",
            RollingUpdateState::Stopped => "stopped",
        };
        say!("\nUpdate to {}: {state}", sanitized(&round.version));
        print_note("  Updated:   ", &name_nodes(&round.done, &status.nodes));
        print_note("  Remaining: ", &name_nodes(&round.waiting, &status.nodes));
        print_note("  ", &round.note);
    }
    Ok(())
}

/// Prints nothing for an empty text.
fn print_note(prefix: &str, text: &str) {
    for line in hanging(prefix, text) {
        say!("{line}");
    }
}

/// Lists nodes by their host names, or by their numbers if they are not among `known`.
fn name_nodes(ids: &[u64], known: &[NodeUpdate]) -> String {
    let name = |id: &u64| match known.iter().find(|node| node.node == *id) {
        Some(node) => node.host.clone(),
        None => id.to_string(),
    };
    Vec::from_iter(ids.iter().map(name)).join(", ")
}
