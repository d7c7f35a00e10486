use posthouse_api_types::{ClusterLink, DomainGroupView, PlannedAction};

use super::*;

fn two_nodes() -> ClusterStatus {
    let node = |id: u64, host: &str| ClusterNode {
        id,
        host: host.to_owned(),
        site: "berlin".to_owned(),
        reachable: true,
        version: "0.1.0".to_owned(),
        level: 2,
        certificate_days: Some(89),
        clock_difference_ms: Some(-3),
        disk_free: Some(5 << 30),
        uptime: Some(7_300),
        domain_lag: Some(0),
        stores_led: vec![id],
        stores_held: vec![1, 2],
        what_if_lost: "nothing is lost".to_owned(),
        ..Default::default()
    };
    let link = |from, to, reachable, round_trip_us| ClusterLink {
        from,
        to,
        reachable,
        round_trip_us,
        problem: String::new(),
    };
    ClusterStatus {
        name: "example.test".to_owned(),
        this_node: 1,
        settings_writable: true,
        domain_group: DomainGroupView {
            leader: Some(1),
            quorum: true,
            voters: vec![1],
            learners: vec![2],
            level: 2,
            membership_change: None,
        },
        nodes: vec![node(1, "n1.example.test"), node(2, "n2.example.test")],
        matrix: vec![link(1, 2, true, Some(420)), link(2, 1, false, None)],
        stores: vec![ClusterStore {
            id: 1,
            site: "north".into(),
            independent: Some(true),
            home: 1,
            leader: Some(1),
            wanted: 2,
            replicas: vec![
                ClusterReplica { node: 1, voter: true, complete: true, ..Default::default() },
                ClusterReplica {
                    node: 2,
                    reachable: true,
                    lag: Some(12),
                    progress: Some(40.2),
                    missing_bodies: Some(3),
                    ..Default::default()
                },
            ],
            mailboxes: 7,
            bytes: 1536,
            quorum: true,
            membership_change: None,
        }],
        planned: vec![PlannedAction {
            action: "store 2 gets a replica".into(),
            reason: "one is missing".into(),
        }],
        ..Default::default()
    }
}

#[test]
fn status_shows_leaders_lag_and_connectivity() {
    let text = lines(&two_nodes()).join("\n");
    for wanted in [
        "Cluster example.test, seen from node 1 (n1.example.test)",
        "Configuration database: quorum OK, led by node 1, voters 1, learners 2, level 2",
        "Settings: writable",
        "89 days",
        "internal certificate, which renews itself",
        "-3 ms",
        "5.0 GiB",
        "2 hours",
        "1, 2 [learner, 40 %, 12 behind, 3 bodies missing] (target: 2)",
        "1.5 KiB",
        "north (independent branch)",
        "0.4 ms",
        "DOWN",
        "1 (n1.example.test): nothing is lost",
        "store 2 gets a replica (one is missing)",
    ] {
        assert!(text.contains(wanted), "{wanted} is missing in:\n{text}");
    }
}

#[test]
fn status_highlights_unreachable_and_removed_nodes() {
    let mut status = two_nodes();
    status.settings_writable = false;
    status.read_only_reason = "this node cannot reach a quorum".to_owned();
    status.domain_group.quorum = false;
    status.domain_group.leader = None;
    status.nodes[0].reachable = false;
    status.nodes[1].state = ClusterNodeState::Removed;
    status.warnings = vec!["evil \u{1b}[2J".to_owned()];
    let text = lines(&status).join("\n");
    for wanted in [
        "without a leader",
        "NO QUORUM",
        "Settings: READ-ONLY: this node cannot reach a quorum",
        "UNREACHABLE",
        "removed",
        "! evil \u{fffd}[2J",
    ] {
        assert!(text.contains(wanted), "{wanted} is missing in:\n{text}");
    }
    assert!(text.find("Needs attention") < text.find("NODE"), "{text}");
    assert!(!text.contains("Round-trip times"), "one node has nobody to reach");
}

#[test]
fn status_without_leader_shows_last_change_of_each_replica() {
    let mut status = two_nodes();
    status.nodes[1].domain_lag = Some(4);
    status.nodes[1].domain_last_change = Some(1_700_000_000_000);
    let store = &mut status.stores[0];
    (store.leader, store.quorum) = (None, false);
    store.replicas[0] = ClusterReplica { node: 1, voter: true, ..Default::default() };
    let copy = ClusterReplica {
        node: 2,
        reachable: true,
        lag: Some(0),
        last_change: Some(1_700_000_060_000),
        ..Default::default()
    };
    store.replicas[1] = copy;
    let text = lines(&status).join("\n");
    for wanted in [
        "4, current as of 2023-11-14T22:13:20Z",
        "1 [unreachable], 2 [learner, current as of 2023-11-14T22:14:20Z]",
    ] {
        assert!(text.contains(wanted), "{wanted} is missing in:\n{text}");
    }
}

#[test]
fn only_two_nodes_are_told_to_add_a_third() {
    for count in 1..=3 {
        let mut status = two_nodes();
        status.nodes.resize(count, ClusterNode::default());
        assert_eq!(lines(&status).join("\n").contains("needs a third node"), count == 2);
    }
}
