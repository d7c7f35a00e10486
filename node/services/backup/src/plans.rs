//! Backup plans, stored as directory documents so that every node has them.

mod state;

use std::{collections::HashMap, sync::Arc};

use jiff::tz::TimeZone;
use parking_lot::Mutex;
use posthouse_auth::Authenticator;
use posthouse_cluster::{Environment, Timestamp};
use posthouse_directory::{Actor, Change, Directory, Space};
use posthouse_remote_storage::{Location, Place};
use serde::{Deserialize, Serialize};
use uuid::Uuid;
use zeroize::Zeroizing;

pub(crate) use self::state::State;
use crate::{
    BackupError, Job, PlanInput, PlanView, Repository, Result, Retention, Timetable,
    file::passphrase_problem,
    repository::keys::{Key, Wrapped},
};

/// The cluster level that backup plans require.
const LEVEL: u32 = 12;
const MOST: usize = 16;
/// The vault contexts of the repository key and the target's secret.
const KEY: &str = "backup key";
const SECRET: &str = "backup place";

/// A backup plan as stored in the directory.
#[derive(Clone, Serialize, Deserialize)]
pub struct Plan {
    pub(crate) id: Uuid,
    pub(crate) name: String,
    pub(crate) location: Location,
    /// The target's password or secret key, encrypted by the vault.
    secret: Vec<u8>,
    /// The repository key, encrypted by the vault.
    key: Vec<u8>,
    /// The repository key wrapped with the passphrase, so that it can be rewritten if the target
    /// loses it.
    pub(crate) wrapped: Wrapped,
    pub(crate) timetable: Timetable,
    pub(crate) retention: Retention,
    pub(crate) rehearsal_days: u32,
    pub(crate) paused: bool,
    /// The time at which the plan was created or resumed. No earlier run counts as missed.
    pub(crate) since: Timestamp,
    /// The time at which the plan got its current target.
    pub(crate) placed: Timestamp,
}

/// Opens the backup target at a location, given its secret.
pub(crate) type Opener = Arc<dyn Fn(&Location, &str) -> Result<Arc<dyn Place>> + Send + Sync>;
/// A repository with the location and the encrypted secret that were used to open it.
type Opened = (Location, Vec<u8>, Repository);

/// The cluster's backup plans. The value is cheap to clone and should be reused, because it caches
/// open repositories.
#[derive(Clone)]
pub struct Plans {
    pub(crate) directory: Directory,
    auth: Authenticator,
    pub(crate) env: Environment,
    pub(crate) zone: TimeZone,
    pub(crate) opener: Opener,
    open: Arc<Mutex<HashMap<Uuid, Opened>>>,
}

fn invalid(field: &'static str, problem: Option<impl Into<String>>) -> Result<()> {
    problem.map_or(Ok(()), |problem| Err(BackupError::Invalid(field, problem.into())))
}

impl Plans {
    /// Creates the service. Schedules use this machine's time zone.
    pub fn new(directory: Directory, auth: Authenticator, env: Environment) -> Self {
        let opener: Opener = Arc::new(|location, secret| Ok(location.open(secret)?));
        Self { directory, auth, env, zone: TimeZone::system(), opener, open: Arc::default() }
    }

    pub(crate) fn all(&self) -> Vec<Plan> {
        let all = self.directory.documents(Space::BackupPlan, &[]);
        let mut all: Vec<Plan> =
            all.iter().filter_map(|one| serde_json::from_str(&one.1).ok()).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        self.open.lock().retain(|id, _| all.iter().any(|plan| plan.id == *id));
        all
    }

    pub(crate) fn plan(&self, id: Uuid) -> Result<Plan> {
        let text = self.directory.document(Space::BackupPlan, id.as_bytes());
        text.and_then(|text| serde_json::from_str(&text).ok()).ok_or(BackupError::NoSuch("plan"))
    }

    /// Returns all plans, sorted by name.
    pub fn list(&self) -> Vec<PlanView> {
        self.all().into_iter().map(|plan| self.view_of(plan)).collect()
    }

    pub fn view(&self, id: Uuid) -> Result<PlanView> {
        self.plan(id).map(|plan| self.view_of(plan))
    }

