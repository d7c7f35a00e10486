//! Restores as the directory has them. Each has several ephemerals, so that nobody overwrites what somebody else has said: the state
//! follows from which of them are there.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusal, Directory};
use posthouse_store::ModSeq;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use super::{Counts, Order, Report, RestoreView, State, Way};
use crate::{BackupError, Result};

pub(super) const SPACE: &str = "restore";
const DAY: u64 = 24 * 3600 * 1000;
/// Marks in one ephemeral.
const MARKS: usize = 2000;

/// What was asked for.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) id: Uuid,
    pub(super) order: Order,
    /// Time of the point.
    pub(super) at: Timestamp,
    pub(super) asked: Timestamp,
    pub(super) what: String,
    /// A cluster that was made of a backup does not go on with the jobs in it.
    pub(super) cluster: Option<u128>,
}

impl Job {
    /// For the audit log.
    pub(super) fn shown(&self) -> String {
        let way = match self.order.way {
            Way::Beside => "beside what is there",
            Way::Missing => "only what is missing",
            Way::Replace => "in place of what is there",
        };
        format!("{} from restore point {}, {way}", self.what, self.order.point)
    }
}

/// A step of the work, in the order in which they are done: mailbox, whether it removes, folder, portion.
pub(super) type Step = (u32, bool, u64, u32);

/// How far the work is. A step is noted before it is done: whoever goes on does that one again without counting it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Progress {
    pub(super) step: Option<Step>,
    /// What that step has added to the report.
    pub(super) last: Counts,
    /// The last mailbox of which a folder did not come back: nothing is removed from it.
    pub(super) spared: Option<u32>,
    pub(super) report: Report,
}

#[derive(Clone, Copy)]
pub(super) enum Part {
    /// [`Job`].
    Job,
    /// [`Progress`] of the preview.
    Looking,
    /// Its [`Report`].
    Preview,
    /// Who has started it.
    Started,
    /// [`Progress`].
    Working,
    /// The [`Report`] of its end.
    End,
    Cancelled,
    /// For each mailbox its last change before the preview, in pieces.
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

    /// The parts outlast their job, so that one that has ended never looks open. A job is written anew when it starts.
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

    /// Whether a node has to work on it; reads no report.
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
        // first: the reports are at least as new as the state
        let state = self.state(id);
        let report = |whole, so_far| {
            self.get(id, whole).or_else(|| self.get(id, so_far).map(|one: Progress| one.report))
        };
        let (preview, report) =
            (report(Part::Preview, Part::Looking), report(Part::End, Part::Working));
        RestoreView { id, order, what, at, asked, state, preview, report }
    }

    /// In the order of the job's mailboxes; `None` for one that was not there.
    pub(super) fn marks(&self, id: Uuid) -> Vec<Option<ModSeq>> {
        let piece = |piece| self.get::<Vec<Option<ModSeq>>>(id, Part::Marks(piece));
        (0..).map_while(piece).flatten().collect()
    }

    /// The first ones that were noted stay.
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

    /// Without effect if it is there.
    pub(super) async fn put_once(
        &self,
        id: Uuid,
        part: Part,
        value: &impl Serialize,
    ) -> Result<()> {
        self.propose(system(), self.change(id, part, value, true)?).await
    }

    /// With a line in the audit log. Only a job is written twice.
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
