//! The results and due jobs of backup plans. They are stored as ephemeral (expiring) directory
//! entries rather than in the plan documents, so that runs do not create audit log entries.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, BackupEnd, Change, Feature};
use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};
use uuid::Uuid;

use super::{BackupPlan, BackupPlans};
use crate::{
    BackupJob, BackupProgress, BackupReport, PlanView, RestorePointInfo, RestoreTestReport, Result,
    TestedMailbox, repository::pack::PackId,
};

/// The namespace of the ephemeral entries in the directory. Each key is a plan id followed by one
/// of the suffix bytes below.
const SPACE: &str = "backup plan";
const STATE_KEY: u8 = b's';
const PROGRESS_KEY: u8 = b'p';
/// The mailboxes of the last restore test. A page number follows.
const TESTED_KEY: u8 = b't';
/// The damaged packs that restore tests have found. A page number follows.
const DAMAGED_KEY: u8 = b'd';
/// This many fit into one entry, even mailboxes with the longest addresses.
const ITEMS_PER_PAGE: usize = 100;
/// The key suffixes of job requests, indexed by [`BackupJob`].
const REQUEST_KEYS: [u8; 2] = *b"br";

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
const STATE_TTL: Duration = Duration::from_secs(20 * 365 * 24 * 3600);
/// The lifetime of a job's progress entry. If the entry is not refreshed within this time, the node
/// that runs the job has presumably crashed.
const PROGRESS_TTL: Duration = Duration::from_secs(30);
/// The delay before a failed run is retried.
const RETRY_DELAY_MS: u64 = HOUR / 4;
/// The minimum interval between pack compactions, which read all manifests.
const COMPACTION_INTERVAL_MS: u64 = 7 * DAY;

/// The persistent state of a plan. Only the node that runs the plan writes it.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PlanState {
    pub(crate) last: Option<BackupReport>,
    pub(crate) last_good: Option<RestorePointInfo>,
    /// The id of the newest restore point, and the value of [`BackupPlan::placed`] when it was
    /// written.
    pub(crate) last_point: Option<(u64, Timestamp)>,
    #[serde(rename = "rehearsal")]
    pub(crate) restore_test: Option<RestoreTestReport>,
    /// Whether a restore test has found damage since the last complete restore point.
    pub(crate) has_damage: bool,
    pub(crate) foreign: bool,
    pub(crate) thinned: Timestamp,
    /// The id of the last completed request for each [`BackupJob`].
    pub(crate) answered: [u64; 2],
}

impl PlanState {
    pub(crate) fn may_compact(&self, now: Timestamp) -> bool {
        now.0.abs_diff(self.thinned.0) >= COMPACTION_INTERVAL_MS
    }

    /// Returns the newest restore point that was written to the plan's current target.
    pub(crate) fn last_point_of(&self, plan: &BackupPlan) -> Option<u64> {
        self.last_point.filter(|last| last.1 == plan.placed).map(|last| last.0)
    }

    /// Returns the report of the last run if that run did not produce a complete restore point.
    pub(super) fn failure(&self) -> Option<&BackupReport> {
        self.last.as_ref().filter(|last| !last.point.as_ref().is_some_and(|point| point.complete))
    }

    /// Describes the last run for the subscribers of events.
    pub(crate) fn backup_end(&self, plan: &BackupPlan) -> Option<BackupEnd> {
        let restore_point = self.last.as_ref()?.point.as_ref().map(|point| point.id);
        let incomplete = || "the restore point is incomplete".to_owned();
        let error = self.failure().map(|run| run.error.clone().unwrap_or_else(incomplete));
        Some(BackupEnd { job: plan.name.clone(), restore_point, error })
    }

    /// Returns whether damage is known and no backup has run since the last restore test.
    pub(super) fn needs_repair(&self) -> bool {
        let found =
            self.restore_test.as_ref().filter(|one| self.has_damage || !one.damaged.is_empty());
        found.is_some_and(|found| self.last.as_ref().is_none_or(|last| last.began < found.ended))
    }
}

fn key(plan: Uuid, what: u8) -> Vec<u8> {
    [plan.as_bytes().as_slice(), &[what]].concat()
}

fn page_key(plan: Uuid, what: u8, number: u32) -> Vec<u8> {
    [key(plan, what).as_slice(), &number.to_be_bytes()].concat()
}

impl BackupPlans {
    fn load<T: DeserializeOwned>(&self, plan: Uuid, what: u8) -> Option<T> {
        serde_json::from_slice(&self.directory.ephemeral(SPACE, &key(plan, what))?).ok()
    }