    fn unseal(&self, context: &str, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>> {
        let secret = self.auth.unseal(context, sealed).map(Zeroizing::new);
        secret.ok_or_else(|| {
            BackupError::storage("the secrets of the plan cannot be read: make it anew")
        })
    }

    fn key(&self, plan: &Plan) -> Result<Key> {
        Key::of(&self.unseal(KEY, &plan.key)?).ok_or(BackupError::Newer)
    }

    fn place(&self, location: &Location, secret: &[u8]) -> Result<Arc<dyn Place>> {
        (self.opener)(location, &String::from_utf8_lossy(&self.unseal(SECRET, secret)?))
    }

    /// Returns the repository of a plan without contacting its target.
    pub fn repository(&self, plan: Uuid) -> Result<Repository> {
        let plan = self.plan(plan)?;
        if let Some((location, secret, repository)) = self.open.lock().get(&plan.id)
            && (location, secret) == (&plan.location, &plan.secret)
        {
            return Ok(repository.clone());
        }
        let repository =
            Repository::new(self.place(&plan.location, &plan.secret)?, self.key(&plan)?);
        self.open.lock().insert(plan.id, (plan.location, plan.secret, repository.clone()));
        Ok(repository)
    }

    pub(crate) fn cluster(&self) -> u128 {
        self.directory.cluster_id().unwrap_or_default()
    }

    fn check(&self, id: Uuid, input: &PlanInput) -> Result<()> {
        if self.directory.level() < LEVEL {
            return Err(BackupError::unavailable(
                "plans for backups need all nodes to have this release",
            ));
        }
        let (name, others) = (input.name.trim(), self.all());
        let others: Vec<_> = others.iter().filter(|plan| plan.id != id).collect();
        let is_name = (1..=64).contains(&name.chars().count()) && !name.contains(char::is_control);
        invalid("name", (!is_name).then_some("a name has 1 to 64 characters"))?;
        let is_taken = others.iter().any(|plan| plan.name.eq_ignore_ascii_case(name));
        invalid("name", is_taken.then_some("another plan has this name"))?;
        invalid("name", (others.len() >= MOST).then(|| format!("there are at most {MOST} plans")))?;
        invalid("timetable", input.timetable.problem())?;
        invalid("retention", input.retention.problem())?;
        invalid("rehearsal_days", (input.rehearsal_days > 366).then_some("at most 366 days"))?;
        invalid("passphrase", input.passphrase.as_ref().and_then(|text| passphrase_problem(text)))
    }

    /// Creates a plan if `id` is `None`, or updates one. A new target is tested first, and the
    /// wrapped key is written to it.
    pub async fn save(&self, actor: Actor, id: Option<Uuid>, input: PlanInput) -> Result<PlanView> {
        let before = id.map(|id| self.plan(id)).transpose()?;
        let (id, now) = (id.unwrap_or_else(Uuid::new_v4), self.env.clock.now());
        self.check(id, &input)?;
        let same = before.as_ref().filter(|before| before.location == input.location);
        let location = match same {
            Some(_) => input.location,
            None => input.location.settled().await?,
        };
        let same = before.as_ref().filter(|before| before.location == location);
        let secret = match (&input.secret, same) {
            (Some(secret), _) => self.auth.seal(SECRET, secret.as_bytes()),
            (None, Some(same)) => same.secret.clone(),
            // The secret for one server is never sent to another.
            (None, None) if location.needs_secret() => {
                return Err(BackupError::Invalid(
                    "secret",
                    "this place needs its password or secret key".into(),
                ));
            }
            (None, None) => self.auth.seal(SECRET, &[]),
        };
        let passphrase = input.passphrase.as_ref().map(|text| text.as_str());
        let (key, wrapped) = match same.filter(|_| input.secret.is_none() && passphrase.is_none()) {
            // This path does not contact the target, so it works while the target is unavailable.
            Some(same) => (same.key.clone(), same.wrapped.clone()),
            None => {
                self.settle(self.place(&location, &secret)?, before.as_ref(), passphrase).await?
            }
        };
        let goes_on =
            before.as_ref().filter(|before| !before.paused && before.timetable == input.timetable);
        let plan = Plan {
            id,
            name: input.name.trim().to_owned(),
            location,
            secret,
            key,
            wrapped,
            since: goes_on.map_or(now, |before| before.since),
            placed: same.map_or(now, |same| same.placed),
            timetable: input.timetable,
            retention: input.retention,
            rehearsal_days: input.rehearsal_days,
            paused: input.paused,
        };
        let mut text = format!("let the backups {:?} go to {}", plan.name, plan.location);
        if before.is_some() && passphrase.is_some() {
            text.push_str(", under another passphrase");
        }
        if plan.paused && before.is_some_and(|before| !before.paused) {
            self.change(actor.clone(), self.unwishing(id)).await?;
        }
        self.put(actor, &plan, text).await?;
        Ok(self.view_of(plan))
    }

    /// Ensures that the target holds the plan's key, wrapped with the passphrase. Returns the key
    /// in vault-encrypted and in wrapped form.
    async fn settle(
        &self,
        place: Arc<dyn Place>,
        before: Option<&Plan>,
        passphrase: Option<&str>,
    ) -> Result<(Vec<u8>, Wrapped)> {
        let (repository, wrapped) = match (before, passphrase) {
            (Some(before), _) => {
                let repository = Repository::new(place, self.key(before)?);
                let mut wrapped = repository.newest_key(&before.wrapped).await?;
                if let Some(passphrase) = passphrase {
                    repository.is_of(self.cluster()).await?;
                    wrapped = repository.key().wrap(passphrase, wrapped.number() + 1).await?;
                }
                (repository, wrapped)
            }
            (None, Some(passphrase)) => match Repository::find(place.clone(), passphrase).await? {
                Some(found) if self.all().iter().any(|plan| found.0.key().is_in(&plan.wrapped)) => {
                    return Err(BackupError::Another);
                }
                Some(found) => found,
                None => Repository::begin(place, passphrase).await?,
            },
            (None, None) => {
                return Err(BackupError::Invalid("passphrase", "a plan needs a passphrase".into()));
            }
        };
        match repository.is_of(self.cluster()).await {
            Ok(()) => drop(repository.keep_key(&wrapped).await?),
            // Another cluster's repository can still be read.
            Err(BackupError::NotOurs) => {}
            Err(error) => return Err(error),
        }
        Ok((self.auth.seal(KEY, repository.key().bytes()), wrapped))
    }

    async fn put(&self, actor: Actor, plan: &Plan, text: String) -> Result<()> {
        let value = Some(serde_json::to_string(plan).map_err(BackupError::storage)?);
        let put = Change::PutDocument {
            space: Space::BackupPlan,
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
        let key = self.plan(id)?.id.as_bytes().to_vec();
        let mut all = self.forgetting(id);
        all.push(Change::PutDocument { space: Space::BackupPlan, key, value: None });
        self.change(actor, all).await
    }

    /// Requests a job, which starts immediately or after the running job.
    pub async fn ask(&self, actor: Actor, id: Uuid, job: Job) -> Result<PlanView> {
        let what = if job == Job::Backup { "backup" } else { "rehearsal" };
        let text = format!("asked for a {what} by the plan {:?}", self.plan(id)?.name);
        self.change(actor, vec![self.wishing(id, job), Change::Audit(text)]).await?;
        self.view(id)
    }

    /// Makes this cluster the repository's writer and requests a backup. The previous writer can
    /// only read afterwards.
    pub async fn take_over(&self, actor: Actor, id: Uuid) -> Result<PlanView> {
        let (mut plan, repository) = (self.plan(id)?, self.repository(id)?);
        // The passphrase may have changed after the restore point from which this cluster was
        // restored.
        plan.wrapped = repository.newest_key(&plan.wrapped).await?;
        plan.placed = self.env.clock.now();
        repository.take_turn(self.cluster(), true).await?;
        let text = format!("took over the backups at {}", plan.location);
        self.put(actor.clone(), &plan, text).await?;
        self.ask(actor, id, Job::Backup).await
    }
}
