//! Stores restore jobs in the directory. Each job consists of several ephemeral (expiring) entries,
//! so that concurrent writers cannot overwrite each other. The job's state is derived from which of
//! these entries exist.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusedError, Directory};
use posthouse_store::ModSeq;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use super::{RestoreCounts, RestoreMode, RestoreReport, RestoreRequest, RestoreState, RestoreView};
use crate::{BackupError, Result};

pub(super) const SPACE: &str = "restore";
const DAY: u64 = 24 * 3600 * 1000;
const WATERMARKS_PER_RECORD: usize = 2000;

/// A restore request as stored in the directory.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct RestoreJob {
    pub(super) id: Uuid,
    pub(super) order: RestoreRequest,
    /// The time of the restore point.
    pub(super) at: Timestamp,
    pub(super) asked: Timestamp,
    pub(super) what: String,
    /// The cluster that created the job. A cluster restored from a backup does not resume the jobs
    /// in that backup.
    pub(super) cluster: Option<u128>,
}

impl RestoreJob {
    /// Describes the job for the audit log.
    pub(super) fn describe(&self) -> String {
        let mode = match self.order.way {
            RestoreMode::Beside => "into a separate folder",
            RestoreMode::Missing => "missing items only",
            RestoreMode::Replace => "replacing the current content",
        };
        format!("{} from restore point {}, {mode}", self.what, self.order.point)
    }
}

/// Identifies a step of a restore by its mailbox, whether it belongs to the removal phase, its
/// folder and its batch. Steps compare in execution order.
pub(super) type RestoreStep = (u32, bool, u64, u32);

/// The progress of a job. A step is recorded before it is executed, and a node that resumes the job
/// repeats that step without counting it again.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct RestoreProgress {
    pub(super) step: Option<RestoreStep>,
    /// The counts that the current step added to the report.
    pub(super) last: RestoreCounts,
    /// The last mailbox in which a folder failed to restore. Nothing is removed from that mailbox.
    pub(super) spared: Option<u32>,
    pub(super) report: RestoreReport,
}

#[derive(Clone, Copy)]
pub(super) enum JobRecord {
    /// The [`RestoreJob`].
    Job,
    /// The [`RestoreProgress`] of the preview.
    PreviewProgress,
    /// The [`RestoreReport`] of the finished preview.
    Preview,
    /// The actor who started the restore.
    Started,
    /// The [`RestoreProgress`] of the restore.
    RestoreProgress,
    /// The final [`RestoreReport`].
    End,
    Cancelled,
    /// One chunk of the watermarks: the highest modseq of each mailbox before the preview.
    Watermarks(u32),
    /// Marks that the shares of a saved mailbox and folder have been restored. Folder 0 stands for
    /// the settings of the account.
    SettingsApplied(Uuid, u64),
}

impl JobRecord {
    fn key(self, id: Uuid) -> Vec<u8> {
        let number: u32 = match self {
            Self::Job => return id.as_bytes().to_vec(),
            Self::PreviewProgress => 1,
            Self::Preview => 2,
            Self::Started => 3,
            Self::RestoreProgress => 4,
            Self::End => 5,
            Self::Cancelled => 6,
            Self::Watermarks(chunk) => 100 + chunk,
            Self::SettingsApplied(owner, folder) => {
                return [&id.as_bytes()[..], owner.as_bytes(), &folder.to_be_bytes()].concat();
            }
        };
        [id.as_bytes().as_slice(), &number.to_be_bytes()].concat()
    }

    /// Returns the record's lifetime. The other records outlive the job record, so that a finished
    /// job never appears active. The job record is rewritten when the restore starts.
    fn ttl_days(self) -> u64 {
        if matches!(self, Self::Job) { 30 } else { 61 }
    }
}

pub(super) struct JobStore<'a>(pub(super) &'a Directory);

