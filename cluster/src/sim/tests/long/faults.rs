//! The faults that are injected during a run, and their durations.

use std::{io::ErrorKind, path::Path, time::Duration};

use rand::{RngExt, seq::SliceRandom};

use super::{
    cluster::{SimCluster, ms},
    revert_fault::RevertFault,
};
use crate::{
    NodeId,
    env::Disk,
    sim::{CrashKind, LinkConditions},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FaultKind {
    Kill,
    PowerCut,
    PowerCutInDiskOperation,
    PowerCutOfAll,
    KillOfLeader,
    Pause,
    PauseOfLeader,
    Partition,
    OneWay,
    Bridge,
    LeaderIsolated,
    SwizzleClog,
    Lossy,
    HighLatency,
    SlowDisk,
    DiskError,
    DiskFull,
    ClockJump,
    Drift,
    Transfer,
    Members,
    Checkpoint,
    Restart,
    Revert,
    Clone,
}

/// All fault kinds, with their names in the report.
pub(super) const FAULT_KINDS: [(FaultKind, &str); 25] = [
    (FaultKind::Kill, "process killed"),
    (FaultKind::PowerCut, "power cut"),
    (FaultKind::PowerCutInDiskOperation, "power cut at the nth disk operation, armed"),
    (FaultKind::PowerCutOfAll, "power cut of all nodes"),
    (FaultKind::KillOfLeader, "leader killed"),
    (FaultKind::Pause, "pause of a node"),
    (FaultKind::PauseOfLeader, "pause of the leader"),
    (FaultKind::Partition, "partition"),
    (FaultKind::OneWay, "one-way partition"),
    (FaultKind::Bridge, "bridge"),
    (FaultKind::LeaderIsolated, "leader cut off"),
    (FaultKind::SwizzleClog, "swizzle-clog"),
    (FaultKind::Lossy, "lossy network"),
    (FaultKind::HighLatency, "slow network"),
    (FaultKind::SlowDisk, "slow disk"),
    (FaultKind::DiskError, "disk error"),
    (FaultKind::DiskFull, "disk full"),
    (FaultKind::ClockJump, "clock jump"),
    (FaultKind::Drift, "clock drift"),
    (FaultKind::Transfer, "leadership handed over"),
    (FaultKind::Members, "members changed"),
    (FaultKind::Checkpoint, "checkpoint"),
    (FaultKind::Restart, "restart in order"),
    (FaultKind::Revert, "snapshot taken for a revert"),
    (FaultKind::Clone, "clone taken"),
];

/// A scheduled action, which usually ends a fault.
enum ScheduledAction {
    Open(NodeId, NodeId),
    Clog(NodeId, NodeId),
    Unclog(NodeId, NodeId),
    Network,
    Resume(NodeId),
    Disk(NodeId),
    Clock(NodeId),
}

/// Injects the faults of one run.
pub(super) struct FaultInjector {
    kinds: Vec<(FaultKind, &'static str)>,
    interval: (u64, u64),
    next: Duration,
    scheduled: Vec<(Duration, ScheduledAction)>,
    revert: Option<RevertFault>,
}

fn default_link() -> LinkConditions {
    LinkConditions { delay: (ms(1), ms(4)), ..LinkConditions::default() }
}

impl FaultInjector {
    /// Chooses random fault kinds and a random frequency.
    pub(super) fn new(cluster: &mut SimCluster) -> Self {
        cluster.world.fabric().set_default_link(default_link());
        let random = &mut cluster.random;
        let mut kinds = FAULT_KINDS.to_vec();
        // Some runs use all kinds, and others concentrate on a few.
        if random.random_bool(0.7) {
            kinds.shuffle(random);
            kinds.truncate(random.random_range(2..10));
        }
        let longest = random.random_range(200..3000);
        Self { kinds, interval: (20, longest), next: ms(1500), scheduled: Vec::new(), revert: None }
    }

    /// Injects only the given kinds.
    pub(super) fn with_kinds(
        cluster: &mut SimCluster,
        kinds: &[FaultKind],
        interval: (u64, u64),
    ) -> Self {
        cluster.world.fabric().set_default_link(default_link());
        let kinds = FAULT_KINDS.iter().filter(|(kind, _)| kinds.contains(kind)).copied().collect();
        Self { kinds, interval, next: ms(1500), scheduled: Vec::new(), revert: None }
    }

    /// Advances by one millisecond.
    pub(super) fn step(&mut self, cluster: &mut SimCluster) {
        let now = cluster.world.now();
        let (due, rest) =
            std::mem::take(&mut self.scheduled).into_iter().partition(|(at, _)| *at <= now);
        self.scheduled = rest;
        let due: Vec<_> = due;
        for (_, heal) in due {
            apply(cluster, heal);
        }
        self.revert = self.revert.take().and_then(|revert| revert.step(cluster));
        if now >= self.next && !self.kinds.is_empty() {
            self.next = now + ms(cluster.random.random_range(self.interval.0..self.interval.1));
            let (kind, name) = self.kinds[cluster.random.random_range(0..self.kinds.len())];
            if self.inject(cluster, kind).is_some() {
                cluster.count(name);
            }
        }
    }

    /// Ends all faults, and makes all nodes desired voters again.
    pub(super) fn end(&mut self, cluster: &mut SimCluster) {
        self.kinds.clear();
        self.scheduled.clear();
        cluster.wanted.voters = cluster.nodes().into_iter().collect();
        cluster.wanted.learners.clear();
        apply(cluster, ScheduledAction::Network);
        for node in cluster.nodes() {
            if let Some(disk) = cluster.world.disk(node) {
                disk.disarm();
            }
            for heal in [
                ScheduledAction::Resume(node),
                ScheduledAction::Disk(node),
                ScheduledAction::Clock(node),
            ] {
                apply(cluster, heal);
            }
        }
    }

    /// Returns a random time in the future, usually soon.
    fn random_end_time(&self, cluster: &mut SimCluster) -> Duration {
        let longest = [200, 800, 3000, 8000][cluster.random.random_range(0..4)];
        cluster.world.now() + ms(cluster.random.random_range(20..longest))
    }

    fn cut(&mut self, cluster: &mut SimCluster, links: &[(NodeId, NodeId)]) {
        let end = self.random_end_time(cluster);
        for (from, to) in links {
            cluster.world.fabric().change(*from, *to, |link| link.open = false);
            self.scheduled.push((end, ScheduledAction::Open(*from, *to)));
        }
    }

    fn inject(&mut self, cluster: &mut SimCluster, kind: FaultKind) -> Option<()> {
        match kind {
            FaultKind::Kill
            | FaultKind::PowerCut
            | FaultKind::PowerCutInDiskOperation
            | FaultKind::PowerCutOfAll
            | FaultKind::KillOfLeader
            | FaultKind::Restart => kill(cluster, kind),
            FaultKind::Pause | FaultKind::PauseOfLeader => {
                let any = cluster.any_node();
                let node = match kind {
                    FaultKind::Pause => any,
                    _ => cluster.leader()?.0,
                };
                let end = self.random_end_time(cluster);
                cluster.world.set_suspended(node, true);
                self.scheduled.push((end, ScheduledAction::Resume(node)));
                Some(())
            }
            FaultKind::Partition
            | FaultKind::OneWay
            | FaultKind::Bridge
            | FaultKind::LeaderIsolated => {
                let links = partition_links(cluster, kind)?;
                self.cut(cluster, &links);
                Some(())
            }
            FaultKind::SwizzleClog => self.swizzle(cluster),
            FaultKind::Lossy | FaultKind::HighLatency => {
                let link = degraded_link(cluster, kind);
                cluster.world.fabric().set_default_link(link);
                let end = self.random_end_time(cluster);
                self.scheduled.push((end, ScheduledAction::Network));
                Some(())
            }
            FaultKind::SlowDisk | FaultKind::DiskError | FaultKind::DiskFull => {
                let node = cluster.any_node();
                inject_disk_fault(cluster, node, kind)?;
                let end = self.random_end_time(cluster);
                self.scheduled.push((end, ScheduledAction::Disk(node)));
                Some(())
            }
            FaultKind::ClockJump => {
                let node = cluster.any_node();
                const HOUR: i64 = 3_600_000;
                let by = [HOUR, -HOUR, 365 * 24 * HOUR, -200, 200];
                cluster.world.jump_clock(node, by[cluster.random.random_range(0..by.len())]);
                Some(())
            }
            FaultKind::Drift => {
                let node = cluster.any_node();
                // Two clocks drift apart by at most 10%.
                let rate = cluster.random.random_range(0.955..1.045);
                cluster.world.set_clock_rate(node, rate);
                let end = self.random_end_time(cluster);
                self.scheduled.push((end, ScheduledAction::Clock(node)));
                Some(())
            }
            FaultKind::Transfer | FaultKind::Checkpoint => run_admin_action(cluster, kind),
            FaultKind::Members => change_members(cluster),
            FaultKind::Revert | FaultKind::Clone if self.revert.is_some() => None,
            FaultKind::Revert | FaultKind::Clone => {
                let node = cluster.any_node();
                self.revert = Some(RevertFault::begin(cluster, node, kind == FaultKind::Clone)?);
                Some(())
            }
        }
    }

    /// Clogs the links of several nodes one after another, and unclogs them in a different order.
    fn swizzle(&mut self, cluster: &mut SimCluster) -> Option<()> {
        let mut nodes = cluster.nodes();
        nodes.shuffle(&mut cluster.random);
        nodes.truncate(cluster.random.random_range(1..=nodes.len()));
        let mut at = cluster.world.now();
        for heal in [ScheduledAction::Clog as fn(_, _) -> _, ScheduledAction::Unclog] {
            nodes.shuffle(&mut cluster.random);
            for node in &nodes {
                at += ms(cluster.random.random_range(1..700));
                for other in cluster.nodes().into_iter().filter(|other| other != node) {
                    self.scheduled.push((at, heal(*node, other)));
                    self.scheduled.push((at, heal(other, *node)));
                }
            }
        }
        Some(())
    }
}

fn apply(cluster: &mut SimCluster, heal: ScheduledAction) {
    let fabric = cluster.world.fabric().clone();
    match heal {
        ScheduledAction::Open(from, to) => fabric.change(from, to, |link| link.open = true),
        ScheduledAction::Clog(from, to) => fabric.change(from, to, |link| link.clogged = true),
        ScheduledAction::Unclog(from, to) => fabric.change(from, to, |link| link.clogged = false),
        ScheduledAction::Network => {
            fabric.set_default_link(default_link());
            fabric.heal();
        }
        ScheduledAction::Resume(node) => cluster.world.set_suspended(node, false),
        ScheduledAction::Disk(node) => {
            cluster.world.set_disk_delay(node, Duration::ZERO);
            if let Some(disk) = cluster.world.disk(node) {
                disk.set_capacity(u64::MAX);
            }
        }
        ScheduledAction::Clock(node) => cluster.world.set_clock_rate(node, 1.0),
    }
}

fn kill(cluster: &mut SimCluster, kind: FaultKind) -> Option<()> {
    let node = match kind {
        FaultKind::KillOfLeader => cluster.leader()?.0,
        _ => cluster.any_node(),
    };
    // Some nodes restart before their absence is detected.
    let longest = [20, 300, 4000][cluster.random.random_range(0..3)];
    let downtime = ms(cluster.random.random_range(1..longest));
    match kind {
        FaultKind::Kill | FaultKind::KillOfLeader => {
            cluster.crash(node, CrashKind::Process, downtime)
        }
        FaultKind::PowerCut => cluster.crash(node, CrashKind::Power, downtime),
        FaultKind::PowerCutOfAll => {
            for node in cluster.nodes() {
                let downtime = ms(cluster.random.random_range(1..longest));
                cluster.crash(node, CrashKind::Power, downtime);
            }
        }
        FaultKind::Restart => cluster.restart(node),
        _ => {
            let disk = cluster.world.disk(node)?;
            disk.crash_at(disk.operations() + cluster.random.random_range(1..40));
        }
    }
    Some(())
}

/// Returns the link directions that a partition cuts.
fn partition_links(cluster: &mut SimCluster, kind: FaultKind) -> Option<Vec<(NodeId, NodeId)>> {
    let mut nodes = cluster.nodes();
    nodes.shuffle(&mut cluster.random);
    let at = cluster.random.random_range(1..nodes.len().max(2));
    let (left, right) = match kind {
        FaultKind::LeaderIsolated => {
            let leader = cluster.leader()?.0;
            nodes.retain(|node| *node != leader);
            (vec![leader], nodes)
        }
        // The last node stays connected to both sides.
        FaultKind::Bridge if nodes.len() > 2 => {
            nodes.pop();
            let right = nodes.split_off(at.min(nodes.len() - 1));
            (nodes, right)
        }
        _ => {
            let right = nodes.split_off(at.min(nodes.len()));
            (nodes, right)
        }
    };
    let one = left.iter().flat_map(|a| right.iter().map(move |b| (*a, *b)));
    let forward: Vec<_> = one.collect();
    let both = forward.iter().flat_map(|(a, b)| [(*a, *b), (*b, *a)]);
    Some(if kind == FaultKind::OneWay { forward } else { both.collect() })
}

fn degraded_link(cluster: &mut SimCluster, kind: FaultKind) -> LinkConditions {
    let random = &mut cluster.random;
    match kind {
        FaultKind::Lossy => LinkConditions {
            loss: random.random_range(0.0..0.3),
            duplication: random.random_range(0.0..0.3),
            late: random.random_range(0.0..0.3),
            ..default_link()
        },
        _ => {
            let longest = [20, 75, 200][random.random_range(0..3)];
            let shortest = random.random_range(1..longest);
            LinkConditions { delay: (ms(shortest), ms(longest)), ..default_link() }
        }
    }
}

fn inject_disk_fault(cluster: &mut SimCluster, node: NodeId, kind: FaultKind) -> Option<()> {
    let disk = cluster.world.disk(node)?;
    match kind {
        FaultKind::SlowDisk => {
            let longest = [10, 100, 600][cluster.random.random_range(0..3)];
            cluster.world.set_disk_delay(node, ms(longest));
        }
        FaultKind::DiskError => {
            let at = disk.operations() + cluster.random.random_range(1..40);
            disk.fail_at(at, ErrorKind::Other);
        }
        _ => {
            disk.set_capacity(u64::MAX);
            let used = u64::MAX - disk.free_space(Path::new("/")).ok()?;
            disk.set_capacity(used + cluster.random.random_range(0..80_000));
        }
    }
    Some(())
}

/// Requests a leadership transfer or a checkpoint, as an administrator would.
fn run_admin_action(cluster: &mut SimCluster, kind: FaultKind) -> Option<()> {
    let (node, running) = match kind {
        FaultKind::Transfer => cluster.leader()?,
        _ => {
            let node = cluster.any_node();
            (node, cluster.running(node)?.1)
        }
    };
    let to = cluster.any_node();
    cluster.world.spawn(node, async move {
        match kind {
            FaultKind::Transfer => drop(running.group.transfer_leadership(to).await),
            _ => drop(running.group.checkpoint().await),
        }
    });
    Some(())
}

/// Chooses a new desired membership with at least one voter.
fn change_members(cluster: &mut SimCluster) -> Option<()> {
    let mut wanted = cluster.wanted.clone();
    for node in cluster.nodes() {
        let (voters, learners) = (&mut wanted.voters, &mut wanted.learners);
        match cluster.random.random_range(0..8) {
            0 => (voters.remove(&node), learners.insert(node)),
            1 => (voters.remove(&node), learners.remove(&node)),
            2..5 => (voters.insert(node), learners.remove(&node)),
            _ => (false, false),
        };
    }
    if wanted.voters.is_empty() || wanted == cluster.wanted {
        return None;
    }
    cluster.wanted = wanted;
    Some(())
}
