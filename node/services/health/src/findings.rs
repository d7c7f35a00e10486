//! The list of findings, which the dashboard, `posthouse status`, the alerts and the gauge
//! `posthouse_alert` all render. Computing it does not wait for a node that is known to be down.

mod account_rules;
mod addresses;
mod antivirus;
mod backup;
mod certificate;
mod client_host_name;
mod deliverability;
mod devices;
mod directory;
mod floating_address;
mod host;
mod initial_configuration;
mod jobs;
mod mail_flow;
mod mailboxes;
mod queue;
mod releases;
mod spam_filter;

use std::{cmp::Reverse, collections::BTreeMap};

use parking_lot::Mutex;
use posthouse_alerts::{Channel, Finding, kind};
use posthouse_api_types::{ClusterStatus, UnreachableSites};
use posthouse_certificates::admin::CertificateContext;
use posthouse_cluster::GroupId;
use posthouse_control::interface::PeerHealth;
use posthouse_datadir::TimeSync;
use posthouse_directory::UnreadableDocument;

use crate::Health;
pub use host::{check_clock, expiry_paused};
pub use mailboxes::scan_mailboxes;
pub use queue::{QueueBacklog, QueueSummary, queue_summary};
pub(crate) use spam_filter::uses_lists;

/// Free space below which the administrator is warned, in bytes.
const LOW_DISK_BYTES: u64 = 2 << 30;
const DISK_FULL_REMEDY: &str = "Free at least 256 MiB on the data disk, or enlarge the disk. The \
    node then accepts mail again automatically, and sending servers retry.";

/// The last results of the checks that jobs perform, because they take long.
#[derive(Default)]
pub struct SlowChecks {
    clock: Mutex<Option<TimeSync>>,
    account_rules: Mutex<Vec<Finding>>,
    mailboxes: Mutex<BTreeMap<GroupId, Vec<Finding>>>,
    untrained: Mutex<Option<spam_filter::UntrainedDomains>>,
}

/// Returns the problems that any reachable node observes, critical ones first.
pub async fn findings_of_cluster(health: &Health) -> Vec<Finding> {
    let (mut all, reports) = tokio::join!(findings(health), health.nodes.findings_of_others());
    for finding in reports.iter().flat_map(|report| report.findings()) {
        if all.iter().all(|known| known.key() != finding.key()) {
            all.retain(|known| !repeats(known, &finding));
            all.push(finding);
        }
    }
    for PeerHealth { id, host, reachable, .. } in health.cluster.peers() {
        if reachable && reports.iter().all(|report| report.node != id) {
            let message =
                format!("the health of {host} was not checked, because it did not report");
            let remedy = "Run posthouse status on that node, or open its dashboard.";
            all.push(Finding::new(kind::NOT_CHECKED, &host, message, remedy).on_node(id));
        }
    }
    all.sort_by_key(|finding| Reverse(finding.severity));
    all
}

