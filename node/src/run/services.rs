//! Starts, supervises and stops the services of a node that is set up.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Context, Result, bail};
use metrics_exporter_prometheus::PrometheusHandle;
use posthouse_api_types::LocalToken;
use posthouse_auth::{ConnectionLimiter, ServerTls};
use posthouse_cluster::{GroupId, GroupStatus, placement::PlacementRules};
use posthouse_datadir::{DataDirectory, NodeConfig, Port, notice::publish_not_ready};
use posthouse_directory::key;
use posthouse_filter::bayes_training::{self, TrainingContext, TrainingQueue};
use posthouse_http::{ConnectionLimits, ServeOptions};
use posthouse_mta::tracking::MessageTracker;
use posthouse_provisioning::NodeState;
use tokio::{
    net::TcpListener,
    task::{JoinHandle, JoinSet, spawn_blocking},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

use super::{
    Listeners, VERSION, acme, alerts, backups::BackupService, certificate_sync::CertificateSync,
    cluster, dkim_keys, etrn, machine_accounts, mail::MailService, mailbox_provisioner, scrubber,
    signals, sources,
};
use crate::{certificates, logging, replica_removal, start::OpenNode};

/// How long services may take to close their connections at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which the certificate files and the state of the groups are checked.
const WATCH_INTERVAL: Duration = Duration::from_secs(5);
/// Where users can obtain the source code (AGPL-3.0 §13). The web UI links to it.
const SOURCE_CODE_NOTICE: &str = "see the Source link of the web pages";
/// The interval at which the node's own certificate is checked for renewal.
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The delay after startup before the RSA key is generated, which takes seconds of CPU time and is
/// not urgent.
const RSA_KEYGEN_DELAY: Duration = Duration::from_secs(60);
/// The connection limits of the set-up wizard.
pub(super) const SETUP_LIMITS: ConnectionLimits = ConnectionLimits { total: 200, per_address: 50 };

/// The resources from which the services are built.
pub(super) struct NodeResources<'a> {
    pub(super) layout: &'a DataDirectory,
    pub(super) config: &'a NodeConfig,
    pub(super) tls: ServerTls,
    pub(super) open: &'a OpenNode,
    pub(super) metrics: PrometheusHandle,
}

/// Returns HTTP server options with fixed connection limits.
pub(super) fn http_options(
    tls: Option<ServerTls>,
    limiter: ConnectionLimiter,
    limits: ConnectionLimits,
) -> ServeOptions {
    ServeOptions { tls, limiter, limits: Arc::new(move || limits) }
}

/// The reason why the services ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExitReason {
    /// The node was asked to stop.
    Stopped,
    /// The process must restart, for one of three reasons:
    /// - A full disk stopped a database and has free space again. All committed entries are in the
    ///   Raft log, and the restart applies them.
    /// - The cluster's directory has diverged from this node's copy.
    /// - A recovery has made this node's copy of the directory authoritative.
    Restart,
}

