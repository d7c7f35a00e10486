//! Runs the due jobs of backup plans on the leader of the domain group. A change of leader needs no
//! handover, because the remaining work follows from what the target already holds.

use std::{path::PathBuf, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Feature, key};
use posthouse_jobs::{Job, Leadership};

use crate::{
    BackupError, BackupJob, BackupPlans, BackupProgress, BackupReport, NodeState, ReportSender,
    Repository, RestoreTestReport, Result, SuccessReport, TestedMailbox, blocking,
    compression::Compression,
    file::BackupHeader,
    plans::{BackupPlan, PlanState},
    restore_test::{self, RestoreTest},
    run::{self, RunOptions},
    views::add_report_line,
};

/// The interval between checks for due jobs and for cancellation. Both checks are served from
/// memory.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const POLLS_PER_PROGRESS_UPDATE: u32 = 6;
/// The name of the scratch directory for restore tests.
const SCRATCH_FOLDER: &str = "rehearsal";

/// Builds the header of a backup that starts at the given time. The function may block.
pub type HeaderFactory = Arc<dyn Fn(Timestamp) -> BackupHeader + Send + Sync>;

pub struct BackupRunner {
    pub(crate) parts: NodeState,
    pub(crate) plans: BackupPlans,
    pub(crate) folder: PathBuf,
    make_header: HeaderFactory,
    report_sender: Option<ReportSender>,
    tracking: Option<crate::TrackingSource>,
    /// The pack size and the restore test batch size; see [`run::PACK_SIZE`] and
    /// [`restore_test::BATCH_BYTES`].
    pub(crate) sizes: (usize, u64),
    /// Tests change this to prepare a repository of an earlier release.
    pub(crate) compression: Compression,
}

impl BackupRunner {
    /// Creates a runner. `folder` is its private working directory, whose contents need not be
    /// durable.
    pub fn new(
        parts: NodeState,
        plans: BackupPlans,
        folder: PathBuf,
        make_header: HeaderFactory,
    ) -> Self {
        Self {
            parts,
            plans,
            folder,
            make_header,
            report_sender: None,
            tracking: None,
            sizes: (run::PACK_SIZE, restore_test::BATCH_BYTES),
            compression: Compression::Zstd,
        }
    }

    /// Sets the sender of the messages that `backup.report_success` enables.
    pub fn set_report_sender(&mut self, sender: ReportSender) {
        self.report_sender = Some(sender);
    }

    /// Makes backups include the message tracking logs.
    pub fn set_tracking_source(&mut self, source: crate::TrackingSource) {
        self.tracking = Some(source);
    }

    fn is_leader(&self) -> bool {
        Leadership::WithQuorum.is_held(&self.parts.directory, self.parts.node)
    }

    /// Runs until the future is dropped, which is safe at any point.
    pub async fn run(&self) {
        self.clean_work_folder().await;
        let mut job = Job::every(POLL_INTERVAL, &self.parts.env);
        while job.next_run().await {
            self.run_due_jobs().await;
        }
    }

    /// Removes the leftovers of restore tests and of deleted plans.
    async fn clean_work_folder(&self) {
        let plans: Vec<_> = self.plans.all().iter().map(|plan| plan.id.to_string()).collect();
        let Ok(mut all) = tokio::fs::read_dir(&self.folder).await else { return };
        while let Ok(Some(one)) = all.next_entry().await {
            if !plans.iter().any(|id| one.file_name() == id.as_str()) {
                let _ = restore_test::remove_dir(&one.path()).await;
            }
        }
    }

    /// Runs one job for each plan that has one due, and returns the number of jobs run.
    pub async fn run_due_jobs(&self) -> usize {
        let mut done = 0;
        for plan in self.plans.all() {
            // The plan is reloaded because an earlier job may have taken hours.
            let Ok(plan) = self.plans.plan(plan.id) else { continue };
            let due = || {
                self.plans.due_job(&plan, &self.plans.state(plan.id)).filter(|_| self.is_leader())
            };
            // A new leader may not yet have applied the entry that marks the job as done, so the
            // job is checked again after a read barrier.
            if due().is_none() || self.parts.directory.group().read_barrier().await.is_err() {
                continue;
            }
            let Some(job) = due() else { continue };
            self.run_job(&plan, job).await;
            self.clean_work_folder().await;
            done += 1;
        }
        done
    }