    fn put_change<T: Serialize>(&self, plan: Uuid, what: u8, value: Option<&T>) -> Change {
        let lifetime = if what == PROGRESS_KEY { PROGRESS_TTL } else { STATE_TTL };
        self.put_at(key(plan, what), value, lifetime)
    }

    fn put_at<T: Serialize>(&self, key: Vec<u8>, value: Option<&T>, lifetime: Duration) -> Change {
        Change::PutEphemeral {
            space: SPACE.to_owned(),
            key,
            value: value.and_then(|value| serde_json::to_vec(value).ok()),
            expires: self.env.clock.now().after(lifetime),
            only_new: false,
        }
    }

    pub(super) fn request_change(&self, plan: Uuid, job: BackupJob) -> Change {
        self.put_change(plan, REQUEST_KEYS[job as usize], Some(&self.env.random.u64()))
    }

    pub(super) fn clear_requests(&self, plan: Uuid) -> Vec<Change> {
        REQUEST_KEYS.iter().map(|what| self.put_change::<()>(plan, *what, None)).collect()
    }

    pub(super) fn clear_state(&self, plan: Uuid) -> Vec<Change> {
        let all = [STATE_KEY, PROGRESS_KEY].into_iter().chain(REQUEST_KEYS);
        all.map(|what| self.put_change::<()>(plan, what, None)).collect()
    }

    /// Stores a list that may not fit into one entry, in place of the earlier one.
    async fn save_pages<T: Serialize>(&self, plan: Uuid, what: u8, all: &[T]) -> Result<()> {
        let mut pages: Vec<_> = all.chunks(ITEMS_PER_PAGE).map(Some).collect();
        pages.resize(pages.len().max(self.pages::<IgnoredAny>(plan, what).count()), None);
        for (number, page) in (0..).zip(pages) {
            let put = self.put_at(page_key(plan, what, number), page.as_ref(), STATE_TTL);
            self.change(actor(), vec![put]).await?;
        }
        Ok(())
    }

    fn pages<T: DeserializeOwned>(&self, plan: Uuid, what: u8) -> impl Iterator<Item = Vec<T>> {
        (0..).map_while(move |number| {
            let page = self.directory.ephemeral(SPACE, &page_key(plan, what, number))?;
            serde_json::from_slice(&page).ok()
        })
    }

    /// Stores the results of a restore test for each mailbox.
    pub(crate) async fn save_tested(&self, plan: Uuid, all: &[TestedMailbox]) -> Result<()> {
        self.save_pages(plan, TESTED_KEY, all).await
    }

    pub(crate) fn tested(&self, plan: Uuid) -> impl Iterator<Item = TestedMailbox> {
        self.pages::<TestedMailbox>(plan, TESTED_KEY).flatten()
    }

    /// Stores the packs in which a restore test has found damage, for the backup that follows.
    pub(crate) async fn save_damaged_packs(&self, plan: Uuid, all: &[PackId]) -> Result<()> {
        self.save_pages(plan, DAMAGED_KEY, all).await
    }

    /// Returns the stored packs, unless a backup has repaired them since.
    pub(crate) fn damaged_packs(
        &self,
        plan: Uuid,
        state: &PlanState,
    ) -> impl Iterator<Item = PackId> {
        let pages = state.has_damage.then(|| self.pages::<PackId>(plan, DAMAGED_KEY).flatten());
        pages.into_iter().flatten()
    }

    pub(crate) fn state(&self, plan: Uuid) -> PlanState {
        self.load(plan, STATE_KEY).unwrap_or_default()
    }

    /// Returns the id of the last request for a job, or 0 if there is none.
    pub(crate) fn last_request(&self, plan: Uuid, job: BackupJob) -> u64 {
        self.load(plan, REQUEST_KEYS[job as usize]).unwrap_or(0)
    }

    pub(crate) async fn save_progress(&self, plan: Uuid, progress: &BackupProgress) -> Result<()> {
        self.change(actor(), vec![self.put_change(plan, PROGRESS_KEY, Some(progress))]).await
    }

    /// Saves the state at the end of a job and clears the progress. `end` becomes an event.
    pub(crate) async fn save_state(
        &self,
        plan: Uuid,
        state: &PlanState,
        end: Option<BackupEnd>,
    ) -> Result<()> {
        let mut all = vec![
            self.put_change(plan, STATE_KEY, Some(state)),
            self.put_change::<()>(plan, PROGRESS_KEY, None),
        ];
        all.extend(end.filter(|_| self.directory.supports(Feature::Events)).map(Change::EndBackup));
        self.change(actor(), all).await
    }

