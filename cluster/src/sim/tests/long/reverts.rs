//! Tests replicas that have lost acknowledged entries, and what replicas report about themselves.

use std::{ops::Range, time::Duration};

use super::{
    FaultKind, RECOVERY_TIMEOUT, RunPlan, SimCluster, cluster::GROUP, failover::stable_cluster, ms,
    registers::Write, revert_fault::REVERT_COUNT, run_plan,
};
use crate::{
    Group, GroupStatus, NodeId,
    sim::{CrashKind, SimDisk},
};

const FIRST: NodeId = NodeId(1);
const SECOND: NodeId = NodeId(2);
const THIRD: NodeId = NodeId(3);
const FOREVER: Duration = Duration::from_secs(3600);

fn run_until(cluster: &mut SimCluster, what: &str, reached: impl Fn(&SimCluster) -> bool) {
    let deadline = cluster.world.now() + RECOVERY_TIMEOUT;
    while !reached(cluster) {
        assert!(cluster.world.now() < deadline, "not reached: {what}\n{}", cluster.describe());
        cluster.step();
    }
}

fn group(cluster: &SimCluster, node: NodeId) -> Group {
    cluster.running(node).unwrap().1.group
}

fn status(cluster: &SimCluster, node: NodeId) -> GroupStatus {
    cluster.running(node).map(|(_, running)| running.group.status()).unwrap_or_default()
}

fn snapshot(cluster: &SimCluster, node: NodeId) -> SimDisk {
    cluster.world.disk(node).unwrap().snapshot()
}

fn set_link(cluster: &SimCluster, one: NodeId, other: NodeId, open: bool) {
    cluster.world.fabric().change(one, other, |link| link.open = open);
    cluster.world.fabric().change(other, one, |link| link.open = open);
}

/// Commits writes on the leader, and gives the other nodes time to apply them.
fn write(cluster: &mut SimCluster, ids: Range<u64>) {
    run_until(cluster, "a leader", |cluster| cluster.leader().is_some());
    let (node, leader) = cluster.leader().unwrap();
    let expected = leader.view.lock().effects.len() + ids.clone().count();
    for id in ids {
        let group = leader.group.clone();
        let command = Write { key: 0, id }.encode();
        cluster.world.spawn(node, async move { drop(group.submit(command).await) });
    }
    run_until(cluster, "the writes", |_| leader.view.lock().effects.len() == expected);
    cluster.run_for(ms(200));
}

/// Returns three voters with five writes, led by the first, and their disks before those writes.
fn cluster_with_snapshots() -> (SimCluster, [SimDisk; 3]) {
    let (mut cluster, leader, _) = stable_cluster(1);
    assert_eq!(leader, FIRST);
    let snapshots = [FIRST, SECOND, THIRD].map(|node| snapshot(&cluster, node));
    write(&mut cluster, 0..5);
    (cluster, snapshots)
}

fn assert_converges(cluster: &mut SimCluster, writes: usize) {
    run_until(cluster, "equal replicas", |cluster| cluster.find_difference().is_none());
    assert_eq!(cluster.effects()[0].len(), writes);
    assert_eq!(cluster.checks.violations(), [""; 0]);
}

/// Reverts the third node, and cuts it off from the leader before it has received any entry.
fn revert_without_refill(cluster: &mut SimCluster, snapshot: &SimDisk) {
    cluster.revert(THIRD, snapshot);
    run_until(cluster, "a heartbeat", |cluster| {
        status(cluster, THIRD).leader.is_some() && status(cluster, THIRD).stale
    });
    set_link(cluster, FIRST, THIRD, false);
    cluster.run_for(ms(10));
    let third = status(cluster, THIRD);
    assert!(third.last_log < third.announced_commit.1);
}

#[test]
fn followers_reverted_in_turn_are_refilled_in_an_idle_group() {
    let (mut cluster, [_, second, third]) = cluster_with_snapshots();
    let term = status(&cluster, FIRST).term;
    for (node, snapshot) in [(THIRD, third), (SECOND, second)] {
        cluster.revert(node, &snapshot);
        run_until(&mut cluster, "a refill", |cluster| status(cluster, node).recently_reverted);
        assert!(!status(&cluster, node).stale);
    }
    assert_eq!(status(&cluster, FIRST).term, term);
    cluster.crash(FIRST, CrashKind::Process, ms(3000));
    assert_converges(&mut cluster, 5);
    assert!(!status(&cluster, FIRST).recently_reverted, "a restart is not a revert");
}

#[test]
fn reverted_leader_is_refilled() {
    let (mut cluster, [first, ..]) = cluster_with_snapshots();
    cluster.revert(FIRST, &first);
    assert_converges(&mut cluster, 5);
}

