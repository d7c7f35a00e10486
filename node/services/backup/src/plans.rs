//! Backup plans, stored as directory documents so that every node has them.

mod alerts;
mod backup_target;
mod state;

use std::{collections::HashMap, sync::Arc};

use jiff::tz::TimeZone;
use parking_lot::Mutex;
use posthouse_auth::Authenticator;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_directory::{Actor, Change, Directory, Document, DocumentSpace};
use posthouse_net::egress;
use posthouse_remote_storage::{StorageError, StorageLocation};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use self::backup_target::{CachedRepository, TargetOpener};
pub(crate) use self::state::PlanState;
use crate::{
    BackupError, BackupJob, BackupRetention, BackupSchedule, DrillReport, PlanInput, PlanView,
    Result, file::passphrase_problem, repository::keys::WrappedKey,
};

const MAX_PLANS: usize = 16;

/// A backup plan as stored in the directory.
#[derive(Clone, Serialize, Deserialize)]
pub struct BackupPlan {
    pub(crate) id: Uuid,
    pub(crate) name: String,
    pub(crate) location: StorageLocation,
    /// The target's password or secret key, encrypted by the vault.
    secret: Vec<u8>,
    /// The repository key, encrypted by the vault.
    key: Vec<u8>,
    /// The repository key wrapped with the passphrase, so that it can be rewritten if the target
    /// loses it.
    pub(crate) wrapped: WrappedKey,
    pub(crate) timetable: BackupSchedule,
    pub(crate) retention: BackupRetention,
    #[serde(rename = "rehearsal_days")]
    pub(crate) restore_test_days: u32,
    pub(crate) paused: bool,
    /// The time at which the plan was created or resumed. Runs that were scheduled before this time
    /// do not count as missed.
    pub(crate) since: Timestamp,
    /// The time at which the plan got its current target.
    pub(crate) placed: Timestamp,
}

impl Document for BackupPlan {
    const SPACE: DocumentSpace = DocumentSpace::BackupPlan;
    type Key = Uuid;
}

/// The cluster's backup plans. The value is cheap to clone and should be reused, because it caches
/// open repositories.
#[derive(Clone)]
pub struct BackupPlans {
    pub(crate) directory: Directory,
    auth: Authenticator,
    pub(crate) env: Environment,
    pub(crate) zone: TimeZone,
    pub(crate) opener: TargetOpener,
    repositories: Arc<Mutex<HashMap<Uuid, CachedRepository>>>,
}

fn reject_if(field: &'static str, problem: Option<impl Into<String>>) -> Result<()> {
    problem.map_or(Ok(()), |problem| Err(BackupError::Invalid(field, problem.into())))
}

impl BackupPlans {
    /// Creates the service. Schedules use this machine's time zone.
    pub fn new(directory: Directory, auth: Authenticator, env: Environment) -> Self {
        let opener: TargetOpener = Arc::new(|location, secret| Ok(location.open(secret)?));
        Self {
            directory,
            auth,
            env,
            zone: TimeZone::system(),
            opener,
            repositories: Arc::default(),
        }
    }

    pub(crate) fn all(&self) -> Vec<BackupPlan> {
        let mut all: Vec<_> =
            self.directory.get_all::<BackupPlan>().into_iter().map(|(_, plan)| plan).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        self.repositories.lock().retain(|id, _| all.iter().any(|plan| plan.id == *id));
        all
    }

    pub(crate) fn plan(&self, id: Uuid) -> Result<BackupPlan> {
        self.directory.get(id)?.ok_or(BackupError::NotFound("backup job"))
    }

    /// Returns all plans, sorted by name.
    pub fn list(&self) -> Vec<PlanView> {
        self.all().into_iter().map(|plan| self.view_of(plan)).collect()
    }

    pub fn view(&self, id: Uuid) -> Result<PlanView> {
        self.plan(id).map(|plan| self.view_of(plan))
    }

    /// Counts the restore points that a plan keeps now, but would delete with this retention.
    pub async fn count_expiring(&self, id: Uuid, retention: BackupRetention) -> Result<u64> {
        let current = self.view(id)?.retention;
        let points = self.repository(id)?.points().await?;
        let all: Vec<_> = points.iter().rev().map(|one| (one.id, one.at, one.complete)).collect();
        let kept = retention.points_to_keep(&all, &self.zone);
        Ok(current.points_to_keep(&all, &self.zone).difference(&kept).count() as u64)
    }

    pub(crate) fn cluster_id(&self) -> u128 {
        self.directory.cluster_id().unwrap_or_default()
    }

    fn validate(&self, id: Uuid, input: &PlanInput) -> Result<()> {
        let (name, others) = (input.name.trim(), self.all());
        let others: Vec<_> = others.iter().filter(|plan| plan.id != id).collect();
        let is_valid_name =
            (1..=64).contains(&name.chars().count()) && !name.contains(char::is_control);
        reject_if("name", (!is_valid_name).then_some("the name must have 1 to 64 characters"))?;
        let is_taken = others.iter().any(|plan| plan.name.eq_ignore_ascii_case(name));
        reject_if("name", is_taken.then_some("another backup job has this name"))?;
        reject_if(
            "name",
            (others.len() >= MAX_PLANS)
                .then(|| format!("at most {MAX_PLANS} backup jobs are allowed")),
        )?;
        reject_if("timetable", input.timetable.problem())?;
        reject_if("retention", input.retention.problem())?;
        reject_if(
            "rehearsal_days",
            (input.restore_test_days > 366)
                .then_some("the restore test interval must not exceed 366 days"),
        )?;
        reject_if("passphrase", input.passphrase.as_ref().and_then(|text| passphrase_problem(text)))
    }

