//! Administrative operations on migrations. Any node accepts them, and
//! [`crate::MigrationScheduler`] does the work. The caller checks permissions.

use std::collections::HashSet;

use posthouse_auth::Authenticator;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, Directory, DocumentSpace, Feature, UnreadableDocument,
    Writes, note_write,
};
use posthouse_import::{
    Listing,
    files::{FileOwner, discover_owners},
};
use posthouse_store::Stores;
use serde::{Serialize, de::DeserializeOwned};
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{
    MigrationActivity, MigrationJob, MigrationPlan, MigrationReport, MigrationSettings,
    MigrationSource, MigrationStage, MigrationState, MigrationUser,
    ledger::LedgerStore,
    older_ciphers,
    plan::{StoredPlan, StoredUser, key, stored_plan, stored_plans, stored_user, stored_users},
    progress::{RunRequest, StoredProgress},
    split_domain::with_routing_changes,
};

/// The ephemeral spaces of the directory that migrations use. Changes to them are not written to
/// the audit log.
pub(crate) const PROGRESS_SPACE: &str = "migration";
pub(crate) const REQUEST_SPACE: &str = "migration-order";
/// How long progress records and run requests are kept, in milliseconds.
const EPHEMERAL_TTL_MS: u64 = 400 * 86_400_000;
const MAX_PLANS: usize = 100;
const MAX_ORIGINS: usize = 8;
/// Maximum number of patterns for excluded folders.
const MAX_EXCLUSIONS: usize = 200;
/// Maximum number of users in one call, and of changes in one directory transaction.
const MAX_USERS: usize = 20_000;
const BATCH_SIZE: usize = 500;
/// Maximum length of a name or password, in bytes.
const MAX_TEXT: usize = 1000;