/// Returns the problems that this node observes, critical ones first.
pub async fn findings(health: &Health) -> Vec<Finding> {
    let mut all = Vec::from_iter(backup::standby(health));
    all.extend(outages(health));
    // The cluster status has one finding for an unreachable site, which replaces its consequences.
    let ClusterStatus { unreachable_sites: unreachable, stores, .. } =
        status_during_outage(health).await;
    all.retain(|finding| finding.kind != kind::NODE_NOT_READY || !unreachable.have_all(&stores));
    all.extend(no_quorum(health, &unreachable));
    all.extend(replication(health, &unreachable));
    let peers = health.cluster.peers().into_iter();
    all.extend(peers.filter(|peer| !unreachable.nodes.contains(&peer.id)).filter_map(peer));
    all.extend(low_disk(health).await);
    all.extend(directory::findings(health));
    all.extend(mail_flow::filters_and_dns(health));
    all.extend(spam_filter::untrained(health).await);
    all.extend(deliverability::findings(health));
    all.extend(mail_flow::dead_rule_targets(&health.directory));
    all.extend(addresses::conflicts(&health.directory));
    all.extend(mail_flow::collection(health));
    all.extend(antivirus::findings(health));
    all.extend(health.queue_backlog.finding());
    all.extend(health.queue_backlog.journal_finding());
    all.extend(health.queue_backlog.unchecked_finding());
    all.extend(mail_flow::hold(health));
    all.extend(backup::alerts(health));
    all.extend(backup::missing(health).await);
    all.extend(mailboxes::findings(health));
    all.extend(health.checks.account_rules.lock().clone());
    all.extend(local_alerts(health));
    all.extend(crate::pinned_file::findings(&health.directory));
    all.extend(posthouse_alerts::event_findings(&health.directory, health.env.clock.now()));
    all.extend(unreadable_documents(health));
    all.extend(expiry_paused(health));
    all.extend(host::clock(health));
    all.extend(host::open_files(health));
    all.extend(host::resolver(health));
    all.extend(certificates(health));
    all.extend(certificate::untrusted(health));
    all.extend(client_host_name::finding(health));
    all.extend(mail_flow::hidden_proxies(health));
    all.extend(mail_flow::unlisted_devices(health));
    all.extend(mail_flow::tracking_replaced(health));
    all.extend(jobs::findings(health));
    all.extend(initial_configuration::finding(health));
    let check = health.updates.last_check();
    all.extend(releases::findings(&check, &health.host, health.node));
    all.extend(devices::findings(health));
    all.extend(floating_address::findings(health).await);
    let mut of_cluster = health.cluster.findings().await;
    // Only `no_quorum` can tell a lost quorum from a failed replica.
    of_cluster.retain(|finding| finding.kind != kind::NO_QUORUM);
    of_cluster.retain(|finding| !all.iter().any(|known| repeats(finding, known)));
    all.extend(of_cluster);
    all.sort_by_key(|finding| Reverse(finding.severity));
    all
}

/// Returns the cluster status, or an empty one if all nodes are reachable.
async fn status_during_outage(health: &Health) -> ClusterStatus {
    if health.cluster.peers().iter().all(|peer| peer.reachable) {
        return ClusterStatus::default();
    }
    health.cluster.status().await.unwrap_or_default()
}

/// Returns whether a warning of the cluster status adds nothing to a finding with a better remedy.
fn repeats(warning: &Finding, known: &Finding) -> bool {
    let is_about_disk = (warning.kind == kind::NODE_DEGRADED && known.kind == kind::DISK_FULL)
        || (warning.kind == kind::DISK_USAGE_HIGH && known.kind == kind::DISK_LOW);
    warning.key() == known.key() || (is_about_disk && warning.node == known.node)
}

/// Creates a finding about this node. Its subject is the host name, followed by `part` if the node
/// can have several findings of this kind.
fn own(
    health: &Health,
    kind: &'static kind::Kind,
    part: &str,
    message: impl ToString,
    remedy: &str,
) -> Finding {
    let subject = format!("{} {part}", health.host);
    Finding::new(kind, subject.trim_end(), message, remedy).on_node(health.node)
}

/// Returns the reasons why the node is not ready.
pub fn outages(health: &Health) -> Vec<Finding> {
    let mut all = Vec::new();
    for port in (health.unbound_ports)() {
        all.push(own(health, kind::PORT_UNBOUND, port.service, &port, &sentence(&port.remedy)));
    }
    if let Some(message) = health.disk_full() {
        all.push(own(health, kind::DISK_FULL, "", message, DISK_FULL_REMEDY));
    }
    if let Err(reason) = (health.ready)() {
        let remedy = "See the node's error log for details.";
        all.push(own(health, kind::NODE_NOT_READY, "", reason, remedy));
    }
    all
}

/// Capitalises a text and appends a full stop.
pub(crate) fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).chain(['.']).collect()
}

fn no_quorum(health: &Health, unreachable: &UnreachableSites) -> Option<Finding> {
    if unreachable.have_configuration() {
        return None;
    }
    // A replica that has failed loses contact with the quorum, which the other nodes may still have.
    let reason =
        health.cluster.writable().err().filter(|_| health.directory.status().failed.is_none())?;
    // A recovery would expel the nodes of a site that may still be accepting mail.
    let remedy = if unreachable.names.is_empty() {
        "Start the missing nodes, or repair the network connection to them. If they are lost \
            permanently, recover the cluster with posthouse cluster recover or the appliance console."
    } else {
        "Start the missing nodes, or repair the network connection to them."
    };
    Some(Finding::new(kind::NO_QUORUM, "", reason, remedy))
}

