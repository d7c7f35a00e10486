//! Renders the cluster status as text.

use std::time::Duration;

use posthouse_api_types::{
    ClusterNode, ClusterNodeState, ClusterReplica, ClusterStatus, ClusterStore,
};

use super::{
    format_utc,
    layout::hanging,
    output::{sanitized, table},
    units::{format_duration, format_size},
};

/// The placeholder for a value that no node reported.
const UNKNOWN: &str = "?";

/// Renders the complete status report.
pub(super) fn lines(status: &ClusterStatus) -> Vec<String> {
    let mut lines = header_lines(status);
    let warnings = status.warnings.iter().flat_map(|text| hanging("  ! ", text)).collect();
    push_section(&mut lines, "Needs attention", warnings);
    push_section(&mut lines, "", table(&node_rows(status)));
    push_section(&mut lines, "", table(&node_detail_rows(status)));
    lines.push("CERTIFICATE is the cluster's internal certificate, which renews itself.".into());
    push_section(&mut lines, "", stores(status));
    if status.nodes.iter().filter(|node| is_member(node)).count() > 1 {
        push_section(
            &mut lines,
            "Round-trip times (from row to column)",
            table(&connectivity_rows(status)),
        );
    }
    push_section(&mut lines, "If a node were lost now", failure_impact_lines(status));
    let moves = status.moves.iter().map(|one| {
        let share = format_progress(one.bytes_done, one.bytes);
        format!(
            "{}: store {} → {}, {share}{}",
            one.name,
            one.from,
            one.to,
            problem_suffix(&one.problem)
        )
    });
    push_section(&mut lines, "Mailbox moves", indented(moves));
    let planned = status.planned.iter().map(|one| format!("{} ({})", one.action, one.reason));
    push_section(&mut lines, "Planned automatic actions", indented(planned));
    lines.into_iter().map(|line| sanitized(&line)).collect()
}

/// Renders the table of stores.
pub(super) fn stores(status: &ClusterStatus) -> Vec<String> {
    let heading = ["STORE", "HOME", "LEADER", "REPLICAS", "MAILBOXES", "SIZE", "QUORUM", "SITE"];
    let mut rows = vec![to_strings(&heading)];
    rows.extend(status.stores.iter().map(|store| store_row(status, store)));
    table(&rows)
}

fn to_strings(cells: &[&str]) -> Vec<String> {
    cells.iter().map(|cell| (*cell).to_owned()).collect()
}

fn push_section(lines: &mut Vec<String>, title: &str, body: Vec<String>) {
    if body.is_empty() {
        return;
    }
    lines.push(String::new());
    if !title.is_empty() {
        lines.push(title.to_owned());
    }
    lines.extend(body);
}

fn indented(sentences: impl Iterator<Item = String>) -> Vec<String> {
    sentences.flat_map(|text| hanging("  ", &text)).collect()
}

fn is_member(node: &ClusterNode) -> bool {
    node.state != ClusterNodeState::Removed
}

fn format_node_ids(nodes: &[u64]) -> String {
    let texts: Vec<_> = nodes.iter().map(u64::to_string).collect();
    if texts.is_empty() { "-".to_owned() } else { texts.join(", ") }
}

fn format_optional<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| UNKNOWN.to_owned(), |value| value.to_string())
}

fn problem_suffix(problem: &str) -> String {
    if problem.is_empty() { String::new() } else { format!(": {problem}") }
}

fn format_progress(done: u64, all: u64) -> String {
    match (done.min(all) * 100).checked_div(all) {
        Some(percent) => format!("{percent} % of {}", format_size(all)),
        None => "not started".to_owned(),
    }
}

fn header_lines(status: &ClusterStatus) -> Vec<String> {
    let group = &status.domain_group;
    let this = status.nodes.iter().find(|node| node.id == status.this_node);
    let host = this.map_or("", |node| &node.host);
    let is_elsewhere = status.unreachable_sites.have_configuration();
    let leader = match group.leader {
        Some(node) => format!("led by node {node}"),
        None if is_elsewhere => "leader unknown".to_owned(),
        None => "without a leader".to_owned(),
    };
    let majority = match group.quorum {
        true => "quorum OK",
        false if is_elsewhere => "quorum in an unreachable site",
        false => "NO QUORUM",
    };
    let mut lines =
        vec![format!("Cluster {}, seen from node {} ({host})", status.name, status.this_node)];
    let (voters, learners) = (format_node_ids(&group.voters), format_node_ids(&group.learners));
    let level = group.level;
    let database =
        format!("{majority}, {leader}, voters {voters}, learners {learners}, level {level}");
    lines.extend(hanging("Configuration database: ", &database));
    let settings = match status.settings_writable {
        true => "writable".to_owned(),
        false => format!("READ-ONLY: {}", status.read_only_reason),
    };
    lines.extend(hanging("Settings: ", &settings));
    if status.nodes.iter().filter(|node| is_member(node)).count() == 2 {
        lines.push("Failover: automatic failover after a crash needs a third node".to_owned());
    }
    let authority = &status.authority;
    if !authority.fingerprint.is_empty() {
        let days = format_optional(authority.days);
        lines.push(format!("CA: SHA-256 {}", authority.fingerprint));
        lines.push(format!("    {days} days left"));
    }
    if !authority.next_fingerprint.is_empty() {
        let rotation = format!(
            "is being replaced by {}; nodes still without a new certificate: {}",
            authority.next_fingerprint,
            format_node_ids(&authority.waiting_for)
        );
        lines.extend(hanging("    ", &rotation));
    }
    lines
}

