//! Administrative operations on migrations. Any node accepts them, and
//! [`crate::MigrationScheduler`] does the work. The caller checks permissions.

use std::collections::HashSet;

use posthouse_auth::Authenticator;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{AccountId, Actor, Change, ChangeError, Directory, Space};
use posthouse_import::{
    Listing,
    files::{Owner, survey},
};
use posthouse_store::Stores;
use serde::{Serialize, de::DeserializeOwned};
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{
    Activity, Job, Person, Plan, Report, Settings, Stage, State,
    ledger::Book,
    plan::{KeptPerson, KeptPlan, kept_people, kept_person, kept_plan, kept_plans, key},
    progress::{KeptProgress, Order},
    sharing::with_ways,
};

/// The ephemeral spaces of the directory that migrations use. Changes to them are not written to
/// the audit log.
pub(crate) const PROGRESS: &str = "migration";
pub(crate) const ORDERS: &str = "migration-order";
/// How long progress records and run requests are kept, in milliseconds.
const KEPT: u64 = 400 * 86_400_000;
const MAX_PLANS: usize = 100;
const MAX_ORIGINS: usize = 8;
/// Maximum number of users in one call, and of changes in one directory transaction.
const MAX_PEOPLE: usize = 20_000;
const PORTION: usize = 500;
/// Maximum length of a name or password, in bytes.
const MAX_TEXT: usize = 1000;

