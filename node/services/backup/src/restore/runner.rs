//! Runs restore jobs on the leader of the domain group, a few at a time.

use std::{collections::HashSet, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use posthouse_cluster::NodeId;
use posthouse_directory::{Actor, Update};
use tokio::sync::{
    Mutex,
    broadcast::{Receiver, error::RecvError},
};
use uuid::Uuid;

use super::{
    Halt, Report, Restores,
    jobs::{self, Job, Part},
    work::Work,
};
use crate::BackupError;

/// Several jobs run concurrently, so that restoring one message need not wait for a whole domain.
const AT_ONCE: usize = 4;
/// The interval between leadership checks, and the initial retry delay.
const PAUSE: Duration = Duration::from_secs(1);
/// The limit of the exponential backoff for a job that keeps failing.
const LONGEST: Duration = Duration::from_secs(16);

pub(super) struct Runner {
    pub(super) restores: Restores,
    node: NodeId,
    /// Striped per-mailbox locks. Two concurrent jobs on one mailbox would each restore the missing
    /// items.
    turns: [Mutex<()>; 64],
}

/// Runs restore jobs whenever this node is the leader, until the future is dropped.
pub async fn run(restores: Restores, node: u64) {
    let mut updates = restores.directory.updates();
    let turns = std::array::from_fn(|_| Mutex::new(()));
    let runner = &Runner { restores, node: NodeId(node), turns };
    let (jobs, clock) = (runner.restores.jobs(), &runner.restores.directory.environment().clock);
    let (mut busy, mut working) = (HashSet::new(), FuturesUnordered::new());
    loop {
        let mut open = if runner.leads() { jobs.all() } else { Vec::new() };
        open.retain(|job| jobs.is_open(job.id) && !busy.contains(&job.id));
        open.sort_by_key(|job| job.asked);
        for job in open.into_iter().take(AT_ONCE - busy.len()) {
            busy.insert(job.id);
            working.push(async move {
                posthouse_store::Actor::server("restore").does(runner.attend(&job)).await;
                job.id
            });
        }
        tokio::select! {
            Some(id) = working.next() => drop(busy.remove(&id)),
            () = clock.sleep(PAUSE) => {}
            () = news(&mut updates) => {}
        }
    }
}

async fn news(updates: &mut Receiver<Update>) {
    loop {
        match updates.recv().await {
            Ok(Update::Ephemeral(space)) if space == jobs::SPACE => return,
            Err(RecvError::Lagged(_)) => return,
            Ok(_) => {}
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}

impl Runner {
    fn leads(&self) -> bool {
        let directory = &self.restores.directory;
        directory.leader() == Some(self.node) && directory.has_quorum()
    }

    pub(super) fn goes_on(&self, job: Uuid) -> Result<(), Halt> {
        let jobs = self.restores.jobs();
        let goes_on = self.leads() && jobs.is_open(job) && jobs.has(job, Part::Job);
        if goes_on { Ok(()) } else { Err(Halt::Leave) }
    }

    pub(super) fn turn(&self, mailbox: Uuid) -> Option<&Mutex<()>> {
        self.turns.get((mailbox.as_u128() % self.turns.len() as u128) as usize)
    }

    /// Runs the preview or the restore of a job. Returns when it has finished or this node is not
    /// responsible for it any more.
    async fn attend(&self, job: &Job) {
        let clock = &self.restores.directory.environment().clock;
        let (mut work, mut pause) = (Work::new(self, job), PAUSE);
        while self.goes_on(job.id).is_ok() {
            let error = match self.attempt(job, &mut work).await {
                Ok(()) | Err(Halt::Leave) => return,
                Err(Halt::Later(error) | Halt::Folder(error) | Halt::Mailbox(error)) => error,
            };
            tracing::warn!(target: "warning", error, "a restore does not get on; it is tried again");
            work.wait(error).await;
            clock.sleep(pause).await;
            pause = LONGEST.min(pause * 2);
        }
    }

    async fn attempt(&self, job: &Job, work: &mut Work<'_>) -> Result<(), Halt> {
        let opened = async {
            let repository = self.restores.plans.repository(job.order.plan)?;
            let point = repository.point(job.order.point).await?;
            Ok::<_, BackupError>((repository, point))
        };
        let report = match opened.await {
            Ok((repository, point)) => {
                let report = work.all(&repository, &point).await?;
                // The next backup repairs the damage. A read-only target must not fail the restore.
                let _ = repository.report_damage().await;
                report
            }
            Err(error @ (BackupError::Place(_) | BackupError::Unavailable(_))) => {
                return Err(error.into());
            }
            Err(error) => Report { error: Some(error.to_string()), ..work.report() },
        };
        let jobs = self.restores.jobs();
        if work.is_preview && report.error.is_none() {
            return Ok(jobs.put_once(job.id, Part::Preview, &report).await?);
        }
        let (what, counts) = (job.shown(), report.counts);
        let problems = report.problems.len() as u64 + report.more_problems;
        let text = match &report.error {
            Some(error) => format!("could not restore {what}: {error}"),
            None => format!(
                "restored {what}: {} added, {} changed, {} put into the bin, {problems} problems",
                counts.added, counts.changed, counts.removed
            ),
        };
        let by: Actor = jobs.get(job.id, Part::Started).unwrap_or_else(jobs::system);
        Ok(jobs.put_audited(job.id, Part::End, &report, (by, text)).await?)
    }
}
