//! `posthouse run`: runs set-up if necessary, and then the services until the node is stopped.

mod alerts;
mod backups;
mod duplicate;
mod http_proxy;
mod listeners;
mod log_retention;
mod metrics;
mod push_client;
mod quarantine;
mod remote_images;
mod services;
mod setup_wizard;
mod signals;
#[cfg(test)]
mod testing;
mod unattended_setup;
mod upgrade;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result};
use clap::Args;
use posthouse_auth::ServerTls;
use posthouse_certificates::{CertificateSync, files as certificates};
use posthouse_cluster::network::Network;
use posthouse_control::{
    cluster,
    start::{OpenNode, open},
    vm_generation,
};
use posthouse_datadir::{DataDirectory, NodeConfig, PortProfile};
use posthouse_provisioning::Answers;
use tokio_util::sync::CancellationToken;

use self::services::NodeResources;
use crate::{
    join::DataDirJoiner,
    lazy_node::LazyNode,
    restore,
    setup::{apply_answers, read_answers},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The polling interval while startup waits for the directory or for other nodes.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long startup waits for a quorum.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between log messages while the node waits for the directory.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Options for running the node.
#[derive(Clone, Debug, Args)]
pub(crate) struct RunArguments {
    /// Port profile for services that `node.toml` does not configure: well-known ports,
    /// unprivileged ports on 127.0.0.1, or any free ports.
    #[arg(long, value_enum)]
    pub(crate) listen: Option<PortProfile>,
    /// Set up a new node from this answers file (TOML). Defaults to the systemd credential
    /// `answers`, if it exists.
    #[arg(long)]
    pub(crate) answers: Option<PathBuf>,
    /// Highest cluster feature level to support. If `node.toml` also sets a limit, the lower one
    /// applies. The appliance sets this option while an update is on trial.
    #[arg(long, env = "POSTHOUSE_MAX_LEVEL", hide = true)]
    pub(crate) max_level: Option<u32>,
    /// Log format.
    #[arg(long, value_enum, default_value_t)]
    pub(crate) log_format: posthouse_logging::LogFormat,
    /// Log filter, such as `info,mail=debug`.
    #[arg(long, env = "POSTHOUSE_LOG")]
    pub(crate) log_filter: Option<String>,
}

pub(crate) async fn run(data: &Path, arguments: &RunArguments) -> Result<()> {
    // A release on trial that cannot run must leave the data as the previous release wrote it.
    let stored = NodeConfig::load(data).unwrap_or_default();
    NodeConfig { trial_level: arguments.max_level, ..stored }.check_level()?;
    let layout = DataDirectory::create(data)?;
    posthouse_memory::set_spill_folder(layout.data.clone());
    posthouse_net::descriptors::raise_limit();
    posthouse_alerts::PANICS.persist(layout.panics());
    restore::clean_up_interrupted(&layout)?;
    let mut config = NodeConfig::load(&layout.data)?;
    if let Some(profile) = arguments.listen {
        config.profile = profile;
    }
    config.trial_level = arguments.max_level;
    let stop = CancellationToken::new();
    signals::stop_on_signal(stop.clone());
    let tls = certificates::prepare(&layout.tls(), &config.host)?;
    let metrics = metrics::install()?;
    let Some(mut open) = open_or_set_up(&layout, &mut config, &tls, arguments, &stop).await? else {
        return Ok(());
    };
    // The log files are opened only now, because set-up writes nothing before its last step, and an
    // open node has the data directory to itself.
    posthouse_logging::LOG_BUFFER.persist(layout.server_log());
    // A killed process may have left the address file behind, which would suggest that this process
    // is already serving.
    listeners::withdraw(&layout);
    let stop_serving = duplicate::stop_when_refused(&open.links, &stop);
    if !wait_for_directory(&open, &stop_serving).await {
        return close(Some(open), &stop).await;
    }
    if let Err(error) = cluster::renew_at_startup(&mut open, &layout) {
        // The running node tries again.
        tracing::warn!(target: "warning", "cannot renew the cluster certificate: {error:#}");
    }
    if stop_serving.run_until_cancelled(is_still_member(&open)).await != Some(true) {
        return close(Some(open), &stop).await;
    }
    catch_up(&open).await;
    let prepared = prepare_data(&layout, &open, &stop_serving).await;
    listeners::withdraw(&layout);
    if prepared.is_none() {
        return close(Some(open), &stop).await;
    }
    // The site may have blocked a user while this node was down.
    cluster::exchange_blocks(&open.parts, &open.links).await;
    vm_generation::require_quorum(&layout, &open.parts, &stop_serving).await;
    let mut certificate = CertificateSync::new(open.parts.clone(), layout.tls());
    if certificate.sync().await {
        let names = certificate.names();
        if let Err(error) = certificates::reload(&layout.tls(), &config.host, &names, &tls) {
            // The error is only logged, because the node can start with its current certificate.
            tracing::error!(target: "error", "{error:#}");
        }
    }
    let outcome = match listeners::bind_fixed(&config, &open.unbound).await {
        Ok(listeners) => {
            let node =
                NodeResources { layout: &layout, config: &config, tls, open: &open, metrics };
            services::run(node, listeners, stop_serving).await
        }
        Err(error) => Err(error),
    };
    // The address file of a stopped node must not suggest that the node is running.
    listeners::withdraw(&layout);
    let closed = close(Some(open), &stop).await;
    match outcome {
        // A failed shutdown is ignored, because the restart recovers from it.
        Ok(services::ExitReason::Restart) => Err(restart_process()),
        outcome => outcome.map(drop).and(closed),
    }
}

/// Upgrades old data, and provides for a disk that has gone back in time. Returns `None` if the node
/// is stopped first.
async fn prepare_data(
    layout: &DataDirectory,
    open: &OpenNode,
    stop: &CancellationToken,
) -> Option<()> {
    let parts = &open.parts;
    let was_old = parts.directory.needs_upgrade();
    stop.run_until_cancelled(upgrade::raise_level(layout, parts)).await?;
    if let Err(error) = open.downtimes.skip(parts).await {
        tracing::warn!(target: "warning", "cannot skip the UIDs of the downtime: {error:#}");
    }
    if let Err(error) = vm_generation::check(layout, parts).await {
        tracing::error!(target: "error", "cannot act on the VM generation ID: {error:#}");
    }
    // Nodes that start together migrate into each other's stores, which must accept that by then.
    parts.stores.set_starting(false);
    stop.run_until_cancelled(upgrade::migrate_documents(parts, was_old)).await
}

/// Opens the node, and sets it up first if necessary, which updates `config`. Returns `None` if the
/// node is stopped before it is set up.
async fn open_or_set_up(
    layout: &DataDirectory,
    config: &mut NodeConfig,
    tls: &ServerTls,
    arguments: &RunArguments,
    stop: &CancellationToken,
) -> Result<Option<OpenNode>> {
    let mut opened = match config.host.is_empty() {
        true => None,
        false => Some(open(layout, config).await?),
    };
    let is_set_up = opened
        .as_ref()
        .is_some_and(|open| open.identity.trust.joined || open.parts.directory.is_set_up());
    if !is_set_up {
        let lazy = LazyNode::new(layout.clone(), config.clone(), opened.take());
        if !set_up(layout, config, tls, arguments, &lazy, stop).await? {
            return close(lazy.take().await, stop).await.map(|()| None);
        }
        let profile = config.profile;
        let trial_level = arguments.max_level;
        *config = NodeConfig { profile, trial_level, ..NodeConfig::load(&layout.data)? };
        certificates::reload(&layout.tls(), &config.host, &[], tls)?;
        opened = lazy.take().await;
    }
    match opened {
        Some(open) => Ok(Some(open)),
        // Set-up has joined a cluster without opening the node, so the node is opened here.
        None => open(layout, config).await.map(Some),
    }
}

/// Re-executes the server binary with the same arguments. Returns only on failure.
fn restart_process() -> anyhow::Error {
    use std::os::unix::process::CommandExt;
    let executable = match std::env::current_exe() {
        Ok(executable) => executable,
        Err(error) => return error.into(),
    };
    posthouse_logging::finish(None);
    let error = std::process::Command::new(executable).args(std::env::args_os().skip(1)).exec();
    anyhow::Error::from(error).context("cannot restart the server process")
}

/// Waits until a node that has joined has received the directory. Returns false if the node is
/// stopped first.
async fn wait_for_directory(open: &OpenNode, stop: &CancellationToken) -> bool {
    let directory = &open.parts.directory;
    if directory.is_set_up() {
        return true;
    }
    println!("This node has joined and is waiting for its replica of the configuration database.");
    signals::notify_ready("waiting for the configuration database");
    let mut since_last_log = Duration::ZERO;
    while !directory.is_set_up() {
        tokio::select! {
            () = stop.cancelled() => return false,
            () = open.parts.env.clock.sleep(STARTUP_POLL_INTERVAL) => since_last_log += STARTUP_POLL_INTERVAL,
        }
        if since_last_log >= WAIT_LOG_INTERVAL {
            since_last_log = Duration::ZERO;
            let problems: Vec<_> =
                open.links.peers().into_iter().filter_map(|peer| peer.problem).collect();
            tracing::warn!(target: "warning", problems = problems.join("; "),
                "still waiting for the configuration database");
        }
    }
    true
}

/// Returns false if this node was removed from the cluster while it was offline. Without asking its
/// peers, the node would accept mail that no user can see and resend mail that other nodes sent
/// long ago. If no peer responds within the timeout, the node assumes that it is still a member.
async fn is_still_member(open: &OpenNode) -> bool {
    let (links, clock) = (&open.links, &open.parts.env.clock);
    let peer_responded = || links.is_removed() || links.peers().iter().any(|peer| peer.reachable);
    let peer_responded = async {
        while !links.peers().is_empty() && !peer_responded() {
            clock.sleep(STARTUP_POLL_INTERVAL).await;
        }
    };
    tokio::select! { () = peer_responded => {}, () = clock.sleep(CATCH_UP_TIMEOUT) => {} }
    if links.is_removed() {
        tracing::error!(target: "error", "{}", cluster::REMOVED_MESSAGE);
    }
    !links.is_removed()
}

/// Waits until the local directory has applied everything that was committed before startup, so
/// that state which the node served before it stopped or crashed does not regress. Without a
/// quorum, the node serves its local copy.
async fn catch_up(open: &OpenNode) {
    let clock = &open.parts.env.clock;
    let current = async {
        while open.parts.directory.group().read_barrier().await.is_err() {
            clock.sleep(STARTUP_POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        () = current => {}
        () = clock.sleep(CATCH_UP_TIMEOUT) => {
            tracing::warn!(target: "warning",
                "no quorum: serving from this node's replica of the configuration database, \
                 which may be out of date");
        }
    }
}

/// Stops the node. A duplicate keeps its links until `stop`, so that its peers keep reporting it.
async fn close(open: Option<OpenNode>, stop: &CancellationToken) -> Result<()> {
    match open {
        Some(open) => {
            let stopped = open.node.shutdown().await.context("the node did not stop cleanly");
            if open.links.is_duplicate() {
                duplicate::idle(stop).await;
            }
            open.links.stop().await;
            stopped
        }
        None => Ok(()),
    }
}

/// Sets up the node from an answers file or through the set-up wizard. Returns false if the node is
/// stopped first.
async fn set_up(
    layout: &DataDirectory,
    config: &NodeConfig,
    tls: &ServerTls,
    arguments: &RunArguments,
    lazy: &Arc<LazyNode>,
    stop: &CancellationToken,
) -> Result<bool> {
    let joiner = DataDirJoiner { layout: layout.clone(), config: config.clone() };
    if let Some(answers) = answers(arguments)? {
        return apply_answers(&answers, &joiner, lazy).await.map(|()| true);
    }
    match unattended_setup::apply_answers_file(layout, &joiner, lazy, stop).await? {
        unattended_setup::UnattendedOutcome::NoUsableAnswers => {}
        unattended_setup::UnattendedOutcome::Applied => return Ok(true),
        unattended_setup::UnattendedOutcome::Stopped => return Ok(false),
    }
    setup_wizard::run(joiner, tls, lazy, stop).await
}

fn answers(arguments: &RunArguments) -> Result<Option<Answers>> {
    let from_systemd = || {
        let folder = std::env::var_os("CREDENTIALS_DIRECTORY")?;
        Some(Path::new(&folder).join("answers")).filter(|path| path.exists())
    };
    let path = arguments.answers.clone().or_else(from_systemd);
    path.map(|path| read_answers(&path, None)).transpose()
}

/// Logs how to obtain the web UI if the binary was built without it.
fn warn_if_web_ui_missing() {
    if !crate::web_ui::HAS_WEB_UI {
        tracing::warn!(
            target: "warning",
            "Posthouse was built without the admin console and webmail: install Node.js 26 or \
             later with npm, and reinstall Posthouse"
        );
    }
}
