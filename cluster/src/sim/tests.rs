//! Simulates one node with two groups, and crashes it at every step.
//!
//! In every case, each acknowledged command is in the state machine exactly once, no command is
//! duplicated or partial, and the node restarts.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use bytes::Bytes;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;

use super::{CrashKind, FakeSync, SimClock, SimDisk, environment};
use crate::{Group, GroupId, GroupSpec, Node, NodeId, NodeOptions, ProposeError, log::LogOptions};

mod disk_errors;
mod long;
mod machine;

use machine::Journal;

const GROUPS: u64 = 2;
/// The segments are small, so that a short run fills and recycles several.
const LOG: LogOptions = LogOptions { segment_size: 4096, min_free: 0, cache_size: 1024 };
/// A time limit that no run reaches unless it hangs.
const HANG_TIMEOUT: Duration = Duration::from_secs(20);

/// The commands that clients have proposed, and those that were acknowledged.
#[derive(Clone, Default)]
struct ClientState {
    next: u64,
    proposed: BTreeSet<(u64, Vec<u8>)>,
    acknowledged: BTreeSet<(u64, Vec<u8>)>,
}

fn state_dir(group: u64) -> PathBuf {
    PathBuf::from(format!("/state-{group}"))
}

/// Builds a payload in which truncation is detectable.
fn payload(number: u64, len: usize) -> Vec<u8> {
    let mut bytes = number.to_le_bytes().to_vec();
    bytes.extend((0..len).map(|i| (i as u64 ^ number) as u8));
    bytes
}

async fn start(disk: &SimDisk, seed: u64) -> Result<(Node, Vec<Group>), String> {
    start_with(disk, seed, LOG).await
}

async fn start_with(
    disk: &SimDisk,
    seed: u64,
    log: LogOptions,
) -> Result<(Node, Vec<Group>), String> {
    let env = environment(seed, disk, &SimClock::default());
    let options = NodeOptions::standalone(NodeId(1), "/log");
    let node = Node::open_with(env, options, log).await.map_err(|error| error.to_string())?;
    let mut groups = Vec::new();
    for id in 0..GROUPS {
        let machine = Journal::open(disk, &state_dir(id)).map_err(|error| error.to_string())?;
        let spec = GroupSpec { id: GroupId(id), name: format!("group {id}"), bootstrap: true };
        let group = node.start_group(spec, Box::new(machine)).await;
        groups.push(group.map_err(|error| error.to_string())?);
    }
    Ok((node, groups))
}

/// Proposes `count` commands concurrently.
async fn propose(
    client: &mut ClientState,
    groups: &[Group],
    random: &mut ChaCha12Rng,
    count: u64,
) -> Result<(), ProposeError> {
    let mut pending = Vec::new();
    for _ in 0..count {
        let (number, id) = (client.next, random.random_range(0..GROUPS));
        client.next += 1;
        let bytes = payload(number, random.random_range(0..300));
        client.proposed.insert((id, bytes.clone()));
        let group = &groups[id as usize];
        pending.push(async move { (id, group.propose(Bytes::from(bytes)).await) });
    }
    let mut outcome = Ok(());
    for (id, response) in futures_util::future::join_all(pending).await {
        match response {
            // The state machine responds with the command itself.
            Ok(response) => drop(client.acknowledged.insert((id, response.to_vec()))),
            Err(error) => outcome = Err(error),
        }
    }
    outcome
}

/// Runs a workload, and stops at the first error.
async fn run_workload(
    client: &mut ClientState,
    disk: &SimDisk,
    seed: u64,
    steps: u64,
    random: &mut ChaCha12Rng,
) -> Result<(), String> {
    let (node, groups) = start(disk, seed).await?;
    for step in 0..steps {
        let count = random.random_range(1..5);
        propose(client, &groups, random, count).await.map_err(|error| error.to_string())?;
        if step % 5 == 4 {
            let group = &groups[random.random_range(0..GROUPS) as usize];
            group.checkpoint().await.map_err(|error| error.to_string())?;
        }
        if step % 7 == 6 {
            groups[0].read_barrier().await.map_err(|error| error.to_string())?;
        }
    }
    node.shutdown().await.map_err(|error| error.to_string())
}

/// Runs `task` on its own runtime. Dropping the runtime afterwards ends all other tasks, as a power
/// failure would.
fn in_process<T>(task: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(HANG_TIMEOUT, task).await.expect("it hangs") })
}

/// Restarts the node to bring its state up to date, then checks the invariants.
fn check(client: &ClientState, disk: &SimDisk) -> Result<(), String> {
    in_process(async {
        let (node, _) = start(disk, 0).await.map_err(|error| format!("no start: {error}"))?;
        node.shutdown().await.map_err(|error| format!("no stop: {error}"))
    })?;
    let mut found = BTreeMap::new();
    for id in 0..GROUPS {
        let content =
            Journal::open(disk, &state_dir(id)).map_err(|error| error.to_string())?.content;
        if !content.entries.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(format!("group {id} applied an entry twice or out of order"));
        }
        for (_, bytes) in content.entries {
            *found.entry((id, bytes)).or_insert(0) += 1;
        }
    }
    if let Some((what, count)) = found.iter().find(|(_, count)| **count > 1) {
        return Err(format!("{:?} is there {count} times", what.0));
    }
    if found.keys().any(|what| !client.proposed.contains(what)) {
        return Err("something is there that nobody proposed, or part of it".into());
    }
    match client.acknowledged.iter().find(|what| !found.contains_key(*what)) {
        Some((group, bytes)) => {
            let number = bytes.first_chunk().map_or(0, |bytes| u64::from_le_bytes(*bytes));
            Err(format!("command {number} of group {group} was acknowledged and is lost"))
        }
        None => Ok(()),
    }
}