#[test]
fn voter_that_has_reset_itself_is_refilled() {
    let (mut cluster, _) = cluster_with_snapshots();
    cluster.revert(THIRD, &SimDisk::new(1));
    assert_converges(&mut cluster, 5);
    cluster.run_for(ms(200));
    assert!(!status(&cluster, THIRD).recently_reverted);
}

#[test]
fn reverted_replica_elects_no_incomplete_log_even_after_a_restart() {
    let (mut cluster, [_, second, third]) = cluster_with_snapshots();
    revert_without_refill(&mut cluster, &third);
    cluster.crash(FIRST, CrashKind::Power, ms(6000));
    cluster.revert(SECOND, &second);
    cluster.crash(THIRD, CrashKind::Power, ms(1));
    cluster.run_for(ms(5000));
    assert!(cluster.leader().is_none(), "{}", cluster.describe());
    cluster.world.fabric().heal();
    assert_converges(&mut cluster, 5);
}

#[test]
fn reverted_replica_elects_a_complete_log() {
    let (mut cluster, [.., third]) = cluster_with_snapshots();
    revert_without_refill(&mut cluster, &third);
    cluster.crash(FIRST, CrashKind::Power, FOREVER);
    write(&mut cluster, 5..6);
    assert_eq!(cluster.effects().iter().map(Vec::len).collect::<Vec<_>>(), [6, 6]);
}

#[test]
fn forced_recovery_ends_a_refill() {
    let (mut cluster, [.., third]) = cluster_with_snapshots();
    revert_without_refill(&mut cluster, &third);
    cluster.crash(FIRST, CrashKind::Power, FOREVER);
    cluster.crash(SECOND, CrashKind::Power, FOREVER);
    cluster.wanted.voters = [THIRD].into();
    cluster.run_for(ms(1000));
    let node = cluster.running(THIRD).unwrap().1.node;
    cluster.world.spawn(THIRD, async move { drop(node.force_members(GROUP).await) });
    cluster.run_for(ms(100));
    cluster.crash(THIRD, CrashKind::Process, ms(1));
    write(&mut cluster, 5..6);
    assert!(!status(&cluster, THIRD).stale);
}

#[test]
fn replica_without_its_bodies_leads_only_if_no_other_can() {
    for (has_longest_log, expected) in [(false, THIRD), (true, SECOND)] {
        let (mut cluster, [_, second, _]) = cluster_with_snapshots();
        cluster.revert(SECOND, &second);
        run_until(&mut cluster, "the start", |cluster| cluster.running(SECOND).is_some());
        let view = cluster.running(SECOND).unwrap().1.view;
        view.lock().lacks_bodies = true;
        run_until(&mut cluster, "the log", |_| view.lock().effects.len() == 5);
        let leader = group(&cluster, FIRST);
        cluster.world.spawn(FIRST, async move { drop(leader.transfer_leadership(SECOND).await) });
        set_link(&cluster, FIRST, THIRD, !has_longest_log);
        write(&mut cluster, 5..6);
        assert!(status(&cluster, SECOND).reverted && group(&cluster, FIRST).leads());

        cluster.crash(FIRST, CrashKind::Process, FOREVER);
        write(&mut cluster, 6..7);
        assert_eq!(cluster.leader().unwrap().0, expected);
        view.lock().lacks_bodies = false;
        run_until(&mut cluster, "the bodies", |cluster| !status(cluster, SECOND).reverted);
    }
}

/// Returns a cluster with five writes, and the voter's disk before those writes.
fn sole_voter_with_a_learner() -> (SimCluster, SimDisk) {
    let mut cluster = SimCluster::new(1, 2);
    cluster.wanted.voters = [FIRST].into();
    cluster.wanted.learners = [SECOND].into();
    run_until(&mut cluster, "a learner", |cluster| status(cluster, SECOND).applied > 1);
    let disk = snapshot(&cluster, FIRST);
    // Both starts from this disk choose the same term.
    cluster.revert(FIRST, &disk);
    write(&mut cluster, 0..5);
    (cluster, disk)
}

#[test]
fn learner_notices_that_a_reverted_sole_voter_reuses_entry_ids() {
    let (mut cluster, disk) = sole_voter_with_a_learner();
    let learner = group(&cluster, SECOND);
    cluster.revert(FIRST, &disk);
    write(&mut cluster, 5..6);
    assert!(learner.has_diverged());
}

/// Purges the whole log of a node, so that it can update other members only by a snapshot.
fn purge_log(cluster: &mut SimCluster, node: NodeId) {
    let group = group(cluster, node);
    let applied = group.status().applied;
    let purging = group.clone();
    cluster.world.spawn(node, async move {
        purging.checkpoint().await.unwrap();
        purging.inner.raft().trigger().purge_log(applied).await.unwrap();
    });
    run_until(cluster, "the purge", |_| group.inner.engine.state(GROUP).first >= applied);
}

