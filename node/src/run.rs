//! `posthouse run`: runs set-up if necessary, and then the services until the node is stopped.

mod acme;
mod backups;
mod caretaker;
mod certificate;
mod cluster;
mod keeper;
mod mail;
mod membership;
mod metrics;
mod notices;
mod offered;
mod pickups;
mod services;
mod signing_keys;
mod sources;
#[cfg(test)]
mod testing;
mod wait;
mod web;

use std::{collections::BTreeMap, net::SocketAddr, path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail};
use posthouse_auth::{Gate, ServerTls};
use posthouse_cluster::network::Network;
use posthouse_datadir::{Layout, NodeConfig, Port, notice::SetupNotice, write_file};
use posthouse_http::SilentPort;
use posthouse_provisioning::{Answers, Checker, Joiner, PortProblem, apply, web as setup_pages};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use self::certificate::Certificate;
pub(crate) use self::cluster::AUTHORITY;
use crate::{
    certificates,
    cli::RunArguments,
    cli::setup as output,
    join::FolderJoiner,
    listen::{self, Silent},
    restore::{self, FolderRestorer},
    start::{LazyOpen, Open, SetupOpener, open},
};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The polling interval while startup waits for the directory or for other nodes.
const COPY_LOOK: Duration = Duration::from_millis(50);
/// How long startup waits for a quorum.
const CATCH_UP: Duration = Duration::from_secs(5);
/// The interval between log messages while the node waits for the directory.
const COPY_TELL: Duration = Duration::from_secs(10);

/// The listeners of the services.
pub(crate) type Listeners = Vec<(Port, TcpListener)>;