    fn pending_jobs(&self, plan: Uuid, state: &PlanState) -> Vec<BackupJob> {
        let is_pending = |job: &BackupJob| {
            ![0, state.answered[*job as usize]].contains(&self.last_request(plan, *job))
        };
        // A restored state has the request for the very backup that saved it.
        let can_run =
            |job: &BackupJob| *job != BackupJob::Backup || !self.directory.is_on_standby();
        let all = [BackupJob::Backup, BackupJob::RestoreTest].into_iter();
        all.filter(is_pending).filter(can_run).collect()
    }

    /// Returns the first scheduled time after the last complete restore point. A time in the past
    /// causes a catch-up run.
    pub(super) fn next_scheduled(&self, plan: &BackupPlan, state: &PlanState) -> Option<Timestamp> {
        let now = self.env.clock.now();
        let last = state.last_good.as_ref().map_or(plan.since, |good| good.at.max(plan.since));
        // If `last` is more than a day in the future, it stems from a clock that was far ahead and
        // would postpone all backups. The schedule then starts from the last successful backup or,
        // if that has no plausible time either, from a week ago.
        let is_ahead = |at: Timestamp| at.0 > now.0 + DAY;
        let last = match state.last_good.as_ref().map(|good| good.at).filter(|at| !is_ahead(*at)) {
            sane if is_ahead(last) => sane.unwrap_or(Timestamp(now.0.saturating_sub(7 * DAY))),
            _ => last,
        };
        plan.timetable.next(last, &self.zone).filter(|_| !plan.paused)
    }

    fn next_run(&self, plan: &BackupPlan, state: &PlanState) -> Option<Timestamp> {
        let planned = self.next_scheduled(plan, state)?;
        let Some(failure) = state.failure().filter(|last| last.ended <= self.env.clock.now())
        else {
            return Some(planned);
        };
        // A run that finishes with errors still creates a restore point, so it is retried after a
        // longer delay. The same delay applies while another cluster owns the repository.
        let retry_delay =
            if failure.point.is_some() || state.foreign { 4 * HOUR } else { RETRY_DELAY_MS };
        Some(Timestamp(failure.ended.0 + retry_delay))
    }

    /// Returns the job that the plan must run now, if any.
    pub(crate) fn due_job(&self, plan: &BackupPlan, state: &PlanState) -> Option<BackupJob> {
        let (now, pending) = (self.env.clock.now(), self.pending_jobs(plan.id, state));
        if !pending.is_empty() || self.directory.is_on_standby() {
            return pending.first().copied();
        }
        let repairs = state.needs_repair() && !plan.paused;
        if repairs || self.next_run(plan, state).is_some_and(|next| next <= now) {
            return Some(BackupJob::Backup);
        }
        // A restore test runs right after a backup, which is scheduled for a quiet time. A failed
        // test is repeated the next night.
        let has_run = state.failure().is_none()
            && state.last.as_ref().is_some_and(|last| now.0.abs_diff(last.ended.0) < HOUR);
        let (last, days) = match &state.restore_test {
            Some(last) => (last.began, if last.passed { plan.restore_test_days } else { 1 }),
            None => (plan.placed, plan.restore_test_days.min(2)),
        };
        let is_time = now.0.abs_diff(last.0) + 4 * HOUR >= u64::from(days) * DAY;
        (has_run && is_time && plan.restore_test_days > 0 && !plan.paused)
            .then_some(BackupJob::RestoreTest)
    }

    pub(super) fn view_of(&self, plan: BackupPlan) -> PlanView {
        let (state, progress) =
            (self.state(plan.id), self.load::<BackupProgress>(plan.id, PROGRESS_KEY));
        PlanView {
            next: self.next_run(&plan, &state),
            asked: self.pending_jobs(plan.id, &state),
            // A restored state is overdue, and may show the very run that saved it as unfinished.
            alerts: match self.directory.is_on_standby() {
                true => Vec::new(),
                false => self.plan_alerts(&plan, &state, progress.as_ref()),
            },
            remaining_seconds: progress
                .as_ref()
                .and_then(|it| it.remaining_seconds(self.env.clock.now())),
            progress,
            id: plan.id,
            name: plan.name,
            place: plan.location.to_string(),
            location: plan.location,
            timetable: plan.timetable,
            zone: self.zone.iana_name().unwrap_or("UTC").to_owned(),
            retention: plan.retention,
            restore_test_days: plan.restore_test_days,
            paused: plan.paused,
            last: state.last,
            last_good: state.last_good,
            restore_test: state.restore_test,
            foreign: state.foreign,
        }
    }
}

fn actor() -> Actor {
    Actor::System("backups".into())
}
