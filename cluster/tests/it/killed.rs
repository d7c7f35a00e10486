//! Kills a process at every named fail point and at random times, and restarts it.
#![allow(missing_docs, clippy::unwrap_used)]

use std::{
    collections::BTreeSet,
    fs,
    io::Write,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use bytes::Bytes;
use posthouse_cluster::{Node, failpoint, sim::paused_environment};
use tokio::{runtime::Builder, time::Instant};

use crate::common::{content, ledger_path, open, options, start};

/// The environment variable that marks the child process and names its directory.
const CHILD_VAR: &str = "POSTHOUSE_TEST_CHILD";
/// The environment variable that numbers the runs in one directory.
const RUN_VAR: &str = "POSTHOUSE_TEST_LIFE";
const COMMANDS_PER_RUN: u64 = 60;

fn number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(bytes[..8].try_into().unwrap())
}

/// Runs the child's workload and exits if this process is the child. Each test executes itself
/// again as the child that is killed.
fn run_if_child() {
    let Some(dir) = std::env::var_os(CHILD_VAR) else { return };
    let dir = Path::new(&dir);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let mut acknowledged =
            fs::OpenOptions::new().create(true).append(true).open(dir.join("acks")).unwrap();
        let node = open(dir).await;
        let group = start(&node, dir, 0).await;
        let run: u64 = std::env::var(RUN_VAR).unwrap().parse().unwrap();
        let first = run * 1000;
        for i in first..first + COMMANDS_PER_RUN {
            let command = Bytes::from(i.to_le_bytes().repeat(20));
            group.propose(command).await.unwrap();
            acknowledged.write_all(&i.to_le_bytes()).unwrap();
            if i % 10 == 9 {
                group.checkpoint().await.unwrap();
            }
        }
        node.shutdown().await.unwrap();
    });
    std::process::exit(0);
}

fn spawn_child(dir: &Path, run: u64, fail_point: &str) -> std::process::Child {
    Command::new(std::env::current_exe().unwrap())
        .args(["--exact", std::thread::current().name().unwrap(), "--nocapture"])
        .env(CHILD_VAR, dir)
        .env(RUN_VAR, run.to_string())
        .env(failpoint::ENV_VAR, fail_point)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap()
}

/// Restarts the node and checks its contents.
fn check(dir: &Path, what: &str) {
    // The paused clock measures only how long the recovery waits for timers.
    let runtime = Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let began = Instant::now();
        let node = Node::open(paused_environment(), options(dir)).await.unwrap();
        start(&node, dir, 0).await;
        assert!(began.elapsed() < Duration::from_secs(2), "{what}: took {:?}", began.elapsed());
        node.shutdown().await.unwrap();
    });
    let stored: Vec<_> = content(&ledger_path(dir, 0));
    assert!(
        stored.iter().all(|bytes| bytes[..] == bytes[..8].repeat(20)),
        "{what}: half a command"
    );
    let numbers: Vec<_> = stored.iter().map(|bytes| number(bytes)).collect();
    let once: BTreeSet<_> = numbers.iter().copied().collect();
    assert_eq!(once.len(), numbers.len(), "{what}: something is there twice");
    for acknowledged in fs::read(dir.join("acks")).unwrap_or_default().as_chunks::<8>().0 {
        let acknowledged = number(acknowledged);
        assert!(
            once.contains(&acknowledged),
            "{what}: {acknowledged} was acknowledged and is lost"
        );
    }
}

#[test]
fn crash_at_any_fail_point_loses_and_duplicates_nothing() {
    run_if_child();
    for point in failpoint::POINTS {
        let dir = tempfile::tempdir().unwrap();
        for visit in [1, 3] {
            let point = format!("{point}:{visit}");
            let died = spawn_child(dir.path(), visit, &point).wait().unwrap();
            assert_eq!(died.code(), None, "{point} was not met");
            check(dir.path(), &point);
        }
    }
}

#[test]
fn random_kill_loses_and_duplicates_nothing() {
    run_if_child();
    let dir = tempfile::tempdir().unwrap();
    for round in 0..5u64 {
        let mut child = spawn_child(dir.path(), round, "");
        // The kill time varies between rounds, whatever the speed of the machine.
        std::thread::sleep(Duration::from_millis(20 + round * 37 % 150));
        child.kill().unwrap();
        child.wait().unwrap();
        check(dir.path(), &format!("round {round}"));
    }
}
