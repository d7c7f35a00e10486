//! The schedule of a periodic job.

use std::{future::pending, sync::Arc, time::Duration};

use posthouse_cluster::{Backoff, Environment, env::Clock, supervisor};
use posthouse_directory::{Directory, DirectoryUpdate};
use tokio::sync::broadcast::Receiver;
use tokio_util::sync::CancellationToken;

use crate::{Leadership, wait_for_event};

/// A periodic job.
///
/// The caller performs the work in a loop over [`Job::next_run`]. The job does not take the work as
/// an async closure, because the compiler cannot prove that such a closure is `Send` if it borrows.
///
/// Dropping the future that contains the loop interrupts a run in progress. A job whose runs should
/// complete uses [`Job::stop_between_runs`] instead.
pub struct Job {
    clock: Arc<dyn Clock>,
    interval: Duration,
    /// The delay before the next run, or `None` if the run is due now.
    delay: Option<Duration>,
    /// The number of consecutive runs that have failed.
    failures: u32,
    last_run_failed: bool,
    /// Whether a run has begun whose result is yet to be recorded.
    has_result: bool,
    wakeup: Option<Wakeup>,
    runs_on_this_node: Box<dyn Fn() -> bool + Send + Sync>,
    stop: CancellationToken,
}

impl Job {
    /// Creates a job that waits for `interval` before each run, including the first. The interval
    /// is measured from the end of the previous run.
    pub fn every(interval: Duration, env: &Environment) -> Self {
        Self {
            clock: env.clock.clone(),
            interval,
            delay: Some(interval),
            failures: 0,
            last_run_failed: false,
            has_result: false,
            wakeup: None,
            runs_on_this_node: Box::new(|| true),
            stop: CancellationToken::new(),
        }
    }

    /// Starts the first run after `delay`.
    pub fn start_after(self, delay: Duration) -> Self {
        Self { delay: Some(delay), ..self }
    }

    /// Starts the first run without a delay.
    pub fn start_immediately(self) -> Self {
        Self { delay: None, ..self }
    }

    /// Starts a run early when a relevant update arrives or updates were missed. An update that
    /// arrives during a run starts another run.
    pub fn wake_on(
        self,
        updates: Receiver<DirectoryUpdate>,
        is_relevant: fn(&DirectoryUpdate) -> bool,
    ) -> Self {
        Self { wakeup: Some(Wakeup { updates, is_relevant }), ..self }
    }

    /// Skips each run that is due while this node, whose id is `node`, does not hold `leadership`.
    pub fn only_on_leader(self, leadership: Leadership, directory: &Directory, node: u64) -> Self {
        let directory = directory.clone();
        Self { runs_on_this_node: Box::new(move || leadership.is_held(&directory, node)), ..self }
    }

    /// Ends the job when `stop` is cancelled. A run in progress completes first.
    pub fn stop_between_runs(self, stop: CancellationToken) -> Self {
        Self { stop, ..self }
    }

    /// Records the result of the previous run, which has succeeded unless it called
    /// [`crate::fail_run`], and waits until a run is due on this node. Returns false if the job is
    /// stopped first.
    pub async fn next_run(&mut self) -> bool {
        if std::mem::take(&mut self.has_result) {
            supervisor::finish_run();
        }
        if !std::mem::take(&mut self.last_run_failed) {
            self.failures = 0;
        }
        loop {
            if let Some(delay) = self.delay.replace(self.interval) {
                tokio::select! {
                    () = self.stop.cancelled() => return false,
                    () = self.clock.sleep(delay) => {}
                    () = wait_for_update(self.wakeup.as_mut()) => {}
                }
            }
            if (self.runs_on_this_node)() {
                self.has_result = true;
                return true;
            }
            supervisor::stand_by();
        }
    }

    /// Declares that the current run found no work due, so that it does not replace the result of
    /// the last run that did work.
    pub fn keep_last_result(&mut self) {
        self.has_result = false;
    }

    /// Declares that the current run is left to another node.
    pub fn stand_by(&mut self) {
        self.has_result = false;
        supervisor::stand_by();
    }

    /// Lets `backoff` determine the delay after the current, failed run, in place of the interval.
    pub fn back_off(&mut self, backoff: Backoff) {
        self.delay = Some(backoff.delay(self.failures));
        self.failures = self.failures.saturating_add(1);
        self.last_run_failed = true;
    }
}

/// The directory updates that start a run early.
struct Wakeup {
    updates: Receiver<DirectoryUpdate>,
    is_relevant: fn(&DirectoryUpdate) -> bool,
}

async fn wait_for_update(wakeup: Option<&mut Wakeup>) {
    let Some(Wakeup { updates, is_relevant }) = wakeup else { return pending().await };
    wait_for_event(updates, *is_relevant).await;
}
