//! Runs the due jobs of backup plans on the leader of the domain group. A change of leader needs no
//! handover, because the remaining work follows from what the target already holds.

use std::{path::PathBuf, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::{NodeId, Timestamp};

use crate::{
    BackupError, Job, Parts, Plans, Progress, RehearsalReport, Result, RunReport, blocking,
    file::Start,
    plans::{Plan, State},
    rehearsal::{self, Rehearsal},
    run::{self, Order},
    views::note,
};

/// The interval between checks for due jobs and for cancellation. Both checks are served from
/// memory.
const LOOK: Duration = Duration::from_millis(500);
const TOLD: u32 = 6;
/// The name of the scratch directory for restore tests.
const SCRATCH: &str = "rehearsal";

/// Builds the header of a backup that starts at the given time. The function may block.
pub type Starter = Arc<dyn Fn(Timestamp) -> Start + Send + Sync>;

pub struct Runner {
    pub(crate) parts: Parts,
    pub(crate) plans: Plans,
    pub(crate) folder: PathBuf,
    start: Starter,
    /// The pack size and the restore test batch size; see [`run::PACK_SIZE`] and
    /// [`restore_test::BATCH_BYTES`].
    pub(crate) sizes: (usize, u64),
}

impl Runner {
    /// Creates a runner. `folder` is its private working directory, whose contents need not be
    /// durable.
    pub fn new(parts: Parts, plans: Plans, folder: PathBuf, start: Starter) -> Self {
        Self { parts, plans, folder, start, sizes: (run::PACK, rehearsal::SLICE) }
    }

    fn leads(&self) -> bool {
        let directory = &self.parts.directory;
        directory.leader() == Some(NodeId(self.parts.node)) && directory.has_quorum()
    }

    /// Runs until the future is dropped, which is safe at any point.
    pub async fn run(&self) {
        self.clear_folder().await;
        loop {
            self.parts.env.clock.sleep(LOOK).await;
            self.look().await;
        }
    }

    /// Removes the leftovers of restore tests and of deleted plans.
    async fn clear_folder(&self) {
        let plans: Vec<_> = self.plans.all().iter().map(|plan| plan.id.to_string()).collect();
        let Ok(mut all) = tokio::fs::read_dir(&self.folder).await else { return };
        while let Ok(Some(one)) = all.next_entry().await {
            if !plans.iter().any(|id| one.file_name() == id.as_str()) {
                let _ = rehearsal::clear(&one.path()).await;
            }
        }
    }

    /// Runs one job for each plan that has one due, and returns the number of jobs run.
    pub async fn look(&self) -> usize {
        let mut done = 0;
        for plan in self.plans.all() {
            // The plan is reloaded because an earlier job may have taken hours.
            let Ok(plan) = self.plans.plan(plan.id) else { continue };
            let due = || self.plans.due(&plan, &self.plans.state(plan.id)).filter(|_| self.leads());
            // A new leader may not yet have applied the entry that marks the job as done.
            if due().is_none() || self.parts.directory.group().read_barrier().await.is_err() {
                continue;
            }
            let Some(job) = due() else { continue };
            self.perform(&plan, job).await;
            self.clear_folder().await;
            done += 1;
        }
        done
    }

    async fn perform(&self, plan: &Plan, job: Job) {
        let (mut state, began) = (self.plans.state(plan.id), self.parts.env.clock.now());
        state.answered[job as usize] = self.plans.wish(plan.id, job);
        let progress = Mutex::new(Progress { job, began, ..Progress::default() });
        let work = async {
            match job {
                Job::Backup => self.back_up(plan, &mut state, &progress).await,
                Job::Rehearsal => self.rehearse(plan, &mut state, &progress).await,
            }
        };
        let is_over = tokio::select! {
            is_over = work => is_over,
            () = self.watch(plan, &progress) => false,
        };
        if is_over && let Err(error) = self.plans.note_state(plan.id, &state).await {
            tracing::warn!(target: "warning", plan = plan.name, %error, "what came of a backup cannot be noted");
            // Without a delay, the job would be repeated immediately.
            self.parts.env.clock.sleep(LOOK * 20).await;
        }
    }

    /// Publishes a job's progress. Returns when this node loses the leadership, or the plan is
    /// paused, removed or given another target.
    async fn watch(&self, plan: &Plan, progress: &Mutex<Progress>) {
        for look in 0u32.. {
            self.parts.env.clock.sleep(LOOK).await;
            let is_same = |now: Plan| now.location == plan.location && (plan.paused || !now.paused);
            if !self.leads() || !self.plans.plan(plan.id).is_ok_and(is_same) {
                return;
            }
            if look % TOLD == 0 {
                let now = progress.lock().clone();
                let _ = self.plans.note_progress(plan.id, &now).await;
            }
        }
    }

    /// Runs a backup and updates `state`. Returns false if another node has taken over the run.
    async fn back_up(&self, plan: &Plan, state: &mut State, progress: &Mutex<Progress>) -> bool {
        let began = progress.lock().began;
        let mut report = RunReport { began, ..RunReport::default() };
        let done = self.make_point(plan, state, progress, &mut report).await;
        report.ended = self.parts.env.clock.now();
        state.foreign = done == Err(BackupError::NotOurs);
        match done {
            Ok(has_thinned) => {
                tracing::info!(target: "operation", plan = plan.name, ?report, "a backup was made");
                state.thinned = if has_thinned { began } else { state.thinned };
            }
            Err(BackupError::Overtaken) if !self.leads() => return false,
            Err(error) => {
                tracing::error!(target: "error", plan = plan.name, %error, "a backup has failed");
                report.error = Some(error.to_string().chars().take(1000).collect());
            }
        }
        if let Some(point) = &report.point {
            state.last_point = Some((point.id, plan.placed));
            state.last_good =
                Some(point.clone()).filter(|one| one.complete).or(state.last_good.take());
        }
        state.last = Some(report);
        true
    }

    async fn make_point(
        &self,
        plan: &Plan,
        state: &State,
        progress: &Mutex<Progress>,
        report: &mut RunReport,
    ) -> Result<bool> {
        let (start, began) = (self.start.clone(), report.began);
        let order = Order {
            parts: &self.parts,
            plan: plan.id,
            start: blocking(move || Ok(start(began))).await?,
            wrapped: &plan.wrapped,
            folder: &self.folder.join(plan.id.to_string()),
            retention: plan.retention,
            zone: &self.plans.zone,
            last_point: state.last_point_of(plan),
            may_thin: state.may_thin(began),
            pack: self.sizes.0,
            progress,
        };
        let repository = self.plans.repository(plan.id)?;
        repository.forget_packs();
        run::run(&repository, &order, report).await
    }

    async fn rehearse(&self, plan: &Plan, state: &mut State, progress: &Mutex<Progress>) -> bool {
        let mut report = RehearsalReport { began: progress.lock().began, ..Default::default() };
        let done = self.try_newest(plan, progress, &mut report).await;
        report.ended = self.parts.env.clock.now();
        // The newest restore point was unreadable, and an older one was tested instead.
        let tried = report.point.as_ref().map(|point| point.id);
        if let Some(last) = state.last_point_of(plan)
            && tried.is_some_and(|tried| tried < last)
        {
            note(&mut report.damaged, &format!("points/{last}-*"));
        }
        report.error = done.err().map(|error| error.to_string().chars().take(1000).collect());
        report.passed =
            report.error.is_none() && report.damaged.is_empty() && report.differences.is_empty();
        match report.passed {
            true => {
                tracing::info!(target: "operation", plan = plan.name, ?report, "a backup was rehearsed")
            }
            false => {
                tracing::error!(target: "error", plan = plan.name, ?report, "a rehearsal has failed")
            }
        }
        state.rehearsal = Some(report);
        true
    }

    async fn try_newest(
        &self,
        plan: &Plan,
        progress: &Mutex<Progress>,
        report: &mut RehearsalReport,
    ) -> Result<()> {
        let repository = self.plans.repository(plan.id)?.afresh();
        let is_ours = match repository.is_of(self.plans.cluster()).await {
            Err(BackupError::NotOurs) => false,
            other => other.map(|()| true)?,
        };
        // The passphrase is useless without the wrapped key on the target.
        let wrapped = repository.newest_key(&plan.wrapped).await?;
        if is_ours {
            report.damaged = repository.keep_key(&wrapped).await?;
        }
        let (env, scratch, slice) = (&self.parts.env, &self.folder.join(SCRATCH), self.sizes.1);
        Rehearsal { env, repository, scratch, slice, is_ours, progress, report }.run().await
    }
}
