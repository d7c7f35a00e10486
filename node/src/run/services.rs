//! Starts, supervises and stops the services of a node that is set up.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail};
use metrics_exporter_prometheus::PrometheusHandle;
use posthouse_auth::{Gate, ServerTls};
use posthouse_cluster::{GroupId, GroupStatus, placement::Rules};
use posthouse_datadir::{Layout, NodeConfig, Port, notice::tell_not_ready};
use posthouse_directory::key;
use posthouse_filter::lessons::{self, Learning, Lessons};
use posthouse_http::{ConnectionLimits, LocalToken, ServeOptions};
use posthouse_provisioning::Parts;
use posthouse_smtp::history::History;
use tokio::{
    net::TcpListener,
    task::{JoinHandle, JoinSet, spawn_blocking},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::{
    Listeners, VERSION, acme, backups::Backups, caretaker, certificate::Certificate, cluster,
    keeper, mail::Mail, membership, notices, pickups, signing_keys, sources, wait,
};
use crate::{certificates, given_up, logging, start::Open};

/// How long services may take to close their connections at shutdown.
const DRAIN: Duration = Duration::from_secs(10);
/// The interval at which the certificate files and the state of the groups are checked.
const WATCH: Duration = Duration::from_secs(5);
/// Where users can obtain the source code (AGPL-3.0 §13). The web UI links to it.
const SOURCE: &str = "see the Source link of the web pages";
/// The interval at which the node's own certificate is checked for renewal.
const RENEWAL: Duration = Duration::from_secs(24 * 3600);
/// The delay after startup before the RSA key is generated, which takes seconds of CPU time and is
/// not urgent.
const SETTLED: Duration = Duration::from_secs(60);
/// The connection limits of the set-up wizard.
pub(super) const SETUP_LIMITS: ConnectionLimits = ConnectionLimits { total: 200, per_address: 50 };

/// The resources from which the services are built.
pub(super) struct Node<'a> {
    pub(super) layout: &'a Layout,
    pub(super) config: &'a NodeConfig,
    pub(super) tls: ServerTls,
    pub(super) open: &'a Open,
    pub(super) metrics: PrometheusHandle,
}

/// Returns HTTP server options with fixed connection limits.
pub(super) fn http_options(
    tls: Option<ServerTls>,
    gate: Gate,
    limits: ConnectionLimits,
) -> ServeOptions {
    ServeOptions { tls, gate, limits: Arc::new(move || limits) }
}

/// The reason why the services ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The node was asked to stop.
    Stopped,
    /// The process must restart, for one of three reasons:
    /// - A full disk stopped a database and has free space again. All committed entries are in the
    ///   Raft log, and the restart applies them.
    /// - The cluster's directory has diverged from this node's copy.
    /// - A recovery has made this node's copy of the directory authoritative.
    Anew,
}