impl JobStore<'_> {
    pub(super) fn get<T: DeserializeOwned>(&self, id: Uuid, record: JobRecord) -> Option<T> {
        serde_json::from_slice(&self.0.ephemeral(SPACE, &record.key(id))?).ok()
    }

    pub(super) fn has(&self, id: Uuid, record: JobRecord) -> bool {
        self.0.ephemeral(SPACE, &record.key(id)).is_some()
    }

    pub(super) fn job(&self, id: Uuid) -> Option<RestoreJob> {
        self.get(id, JobRecord::Job).filter(|job: &RestoreJob| job.cluster == self.0.cluster_id())
    }

    pub(super) fn all(&self) -> Vec<RestoreJob> {
        let all = self.0.ephemerals(SPACE).into_iter();
        all.filter_map(|(key, _)| self.job(Uuid::from_slice(&key).ok()?)).collect()
    }

    /// Returns whether the job needs work, without reading any report.
    pub(super) fn is_active(&self, id: Uuid) -> bool {
        let has = |record| self.has(id, record);
        !has(JobRecord::End)
            && !has(JobRecord::Cancelled)
            && (has(JobRecord::Started) || !has(JobRecord::Preview))
    }

    pub(super) fn state(&self, id: Uuid) -> RestoreState {
        match self.get::<RestoreReport>(id, JobRecord::End) {
            Some(end) if end.error.is_some() => RestoreState::Failed,
            Some(end) if end.problems.is_empty() => RestoreState::Done,
            Some(_) => RestoreState::Incomplete,
            None if self.has(id, JobRecord::Cancelled) => RestoreState::Cancelled,
            None if self.has(id, JobRecord::Started) => RestoreState::Running,
            None if self.has(id, JobRecord::Preview) => RestoreState::Ready,
            None => RestoreState::Previewing,
        }
    }

    pub(super) fn view(&self, job: &RestoreJob) -> RestoreView {
        let RestoreJob { id, order, at, asked, what, .. } = job.clone();
        // The state is read first, so that the reports are at least as recent as the state.
        let state = self.state(id);
        let report = |whole, so_far| {
            self.get(id, whole)
                .or_else(|| self.get(id, so_far).map(|one: RestoreProgress| one.report))
        };
        let (preview, report) = (
            report(JobRecord::Preview, JobRecord::PreviewProgress),
            report(JobRecord::End, JobRecord::RestoreProgress),
        );
        RestoreView { id, order, what, at, asked, state, preview, report }
    }

    /// Returns the watermarks in the order of the job's mailboxes, with `None` for a mailbox that
    /// did not exist.
    pub(super) fn watermarks(&self, id: Uuid) -> Vec<Option<ModSeq>> {
        let chunk = |chunk| self.get::<Vec<Option<ModSeq>>>(id, JobRecord::Watermarks(chunk));
        (0..).map_while(chunk).flatten().collect()
    }

    /// Saves the watermarks unless they have already been saved.
    pub(super) async fn save_watermarks(&self, id: Uuid, marks: &[Option<ModSeq>]) -> Result<()> {
        for (chunk, marks) in (0..).zip(marks.chunks(WATERMARKS_PER_RECORD)) {
            self.put_once(id, JobRecord::Watermarks(chunk), &marks).await?;
        }
        Ok(())
    }

    fn change(
        &self,
        id: Uuid,
        record: JobRecord,
        value: &impl Serialize,
        once: bool,
    ) -> Result<Change> {
        let now = self.0.environment().clock.now();
        Ok(Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: record.key(id),
            value: Some(serde_json::to_vec(value).map_err(BackupError::storage)?),
            expires: Timestamp(now.0 + record.ttl_days() * DAY),
            only_new: once,
        })
    }

    async fn propose(&self, by: Actor, change: Change) -> Result<()> {
        match self.0.change(by, change).await {
            Ok(()) | Err(ChangeError::Refused(ChangeRefusedError::Exists)) => Ok(()),
            Err(error) => Err(BackupError::Unavailable(error.to_string())),
        }
    }

    pub(super) async fn put(
        &self,
        id: Uuid,
        record: JobRecord,
        value: &impl Serialize,
    ) -> Result<()> {
        self.propose(system_actor(), self.change(id, record, value, false)?).await
    }

    /// Writes a record unless it already exists.
    pub(super) async fn put_once(
        &self,
        id: Uuid,
        record: JobRecord,
        value: &impl Serialize,
    ) -> Result<()> {
        self.propose(system_actor(), self.change(id, record, value, true)?).await
    }

    /// Applies `changes` together with a record, unless that record exists. A resumed job thus cannot
    /// grant access again that the owner has revoked in the meantime.
    pub(super) async fn apply_once(
        &self,
        id: Uuid,
        record: JobRecord,
        by: Actor,
        mut changes: Vec<Change>,
    ) -> Result<()> {
        changes.insert(0, self.change(id, record, &true, true)?);
        self.propose(by, Change::All(changes)).await
    }

    /// Writes a record together with an audit log entry. Only the job record can be overwritten.
    pub(super) async fn put_audited(
        &self,
        id: Uuid,
        record: JobRecord,
        value: &impl Serialize,
        (by, text): (Actor, String),
    ) -> Result<()> {
        let put = self.change(id, record, value, !matches!(record, JobRecord::Job))?;
        self.propose(by, Change::All(vec![put, Change::Audit(text)])).await
    }
}

/// The name differs from that of a full restore, whose audit entry cannot vouch for the clock.
pub(super) fn system_actor() -> Actor {
    Actor::System("item restore".into())
}
