//! Runs named background jobs, records their results and restarts them after a panic.
//!
//! The functions of this module act on the job that calls them, and do nothing outside a job. A task
//! that a job spawns is not part of that job.

use std::{fmt::Display, panic::AssertUnwindSafe, pin::pin, sync::Arc, time::Duration};

use futures_util::{
    FutureExt,
    future::{Either, select},
};
use parking_lot::Mutex;

use crate::{
    Backoff, Environment, GroupId,
    env::{BoxFuture, Clock, JobFailure, JobStatus},
    failpoint,
};

const RESTART_BACKOFF: Backoff = Backoff::from_secs(1, 300);
/// A job that has run for this long after a restart has recovered from its panic.
const RECOVERY_TIME: Duration = Duration::from_secs(10 * 60);
/// The message of a panic is not recorded, because it may quote mail or secrets.
const PANIC_ERROR: &str = "internal error (panic)";

tokio::task_local! {
    static CURRENT_JOB: Arc<SupervisedJob>;
}

impl Environment {
    /// Returns a future that runs `run(state)` as the job `name` until it returns. After a panic,
    /// `run` is called again with a growing delay.
    pub fn supervise<S, F>(
        &self,
        name: &str,
        state: S,
        run: impl Fn(S) -> F + Send + 'static,
    ) -> BoxFuture<()>
    where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.supervise_boxed(name, Box::new(move || Box::pin(run(state.clone()))))
    }

    /// Spawns a supervised job that belongs to this node's replica of `group`.
    pub fn spawn_group_job<S, F>(
        &self,
        name: &'static str,
        group: GroupId,
        state: S,
        run: impl Fn(S) -> F + Send + 'static,
    ) where
        S: Clone + Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawner.spawn(name, self.supervise(&format!("{name}/{}", group.0), state, run));
    }

    fn supervise_boxed(&self, name: &str, start: StartJob) -> BoxFuture<()> {
        let job = Arc::new(SupervisedJob {
            name: name.to_owned(),
            clock: self.clock.clone(),
            status: self.jobs.register(name),
            error: Mutex::default(),
        });
        // The first attempt is created now, so that it can subscribe to events before it is polled.
        let first = start();
        Box::pin(CURRENT_JOB.scope(job.clone(), job.run(first, start)))
    }
}

/// Marks the current run as failed. The run may continue, and its first error is kept.
pub fn fail_run(error: impl Display) {
    let _ = CURRENT_JOB.try_with(|job| {
        job.error.lock().get_or_insert_with(|| format!("{error:#}"));
    });
}

/// Records the end of a run, which has succeeded unless it called [`fail_run`].
pub fn finish_run() {
    let _ = CURRENT_JOB.try_with(|job| {
        let error = job.error.lock().take();
        job.record_run(error);
    });
}

/// Records that another node is responsible for the job, which ends any failure on this node.
pub fn stand_by() {
    let _ = CURRENT_JOB.try_with(|job| {
        let mut status = job.status.lock();
        status.on_standby = true;
        status.last_run = None;
        status.failure = None;
    });
}

type StartJob = Box<dyn Fn() -> BoxFuture<()> + Send>;

struct SupervisedJob {
    name: String,
    clock: Arc<dyn Clock>,
    status: Arc<Mutex<JobStatus>>,
    /// The first error of the run in progress.
    error: Mutex<Option<String>>,
}

impl SupervisedJob {
    async fn run(self: Arc<Self>, first: BoxFuture<()>, start: StartJob) {
        let mut returned = self.attempt(first).await;
        let mut retries = 0;
        while !returned {
            let delay = RESTART_BACKOFF.delay(retries);
            tracing::error!(target: "error", job = self.name, ?delay,
                "a background job panicked and will be restarted");
            *self.error.lock() = None;
            self.record_run(Some(PANIC_ERROR.to_owned()));
            self.clock.sleep(delay).await;
            self.status.lock().restarts += 1;
            retries += 1;
            let attempt = pin!(self.attempt(start()));
            returned = match select(attempt, self.clock.sleep(RECOVERY_TIME)).await {
                Either::Left((returned, _)) => returned,
                Either::Right(((), attempt)) => {
                    retries = 0;
                    self.clear_panic();
                    attempt.await
                }
            };
        }
    }

    /// Returns false if `work` panicked.
    async fn attempt(&self, work: BoxFuture<()>) -> bool {
        let work = async {
            assert!(!failpoint::is_set(failpoint::JOB_PANIC, &self.name), "fail point");
            work.await;
        };
        AssertUnwindSafe(work).catch_unwind().await.is_ok()
    }

    fn record_run(&self, error: Option<String>) {
        let now = self.clock.monotonic();
        let mut status = self.status.lock();
        let since = status.failure.as_ref().map_or(now, |failure| failure.since);
        let duration = now.saturating_sub(since);
        status.failure = error.map(|error| JobFailure { error, duration, since });
        status.last_run = Some(self.clock.now());
        status.on_standby = false;
    }

    /// A job that works continuously records no run that would replace its panic.
    fn clear_panic(&self) {
        let mut status = self.status.lock();
        if status.failure.take_if(|failure| failure.error == PANIC_ERROR).is_some() {
            status.last_run = None;
        }
    }
}

#[cfg(test)]
mod tests;
