//! `posthouse run`: runs set-up if necessary, and then the services until the node is stopped.

mod acme;
mod alerts;
mod backups;
mod certificate_sync;
mod cluster;
mod dkim_keys;
mod etrn;
mod machine_accounts;
mod mail;
mod mailbox_provisioner;
mod metrics;
mod remote_images;
mod scrubber;
mod services;
mod signals;
mod sources;
#[cfg(test)]
mod testing;
mod unattended_setup;

use std::{collections::BTreeMap, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail};
use posthouse_api::UnboundPort;
use posthouse_auth::{ConnectionLimiter, ServerTls};
use posthouse_cluster::network::Network;
use posthouse_datadir::{DataDirectory, NodeConfig, Port, notice::SetupNotice, write_file};
use posthouse_provisioning::{
    Answers, BindDiagnosis, ClusterJoiner, PreflightChecker, apply, web as setup_pages,
};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use self::certificate_sync::CertificateSync;
pub(crate) use self::cluster::CLUSTER_CA_SECRET;
use crate::{
    certificates,
    cli::RunArguments,
    cli::setup as output,
    join::DataDirJoiner,
    listen::{self, UnboundPorts},
    restore::{self, DataDirRestorer},
    start::{LazyNode, OpenNode, SetupOpener, open},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The polling interval while startup waits for the directory or for other nodes.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long startup waits for a quorum.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between log messages while the node waits for the directory.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The listeners of the services.
pub(crate) type Listeners = Vec<(Port, TcpListener)>;

pub(crate) async fn run(data: &Path, arguments: &RunArguments) -> Result<()> {
    let layout = DataDirectory::create(data)?;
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
    let mut opened = match config.host.is_empty() {
        true => None,
        false => Some(open(&layout, &config).await?),
    };
    let is_set_up = opened
        .as_ref()
        .is_some_and(|open| open.identity.trust.joined || open.parts.directory.is_set_up());
    if !is_set_up {
        let lazy = LazyNode::new(layout.clone(), config.clone(), opened.take());
        if !set_up(&layout, &config, &tls, arguments, &lazy, &stop).await? {
            return close(lazy.take().await).await;
        }
        let profile = config.profile;
        let trial_level = arguments.max_level;
        config = NodeConfig { profile, trial_level, ..NodeConfig::load(&layout.data)? };
        certificates::reload(&layout.tls(), &config.host, &[], &tls)?;
        opened = lazy.take().await;
    }
    let open = match opened {
        Some(open) => open,
        // The node has joined a cluster and is not open yet.
        None => open(&layout, &config).await?,
    };
    // A killed process may have left the address file behind, which would suggest that this process
    // is already serving.
    let _ = std::fs::remove_file(layout.addresses());
    if !wait_for_directory(&open, &stop).await {
        return close(Some(open)).await;
    }
    if !is_still_member(&open).await {
        return close(Some(open)).await;
    }
    catch_up(&open).await;
    let mut certificate = CertificateSync::new(open.parts.clone(), layout.tls());
    if certificate.sync().await {
        let names = certificate.names();
        if let Err(error) = certificates::reload(&layout.tls(), &config.host, &names, &tls) {
            // The current certificate is sufficient to start with.
            tracing::error!(target: "error", "{error:#}");
        }
    }
    let listeners = bind(&config, &open.unbound).await;
    let outcome = match listeners {
        Ok(listeners) => {
            services::run(
                services::NodeResources {
                    layout: &layout,
                    config: &config,
                    tls,
                    open: &open,
                    metrics,
                },
                listeners,
                stop,
            )
            .await
        }
        Err(error) => Err(error),
    };
    let closed = close(Some(open)).await;
    // The address file of a stopped node must not suggest that the node is running.
    let _ = std::fs::remove_file(layout.addresses());
    match outcome {
        // A failed shutdown is ignored, because the restart recovers from it.
        Ok(services::ExitReason::Restart) => Err(restart_process()),
        outcome => outcome.map(drop).and(closed),
    }
}

/// Re-executes the server binary with the same arguments. Returns only on failure.
fn restart_process() -> anyhow::Error {
    use std::os::unix::process::CommandExt;
    let executable = match std::env::current_exe() {
        Ok(executable) => executable,
        Err(error) => return error.into(),
    };
    let error = std::process::Command::new(executable).args(std::env::args_os().skip(1)).exec();
    anyhow::Error::from(error).context("the program cannot be started anew")
}

/// Waits until a node that has joined has received the directory. Returns false if the node is
/// stopped first.
async fn wait_for_directory(open: &OpenNode, stop: &CancellationToken) -> bool {
    let directory = &open.parts.directory;
    if directory.is_set_up() {
        return true;
    }
    println!("This node has joined and waits for its copy of the directory.");
    signals::notify_ready("waiting for the directory");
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
            tracing::warn!(target: "warning", problems = problems.join("; "), "still waiting for the directory");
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
            tracing::warn!(target: "warning", "no majority answers: serving from this node's own copy of the directory, which may be behind");
        }
    }
}

