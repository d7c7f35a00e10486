//! Starts, supervises and stops the services of a node that is set up.

mod components;
mod http;
mod port_status;
mod protocols;
mod readiness;
mod switchable;
mod watchdog;

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use metrics_exporter_prometheus::PrometheusHandle;
use posthouse_auth::ServerTls;
use posthouse_control::start::OpenNode;
use posthouse_datadir::{DataDirectory, NodeConfig, Port};
use posthouse_directory::key;
use posthouse_filter::bayes_training::{self, TrainingContext, TrainingQueue};
use posthouse_jobs::{NodeState, ServiceTasks};
use tokio::{task::JoinSet, time::timeout};
use tokio_util::sync::CancellationToken;

use self::{components::ServiceComponents, protocols::ProtocolServers};
use super::{
    VERSION, alerts,
    backups::BackupService,
    listeners::{Listeners, ensure_any_bound, is_fixed, local_addresses, publish},
    log_retention, quarantine, signals,
};
use crate::text_extraction::ChildProcessExtractor;

/// How long services may take to close their connections at shutdown.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the origin of the links that this node sends to people.
pub(super) type PublicUrl = Arc<dyn Fn() -> String + Send + Sync>;

/// The resources from which the services are built.
pub(super) struct NodeResources<'a> {
    pub(super) layout: &'a DataDirectory,
    pub(super) config: &'a NodeConfig,
    pub(super) tls: ServerTls,
    pub(super) open: &'a OpenNode,
    pub(super) metrics: PrometheusHandle,
}

/// The reason why the services ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExitReason {
    /// The node was asked to stop.
    Stopped,
    /// The process must restart, for one of these reasons:
    /// - An administrator has skipped a log entry that stopped a replica.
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
    let _proxy = super::http_proxy::install(node.open.parts.clone());
    // The services have their own token, because they outlive `stop` during the handover of the
    // floating addresses and the votes.
    let mut tasks = ServiceTasks::new(node.open.parts.directory.clone(), CancellationToken::new());
    let (training, pending) = TrainingQueue::new();
    let components = ServiceComponents::new(&node, training, stop.clone())?;
    let mut bound = local_addresses(&listeners)?;
    let api = Arc::new(http::api_context(&node, &components)?);
    let servers = Arc::new(ProtocolServers::new(&node, &components, api.clone(), &bound, &stop));
    let switchable = switchable::start(&node, &servers, &components.bound).await?;
    bound.extend(switchable.iter().flat_map(switchable::SwitchableService::addresses));
    ensure_any_bound(&bound, &node.open.unbound)?;
    bound.push((Port::Nodes, node.open.links.local_addr()));
    components.bound.set(&bound);
    // The addresses are published only now, because a CLI that finds them also needs the local
    // token.
    publish(node.layout, &bound)?;
    let shown: Vec<_> =
        bound.iter().map(|(port, address)| format!("{} {address}", port.name())).collect();
    for (port, listener) in listeners {
        servers.start(port, listener, &mut tasks);
    }
    // Ports that are busy now are bound in the background. The cluster links retry their own port.
    let (mut pending_binds, unbound) = (JoinSet::new(), &node.open.unbound);
    for (port, address) in unbound.addresses().into_iter().filter(|(port, _)| is_fixed(*port)) {
        pending_binds.spawn(unbound.clone().bind_with_retry(port, address));
    }
    let NodeState { directory, stores, env, .. } = node.open.parts.clone();
    for service in switchable {
        tasks.spawn(service.run(tasks.stop.clone()));
    }
    let context = TrainingContext { directory, stores, env };
    tasks.also_on_standby(|tasks| {
        tasks.spawn_graceful_job("spam-training", &context, move |context, stop| {
            bayes_training::run(context, pending.clone(), stop)
        });
        alerts::start(&api.health, api.alerts.clone(), components.public_url.clone(), tasks);
        start_local_jobs(&node, &components, &api, tasks);
    });
    tasks.spawn_job("web-push", &servers.jmap, posthouse_jmap::run_push);
    start_jobs(&node, &components, &api, &mut tasks);
    tracing::info!(target: "operation", host = node.config.host, version = VERSION, listening = shown.join(", "), "serving");
    signals::notify_ready("serving");
    super::warn_if_web_ui_missing();
    let mut watchdog = std::pin::pin!(watchdog::watch(&node, &node.open.parts));
    let outcome = loop {
        tokio::select! {
            () = stop.cancelled() => break Ok(ExitReason::Stopped),
            ended = tasks.join_next() => {
                break ended.context("no service is enabled in node.toml")?.map(|()| ExitReason::Stopped);
            }
            Some(Ok((port, listener))) = pending_binds.join_next() => {
                let address = listener.local_addr().map(|address| (port, address));
                components.bound.update(node.layout, |bound| bound.extend(address));
                servers.start(port, listener, &mut tasks);
            }
            () = &mut watchdog => break Ok(ExitReason::Restart),
            () = components.cluster.restart_requested() => break Ok(ExitReason::Restart),
        }
    };
    stop.cancel();
    components.cluster.hand_over_floating_addresses().await;
    if matches!(outcome, Ok(ExitReason::Stopped)) {
        components.cluster.hand_over_votes().await;
    }
    tasks.stop.cancel();
    let drained =
        timeout(DRAIN_TIMEOUT, async { while tasks.join_next().await.is_some() {} }).await;
    if drained.is_err() {
        tracing::warn!(target: "warning",
            "some connections were still open at the shutdown timeout and were closed");
    }
    // A node without a successor has kept the addresses, so that its connections could drain.
    components.cluster.release_floating_addresses().await;
    outcome
}

