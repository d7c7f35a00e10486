//! The short version of `make faults`: clients record a history while faults are injected, and the
//! history is checked.

use std::time::Duration;

use posthouse_tests::{
    checker::{CheckReport, check_history},
    cluster::{ClusterOptions, TestCluster, wait},
    load::{Load, LoadOptions, NodeEndpoint, read_final_views},
    nemesis::{disk::LoopDisk, faketime_wrapper},
};

/// Stops the clients and asserts that their history has no violations.
fn finish_and_check(cluster: &TestCluster, load: Load, options: &LoadOptions) -> CheckReport {
    let history = load.finish();
    cluster.wait_until_healthy().unwrap();
    let (last, damaged) = read_final_views(cluster, 1, &options.mailboxes).unwrap();
    let report = check_history(&history, &last, &damaged);
    assert!(report.violations.is_empty(), "{report:#?}");
    report
}

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn single_node_stays_consistent_across_kills_and_stops() {
    let mut cluster = TestCluster::with(ClusterOptions::nodes(1)).unwrap();
    let options = LoadOptions { think_time: Duration::from_millis(3), ..LoadOptions::default() };
    let load = Load::start(&cluster, options.clone()).unwrap();
    for round in 0..4 {
        load.wait_for(60, Duration::from_secs(30)).unwrap();
        if round % 2 == 0 {
            cluster.kill(1).unwrap()
        } else {
            cluster.stop(1).unwrap()
        }
        cluster.restart(1).unwrap();
        load.refresh(&cluster);
    }
    load.wait_for(60, Duration::from_secs(30)).unwrap();
    let report = finish_and_check(&cluster, load, &options);
    assert!(report.acknowledged > 40 && report.registers.0 > 20, "{report:#?}");
}

#[test]
fn stops_of_either_of_two_nodes_under_load_leave_all_data_on_the_other() {
    let mut cluster = TestCluster::start(2).unwrap();
    let options = LoadOptions { large_every: 2, ..LoadOptions::default() };
    let load = Load::start(&cluster, options.clone()).unwrap();
    load.wait_for(100, TIMEOUT).unwrap();
    cluster.stop(1).unwrap();
    load.refresh(&cluster);
    load.wait_for(60, TIMEOUT).unwrap();
    cluster.restart(1).unwrap();
    load.refresh(&cluster);
    cluster.wait_until_healthy().unwrap();
    cluster.stop(2).unwrap();
    load.refresh(&cluster);
    load.wait_for(60, TIMEOUT).unwrap();
    for node in [1, 2] {
        assert!(!cluster.node(node).log().contains("did not finish"), "{}", cluster.logs());
    }
    let history = load.finish();
    cluster.wait_until_delivered().unwrap();
    let (last, damaged) = read_final_views(&cluster, 1, &options.mailboxes).unwrap();
    let report = check_history(&history, &last, &damaged);
    assert!(report.violations.is_empty() && report.acknowledged > 40, "{report:#?}");
}

#[test]
fn leader_kills_under_load_lose_no_acknowledged_data() {
    let mut cluster = TestCluster::start(3).unwrap();
    let options = LoadOptions::default();
    let load = Load::start(&cluster, options.clone()).unwrap();
    for round in 0..2 {
        load.wait_for(100, TIMEOUT).unwrap();
        let leader = cluster.wait_for_leader(1 + round % 3, 1, |_| true).unwrap();
        cluster.kill(leader).unwrap();
        load.refresh(&cluster);
        load.wait_for(60, TIMEOUT).unwrap();
        cluster.restart(leader).unwrap();
        load.refresh(&cluster);
    }
    load.wait_for(100, TIMEOUT).unwrap();
    let report = finish_and_check(&cluster, load, &options);
    assert!(report.acknowledged > 100 && report.registers.0 > 50, "{report:#?}");
}