async fn close(open: Option<OpenNode>) -> Result<()> {
    match open {
        Some(open) => {
            let stopped = open.node.shutdown().await.context("the node did not stop cleanly");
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
    let code = setup_pages::WebSetup::generate_code();
    let host = nix::unistd::gethostname()
        .ok()
        .and_then(|name| name.into_string().ok())
        .unwrap_or_default();
    let opener = Arc::new(SetupOpener(lazy.clone()));
    let setup = setup_pages::WebSetup::new(
        code.clone(),
        checker(&layout.data, config),
        opener,
        VERSION,
        host,
    );
    setup.set_joiner(Arc::new(joiner));
    setup.set_restorer(Arc::new(DataDirRestorer::new(layout, config, lazy)));
    let addresses = config.addresses().into_iter().filter(|(port, _)| *port == Port::Admin);
    let listeners = bind_all(addresses.collect()).await?;
    write_address_file(layout, &local_addresses(&listeners)?)?;
    let Some(address) = listeners.first().and_then(|(_, listener)| listener.local_addr().ok())
    else {
        bail!("the admin port is turned off in node.toml: set the node up with `posthouse setup`");
    };
    if !(SetupNotice { code: code.clone(), port: address.port() }).publish()? {
        println!(
            "This node is not set up yet. Open  https://{address}/  and give this code:  {code}"
        );
        println!(
            "Or set it up here: posthouse setup --data {} (stop this first).",
            layout.data.display()
        );
    }
    signals::notify_ready("waiting for set-up");
    warn_if_web_ui_missing();
    let stop_wizard = stop.child_token();
    let mut tasks = tokio::task::JoinSet::new();
    for (_, listener) in listeners {
        let router =
            posthouse_api::with_web_ui(setup_pages::router(setup.clone()), &crate::web_ui::WEB_UI);
        let options = services::http_options(
            Some(tls.clone()),
            ConnectionLimiter::new(),
            services::SETUP_LIMITS,
        );
        tasks.spawn(posthouse_http::serve(listener, options, router, stop_wizard.clone()));
    }
    let done = tokio::select! {
        host = setup.finished() => {
            println!("{host} is set up.");
            true
        }
        () = stop.cancelled() => false,
    };
    SetupNotice::withdraw();
    if done {
        unattended_setup::clear_problem_file(layout);
    }
    // The response to the last request is still sent, because `serve` lets running requests finish.
    stop_wizard.cancel();
    while tasks.join_next().await.is_some() {}
    Ok(done)
}

/// Sets up the node or joins a cluster, as the answers specify.
async fn apply_answers(
    answers: &Answers,
    joiner: &dyn ClusterJoiner,
    lazy: &Arc<LazyNode>,
) -> Result<()> {
    if answers.join.is_some() {
        let joined = posthouse_provisioning::join(answers, joiner).await?;
        tracing::info!(target: "config", cluster = joined.cluster, node = joined.node, "joined as the answers file says");
        println!("This is node {} of {} now.", joined.node, joined.cluster);
        return Ok(());
    }
    let outcome = apply(answers, &SetupOpener(lazy.clone())).await?;
    tracing::info!(target: "config", host = answers.host, "set up from the answers file");
    println!("{} is set up.", answers.host);
    output::print_outcome(&outcome);
    Ok(())
}

fn answers(arguments: &RunArguments) -> Result<Option<Answers>> {
    let from_systemd = || {
        let folder = std::env::var_os("CREDENTIALS_DIRECTORY")?;
        Some(Path::new(&folder).join("answers")).filter(|path| path.exists())
    };
    let path = arguments.answers.clone().or_else(from_systemd);
    path.map(|path| output::read_answers(&path)).transpose()
}

/// Logs how to obtain the web UI if the binary was built without it.
fn warn_if_web_ui_missing() {
    if !crate::web_ui::HAS_WEB_UI {
        tracing::warn!(
            target: "warning",
            "this program was built without its web pages: install Node.js 20.19 or later with npm, and install Posthouse again"
        );
    }
}

/// Returns the set-up checks for a node with this data directory and configuration.
pub(crate) fn checker(data: &Path, config: &NodeConfig) -> PreflightChecker {
    let named = |(port, address): (Port, SocketAddr)| (port.name().to_owned(), address);
    // The admin port is excluded because the running node uses it.
    let busy = |port: Port| matches!(port, Port::Admin);
    let listen =
        config.addresses().into_iter().filter(|(port, _)| !busy(*port)).map(named).collect();
    PreflightChecker { data: data.to_owned(), listen }
}

/// Binds the service ports that are currently free, so that one busy port does not block the other
/// services.
async fn bind(config: &NodeConfig, unbound: &UnboundPorts) -> Result<Listeners> {
    let mut listeners = Vec::new();
    // The cluster links have already bound their port.
    let addresses = config.addresses().into_iter().filter(|(port, _)| *port != Port::Nodes);
    for (port, address) in addresses {
        if let Some(listener) = unbound.try_bind(port, address).await? {
            listeners.push((port, listener));
        }
    }
    match unbound.problems().first() {
        Some(UnboundPort { service, address, reason, remedy }) if listeners.is_empty() => {
            bail!("no port is free: {service} cannot listen on {address}: {reason}; {remedy}")
        }
        _ => Ok(listeners),
    }
}

async fn bind_all(addresses: Vec<(Port, SocketAddr)>) -> Result<Listeners> {
    let mut listeners = Vec::new();
    for (port, address) in addresses {
        let listener = listen::bind(address).await.map_err(|error| {
            let BindDiagnosis { reason, remedy, .. } = BindDiagnosis::from_error(address, &error);
            anyhow::anyhow!("{} cannot listen on {address}: {reason}; {remedy}", port.name())
        })?;
        listeners.push((port, listener));
    }
    Ok(listeners)
}

fn local_addresses(listeners: &Listeners) -> Result<Vec<(Port, SocketAddr)>> {
    listeners.iter().map(|(port, listener)| Ok((*port, listener.local_addr()?))).collect()
}

/// Writes the addresses of the services and the cluster links to a file, for the CLI and for
/// administrators.
fn write_address_file(layout: &DataDirectory, bound: &[(Port, SocketAddr)]) -> Result<()> {
    let mut addresses = BTreeMap::new();
    for (port, mut address) in bound.iter().copied() {
        if address.ip().is_unspecified() {
            address.set_ip(std::net::Ipv4Addr::LOCALHOST.into());
        }
        addresses.entry(port).or_insert(address);
    }
    write_file(&layout.addresses(), serde_json::to_string_pretty(&addresses)?.as_bytes(), false)
}
