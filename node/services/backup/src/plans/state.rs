//! The results, due jobs and alerts of backup plans. They are stored as ephemerals beside the plan
//! documents, so that runs do not create audit log entries.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use super::{BackupPlan, BackupPlans};
use crate::{
    BackupAlert, BackupJob, BackupProgress, BackupReport, PlanView, RestorePointInfo,
    RestoreTestReport, Result, schedule::local_time,
};

/// The ephemeral space in the directory. Each key is a plan id followed by one of the bytes below.
const SPACE: &str = "backup plan";
const STATE_KEY: u8 = b's';
const PROGRESS_KEY: u8 = b'p';
/// The key suffixes of job requests, indexed by [`BackupJob`].
const REQUEST_KEYS: [u8; 2] = [b'b', b'r'];

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;
const STATE_TTL: Duration = Duration::from_secs(20 * 365 * 24 * 3600);
/// Progress expires unless it is refreshed within this time, because its node has presumably
/// crashed.
const PROGRESS_TTL: Duration = Duration::from_secs(30);
/// The delay before a failed run is retried.
const RETRY_DELAY_MS: u64 = HOUR / 4;
/// A backup is reported as missing if it has not started this long after its scheduled time.
const OVERDUE_AFTER_MS: u64 = 2 * HOUR;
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
    pub(crate) foreign: bool,
    pub(crate) thinned: Timestamp,
    /// The last completed request for each [`BackupJob`].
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

    /// Returns the last run unless it produced a complete restore point.
    fn failure(&self) -> Option<&BackupReport> {
        self.last.as_ref().filter(|last| !last.point.as_ref().is_some_and(|point| point.complete))
    }

    /// Returns whether the last restore test found damage and no backup has run since.
    fn needs_repair(&self) -> bool {
        let found = self.restore_test.as_ref().filter(|one| !one.damaged.is_empty());
        found.is_some_and(|found| self.last.as_ref().is_none_or(|last| last.began < found.ended))
    }
}

fn key(plan: Uuid, what: u8) -> Vec<u8> {
    [plan.as_bytes().as_slice(), &[what]].concat()
}

impl BackupPlans {
    fn load<T: DeserializeOwned>(&self, plan: Uuid, what: u8) -> Option<T> {
        serde_json::from_slice(&self.directory.ephemeral(SPACE, &key(plan, what))?).ok()
    }