#[test]
fn wall_clock_jumps_lose_no_acknowledged_data() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("clock");
    std::fs::write(&file, "+0").unwrap();
    let mut options = ClusterOptions::nodes(3);
    options.wrappers = vec![faketime_wrapper(&file)];
    let cluster = TestCluster::with(options).unwrap();
    let options = LoadOptions::default();
    let load = Load::start(&cluster, options.clone()).unwrap();
    // The clock that jumps is that of the mailboxes' home node, which leads their store.
    for offset in ["+1h", "-1h", "+1y", "+0"] {
        load.wait_for(60, TIMEOUT).unwrap();
        std::fs::write(&file, offset).unwrap();
    }
    load.wait_for(100, TIMEOUT).unwrap();
    let report = finish_and_check(&cluster, load, &options);
    assert!(report.acknowledged > 60, "{report:#?}");
}

#[test]
fn node_with_a_certificate_from_the_future_finds_the_quorum_at_startup() {
    restart_with_certificate_issued_at("+1y");
}

#[test]
fn node_with_an_expired_certificate_finds_the_quorum_at_startup() {
    restart_with_certificate_issued_at("-60d");
}

/// Has a node renew its certificate under a clock with this offset, and restarts it with the
/// correct time.
fn restart_with_certificate_issued_at(offset: &str) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("clock");
    std::fs::write(&file, "+0").unwrap();
    let mut options = ClusterOptions::nodes(3);
    options.wrappers = vec![vec![], vec![], faketime_wrapper(&file)];
    let mut cluster = TestCluster::with(options).unwrap();
    std::fs::write(&file, offset).unwrap();
    let renewal = "cluster certificate was renewed";
    wait(TIMEOUT, || {
        anyhow::ensure!(cluster.node(3).log().contains(renewal), "the certificate is unchanged");
        Ok(())
    })
    .unwrap();
    cluster.stop(3).unwrap();
    std::fs::write(&file, "+0").unwrap();
    cluster.restart(3).unwrap();
    let log = cluster.node(3).log();
    assert!(log.matches(renewal).count() >= 2 && !log.contains("no quorum: serving"), "{log}");
}

mod privileged {
    use super::*;

    #[test]
    fn full_disk_moves_store_leadership_until_space_is_freed() {
        assert!(nix::unistd::geteuid().is_root(), "this test needs root to mount a small disk");
        let folder = tempfile::tempdir().unwrap();
        let disk = LoopDisk::new(folder.path(), 800).unwrap();
        let mut options = ClusterOptions::nodes(3);
        options.data = vec![disk.path().join("data")];
        let cluster = TestCluster::with(options).unwrap();
        cluster.wait_for_leader(2, 1, |leader| leader == 1).unwrap();
        // This leaves less free space than a store needs to accept writes.
        disk.fill_leaving(8).unwrap();
        // The log checks the free space once a second, so the leadership can move before it has noticed.
        cluster.node(1).wait_for_log(&["disk full: the Raft log rejects new proposals"]).unwrap();
        cluster.wait_for_leader(2, 1, |leader| leader != 1).unwrap();
        for node in 1..=3 {
            let reply = cluster.deliver(node, "anna", &format!("by-{node}")).unwrap();
            assert!(reply.starts_with("250"), "node {node}: {reply}");
        }
        cluster.wait_for_inbox(2, "anna", &["by-1", "by-2", "by-3"]).unwrap();
        let host = TestCluster::host(1);
        let problem = format!("the disk of node 1 ({host}) is full");
        let metric =
            |value: u8| format!("posthouse_peer_disk_full{{node=\"1\",host=\"{host}\"}} {value}");
        cluster.node(2).wait_for_health(&problem, true, &metric(1)).unwrap();
        let web = NodeEndpoint::for_node(&cluster, 1).unwrap().web(TIMEOUT).unwrap();
        let (_, _, status) = web.request("GET", "/api/v1/status", None).unwrap();
        assert!(status.contains("the disk of this node is full"), "{status}");
        disk.free().unwrap();
        cluster.node(2).wait_for_health(&problem, false, &metric(0)).unwrap();
        cluster.wait_for_leader(2, 1, |leader| leader == 1).unwrap();
        cluster.wait_for_inbox(1, "anna", &["by-1", "by-2", "by-3"]).unwrap();
    }
}