pub(crate) async fn run(data: &Path, arguments: &RunArguments) -> Result<()> {
    let layout = Layout::create(data)?;
    restore::clean_up(&layout)?;
    let mut config = NodeConfig::load(&layout.data)?;
    if let Some(profile) = arguments.listen {
        config.profile = profile;
    }
    config.trial_level = arguments.max_level;
    let stop = CancellationToken::new();
    wait::stop_on_signal(stop.clone());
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
        let lazy = LazyOpen::new(layout.clone(), config.clone(), opened.take());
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
    if !first_copy(&open, &stop).await {
        return close(Some(open)).await;
    }
    if !belongs(&open).await {
        return close(Some(open)).await;
    }
    catch_up(&open).await;
    let mut certificate = Certificate::new(open.parts.clone(), layout.tls());
    if certificate.follow().await {
        let names = certificate.names();
        if let Err(error) = certificates::reload(&layout.tls(), &config.host, &names, &tls) {
            // The current certificate is sufficient to start with.
            tracing::error!(target: "error", "{error:#}");
        }
    }
    let listeners = bind(&config, &open.silent).await;
    let outcome = match listeners {
        Ok(listeners) => {
            services::run(
                services::Node { layout: &layout, config: &config, tls, open: &open, metrics },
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
        Ok(services::End::Anew) => Err(start_anew()),
        outcome => outcome.map(drop).and(closed),
    }
}

/// Re-executes the server binary with the same arguments. Returns only on failure.
fn start_anew() -> anyhow::Error {
    use std::os::unix::process::CommandExt;
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return error.into(),
    };
    let error = std::process::Command::new(program).args(std::env::args_os().skip(1)).exec();
    anyhow::Error::from(error).context("the program cannot be started anew")
}

/// Waits until a node that has joined has received the directory. Returns false if the node is
/// stopped first.
async fn first_copy(open: &Open, stop: &CancellationToken) -> bool {
    let directory = &open.parts.directory;
    if directory.is_set_up() {
        return true;
    }
    println!("This node has joined and waits for its copy of the directory.");
    wait::tell_ready("waiting for the directory");
    let mut told = Duration::ZERO;
    while !directory.is_set_up() {
        tokio::select! {
            () = stop.cancelled() => return false,
            () = open.parts.env.clock.sleep(COPY_LOOK) => told += COPY_LOOK,
        }
        if told >= COPY_TELL {
            told = Duration::ZERO;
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
async fn belongs(open: &Open) -> bool {
    let (links, clock) = (&open.links, &open.parts.env.clock);
    let heard = || links.removed() || links.peers().iter().any(|peer| peer.reachable);
    let heard = async {
        while !links.peers().is_empty() && !heard() {
            clock.sleep(COPY_LOOK).await;
        }
    };
    tokio::select! { () = heard => {}, () = clock.sleep(CATCH_UP) => {} }
    if links.removed() {
        tracing::error!(target: "error", "{}", cluster::REMOVED);
    }
    !links.removed()
}

/// Waits until the local directory has applied everything that was committed before startup, so
/// that state which the node served before it stopped or crashed does not regress. Without a
/// quorum, the node serves its local copy.
async fn catch_up(open: &Open) {
    let clock = &open.parts.env.clock;
    let current = async {
        while open.parts.directory.group().read_barrier().await.is_err() {
            clock.sleep(COPY_LOOK).await;
        }
    };
    tokio::select! {
        () = current => {}
        () = clock.sleep(CATCH_UP) => {
            tracing::warn!(target: "warning", "no majority answers: serving from this node's own copy of the directory, which may be behind");
        }
    }
}

async fn close(open: Option<Open>) -> Result<()> {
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
    layout: &Layout,
    config: &NodeConfig,
    tls: &ServerTls,
    arguments: &RunArguments,
    lazy: &Arc<LazyOpen>,
    stop: &CancellationToken,
) -> Result<bool> {
    let joiner = FolderJoiner { layout: layout.clone(), config: config.clone() };
    if let Some(answers) = answers(arguments)? {
        return apply_answers(&answers, &joiner, lazy).await.map(|()| true);
    }
    match offered::answer(layout, &joiner, lazy, stop).await? {
        offered::Offered::Nothing => {}
        offered::Offered::Applied => return Ok(true),
        offered::Offered::Stopped => return Ok(false),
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
    setup.join_by(Arc::new(joiner));
    setup.restore_by(Arc::new(FolderRestorer::new(layout, config, lazy)));
    let addresses = config.addresses().into_iter().filter(|(port, _)| *port == Port::Admin);
    let listeners = bind_all(addresses.collect()).await?;
    publish(layout, &places(&listeners)?)?;
    let Some(address) = listeners.first().and_then(|(_, listener)| listener.local_addr().ok())
    else {
        bail!("the admin port is turned off in node.toml: set the node up with `posthouse setup`");
    };
    if !(SetupNotice { code: code.clone(), port: address.port() }).tell()? {
        println!(
            "This node is not set up yet. Open  https://{address}/  and give this code:  {code}"
        );
        println!(
            "Or set it up here: posthouse setup --data {} (stop this first).",
            layout.data.display()
        );
    }
    wait::tell_ready("waiting for set-up");
    tell_missing_pages();
    let pages = stop.child_token();
    let mut tasks = tokio::task::JoinSet::new();
    for (_, listener) in listeners {
        let router = posthouse_http::pages(setup_pages::router(setup.clone()));
        let options =
            services::http_options(Some(tls.clone()), Gate::new(), services::SETUP_LIMITS);
        tasks.spawn(posthouse_http::serve(listener, options, router, pages.clone()));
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
        offered::forget(layout);
    }
    // The response to the last request is still sent, because `serve` lets running requests finish.
    pages.cancel();
    while tasks.join_next().await.is_some() {}
    Ok(done)
}

/// Sets up the node or joins a cluster, as the answers specify.
async fn apply_answers(answers: &Answers, joiner: &dyn Joiner, lazy: &Arc<LazyOpen>) -> Result<()> {
    if answers.join.is_some() {
        let joined = posthouse_provisioning::join(answers, joiner).await?;
        tracing::info!(target: "config", cluster = joined.cluster, node = joined.node, "joined as the answers file says");
        println!("This is node {} of {} now.", joined.node, joined.cluster);
        return Ok(());
    }
    let outcome = apply(answers, &SetupOpener(lazy.clone())).await?;
    tracing::info!(target: "config", host = answers.host, "set up from the answers file");
    println!("{} is set up.", answers.host);
    output::show(&outcome);
    Ok(())
}

fn answers(arguments: &RunArguments) -> Result<Option<Answers>> {
    let from_systemd = || {
        let folder = std::env::var_os("CREDENTIALS_DIRECTORY")?;
        Some(Path::new(&folder).join("answers")).filter(|path| path.exists())
    };
    let path = arguments.answers.clone().or_else(from_systemd);
    path.map(|path| output::read(&path)).transpose()
}

/// Logs how to obtain the web UI if the binary was built without it.
fn tell_missing_pages() {
    if !posthouse_http::HAS_PAGES {
        tracing::warn!(
            target: "warning",
            "this program was built without its web pages: install Node.js 20.19 or later with npm, and install Posthouse again"
        );
    }
}

/// Returns the set-up checks for a node with this data directory and configuration.
pub(crate) fn checker(data: &Path, config: &NodeConfig) -> Checker {
    let named = |(port, address): (Port, SocketAddr)| (port.name().to_owned(), address);
    // The admin port is excluded because the running node uses it.
    let busy = |port: Port| matches!(port, Port::Admin);
    let listen =
        config.addresses().into_iter().filter(|(port, _)| !busy(*port)).map(named).collect();
    Checker { data: data.to_owned(), listen }
}

/// Binds the service ports that are currently free, so that one busy port does not block the other
/// services.
async fn bind(config: &NodeConfig, silent: &Silent) -> Result<Listeners> {
    let mut listeners = Vec::new();
    // The cluster links have already bound their port.
    let addresses = config.addresses().into_iter().filter(|(port, _)| *port != Port::Nodes);
    for (port, address) in addresses {
        if let Some(listener) = silent.listen(port, address).await? {
            listeners.push((port, listener));
        }
    }
    match silent.told().first() {
        Some(SilentPort { service, address, reason, remedy }) if listeners.is_empty() => {
            bail!("no port is free: {service} cannot listen on {address}: {reason}; {remedy}")
        }
        _ => Ok(listeners),
    }
}

async fn bind_all(addresses: Vec<(Port, SocketAddr)>) -> Result<Listeners> {
    let mut listeners = Vec::new();
    for (port, address) in addresses {
        let listener = listen::bind(address).await.map_err(|error| {
            let PortProblem { reason, remedy, .. } = PortProblem::of(address, &error);
            anyhow::anyhow!("{} cannot listen on {address}: {reason}; {remedy}", port.name())
        })?;
        listeners.push((port, listener));
    }
    Ok(listeners)
}

fn places(listeners: &Listeners) -> Result<Vec<(Port, SocketAddr)>> {
    listeners.iter().map(|(port, listener)| Ok((*port, listener.local_addr()?))).collect()
}

/// Writes the addresses of the services and the cluster links to a file, for the CLI and for
/// administrators.
fn publish(layout: &Layout, bound: &[(Port, SocketAddr)]) -> Result<()> {
    let mut addresses = BTreeMap::new();
    for (port, mut address) in bound.iter().copied() {
        if address.ip().is_unspecified() {
            address.set_ip(std::net::Ipv4Addr::LOCALHOST.into());
        }
        addresses.entry(port).or_insert(address);
    }
    write_file(&layout.addresses(), serde_json::to_string_pretty(&addresses)?.as_bytes(), false)
}