/// Runs all services until `stop` is cancelled or one of them fails.
pub(super) async fn run(
    node: Node<'_>,
    listeners: Listeners,
    stop: CancellationToken,
) -> Result<End> {
    let parts = node.open.parts.clone();
    let mut tasks = JoinSet::new();
    let sources = sources::Sources::start(&parts);
    let history = cluster::messages::open(&node.layout.data);
    let own: Arc<dyn posthouse_http::SourceControl> = sources.clone();
    let seen = (own, history.clone());
    let cluster = cluster::Cluster::new(node.open, node.layout, node.config, seen, stop.clone());
    let sources = Arc::new(cluster::ClusterSources { own: sources, cluster: cluster.clone() });
    let updates = cluster::Updates::new(cluster.clone());
    let control = (cluster.control(), updates.control());
    let (lessons, pending) = Lessons::new();
    let (mut starter, mail) =
        Starter::new(&node, &parts, sources, control, (&cluster, history, lessons, stop.clone()))?;
    let mut bound = super::places(&listeners)?;
    // The operating system may have chosen the port.
    if let Some((_, address)) = bound.iter().find(|(port, _)| *port == Port::Https) {
        starter.https_port = address.port();
    }
    bound.push((Port::Nodes, node.open.links.local_addr()));
    // The addresses are published only now, because a CLI that finds them also needs the local
    // token.
    super::publish(node.layout, &bound)?;
    let shown: Vec<_> =
        bound.iter().map(|(port, address)| format!("{} {address}", port.name())).collect();
    for (port, listener) in listeners {
        starter.start(port, listener, &mut tasks);
    }
    // Ports that are busy now are bound in the background.
    let mut later = JoinSet::new();
    let silent = &node.open.silent;
    for (port, address) in silent.addresses() {
        // The cluster links retry their own port.
        if port != Port::Nodes {
            later.spawn(silent.clone().patiently(port, address));
        }
    }
    tasks.spawn(named("keeper", keeper::run(parts.clone(), stop.clone())));
    tasks.spawn(named("caretaker", caretaker::run(parts.clone(), stop.clone())));
    tasks.spawn(named("membership", membership::run(parts.clone(), stop.clone())));
    let questions = acme::questions::run(parts.clone(), node.tls.clone(), stop.clone());
    tasks.spawn(named("questions of authorities", questions));
    tasks.spawn(named("orders of certificates", acme::run(parts.clone(), stop.clone())));
    let learning = Learning {
        directory: parts.directory.clone(),
        stores: parts.stores.clone(),
        env: parts.env.clone(),
    };
    let directory = parts.directory.clone();
    let server = move || directory.text(key::SYSLOG);
    let syslog = logging::send(node.config.host.clone(), server, stop.clone());
    tasks.spawn(named("syslog", syslog));
    tasks.spawn(named("learning", lessons::run(learning, pending, stop.clone())));
    tasks.spawn(named("DNS records", mail.watch(stop.clone())));
    let keys = signing_keys::run(parts.clone(), starter.sender.clone(), stop.clone());
    tasks.spawn(named("keys for signing mail", keys));
    let smtp = starter.smtp.clone();
    let pickups = pickups::run(parts.clone(), smtp.clone(), stop.clone());
    tasks.spawn(named("mail that waits", pickups));
    let notices = notices::run(parts.clone(), node.tls.clone(), smtp, stop.clone());
    tasks.spawn(named("notices", notices));
    let backups = Backups::new(parts.clone(), node.layout.clone(), node.config);
    tasks.spawn(named("backups", backups.run_plans(stop.clone())));
    cluster.start(&mut tasks, &stop);
    updates.start(&mut tasks, &stop);
    starter.start_sender(&mut tasks);
    tracing::info!(target: "operation", host = node.config.host, version = VERSION, listening = shown.join(", "), "serving");
    wait::tell_ready("serving");
    super::tell_missing_pages();
    let mut anew = std::pin::pin!(async {
        tokio::select! { () = watch(&node, &parts) => {}, () = cluster.starts_anew() => {} }
    });
    let outcome = loop {
        tokio::select! {
            () = stop.cancelled() => break Ok(End::Stopped),
            ended = tasks.join_next() => break match ended {
                Some(Ok((name, outcome))) => {
                    outcome.with_context(|| format!("{name} ended")).map(|()| End::Stopped)
                }
                Some(Err(error)) => Err(error).context("a service failed"),
                None => bail!("no service is turned on in node.toml"),
            },
            Some(Ok((port, listener))) = later.join_next() => {
                bound.extend(listener.local_addr().map(|address| (port, address)));
                starter.start(port, listener, &mut tasks);
                if let Err(error) = super::publish(node.layout, &bound) {
                    tracing::warn!(target: "warning", "the command line may not find {}: {error:#}", port.name());
                }
            }
            () = &mut anew => break Ok(End::Anew),
        }
    };
    stop.cancel();
    let drained = timeout(DRAIN, async { while tasks.join_next().await.is_some() {} }).await;
    if drained.is_err() {
        tracing::warn!(target: "warning", "some connections did not end in time and were cut");
    }
    outcome
}