#[test]
fn snapshot_replaces_only_a_replica_whose_entries_it_includes() {
    // Two starts from the same disks choose the same term, so only the commands differ then.
    for (is_reverted, reuses_term) in [(false, false), (true, false), (true, true)] {
        let (mut cluster, _) = cluster_with_snapshots();
        let disks = [FIRST, SECOND].map(|node| (node, snapshot(&cluster, node)));
        let revert = |cluster: &mut SimCluster| {
            disks.iter().for_each(|(node, disk)| cluster.revert(*node, disk));
            cluster.run_for(ms(3000));
        };
        if reuses_term {
            revert(&mut cluster);
        }
        write(&mut cluster, 5..8);
        let (_, third) = cluster.running(THIRD).unwrap();
        for node in [FIRST, SECOND] {
            set_link(&cluster, node, THIRD, false);
        }
        if is_reverted {
            revert(&mut cluster);
        }
        write(&mut cluster, 8..30);
        // A leader keeps the entries that it is trying to send, so the follower purges and takes over.
        let (leader, running) = cluster.leader().unwrap();
        let follower = if leader == FIRST { SECOND } else { FIRST };
        purge_log(&mut cluster, follower);
        let transfer = async move { running.group.transfer_leadership(follower).await.unwrap() };
        cluster.world.spawn(leader, transfer);
        run_until(&mut cluster, "the transfer", |cluster| group(cluster, follower).leads());

        cluster.world.fabric().heal();
        let writes = || third.view.lock().effects.len();
        run_until(&mut cluster, "the snapshot", |_| third.group.has_diverged() || writes() > 8);
        let expected = if is_reverted { (true, 8) } else { (false, 30) };
        assert_eq!((third.group.has_diverged(), writes()), expected, "same term: {reuses_term}");
    }
}

#[test]
fn learner_refuses_the_snapshot_of_a_reverted_sole_voter() {
    let (mut cluster, disk) = sole_voter_with_a_learner();
    let (_, learner) = cluster.running(SECOND).unwrap();
    set_link(&cluster, FIRST, SECOND, false);
    cluster.revert(FIRST, &disk);
    write(&mut cluster, 5..30);
    purge_log(&mut cluster, FIRST);

    cluster.world.fabric().heal();
    let writes = || learner.view.lock().effects.len();
    run_until(&mut cluster, "the snapshot", |_| learner.group.has_diverged() || writes() > 5);
    assert_eq!((learner.group.has_diverged(), writes()), (true, 5));
}

#[test]
fn replica_is_stale_while_it_lags_but_not_while_it_is_cut_off() {
    let (mut cluster, _) = cluster_with_snapshots();
    cluster.world.set_disk_delay(THIRD, FOREVER);
    write(&mut cluster, 5..6);
    assert!(!status(&cluster, THIRD).stale);
    run_until(&mut cluster, "stale", |cluster| status(cluster, THIRD).stale);
    assert!(!status(&cluster, FIRST).stale && !status(&cluster, SECOND).stale);
    set_link(&cluster, FIRST, THIRD, false);
    run_until(&mut cluster, "cut off", |cluster| !status(cluster, THIRD).stale);
}

#[test]
fn follower_of_a_leader_without_quorum_never_reports_one() {
    let mut cluster = SimCluster::new(1, 4);
    assert_converges(&mut cluster, 0);
    cluster.crash(THIRD, CrashKind::Power, ms(7000));
    cluster.crash(NodeId(4), CrashKind::Power, FOREVER);
    cluster.run_for(ms(1000));
    for _ in 0..100 {
        cluster.run_for(ms(50));
        assert!(!status(&cluster, SECOND).quorum, "at {:?}", cluster.world.now());
    }
    run_until(&mut cluster, "a quorum", |cluster| status(cluster, SECOND).quorum);
}

#[test]
fn reverts_and_clones_under_load_break_nothing() {
    use FaultKind::{Checkpoint, Clone, KillOfLeader, Lossy, Revert};
    let only = Some((vec![Revert, Clone, Checkpoint, KillOfLeader, Lossy], (100, 900)));
    let plan = RunPlan { nodes: 3, clients: 3, fault_duration: ms(10_000), only };
    let mut reverts = 0;
    for seed in 0..8 {
        let report = run_plan(seed, &plan);
        assert_eq!(report.violations, [""; 0], "seed {seed}");
        reverts += report.counts.get(REVERT_COUNT).unwrap_or(&0);
    }
    assert!(reverts >= 5, "{reverts} reverts");
}
