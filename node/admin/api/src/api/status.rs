//! The status overview of a node.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::{Counts, RaftGroup, Status, StatusProblem};
use posthouse_auth::membership::HealthProblem;
use posthouse_directory::{AccountFilter, UnreadableDocument};
use posthouse_store::SpoolId;

use super::{credentials, domain_join, queue, tls};
use crate::{HttpContext, PeerHealth, health};

/// Free space below which the administrator is warned, in bytes.
const LOW_DISK_BYTES: u64 = 2 << 30;
/// The remedy for a full disk.
const DISK_FULL_REMEDY: &str = "Free at least 256 MiB on the data disk, or enlarge the disk. The \
    node then accepts mail again automatically, and sending servers retry.";

/// Returns the status of the node.
#[operation(GET "/status", Read, tag = "status")]
pub(super) async fn status(State(context): State<Arc<HttpContext>>) -> Json<Status> {
    let groups: Vec<RaftGroup> = (context.groups)().into_iter().map(RaftGroup::from).collect();
    let disk_free = free_space(&context).await;
    let ready = (context.ready)();
    let disk_full = health::disk_full(&context);
    // Omit the free space if the disk is full, so that it is not also reported as nearly full.
    let mut problems = problems(&context, &groups, disk_free.filter(|_| disk_full.is_none()));
    if let Err(reason) = &ready {
        let remedy = "See the node's error log for details.".to_owned();
        problems.insert(0, StatusProblem { grave: true, message: reason.clone(), remedy });
    }
    if let Some(message) = disk_full {
        let (message, remedy) = (message.to_owned(), DISK_FULL_REMEDY.to_owned());
        problems.insert(0, StatusProblem { grave: true, message, remedy });
    }
    let unbound = (context.unbound_ports)();
    problems.splice(
        0..0,
        unbound.iter().map(|port| StatusProblem {
            grave: true,
            message: port.to_string(),
            remedy: sentence(&port.remedy),
        }),
    );
    Json(Status {
        version: context.version.clone(),
        host: context.host.clone(),
        now: context.env.clock.now().0,
        started: context.started.0,
        ready: ready.is_ok() && unbound.is_empty() && disk_full.is_none(),
        disk_free,
        counts: counts(&context).await,
        groups,
        problems,
    })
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

async fn counts(context: &HttpContext) -> Counts {
    const MAX_COUNTED_QUEUE: u32 = 1000;
    let count = |kind| {
        context
            .directory
            .list(&AccountFilter { kind: Some(kind), limit: 1, ..AccountFilter::default() })
            .1
    };
    let queue =
        queue::entries(context, SpoolId(0), MAX_COUNTED_QUEUE).await.map_or(0, |found| found.len());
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

fn problems(
    context: &HttpContext,
    groups: &[RaftGroup],
    disk_free: Option<u64>,
) -> Vec<StatusProblem> {
    let mut problems = Vec::new();
    let mut add = |critical, message: String, remedy: &str| {
        problems.push(StatusProblem { grave: critical, message, remedy: remedy.to_owned() });
    };
    cluster_problems(context, groups, &mut add);
    if disk_free.is_some_and(|free| free < LOW_DISK_BYTES) {
        add(
            true,
            "the disk is nearly full".to_owned(),
            "Free up disk space. When the disk is full, the node stops accepting mail.",
        );
    }
    directory_problems(context, &mut add);
    for message in context.mail.problems() {
        add(
            true,
            message,
            "Check the settings under Mail flow › Spam and antivirus, and the server that the \
             message names.",
        );
    }
    for message in context.mail.missing_records() {
        add(
            false,
            message,
            "Open Mail flow › DNS records, and add the records at your DNS provider.",
        );
    }
    for problem in context.plans().alerts() {
        add(problem.grave, problem.message, &problem.remedy);
    }
    for document in context.directory.unreadable_documents() {
        add(true, document.to_string(), UnreadableDocument::REMEDY);
    }
    problems.extend(tls::problems(context));
    problems.sort_by_key(|problem| !problem.grave);
    problems
}

/// Reports the problems of Raft groups, other nodes and stores.
fn cluster_problems(
    context: &HttpContext,
    groups: &[RaftGroup],
    add: &mut impl FnMut(bool, String, &str),
) {
    for group in groups {
        if let Some(reason) = &group.failed {
            add(
                true,
                format!("the replication group {} cannot accept writes: {reason}", group.name),
                "Free up space or replace the disk, then restart the node.",
            );
        } else if group.leader.is_none() {
            add(
                true,
                format!("the replication group {} has no leader", group.name),
                "Wait a moment. If the problem persists, check the other nodes.",
            );
        }
    }
    for PeerHealth { id, host, reachable, disk_full } in context.cluster.peers() {
        if !reachable {
            add(
                true,
                format!("node {id} ({host}) is unreachable"),
                "Start that node, or repair the network connection to it. If it is lost \
                 permanently, remove it under System › Cluster. Until then, the failure of \
                 another node can interrupt service.",
            );
        } else if disk_full == Some(true) {
            add(true, format!("the disk of node {id} ({host}) is full"), DISK_FULL_REMEDY);
        }
    }
    for store in
        context.stores.all().into_iter().filter(|store| !context.stores.is_reachable(*store))
    {
        add(
            true,
            format!("store {} is unreachable from this node", store.0),
            "Check the network connection to the store's nodes, and that a quorum of them is \
             running. Mail for the store waits in the queue.",
        );
    }
}

/// Reports the problems of sources, domain membership, access rules and the keytab.
fn directory_problems(context: &HttpContext, add: &mut impl FnMut(bool, String, &str)) {
    let sources = context.directory.sources();
    for source in sources.iter().filter(|source| source.enabled && !source.problem.is_empty()) {
        // This is critical, because users who were removed from the directory can still log in
        // here.
        add(
            true,
            format!("directory connection {}: {}", source.name, source.problem),
            "Open the connection under Authentication › Directories and test it.",
        );
    }
    for HealthProblem { critical, message, remedy } in
        domain_join::open_membership(context).problems()
    {
        add(critical, message, &remedy);
    }
    for (rule, group) in credentials::group_access_rules(context) {
        if !rule.disabled && context.directory.account(group).is_none() {
            add(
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
            false,
            "no keytab is installed, so users cannot sign in with Kerberos".to_owned(),
            "Create a keytab in the directory, and upload it under Authentication › Kerberos.",
        );
    }
}
