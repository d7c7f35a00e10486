//! Stores restore jobs in the directory. Each job consists of several ephemerals, so that
//! concurrent writers cannot overwrite each other. The job's state is derived from which of them
//! exist.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusal, Directory};
use posthouse_store::ModSeq;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use super::{Counts, Order, Report, RestoreView, State, Way};
use crate::{BackupError, Result};

pub(super) const SPACE: &str = "restore";
const DAY: u64 = 24 * 3600 * 1000;
const MARKS: usize = 2000;

/// A restore request as stored in the directory.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) id: Uuid,
    pub(super) order: Order,
    /// The time of the restore point.
    pub(super) at: Timestamp,
    pub(super) asked: Timestamp,
    pub(super) what: String,
    /// The cluster that created the job. A cluster restored from a backup does not resume the jobs
    /// in that backup.
    pub(super) cluster: Option<u128>,
}

impl Job {
    /// Describes the job for the audit log.
    pub(super) fn shown(&self) -> String {
        let way = match self.order.way {
            Way::Beside => "beside what is there",
            Way::Missing => "only what is missing",
            Way::Replace => "in place of what is there",
        };
        format!("{} from restore point {}, {way}", self.what, self.order.point)
    }
}

/// A step of a restore, ordered by execution: mailbox, removal phase, folder and batch.
pub(super) type Step = (u32, bool, u64, u32);

/// The progress of a job. A step is recorded before it is executed, and a node that resumes the job
/// repeats that step without counting it again.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) step: Option<Step>,
    /// The counts that the current step added to the report.
    pub(super) last: Counts,
    /// The last mailbox in which a folder failed to restore. Nothing is removed from that mailbox.
    pub(super) spared: Option<u32>,
    pub(super) report: Report,
}

#[derive(Clone, Copy)]
pub(super) enum Part {
    /// The [`RestoreJob`].
    Job,
    /// The [`RestoreProgress`] of the preview.
    Looking,
    /// The [`RestoreReport`] of the finished preview.
    Preview,
    /// The actor who started the restore.
    Started,
    /// The [`RestoreProgress`] of the restore.
    Working,
    /// The final [`RestoreReport`].
    End,
    Cancelled,
    /// One chunk of the watermarks: the highest modseq of each mailbox before the preview.
    Marks(u32),
}

impl Part {
    fn key(self, id: Uuid) -> Vec<u8> {
        let number: u32 = match self {
            Self::Job => return id.as_bytes().to_vec(),
            Self::Looking => 1,
            Self::Preview => 2,
            Self::Started => 3,
            Self::Working => 4,
            Self::End => 5,
            Self::Cancelled => 6,
            Self::Marks(piece) => 100 + piece,
        };
        [id.as_bytes().as_slice(), &number.to_be_bytes()].concat()
    }

    /// Returns the record's lifetime. The other records outlive the job record, so that a finished
    /// job never appears active. The job record is rewritten when the restore starts.
    fn days(self) -> u64 {
        if matches!(self, Self::Job) { 30 } else { 61 }
    }
}

pub(super) struct Jobs<'a>(pub(super) &'a Directory);

impl Jobs<'_> {
    pub(super) fn get<T: DeserializeOwned>(&self, id: Uuid, part: Part) -> Option<T> {
        serde_json::from_slice(&self.0.ephemeral(SPACE, &part.key(id))?).ok()
    }

    pub(super) fn has(&self, id: Uuid, part: Part) -> bool {
        self.0.ephemeral(SPACE, &part.key(id)).is_some()
    }

    pub(super) fn job(&self, id: Uuid) -> Option<Job> {
        self.get(id, Part::Job).filter(|job: &Job| job.cluster == self.0.cluster_id())
    }

    pub(super) fn all(&self) -> Vec<Job> {
        let all = self.0.ephemerals(SPACE).into_iter();
        all.filter_map(|(key, _)| self.job(Uuid::from_slice(&key).ok()?)).collect()
    }

    /// Returns whether the job needs work, without reading any report.
    pub(super) fn is_open(&self, id: Uuid) -> bool {
        let has = |part| self.has(id, part);
        !has(Part::End) && !has(Part::Cancelled) && (has(Part::Started) || !has(Part::Preview))
    }

    pub(super) fn state(&self, id: Uuid) -> State {
        match self.get::<Report>(id, Part::End) {
            Some(end) if end.error.is_some() => State::Failed,
            Some(end) if end.problems.is_empty() => State::Done,
            Some(_) => State::Incomplete,
            None if self.has(id, Part::Cancelled) => State::Cancelled,
            None if self.has(id, Part::Started) => State::Running,
            None if self.has(id, Part::Preview) => State::Ready,
            None => State::Previewing,
        }
    }

    pub(super) fn view(&self, job: &Job) -> RestoreView {
        let Job { id, order, at, asked, what, .. } = job.clone();
        // The state is read first, so that the reports are at least as recent as the state.
        let state = self.state(id);
        let report = |whole, so_far| {
            self.get(id, whole).or_else(|| self.get(id, so_far).map(|one: Progress| one.report))
        };
        let (preview, report) =
            (report(Part::Preview, Part::Looking), report(Part::End, Part::Working));
        RestoreView { id, order, what, at, asked, state, preview, report }
    }

    /// Returns the watermarks in the order of the job's mailboxes, with `None` for a mailbox that
    /// did not exist.
    pub(super) fn marks(&self, id: Uuid) -> Vec<Option<ModSeq>> {
        let piece = |piece| self.get::<Vec<Option<ModSeq>>>(id, Part::Marks(piece));
        (0..).map_while(piece).flatten().collect()
    }

    /// Saves the watermarks unless they have already been saved.
    pub(super) async fn note_marks(&self, id: Uuid, marks: &[Option<ModSeq>]) -> Result<()> {
        for (piece, marks) in (0..).zip(marks.chunks(MARKS)) {
            self.put_once(id, Part::Marks(piece), &marks).await?;
        }
        Ok(())
    }

    fn change(&self, id: Uuid, part: Part, value: &impl Serialize, once: bool) -> Result<Change> {
        let now = self.0.environment().clock.now();
        Ok(Change::PutEphemeral {
            space: SPACE.to_owned(),
            key: part.key(id),
            value: Some(serde_json::to_vec(value).map_err(BackupError::storage)?),
            expires: Timestamp(now.0 + part.days() * DAY),
            only_new: once,
        })
    }

    async fn propose(&self, by: Actor, change: Change) -> Result<()> {
        match self.0.change(by, change).await {
            Ok(()) | Err(ChangeError::Refused(ChangeRefusal::Exists)) => Ok(()),
            Err(error) => Err(BackupError::Unavailable(error.to_string())),
        }
    }

    pub(super) async fn put(&self, id: Uuid, part: Part, value: &impl Serialize) -> Result<()> {
        self.propose(system(), self.change(id, part, value, false)?).await
    }

    /// Writes a record unless it already exists.
    pub(super) async fn put_once(
        &self,
        id: Uuid,
        part: Part,
        value: &impl Serialize,
    ) -> Result<()> {
        self.propose(system(), self.change(id, part, value, true)?).await
    }

    /// Writes a record together with an audit log entry. Only the job record can be overwritten.
    pub(super) async fn put_audited(
        &self,
        id: Uuid,
        part: Part,
        value: &impl Serialize,
        (by, text): (Actor, String),
    ) -> Result<()> {
        let put = self.change(id, part, value, !matches!(part, Part::Job))?;
        self.propose(by, Change::All(vec![put, Change::Audit(text)])).await
    }
}

pub(super) fn system() -> Actor {
    Actor::System("restore".into())
}
