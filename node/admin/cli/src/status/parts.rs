//! The bottom of the status screen: a few lines of facts for each part of the server.

use std::collections::BTreeSet;

use posthouse_api_types::{
    ChecklistItem, ChecklistState, ClusterNode, ClusterNodeState, ClusterStatus, MailStatistics,
    SourceView, Status,
};

use super::{MARGIN, Overview, TEXT_COLUMNS, findings::tally};
use crate::{
    layout::{labelled, width, wrap_within},
    time::format_age,
    units::{format_count, format_duration, format_size},
};

/// The number of queued messages at which the node stops counting.
const MAX_COUNTED_QUEUE: usize = 1000;

// A finding belongs to the part that has the admin console page of its remedy.
const NODE_PAGES: &[&str] = &["/cluster", "/services", "/connections"];
const DIRECTORY_PAGES: &[&str] =
    &["/sources", "/membership", "/kerberos", "/leavers", "/account-matches", "/aliases"];
const MAIL_PAGES: &[&str] = &[
    "/antivirus",
    "/collection",
    "/deliverability",
    "/filter",
    "/mail-flow-rules",
    "/quarantine",
    "/queue",
    "/records",
    "/relay",
    "/spam-filter",
];

/// Renders all parts in at most 13 lines.
pub(super) fn lines(overview: &Overview) -> Vec<String> {
    let status = &overview.status;
    [
        part(status, "Nodes", NODE_PAGES, &nodes(overview)),
        part(status, "Directory", DIRECTORY_PAGES, &directory(overview)),
        part(status, "Mail flow", MAIL_PAGES, &mail_flow(overview)),
        part(status, "Backup", &["/backup"], &[backup(status)]),
        part(status, "Certificate", &["/certificate"], &[certificate(status)]),
        go_live(&status.checklist),
    ]
    .concat()
}

/// Renders each fact on one line. The first one also counts the part's findings, because a recent
/// backup or a distant expiry would otherwise look healthy while its finding is off the screen.
fn part(status: &Status, label: &str, pages: &[&str], facts: &[String]) -> Vec<String> {
    let problems = status.problems.iter().filter(|problem| pages.contains(&problem.page.as_str()));
    let mut note = tally(problems).map(|tally| format!(" [{tally}]"));
    let line = |fact: &String| {
        let note = note.take().unwrap_or_default();
        let text = wrap_within(fact, TEXT_COLUMNS - width(&note), 1).concat();
        format!("{text}{note}")
    };
    labelled(label, MARGIN, facts.iter().map(line).collect())
}

fn nodes(Overview { status, cluster, .. }: &Overview) -> Vec<String> {
    let mut facts = match cluster {
        Ok(cluster) => cluster_facts(cluster),
        Err(reason) => vec![format!("cluster NOT READ: {reason}")],
    };
    let ready = if status.ready { "ready" } else { "NOT READY" };
    let uptime = format_duration(status.now.saturating_sub(status.started) / 1000);
    let disk = match status.disk_free {
        Some(bytes) => format!("{} free on disk", format_size(bytes)),
        None => "disk space NOT READ".to_owned(),
    };
    facts.push(format!("this node: {}, version {}", status.host, status.version));
    facts.push(format!("{ready}, up {uptime}, {disk}"));
    facts
}

fn cluster_facts(cluster: &ClusterStatus) -> Vec<String> {
    let members: Vec<_> =
        cluster.nodes.iter().filter(|node| node.state != ClusterNodeState::Removed).collect();
    let down: Vec<_> = members.iter().copied().filter(|node| !node.reachable).collect();
    let (all, up) = (members.len(), members.len() - down.len());
    let count = match members.iter().map(|node| &node.site).collect::<BTreeSet<_>>().len() {
        _ if all == 1 => "1 node".to_owned(),
        0 | 1 => format!("{up} of {all} up"),
        sites => format!("{up} of {all} up in {sites} sites"),
    };
    let quorum = match (cluster.domain_group.quorum, cluster.settings_writable) {
        (true, true) => "quorum OK",
        (true, false) => "settings READ-ONLY",
        (false, _) if cluster.unreachable_sites.have_configuration() => "no quorum here",
        (false, _) => "NO QUORUM",
    };
    let mut facts = vec![format!("{count}, {quorum}")];
    if !down.is_empty() {
        facts.push(format!("UNREACHABLE: {}", join(down.into_iter().map(short_name))));
    }
    let stopped = cluster.stores.iter().filter(|store| !store.quorum).count();
    if stopped > 0 {
        let stores = format_count(cluster.stores.len(), "store", "stores");
        facts.push(format!("no quorum within reach for {stopped} of {stores}"));
    }
    facts
}

