//! Simulates several nodes with seeded random faults.
//!
//! Every run must satisfy election safety, log matching, leader completeness and state machine
//! safety. No acknowledged command is lost, no command takes effect twice, and client histories are
//! linearizable. When the faults end, all nodes make progress again soon.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;

mod clients;
mod cluster;
mod failover;
mod faults;
mod injected_bugs;
mod invariants;
mod registers;
mod revert_fault;
mod reverts;
mod slow_links;

use clients::Clients;
use cluster::{SimCluster, ms};
use faults::{FaultInjector, FaultKind};

use crate::sim::{SEED_VAR, THREADS_VAR, further_seeds, parse_var, seeds};

/// The simulated time within which the cluster must recover after the faults end.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// The result of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct RunReport {
    /// The violated invariants.
    violations: Vec<String>,
    /// The numbers of faults, messages and operations, by kind.
    counts: BTreeMap<&'static str, u64>,
    /// A hash of the run's network events.
    trace: u64,
    /// The simulated milliseconds, summed over all nodes.
    node_time: u64,
}

impl RunReport {
    fn add(&mut self, other: &Self) {
        for (what, count) in &other.counts {
            *self.counts.entry(what).or_default() += count;
        }
        self.node_time += other.node_time;
    }
}

/// The parameters of a run.
#[derive(Clone, Debug)]
struct RunPlan {
    nodes: u64,
    clients: u64,
    fault_duration: Duration,
    /// Restricts the faults to these kinds and this range of intervals.
    only: Option<(Vec<FaultKind>, (u64, u64))>,
}

impl RunPlan {
    fn random(random: &mut ChaCha12Rng) -> Self {
        let nodes = [2, 3, 3, 3, 3, 4, 5, 5][random.random_range(0..8)];
        let clients = random.random_range(2..6);
        Self { nodes, clients, fault_duration: ms(random.random_range(4000..16000)), only: None }
    }
}

fn run(seed: u64) -> RunReport {
    let mut random = ChaCha12Rng::seed_from_u64(seed);
    let plan = RunPlan::random(&mut random);
    run_plan(random.random(), &plan)
}

fn run_plan(seed: u64, plan: &RunPlan) -> RunReport {
    let mut cluster = SimCluster::new(seed, plan.nodes);
    let mut clients = Clients::new(plan.clients, &mut cluster);
    let mut faults = match &plan.only {
        Some((kinds, every)) => FaultInjector::with_kinds(&mut cluster, kinds, *every),
        None => FaultInjector::new(&mut cluster),
    };
    while cluster.world.now() < plan.fault_duration && cluster.checks.violations().is_empty() {
        cluster.step();
        clients.step(&cluster, false);
        faults.step(&mut cluster);
    }
    faults.end(&mut cluster);
    recover(&mut cluster, &mut clients);
    evaluate(&cluster, &clients)
}

/// Runs until all clients have finished and all replicas agree.
fn recover(cluster: &mut SimCluster, clients: &mut Clients) {
    let end = cluster.world.now() + RECOVERY_TIMEOUT;
    let busy = cluster.world.now() + ms(2000);
    let mut differs = None;
    while cluster.checks.violations().is_empty() {
        let now = cluster.world.now();
        if now >= end {
            let what = differs.unwrap_or_else(|| "a client has no answer".into());
            let text = format!("not well {RECOVERY_TIMEOUT:?} after the last fault: {what}");
            return cluster.checks.report_violation(format!("{text}\n{}", cluster.describe()));
        }
        cluster.step();
        clients.step(cluster, now >= busy);
        if now >= busy && clients.is_idle() && now.as_millis().is_multiple_of(50) {
            differs = cluster.find_difference();
            if differs.is_none() {
                return;
            }
        }
    }
}

fn evaluate(cluster: &SimCluster, clients: &Clients) -> RunReport {
    let mut violations = cluster.checks.violations();
    for node in cluster.nodes() {
        if let Some((_, running)) = cluster.running(node) {
            cluster.checks.check_log_matching(node, &running.group, u64::MAX);
        }
    }
    if violations.is_empty() {
        violations = cluster.checks.violations();
        violations.extend(clients.history.check().err().map(|anomaly| anomaly.to_string()));
        for effects in cluster.effects() {
            let anomalies = clients.deliveries.check(effects);
            if !anomalies.is_empty() {
                violations.push(format!("writes: {anomalies:?}"));
                break;
            }
        }
    }
    let mut counts = cluster.counts.clone();
    counts.extend(cluster.world.fabric().counts());
    counts.extend(clients.done.iter().map(|(what, count)| (*what, *count)));
    let (elections, installed) = cluster.checks.counts();
    counts.extend([("leader elected", elections), ("copy of the state installed", installed)]);
    let node_time = cluster.world.now().as_millis() as u64 * cluster.nodes().len() as u64;
    RunReport { violations, counts, trace: cluster.world.fabric().trace(), node_time }
}

/// The number of failing seeds after which a test stops.
const MAX_FAILED_SEEDS: usize = 5;

/// Runs the seeds on several threads and prints statistics. A failure includes the command that
/// reproduces it.
fn run_seeds(seeds: impl Iterator<Item = u64> + Send, threads: usize) {
    let (seeds, outcome) = (Mutex::new(seeds), Mutex::new((RunReport::default(), 0, Vec::new())));
    let work = || {
        while outcome.lock().2.len() < MAX_FAILED_SEEDS
            && let Some(seed) = { seeds.lock().next() }
        {
            let report = run(seed);
            let (sum, count, violations) = &mut *outcome.lock();
            if !report.violations.is_empty() {
                let what = report.violations.join("\n");
                let again =
                    format!("{SEED_VAR}={seed} cargo nextest run -p posthouse-cluster fixed_seeds");
                violations.push(format!("{what}\nsee it again: {again}"));
            }
            sum.add(&report);
            *count += 1;
        }
    };
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    let (sum, count, violations) = outcome.into_inner();
    println!("{count} seeds, {:.2} node-hours", sum.node_time as f64 / 3_600_000.0);
    for (what, count) in &sum.counts {
        println!("{count:>9}  {what}");
    }
    assert!(violations.is_empty(), "{}", violations.join("\n\n"));
}

#[test]
fn fixed_seeds_of_faults_break_nothing() {
    run_seeds(seeds(12), 1);
}

/// `make sim` runs this test with new seeds.
#[test]
fn further_seeds_of_faults_break_nothing() {
    run_seeds(further_seeds(12..48), parse_var(THREADS_VAR).unwrap_or(1));
}

#[test]
fn same_seed_gives_same_run() {
    for seed in 100..102 {
        assert_eq!(run(seed), run(seed), "seed {seed}");
    }
}
