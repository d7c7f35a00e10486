//! Tests how quickly a new leader is elected, and that none is elected too early.

use std::sync::atomic::Ordering;

use crate::{NodeId, raft::election_timing::TIMING_CLASSES, sim::CrashKind};

use super::{SimCluster, ms};

/// Starts three voters with a stable leader, and also returns the leader's id and term.
pub(super) fn stable_cluster(seed: u64) -> (SimCluster, NodeId, u64) {
    let mut cluster = SimCluster::new(seed, 3);
    let settled = |cluster: &SimCluster| {
        cluster.leader().filter(|(_, leader)| leader.group.members().voters.len() == 3)
    };
    while settled(&cluster).is_none() {
        cluster.step();
    }
    cluster.run_for(ms(1_000));
    let (node, leader) = settled(&cluster).unwrap();
    let term = leader.group.status().term;
    drop(leader);
    (cluster, node, term)
}

/// Kills the leader's process while its host stays up. Returns the milliseconds without a leader,
/// and the number of terms that passed.
fn measure_failover(seed: u64) -> (u64, u64) {
    let (mut cluster, old, term) = stable_cluster(seed);
    let begin = cluster.world.now();
    cluster.crash(old, CrashKind::Process, ms(60_000));
    loop {
        cluster.step();
        if let Some((_, leader)) = cluster.leader() {
            let took = (cluster.world.now() - begin).as_millis() as u64;
            return (took, leader.group.status().term - term);
        }
    }
}

#[test]
fn crashed_leader_is_replaced_when_lease_expires() {
    let [near, ..] = TIMING_CLASSES;
    // The limit is the lease plus the first candidate's turn, which includes the latency of its
    // requests.
    let longest = (near.lease() + near.heartbeat).as_millis() as u64;
    for seed in 1..=12 {
        let (took, terms) = measure_failover(seed);
        assert!(took < longest, "seed {seed}: {took} ms");
        assert_eq!(terms, 1, "seed {seed}: two were in each other's way");
    }
}

/// A host may refuse new connections for lack of resources while existing ones keep working.
#[test]
fn live_leader_survives_refused_connections() {
    for seed in 1..=6 {
        let (mut cluster, node, term) = stable_cluster(seed);
        let begin = cluster.world.now();
        while cluster.world.now() < begin + ms(2_000) {
            if (cluster.world.now() - begin).as_millis().is_multiple_of(70) {
                cluster.world.fabric().report_process_exit(node);
            }
            cluster.step();
        }
        let leader = cluster.leader().map(|(node, leader)| (node, leader.group.status().term));
        assert_eq!(leader, Some((node, term)), "seed {seed}");
    }
}

/// The leader's lease rests on one follower, whose Raft instance restarts.
/// The other follower would vote for it at once.
#[test]
fn restarted_member_is_not_elected_during_the_lease_that_it_granted() {
    let [near, ..] = TIMING_CLASSES;
    for seed in 1..=6 {
        let (mut cluster, old, _) = stable_cluster(seed);
        let followers: Vec<_> = cluster.nodes().into_iter().filter(|node| *node != old).collect();
        let restarted = cluster.running(followers[1]).unwrap().1.group;
        cluster.world.fabric().change(old, followers[0], |link| link.open = false);
        cluster.run_for(near.lease());
        let heard = || restarted.inner.leader_heard_ms.load(Ordering::Relaxed);
        let before = heard();
        while heard() == before {
            cluster.step();
        }
        let granted = cluster.world.now();
        cluster.world.fabric().change(old, followers[1], |link| link.open = false);
        cluster.world.spawn(followers[1], async move {
            restarted.change_timing(near).await.unwrap();
        });
        while cluster.leader().is_none_or(|(node, _)| node == old) {
            cluster.step();
        }
        let took = cluster.world.now() - granted;
        assert!(took >= near.lease(), "seed {seed}: a second leader after {took:?}");
    }
}
