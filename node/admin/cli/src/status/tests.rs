use posthouse_api_types::{
    ChecklistItem, ChecklistState, ClusterNode, ClusterNodeState, ClusterStore, Counts,
    DomainGroupView, MailTotals, StatusProblem,
};
use serde_json::json;

use super::*;
use crate::layout::{COLUMNS, width};

const NOW: u64 = 1_800_000_000_000;
const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

fn node(id: u64, site: &str, reachable: bool) -> ClusterNode {
    let host = format!("mail{id}.example.test");
    ClusterNode { id, host, site: site.to_owned(), reachable, ..Default::default() }
}

fn store(quorum: bool) -> ClusterStore {
    ClusterStore { quorum, ..Default::default() }
}

fn source(name: &str, problem: &str) -> SourceView {
    serde_json::from_value(json!({
        "id": uuid::Uuid::nil(), "domain": uuid::Uuid::nil(), "name": name, "problem": problem,
        "kind": "ldap", "directory_domain": "", "controllers": [], "tls": "ldaps", "ca": "",
        "bind_name": "", "has_password": true, "base": "", "user_filter": "", "follows": "",
        "removal_threshold_percent": 10, "enabled": true, "read": true, "accounts": 200,
    }))
    .unwrap()
}

fn problem(grave: bool, page: &str, message: &str, remedy: &str) -> StatusProblem {
    StatusProblem {
        kind: String::new(),
        subject: String::new(),
        node: None,
        grave,
        message: message.to_owned(),
        remedy: remedy.to_owned(),
        page: page.to_owned(),
    }
}

fn task(name: &str, state: ChecklistState) -> ChecklistItem {
    ChecklistItem { name: name.to_owned(), task: String::new(), state, page: String::new() }
}

fn totals(silent: &[&str]) -> MailStatistics {
    let day = MailTotals { accepted: 310, sent: 95, failed: 1, ..Default::default() };
    MailStatistics {
        items: vec![day],
        silent: silent.iter().map(|host| (*host).to_owned()).collect(),
    }
}

fn healthy() -> Overview {
    let status = Status {
        version: "0.1.0".to_owned(),
        host: "mail1.example.test".to_owned(),
        now: NOW,
        started: NOW - 12 * DAY,
        ready: true,
        disk_free: Some(45 << 30),
        counts: Counts {
            domains: 1,
            users: 200,
            groups: 14,
            aliases: 3,
            contacts: 0,
            sources: 1,
            queue: 0,
        },
        groups: Vec::new(),
        problems: Vec::new(),
        checklist: vec![task("backup", ChecklistState::Done)],
        oldest_queued: None,
        queue_incomplete: false,
        last_backup: Some(NOW - 11 * HOUR),
        certificate_expires: Some(NOW + 61 * DAY),
    };
    let cluster = ClusterStatus {
        settings_writable: true,
        domain_group: DomainGroupView { quorum: true, ..Default::default() },
        nodes: vec![node(1, "berlin", true)],
        stores: vec![store(true)],
        ..Default::default()
    };
    let sources = Ok(vec![source("AD", "")]);
    Overview { status, cluster: Ok(cluster), sources, today: Ok(totals(&[])) }
}

const HEALTHY: &str = "\
Health       OK, no problems found

Nodes        1 node, quorum OK
             this node: mail1.example.test, version 0.1.0
             ready, up 12 days, 45.0 GiB free on disk
Directory    200 users, 14 groups, 1 domain
             AD: synchronised
Mail flow    the queue is empty
             today: 310 accepted, 95 sent, 1 failed
Backup       last backup 11 hours ago
Certificate  expires in 61 days";

fn new_node() -> Overview {
    let mut overview = Overview { sources: Ok(Vec::new()), ..healthy() };
    let status = &mut overview.status;
    (status.started, status.last_backup) = (NOW - 32_000, None);
    status.problems = vec![
        problem(false, "/backup", "there is no backup job", "Schedule and run a job."),
        problem(false, "/certificate", "clients do not trust the certificate", ""),
    ];
    status.checklist = vec![
        task("users", ChecklistState::Done),
        task("dns", ChecklistState::Unchecked),
        task("backup", ChecklistState::Open),
    ];
    overview
}

const NEW_NODE: &str = "\
Health       2 warnings
  warning    there is no backup job
             Remedy: Schedule and run a job.
  warning    clients do not trust the certificate

Nodes        1 node, quorum OK
             this node: mail1.example.test, version 0.1.0
             ready, up 32 seconds, 45.0 GiB free on disk
Directory    200 users, 14 groups, 1 domain
             no directory is connected
Mail flow    the queue is empty
             today: 310 accepted, 95 sent, 1 failed
Backup       none yet [1 warning]
Certificate  expires in 61 days [1 warning]
Go-live      to do: DNS records (not checked), backup";

