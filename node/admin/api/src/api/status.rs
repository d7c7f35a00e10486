//! The status overview of a node.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{Counts, RaftGroup, Status, StatusProblem};
use posthouse_auth::membership::HealthProblem;
use posthouse_directory::{AccountFilter, UnreadableDocument};
use posthouse_store::{Request, Response, SpoolId};

use super::{checklist, credentials, domain_join, tls};
use crate::{HttpContext, PeerHealth, health};

/// Free space below which the administrator is warned, in bytes.
pub const LOW_DISK_BYTES: u64 = 2 << 30;
/// The remedy for a full disk.
const DISK_FULL_REMEDY: &str = "Free at least 256 MiB on the data disk, or enlarge the disk. The \
    node then accepts mail again automatically, and sending servers retry.";
/// The timeout for reading the queue of one store.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of queued messages at which counting stops.
const MAX_COUNTED_QUEUE: u32 = 1000;
/// The maximum number of sync conflicts that are reported individually for one source.
const MAX_CONFLICTS: usize = 5;

/// Returns the status of the node.
#[operation(GET "/status", Read, tag = "status")]
pub(super) async fn status(State(context): State<Arc<HttpContext>>) -> Json<Status> {
    let groups: Vec<RaftGroup> = (context.groups)().into_iter().map(RaftGroup::from).collect();
    let disk_free = free_space(&context).await;
    let disk_full = health::disk_full(&context);
    let mut problems = outages(&context, disk_full);
    let ready = problems.is_empty();
    // Omit the free space if the disk is full, so that it is not also reported as nearly full.
    problems.extend(findings(&context, &groups, disk_free.filter(|_| disk_full.is_none())));
    // The cluster's warnings would repeat a finding that already leads to the Cluster page, and
    // collecting them waits for unreachable nodes.
    if problems.iter().all(|found| found.page != "/cluster") {
        problems.extend(cluster_warnings(&context).await);
    }
    problems.extend(super::floating_address::problems(&context).await);
    let queued = queue_summary(&context).await;
    let certificate = context.tls.certificate_info();
    Json(Status {
        version: context.version.clone(),
        host: context.host.clone(),
        now: context.env.clock.now().0,
        started: context.started.0,
        ready,
        disk_free,
        counts: counts(&context, queued.count),
        groups,
        problems,
        checklist: checklist::items(&context),
        oldest_queued: queued.oldest,
        queue_incomplete: queued.is_incomplete,
        last_backup: last_backup(&context),
        certificate_expires: certificate
            .and_then(|info| u64::try_from(info.validity.1).ok())
            .map(|seconds| seconds * 1000),
    })
}

fn finding(page: &str, critical: bool, message: String, remedy: &str) -> StatusProblem {
    StatusProblem { grave: critical, message, remedy: remedy.to_owned(), page: page.to_owned() }
}

/// Returns the reasons why the node is not ready.
fn outages(context: &HttpContext, disk_full: Option<&str>) -> Vec<StatusProblem> {
    let mut problems = Vec::new();
    for port in (context.unbound_ports)() {
        problems.push(finding("/services", true, port.to_string(), &sentence(&port.remedy)));
    }
    if let Some(message) = disk_full {
        problems.push(finding("/cluster", true, message.to_owned(), DISK_FULL_REMEDY));
    }
    if let Err(reason) = (context.ready)() {
        problems.push(finding("/log", true, reason, "See the node's error log for details."));
    }
    problems
}

/// Returns the warnings of the cluster status, such as clock skew or a missing replica.
async fn cluster_warnings(context: &HttpContext) -> Vec<StatusProblem> {
    let warnings = match context.cluster.status().await {
        Ok(cluster) => cluster.warnings,
        Err(error) => vec![format!("the cluster status is unavailable: {error}")],
    };
    let remedy = "Check the nodes and stores under System › Cluster.";
    warnings.into_iter().map(|message| finding("/cluster", false, message, remedy)).collect()
}

fn last_backup(context: &HttpContext) -> Option<u64> {
    let by_jobs = context.plans().list().into_iter().filter_map(|plan| plan.last_good);
    let download = context.backups.control.last().map(|backup| backup.at.0);
    by_jobs.map(|point| point.at.0).chain(download).max()
}

#[derive(Default)]
struct QueueSummary {
    /// The number of messages, up to [`MAX_COUNTED_QUEUE`].
    count: usize,
    /// When the oldest message was accepted.
    oldest: Option<u64>,
    /// Whether a store did not respond.
    is_incomplete: bool,
}

/// Queries each store separately, so that a long queue in one store cannot hide an older message
/// in another.
async fn queue_summary(context: &HttpContext) -> QueueSummary {
    let stores = context.stores.with_timeout(QUEUE_TIMEOUT);
    let mut summary = QueueSummary::default();
    for store in context.stores.all() {
        let request =
            Request::Spool { after: SpoolId::base(store), limit: MAX_COUNTED_QUEUE, due: None };
        let Ok(Response::Spool(entries)) = stores.request_in(store, request).await else {
            summary.is_incomplete = true;
            continue;
        };
        summary.count = (summary.count + entries.len()).min(MAX_COUNTED_QUEUE as usize);
        summary.oldest = entries.iter().map(|entry| entry.accepted.0).chain(summary.oldest).min();
    }
    summary
}

/// Capitalises a text and appends a full stop.
fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).chain(['.']).collect()
}

async fn free_space(context: &HttpContext) -> Option<u64> {
    let (disk, folder) = (context.env.disk.clone(), context.data_dir.clone());
    tokio::task::spawn_blocking(move || disk.free_space(&folder)).await.ok()?.ok()
}

