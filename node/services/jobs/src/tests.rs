//! Tests of schedules on a paused clock, and of leadership on a single-node directory.

use std::time::Duration;

use posthouse_cluster::{Backoff, Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{Directory, DirectoryOptions, DirectoryUpdate};
use tokio::{
    sync::broadcast,
    time::{Instant, sleep, timeout},
};
use tokio_util::sync::CancellationToken;

use crate::{Job, Leadership};

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn every_ten_seconds() -> Job {
    Job::every(seconds(10), &Environment::real())
}

/// Runs a job for 39 seconds with work that takes one second. Returns the start time of each run.
async fn start_times(mut job: Job) -> Vec<u64> {
    let (began, mut times) = (Instant::now(), Vec::new());
    let running = async {
        while job.next_run().await {
            times.push(began.elapsed().as_secs());
            sleep(seconds(1)).await;
        }
    };
    assert!(timeout(seconds(39), running).await.is_err(), "the job ended");
    times
}

#[tokio::test(start_paused = true)]
async fn interval_is_measured_from_the_end_of_the_previous_run() {
    assert_eq!(start_times(every_ten_seconds()).await, [10, 21, 32]);
    assert_eq!(start_times(every_ten_seconds().start_after(seconds(3))).await, [3, 14, 25, 36]);
    assert_eq!(start_times(every_ten_seconds().start_immediately()).await, [0, 11, 22, 33]);
}

#[tokio::test(start_paused = true)]
async fn only_relevant_or_missed_updates_start_a_run_early() {
    let (sender, updates) = broadcast::channel(1);
    let job = every_ten_seconds().wake_on(updates, |it| matches!(it, DirectoryUpdate::Moves));
    // The channel closes when this task ends, which must not start a run either.
    tokio::spawn(async move {
        sleep(seconds(2)).await;
        sender.send(DirectoryUpdate::Configuration).unwrap();
        sleep(seconds(2)).await;
        sender.send(DirectoryUpdate::Moves).unwrap();
        sleep(seconds(4)).await;
        sender.send(DirectoryUpdate::Configuration).unwrap();
        sender.send(DirectoryUpdate::Configuration).unwrap();
    });
    assert_eq!(start_times(job).await, [4, 8, 19, 30]);
}

#[tokio::test(start_paused = true)]
async fn stop_ends_the_wait_for_the_next_run() {
    let (stop, began) = (CancellationToken::new(), Instant::now());
    let mut job = every_ten_seconds().stop_between_runs(stop.clone());
    assert!(job.next_run().await);
    stop.cancel();
    assert!(!job.next_run().await);
    assert_eq!(began.elapsed().as_secs(), 10);
}

#[tokio::test(start_paused = true)]
async fn backoff_grows_with_each_failure_and_resets_after_a_success() {
    let (mut job, began) = (every_ten_seconds(), Instant::now());
    for (time, fails) in [(10, true), (11, true), (13, false), (23, true), (24, false), (34, false)]
    {
        assert!(job.next_run().await);
        assert_eq!(began.elapsed().as_secs(), time);
        if fails {
            job.back_off(Backoff::from_secs(1, 8));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_job_is_skipped_on_other_nodes() {
    let (folder, env) = (tempfile::tempdir().unwrap(), Environment::real());
    let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
    let node = Node::open(env.clone(), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.path().join("domain"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    let runs_within = async |limit, leadership, id| {
        let job = Job::every(Duration::from_millis(5), &env);
        timeout(limit, job.only_on_leader(leadership, &directory, id).next_run()).await.is_ok()
    };
    for leadership in [Leadership::Elected, Leadership::WithQuorum, Leadership::WithLease] {
        assert!(runs_within(seconds(30), leadership, 1).await, "{leadership:?}");
    }
    for leadership in [Leadership::Elected, Leadership::WithQuorum] {
        assert!(!runs_within(Duration::from_millis(100), leadership, 2).await, "{leadership:?}");
    }
}