/// Reports the problems of this node's Raft groups, and the stores that it cannot reach.
fn replication(health: &Health, unreachable: &UnreachableSites) -> Vec<Finding> {
    let mut all = Vec::new();
    // The cluster status reports a failed entry, with its own remedy.
    for group in (health.groups)().into_iter().filter(|group| group.failed_entry.is_none()) {
        let name = &group.name;
        if let Some(reason) = &group.failed {
            let message = format!("the replication group {name} cannot accept writes: {reason}");
            let remedy = match posthouse_net::descriptors::is_shortage(reason) {
                true => host::OPEN_FILES_REMEDY,
                false => "Free up space or replace the disk, then restart the node.",
            };
            all.push(own(health, kind::NODE_DEGRADED, "", message, remedy));
        } else if group.leader.is_none() && !unreachable.groups.contains(&group.id.0) {
            let message = format!("the replication group {name} has no leader");
            let remedy = "Wait a moment. If the problem persists, check the other nodes.";
            all.push(own(health, kind::NO_LEADER, name, message, remedy));
        }
    }
    let stores = health.stores.all().into_iter().filter(|id| !unreachable.groups.contains(&id.0));
    for store in stores.filter(|id| !health.stores.is_reachable(*id)) {
        let name = format!("store {}", store.0);
        let message = format!("{name} is unreachable from this node");
        let remedy = "Check the network connection to the store's nodes, and that a quorum of them \
            is running. Mail for the store waits in the queue.";
        all.push(own(health, kind::STORE_UNREACHABLE, &name, message, remedy));
    }
    all
}

fn peer(PeerHealth { id, host, reachable, disk_full }: PeerHealth) -> Option<Finding> {
    let finding = if !reachable {
        let remedy = "Start that node, or repair the network connection to it. If it is lost \
            permanently, remove it under System › Cluster. Until then, the failure of another node \
            can interrupt service.";
        let message = format!("node {id} ({host}) is unreachable");
        Finding::new(kind::NODE_UNREACHABLE, &host, message, remedy)
    } else if disk_full == Some(true) {
        let message = format!("the disk of node {id} ({host}) is full");
        Finding::new(kind::DISK_FULL, &host, message, DISK_FULL_REMEDY)
    } else {
        return None;
    };
    Some(finding.on_node(id))
}

async fn low_disk(health: &Health) -> Option<Finding> {
    let Some(free) = health.free_space().await else {
        let message = "the free disk space was not checked, because it cannot be read";
        return Some(own(health, kind::NOT_CHECKED, "disk", message, "Check the data disk."));
    };
    let is_low = free < LOW_DISK_BYTES;
    let remedy = "Free up disk space. When the disk is full, the node stops accepting mail.";
    (is_low && health.disk_full().is_none())
        .then(|| own(health, kind::DISK_LOW, "", "the disk is nearly full", remedy))
}

fn certificates(health: &Health) -> Vec<Finding> {
    posthouse_certificates::admin::findings(&CertificateContext {
        directory: health.directory.clone(),
        auth: health.auth.clone(),
        tls: health.tls.clone(),
        env: health.env.clone(),
        host: health.host.clone(),
    })
}

fn local_alerts(health: &Health) -> Option<Finding> {
    let channels = health.directory.get_all::<Channel>();
    if channels.iter().any(|(_, channel)| channel.is_independent(&health.directory)) {
        return None;
    }
    let message = "alerts reach only local mailboxes, which receive nothing during an outage";
    let remedy = "Add an external address or a webhook under System › Alerts.";
    Some(Finding::new(kind::ALERTS_LOCAL_ONLY, "", message, remedy))
}

fn unreadable_documents(health: &Health) -> Vec<Finding> {
    let finding = |document: UnreadableDocument| {
        let subject = document.space.label();
        Finding::new(kind::UNREADABLE_DOCUMENT, subject, document, UnreadableDocument::REMEDY)
    };
    health.directory.unreadable_documents().into_iter().map(finding).collect()
}