    fn put_change<T: Serialize>(&self, plan: Uuid, what: u8, value: Option<&T>) -> Change {
        Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: key(plan, what),
            value: value.and_then(|value| serde_json::to_vec(value).ok()),
            expires: self.env.clock.now().after(if what == PROGRESS_KEY {
                PROGRESS_TTL
            } else {
                STATE_TTL
            }),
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

    /// Saves the state at the end of a job and clears the progress.
    pub(crate) async fn save_state(&self, plan: Uuid, state: &PlanState) -> Result<()> {
        let all = vec![
            self.put_change(plan, STATE_KEY, Some(state)),
            self.put_change::<()>(plan, PROGRESS_KEY, None),
        ];
        self.change(actor(), all).await
    }

    fn pending_jobs(&self, plan: Uuid, state: &PlanState) -> Vec<BackupJob> {
        let is_pending = |job: &BackupJob| {
            ![0, state.answered[*job as usize]].contains(&self.last_request(plan, *job))
        };
        [BackupJob::Backup, BackupJob::RestoreTest].into_iter().filter(is_pending).collect()
    }

    /// Returns the first scheduled time after the last complete restore point. A time in the past
    /// causes a catch-up run.
    fn next_scheduled(&self, plan: &BackupPlan, state: &PlanState) -> Option<Timestamp> {
        let now = self.env.clock.now();
        let last = state.last_good.as_ref().map_or(plan.since, |good| good.at.max(plan.since));
        // A clock that was once far ahead must not stop all future backups.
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
        // Each retry that runs to completion creates a restore point, so those retries are less
        // frequent.
        let retry_delay =
            if failure.point.is_some() || state.foreign { 4 * HOUR } else { RETRY_DELAY_MS };
        Some(Timestamp(failure.ended.0 + retry_delay))
    }

    /// Returns the job that the plan must run now, if any.
    pub(crate) fn due_job(&self, plan: &BackupPlan, state: &PlanState) -> Option<BackupJob> {
        let now = self.env.clock.now();
        if let Some(job) = self.pending_jobs(plan.id, state).first() {
            return Some(*job);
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
            alerts: self.plan_alerts(&plan, &state, progress.as_ref()),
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

    /// Returns the alerts of all plans.
    pub fn alerts(&self) -> Vec<BackupAlert> {
        self.list().into_iter().flat_map(|plan| plan.alerts).collect()
    }

    fn plan_alerts(
        &self,
        plan: &BackupPlan,
        state: &PlanState,
        progress: Option<&BackupProgress>,
    ) -> Vec<BackupAlert> {
        let (name, mut all) = (&plan.name, Vec::new());
        let mut add = |key: String, grave, title: &str, message: String, remedy: &str| {
            let (key, title) = (format!("backup {} {key}", plan.id), title.to_owned());
            all.push(BackupAlert { key, grave, title, message, remedy: remedy.to_owned() });
        };
        let format_time =
            |at| local_time(at, &self.zone).map(|at| at.strftime("%Y-%m-%d %H:%M").to_string());
        let (good, since) = match &state.last_good {
            Some(good) => (
                good.id,
                format!("the last good one is of {}", format_time(good.at).unwrap_or_default()),
            ),
            None => (0, "there is no good one yet".to_owned()),
        };
        let is_late = self
            .next_scheduled(plan, state)
            .is_some_and(|at| at.0 + OVERDUE_AFTER_MS < self.env.clock.now().0);
        match state.failure().filter(|_| !(plan.paused && state.foreign)) {
            Some(_) if state.foreign => add(
                format!("foreign {good}"),
                true,
                "No backups are made",
                format!(
                    "the backup {name:?} is not made: another cluster writes to {}",
                    plan.location
                ),
                "If that cluster is gone for good, take the plan over on the page Backup. If this one is only a trial, pause the plan.",
            ),
            Some(BackupReport { error: Some(reason), .. }) => add(
                format!("failed {good}"),
                true,
                "A backup has failed",
                format!("the backup {name:?} has failed, and {since}: {reason}"),
                "Unless the plan is paused, it is tried again every 15 minutes and goes on where it stopped.",
            ),
            Some(BackupReport { missed, .. }) => add(
                format!("incomplete {good}"),
                true,
                "A backup lacks something",
                format!("the backup {name:?} lacks something, and {since}: {}", summarise(missed)),
                "Look at the stores on the page Cluster. All other mail was saved.",
            ),
            None if is_late && progress.is_none_or(|one| one.job != BackupJob::Backup) => add(
                format!("missing {good}"),
                true,
                "A backup is missing",
                format!("the backup {name:?} was not made at its time, and {since}"),
                "It is made up as soon as the cluster has a majority and no other plan runs.",
            ),
            None => {}
        }
        let Some(last) = state.last.as_ref() else { return all };
        if !last.damaged.is_empty() && last.point.is_some() {
            add(
                format!("damaged {}", blake3::hash(last.damaged.concat().as_bytes())),
                false,
                "Files of a backup were missing or damaged",
                format!(
                    "files of the backup {name:?} were missing or damaged: {}",
                    summarise(&last.damaged)
                ),
                "What the server still has was sent again; older restore points may lack what was deleted since. Check the disks there, and who can write to them.",
            );
        }
        if let Some(newest) = last.lacking.last() {
            add(
                format!("lacking {newest}"),
                false,
                "Older restore points lack files",
                format!(
                    "{} older restore points of the backup {name:?} lack files",
                    last.lacking.len()
                ),
                "The rest of them can be restored. If you have a copy of the place, put the files back.",
            );
        }
        if let Some(reason) = &last.untidy {
            add(
                format!("untidy {}", state.thinned.0),
                false,
                "Old backups are not removed",
                format!("the backup {name:?} was made, but old ones were not removed: {reason}"),
                "The next run tries again. The plan's user needs the right to delete there.",
            );
        }
        if let Some(failed) = state.restore_test.as_ref().filter(|one| !one.passed) {
            let what = [failed.error.as_slice(), &failed.damaged, &failed.differences].concat();
            let is_repaired =
                !failed.damaged.is_empty() && !state.needs_repair() && state.failure().is_none();
            add(
                format!("rehearsal {}", blake3::hash(what.concat().as_bytes())),
                !is_repaired,
                "The rehearsal of a backup has failed",
                format!("the rehearsal of the backup {name:?} has failed: {}", summarise(&what)),
                match is_repaired {
                    true => {
                        "A backup since has sent again what was damaged. Rehearse once more to be sure."
                    }
                    false => {
                        "The next backup sends again what is damaged. Rehearse once more after it."
                    }
                },
            );
        }
        all
    }
}

fn actor() -> Actor {
    Actor::System("backups".into())
}

fn summarise(lines: &[String]) -> String {
    let more = if lines.len() > 3 { "; and more" } else { "" };
    format!("{}{more}", lines[..lines.len().min(3)].join("; "))
}