pub(super) type Ended = (&'static str, Result<()>);

async fn named(name: &'static str, task: impl Future<Output = ()>) -> Ended {
    task.await;
    (name, Ok(()))
}

/// Holds the contexts of all services, and starts a service on each listener.
struct Starter {
    smtp: Arc<posthouse_smtp::Context>,
    sender: Arc<posthouse_smtp::SenderContext>,
    imap: Arc<posthouse_imap::Context>,
    pop3: Arc<posthouse_pop3::Context>,
    ldap: Arc<posthouse_ldap::Context>,
    sieve: Arc<posthouse_managesieve::Context>,
    http: axum::Router,
    http_gate: Gate,
    parts: Parts,
    host: String,
    https_port: u16,
    tls: ServerTls,
    stop: CancellationToken,
}

impl Starter {
    fn start(&self, port: Port, listener: TcpListener, tasks: &mut JoinSet<Ended>) {
        let stop = self.stop.clone();
        let name = port.name();
        match port {
            Port::Smtp => self.smtp(listener, posthouse_smtp::session::Mode::Transfer, name, tasks),
            Port::Submission => {
                self.smtp(listener, posthouse_smtp::session::Mode::Submission, name, tasks)
            }
            Port::Submissions => {
                self.smtp(listener, posthouse_smtp::session::Mode::SubmissionTls, name, tasks)
            }
            Port::Imap => self.imap(listener, posthouse_imap::Mode::StartTls, name, tasks),
            Port::Imaps => self.imap(listener, posthouse_imap::Mode::Tls, name, tasks),
            Port::Pop3 => self.pop3(listener, posthouse_pop3::Mode::StartTls, name, tasks),
            Port::Pop3s => self.pop3(listener, posthouse_pop3::Mode::Tls, name, tasks),
            Port::Sieve => {
                let (context, stop) = (self.sieve.clone(), self.stop.clone());
                tasks.spawn(named(name, posthouse_managesieve::serve(listener, context, stop)));
            }
            Port::Ldap => self.ldap(listener, posthouse_ldap::Mode::StartTls, name, tasks),
            Port::Ldaps => self.ldap(listener, posthouse_ldap::Mode::Tls, name, tasks),
            Port::Http => {
                let router = posthouse_http::discovery(&self.host)
                    .merge(posthouse_http::redirect_to_https(&self.host, self.https_port));
                let options = self.options(None);
                tasks.spawn(async move {
                    let outcome = posthouse_http::serve(listener, options, router, stop).await;
                    (name, outcome.map_err(Into::into))
                });
            }
            // The cluster links listen on this port.
            Port::Nodes => {}
            Port::Https | Port::Admin => {
                let (mut router, options) =
                    (self.http.clone(), self.options(Some(self.tls.clone())));
                if port == Port::Admin {
                    router = posthouse_http::for_administration(router, self.https_port);
                }
                tasks.spawn(async move {
                    let outcome = posthouse_http::serve(listener, options, router, stop).await;
                    (name, outcome.map_err(Into::into))
                });
            }
        }
    }

    fn options(&self, tls: Option<ServerTls>) -> ServeOptions {
        let directory = self.parts.directory.clone();
        let limits = move || ConnectionLimits {
            total: directory.integer(key::SESSIONS_TOTAL),
            per_address: directory.integer(key::SESSIONS_PER_ADDRESS),
        };
        ServeOptions { tls, gate: self.http_gate.clone(), limits: Arc::new(limits) }
    }
}

/// Returns the time zone database, with the system time zone as the default for calendars that
/// specify none.
fn zones() -> posthouse_groupware::Zones {
    let zones = posthouse_groupware::Zones::default();
    let here = jiff::tz::TimeZone::system();
    here.iana_name().and_then(|name| zones.at(name)).unwrap_or(zones)
}

impl Starter {
    fn new(
        node: &Node<'_>,
        parts: &Parts,
        sources: Arc<dyn posthouse_http::SourceControl>,
        (cluster, updates): (
            Arc<dyn posthouse_http::ClusterControl>,
            Arc<dyn posthouse_http::UpdateControl>,
        ),
        (owner, history, lessons, stop): (
            &Arc<cluster::Cluster>,
            Option<History>,
            Lessons,
            CancellationToken,
        ),
    ) -> Result<(Self, Mail)> {
        let Parts { directory, auth, stores, env, .. } = parts.clone();
        let (host, tls) = (node.config.host.clone(), node.tls.clone());
        auth.follow_with(tls.clone());
        let resolver = resolver(node.config)?;
        let web = Arc::new(super::web::Web(posthouse_smtp::Web::new(resolver.clone())));
        let mut smtp = posthouse_smtp::Context::new(
            stores.clone(),
            directory.clone(),
            auth.clone(),
            tls.clone(),
            host.clone(),
            env.clone(),
        )
        .with_resolver(resolver.clone())
        .with_lessons(lessons);
        let mut sender = posthouse_smtp::SenderContext::new(
            stores.clone(),
            directory.clone(),
            resolver,
            host.clone(),
            env.clone(),
        )?
        .with_auth(auth.clone())
        .with_zones(zones());
        if let Some(history) = history {
            smtp = smtp.with_history(history.clone());
            sender = sender.with_history(history);
        }
        let smtp = Arc::new(smtp);
        let mail = Mail::new(smtp.clone(), owner.clone());
        let imap = posthouse_imap::Context::new(posthouse_imap::Services {
            directory: directory.clone(),
            auth: auth.clone(),
            stores: stores.clone(),
            tls: tls.clone(),
            gate: Gate::new(),
            env: env.clone(),
            host: host.clone(),
            source: SOURCE.to_owned(),
        });
        let pop3 = posthouse_pop3::Context::new(posthouse_pop3::Services {
            directory: directory.clone(),
            auth: auth.clone(),
            stores: stores.clone(),
            tls: tls.clone(),
            gate: Gate::new(),
            env: env.clone(),
            host: host.clone(),
        });
        let ldap =
            posthouse_ldap::Context::new(directory.clone(), auth.clone(), tls.clone(), Gate::new())
                .with_stores(stores.clone());
        let sieve = posthouse_managesieve::Context {
            directory: directory.clone(),
            auth: auth.clone(),
            tls: tls.clone(),
            gate: Gate::new(),
        };
        let token =
            LocalToken::create(&node.layout.data).context("the data folder cannot be written")?;
        let (metrics, groups) = (node.metrics.clone(), groups(parts));
        let ready = ready(except_directory_on_full_disk(groups.clone()));
        let silent = node.open.silent.clone();
        let shown = tls.clone();
        let backups = Backups::new(parts.clone(), node.layout.clone(), node.config);
        let backups = posthouse_http::Backups::new(Arc::new(backups));
        let writer = smtp.clone();
        let planner = Arc::new(posthouse_calendar::Planner {
            may_write: Box::new(move |account, to| {
                let writer = writer.clone();
                Box::pin(async move { writer.may_write(&account, &to).await })
            }),
            memory: posthouse_calendar::Memory::default(),
            directory: directory.clone(),
            stores: stores.clone(),
            env: env.clone(),
            host: host.clone(),
            zones: zones(),
        });
        let shared = posthouse_dav::Shared::default();
        let dav = posthouse_dav::Context { planner: planner.clone(), shared };
        let jmap = posthouse_jmap::Context {
            directory: directory.clone(),
            stores: stores.clone(),
            env: env.clone(),
            host: host.clone(),
            planner,
            post: smtp.clone(),
            shared: posthouse_jmap::Shared::default(),
            web,
        };
        let http = posthouse_http::Context {
            directory,
            auth,
            stores,
            tls: tls.clone(),
            host: host.clone(),
            version: VERSION.to_owned(),
            data_folder: node.layout.data.clone(),
            started: env.clock.now(),
            env,
            token,
            sources,
            cluster,
            updates,
            backups,
            mail: Arc::new(mail.clone()),
            groups,
            metrics: Arc::new(move || {
                tell_end(&shown);
                metrics.render()
            }),
            ready,
            silent: Arc::new(move || silent.told()),
        };
        let http = Arc::new(http);
        let pages = posthouse_http::router(http.clone());
        let pages =
            posthouse_http::with_jmap(pages, posthouse_jmap::router(Arc::new(jmap)), http.clone());
        let starter = Self {
            smtp,
            sender: Arc::new(sender),
            imap,
            pop3,
            ldap: Arc::new(ldap),
            sieve: Arc::new(sieve),
            http: posthouse_http::beside(pages, posthouse_dav::router(Arc::new(dav)), http),
            http_gate: Gate::new(),
            parts: parts.clone(),
            host,
            https_port: https_port(node.config),
            tls,
            stop,
        };
        Ok((starter, mail))
    }

    fn smtp(
        &self,
        listener: TcpListener,
        mode: posthouse_smtp::session::Mode,
        name: &'static str,
        tasks: &mut JoinSet<Ended>,
    ) {
        tasks.spawn(named(
            name,
            posthouse_smtp::serve(listener, mode, self.smtp.clone(), self.stop.clone()),
        ));
    }
}

impl Starter {
    fn imap(
        &self,
        listener: TcpListener,
        mode: posthouse_imap::Mode,
        name: &'static str,
        tasks: &mut JoinSet<Ended>,
    ) {
        tasks.spawn(named(
            name,
            posthouse_imap::serve(listener, mode, self.imap.clone(), self.stop.clone()),
        ));
    }

    fn pop3(
        &self,
        listener: TcpListener,
        mode: posthouse_pop3::Mode,
        name: &'static str,
        tasks: &mut JoinSet<Ended>,
    ) {
        let task = posthouse_pop3::serve(listener, mode, self.pop3.clone(), self.stop.clone());
        tasks.spawn(named(name, task));
    }

    fn ldap(
        &self,
        listener: TcpListener,
        mode: posthouse_ldap::Mode,
        name: &'static str,
        tasks: &mut JoinSet<Ended>,
    ) {
        let task = posthouse_ldap::serve(listener, mode, self.ldap.clone(), self.stop.clone());
        tasks.spawn(named(name, task));
    }

    fn start_sender(&self, tasks: &mut JoinSet<Ended>) {
        tasks.spawn(named(
            "queue",
            posthouse_smtp::run_sender(self.sender.clone(), self.stop.clone()),
        ));
    }
}

/// Exports the expiry time of the node's primary certificate as a metric.
fn tell_end(tls: &ServerTls) {
    if let Some(shown) = tls.presented() {
        metrics::gauge!("posthouse_certificate_end_timestamp_seconds").set(shown.valid.1 as f64);
    }
}

/// Returns a resolver that uses the DNS server from `node.toml`, or the system configuration.
fn resolver(config: &NodeConfig) -> Result<posthouse_smtp::Resolver> {
    let resolver = match config.dns {
        Some(server) => posthouse_smtp::Resolver::at(server),
        None => posthouse_smtp::Resolver::system(),
    };
    resolver.map_err(|error| anyhow::anyhow!("the DNS configuration cannot be used: {error}"))
}

type Groups = Arc<dyn Fn() -> Vec<GroupStatus> + Send + Sync>;

/// Returns a function that reports the status of all groups on this node.
fn groups(parts: &Parts) -> Groups {
    let (directory, stores) = (parts.directory.clone(), parts.stores.clone());
    Arc::new(move || {
        let local = stores.local();
        let stores = local.iter().map(|store| store.group().status());
        std::iter::once(directory.status()).chain(stores).collect()
    })
}

/// Omits the directory if a full disk has stopped it, because it can still be read, unlike a mail store.
/// The HTTP service reports the full disk separately, so that `/readyz?exclude=disk` can ignore it.
fn except_directory_on_full_disk(groups: Groups) -> Groups {
    let omitted = |group: &GroupStatus| group.id == GroupId::DOMAIN && group.stopped_by_full_disk;
    Arc::new(move || groups().into_iter().filter(|group| !omitted(group)).collect())
}

/// Returns the readiness check. It fails if a group has no leader or cannot acknowledge writes
/// because of its disk.
fn ready(groups: Groups) -> Arc<dyn Fn() -> Result<(), String> + Send + Sync> {
    Arc::new(move || {
        for group in groups() {
            if let Some(reason) = group.failed {
                return Err(format!("{} acknowledges nothing: {reason}", group.name));
            }
            if group.leader.is_none() {
                return Err(format!("{} has no leader", group.name));
            }
        }
        Ok(())
    })
}

/// Returns the HTTPS port that browsers are redirected to, or 443 if none is configured.
fn https_port(config: &NodeConfig) -> u16 {
    let https = config.addresses().into_iter().find(|(port, _)| *port == Port::Https);
    https.map_or(443, |(_, address)| address.port())
}

/// Returns whether a group was stopped by a full disk that now has free space again. A failed sync
/// is never retried automatically, because the state that it left on disk is unknown.
fn has_room_again(node: &Node<'_>, parts: &Parts) -> bool {
    let was_full = |status: GroupStatus| status.stopped_by_full_disk;
    let free = || parts.env.disk.free_space(&node.layout.data).unwrap_or(0);
    groups(parts)().into_iter().any(was_full) && free() >= Rules::default().room
}

/// Generates the RSA key for certificates of the built-in CA. This is CPU-intensive, so it waits
/// for `RSA_KEYGEN_DELAY` or for a failed TLS handshake.
#[derive(Default)]
struct RsaKey {
    making: Option<JoinHandle<()>>,
    /// Whether generation has succeeded or failed.
    over: bool,
}

impl RsaKey {
    /// Starts key generation when it is due. Returns true once, when generation has finished and
    /// the key is not in use yet.
    fn is_new(&mut self, folder: &Path, tls: &ServerTls, settled: bool) -> bool {
        if self.over || tls.kinds().contains(&"RSA") {
            return false;
        }
        if let Some(making) = &self.making {
            self.over = making.is_finished();
            return self.over;
        }
        if settled || !tls.misfits().is_empty() {
            let folder = folder.to_owned();
            self.making = Some(spawn_blocking(move || {
                if let Err(error) = certificates::make_rsa(&folder) {
                    tracing::error!(target: "error", "{error:#}");
                }
            }));
        }
        false
    }
}

/// Monitors the certificate files and the health of the groups. Returns when the node should
/// restart.
async fn watch(node: &Node<'_>, parts: &Parts) {
    let Ok(mut hangup) = wait::reload_signal() else { return std::future::pending().await };
    let folder = node.layout.tls();
    let mut seen = certificates::custom_changed(&folder);
    let mut certificate = Certificate::new(parts.clone(), folder.clone());
    let groups = groups(parts);
    let ready = ready(groups);
    let mut healthy = true;
    // The initial value forces an update of whatever an earlier run reported to the console.
    let mut told = Err(String::new());
    let (began, mut rsa) = (parts.env.clock.monotonic(), RsaKey::default());
    let mut looked = began;
    loop {
        let asked = tokio::select! {
            _ = hangup.recv() => true,
            () = parts.env.clock.sleep(WATCH) => false,
        };
        let now = certificates::custom_changed(&folder);
        let due = parts.env.clock.monotonic().saturating_sub(looked) >= RENEWAL;
        let settled = parts.env.clock.monotonic().saturating_sub(began) >= SETTLED;
        let made = rsa.is_new(&folder, &node.tls, settled);
        if certificate.follow().await || asked || due || made || now != seen {
            (seen, looked) = (now, parts.env.clock.monotonic());
            let names = certificate.names();
            match certificates::reload(&folder, &node.config.host, &names, &node.tls) {
                Ok(()) => tracing::info!(target: "config", "certificate loaded again"),
                Err(error) => tracing::error!(target: "error", "{error:#}"),
            }
        }
        let state = ready().and_then(|()| match node.open.silent.told().first() {
            Some(port) => Err(port.to_string()),
            None => Ok(()),
        });
        match &state {
            Ok(()) if !healthy => tracing::info!(target: "operation", "the node is ready again"),
            Err(reason) if healthy => {
                tracing::error!(target: "error", reason, "the node is not ready")
            }
            _ => {}
        }
        healthy = state.is_ok();
        if state != told {
            tell_not_ready(state.as_ref().err().map(String::as_str));
            told = state;
        }
        if parts.directory.group().has_other_history() {
            match given_up::mark_void(&node.open.node, node.layout.domain()).await {
                Ok(()) => return,
                Err(error) => {
                    tracing::error!(target: "error", "the directory cannot begin anew: {error:#}");
                }
            }
        }
        if !healthy && has_room_again(node, parts) {
            tracing::warn!(target: "warning", "the disk was full and has room again: starting anew");
            return;
        }
    }
}
