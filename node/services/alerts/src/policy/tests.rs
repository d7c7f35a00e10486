use super::*;
use crate::kind::{
    BACKUP_FAILED, CERTIFICATE_EXPIRY, DISK_FULL, DISK_LOW, QUEUE_DELAYED, REPLICA_MISSING,
};

const HOUR: u64 = 3600;
const NOTHING: [&str; 0] = [];

/// One node with one destination that accepts every message.
struct Node {
    policy: Policy,
    state: Observation,
    restarting: Vec<u64>,
    min_severity: Severity,
    silences: Vec<Silence>,
    sent: Vec<Alert>,
}

impl Node {
    fn new(id: u64, has_quorum: bool, is_leader: bool, reachable: &[u64]) -> Self {
        let reachable = reachable.to_vec();
        Self {
            policy: Policy::new(id),
            state: Observation { has_quorum, is_leader, reachable, ..Observation::default() },
            restarting: Vec::new(),
            min_severity: Severity::Warning,
            silences: Vec::new(),
            sent: Vec::new(),
        }
    }

    /// Returns node 1 as a leader that has been running for a while.
    fn leader() -> Self {
        let mut node = Self::new(1, true, true, &[2, 3]);
        node.run(10, &[]);
        node
    }

    /// Observes `findings` once a second. Returns each message with the second in which it was sent.
    fn run(&mut self, seconds: u64, findings: &[Finding]) -> Vec<String> {
        let mut messages = Vec::new();
        for second in 0..seconds {
            self.state.uptime += Duration::from_secs(1);
            let state = Observation { findings: findings.to_vec(), ..self.state.clone() };
            self.policy.observe(state, Duration::from_secs(60), &self.restarting);
            let now = Timestamp(0).after(self.state.uptime);
            let due = self.policy.due(&self.sent, self.min_severity, &self.silences, now);
            let parts: Vec<_> =
                due.iter().map(|alert| format!("{:?} {}", alert.status, alert.key())).collect();
            if !parts.is_empty() {
                messages.push(format!("{second}: {}", parts.join(", ")));
            }
            self.sent.retain(|old| due.iter().all(|new| new.key() != old.key()));
            self.sent.extend(due);
            // The ledger returns its entries in key order.
            self.sent.sort_by_key(Alert::key);
        }
        messages
    }
}

fn finding(kind: &'static Kind, subject: &str) -> Finding {
    Finding::new(kind, subject, "message", "remedy")
}

fn on_node(kind: &'static Kind, node: u64) -> Finding {
    finding(kind, &format!("n{node}")).on_node(node)
}

fn lost(node: u64) -> Finding {
    on_node(NODE_UNREACHABLE, node)
}

#[test]
fn dead_node_is_reported_once_then_daily_and_finally_resolved() {
    let mut node = Node::leader();
    assert_eq!(
        node.run(25 * HOUR, &[lost(3)]),
        ["60: Firing node_unreachable/n3", "86460: Reminder node_unreachable/n3"]
    );
    assert_eq!(node.run(HOUR, &[]), ["59: Resolved node_unreachable/n3"]);
}

#[test]
fn short_restarts_and_elections_stay_quiet() {
    let mut node = Node::leader();
    for _ in 0..3 {
        assert_eq!(node.run(50, &[lost(3)]), NOTHING);
        assert_eq!(node.run(4, &[finding(NO_QUORUM, "")]), NOTHING);
        assert_eq!(node.run(1, &[]), NOTHING);
    }
}

#[test]
fn changed_message_and_brief_recovery_cause_no_new_alert() {
    let mut node = Node::leader();
    assert_eq!(node.run(70, &[lost(3)]).len(), 1);
    assert_eq!(node.run(30, &[]), NOTHING);
    assert_eq!(node.run(300, &[Finding { message: "other".into(), ..lost(3) }]), NOTHING);
}

#[test]
fn announced_restart_stays_quiet_until_it_expires_or_another_node_fails() {
    let mut node = Node::leader();
    node.restarting = vec![3];
    assert_eq!(node.run(600, &[lost(3), finding(STORE_NO_QUORUM, "2")]), NOTHING);
    assert_eq!(node.run(60, &[lost(3), finding(NO_QUORUM, "")]), NOTHING);
    let both = [lost(2), lost(3), finding(NO_QUORUM, "")];
    assert_eq!(node.run(20, &both), ["10: Firing no_quorum/"]);

    let mut node = Node::leader();
    node.restarting = vec![3];
    node.run(600, &[lost(3)]);
    node.restarting.clear();
    assert_eq!(node.run(70, &[lost(3)]), ["60: Firing node_unreachable/n3"]);
}

#[test]
fn lost_node_suppresses_its_consequences_and_shares_a_message_with_its_store() {
    let mut node = Node::leader();
    node.run(5, &[lost(3)]);
    let consequences = [finding(REPLICA_MISSING, "1"), finding(QUEUE_DELAYED, "")];
    let all = [&[lost(3), finding(STORE_NO_QUORUM, "2")], &consequences[..]].concat();
    assert_eq!(
        node.run(2 * HOUR, &all),
        ["55: Firing node_unreachable/n3, Firing store_no_quorum/2"]
    );
    // The consequences get their whole delay to clear after the node has returned.
    assert_eq!(
        node.run(600, &consequences),
        ["59: Resolved node_unreachable/n3, Resolved store_no_quorum/2"]
    );
}

