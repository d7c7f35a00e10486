//! Tests that a process that is killed at any moment neither loses an acknowledged write nor
//! duplicates one.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use cpu_time::ProcessTime;
use posthouse_cluster::failpoint;
use posthouse_store::{FAIL_POINTS, Request, Response};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;

use crate::common;
use crate::common::{
    disk,
    model::{Model, VerifiedMessages},
    open,
    writer::{self, FILL, NEXT, PENDING},
};

/// The number of times that the child is killed at a random moment.
const ROUNDS: u32 = 200;
/// The number of items in the store whose opening time is measured.
const ITEMS: u64 = 100_000;
/// The number of rounds between two comparisons with the model.
const ROUNDS_PER_CHECK: u32 = 20;

#[test]
fn nothing_acknowledged_is_lost_or_doubled_when_the_process_is_killed() {
    writer::run_if_child();
    let folder = tempfile::tempdir().unwrap();
    let mut model = Model::default();
    let mut verified = VerifiedMessages::default();
    let started = Instant::now();
    let mut random = ChaCha12Rng::seed_from_u64(0);
    for round in 1..=ROUNDS {
        let lifetime = Duration::from_millis(random.random_range(0..60));
        run_child(folder.path(), &mut model, None, lifetime);
        if round % ROUNDS_PER_CHECK == 0 {
            check(folder.path(), &model, &mut verified);
        }
    }
    println!(
        "{ROUNDS} kills, {} operations acknowledged, {} ms",
        model.acknowledged.len(),
        started.elapsed().as_millis()
    );
    assert!(model.acknowledged.len() > ROUNDS as usize, "the writers hardly came to write");
}

#[test]
fn nothing_acknowledged_is_lost_or_doubled_at_any_fail_point() {
    writer::run_if_child();
    let folder = tempfile::tempdir().unwrap();
    let mut model = Model::default();
    let mut verified = VerifiedMessages::default();
    run_child(folder.path(), &mut model, None, Duration::from_millis(50));
    for point in failpoint::POINTS.iter().chain(FAIL_POINTS) {
        for hit in [1, 7] {
            // Checkpoints are rare, so their fail points trigger on the first hit.
            let hit = if point.contains("checkpoint") || point.contains("purge") { 1 } else { hit };
            let lifetime = Duration::from_secs(120);
            let armed = Some(format!("{point}:{hit}"));
            let triggered = run_child(folder.path(), &mut model, armed, lifetime);
            assert!(triggered, "{point} was never reached");
        }
        check(folder.path(), &model, &mut verified);
    }
}

#[test]
fn a_killed_store_with_100_000_items_opens_with_little_cpu_time() {
    writer::run_if_child();
    let folder = tempfile::tempdir().unwrap();
    let filled = Instant::now();
    let variables = [(FILL, ITEMS.to_string())];
    let (mut child, lines) = writer::spawn(folder.path(), &variables);
    lines.until_ready();
    child.kill().unwrap();
    child.wait().unwrap();
    let filled = filled.elapsed();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let started = ProcessTime::now();
        let (node, store) = open(disk::environment(), folder.path()).await.unwrap();
        let inbox = common::folder(&store, 0, "INBOX").await.unwrap();
        let opened = started.elapsed();
        assert_eq!(u64::from(inbox.exists), ITEMS, "filling did not come to its end");
        let started = Instant::now();
        let uids = Request::Uids { mailbox: common::mailbox(0), folder: inbox.id };
        let response = store.request(uids).await.unwrap();
        assert!(matches!(response, Response::Uids { uids, .. } if uids.count() == ITEMS));
        println!(
            "{ITEMS} items: filled in {filled:?}, open in {opened:?} of CPU time, uids in {:?}",
            started.elapsed()
        );
        // The limit allows for an unoptimised build. `make bench` measures the time of a restart.
        assert!(opened < Duration::from_secs(10), "{opened:?}");
        node.shutdown().await.unwrap();
    });
}

/// Runs a child until it is killed after `lifetime` or aborts at the fail point. Returns whether it
/// aborted.
fn run_child(folder: &Path, model: &mut Model, point: Option<String>, lifetime: Duration) -> bool {
    let mut variables =
        vec![(PENDING, model.pending_text()), (NEXT, model.next.max(1).to_string())];
    let armed = point.is_some();
    variables.extend(point.map(|point| (failpoint::ENV_VAR, point)));
    let (mut child, lines) = writer::spawn(folder, &variables);
    if !armed {
        model.record(lines.until_ready());
    }
    let deadline = Instant::now() + lifetime;
    let mut ended = None;
    while ended.is_none() && Instant::now() < deadline {
        ended = child.try_wait().unwrap();
        std::thread::sleep(Duration::from_millis(1));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    model.record(lines.read_to_end());
    if let Some(status) = ended {
        use std::os::unix::process::ExitStatusExt;
        let aborted = status.signal() == Some(6);
        assert!(armed && aborted, "the child ended by itself ({status}): {}", lines.stderr());
    }
    ended.is_some()
}

fn check(folder: &Path, model: &Model, verified: &mut VerifiedMessages) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let (node, store) = open(disk::environment(), folder).await.unwrap();
        model.check(&store, verified).await.unwrap();
        let scrub = store.scrub(None).await.unwrap();
        assert_eq!((scrub.damaged, scrub.missing), (vec![], vec![]));
        node.shutdown().await.unwrap();
    });
}
