//! Injects faults of various kinds and durations into a simulation run.

use std::time::Duration;

use posthouse_cluster::{
    NodeId,
    sim::{CrashKind, LinkConditions},
};
use rand::{RngExt, seq::SliceRandom};

use super::cluster::{Cluster, ms};

/// The kinds of fault, by the names that appear in the report.
const FAULT_KINDS: [&str; 14] = [
    "process killed",
    "leader killed",
    "power cut",
    "power cut at the nth disk operation, armed",
    "power cut of all nodes",
    "restart in order",
    "pause",
    "partition",
    "one-way partition",
    "lossy network",
    "slow network",
    "slow disk",
    "leadership handed over",
    "checkpoint",
];

/// Schedules the faults of one run.
pub(crate) struct FaultInjector {
    kinds: Vec<&'static str>,
    max_interval_ms: u64,
    next: Duration,
    repairs: Vec<(Duration, Repair)>,
}

/// An action that ends a fault.
#[derive(Clone, Copy)]
enum Repair {
    OpenLink(NodeId, NodeId),
    Network,
    Node(NodeId),
}

fn normal_link() -> LinkConditions {
    LinkConditions { delay: (ms(1), ms(4)), ..LinkConditions::default() }
}

fn apply_repair(cluster: &mut Cluster, heal: Repair) {
    let wires = cluster.world.fabric().clone();
    match heal {
        Repair::OpenLink(from, to) => wires.change(from, to, |link| link.open = true),
        Repair::Network => {
            wires.set_default_link(normal_link());
            wires.heal();
        }
        Repair::Node(node) => {
            cluster.world.set_suspended(node, false);
            cluster.world.set_disk_delay(node, Duration::ZERO);
        }
    }
}

impl FaultInjector {
    /// Chooses the kinds of fault and their frequency at random.
    pub(crate) fn new(cluster: &mut Cluster) -> Self {
        cluster.world.fabric().set_default_link(normal_link());
        let mut kinds = FAULT_KINDS.to_vec();
        // Some runs use every kind of fault, and others concentrate on a few.
        if cluster.random.random_bool(0.6) {
            kinds.shuffle(&mut cluster.random);
            kinds.truncate(cluster.random.random_range(2..7));
        }
        let max_interval_ms = cluster.random.random_range(300..3000);
        Self { kinds, max_interval_ms, next: cluster.world.now() + ms(300), repairs: Vec::new() }
    }

    /// Ends the faults that have expired and injects the next one if it is due. This runs once per
    /// simulated millisecond.
    pub(crate) fn step(&mut self, cluster: &mut Cluster) {
        let now = cluster.world.now();
        let due: Vec<_> = self.repairs.extract_if(.., |(at, _)| *at <= now).collect();
        due.into_iter().for_each(|(_, heal)| apply_repair(cluster, heal));
        if now >= self.next {
            self.next = now + ms(cluster.random.random_range(50..self.max_interval_ms));
            let kind = self.kinds[cluster.random.random_range(0..self.kinds.len())];
            self.inject(cluster, kind);
            cluster.count(kind);
        }
    }

    /// Ends all faults.
    pub(crate) fn heal_all(&mut self, cluster: &mut Cluster) {
        self.repairs.clear();
        apply_repair(cluster, Repair::Network);
        for node in cluster.nodes() {
            if let Some(disk) = cluster.world.disk(node) {
                disk.disarm();
            }
            apply_repair(cluster, Repair::Node(node));
        }
    }

    fn inject(&mut self, cluster: &mut Cluster, kind: &str) {
        let node = match kind {
            "leader killed" | "leadership handed over" => cluster.leader(),
            _ => None,
        };
        let node = node.unwrap_or_else(|| cluster.random_node());
        let max_duration_ms = [100, 800, 4000][cluster.random.random_range(0..3)];
        let duration = ms(cluster.random.random_range(10..max_duration_ms));
        let end = cluster.world.now() + duration;
        let others = cluster.nodes().into_iter().filter(|other| *other != node);
        let mut heal = |heal| self.repairs.push((end, heal));
        match kind {
            "process killed" | "leader killed" => cluster.crash(node, CrashKind::Process, duration),
            "power cut" => cluster.crash(node, CrashKind::Power, duration),
            "power cut of all nodes" => {
                cluster.crash(node, CrashKind::Power, duration);
                others.for_each(|other| cluster.crash(other, CrashKind::Power, duration / 2));
            }
            "restart in order" => cluster.restart(node),
            "pause" => {
                cluster.world.set_suspended(node, true);
                heal(Repair::Node(node));
            }
            "partition" | "one-way partition" => {
                for other in others {
                    let both = [(node, other), (other, node)];
                    for (from, to) in both.into_iter().take(if kind == "partition" { 2 } else { 1 })
                    {
                        cluster.world.fabric().change(from, to, |link| link.open = false);
                        heal(Repair::OpenLink(from, to));
                    }
                }
            }
            "lossy network" | "slow network" => {
                let mut probability = || cluster.random.random_range(0.0..0.3);
                let link = match kind {
                    "lossy network" => LinkConditions {
                        loss: probability(),
                        duplication: probability(),
                        late: probability(),
                        ..normal_link()
                    },
                    _ => LinkConditions { delay: (ms(5), ms(75)), ..normal_link() },
                };
                cluster.world.fabric().set_default_link(link);
                heal(Repair::Network);
            }
            "slow disk" => {
                cluster.world.set_disk_delay(node, ms(cluster.random.random_range(5..200)));
                heal(Repair::Node(node));
            }
            "leadership handed over" | "checkpoint" => {
                let Some((_, running)) = cluster.running(node) else { return };
                let (to, is_transfer) = (cluster.random_node(), kind != "checkpoint");
                cluster.world.spawn(node, async move {
                    for group in [running.directory.group(), running.store.group()] {
                        match is_transfer {
                            true => drop(group.transfer_leadership(to).await),
                            false => drop(group.checkpoint().await),
                        }
                    }
                });
            }
            _ => {
                let at = cluster.random.random_range(1..40);
                if let Some(disk) = cluster.world.disk(node) {
                    disk.crash_at(disk.operations() + at);
                }
            }
        }
    }
}