/// Runs all services until `stop` is cancelled or one of them fails.
pub(super) async fn run(
    node: NodeResources<'_>,
    listeners: Listeners,
    stop: CancellationToken,
) -> Result<ExitReason> {
    let parts = node.open.parts.clone();
    let mut tasks = JoinSet::new();
    let sources = sources::LocalSources::start(&parts);
    let tracking = cluster::message_tracking::open_tracking_log(&node.layout.data);
    let own: Arc<dyn posthouse_api::SourceControl> = sources.clone();
    let local_services = (own, tracking.clone());
    let cluster =
        cluster::Cluster::new(node.open, node.layout, node.config, local_services, stop.clone());
    let sources = Arc::new(cluster::ClusterSources { local: sources, cluster: cluster.clone() });
    let updates = cluster::UpdateManager::new(cluster.clone());
    let control = (cluster.control(), updates.control());
    let (training, pending) = TrainingQueue::new();
    let (mut launcher, mail) = ServiceLauncher::new(
        &node,
        &parts,
        sources,
        control,
        (&cluster, tracking, training, stop.clone()),
    )?;
    let mut bound = super::local_addresses(&listeners)?;
    // The operating system may have chosen the port.
    if let Some((_, address)) = bound.iter().find(|(port, _)| *port == Port::Https) {
        launcher.https_port = address.port();
    }
    bound.push((Port::Nodes, node.open.links.local_addr()));
    // The addresses are published only now, because a CLI that finds them also needs the local
    // token.
    super::write_address_file(node.layout, &bound)?;
    let shown: Vec<_> =
        bound.iter().map(|(port, address)| format!("{} {address}", port.name())).collect();
    for (port, listener) in listeners {
        launcher.start(port, listener, &mut tasks);
    }
    // Ports that are busy now are bound in the background.
    let mut pending_binds = JoinSet::new();
    let unbound = &node.open.unbound;
    for (port, address) in unbound.addresses() {
        // The cluster links retry their own port.
        if port != Port::Nodes {
            pending_binds.spawn(unbound.clone().bind_with_retry(port, address));
        }
    }
    tasks.spawn(named_task("keeper", mailbox_provisioner::run(parts.clone(), stop.clone())));
    tasks.spawn(interruptible_task("caretaker", stop.clone(), scrubber::run(parts.clone())));
    let membership = machine_accounts::run(parts.clone());
    tasks.spawn(interruptible_task("membership", stop.clone(), membership));
    let challenges = acme::challenges::run(parts.clone(), node.tls.clone());
    tasks.spawn(interruptible_task("questions of authorities", stop.clone(), challenges));
    let orders = acme::run(parts.clone());
    tasks.spawn(interruptible_task("orders of certificates", stop.clone(), orders));
    let learning = TrainingContext {
        directory: parts.directory.clone(),
        stores: parts.stores.clone(),
        env: parts.env.clone(),
    };
    let directory = parts.directory.clone();
    let server = move || directory.text(key::SYSLOG);
    let syslog = logging::forward_to_syslog(node.config.host.clone(), server, stop.clone());
    tasks.spawn(named_task("syslog", syslog));
    tasks.spawn(named_task("learning", bayes_training::run(learning, pending, stop.clone())));
    tasks.spawn(named_task("DNS records", mail.check_dns_daily(stop.clone())));
    let keys = dkim_keys::run(parts.clone(), launcher.queue.clone(), stop.clone());
    tasks.spawn(named_task("keys for signing mail", keys));
    let mta = launcher.mta.clone();
    let etrn_task = etrn::run(parts.clone(), mta.clone(), stop.clone());
    tasks.spawn(named_task("mail that waits", etrn_task));
    let alerts_task = alerts::run(parts.clone(), node.tls.clone(), mta);
    tasks.spawn(interruptible_task("notices", stop.clone(), alerts_task));
    let backups = BackupService::new(parts.clone(), node.layout.clone(), node.config);
    tasks.spawn(interruptible_task("backups", stop.clone(), backups.run_plans()));
    cluster.start(&mut tasks, &stop);
    updates.start(&mut tasks, &stop);
    launcher.start_queue(&mut tasks);
    tracing::info!(target: "operation", host = node.config.host, version = VERSION, listening = shown.join(", "), "serving");
    signals::notify_ready("serving");
    super::warn_if_web_ui_missing();
    let mut restart = std::pin::pin!(async {
        tokio::select! { () = watch(&node, &parts) => {}, () = cluster.restart_requested() => {} }
    });
    let outcome = loop {
        tokio::select! {
            () = stop.cancelled() => break Ok(ExitReason::Stopped),
            ended = tasks.join_next() => break match ended {
                Some(Ok((name, outcome))) => {
                    outcome.with_context(|| format!("{name} ended")).map(|()| ExitReason::Stopped)
                }
                Some(Err(error)) => Err(error).context("a service failed"),
                None => bail!("no service is turned on in node.toml"),
            },
            Some(Ok((port, listener))) = pending_binds.join_next() => {
                bound.extend(listener.local_addr().map(|address| (port, address)));
                launcher.start(port, listener, &mut tasks);
                if let Err(error) = super::write_address_file(node.layout, &bound) {
                    tracing::warn!(target: "warning", "the command line may not find {}: {error:#}", port.name());
                }
            }
            () = &mut restart => break Ok(ExitReason::Restart),
        }
    };
    stop.cancel();
    let drained =
        timeout(DRAIN_TIMEOUT, async { while tasks.join_next().await.is_some() {} }).await;
    if drained.is_err() {
        tracing::warn!(target: "warning", "some connections did not end in time and were cut");
    }
    outcome
}

