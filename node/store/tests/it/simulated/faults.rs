//! Injects faults of various kinds and durations into a simulation run.

use std::time::Duration;

use posthouse_cluster::{
    NodeId,
    sim::{Crash, Link},
};
use rand::{Rng, seq::SliceRandom};

use super::cluster::{Cluster, ms};

/// The kinds of fault, by the names that appear in the report.
const KINDS: [&str; 14] = [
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
pub(crate) struct Faults {
    kinds: Vec<&'static str>,
    longest: u64,
    next: Duration,
    healing: Vec<(Duration, Heal)>,
}

/// An action that ends a fault.
#[derive(Clone, Copy)]
enum Heal {
    Open(NodeId, NodeId),
    Network,
    Node(NodeId),
}

fn usual() -> Link {
    Link { delay: (ms(1), ms(4)), ..Link::default() }
}

fn apply(cluster: &mut Cluster, heal: Heal) {
    let wires = cluster.world.wires().clone();
    match heal {
        Heal::Open(from, to) => wires.change(from, to, |link| link.open = true),
        Heal::Network => {
            wires.set_usual(usual());
            wires.heal();
        }
        Heal::Node(node) => {
            cluster.world.stop(node, false);
            cluster.world.set_slow(node, Duration::ZERO);
        }
    }
}

impl Faults {
    /// Chooses the kinds of fault and their frequency at random.
    pub(crate) fn new(cluster: &mut Cluster) -> Self {
        cluster.world.wires().set_usual(usual());
        let mut kinds = KINDS.to_vec();
        // Some runs use every kind of fault, and others concentrate on a few.
        if cluster.random.random_bool(0.6) {
            kinds.shuffle(&mut cluster.random);
            kinds.truncate(cluster.random.random_range(2..7));
        }
        let longest = cluster.random.random_range(300..3000);
        Self { kinds, longest, next: cluster.world.now() + ms(300), healing: Vec::new() }
    }

    /// Ends the faults that have expired and injects the next one if it is due. This runs once per
    /// simulated millisecond.
    pub(crate) fn step(&mut self, cluster: &mut Cluster) {
        let now = cluster.world.now();
        let due: Vec<_> = self.healing.extract_if(.., |(at, _)| *at <= now).collect();
        due.into_iter().for_each(|(_, heal)| apply(cluster, heal));
        if now >= self.next {
            self.next = now + ms(cluster.random.random_range(50..self.longest));
            let kind = self.kinds[cluster.random.random_range(0..self.kinds.len())];
            self.strike(cluster, kind);
            cluster.count(kind);
        }
    }

    /// Ends all faults.
    pub(crate) fn end(&mut self, cluster: &mut Cluster) {
        self.healing.clear();
        apply(cluster, Heal::Network);
        for node in cluster.nodes() {
            if let Some(disk) = cluster.world.disk(node) {
                disk.disarm();
            }
            apply(cluster, Heal::Node(node));
        }
    }

    fn strike(&mut self, cluster: &mut Cluster, kind: &str) {
        let node = match kind {
            "leader killed" | "leadership handed over" => cluster.leader(),
            _ => None,
        };
        let node = node.unwrap_or_else(|| cluster.any_node());
        let longest = [100, 800, 4000][cluster.random.random_range(0..3)];
        let pause = ms(cluster.random.random_range(10..longest));
        let end = cluster.world.now() + pause;
        let others = cluster.nodes().into_iter().filter(|other| *other != node);
        let mut heal = |heal| self.healing.push((end, heal));
        match kind {
            "process killed" | "leader killed" => cluster.crash(node, Crash::Process, pause),
            "power cut" => cluster.crash(node, Crash::Power, pause),
            "power cut of all nodes" => {
                cluster.crash(node, Crash::Power, pause);
                others.for_each(|other| cluster.crash(other, Crash::Power, pause / 2));
            }
            "restart in order" => cluster.restart(node),
            "pause" => {
                cluster.world.stop(node, true);
                heal(Heal::Node(node));
            }
            "partition" | "one-way partition" => {
                for other in others {
                    let both = [(node, other), (other, node)];
                    for (from, to) in both.into_iter().take(if kind == "partition" { 2 } else { 1 })
                    {
                        cluster.world.wires().change(from, to, |link| link.open = false);
                        heal(Heal::Open(from, to));
                    }
                }
            }
            "lossy network" | "slow network" => {
                let mut share = || cluster.random.random_range(0.0..0.3);
                let link = match kind {
                    "lossy network" => {
                        Link { loss: share(), twice: share(), late: share(), ..usual() }
                    }
                    _ => Link { delay: (ms(5), ms(75)), ..usual() },
                };
                cluster.world.wires().set_usual(link);
                heal(Heal::Network);
            }
            "slow disk" => {
                cluster.world.set_slow(node, ms(cluster.random.random_range(5..200)));
                heal(Heal::Node(node));
            }
            "leadership handed over" | "checkpoint" => {
                let Some((_, running)) = cluster.running(node) else { return };
                let (to, hands_over) = (cluster.any_node(), kind != "checkpoint");
                cluster.world.spawn(node, async move {
                    for group in [running.directory.group(), running.store.group()] {
                        match hands_over {
                            true => drop(group.transfer(to).await),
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
