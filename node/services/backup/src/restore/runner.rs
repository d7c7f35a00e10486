//! Runs restore jobs on the leader of the domain group, a few at a time.

use std::{collections::HashSet, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use posthouse_cluster::Backoff;
use posthouse_directory::{Actor, DirectoryUpdate};
use posthouse_jobs::{Leadership, wait_for_event};
use tokio::sync::Mutex;
use uuid::Uuid;

use super::{
    RestoreError, RestoreReport, RestoreService,
    execution::JobExecution,
    jobs::{self, JobRecord, RestoreJob},
};
use crate::BackupError;

/// Several jobs run concurrently, so that restoring one message need not wait for a whole domain.
const MAX_CONCURRENT_JOBS: usize = 4;
/// The interval between leadership checks, and the initial retry delay.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delays for a job that keeps failing.
const BACKOFF: Backoff =
    Backoff::Exponential { initial: POLL_INTERVAL, max: Duration::from_secs(16) };

pub(super) struct RestoreRunner {
    pub(super) restores: RestoreService,
    node: u64,
    /// Striped per-mailbox locks. Two concurrent jobs on one mailbox would each restore the missing
    /// items.
    mailbox_locks: [Mutex<()>; 64],
}

/// Runs restore jobs whenever this node is the leader, until the future is dropped.
pub async fn run(restores: RestoreService, node: u64) {
    let mut updates = restores.directory.updates();
    let mailbox_locks = std::array::from_fn(|_| Mutex::new(()));
    let runner = &RestoreRunner { restores, node, mailbox_locks };
    let (jobs, clock) = (runner.restores.jobs(), &runner.restores.directory.environment().clock);
    let (mut busy, mut working) = (HashSet::new(), FuturesUnordered::new());
    loop {
        let mut pending = if runner.is_leader() { jobs.all() } else { Vec::new() };
        pending.retain(|job| jobs.is_active(job.id) && !busy.contains(&job.id));
        pending.sort_by_key(|job| job.asked);
        for job in pending.into_iter().take(MAX_CONCURRENT_JOBS - busy.len()) {
            busy.insert(job.id);
            working.push(async move {
                posthouse_store::Actor::server("restore").scope(runner.run_job(&job)).await;
                job.id
            });
        }
        tokio::select! {
            Some(id) = working.next() => drop(busy.remove(&id)),
            () = clock.sleep(POLL_INTERVAL) => {}
            () = wait_for_event(&mut updates, is_job_change) => {}
        }
    }
}

fn is_job_change(update: &DirectoryUpdate) -> bool {
    matches!(update, DirectoryUpdate::Ephemeral(space) if *space == jobs::SPACE)
}

impl RestoreRunner {
    fn is_leader(&self) -> bool {
        Leadership::WithQuorum.is_held(&self.restores.directory, self.node)
    }

    pub(super) fn check_active(&self, job: Uuid) -> Result<(), RestoreError> {
        let jobs = self.restores.jobs();
        let is_active = self.is_leader() && jobs.is_active(job) && jobs.has(job, JobRecord::Job);
        if is_active { Ok(()) } else { Err(RestoreError::Aborted) }
    }

    pub(super) fn mailbox_lock(&self, mailbox: Uuid) -> Option<&Mutex<()>> {
        self.mailbox_locks.get((mailbox.as_u128() % self.mailbox_locks.len() as u128) as usize)
    }

    /// Runs the preview or the restore of a job. Returns when it has finished or this node is not
    /// responsible for it any more.
    async fn run_job(&self, job: &RestoreJob) {
        let clock = &self.restores.directory.environment().clock;
        let (mut work, mut retries) = (JobExecution::new(self, job), 0);
        while self.check_active(job.id).is_ok() {
            let error = match self.attempt(job, &mut work).await {
                Ok(()) | Err(RestoreError::Aborted) => return,
                Err(
                    RestoreError::Transient(error)
                    | RestoreError::Folder(error)
                    | RestoreError::Mailbox(error),
                ) => error,
            };
            tracing::warn!(target: "warning", error, "a restore does not get on; it is tried again");
            work.report_stall(error).await;
            clock.sleep(BACKOFF.delay(retries)).await;
            retries += 1;
        }
    }

    async fn attempt(
        &self,
        job: &RestoreJob,
        work: &mut JobExecution<'_>,
    ) -> Result<(), RestoreError> {
        let opened = async {
            let repository = self.restores.plans.repository(job.order.plan)?;
            let point = repository.point(job.order.point).await?;
            Ok::<_, BackupError>((repository, point))
        };
        let report = match opened.await {
            Ok((repository, point)) => {
                let report = work.run(&repository, &point).await?;
                // The next backup repairs the damage. A read-only target must not fail the restore.
                let _ = repository.report_damage().await;
                report
            }
            Err(error @ (BackupError::Target(_) | BackupError::Unavailable(_))) => {
                return Err(error.into());
            }
            Err(error) => RestoreReport { error: Some(error.to_string()), ..work.report() },
        };
        let jobs = self.restores.jobs();
        if work.is_preview && report.error.is_none() {
            return Ok(jobs.put_once(job.id, JobRecord::Preview, &report).await?);
        }
        let (what, counts) = (job.describe(), report.counts);
        let problems = report.problems.len() as u64 + report.more_problems;
        let text = match &report.error {
            Some(error) => format!("could not restore {what}: {error}"),
            None => format!(
                "restored {what}: {} added, {} changed, {} put into the bin, {problems} problems",
                counts.added, counts.changed, counts.removed
            ),
        };
        let by: Actor = jobs.get(job.id, JobRecord::Started).unwrap_or_else(jobs::system_actor);
        Ok(jobs.put_audited(job.id, JobRecord::End, &report, (by, text)).await?)
    }
}