/// An error from an administrative operation.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// A stored document that the operation depends on is unreadable.
    #[error(transparent)]
    Unreadable(#[from] UnreadableDocument),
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
pub struct NewMigrationUser {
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

pub(crate) fn put_document(key: Vec<u8>, value: Option<&impl Serialize>) -> Change {
    let value = value.and_then(|value| serde_json::to_string(value).ok());
    Change::PutDocument { space: DocumentSpace::Migration, key, value }
}

fn put_plan(id: Uuid, plan: &StoredPlan) -> Change {
    put_document(id.as_bytes().to_vec(), Some(plan))
}

fn plan_view(id: Uuid, plan: StoredPlan) -> MigrationPlan {
    let has_passwords = plan.passwords.iter().map(|sealed| !sealed.is_empty()).collect();
    MigrationPlan { id, settings: plan.settings, state: plan.state, has_passwords }
}

/// Returns the servers to which users' own passwords are sent.
fn password_destinations(plan: &StoredPlan) -> Vec<String> {
    let origins = plan.settings.origins.iter().filter(|origin| origin.uses_user_passwords());
    origins.map(|origin| origin.password_destination()).collect()
}

fn validate_text(field: &'static str, text: &str) -> Result<(), MigrationError> {
    if text.len() > MAX_TEXT || text.contains(['\0', '\r', '\n']) {
        return Err(MigrationError::Invalid(
            field,
            format!("the {field} must be a single line of at most {MAX_TEXT} bytes"),
        ));
    }
    Ok(())
}

impl Migrations {
    pub fn new(directory: Directory, auth: Authenticator, stores: Stores) -> Self {
        Self { directory, auth, stores }
    }

    /// Returns all migrations, oldest first.
    pub fn plans(&self) -> Vec<MigrationPlan> {
        stored_plans(&self.directory).into_iter().map(|(id, plan)| plan_view(id, plan)).collect()
    }

    /// Returns one migration.
    pub fn plan(&self, id: Uuid) -> Result<MigrationPlan, MigrationError> {
        Ok(plan_view(id, self.load_plan(id)?))
    }

    /// Returns the users who have files in the migration's file sources, as seen from this node.
    pub async fn file_owners(&self, id: Uuid) -> Result<Listing<FileOwner>, MigrationError> {
        let (plan, mut all) = (self.load_plan(id)?, Listing::from(Vec::new()));
        for (origin, sealed) in plan.settings.origins.iter().zip(&plan.passwords) {
            let MigrationSource::Files { place: location } = origin else { continue };
            let failed = |reason: String| MigrationError::Conflict(format!("{location}: {reason}"));
            let opened = location.open(&self.unseal(id, sealed).unwrap_or_default());
            let opened = opened.map_err(|error| failed(error.to_string()))?;
            let found =
                discover_owners(&*opened).await.map_err(|error| failed(error.to_string()))?;
            all.items.extend(found.items);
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
        settings: MigrationSettings,
        passwords: &[Option<Zeroizing<String>>],
    ) -> Result<MigrationPlan, MigrationError> {
        self.validate(&settings)?;
        let before = id.map(|id| self.load_unfinished(id)).transpose()?;
        if before.is_none() && self.plans().len() >= MAX_PLANS {
            return Err(MigrationError::Conflict(format!(
                "the limit of {MAX_PLANS} migrations is reached: delete an old one"
            )));
        }
        let id = id.unwrap_or_else(Uuid::now_v7);
        let mut sealed = Vec::new();
        for (index, origin) in settings.origins.iter().enumerate() {
            let stored = || {
                let before = before.as_ref()?;
                let mut all = before.settings.origins.iter().zip(&before.passwords);
                Some(
                    all.find(|(old, _)| {
                        old.password_destination() == origin.password_destination()
                    })?
                    .1
                    .clone(),
                )
            };
            sealed.push(match passwords.get(index).and_then(Option::as_ref) {
                Some(password) => self.seal(id, password)?,
                None => stored().unwrap_or_default(),
            });
        }
        let mut changes =
            older_ciphers::audit_changes(before.as_ref().map(|old| &old.settings), &settings);
        let first = self.stores.all().first().map_or(1, |store| store.0);
        let (state, store) =
            before.map_or((MigrationState::Prepared, first), |old| (old.state, old.store));
        let plan = StoredPlan { settings, state, passwords: sealed, store };
        changes.insert(0, put_plan(id, &plan));
        self.change(actor, changes).await?;
        Ok(plan_view(id, plan))
    }

    fn validate(&self, settings: &MigrationSettings) -> Result<(), MigrationError> {
        validate_text("name", &settings.name)?;
        for pattern in &settings.excluded_folders {
            validate_text("excluded_folders", pattern)?;
        }
        let is_member = |id| self.directory.nodes().iter().any(|it| it.id == id && it.is_member());
        let addresses: HashSet<_> = settings.origins.iter().map(|it| it.address()).collect();
        let (field, reason) = if settings.name.trim().is_empty() {
            ("name", "a migration requires a name".to_owned())
        } else if !(1..=MAX_ORIGINS).contains(&settings.origins.len()) {
            ("origins", format!("a migration must have 1 to {MAX_ORIGINS} sources"))
        } else if settings.excluded_folders.len() > MAX_EXCLUSIONS {
            ("excluded_folders", format!("at most {MAX_EXCLUSIONS} patterns can be excluded"))
        } else if let Some(reason) = settings.origins.iter().find_map(|it| it.validate().err()) {
            ("origins", reason)
        } else if addresses.len() < settings.origins.len() {
            ("origins", "a source is listed twice".to_owned())
        } else if settings.origins.iter().any(MigrationSource::allows_older_ciphers)
            && !self.directory.supports(Feature::OlderCiphers)
        {
            ("origins", "older ciphers can be allowed once all nodes are updated".to_owned())
        } else if !(1..=32).contains(&settings.at_once) {
            ("at_once", "the number of concurrent users must be between 1 and 32".to_owned())
        } else if !(1..=10_080).contains(&settings.every_minutes) {
            (
                "every_minutes",
                "the interval between runs must be between 1 and 10080 minutes".to_owned(),
            )
        } else if settings.node.is_some_and(|id| !is_member(id)) {
            ("node", "there is no such node".to_owned())
        } else {
            return Ok(());
        };
        Err(MigrationError::Invalid(field, reason))
    }

    /// Returns the users of a migration with their progress. This reads only from memory.
    pub fn users(&self, plan: Uuid) -> Result<Vec<MigrationUser>, MigrationError> {
        let destinations = password_destinations(&self.load_plan(plan)?);
        let all = stored_users(&self.directory, plan).into_iter();
        let all = all.filter(|(account, _)| self.directory.account(AccountId(*account)).is_some());
        let to_view = |(account, user): (Uuid, StoredUser)| {
            let stored = self.progress(plan, account);
            let request =
                self.run_request(plan, account).filter(|request| Some(request.id) != stored.order);
            let mut progress = stored.progress;
            if let Some(request) =
                request.filter(|_| progress.activity != MigrationActivity::Working)
            {
                (progress.activity, progress.job) = (MigrationActivity::Waiting, request.job);
            }
            let is_for_all = destinations.iter().all(|it| user.password_for.contains(it));
            let (has_password, stage) = (is_for_all && !user.password.is_empty(), user.stage);
            MigrationUser { account, login: user.login, has_password, stage, progress }
        };
        Ok(all.map(to_view).collect())
    }

    /// Adds users, or changes their source user names and passwords.
    pub async fn set_users(
        &self,
        actor: Actor,
        plan: Uuid,
        users: Vec<NewMigrationUser>,
    ) -> Result<(), MigrationError> {
        let destinations = password_destinations(&self.load_unfinished(plan)?);
        if users.len() > MAX_USERS {
            return Err(MigrationError::Invalid(
                "people",
                format!("at most {MAX_USERS} users can be added in one request"),
            ));
        }
        let mut changes = Vec::new();
        for new in users {
            let id = AccountId(new.account);
            let account = self.directory.account(id);
            let account = account.filter(|_| self.directory.store_of(id).is_some());
            let account = account.ok_or(MigrationError::NotFound("user"))?;
            validate_text("login", &new.login)?;
            let before = stored_user(&self.directory, plan, new.account);
            let mut user = before.clone().unwrap_or_default();
            if !new.login.is_empty() {
                user.login = new.login;
            } else if user.login.is_empty() {
                user.login = self.directory.address_of(&account).unwrap_or_default();
            }
            if let Some(password) = &new.password {
                user.password = self.seal(plan, password)?;
                user.password_for = destinations.clone();
            }
            if before.as_ref() != Some(&user) {
                changes.push(put_document(key(plan, new.account), Some(&user)));
            }
        }
        self.change(actor, changes).await
    }

    /// Removes users from a migration. Imported data remains, and their ledgers are deleted.
    pub async fn remove_users(
        &self,
        actor: Actor,
        plan: Uuid,
        accounts: &[Uuid],
    ) -> Result<(), MigrationError> {
        let stored = self.load_plan(plan)?;
        let mut changes = Vec::new();
        for (account, _) in self.select_users(plan, Some(accounts))? {
            self.ledger_store(plan, &stored, account)
                .delete()
                .await
                .map_err(MigrationError::Unavailable)?;
            changes.push(put_document(key(plan, account), None::<&StoredUser>));
            for space in [PROGRESS_SPACE, REQUEST_SPACE] {
                changes.push(self.put_ephemeral(space, key(plan, account), None::<&RunRequest>));
            }
        }
        self.change(actor, changes).await
    }

    /// Requests one run for these users, or for all. [`Migrations::users`] shows them as waiting or
    /// working until it has finished.
    pub async fn request_run(
        &self,
        actor: Actor,
        plan: Uuid,
        job: MigrationJob,
        accounts: Option<&[Uuid]>,
    ) -> Result<(), MigrationError> {
        let stored = self.load_unfinished(plan)?;
        let users = self.select_users(plan, accounts)?;
        let what = match job {
            MigrationJob::Survey => "a connection test",
            MigrationJob::DryRun => "a dry run",
            MigrationJob::Copy => "a run",
        };
        let (name, count) = (&stored.settings.name, users.len());
        let line = format!("requested {what} of the migration {name} for {count} users");
        let mut changes = vec![Change::Audit(line)];
        let request = RunRequest { id: Uuid::new_v4(), job };
        let to_change =
            |(account, _)| self.put_ephemeral(REQUEST_SPACE, key(plan, account), Some(&request));
        changes.extend(users.into_iter().map(to_change));
        changes.extend(resume(plan, stored));
        self.change(actor, changes).await
    }

    /// Starts periodic synchronisation for the users who have not been cut over.
    pub async fn start(&self, actor: Actor, plan: Uuid) -> Result<(), MigrationError> {
        let stored = StoredPlan { state: MigrationState::Running, ..self.load_unfinished(plan)? };
        self.change(actor, vec![put_plan(plan, &stored)]).await
    }

    /// Stops all runs. Nothing is lost, because the next run resumes where they stopped.
    pub async fn stop(&self, actor: Actor, plan: Uuid) -> Result<(), MigrationError> {
        let stored = StoredPlan { state: MigrationState::Stopped, ..self.load_unfinished(plan)? };
        let mut changes = vec![put_plan(plan, &stored)];
        for (account, _) in self.select_users(plan, None)? {
            changes.push(self.put_ephemeral(
                REQUEST_SPACE,
                key(plan, account),
                None::<&RunRequest>,
            ));
        }
        self.change(actor, changes).await
    }

    /// Cuts these users, or all, over to this server, which triggers their final run. If `cut_over`
    /// is false, returns them to the source server.
    pub async fn set_cutover(
        &self,
        actor: Actor,
        plan: Uuid,
        accounts: Option<&[Uuid]>,
        cut_over: bool,
    ) -> Result<(), MigrationError> {
        let stored = self.load_unfinished(plan)?;
        let mut changes = Vec::new();
        for (account, user) in self.select_users(plan, accounts)? {
            if cut_over == (user.stage == MigrationStage::Before) {
                let stage =
                    if cut_over { MigrationStage::Switching } else { MigrationStage::Before };
                let user = StoredUser { stage, since: self.now().0, ..user };
                changes.push(put_document(key(plan, account), Some(&user)));
            }
        }
        changes.extend(resume(plan, stored).filter(|_| cut_over));
        self.change(actor, changes).await
    }

    /// Finishes a migration and deletes its passwords. This happens automatically two weeks after
    /// the last user was cut over.
    pub async fn finish(&self, actor: Actor, plan: Uuid) -> Result<(), MigrationError> {
        let mut stored = self.load_plan(plan)?;
        let mut changes = Vec::new();
        for (account, user) in self.select_users(plan, None)? {
            if self.run_request(plan, account).is_some() {
                changes.push(self.put_ephemeral(
                    REQUEST_SPACE,
                    key(plan, account),
                    None::<&RunRequest>,
                ));
            }
            if !user.password.is_empty() {
                let user = StoredUser { password: Vec::new(), ..user };
                changes.push(put_document(key(plan, account), Some(&user)));
            }
        }
        stored.passwords.iter_mut().for_each(Vec::clear);
        stored.state = MigrationState::Finished;
        changes.push(put_plan(plan, &stored));
        self.change(actor, changes).await
    }

    /// Deletes a migration with its passwords and reports. Imported data remains.
    pub async fn remove(&self, actor: Actor, plan: Uuid) -> Result<(), MigrationError> {
        if stored_plan(&self.directory, plan).is_err() {
            // The migration's record is unreadable. Its ledgers cannot be deleted, because only
            // that record names the store that holds them.
            let users = self.directory.scan::<StoredUser>(plan.as_bytes()).into_iter();
            let users = users.map(|(key, _)| Change::remove::<StoredUser>(key));
            return self
                .change(actor, users.chain([Change::remove::<StoredPlan>(plan)]).collect())
                .await;
        }
        self.finish(actor.clone(), plan).await?;
        let all: Vec<_> = self.select_users(plan, None)?.into_iter().map(|(id, _)| id).collect();
        self.remove_users(actor.clone(), plan, &all).await?;
        self.change(actor, vec![put_document(plan.as_bytes().to_vec(), None::<&StoredPlan>)]).await
    }

    /// Returns the report of a user's last run, which lists the folders and the items that were not
    /// imported. It contains folder names and subjects.
    pub async fn report(
        &self,
        plan: Uuid,
        account: Uuid,
    ) -> Result<MigrationReport, MigrationError> {
        let stored = self.load_plan(plan)?;
        self.select_users(plan, Some(&[account]))?;
        self.ledger_store(plan, &stored, account)
            .report()
            .await
            .map_err(MigrationError::Unavailable)
    }

    fn load_plan(&self, plan: Uuid) -> Result<StoredPlan, MigrationError> {
        stored_plan(&self.directory, plan)?.ok_or(MigrationError::NotFound("migration"))
    }

    /// Loads a migration, and fails if it is finished.
    fn load_unfinished(&self, plan: Uuid) -> Result<StoredPlan, MigrationError> {
        let stored = self.load_plan(plan)?;
        if stored.state == MigrationState::Finished {
            return Err(MigrationError::Conflict(
                "this migration is finished: create a new one".into(),
            ));
        }
        Ok(stored)
    }

    fn select_users(
        &self,
        plan: Uuid,
        accounts: Option<&[Uuid]>,
    ) -> Result<Vec<(Uuid, StoredUser)>, MigrationError> {
        let Some(accounts) = accounts else { return Ok(stored_users(&self.directory, plan)) };
        let found = |id: &Uuid| Some((*id, stored_user(&self.directory, plan, *id)?));
        let all: Option<_> = accounts.iter().map(found).collect();
        all.ok_or(MigrationError::NotFound("user in this migration"))
    }

    pub(crate) fn ledger_store(
        &self,
        plan: Uuid,
        stored: &StoredPlan,
        account: Uuid,
    ) -> LedgerStore {
        let (all, store) = (self.stores.all(), GroupId(stored.store));
        let store =
            if all.contains(&store) { store } else { all.first().copied().unwrap_or(store) };
        LedgerStore::new(self.stores.clone(), store, &key(plan, account))
    }

    async fn change(&self, actor: Actor, changes: Vec<Change>) -> Result<(), MigrationError> {
        // An empty list reaches no state machine that could report this. A batch overrides it.
        note_write(Writes::Unchanged);
        for batch in with_routing_changes(&self.directory, changes).chunks(BATCH_SIZE) {
            self.directory.change(actor.clone(), Change::All(batch.to_vec())).await?;
        }
        Ok(())
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.directory.clock_status().stamp()
    }

    pub(crate) fn put_ephemeral(
        &self,
        space: &str,
        key: Vec<u8>,
        value: Option<&impl Serialize>,
    ) -> Change {
        let value = value.and_then(|value| serde_json::to_vec(value).ok());
        let expires = Timestamp(self.now().0 + EPHEMERAL_TTL_MS);
        Change::PutEphemeral { space: space.to_owned(), key, value, expires, only_new: false }
    }

    fn read_ephemeral<T: DeserializeOwned>(
        &self,
        space: &str,
        plan: Uuid,
        account: Uuid,
    ) -> Option<T> {
        serde_json::from_slice(&self.directory.ephemeral(space, &key(plan, account))?).ok()
    }

    pub(crate) fn progress(&self, plan: Uuid, account: Uuid) -> StoredProgress {
        self.read_ephemeral(PROGRESS_SPACE, plan, account).unwrap_or_default()
    }

    pub(crate) fn run_request(&self, plan: Uuid, account: Uuid) -> Option<RunRequest> {
        self.read_ephemeral(REQUEST_SPACE, plan, account)
    }

    fn seal(&self, plan: Uuid, password: &str) -> Result<Vec<u8>, MigrationError> {
        validate_text("password", password)?;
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
fn resume(plan: Uuid, kept: StoredPlan) -> Option<Change> {
    let is_stopped = kept.state == MigrationState::Stopped;
    is_stopped.then(|| put_plan(plan, &StoredPlan { state: MigrationState::Prepared, ..kept }))
}
