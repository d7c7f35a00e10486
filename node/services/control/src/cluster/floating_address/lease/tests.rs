//! Simulates a site whose messages are delayed and lost, and whose nodes and leaders fail.

use std::collections::VecDeque;

use posthouse_cluster::{
    env::Random,
    sim::{SimRandom, seeds},
};

use super::*;

const STEP: Duration = Duration::from_millis(20);
const NODES: usize = 3;

struct Node {
    lease: Lease,
    fitness: Fitness,
    /// Whether the node's messages reach the leader.
    connected: bool,
    /// Whether the leader's verdicts are lost even while the node is connected.
    deaf: bool,
    next_report: Duration,
    /// The reports in transit, in order: arrival time, time of sending and content.
    reports: VecDeque<(Duration, Duration, Report)>,
    /// The verdict in transit: arrival time, time at which its report was sent, and content.
    verdict: Option<(Duration, Duration, Verdict)>,
    /// The time of the report whose verdict the node is waiting for.
    awaited: Option<Duration>,
}

struct Site {
    seed: u64,
    random: SimRandom,
    now: Duration,
    nodes: [Node; NODES],
    arbiter: Option<Arbiter>,
    /// The time at which the current leader is, or was, elected.
    elected: Duration,
    max_delay_ms: u64,
}

impl Site {
    fn new(seed: u64) -> Self {
        let random = SimRandom::new(seed);
        let nodes = std::array::from_fn(|_| Node {
            lease: Lease::default(),
            fitness: Fitness::Ready,
            connected: true,
            deaf: false,
            next_report: Duration::from_millis(random.u64() % 200),
            reports: VecDeque::new(),
            verdict: None,
            awaited: None,
        });
        let now = Duration::ZERO;
        Self { seed, random, now, nodes, arbiter: None, elected: now, max_delay_ms: 20 }
    }

    /// Returns a site in which one node has held the lease for a while, and that node.
    fn settled(seed: u64) -> (Self, usize) {
        let mut site = Self::new(seed);
        site.run(3000 + site.random.u64() % 500, |_| {});
        let holder = site.only_holder();
        (site, holder)
    }

    fn after(&self, max_ms: u64) -> Duration {
        self.now + Duration::from_millis(self.random.u64() % max_ms)
    }

    fn start_election(&mut self, max_ms: u64) {
        (self.arbiter, self.elected) = (None, self.after(max_ms));
    }

    fn holders(&self) -> Vec<usize> {
        (0..NODES).filter(|id| self.nodes[*id].lease.remaining(self.now).is_some()).collect()
    }

    fn only_holder(&self) -> usize {
        let holders = self.holders();
        assert_eq!(holders.len(), 1, "seed {}: {holders:?}", self.seed);
        holders[0]
    }

    fn run(&mut self, milliseconds: u64, mut each_step: impl FnMut(&mut Self)) {
        let end = self.now + Duration::from_millis(milliseconds);
        while self.now < end {
            self.now += STEP;
            (0..NODES).for_each(|id| self.step(id));
            self.assert_bounded_overlap();
            each_step(self);
        }
    }

    fn step(&mut self, id: usize) {
        let (now, arrival) = (self.now, self.after(self.max_delay_ms));
        let node = &mut self.nodes[id];
        if now >= node.next_report {
            let report = node.lease.report(node.fitness, now);
            node.reports.push_back((arrival, now, report));
            (node.awaited, node.next_report) = (Some(now), now + REQUEST_TIMEOUT + REPORT_INTERVAL);
        } else if let Some((_, sent, report)) = node.reports.pop_front_if(|report| report.0 <= now)
            && node.connected
            && now >= self.elected
        {
            let arbiter = self.arbiter.get_or_insert_with(|| Arbiter::new(now));
            node.verdict = Some((arrival, sent, arbiter.decide(id as u64, report, now)));
        } else if let Some((_, sent, verdict)) = node.verdict.take_if(|verdict| verdict.0 <= now)
            && node.connected
            && !node.deaf
            && node.awaited == Some(sent)
        {
            node.lease.apply(verdict, sent, now);
            node.next_report = now + REPORT_INTERVAL;
        }
    }

