//! Runs restore jobs on the leader of the domain group, a few at a time.

use std::{collections::HashSet, path::PathBuf, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use posthouse_cluster::Backoff;
use posthouse_directory::{Actor, DirectoryUpdate};
use posthouse_jobs::wait_for_event;

use super::{
    RestoreError, RestoreReport, RestoreService,
    execution::JobExecution,
    jobs::{self, JobRecord, RestoreJob},
    worker::RestoreWorker,
};
use crate::BackupError;

/// The maximum number of jobs that run concurrently. It is above one so that the restore of one
/// message need not wait for that of a whole domain.
const MAX_CONCURRENT_JOBS: usize = 4;
/// The interval between leadership checks, and the initial retry delay.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delays for a job that keeps failing.
const BACKOFF: Backoff =
    Backoff::Exponential { initial: POLL_INTERVAL, max: Duration::from_secs(16) };

/// Runs restore jobs whenever this node is the leader, until the future is dropped. `scratch` is a
/// private folder for temporary files, which is cleared here in case of an earlier crash.
pub async fn run(restores: RestoreService, node: u64, scratch: PathBuf) {
    let _ = crate::restore_test::remove_dir(&scratch).await;
    let mut updates = restores.directory.updates();
    let worker = &RestoreWorker::new(restores, node, scratch);
    let (jobs, clock) = (worker.restores.jobs(), &worker.restores.directory.environment().clock);
    let (mut busy, mut working) = (HashSet::new(), FuturesUnordered::new());
    loop {
        let mut pending = if worker.is_leader() { jobs.all() } else { Vec::new() };
        pending.retain(|job| jobs.is_active(job.id) && !busy.contains(&job.id));
        pending.sort_by_key(|job| job.asked);
        for job in pending.into_iter().take(MAX_CONCURRENT_JOBS - busy.len()) {
            busy.insert(job.id);
            working.push(async move {
                posthouse_store::Actor::server("restore").scope(worker.run_job(&job)).await;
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

impl RestoreWorker {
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
            tracing::warn!(target: "warning", error, "restore stalled; retrying");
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
                // Any damage that was found is marked in the repository for the next backup to
                // repair. Errors are ignored, because a read-only target must not fail the restore.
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
                "restored {what}: {} added, {} changed, {} moved to recoverable items, \
                 {problems} problems",
                counts.added, counts.changed, counts.removed
            ),
        };
        let by: Actor = jobs.get(job.id, JobRecord::Started).unwrap_or_else(jobs::system_actor);
        Ok(jobs.put_audited(job.id, JobRecord::End, &report, (by, text)).await?)
    }
}
