//! Tests how quickly a new leader is elected after the leader's process exits.

use crate::{NodeId, raft::election_timing::TIMING_CLASSES, sim::CrashKind};

use super::{SimCluster, ms};

/// Starts three voters with a stable leader, and also returns the leader's id and term.
fn stable_cluster(seed: u64) -> (SimCluster, NodeId, u64) {
    let mut cluster = SimCluster::new(seed, 3);
    let settled = |cluster: &SimCluster| {
        cluster.leader().filter(|(_, leader)| leader.group.members().voters.len() == 3)
    };
    while settled(&cluster).is_none() {
        cluster.step();
    }
    let deadline = cluster.world.now() + ms(1_000);
    while cluster.world.now() < deadline {
        cluster.step();
    }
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