    /// Creates a plan if `id` is `None`, or updates one. A new target is tested first, and the
    /// wrapped key is written to it.
    pub async fn save(&self, actor: Actor, id: Option<Uuid>, input: PlanInput) -> Result<PlanView> {
        let previous = id.map(|id| self.plan(id)).transpose()?;
        let (id, now) = (id.unwrap_or_else(Uuid::new_v4), self.env.clock.now());
        self.validate(id, &input)?;
        let same = previous.as_ref().filter(|previous| previous.location == input.location);
        let location = match same {
            Some(_) => input.location,
            None => input.location.resolve().await?,
        };
        let same = previous.as_ref().filter(|previous| previous.location == location);
        let secret =
            self.seal_secret(input.secret.as_ref().map(|text| text.as_str()), &location, same)?;
        let passphrase = input.passphrase.as_ref().map(|text| text.as_str());
        let (key, wrapped) = match same.filter(|_| input.secret.is_none() && passphrase.is_none()) {
            // The location, secret and passphrase are unchanged, so the target is not contacted.
            // The plan can therefore be edited while the target is unavailable.
            Some(same) => (same.key.clone(), same.wrapped.clone()),
            None => {
                self.prepare_repository(
                    self.open_target(&location, &secret)?,
                    previous.as_ref(),
                    passphrase,
                )
                .await?
            }
        };
        let continued = previous.as_ref().filter(|previous| {
            let is_resumed = previous.paused && !input.paused;
            !is_resumed && previous.timetable == input.timetable
        });
        let plan = BackupPlan {
            id,
            name: input.name.trim().to_owned(),
            location,
            secret,
            key,
            wrapped,
            since: continued.map_or(now, |previous| previous.since),
            placed: same.map_or(now, |same| same.placed),
            timetable: input.timetable,
            retention: input.retention,
            restore_test_days: input.restore_test_days,
            paused: input.paused,
        };
        let mut text =
            format!("saved the backup job {:?} with the destination {}", plan.name, plan.location);
        if previous.is_some() && passphrase.is_some() {
            text.push_str(", with a new passphrase");
        }
        if plan.paused && previous.is_some_and(|previous| !previous.paused) {
            self.change(actor.clone(), self.clear_requests(id)).await?;
        }
        self.put(actor, &plan, text).await?;
        Ok(self.view_of(plan))
    }

    async fn put(&self, actor: Actor, plan: &BackupPlan, text: String) -> Result<()> {
        let value = Some(serde_json::to_string(plan).map_err(BackupError::storage)?);
        let put = Change::PutDocument {
            space: DocumentSpace::BackupPlan,
            key: plan.id.as_bytes().to_vec(),
            value,
        };
        self.change(actor, vec![put, Change::Audit(text)]).await
    }

    async fn change(&self, actor: Actor, all: Vec<Change>) -> Result<()> {
        self.directory.change(actor, Change::All(all)).await.map_err(BackupError::unavailable)
    }

    /// Removes a plan and stops its running job. The backups stay on the target.
    pub async fn remove(&self, actor: Actor, id: Uuid) -> Result<()> {
        if !self.directory.contains::<BackupPlan>(id) {
            return Err(BackupError::NotFound("backup job"));
        }
        self.save_tested(id, &[]).await?;
        self.save_damaged_packs(id, &[]).await?;
        let mut all = self.clear_state(id);
        all.push(Change::remove::<BackupPlan>(id));
        self.change(actor, all).await
    }

    /// Requests a job, which starts immediately or after the running job.
    pub async fn request_job(&self, actor: Actor, id: Uuid, job: BackupJob) -> Result<PlanView> {
        if job == BackupJob::Backup {
            egress::check().map_err(StorageError::from)?;
        }
        let what = if job == BackupJob::Backup { "backup" } else { "restore test" };
        let text = format!("requested a {what} for the backup job {:?}", self.plan(id)?.name);
        self.change(actor, vec![self.request_change(id, job), Change::Audit(text)]).await?;
        self.view(id)
    }

    /// Returns the report of the last restore test, with the result for each mailbox.
    pub fn drill_report(&self, id: Uuid) -> Result<DrillReport> {
        let plan = self.plan(id)?;
        Ok(DrillReport {
            domain: self.directory.cluster_name(),
            summary: self.state(id).restore_test.ok_or(BackupError::NotFound("restore test"))?,
            mailboxes: self.tested(id).collect(),
            destination: plan.location.to_string(),
            job: plan.name,
        })
    }

    /// Makes this cluster the repository's writer and requests a backup. The previous writer can
    /// only read afterwards.
    pub async fn take_over(&self, actor: Actor, id: Uuid) -> Result<PlanView> {
        let (mut plan, repository) = (self.plan(id)?, self.repository(id)?);
        // The wrapped key is reloaded from the target, because the passphrase may have changed
        // since the backup from which this cluster was restored.
        plan.wrapped = repository.newest_key(&plan.wrapped).await?;
        plan.placed = self.env.clock.now();
        repository.acquire_token(self.cluster_id(), true).await?;
        let text = format!("took over the backups at {}", plan.location);
        self.put(actor.clone(), &plan, text).await?;
        self.request_job(actor, id, BackupJob::Backup).await
    }
}