/// The components from which a job is started, and restarted after a panic.
#[derive(Clone)]
struct JobContext {
    parts: NodeState,
    cluster: Arc<posthouse_control::cluster::Cluster>,
    public_url: PublicUrl,
    mta: Arc<posthouse_mta::Mta>,
}

/// Starts the jobs that also run on standby. The queue runner then sends nothing to other servers.
fn start_local_jobs(
    node: &NodeResources<'_>,
    components: &ServiceComponents,
    api: &Arc<posthouse_api::HttpContext>,
    tasks: &mut ServiceTasks,
) {
    let parts = &node.open.parts;
    tasks.spawn_job("birthdays", &api.calendar, posthouse_maintenance::run_birthday_calendars);
    tasks.spawn_job("private-meetings", &api.calendar, posthouse_maintenance::run_private_meetings);
    tasks.spawn_job("attachment-index", &parts.stores, |stores| {
        stores.index_attachments(Arc::new(ChildProcessExtractor))
    });
    tasks.spawn_job("log-retention", parts, log_retention::run);
    tasks.spawn_job("config-history", api, posthouse_api::watch_configuration);
    if components.resolver.builtin().is_some() {
        let router = posthouse_mta::DnsRouter::new(&components.resolver, &parts.directory);
        tasks.spawn_job("dns-resolver", &parts.env, move |env| router.clone().monitor(env));
    }
    tasks.spawn_job("quarantine-scan", &(parts.clone(), components.mta.clone()), |(parts, mta)| {
        quarantine::scan_pending(parts, posthouse_mta::Quarantine::new(mta))
    });
    let backups = BackupService::new(&components.nodes, node.config);
    backups.start(api.alerts.clone(), tasks);
    components.nodes.antivirus.start(tasks);
    tasks.spawn_graceful_job("queue", &components.queue, posthouse_mta::run_queue);
}

/// Starts the other background jobs and the cluster tasks.
fn start_jobs(
    node: &NodeResources<'_>,
    components: &ServiceComponents,
    api: &Arc<posthouse_api::HttpContext>,
    tasks: &mut ServiceTasks,
) {
    let ServiceComponents { cluster, updates, mta, queue, collector, dns, nodes, .. } = components;
    let parts = &node.open.parts;
    let context = JobContext {
        parts: parts.clone(),
        cluster: cluster.clone(),
        public_url: components.public_url.clone(),
        mta: mta.clone(),
    };
    posthouse_maintenance::start(parts, mta, queue, components.folder_cache.clone(), tasks);
    tasks.spawn_job("internet-calendars", &api.internet_calendars, |service| service.run());
    tasks.spawn_job("leavers", &(parts.clone(), api.calendar.clone()), |(parts, calendar)| {
        posthouse_accounts::leavers::run(parts, calendar)
    });
    tasks.spawn_job("ews-properties", parts, posthouse_ews::run_property_cleanup);
    posthouse_certificates::start_acme(parts, node.tls.clone(), tasks);
    let host = node.config.host.clone();
    tasks.spawn_graceful_job("syslog", &parts.directory, move |directory, stop| {
        let config = move || posthouse_logging::SyslogConfig {
            server: directory.text(key::SYSLOG),
            trusted_cas: directory.text(key::TLS_TRUSTED_CAS),
        };
        posthouse_logging::forward_to_syslog(host.clone(), config, stop)
    });
    tasks.spawn_graceful_job("dns-check", dns, |dns, stop| dns.run_daily(stop));
    tasks.spawn_graceful_job("block-list-check", dns, |dns, stop| dns.watch_block_lists(stop));
    tasks.spawn_job("quarantine", &context, |it| {
        quarantine::run(it.parts, it.cluster, it.public_url, posthouse_mta::Quarantine::new(it.mta))
    });
    let id = parts.node;
    tasks.spawn_job("collection", collector, move |collector| collector.run_schedules(id));
    tasks.spawn_interruptible(components.devices.clone().run_maintenance());
    crate::initial_configuration::start(node.layout, parts, tasks);
    cluster.start(nodes, tasks);
    updates.start(tasks);
}
