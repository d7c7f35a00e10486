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
    load::Endpoint,
};
use serde_json::{Value, json};

use crate::{
    PATIENCE,
    probe::{Gaps, Probes},
};

/// The ways in which a store loses its leader.
const WAYS: [&str; 3] = ["leader killed", "host lost without a word", "planned stop"];
/// How long all clients must be served without interruption before a node is taken down, and again
/// before the failover counts as complete.
const CALM: Duration = Duration::from_millis(400);

/// The measurements of each round, in milliseconds.
#[derive(Default, serde::Serialize)]
struct Found {
    accepted: Vec<u128>,
    session: Vec<u128>,
    /// The longest time without an accepted message while the node rejoined.
    back: Vec<u128>,
}

/// Runs `rounds` rounds, alternating between the failure modes whose name contains `wanted`. Prints
/// the results so far after every round, so that an interrupted run loses nothing.
pub(crate) fn failover(rounds: &str, wanted: &str) -> Result<Value> {
    let rounds: usize = rounds.parse()?;
    let ways: Vec<_> = WAYS.into_iter().filter(|way| way.contains(wanted)).collect();
    ensure!(!ways.is_empty(), "{wanted}: there are {}", WAYS.join(", "));
    let told = told_to_end()?;
    let mut options = ClusterOptions::nodes(3);
    options.namespaces = true;
    let mut cluster = TestCluster::with(options)?;
    let mut found: BTreeMap<&str, Found> = BTreeMap::new();
    let begin = Instant::now();
    for round in 0..rounds {
        for way in ways.iter().copied() {
            let measured = one(&mut cluster, way, round);
            if told.load(Ordering::Relaxed) {
                return Ok(json!(found));
            }
            let (gone, back) =
                measured.with_context(|| format!("{way}, round {round}\n{}", cluster.logs()))?;
            let entry = found.entry(way).or_default();
            entry.accepted.push(gone.accepted.as_millis());
            entry.session.push(gone.session.as_millis());
            entry.back.push(back.accepted.as_millis());
            let seconds = begin.elapsed().as_secs();
            eprintln!("{seconds:4} s, round {}, {way}: {gone:.0?}, back: {back:.0?}", round + 1);
            println!("{}", json!(found));
        }
    }
    Ok(json!(found))
}

/// Returns a flag that the first SIGINT or SIGTERM sets. The current round is then the last, and no
/// node is left running.
fn told_to_end() -> Result<Arc<AtomicBool>> {
    use tokio::signal::unix::{SignalKind, signal};
    let told = Arc::new(AtomicBool::new(false));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (mut interrupt, mut terminate) = {
        let _inside = runtime.enter();
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?)
    };
    let set = told.clone();
    std::thread::spawn(move || {
        runtime.block_on(async {
            tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} }
        });
        set.store(true, Ordering::Relaxed);
    });
    Ok(told)
}

/// Runs one failover. Returns the longest gaps at the other nodes from the leader's failure until
/// service is stable again, and from then until the node has rejoined.
fn one(cluster: &mut TestCluster, way: &str, round: usize) -> Result<(Gaps, Gaps)> {
    let leader = leader(cluster)?;
    let others: Vec<_> = (1..=3).filter(|number| *number != leader).collect();
    let mut probes = Probes::default();
    for number in &others {
        for reads in [false, true] {
            let tag = format!("{}-{round}-{number}", way.replace(' ', "-"));
            probes.add(Endpoint::of(cluster, *number)?, reads, tag);
        }
    }
    calm(&probes).context("before")?;
    probes.look();
    match way {
        "leader killed" => cluster.kill(leader)?,
        "planned stop" => cluster.stop(leader)?,
        _ => cluster.hosts.as_ref().context("no hosts")?.lose(leader)?,
    }
    // The clients need time to notice the failure.
    std::thread::sleep(CALM);
    calm(&probes).context("the others are not served")?;
    let gone = probes.look();
    cluster.heal()?;
    if !cluster.node(leader).is_running() {
        cluster.restart(leader)?;
    }
    cluster.wait_until_whole()?;
    Ok((gone, probes.look()))
}

/// Returns the node that reports itself as the leader of store 1. A node's view of other nodes can
/// be a second old.
fn leader(cluster: &TestCluster) -> Result<usize> {
    wait(PATIENCE, || {
        let leads =
            |number: &usize| cluster.leader(*number, 1).is_ok_and(|one| one == Some(*number));
        (1..=cluster.count()).find(leads).context("nobody leads store 1")
    })
}

fn calm(probes: &Probes) -> Result<()> {
    wait(PATIENCE, || {
        ensure!(probes.smooth_for(CALM), "the clients are interrupted");
        Ok(())
    })
}