    async fn run_job(&self, plan: &BackupPlan, job: BackupJob) {
        let (mut state, began) = (self.plans.state(plan.id), self.parts.env.clock.now());
        state.answered[job as usize] = self.plans.last_request(plan.id, job);
        let progress = Mutex::new(BackupProgress { job, began, ..BackupProgress::default() });
        let work = async {
            match job {
                BackupJob::Backup => self.back_up(plan, &mut state, &progress).await,
                BackupJob::RestoreTest => self.run_restore_test(plan, &mut state, &progress).await,
            }
        };
        let is_finished = tokio::select! {
            is_finished = work => is_finished,
            () = self.watch(plan, &progress) => false,
        };
        let end = state.backup_end(plan).filter(|_| job == BackupJob::Backup);
        if is_finished && let Err(error) = self.plans.save_state(plan.id, &state, end).await {
            tracing::warn!(target: "warning", plan = plan.name, %error, "cannot save the result of the backup job");
            // Without a delay, the job would be repeated immediately.
            self.parts.env.clock.sleep(POLL_INTERVAL * 20).await;
        } else if is_finished && job == BackupJob::Backup {
            self.report_success(plan, &state).await;
        }
    }

    async fn report_success(&self, plan: &BackupPlan, state: &PlanState) {
        if self.parts.directory.flag(key::BACKUP_REPORT_SUCCESS)
            && let Some(send) = &self.report_sender
            && let Some(report) =
                state.last.as_ref().and_then(|run| SuccessReport::new(&plan.name, run))
        {
            send(report).await;
        }
    }

    /// Publishes a job's progress. Returns when this node loses the leadership, or the plan is
    /// paused, removed or given another target.
    async fn watch(&self, plan: &BackupPlan, progress: &Mutex<BackupProgress>) {
        for poll in 0u32.. {
            self.parts.env.clock.sleep(POLL_INTERVAL).await;
            let is_same =
                |now: BackupPlan| now.location == plan.location && (plan.paused || !now.paused);
            if !self.is_leader() || !self.plans.plan(plan.id).is_ok_and(is_same) {
                return;
            }
            if poll % POLLS_PER_PROGRESS_UPDATE == 0 {
                let now = progress.lock().clone();
                let _ = self.plans.save_progress(plan.id, &now).await;
            }
        }
    }

    /// Runs a backup and updates `state`. Returns false if another node has taken over the run.
    async fn back_up(
        &self,
        plan: &BackupPlan,
        state: &mut PlanState,
        progress: &Mutex<BackupProgress>,
    ) -> bool {
        let began = progress.lock().began;
        let mut report = BackupReport { began, ..BackupReport::default() };
        let done = self.create_point(plan, state, progress, &mut report).await;
        report.ended = self.parts.env.clock.now();
        state.foreign = done == Err(BackupError::OwnedByOtherCluster);
        match done {
            Ok(has_compacted) => {
                tracing::info!(
                    target: "operation",
                    plan = plan.name,
                    point = report.point.as_ref().map_or(0, |point| point.id),
                    read = report.read,
                    sent = report.sent,
                    stored = report.stored,
                    removed = report.removed,
                    missed = report.missed.join("; "),
                    damaged = report.damaged.join("; "),
                    "backup completed"
                );
                state.thinned = if has_compacted { began } else { state.thinned };
            }
            Err(BackupError::Fenced) if !self.is_leader() => return false,
            Err(error) => {
                tracing::error!(target: "error", plan = plan.name, %error, "backup failed");
                report.error = Some(error.to_string().chars().take(1000).collect());
            }
        }
        if let Some(point) = &report.point {
            state.has_damage &= !point.complete;
            state.last_point = Some((point.id, plan.placed));
            state.last_good =
                Some(point.clone()).filter(|one| one.complete).or(state.last_good.take());
        }
        state.last = Some(report);
        true
    }

