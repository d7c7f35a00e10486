//! The list of findings, which the dashboard, `posthouse status`, the alerts and the gauge
//! `posthouse_alert` all render. Computing it does not wait for a node that is known to be down.

mod directory;
mod host;
mod queue;
mod releases;

use std::{cmp::Reverse, collections::BTreeMap};

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::{ClusterStatus, UnreachableSites};
use posthouse_directory::UnreadableDocument;

use super::{client_host_name, floating_address, mobile_devices, trusted_proxies};
use crate::{HttpContext, PeerHealth, health};
pub(super) use queue::queue_summary;
pub use queue::{QueueBacklog, refresh_queue_backlog};

/// Free space below which the administrator is warned, in bytes.
const LOW_DISK_BYTES: u64 = 2 << 30;
const DISK_FULL_REMEDY: &str = "Free at least 256 MiB on the data disk, or enlarge the disk. The \
    node then accepts mail again automatically, and sending servers retry.";

/// Returns the problems that this node observes, critical ones first.
pub async fn findings(context: &HttpContext) -> Vec<Finding> {
    let mut all = outages(context);
    // The cluster status has one finding for an unreachable site, which replaces its consequences.
    let ClusterStatus { unreachable_sites: unreachable, stores, .. } =
        status_during_outage(context).await;
    all.retain(|finding| finding.kind != kind::NODE_NOT_READY || !unreachable.have_all(&stores));
    all.extend(no_quorum(context, &unreachable));
    all.extend(replication(context, &unreachable));
    let peers = context.cluster.peers().into_iter();
    all.extend(peers.filter(|peer| !unreachable.nodes.contains(&peer.id)).filter_map(peer));
    all.extend(low_disk(context).await);
    all.extend(directory::findings(context));
    all.extend(mail_flow(context));
    all.extend(super::rule_targets::findings(&context.directory));
    all.extend(super::collection::findings(context));
    all.extend(super::antivirus::findings(context));
    all.extend(context.queue_backlog.finding());
    all.extend(context.queue_backlog.journal_finding());
    all.extend(super::queue::sending::hold_finding(context));
    all.extend(backups(context));
    all.extend(unreadable_documents(context));
    all.extend(super::clock::finding(context));
    all.extend(host::clock(context));
    all.extend(host::resolver(context));
    all.extend(posthouse_certificates::admin::findings(&context.certificates()));
    all.extend(client_host_name::finding(context));
    all.extend(trusted_proxies::findings(context));
    all.extend(super::jobs::findings(context));
    let check = context.updates.last_check();
    all.extend(releases::findings(&check, &context.host, context.alerts.node()));
    all.extend(mobile_devices::findings(context));
    all.extend(floating_address::findings(context).await);
    let mut of_cluster = context.cluster.findings().await;
    // Only `no_quorum` can tell a lost quorum from a failed replica.
    of_cluster.retain(|finding| finding.kind != kind::NO_QUORUM);
    of_cluster.retain(|finding| !all.iter().any(|known| repeats(finding, known)));
    all.extend(of_cluster);
    all.sort_by_key(|finding| Reverse(finding.severity));
    all
}

/// Returns the cluster status, or an empty one if all nodes are reachable.
async fn status_during_outage(context: &HttpContext) -> ClusterStatus {
    if context.cluster.peers().iter().all(|peer| peer.reachable) {
        return ClusterStatus::default();
    }
    context.cluster.status().await.unwrap_or_default()
}

/// Renders the number of findings by kind and severity in the Prometheus text format.
pub(crate) async fn alert_gauge(context: &HttpContext) -> String {
    let mut counts = BTreeMap::<_, usize>::new();
    for finding in findings(context).await {
        *counts.entry((finding.kind.name, finding.severity.name())).or_default() += 1;
    }
    let mut text = "# TYPE posthouse_alert gauge\n".to_owned();
    for ((kind, severity), count) in counts {
        text += &format!("posthouse_alert{{kind=\"{kind}\",severity=\"{severity}\"}} {count}\n");
    }
    text
}

/// Returns whether a warning of the cluster status adds nothing to a finding with a better remedy.
fn repeats(warning: &Finding, known: &Finding) -> bool {
    let is_about_disk = (warning.kind == kind::NODE_DEGRADED && known.kind == kind::DISK_FULL)
        || (warning.kind == kind::DISK_USAGE_HIGH && known.kind == kind::DISK_LOW);
    warning.key() == known.key() || (is_about_disk && warning.node == known.node)
}

/// Creates a finding about this node. Its subject is the host name, followed by `part` if the node
/// can have several findings of this kind.
pub(super) fn own(
    context: &HttpContext,
    kind: &'static kind::Kind,
    part: &str,
    message: impl ToString,
    remedy: &str,
) -> Finding {
    let subject = format!("{} {part}", context.host);
    Finding::new(kind, subject.trim_end(), message, remedy).on_node(context.alerts.node())
}