/// Returns the number of disk operations in a run without faults.
fn count_operations(steps: u64) -> u64 {
    let disk = SimDisk::new(0);
    let mut client = ClientState::default();
    let mut random = ChaCha12Rng::seed_from_u64(0);
    in_process(run_workload(&mut client, &disk, 0, steps, &mut random)).unwrap();
    check(&client, &disk.crash(CrashKind::Power)).unwrap();
    assert!(client.acknowledged.len() as u64 > steps && client.acknowledged == client.proposed);
    disk.operations()
}

/// Runs the fixed workload with a crash at `operation`. The error describes the violated invariant.
fn run_with_crash(
    operation: u64,
    steps: u64,
    how: CrashKind,
    fake_sync: Option<FakeSync>,
) -> Result<(), String> {
    let disk = SimDisk::new(operation);
    if let Some(kind) = fake_sync {
        disk.fake_sync(kind);
    }
    disk.crash_at(operation);
    let mut client = ClientState::default();
    let mut random = ChaCha12Rng::seed_from_u64(0);
    let _ = in_process(run_workload(&mut client, &disk, 0, steps, &mut random));
    let disk = disk.crash(how);
    check(&client, &disk)
}

/// Runs the cases on several threads, because a run spends most of its time waiting for openraft's
/// tick.
fn run_parallel<T: Send + Sync>(cases: Vec<T>, run: impl Fn(&T) + Sync) {
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
                    run(case);
                }
            });
        }
    });
}

#[test]
fn crash_at_any_disk_operation_loses_and_duplicates_nothing() {
    let steps = 20;
    let operations = count_operations(steps);
    assert!(operations > 100, "{operations} operations are no test");
    let powers = (1..=operations).map(|operation| (operation, CrashKind::Power));
    let kills = (1..=operations).step_by(3).map(|operation| (operation, CrashKind::Process));
    run_parallel(powers.chain(kills).collect(), |(operation, how)| {
        if let Err(what) = run_with_crash(*operation, steps, *how, None) {
            panic!("{how:?} crash at operation {operation}: {what}");
        }
    });
}

#[test]
fn disk_that_skips_syncs_is_detected() {
    let steps = 20;
    let operations = count_operations(steps);
    for (kind, min_percent) in [(FakeSync::Data, 50), (FakeSync::Directories, 10)] {
        let tried: Vec<_> = (1..=operations).step_by(4).collect();
        let (lost, count) = (AtomicUsize::new(0), tried.len());
        run_parallel(tried, |operation| {
            let found = run_with_crash(*operation, steps, CrashKind::Power, Some(kind));
            if found.is_err_and(|what| what.contains("is lost") || what.contains("damaged")) {
                lost.fetch_add(1, Ordering::Relaxed);
            }
        });
        let percent = lost.into_inner() * 100 / count;
        assert!(percent >= min_percent, "{kind:?}: only {percent} % of the crashes showed it");
    }
}

/// The number of times that a node is started on one disk.
const RESTARTS: u64 = 6;

/// Starts a node on one disk several times, and crashes it at a random point each time.
fn run_with_restarts(seed: u64) -> Result<(), String> {
    let mut random = ChaCha12Rng::seed_from_u64(seed);
    let mut disk = SimDisk::new(seed);
    let mut client = ClientState::default();
    for incarnation in 0..RESTARTS {
        disk.crash_at(disk.operations() + random.random_range(1..120));
        let steps = random.random_range(1..25);
        let _ = in_process(run_workload(&mut client, &disk, seed, steps, &mut random));
        let how = if random.random() { CrashKind::Power } else { CrashKind::Process };
        disk = disk.crash(how);
        // Not every crash is checked, because the clean shutdown in a check would hide what a
        // second crash exposes.
        if incarnation == RESTARTS - 1 || random.random() {
            check(&client, &disk).map_err(|what| format!("life {incarnation}, {how:?}: {what}"))?;
            disk = disk.crash(CrashKind::Power);
        }
    }
    Ok(())
}

#[test]
fn repeated_random_crashes_lose_and_duplicate_nothing() {
    run_parallel(super::seeds(50).collect(), |seed| {
        if let Err(what) = run_with_restarts(*seed) {
            panic!("{}={seed}: {what}", super::SEED_VAR);
        }
    });
}

#[test]
fn same_seed_gives_same_history() {
    let history = || {
        let disk = SimDisk::new(3);
        let mut client = ClientState::default();
        let mut random = ChaCha12Rng::seed_from_u64(3);
        in_process(run_workload(&mut client, &disk, 3, 12, &mut random)).unwrap();
        (disk.operations(), disk.syncs(), client.acknowledged)
    };
    assert_eq!(history(), history());
}