pub(super) type TaskResult = (&'static str, Result<()>);

async fn named_task(name: &'static str, task: impl Future<Output = ()>) -> TaskResult {
    task.await;
    (name, Ok(()))
}

/// Runs `task` until `stop` is cancelled, and then drops it, which interrupts any work in progress.
pub(super) async fn interruptible_task(
    name: &'static str,
    stop: CancellationToken,
    task: impl Future<Output = ()>,
) -> TaskResult {
    stop.run_until_cancelled(task).await;
    (name, Ok(()))
}

/// Holds the contexts of all services, and starts a service on each listener.
struct ServiceLauncher {
    mta: Arc<posthouse_mta::Mta>,
    smtp: Arc<posthouse_smtp::SmtpContext>,
    queue: Arc<posthouse_mta::QueueContext>,
    imap: Arc<posthouse_imap::ImapContext>,
    pop3: Arc<posthouse_pop3::Pop3Context>,
    ldap: Arc<posthouse_ldap::LdapContext>,
    sieve: Arc<posthouse_managesieve::ManageSieveContext>,
    http: axum::Router,
    http_limiter: ConnectionLimiter,
    parts: NodeState,
    host: String,
    https_port: u16,
    tls: ServerTls,
    stop: CancellationToken,
}

impl ServiceLauncher {
    fn start(&self, port: Port, listener: TcpListener, tasks: &mut JoinSet<TaskResult>) {
        let stop = self.stop.clone();
        let name = port.name();
        match port {
            Port::Smtp => {
                self.smtp(listener, posthouse_smtp::session::ListenerMode::Transfer, name, tasks)
            }
            Port::Submission => {
                self.smtp(listener, posthouse_smtp::session::ListenerMode::Submission, name, tasks)
            }
            Port::Submissions => self.smtp(
                listener,
                posthouse_smtp::session::ListenerMode::SubmissionTls,
                name,
                tasks,
            ),
            Port::Imap => self.imap(listener, posthouse_imap::TlsMode::StartTls, name, tasks),
            Port::Imaps => self.imap(listener, posthouse_imap::TlsMode::Implicit, name, tasks),
            Port::Pop3 => self.pop3(listener, posthouse_pop3::TlsMode::StartTls, name, tasks),
            Port::Pop3s => self.pop3(listener, posthouse_pop3::TlsMode::Implicit, name, tasks),
            Port::Sieve => {
                let (context, stop) = (self.sieve.clone(), self.stop.clone());
                tasks
                    .spawn(named_task(name, posthouse_managesieve::serve(listener, context, stop)));
            }
            Port::Ldap => self.ldap(listener, posthouse_ldap::ListenerMode::StartTls, name, tasks),
            Port::Ldaps => {
                self.ldap(listener, posthouse_ldap::ListenerMode::ImplicitTls, name, tasks)
            }
            Port::Http => {
                let router = posthouse_http::autodiscover_router(&self.host)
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
                    router = posthouse_http::for_admin_port(router, self.https_port);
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
        ServeOptions { tls, limiter: self.http_limiter.clone(), limits: Arc::new(limits) }
    }
}

/// Returns the time zone database, with the system time zone as the default for calendars that
/// specify none.
fn zones() -> posthouse_groupware::TimeZones {
    let zones = posthouse_groupware::TimeZones::default();
    let here = jiff::tz::TimeZone::system();
    here.iana_name().and_then(|name| zones.with_default(name)).unwrap_or(zones)
}

impl ServiceLauncher {
    fn new(
        node: &NodeResources<'_>,
        parts: &NodeState,
        sources: Arc<dyn posthouse_api::SourceControl>,
        (cluster, updates): (
            Arc<dyn posthouse_api::ClusterControl>,
            Arc<dyn posthouse_api::UpdateControl>,
        ),
        (owner, tracking, training, stop): (
            &Arc<cluster::Cluster>,
            Option<MessageTracker>,
            TrainingQueue,
            CancellationToken,
        ),
    ) -> Result<(Self, MailService)> {
        let NodeState { directory, auth, stores, env, .. } = parts.clone();
        let (host, tls) = (node.config.host.clone(), node.tls.clone());
        auth.register_tls_listener(tls.clone());
        let resolver = resolver(node.config)?;
        let image_client = Arc::new(super::remote_images::RemoteImageFetcher(
            posthouse_mta::HttpClient::new(resolver.clone()),
        ));
        let mut mta = posthouse_mta::Mta::new(
            stores.clone(),
            directory.clone(),
            auth.clone(),
            tls.clone(),
            host.clone(),
            env.clone(),
        )
        .with_resolver(resolver.clone())
        .with_trainer(training);
        let mut queue = posthouse_mta::QueueContext::new(
            stores.clone(),
            directory.clone(),
            resolver,
            host.clone(),
            env.clone(),
        )?
        .with_auth(auth.clone())
        .with_zones(zones());
        if let Some(tracking) = tracking {
            mta = mta.with_tracker(tracking.clone());
            queue = queue.with_tracker(tracking);
        }
        let mta = Arc::new(mta);
        let smtp = Arc::new(posthouse_smtp::SmtpContext::new(mta.clone(), Default::default()));
        let mail = MailService::new(mta.clone(), owner.clone());
        let imap = posthouse_imap::ImapContext::new(posthouse_imap::ImapServices {
            directory: directory.clone(),
            auth: auth.clone(),
            stores: stores.clone(),
            tls: tls.clone(),
            limiter: ConnectionLimiter::new(),
            env: env.clone(),
            host: host.clone(),
            source_url: SOURCE_CODE_NOTICE.to_owned(),
        });
        let pop3 = posthouse_pop3::Pop3Context::new(posthouse_pop3::Pop3Services {
            directory: directory.clone(),
            auth: auth.clone(),
            stores: stores.clone(),
            tls: tls.clone(),
            limiter: ConnectionLimiter::new(),
            env: env.clone(),
            host: host.clone(),
        });
        let ldap = posthouse_ldap::LdapContext::new(
            directory.clone(),
            auth.clone(),
            tls.clone(),
            ConnectionLimiter::new(),
        )
        .with_stores(stores.clone());
        let sieve = posthouse_managesieve::ManageSieveContext {
            directory: directory.clone(),
            auth: auth.clone(),
            tls: tls.clone(),
            limiter: ConnectionLimiter::new(),
        };
        let token =
            LocalToken::create(&node.layout.data).context("the data folder cannot be written")?;
        let (metrics, groups) = (node.metrics.clone(), groups(parts));
        let ready = ready(except_directory_on_full_disk(groups.clone()));
        let unbound = node.open.unbound.clone();
        let metrics_tls = tls.clone();
        let backups = BackupService::new(parts.clone(), node.layout.clone(), node.config);
        let backups = posthouse_api::Backups::new(Arc::new(backups));
        let writer = mta.clone();
        let calendar = Arc::new(posthouse_calendar::CalendarService {
            send_policy: Box::new(move |account, to| {
                let writer = writer.clone();
                Box::pin(async move { writer.check_invitation_recipients(&account, &to).await })
            }),
            state: posthouse_calendar::CalendarServiceState::default(),
            directory: directory.clone(),
            stores: stores.clone(),
            env: env.clone(),
            host: host.clone(),
            zones: zones(),
        });
        let shared = posthouse_dav::DavState::default();
        let dav = posthouse_dav::DavContext { service: calendar.clone(), shared };
        let jmap = posthouse_jmap::JmapContext {
            directory: directory.clone(),
            stores: stores.clone(),
            env: env.clone(),
            host: host.clone(),
            calendar_service: calendar,
            submission_service: mta.clone(),
            shared: posthouse_jmap::JmapSharedState::default(),
            image_client,
        };
        let http = posthouse_api::HttpContext {
            directory,
            auth,
            stores,
            tls: tls.clone(),
            host: host.clone(),
            version: VERSION.to_owned(),
            data_dir: node.layout.data.clone(),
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
                record_certificate_expiry(&metrics_tls);
                metrics.render()
            }),
            ready,
            unbound_ports: Arc::new(move || unbound.problems()),
        };
        let http = Arc::new(http);
        let router = posthouse_api::router(http.clone(), &crate::web_ui::WEB_UI);
        let router =
            posthouse_api::with_jmap(router, posthouse_jmap::router(Arc::new(jmap)), http.clone());
        let launcher = Self {
            mta,
            smtp,
            queue: Arc::new(queue),
            imap,
            pop3,
            ldap: Arc::new(ldap),
            sieve: Arc::new(sieve),
            http: posthouse_http::with_dav(
                router,
                posthouse_dav::router(Arc::new(dav)),
                http.auth.clone(),
                http.directory.clone(),
            ),
            http_limiter: ConnectionLimiter::new(),
            parts: parts.clone(),
            host,
            https_port: https_port(node.config),
            tls,
            stop,
        };
        Ok((launcher, mail))
    }

    fn smtp(
        &self,
        listener: TcpListener,
        mode: posthouse_smtp::session::ListenerMode,
        name: &'static str,
        tasks: &mut JoinSet<TaskResult>,
    ) {
        tasks.spawn(named_task(
            name,
            posthouse_smtp::serve(listener, mode, self.smtp.clone(), self.stop.clone()),
        ));
    }
}

impl ServiceLauncher {
    fn imap(
        &self,
        listener: TcpListener,
        mode: posthouse_imap::TlsMode,
        name: &'static str,
        tasks: &mut JoinSet<TaskResult>,
    ) {
        tasks.spawn(named_task(
            name,
            posthouse_imap::serve(listener, mode, self.imap.clone(), self.stop.clone()),
        ));
    }

    fn pop3(
        &self,
        listener: TcpListener,
        mode: posthouse_pop3::TlsMode,
        name: &'static str,
        tasks: &mut JoinSet<TaskResult>,
    ) {
        let task = posthouse_pop3::serve(listener, mode, self.pop3.clone(), self.stop.clone());
        tasks.spawn(named_task(name, task));
    }

    fn ldap(
        &self,
        listener: TcpListener,
        mode: posthouse_ldap::ListenerMode,
        name: &'static str,
        tasks: &mut JoinSet<TaskResult>,
    ) {
        let task = posthouse_ldap::serve(listener, mode, self.ldap.clone(), self.stop.clone());
        tasks.spawn(named_task(name, task));
    }

    fn start_queue(&self, tasks: &mut JoinSet<TaskResult>) {
        tasks.spawn(named_task(
            "queue",
            posthouse_mta::run_queue(self.queue.clone(), self.stop.clone()),
        ));
    }
}

/// Exports the expiry time of the node's primary certificate as a metric.
fn record_certificate_expiry(tls: &ServerTls) {
    if let Some(certificate) = tls.certificate_info() {
        metrics::gauge!("posthouse_certificate_end_timestamp_seconds")
            .set(certificate.validity.1 as f64);
    }
}

/// Returns a resolver that uses the DNS server from `node.toml`, or the system configuration.
fn resolver(config: &NodeConfig) -> Result<posthouse_net::dns::Resolver> {
    let resolver = match config.dns {
        Some(server) => posthouse_net::dns::Resolver::with_server(server),
        None => posthouse_net::dns::Resolver::system(),
    };
    resolver.map_err(|error| anyhow::anyhow!("the DNS configuration cannot be used: {error}"))
}

type GroupStatusFn = Arc<dyn Fn() -> Vec<GroupStatus> + Send + Sync>;

/// Returns a function that reports the status of all groups on this node.
fn groups(parts: &NodeState) -> GroupStatusFn {
    let (directory, stores) = (parts.directory.clone(), parts.stores.clone());
    Arc::new(move || {
        let local = stores.local();
        let stores = local.iter().map(|store| store.group().status());
        std::iter::once(directory.status()).chain(stores).collect()
    })
}

/// Omits the directory if a full disk has stopped it, because it can still be read, unlike a mail store.
/// The HTTP service reports the full disk separately, so that `/readyz?exclude=disk` can ignore it.
fn except_directory_on_full_disk(groups: GroupStatusFn) -> GroupStatusFn {
    let omitted = |group: &GroupStatus| group.id == GroupId::DOMAIN && group.stopped_by_full_disk;
    Arc::new(move || groups().into_iter().filter(|group| !omitted(group)).collect())
}

/// Returns the readiness check. It fails if a group has no leader or cannot acknowledge writes
/// because of its disk.
fn ready(groups: GroupStatusFn) -> Arc<dyn Fn() -> Result<(), String> + Send + Sync> {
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
fn has_disk_space_again(node: &NodeResources<'_>, parts: &NodeState) -> bool {
    let was_full = |status: GroupStatus| status.stopped_by_full_disk;
    let free = || parts.env.disk.free_space(&node.layout.data).unwrap_or(0);
    groups(parts)().into_iter().any(was_full) && free() >= PlacementRules::default().enough_disk
}

/// Generates the RSA key for certificates of the built-in CA. This is CPU-intensive, so it waits
/// for `RSA_KEYGEN_DELAY` or for a failed TLS handshake.
#[derive(Default)]
struct RsaKeygen {
    task: Option<JoinHandle<()>>,
    /// Whether generation has succeeded or failed.
    finished: bool,
}

impl RsaKeygen {
    /// Starts key generation when it is due. Returns true once, when generation has finished and
    /// the key is not in use yet.
    fn poll_new_key(&mut self, folder: &Path, tls: &ServerTls, delay_elapsed: bool) -> bool {
        if self.finished || tls.key_types().contains(&"RSA") {
            return false;
        }
        if let Some(task) = &self.task {
            self.finished = task.is_finished();
            return self.finished;
        }
        if delay_elapsed || !tls.handshake_failures().is_empty() {
            let folder = folder.to_owned();
            self.task = Some(spawn_blocking(move || {
                if let Err(error) = certificates::ensure_rsa_key(&folder) {
                    tracing::error!(target: "error", "{error:#}");
                }
            }));
        }
        false
    }
}

/// Monitors the certificate files and the health of the groups. Returns when the node should
/// restart.
async fn watch(node: &NodeResources<'_>, parts: &NodeState) {
    let Ok(mut hangup) = signals::reload_signal() else { return std::future::pending().await };
    let folder = node.layout.tls();
    let mut last_modified = certificates::custom_files_modified(&folder);
    let mut certificate = CertificateSync::new(parts.clone(), folder.clone());
    let groups = groups(parts);
    let ready = ready(groups);
    let mut healthy = true;
    // The initial value forces an update of whatever an earlier run reported to the console.
    let mut last_reported = Err(String::new());
    let (started, mut rsa) = (parts.env.clock.monotonic(), RsaKeygen::default());
    let mut last_reload = started;
    loop {
        let got_sighup = tokio::select! {
            _ = hangup.recv() => true,
            () = parts.env.clock.sleep(WATCH_INTERVAL) => false,
        };
        let now = certificates::custom_files_modified(&folder);
        let due = parts.env.clock.monotonic().saturating_sub(last_reload) >= RENEWAL_CHECK_INTERVAL;
        let delay_elapsed = parts.env.clock.monotonic().saturating_sub(started) >= RSA_KEYGEN_DELAY;
        let has_new_key = rsa.poll_new_key(&folder, &node.tls, delay_elapsed);
        if certificate.sync().await || got_sighup || due || has_new_key || now != last_modified {
            (last_modified, last_reload) = (now, parts.env.clock.monotonic());
            let names = certificate.names();
            match certificates::reload(&folder, &node.config.host, &names, &node.tls) {
                Ok(()) => tracing::info!(target: "config", "certificate loaded again"),
                Err(error) => tracing::error!(target: "error", "{error:#}"),
            }
        }
        let state = ready().and_then(|()| match node.open.unbound.problems().first() {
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
        if state != last_reported {
            publish_not_ready(state.as_ref().err().map(String::as_str));
            last_reported = state;
        }
        if parts.directory.group().has_diverged() {
            match replica_removal::mark_for_reset(&node.open.node, node.layout.domain()).await {
                Ok(()) => return,
                Err(error) => {
                    tracing::error!(target: "error", "the directory cannot begin anew: {error:#}");
                }
            }
        }
        if !healthy && has_disk_space_again(node, parts) {
            tracing::warn!(target: "warning", "the disk was full and has room again: starting anew");
            return;
        }
    }
}
