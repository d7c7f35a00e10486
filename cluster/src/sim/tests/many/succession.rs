//! Tests how quickly a new leader is elected after the leader's process exits.

use crate::{NodeId, raft::timing::CLASSES, sim::Crash};

use super::{Cluster, ms};

/// Starts three voters with a stable leader, and also returns the leader's id and term.
fn calm(seed: u64) -> (Cluster, NodeId, u64) {
    let mut cluster = Cluster::new(seed, 3);
    let settled = |cluster: &Cluster| {
        cluster.leader().filter(|(_, leader)| leader.group.members().voters.len() == 3)
    };
    while settled(&cluster).is_none() {
        cluster.step();
    }
    let calm = cluster.world.now() + ms(1_000);
    while cluster.world.now() < calm {
        cluster.step();
    }
    let (node, leader) = settled(&cluster).unwrap();
    let term = leader.group.status().term;
    drop(leader);
    (cluster, node, term)
}

/// Kills the leader's process while its host stays up. Returns the milliseconds without a leader,
/// and the number of terms that passed.
fn without_a_leader(seed: u64) -> (u64, u64) {
    let (mut cluster, old, term) = calm(seed);
    let begin = cluster.world.now();
    cluster.crash(old, Crash::Process, ms(60_000));
    loop {
        cluster.step();
        if let Some((_, leader)) = cluster.leader() {
            let took = (cluster.world.now() - begin).as_millis() as u64;
            return (took, leader.group.status().term - term);
        }
    }
}

#[test]
fn a_leader_whose_process_has_ended_is_replaced_when_its_lease_ends() {
    let [near, ..] = CLASSES;
    // The limit is the lease plus the first candidate's turn, which includes the latency of its
    // requests.
    let longest = (near.lease() + near.heartbeat).as_millis() as u64;
    for seed in 1..=12 {
        let (took, terms) = without_a_leader(seed);
        assert!(took < longest, "seed {seed}: {took} ms");
        assert_eq!(terms, 1, "seed {seed}: two were in each other's way");
    }
}

/// A host may refuse new connections for lack of resources while existing ones keep working.
#[test]
fn a_leader_that_lives_stays_though_connections_to_it_are_refused() {
    for seed in 1..=6 {
        let (mut cluster, node, term) = calm(seed);
        let begin = cluster.world.now();
        while cluster.world.now() < begin + ms(2_000) {
            if (cluster.world.now() - begin).as_millis().is_multiple_of(70) {
                cluster.world.wires().refuse(node);
            }
            cluster.step();
        }
        let leader = cluster.leader().map(|(node, leader)| (node, leader.group.status().term));
        assert_eq!(leader, Some((node, term)), "seed {seed}");
    }
}
