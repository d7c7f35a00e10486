//! Tests how long commits are interrupted on links with a high latency.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;

use super::{SimCluster, failover::stable_cluster, ms, registers::Write};
use crate::sim::CrashKind;

/// Gives all links the longest supported round-trip time, 150 ms.
fn delay_links(cluster: &SimCluster) {
    for from in cluster.nodes() {
        for to in cluster.nodes() {
            cluster.world.fabric().change(from, to, |link| link.delay = (ms(70), ms(75)));
        }
    }
}

/// Returns the time until a command that is submitted now has been acknowledged on any node.
fn time_to_commit(cluster: &mut SimCluster) -> Duration {
    let (begin, is_done) = (cluster.world.now(), Arc::new(Mutex::new(false)));
    for node in cluster.nodes() {
        let Some((_, running)) = cluster.running(node) else { continue };
        let (is_done, command) = (is_done.clone(), Write { key: 0, id: node.0 }.encode());
        cluster.world.spawn(node, async move {
            while running.group.submit(command.clone()).await.is_err() {}
            *is_done.lock() = true;
        });
    }
    while !*is_done.lock() && cluster.world.now() < begin + ms(15_000) {
        cluster.step();
    }
    cluster.world.now() - begin
}

#[test]
fn leader_keeps_its_quorum_when_latency_rises() {
    for seed in 1..=3 {
        let (mut cluster, ..) = stable_cluster(seed);
        delay_links(&cluster);
        cluster.run_for(ms(500));
        let took = time_to_commit(&mut cluster);
        assert!(took < ms(300), "seed {seed}: {took:?}");
    }
}

#[test]
fn failed_leader_is_replaced_within_three_seconds() {
    // The leader fails when the latency rises, or after the timeouts have adapted to it.
    for (how, after) in [(CrashKind::Process, 0), (CrashKind::Power, 0), (CrashKind::Power, 4_000)]
    {
        for seed in 1..=3 {
            let (mut cluster, ..) = stable_cluster(seed);
            delay_links(&cluster);
            cluster.run_for(ms(after));
            cluster.crash(cluster.leader().unwrap().0, how, ms(60_000));
            let took = time_to_commit(&mut cluster);
            assert!(took < ms(3_000), "seed {seed}, {how:?} after {after} ms: {took:?}");
        }
    }
}