fn three_sites() -> Overview {
    let mut overview = healthy();
    let cluster = overview.cluster.as_mut().unwrap();
    let removed = ClusterNode { state: ClusterNodeState::Removed, ..node(5, "rome", false) };
    cluster.nodes.extend([node(2, "berlin", true), node(3, "paris", true), removed]);
    cluster.nodes.push(node(4, "hamburg", false));
    cluster.stores.extend([store(true), store(false)]);
    overview.sources = Ok(vec![source("AD", ""), source("Partner", "no controller responds")]);
    overview.today = Ok(totals(&["mail4.example.test"]));
    let status = &mut overview.status;
    (status.counts.queue, status.queue_incomplete) = (17, true);
    status.oldest_queued = Some(NOW - 3 * HOUR);
    status.certificate_expires = Some(NOW - 2 * DAY);
    let remedy = "Check it. ".repeat(10);
    status.problems = vec![
        problem(false, "/queue", "9 messages are delayed", &remedy),
        problem(true, "/cluster", "site hamburg is unreachable", &remedy),
        problem(true, "/sources", "directory connection Partner fails", &remedy),
        problem(true, "/certificate", "the certificate has expired", &remedy),
    ];
    overview
}

const THREE_SITES: &str = "\
Health       3 CRITICAL, 1 warning
  CRITICAL   site hamburg is unreachable
  CRITICAL   directory connection Partner fails
  CRITICAL   the certificate has expired
  warning    9 messages are delayed
             `posthouse alert list` shows the remedies.

Nodes        3 of 4 up in 3 sites, quorum OK [1 CRITICAL]
             UNREACHABLE: mail4 (hamburg)
             no quorum within reach for 1 of 3 stores
             this node: mail1.example.test, version 0.1.0
             ready, up 12 days, 45.0 GiB free on disk
Directory    200 users, 14 groups, 1 domain [1 CRITICAL]
             Partner: FAILING, AD: synchronised
Mail flow    17+ queued, the oldest for 3 hours [1 warning]
             today, without 1 node: 310 accepted, 95 sent, 1 failed
Backup       last backup 11 hours ago
Certificate  EXPIRED 2 days ago [1 CRITICAL]";

fn unreadable() -> Overview {
    let mut status = healthy().status;
    (status.disk_free, status.certificate_expires, status.queue_incomplete) = (None, None, true);
    Overview {
        status,
        cluster: Err("no response".to_owned()),
        sources: Err("access denied".to_owned()),
        today: Err("no response".to_owned()),
    }
}

const UNREADABLE: &str = "\
Health       no problems found, but some parts were not read

Nodes        cluster NOT READ: no response
             this node: mail1.example.test, version 0.1.0
             ready, up 12 days, disk space NOT READ
Directory    200 users, 14 groups, 1 domain
             connections NOT READ: access denied
Mail flow    queue NOT READ in full
             today's totals NOT READ: no response
Backup       last backup 11 hours ago
Certificate  NOT READ";

#[test]
fn screen_shows_health_first_and_facts_with_units() {
    for (overview, expected) in [
        (healthy(), HEALTHY),
        (new_node(), NEW_NODE),
        (three_sites(), THREE_SITES),
        (unreadable(), UNREADABLE),
    ] {
        assert_eq!(screen(&overview).join("\n"), expected);
    }
}

#[test]
fn lost_quorum_is_told_from_one_in_an_unreachable_site() {
    for (groups, expected) in [(vec![], "NO QUORUM"), (vec![0], "no quorum here")] {
        let mut overview = three_sites();
        let cluster = overview.cluster.as_mut().unwrap();
        (cluster.domain_group.quorum, cluster.unreachable_sites.groups) = (false, groups);
        let text = screen(&overview).join("\n");
        assert!(text.contains(&format!("3 of 4 up in 3 sites, {expected} [")), "{text}");
    }
}

#[test]
fn any_number_of_findings_and_nodes_fits_and_the_worst_is_shown() {
    let long = ["word ", "x", "東京", "\u{1b}[2J\r\n"].map(|piece| piece.repeat(100));
    for text in long.iter().map(String::as_str).chain(["short"]) {
        for count in [0, 1, 2, 3, 4, 7, 8, 9, 500] {
            let mut overview = three_sites();
            let cluster = overview.cluster.as_mut().unwrap();
            cluster.nodes.extend((10..60).map(|id| node(id, text, false)));
            overview.sources = Ok((0..20).map(|_| source(text, "fails")).collect());
            overview.today = Err(text.to_owned());
            let status = &mut overview.status;
            (status.host, status.version) = (text.to_owned(), text.to_owned());
            status.checklist = (0..20).map(|_| task(text, ChecklistState::Open)).collect();
            status.problems = (0..count).map(|_| problem(false, "/cluster", text, text)).collect();
            status.problems.push(problem(true, "/cluster", "the worst", ""));

            let lines = screen(&overview);
            let all = lines.join("\n");
            assert!(lines.len() <= MAX_LINES, "{all}");
            assert!(lines.iter().all(|line| width(line) <= COLUMNS), "{all}");
            assert!(!lines.concat().contains(char::is_control), "{all:?}");
            assert_eq!(lines[1], "  CRITICAL   the worst");
            let shown = lines.iter().filter(|line| line.starts_with("  warning")).count();
            let reference = format!(" {} more: `posthouse alert list`", count - shown);
            assert_eq!(all.contains(&reference), shown < count, "{all}");
        }
    }
}