fn node_rows(status: &ClusterStatus) -> Vec<Vec<String>> {
    let mut rows = vec![to_strings(&["NODE", "HOST", "SITE", "STATE", "UPTIME", "DISK FREE"])];
    rows.extend(status.nodes.iter().map(node_row));
    rows
}

fn node_row(node: &ClusterNode) -> Vec<String> {
    let mut row = vec![node.id.to_string(), node.host.clone(), node.site.clone()];
    if !is_member(node) {
        row.push("removed".to_owned());
        return row;
    }
    let state = match (node.state, node.reachable) {
        (_, false) => "UNREACHABLE",
        (ClusterNodeState::Draining, true) => "draining",
        _ => "active",
    };
    let disk = match (node.disk_free, node.disk_total) {
        (Some(free), Some(total)) => format!("{} of {}", format_size(free), format_size(total)),
        (Some(free), None) => format_size(free),
        _ => UNKNOWN.to_owned(),
    };
    row.extend([state.to_owned(), format_optional(node.uptime.map(format_duration)), disk]);
    row
}

/// The columns that would make the table of nodes wider than a terminal.
fn node_detail_rows(status: &ClusterStatus) -> Vec<Vec<String>> {
    let heading = ["NODE", "VERSION", "LEVEL", "CERTIFICATE", "CLOCK", "LEADS", "HOLDS", "LAG"];
    let mut rows = vec![to_strings(&heading)];
    rows.extend(status.nodes.iter().filter(|node| is_member(node)).map(node_detail_row));
    rows
}

fn node_detail_row(node: &ClusterNode) -> Vec<String> {
    let lag = format_optional(node.domain_lag);
    vec![
        node.id.to_string(),
        node.version.clone(),
        node.level.to_string(),
        format_optional(node.certificate_days.map(|days| format!("{days} days"))),
        format_optional(node.clock_difference_ms.map(|difference| format!("{difference:+} ms"))),
        format_node_ids(&node.stores_led),
        format_node_ids(&node.stores_held),
        match node.domain_last_change {
            Some(at) => format!("{lag}, current as of {}", format_utc(at)),
            None => lag,
        },
    ]
}

fn store_row(status: &ClusterStatus, store: &ClusterStore) -> Vec<String> {
    let replicas: Vec<_> = store.replicas.iter().map(|one| replica(one, store.leader)).collect();
    let majority = match store.quorum {
        true => "yes",
        false if status.unreachable_sites.groups.contains(&store.id) => UNKNOWN,
        false => "NO",
    };
    vec![
        store.id.to_string(),
        store.home.to_string(),
        format_optional(store.leader),
        format!("{} (target: {})", replicas.join(", "), store.wanted),
        store.mailboxes.to_string(),
        format_size(store.bytes),
        majority.to_owned(),
        match store.independent {
            Some(true) => format!("{} (independent branch)", store.site),
            Some(false) => format!("{} (dependent branch)", store.site),
            None => store.site.clone(),
        },
    ]
}

fn replica(replica: &ClusterReplica, leader: Option<u64>) -> String {
    let mut notes = Vec::new();
    if !replica.reachable && leader != Some(replica.node) {
        notes.push("unreachable".to_owned());
    }
    if !replica.voter {
        notes.push("learner".to_owned());
    }
    if let Some(progress) = replica.progress {
        notes.push(format!("{progress:.0} %"));
    }
    if let Some(lag) = replica.lag.filter(|lag| *lag > 0) {
        notes.push(format!("{lag} behind"));
    }
    if let Some(at) = replica.last_change {
        notes.push(format!("current as of {}", format_utc(at)));
    }
    if let Some(bodies) = replica.missing_bodies.filter(|bodies| *bodies > 0) {
        notes.push(format!("{bodies} bodies missing"));
    }
    match notes.as_slice() {
        [] => replica.node.to_string(),
        notes => format!("{} [{}]", replica.node, notes.join(", ")),
    }
}

fn connectivity_rows(status: &ClusterStatus) -> Vec<Vec<String>> {
    let members: Vec<u64> =
        status.nodes.iter().filter(|node| is_member(node)).map(|node| node.id).collect();
    let mut rows = vec![
        std::iter::once(String::new())
            .chain(members.iter().map(u64::to_string))
            .collect::<Vec<_>>(),
    ];
    for from in &members {
        let cells = members.iter().map(|to| link(status, *from, *to));
        rows.push(std::iter::once(from.to_string()).chain(cells).collect());
    }
    rows
}

fn link(status: &ClusterStatus, from: u64, to: u64) -> String {
    if from == to {
        return "-".to_owned();
    }
    match status.matrix.iter().find(|link| link.from == from && link.to == to) {
        None => UNKNOWN.to_owned(),
        Some(link) if !link.reachable => "DOWN".to_owned(),
        Some(link) => match link.round_trip_us {
            None => "yes".to_owned(),
            Some(us) => {
                let ms = Duration::from_micros(us).as_secs_f64() * 1000.0;
                if ms < 10.0 { format!("{ms:.1} ms") } else { format!("{ms:.0} ms") }
            }
        },
    }
}

fn failure_impact_lines(status: &ClusterStatus) -> Vec<String> {
    let affected =
        status.nodes.iter().filter(|node| is_member(node) && !node.what_if_lost.is_empty());
    let lost = affected.map(|node| format!("{} ({}): {}", node.id, node.host, node.what_if_lost));
    let with_problems =
        status.nodes.iter().filter(|node| is_member(node) && !node.problem.is_empty());
    let with_problems =
        with_problems.filter(|node| !status.unreachable_sites.nodes.contains(&node.id));
    indented(lost.chain(with_problems.map(|node| format!("! node {}: {}", node.id, node.problem))))
}

#[cfg(test)]
mod tests;