/// An error from an administrative operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The migration, or the user in it, does not exist.
    #[error("there is no such {0}")]
    NotFound(&'static str),
    /// The named field is invalid, for the given reason.
    #[error("{1}")]
    Invalid(&'static str, String),
    /// The operation is not allowed in the current state.
    #[error("{0}")]
    Conflict(String),
    /// The directory rejected the change.
    #[error(transparent)]
    Change(#[from] ChangeError),
    /// A store is unavailable.
    #[error("{0}")]
    Unavailable(String),
}

/// A user to add to a migration.
pub struct NewPerson {
    /// The local account.
    pub account: Uuid,
    /// The user name on the source server. If it is empty, the existing name is kept, or else the
    /// local address is used.
    pub login: String,
    /// The user's password on the source server. `None` keeps the stored password, and an empty
    /// string removes it.
    pub password: Option<Zeroizing<String>>,
}

/// A handle to all migrations of the cluster. It is cheap to create and to clone.
#[derive(Clone)]
pub struct Migrations {
    pub(crate) directory: Directory,
    pub(crate) auth: Authenticator,
    pub(crate) stores: Stores,
}

pub(crate) fn put(key: Vec<u8>, value: Option<&impl Serialize>) -> Change {
    let value = value.and_then(|value| serde_json::to_string(value).ok());
    Change::PutDocument { space: Space::Migration, key, value }
}

fn put_plan(id: Uuid, plan: &KeptPlan) -> Change {
    put(id.as_bytes().to_vec(), Some(plan))
}

fn shown(id: Uuid, plan: KeptPlan) -> Plan {
    let has_passwords = plan.passwords.iter().map(|sealed| !sealed.is_empty()).collect();
    Plan { id, settings: plan.settings, state: plan.state, has_passwords }
}

/// Returns the servers to which users' own passwords are sent.
fn receivers(plan: &KeptPlan) -> Vec<String> {
    let origins = plan.settings.origins.iter().filter(|origin| origin.takes_own_passwords());
    origins.map(|origin| origin.receiver()).collect()
}

fn check_text(field: &'static str, text: &str) -> Result<(), Error> {
    if text.len() > MAX_TEXT || text.contains(['\0', '\r', '\n']) {
        return Err(Error::Invalid(
            field,
            format!("a {field} is one line of {MAX_TEXT} bytes at most"),
        ));
    }
    Ok(())
}

impl Migrations {
    pub fn new(directory: Directory, auth: Authenticator, stores: Stores) -> Self {
        Self { directory, auth, stores }
    }

    /// Returns all migrations, oldest first.
    pub fn plans(&self) -> Vec<Plan> {
        kept_plans(&self.directory).into_iter().map(|(id, plan)| shown(id, plan)).collect()
    }

    /// Returns one migration.
    pub fn plan(&self, id: Uuid) -> Result<Plan, Error> {
        Ok(shown(id, self.kept(id)?))
    }

    /// Returns the users who have files in the migration's file sources, as seen from this node.
    pub async fn owners(&self, id: Uuid) -> Result<Listing<Owner>, Error> {
        let (plan, mut all) = (self.kept(id)?, Listing::from(Vec::new()));
        for (origin, sealed) in plan.settings.origins.iter().zip(&plan.passwords) {
            let crate::Origin::Files { place } = origin else { continue };
            let failed = |why: String| Error::Conflict(format!("{place}: {why}"));
            let opened = place.open(&self.unseal(id, sealed).unwrap_or_default());
            let opened = opened.map_err(|error| failed(error.to_string()))?;
            let found = survey(&*opened).await.map_err(|error| failed(error.to_string()))?;
            all.found.extend(found.found);
            all.problems.extend(found.problems);
        }
        Ok(all)
    }

    /// Creates a migration if `id` is `None`, and otherwise updates one. `passwords` has the
    /// administrator password for each source, in order. `None` keeps the password that is stored
    /// for the same destination.
    pub async fn save(
        &self,
        actor: Actor,
        id: Option<Uuid>,
        settings: Settings,
        passwords: &[Option<Zeroizing<String>>],
    ) -> Result<Plan, Error> {
        self.check(&settings)?;
        let before = id.map(|id| self.open(id)).transpose()?;
        if before.is_none() && self.plans().len() >= MAX_PLANS {
            return Err(Error::Conflict(format!("there are {MAX_PLANS} moves: remove an old one")));
        }
        let id = id.unwrap_or_else(Uuid::now_v7);
        let mut sealed = Vec::new();
        for (place, origin) in settings.origins.iter().enumerate() {
            let kept = || {
                let before = before.as_ref()?;
                let mut all = before.settings.origins.iter().zip(&before.passwords);
                Some(all.find(|(old, _)| old.receiver() == origin.receiver())?.1.clone())
            };
            sealed.push(match passwords.get(place).and_then(Option::as_ref) {
                Some(password) => self.seal(id, password)?,
                None => kept().unwrap_or_default(),
            });
        }
        let first = self.stores.all().first().map_or(1, |store| store.0);
        let (state, store) = before.map_or((State::Prepared, first), |old| (old.state, old.store));
        let plan = KeptPlan { settings, state, passwords: sealed, store };
        self.change(actor, vec![put_plan(id, &plan)]).await?;
        Ok(shown(id, plan))
    }

    fn check(&self, settings: &Settings) -> Result<(), Error> {
        check_text("name", &settings.name)?;
        let is_member = |id| self.directory.nodes().iter().any(|it| it.id == id && it.is_member());
        let addresses: HashSet<_> = settings.origins.iter().map(|it| it.address()).collect();
        let (field, why) = if settings.name.trim().is_empty() {
            ("name", "a move needs a name".to_owned())
        } else if !(1..=MAX_ORIGINS).contains(&settings.origins.len()) {
            ("origins", format!("a move has 1 to {MAX_ORIGINS} origins"))
        } else if let Some(why) = settings.origins.iter().find_map(|it| it.check().err()) {
            ("origins", why)
        } else if addresses.len() < settings.origins.len() {
            ("origins", "an origin is named twice".to_owned())
        } else if !(1..=32).contains(&settings.at_once) {
            ("at_once", "1 to 32 people move at a time".to_owned())
        } else if !(1..=10_080).contains(&settings.every_minutes) {
            ("every_minutes", "runs are 1 to 10080 minutes apart".to_owned())
        } else if settings.node.is_some_and(|id| !is_member(id)) {
            ("node", "there is no such node".to_owned())
        } else {
            return Ok(());
        };
        Err(Error::Invalid(field, why))
    }

    /// Returns the users of a migration with their progress. This reads only from memory.
    pub fn people(&self, plan: Uuid) -> Result<Vec<Person>, Error> {
        let receivers = receivers(&self.kept(plan)?);
        let all = kept_people(&self.directory, plan).into_iter();
        let all = all.filter(|(account, _)| self.directory.account(AccountId(*account)).is_some());
        let shown = |(account, person): (Uuid, KeptPerson)| {
            let kept = self.progress(plan, account);
            let order = self.order(plan, account).filter(|order| Some(order.id) != kept.order);
            let mut progress = kept.progress;
            if let Some(order) = order.filter(|_| progress.activity != Activity::Working) {
                (progress.activity, progress.job) = (Activity::Waiting, order.job);
            }
            let is_for_all = receivers.iter().all(|it| person.password_for.contains(it));
            let (has_password, stage) = (is_for_all && !person.password.is_empty(), person.stage);
            Person { account, login: person.login, has_password, stage, progress }
        };
        Ok(all.map(shown).collect())
    }

    /// Adds users, or changes their source user names and passwords.
    pub async fn set_people(
        &self,
        actor: Actor,
        plan: Uuid,
        people: Vec<NewPerson>,
    ) -> Result<(), Error> {
        let receivers = receivers(&self.open(plan)?);
        if people.len() > MAX_PEOPLE {
            return Err(Error::Invalid("people", format!("{MAX_PEOPLE} people at once at most")));
        }
        let mut changes = Vec::new();
        for new in people {
            let id = AccountId(new.account);
            let account = self.directory.account(id);
            let account = account.filter(|_| self.directory.store_of(id).is_some());
            let account = account.ok_or(Error::NotFound("user"))?;
            check_text("login", &new.login)?;
            let before = kept_person(&self.directory, plan, new.account);
            let mut person = before.clone().unwrap_or_default();
            if !new.login.is_empty() {
                person.login = new.login;
            } else if person.login.is_empty() {
                person.login = self.directory.address_of(&account).unwrap_or_default();
            }
            if let Some(password) = &new.password {
                person.password = self.seal(plan, password)?;
                person.password_for = receivers.clone();
            }
            if before.as_ref() != Some(&person) {
                changes.push(put(key(plan, new.account), Some(&person)));
            }
        }
        self.change(actor, changes).await
    }

    /// Removes users from a migration. Imported data remains, and their ledgers are deleted.
    pub async fn remove_people(
        &self,
        actor: Actor,
        plan: Uuid,
        accounts: &[Uuid],
    ) -> Result<(), Error> {
        let kept = self.kept(plan)?;
        let mut changes = Vec::new();
        for (account, _) in self.chosen(plan, Some(accounts))? {
            self.book(plan, &kept, account).discard().await.map_err(Error::Unavailable)?;
            changes.push(put(key(plan, account), None::<&KeptPerson>));
            for space in [PROGRESS, ORDERS] {
                changes.push(self.note(space, key(plan, account), None::<&Order>));
            }
        }
        self.change(actor, changes).await
    }

    /// Requests one run for these users, or for all. [`Migrations::users`] shows them as waiting or
    /// working until it has finished.
    pub async fn ask(
        &self,
        actor: Actor,
        plan: Uuid,
        job: Job,
        accounts: Option<&[Uuid]>,
    ) -> Result<(), Error> {
        let kept = self.open(plan)?;
        let people = self.chosen(plan, accounts)?;
        let what = match job {
            Job::Survey => "a survey",
            Job::Rehearsal => "a rehearsal",
            Job::Copy => "a run",
        };
        let (name, count) = (&kept.settings.name, people.len());
        let line = format!("asked for {what} of the move {name} for {count} people");
        let mut changes = vec![Change::Audit(line)];
        let order = Order { id: Uuid::new_v4(), job };
        let ordered = |(account, _)| self.note(ORDERS, key(plan, account), Some(&order));
        changes.extend(people.into_iter().map(ordered));
        changes.extend(go_on(plan, kept));
        self.change(actor, changes).await
    }

    /// Starts periodic synchronisation for the users who have not been cut over.
    pub async fn start(&self, actor: Actor, plan: Uuid) -> Result<(), Error> {
        let kept = KeptPlan { state: State::Running, ..self.open(plan)? };
        self.change(actor, vec![put_plan(plan, &kept)]).await
    }

    /// Stops all runs. Nothing is lost, because the next run resumes where they stopped.
    pub async fn stop(&self, actor: Actor, plan: Uuid) -> Result<(), Error> {
        let kept = KeptPlan { state: State::Stopped, ..self.open(plan)? };
        let mut changes = vec![put_plan(plan, &kept)];
        for (account, _) in self.chosen(plan, None)? {
            changes.push(self.note(ORDERS, key(plan, account), None::<&Order>));
        }
        self.change(actor, changes).await
    }

    /// Cuts these users, or all, over to this server, which triggers their final run. If `cut_over`
    /// is false, returns them to the source server.
    pub async fn switch(
        &self,
        actor: Actor,
        plan: Uuid,
        accounts: Option<&[Uuid]>,
        here: bool,
    ) -> Result<(), Error> {
        let kept = self.open(plan)?;
        let mut changes = Vec::new();
        for (account, person) in self.chosen(plan, accounts)? {
            if here == (person.stage == Stage::Before) {
                let stage = if here { Stage::Switching } else { Stage::Before };
                let person = KeptPerson { stage, since: self.now().0, ..person };
                changes.push(put(key(plan, account), Some(&person)));
            }
        }
        changes.extend(go_on(plan, kept).filter(|_| here));
        self.change(actor, changes).await
    }

    /// Finishes a migration and deletes its passwords. This happens automatically two weeks after
    /// the last user was cut over.
    pub async fn finish(&self, actor: Actor, plan: Uuid) -> Result<(), Error> {
        let mut kept = self.kept(plan)?;
        let mut changes = Vec::new();
        for (account, person) in self.chosen(plan, None)? {
            if self.order(plan, account).is_some() {
                changes.push(self.note(ORDERS, key(plan, account), None::<&Order>));
            }
            if !person.password.is_empty() {
                let person = KeptPerson { password: Vec::new(), ..person };
                changes.push(put(key(plan, account), Some(&person)));
            }
        }
        kept.passwords.iter_mut().for_each(Vec::clear);
        kept.state = State::Finished;
        changes.push(put_plan(plan, &kept));
        self.change(actor, changes).await
    }

    /// Deletes a migration with its passwords and reports. Imported data remains.
    pub async fn remove(&self, actor: Actor, plan: Uuid) -> Result<(), Error> {
        self.finish(actor.clone(), plan).await?;
        let all: Vec<_> = self.chosen(plan, None)?.into_iter().map(|(id, _)| id).collect();
        self.remove_people(actor.clone(), plan, &all).await?;
        self.change(actor, vec![put(plan.as_bytes().to_vec(), None::<&KeptPlan>)]).await
    }

    /// Returns the report of a user's last run, which lists the folders and the items that were not
    /// imported. It contains folder names and subjects.
    pub async fn report(&self, plan: Uuid, account: Uuid) -> Result<Report, Error> {
        let kept = self.kept(plan)?;
        self.chosen(plan, Some(&[account]))?;
        self.book(plan, &kept, account).report().await.map_err(Error::Unavailable)
    }

    fn kept(&self, plan: Uuid) -> Result<KeptPlan, Error> {
        kept_plan(&self.directory, plan).ok_or(Error::NotFound("move"))
    }

    /// Loads a migration, and fails if it is finished.
    fn open(&self, plan: Uuid) -> Result<KeptPlan, Error> {
        let kept = self.kept(plan)?;
        if kept.state == State::Finished {
            return Err(Error::Conflict("this move is finished: make a new one".into()));
        }
        Ok(kept)
    }

    fn chosen(
        &self,
        plan: Uuid,
        accounts: Option<&[Uuid]>,
    ) -> Result<Vec<(Uuid, KeptPerson)>, Error> {
        let Some(accounts) = accounts else { return Ok(kept_people(&self.directory, plan)) };
        let found = |id: &Uuid| Some((*id, kept_person(&self.directory, plan, *id)?));
        let all: Option<_> = accounts.iter().map(found).collect();
        all.ok_or(Error::NotFound("person in this move"))
    }

    pub(crate) fn book(&self, plan: Uuid, kept: &KeptPlan, account: Uuid) -> Book {
        let (all, store) = (self.stores.all(), GroupId(kept.store));
        let store =
            if all.contains(&store) { store } else { all.first().copied().unwrap_or(store) };
        Book::new(self.stores.clone(), store, &key(plan, account))
    }

    async fn change(&self, actor: Actor, changes: Vec<Change>) -> Result<(), Error> {
        for portion in with_ways(&self.directory, changes).chunks(PORTION) {
            self.directory.change(actor.clone(), Change::All(portion.to_vec())).await?;
        }
        Ok(())
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.directory.environment().clock.now()
    }

    pub(crate) fn note(&self, space: &str, key: Vec<u8>, value: Option<&impl Serialize>) -> Change {
        let value = value.and_then(|value| serde_json::to_vec(value).ok());
        let expires = Timestamp(self.now().0 + KEPT);
        Change::PutEphemeral { space: space.to_owned(), key, value, expires, only_new: false }
    }

    fn noted<T: DeserializeOwned>(&self, space: &str, plan: Uuid, account: Uuid) -> Option<T> {
        serde_json::from_slice(&self.directory.ephemeral(space, &key(plan, account))?).ok()
    }

    pub(crate) fn progress(&self, plan: Uuid, account: Uuid) -> KeptProgress {
        self.noted(PROGRESS, plan, account).unwrap_or_default()
    }

    pub(crate) fn order(&self, plan: Uuid, account: Uuid) -> Option<Order> {
        self.noted(ORDERS, plan, account)
    }

    fn seal(&self, plan: Uuid, password: &str) -> Result<Vec<u8>, Error> {
        check_text("password", password)?;
        if password.is_empty() {
            return Ok(Vec::new());
        }
        Ok(self.auth.seal(&format!("migration {plan}"), password.as_bytes()))
    }

    pub(crate) fn unseal(&self, plan: Uuid, sealed: &[u8]) -> Option<Zeroizing<String>> {
        let plain = self.auth.unseal(&format!("migration {plan}"), sealed)?;
        String::from_utf8(plain).ok().map(Zeroizing::new)
    }
}

/// Returns the change that lets a stopped migration process requested runs, or `None` if it is not
/// stopped.
fn go_on(plan: Uuid, kept: KeptPlan) -> Option<Change> {
    let is_stopped = kept.state == State::Stopped;
    is_stopped.then(|| put_plan(plan, &KeptPlan { state: State::Prepared, ..kept }))
}