fn counts(context: &HttpContext, queue: usize) -> Counts {
    let count = |kind| {
        context
            .directory
            .list(&AccountFilter { kind: Some(kind), limit: 1, ..AccountFilter::default() })
            .1
    };
    Counts {
        domains: context.directory.domains().len(),
        users: count("user"),
        groups: count("group"),
        aliases: count("alias"),
        contacts: count("contact"),
        sources: context.directory.sources().len(),
        queue,
    }
}

/// Returns the problems that do not affect readiness, critical ones first.
fn findings(
    context: &HttpContext,
    groups: &[RaftGroup],
    disk_free: Option<u64>,
) -> Vec<StatusProblem> {
    let mut problems = Vec::new();
    let mut add = |page: &str, critical: bool, message: String, remedy: &str| {
        problems.push(finding(page, critical, message, remedy));
    };
    cluster_problems(context, groups, &mut add);
    if disk_free.is_some_and(|free| free < LOW_DISK_BYTES) {
        add(
            "/cluster",
            true,
            "the disk is nearly full".to_owned(),
            "Free up disk space. When the disk is full, the node stops accepting mail.",
        );
    }
    directory_problems(context, &mut add);
    sync_conflicts(context, &mut add);
    for message in context.mail.problems() {
        add(
            "/filter",
            true,
            message,
            "Check the settings under Mail flow › Spam and antivirus, and the server that the \
             message names.",
        );
    }
    for message in context.mail.missing_records() {
        add(
            "/records",
            false,
            message,
            "Open Mail flow › DNS records, and add the records at your DNS provider.",
        );
    }
    for problem in context.plans().alerts() {
        add("/backup", problem.grave, problem.message, &problem.remedy);
    }
    for document in context.directory.unreadable_documents() {
        add("/log", true, document.to_string(), UnreadableDocument::REMEDY);
    }
    problems.extend(tls::problems(context));
    problems.extend(super::client_host_name::problems(context));
    problems.extend(super::trusted_proxies::problems(context));
    problems.sort_by_key(|problem| !problem.grave);
    problems
}

/// Reports the problems of Raft groups, other nodes and stores.
fn cluster_problems(
    context: &HttpContext,
    groups: &[RaftGroup],
    add: &mut impl FnMut(&str, bool, String, &str),
) {
    for group in groups {
        if let Some(reason) = &group.failed {
            add(
                "/cluster",
                true,
                format!("the replication group {} cannot accept writes: {reason}", group.name),
                "Free up space or replace the disk, then restart the node.",
            );
        } else if group.leader.is_none() {
            add(
                "/cluster",
                true,
                format!("the replication group {} has no leader", group.name),
                "Wait a moment. If the problem persists, check the other nodes.",
            );
        }
    }
    for PeerHealth { id, host, reachable, disk_full } in context.cluster.peers() {
        if !reachable {
            add(
                "/cluster",
                true,
                format!("node {id} ({host}) is unreachable"),
                "Start that node, or repair the network connection to it. If it is lost \
                 permanently, remove it under System › Cluster. Until then, the failure of \
                 another node can interrupt service.",
            );
        } else if disk_full == Some(true) {
            add(
                "/cluster",
                true,
                format!("the disk of node {id} ({host}) is full"),
                DISK_FULL_REMEDY,
            );
        }
    }
    for store in
        context.stores.all().into_iter().filter(|store| !context.stores.is_reachable(*store))
    {
        add(
            "/cluster",
            true,
            format!("store {} is unreachable from this node", store.0),
            "Check the network connection to the store's nodes, and that a quorum of them is \
             running. Mail for the store waits in the queue.",
        );
    }
}

/// Reports the accounts that lack a name or address which their source assigns to them.
fn sync_conflicts(context: &HttpContext, add: &mut impl FnMut(&str, bool, String, &str)) {
    for source in context.directory.sources().iter().filter(|source| source.enabled) {
        let mut conflicts = context.directory.conflicts(source.id);
        conflicts.retain(|conflict| !conflict.decided_by_source);
        let prefix = format!("directory connection {}", source.name);
        for conflict in conflicts.iter().take(MAX_CONFLICTS) {
            add("/sources", false, format!("{prefix}: {}", conflict.message), &conflict.remedy);
        }
        if conflicts.len() > MAX_CONFLICTS {
            let omitted = conflicts.len() - MAX_CONFLICTS;
            add(
                "/sources",
                false,
                format!("{prefix}: {omitted} more accounts have name or address conflicts"),
                "Synchronise the connection under Authentication › Directories to list them, or \
                 run posthouse source list.",
            );
        }
    }
}

/// Reports the problems of sources, domain membership, access rules and the keytab.
fn directory_problems(context: &HttpContext, add: &mut impl FnMut(&str, bool, String, &str)) {
    let sources = context.directory.sources();
    for source in sources.iter().filter(|source| source.enabled && !source.problem.is_empty()) {
        // This is critical, because users who were removed from the directory can still log in
        // here.
        add(
            "/sources",
            true,
            format!("directory connection {}: {}", source.name, source.problem),
            "Open the connection under Authentication › Directories and test it.",
        );
    }
    for HealthProblem { critical, message, remedy } in
        domain_join::open_membership(context).problems()
    {
        add("/membership", critical, message, &remedy);
    }
    for (rule, group) in credentials::group_access_rules(context) {
        if !rule.disabled && context.directory.account(group).is_none() {
            add(
                "/access",
                false,
                format!(
                    "the access rule {:?} refers to a deleted group and has no effect",
                    rule.name
                ),
                "Assign another group to the rule, or delete the rule.",
            );
        }
    }
    if !sources.is_empty() && context.auth.keytab().is_empty() {
        add(
            "/kerberos",
            false,
            "no keytab is installed, so users cannot sign in with Kerberos".to_owned(),
            "Create a keytab in the directory, and upload it under Authentication › Kerberos.",
        );
    }
}