    async fn create_point(
        &self,
        plan: &BackupPlan,
        state: &PlanState,
        progress: &Mutex<BackupProgress>,
        report: &mut BackupReport,
    ) -> Result<bool> {
        let (make_header, began) = (self.make_header.clone(), report.began);
        let options = RunOptions {
            parts: &self.parts,
            tracking: self.tracking.as_ref(),
            plan: plan.id,
            header: blocking(move || Ok(make_header(began))).await?,
            wrapped: &plan.wrapped,
            folder: &self.folder.join(plan.id.to_string()),
            retention: plan.retention,
            zone: &self.plans.zone,
            last_point: state.last_point_of(plan),
            checks_all_points: state.has_damage,
            may_compact: state.may_compact(began),
            pack_size: self.sizes.0,
            compression: self.compression,
            progress,
        };
        let repository = self.plans.repository(plan.id)?;
        repository.clear_pack_cache();
        self.plans.damaged_packs(plan.id, state).for_each(|pack| repository.record_damage(pack));
        run::run(&repository, &options, report).await
    }

    async fn run_restore_test(
        &self,
        plan: &BackupPlan,
        state: &mut PlanState,
        progress: &Mutex<BackupProgress>,
    ) -> bool {
        let mut report = RestoreTestReport { began: progress.lock().began, ..Default::default() };
        let mut mailboxes = Vec::new();
        let done = self.test_newest_point(plan, state, progress, &mut report, &mut mailboxes).await;
        let done = done.and(self.plans.save_tested(plan.id, &mailboxes).await);
        report.ended = self.parts.env.clock.now();
        // The newest restore point was unreadable, and an older one was tested instead.
        let tested = report.point.as_ref().map(|point| point.id);
        if let Some(last) = state.last_point_of(plan)
            && tested.is_some_and(|tested| tested < last)
        {
            add_report_line(&mut report.damaged, &format!("points/{last}-*"));
        }
        state.has_damage |= !report.damaged.is_empty();
        report.error = done.err().map(|error| error.to_string().chars().take(1000).collect());
        report.passed =
            report.error.is_none() && report.damaged.is_empty() && report.differences.is_empty();
        match report.passed {
            true => {
                tracing::info!(
                    target: "operation",
                    plan = plan.name,
                    mailboxes = report.mailboxes,
                    messages = report.messages,
                    bytes = report.bytes,
                    "restore test passed"
                )
            }
            false => {
                tracing::error!(
                    target: "error",
                    plan = plan.name,
                    error = report.error.as_deref().unwrap_or_default(),
                    differences = report.differences.join("; "),
                    damaged = report.damaged.join("; "),
                    "restore test failed"
                )
            }
        }
        state.restore_test = Some(report);
        true
    }

    /// Returns whether a restore test must record damage on the target. The previous release looks
    /// for it only there, and drops [`PlanState::has_damage`] when it saves the state.
    async fn must_mark_damage(&self, repository: &Repository) -> bool {
        let directory = &self.parts.directory;
        !directory.supports(Feature::Standby)
            && !directory.is_on_standby()
            && repository.check_owner(self.plans.cluster_id()).await.is_ok()
    }

    async fn test_newest_point(
        &self,
        plan: &BackupPlan,
        state: &PlanState,
        progress: &Mutex<BackupProgress>,
        report: &mut RestoreTestReport,
        mailboxes: &mut Vec<TestedMailbox>,
    ) -> Result<()> {
        let repository = self.plans.repository(plan.id)?.with_empty_cache();
        // The passphrase opens the backups only together with the wrapped key on the target, so the
        // test also checks the key files.
        let wrapped = repository.newest_key(&plan.wrapped).await?;
        report.damaged = repository.check_key_files(&wrapped).await?;
        let (env, scratch, batch_bytes) =
            (&self.parts.env, &self.folder.join(SCRATCH_FOLDER), self.sizes.1);
        let marks_damage = self.must_mark_damage(&repository).await;
        let mut test = RestoreTest {
            env,
            repository,
            scratch,
            batch_bytes,
            marks_damage,
            progress,
            report,
            mailboxes,
        };
        let done = test.run().await;
        // A test that ends early does not find the unrepaired damage again.
        let mut packs = test.repository.damaged_packs();
        packs.extend(self.plans.damaged_packs(plan.id, state));
        let packs = Vec::from_iter(packs);
        done.and(self.plans.save_damaged_packs(plan.id, &packs).await)
    }
}