/// Returns the first label of the host name, which the cluster commands accept.
fn short_name(node: &ClusterNode) -> String {
    let name = node.host.split('.').next().unwrap_or_default();
    format!("{name} ({})", node.site)
}

fn directory(Overview { status, sources, .. }: &Overview) -> Vec<String> {
    let counts = &status.counts;
    let accounts = join([
        format_count(counts.users, "user", "users"),
        format_count(counts.groups, "group", "groups"),
        format_count(counts.domains, "domain", "domains"),
    ]);
    let connections = match sources {
        Err(reason) => format!("connections NOT READ: {reason}"),
        Ok(sources) if sources.is_empty() => "no directory is connected".to_owned(),
        Ok(sources) => {
            let mut states: Vec<_> =
                sources.iter().map(|source| (SyncState::of(source), &source.name)).collect();
            states.sort();
            join(states.into_iter().map(|(state, name)| format!("{name}: {}", state.text())))
        }
    };
    vec![accounts, connections]
}

/// The state of a directory connection. The worst is first, because the line may be cut.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SyncState {
    Failing,
    Pending,
    Disabled,
    Synchronised,
}

impl SyncState {
    fn of(source: &SourceView) -> Self {
        if !source.enabled {
            Self::Disabled
        } else if !source.problem.is_empty() {
            Self::Failing
        } else if source.read {
            Self::Synchronised
        } else {
            Self::Pending
        }
    }

    fn text(self) -> &'static str {
        match self {
            Self::Failing => "FAILING",
            Self::Pending => "not synchronised yet",
            Self::Disabled => "disabled",
            Self::Synchronised => "synchronised",
        }
    }
}

fn mail_flow(Overview { status, today, .. }: &Overview) -> Vec<String> {
    let today = match today {
        Ok(statistics) => totals(statistics),
        Err(reason) => format!("today's totals NOT READ: {reason}"),
    };
    vec![queue(status), today]
}

fn queue(status: &Status) -> String {
    let count = status.counts.queue;
    let more = if status.queue_incomplete || count >= MAX_COUNTED_QUEUE { "+" } else { "" };
    let oldest =
        status.oldest_queued.map(|at| format_duration(status.now.saturating_sub(at) / 1000));
    match oldest {
        Some(age) => format!("{count}{more} queued, the oldest for {age}"),
        None if status.queue_incomplete => "queue NOT READ in full".to_owned(),
        None => "the queue is empty".to_owned(),
    }
}

fn totals(MailStatistics { items, silent }: &MailStatistics) -> String {
    let day = items.last().cloned().unwrap_or_default();
    let scope = match silent.len() {
        0 => "today".to_owned(),
        nodes => format!("today, without {}", format_count(nodes, "node", "nodes")),
    };
    format!("{scope}: {} accepted, {} sent, {} failed", day.accepted, day.sent, day.failed)
}

fn backup(status: &Status) -> String {
    match status.last_backup {
        Some(at) => format!("last backup {}", format_age(at, status.now)),
        None => "none yet".to_owned(),
    }
}

fn certificate(status: &Status) -> String {
    match status.certificate_expires {
        Some(at) if at > status.now => format!("expires {}", format_age(at, status.now)),
        Some(at) => format!("EXPIRED {}", format_age(at, status.now)),
        None => "NOT READ".to_owned(),
    }
}

fn go_live(checklist: &[ChecklistItem]) -> Vec<String> {
    let task = |item: &ChecklistItem| {
        let name = match item.name.as_str() {
            "dns" => "DNS records",
            "dnsbl" => "block lists",
            name => name,
        };
        match item.state {
            ChecklistState::Done => None,
            ChecklistState::Open => Some(name.to_owned()),
            ChecklistState::Unchecked => Some(format!("{name} (not checked)")),
        }
    };
    let tasks = join(checklist.iter().filter_map(task));
    if tasks.is_empty() {
        return Vec::new();
    }
    labelled("Go-live", MARGIN, wrap_within(&format!("to do: {tasks}"), TEXT_COLUMNS, 2))
}

fn join(items: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}
