//! Measures how long service is interrupted when the leader of a store fails.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::{ClusterOptions, TestCluster, wait},
    load::NodeEndpoint,
};
use serde_json::{Value, json};

use crate::{
    TIMEOUT,
    probe::{Gaps, Probes},
};

/// The ways in which a store loses its leader.
const FAILURE_MODES: [&str; 3] = ["leader killed", "host lost without a word", "planned stop"];
/// How long all clients must be served without interruption before a node is taken down, and again
/// before the failover counts as complete.
const STABLE_PERIOD: Duration = Duration::from_millis(400);

/// The measurements of each round, in milliseconds.
#[derive(Default, serde::Serialize)]
struct FailoverTimes {
    accepted: Vec<u128>,
    session: Vec<u128>,
    /// The longest time without an accepted message while the node rejoined.
    back: Vec<u128>,
}

/// Runs `rounds` rounds, alternating between the failure modes whose name contains `wanted`. Prints
/// the results so far after every round, so that an interrupted run loses nothing.
pub(crate) fn failover(rounds: &str, wanted: &str) -> Result<Value> {
    let rounds: usize = rounds.parse()?;
    let modes: Vec<_> = FAILURE_MODES.into_iter().filter(|mode| mode.contains(wanted)).collect();
    ensure!(!modes.is_empty(), "{wanted}: there are {}", FAILURE_MODES.join(", "));
    let shutdown = shutdown_flag()?;
    let mut options = ClusterOptions::nodes(3);
    options.namespaces = true;
    let mut cluster = TestCluster::with(options)?;
    let mut found: BTreeMap<&str, FailoverTimes> = BTreeMap::new();
    let begin = Instant::now();
    for round in 0..rounds {
        for mode in modes.iter().copied() {
            let measured = measure_round(&mut cluster, mode, round);
            if shutdown.load(Ordering::Relaxed) {
                return Ok(json!(found));
            }
            let (gone, back) =
                measured.with_context(|| format!("{mode}, round {round}\n{}", cluster.logs()))?;
            let entry = found.entry(mode).or_default();
            entry.accepted.push(gone.accepted.as_millis());
            entry.session.push(gone.session.as_millis());
            entry.back.push(back.accepted.as_millis());
            let seconds = begin.elapsed().as_secs();
            eprintln!("{seconds:4} s, round {}, {mode}: {gone:.0?}, back: {back:.0?}", round + 1);
            println!("{}", json!(found));
        }
    }
    Ok(json!(found))
}

/// Returns a flag that the first SIGINT or SIGTERM sets. The current round is then the last, and no
/// node is left running.
fn shutdown_flag() -> Result<Arc<AtomicBool>> {
    use tokio::signal::unix::{SignalKind, signal};
    let shutdown = Arc::new(AtomicBool::new(false));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (mut interrupt, mut terminate) = {
        let _inside = runtime.enter();
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?)
    };
    let set = shutdown.clone();
    std::thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} }
        });
        set.store(true, Ordering::Relaxed);
    });
    Ok(shutdown)
}

/// Runs one failover. Returns the longest gaps at the other nodes from the leader's failure until
/// service is stable again, and from then until the node has rejoined.
fn measure_round(cluster: &mut TestCluster, mode: &str, round: usize) -> Result<(Gaps, Gaps)> {
    let leader = leader(cluster)?;
    let others: Vec<_> = (1..=3).filter(|number| *number != leader).collect();
    let mut probes = Probes::default();
    for number in &others {
        for reads in [false, true] {
            let tag = format!("{}-{round}-{number}", mode.replace(' ', "-"));
            probes.add(NodeEndpoint::for_node(cluster, *number)?, reads, tag);
        }
    }
    wait_until_stable(&probes).context("before")?;
    probes.take_gaps();
    match mode {
        "leader killed" => cluster.kill(leader)?,
        "planned stop" => cluster.stop(leader)?,
        _ => cluster.hosts.as_ref().context("no hosts")?.isolate(leader)?,
    }
    // The clients need time to notice the failure.
    std::thread::sleep(STABLE_PERIOD);
    wait_until_stable(&probes).context("the others are not served")?;
    let gone = probes.take_gaps();
    cluster.heal()?;
    if !cluster.node(leader).is_running() {
        cluster.restart(leader)?;
    }
    cluster.wait_until_healthy()?;
    Ok((gone, probes.take_gaps()))
}

/// Returns the node that reports itself as the leader of store 1. A node's view of other nodes can
/// be a second old.
fn leader(cluster: &TestCluster) -> Result<usize> {
    wait(TIMEOUT, || {
        let leads = |number: &usize| {
            cluster.leader(*number, 1).is_ok_and(|reported| reported == Some(*number))
        };
        (1..=cluster.count()).find(leads).context("nobody leads store 1")
    })
}

fn wait_until_stable(probes: &Probes) -> Result<()> {
    wait(TIMEOUT, || {
        ensure!(probes.is_stable_for(STABLE_PERIOD), "the clients are interrupted");
        Ok(())
    })
}