/// Returns the reasons why the node is not ready.
pub(super) fn outages(context: &HttpContext) -> Vec<Finding> {
    let mut all = Vec::new();
    for port in (context.unbound_ports)() {
        all.push(own(context, kind::PORT_UNBOUND, port.service, &port, &sentence(&port.remedy)));
    }
    if let Some(message) = health::disk_full(context) {
        all.push(own(context, kind::DISK_FULL, "", message, DISK_FULL_REMEDY));
    }
    if let Err(reason) = (context.ready)() {
        let remedy = "See the node's error log for details.";
        all.push(own(context, kind::NODE_NOT_READY, "", reason, remedy));
    }
    all
}

/// Capitalises a text and appends a full stop.
fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).chain(['.']).collect()
}

fn no_quorum(context: &HttpContext, unreachable: &UnreachableSites) -> Option<Finding> {
    if unreachable.have_configuration() {
        return None;
    }
    // A replica that has failed loses contact with the quorum, which the other nodes may still have.
    let reason =
        context.cluster.writable().err().filter(|_| context.directory.status().failed.is_none())?;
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
fn replication(context: &HttpContext, unreachable: &UnreachableSites) -> Vec<Finding> {
    let mut all = Vec::new();
    // The cluster status reports a failed entry, with its own remedy.
    for group in (context.groups)().into_iter().filter(|group| group.failed_entry.is_none()) {
        let name = &group.name;
        if let Some(reason) = &group.failed {
            let message = format!("the replication group {name} cannot accept writes: {reason}");
            let remedy = "Free up space or replace the disk, then restart the node.";
            all.push(own(context, kind::NODE_DEGRADED, "", message, remedy));
        } else if group.leader.is_none() && !unreachable.groups.contains(&group.id.0) {
            let message = format!("the replication group {name} has no leader");
            let remedy = "Wait a moment. If the problem persists, check the other nodes.";
            all.push(own(context, kind::NO_LEADER, name, message, remedy));
        }
    }
    let stores = context.stores.all().into_iter().filter(|id| !unreachable.groups.contains(&id.0));
    for store in stores.filter(|id| !context.stores.is_reachable(*id)) {
        let name = format!("store {}", store.0);
        let message = format!("{name} is unreachable from this node");
        let remedy = "Check the network connection to the store's nodes, and that a quorum of them \
            is running. Mail for the store waits in the queue.";
        all.push(own(context, kind::STORE_UNREACHABLE, &name, message, remedy));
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

async fn low_disk(context: &HttpContext) -> Option<Finding> {
    let is_low = free_space(context).await? < LOW_DISK_BYTES;
    let remedy = "Free up disk space. When the disk is full, the node stops accepting mail.";
    (is_low && health::disk_full(context).is_none())
        .then(|| own(context, kind::DISK_LOW, "", "the disk is nearly full", remedy))
}

pub(super) async fn free_space(context: &HttpContext) -> Option<u64> {
    let (disk, folder) = (context.env.disk.clone(), context.data_dir.clone());
    tokio::task::spawn_blocking(move || disk.free_space(&folder)).await.ok()?.ok()
}

fn mail_flow(context: &HttpContext) -> Vec<Finding> {
    let mut all = Vec::new();
    for (component, message) in context.mta.filter_problems() {
        let remedy = "Check the settings under Mail flow › Spam and antivirus, and the server that \
            the message names.";
        all.push(Finding::new(kind::FILTER_FAILED, &component, message, remedy));
    }
    for (domain, message) in context.dns.missing_records() {
        let remedy = "Open Mail flow › DNS records, and add the records at your DNS provider. \
            Change the MX record last, when all users and aliases exist.";
        all.push(Finding::new(kind::DNS_RECORDS, &domain, message, remedy));
    }
    all
}

fn backups(context: &HttpContext) -> Vec<Finding> {
    let mut all = Vec::new();
    for plan in context.plans().list() {
        for alert in plan.alerts {
            let (kind, subject) = match alert.cause() {
                "rehearsal" => (kind::RESTORE_TEST_FAILED, plan.name.clone()),
                "damaged" => (kind::BACKUP_REPOSITORY, format!("{} damaged", plan.name)),
                "lacking" => (kind::BACKUP_REPOSITORY, format!("{} incomplete", plan.name)),
                "untidy" => (kind::BACKUP_REPOSITORY, format!("{} retention", plan.name)),
                _ => (kind::BACKUP_FAILED, plan.name.clone()),
            };
            let finding = Finding::new(kind, &subject, alert.message, &alert.remedy);
            all.push(Finding { title: alert.title, ..finding.critical_if(alert.grave) });
        }
    }
    all
}

fn unreadable_documents(context: &HttpContext) -> Vec<Finding> {
    let finding = |document: UnreadableDocument| {
        let subject = document.space.label();
        Finding::new(kind::UNREADABLE_DOCUMENT, subject, document, UnreadableDocument::REMEDY)
    };
    context.directory.unreadable_documents().into_iter().map(finding).collect()
}