    /// Of two nodes that claim the lease, one must be close to its expiry.
    fn assert_bounded_overlap(&self) {
        let leases = self.nodes.iter().map(|node| node.lease).filter(|it| !it.is_handing_over());
        let bound = LEASE_DURATION - TAKEOVER_DELAY;
        let long = leases.filter(|lease| lease.remaining(self.now) > Some(bound));
        assert!(long.count() <= 1, "seed {} at {:?}", self.seed, self.now);
    }

    fn inject_fault(&mut self) {
        let (kind, choice) = (self.random.u64() % 300, self.random.u64() as usize);
        let node = &mut self.nodes[choice % NODES];
        match kind {
            0..=2 => node.connected = false,
            3..=6 => (node.connected, node.deaf) = (true, false),
            7 => (node.lease, node.awaited) = (Lease::default(), None),
            8 => node.fitness = [Fitness::Unfit, Fitness::Degraded][choice / NODES % 2],
            9 | 10 => node.fitness = Fitness::Ready,
            11 | 12 => self.start_election([20, 500, 3000][choice % 3]),
            13 | 14 => self.max_delay_ms = [20, 20, 200, 900][choice % 4],
            15 => node.deaf = true,
            _ => {}
        }
    }
}

#[test]
fn overlap_is_bounded_under_faults_and_one_holder_remains_afterwards() {
    for seed in seeds(200) {
        let mut site = Site::new(seed);
        site.run(60_000, Site::inject_fault);
        site.max_delay_ms = 20;
        for node in &mut site.nodes {
            (node.connected, node.deaf, node.fitness) = (true, false, Fitness::Ready);
        }
        site.run(8000, |_| {});
        let holder = site.only_holder();
        site.run(5000, |site| assert_eq!(site.only_holder(), holder, "seed {seed}"));
    }
}

#[test]
fn lost_holder_that_was_the_leader_is_replaced_and_does_not_return() {
    for seed in seeds(100) {
        let (mut site, old) = Site::settled(seed);
        site.nodes[old].connected = false;
        site.start_election(800);
        site.run(4100, |_| {});
        let new = site.only_holder();
        assert_ne!(new, old, "seed {seed}");
        site.nodes[old].connected = true;
        site.run(5000, |site| assert_eq!(site.only_holder(), new, "seed {seed}"));
    }
}

#[test]
fn holder_that_receives_no_verdicts_is_replaced() {
    for seed in seeds(100) {
        let (mut site, old) = Site::settled(seed);
        site.nodes[old].deaf = true;
        site.run(5200, |_| {});
        assert_ne!(site.only_holder(), old, "seed {seed}");
    }
}

#[test]
fn holder_stays_when_the_leader_changes() {
    for seed in seeds(100) {
        let (mut site, first) = Site::settled(seed);
        // The lease is moved first, because the first holder would win a new contest anyway.
        site.nodes[first].fitness = Fitness::Unfit;
        site.run(2000, |_| {});
        site.nodes[first].fitness = Fitness::Ready;
        let holder = site.only_holder();
        site.start_election(1200);
        site.run(8000, |site| assert_eq!(site.only_holder(), holder, "seed {seed}"));
    }
}

#[test]
fn handover_leaves_no_gap_and_needs_a_fitter_node() {
    for seed in seeds(100) {
        let (mut site, old) = Site::settled(seed);
        site.nodes.iter_mut().filter(|node| node.lease.grant.is_none()).for_each(|node| {
            node.fitness = Fitness::Unfit;
        });
        site.run(500, |_| {});
        site.nodes[old].fitness = Fitness::Unfit;
        site.run(5000, |site| assert_eq!(site.only_holder(), old, "seed {seed}"));
        let new = (old + 2) % NODES;
        site.nodes[new].fitness = Fitness::Degraded;
        site.run(2000, |site| assert!(!site.holders().is_empty(), "seed {seed}"));
        assert_eq!(site.only_holder(), new, "seed {seed}");
    }
}