#[test]
fn without_quorum_only_the_lowest_reachable_node_sends() {
    let findings = [finding(NO_QUORUM, ""), lost(1)];
    for (id, peer, expected) in [(2, 3, &["10: Firing no_quorum/"][..]), (3, 2, &[])] {
        let mut node = Node::new(id, true, false, &[peer]);
        assert_eq!(node.run(100, &[lost(1)]), NOTHING, "a follower leaves this to the leader");
        node.state.has_quorum = false;
        assert_eq!(node.run(300, &findings), expected);
    }
}

#[test]
fn starting_node_waits_for_the_others() {
    let mut node = Node::new(1, false, false, &[]);
    assert_eq!(node.run(100, &[finding(NO_QUORUM, "")]), ["59: Firing no_quorum/"]);
}

#[test]
fn new_leader_continues_where_the_old_one_stopped() {
    let mut old = Node::leader();
    let findings = [finding(BACKUP_FAILED, "nightly"), lost(1)];
    old.run(10, &findings[..1]);
    let mut new = Node { sent: old.sent, ..Node::new(2, true, false, &[3]) };
    new.run(30, &findings);
    new.state.is_leader = true;
    assert_eq!(new.run(100, &findings), ["30: Firing node_unreachable/n1"]);
}

#[test]
fn problem_that_is_hidden_by_a_worse_one_is_not_resolved() {
    let mut node = Node::leader();
    assert_eq!(node.run(10, &[on_node(DISK_LOW, 1)]), ["5: Firing disk_low/n1"]);
    assert_eq!(node.run(100, &[on_node(DISK_FULL, 1)]), ["5: Firing disk_full/n1"]);
    assert_eq!(node.run(100, &[]), ["4: Resolved disk_full/n1, Resolved disk_low/n1"]);

    let elsewhere = [on_node(DISK_FULL, 2), on_node(DISK_LOW, 1)];
    assert_eq!(node.run(10, &elsewhere), ["5: Firing disk_full/n2, Firing disk_low/n1"]);
    assert_eq!(node.run(50, &[lost(2), on_node(DISK_LOW, 1)]), NOTHING);
}

#[test]
fn local_finding_is_sent_by_one_observer_and_resolved_only_by_it() {
    let certificate = [finding(CERTIFICATE_EXPIRY, "ab")];
    let mut second = Node::new(2, true, false, &[1, 3]);
    assert_eq!(second.run(20, &certificate), ["15: Firing certificate_expiry/ab"]);
    let mut leader = Node { sent: second.sent.clone(), ..Node::leader() };
    assert_eq!(leader.run(100, &certificate), NOTHING);
    assert_eq!(leader.run(100, &[]), NOTHING);
    assert_eq!(second.run(20, &[]), ["4: Resolved certificate_expiry/ab"]);
}

#[test]
fn severity_selects_alerts_and_escalation_is_reported() {
    let warning = [finding(CERTIFICATE_EXPIRY, "ab")];
    let critical = [warning[0].clone().critical_if(true)];
    for (min_severity, messages) in [(Severity::Warning, 1), (Severity::Critical, 0)] {
        let mut node = Node { min_severity, ..Node::leader() };
        assert_eq!(node.run(100, &warning).len(), messages);
        assert_eq!(node.run(100, &critical), ["0: Firing certificate_expiry/ab"]);
    }
}

#[test]
fn silence_covers_its_subject_until_it_expires() {
    let mut node = Node::leader();
    let (kind, subject) = ("node_unreachable".to_owned(), "N3".to_owned());
    node.silences =
        vec![Silence { kind, subject, expires: Timestamp(511_000), comment: "".into() }];
    assert_eq!(
        node.run(600, &[lost(2), lost(3)]),
        ["60: Firing node_unreachable/n2", "500: Firing node_unreachable/n3"]
    );
}

#[test]
fn many_alerts_are_split_across_messages() {
    let findings: Vec<_> = (0..20).map(|job| finding(BACKUP_FAILED, &job.to_string())).collect();
    let messages = Node::leader().run(100, &findings);
    let sizes: Vec<_> = messages.iter().map(|text| text.matches("Firing").count()).collect();
    assert_eq!(sizes, [12, 8]);
}

#[test]
fn unreachable_site_is_one_alert_on_either_side() {
    let site = Finding::new(SITE_UNREACHABLE, "b", "", "");
    let findings = [
        site,
        Finding::new(QUEUE_DELAYED, "", "", ""),
        Finding::new(BACKUP_FAILED, "daily", "", ""),
    ];
    let mut leader = Node::leader();
    assert_eq!(
        leader.run(HOUR, &findings),
        ["5: Firing backup_failed/daily", "60: Firing site_unreachable/b"]
    );
    // A site without the quorum does not learn of the backups that the other one makes.
    let mut branch = Node::new(4, false, false, &[]);
    assert_eq!(branch.run(HOUR, &findings), ["60: Firing site_unreachable/b"]);
}

#[test]
fn alert_about_a_node_stays_open_while_its_site_is_unreachable() {
    let mut node = Node::leader();
    node.state.reachable = vec![2];
    node.run(70, &[Finding::new(NODE_UNREACHABLE, "n3", "", "").on_node(3)]);
    let site = [Finding::new(SITE_UNREACHABLE, "b", "", "")];
    assert_eq!(node.run(HOUR, &site), ["60: Firing site_unreachable/b"]);
    node.state.reachable = vec![2, 3];
    node.run(70, &[]);
    assert!(node.sent.iter().all(|alert| alert.status == AlertStatus::Resolved));
}

#[test]
fn planned_restart_of_the_only_node_of_a_site_is_no_alert() {
    let mut node = Node::leader();
    node.restarting = vec![4];
    assert_eq!(node.run(300, &[Finding::new(SITE_UNREACHABLE, "b", "", "").on_node(4)]), NOTHING);
}
