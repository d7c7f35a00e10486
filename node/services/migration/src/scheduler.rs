//! Schedules migration runs. All scheduling state is in the directory, so any node can continue
//! where another stopped.

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::Arc,
    time::Duration,
};

use posthouse_cluster::{CopyRateLimiter, NodeId};
use posthouse_directory::{
    AccountId, Actor, Change, DirectoryUpdate, DocumentSpace, key as setting,
};
use posthouse_import::{ResolverLoader, SourceError};
use posthouse_jobs::wait_for_event;
use posthouse_store::MailboxId;
use tokio::{
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};
use uuid::Uuid;

use crate::{
    MigrationActivity, MigrationJob, MigrationProgress, MigrationStage, MigrationState, Migrations,
    context::MigrationRun,
    control::{PROGRESS_SPACE, REQUEST_SPACE, put_document},
    credentials::SourceCredentials,
    ledger::hash,
    plan::{StoredPlan, StoredUser, key, stored_plan, stored_plans, stored_user, stored_users},
    progress::StoredProgress,
    run::OpenedSource,
    target::{RunError, TargetMailbox},
    throttle::Throttle,
    tracker::ProgressTracker,
    x500::X500Cache,
};

/// The interval between polls, the interval between progress updates, and the delay before a run
/// restarts after the local store was unavailable. All are multiples of `time_unit`.
const POLL_INTERVAL: u32 = 3;
const PROGRESS_INTERVAL: u32 = 2;
const RESTART_DELAY: u32 = 2;
/// The delay before a failed final run is retried, and the delay before a migration finishes once
/// all its users have been cut over, in milliseconds.
const FINAL_RUN_RETRY_MS: u64 = 60_000;
const AUTO_FINISH_MS: u64 = 14 * 86_400_000;

/// Runs each migration that is assigned to this node.
#[derive(Clone)]
pub struct MigrationScheduler {
    migrations: Migrations,
    node: u64,
    throttle: Arc<Throttle>,
    scratch: std::path::PathBuf,
    load_resolver: ResolverLoader,
    /// One second, or less in tests.
    pub(crate) time_unit: Duration,
}

/// The reason for a run, in descending order of priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum RunTrigger {
    Cutover,
    Request(Uuid),
    Schedule,
}

/// A run that is due.
struct RunTask {
    id: Uuid,
    plan: Arc<StoredPlan>,
    account: Uuid,
    user: StoredUser,
    trigger: RunTrigger,
    job: MigrationJob,
}

/// A run that has been started.
struct ActiveRun {
    /// The id of the migration.
    id: Uuid,
    trigger: RunTrigger,
    /// The stage of the user at the start of the run.
    stage: MigrationStage,
    task: AbortHandle,
}

/// The actor name for the administrative and mailbox audit logs.
const ACTOR_NAME: &str = "migration";

pub(crate) fn actor() -> Actor {
    Actor::System(ACTOR_NAME.into())
}

fn affects_schedule(update: &DirectoryUpdate) -> bool {
    match update {
        DirectoryUpdate::Document(DocumentSpace::Migration) => true,
        DirectoryUpdate::Ephemeral(space) => *space == REQUEST_SPACE,
        _ => false,
    }
}

/// Returns a value that changes whenever anything on which a run depends is changed.
fn config_fingerprint(plan: &StoredPlan, user: &StoredUser) -> String {
    hash(&serde_json::to_vec(&(plan, user)).unwrap_or_default()).to_string()
}

impl MigrationScheduler {
    /// Creates the scheduler for this node. The data that it stores counts towards `rate`.
    pub fn new(migrations: Migrations, node: u64, rate: CopyRateLimiter) -> Self {
        let throttle = Arc::new(Throttle::new(&migrations.stores, rate));
        let scratch = std::env::temp_dir().join(format!("posthouse-unpacked-{node}"));
        let load_resolver =
            X500Cache::loader(migrations.directory.clone(), migrations.auth.clone());
        Self {
            migrations,
            node,
            throttle,
            scratch,
            load_resolver,
            time_unit: Duration::from_secs(1),
        }
    }

    /// Sets the directory for unpacking files, which may be larger than the machine's memory.
    pub fn with_scratch_dir(self, scratch: std::path::PathBuf) -> Self {
        Self { scratch, ..self }
    }

    /// Runs until the future is dropped, which also cancels its runs.
    pub async fn run(self) {
        let mut updates = self.migrations.directory.updates();
        let mut tasks = JoinSet::new();
        // The key is the account, so that a mailbox has only one run at a time across all
        // migrations.
        let mut running = HashMap::<Uuid, ActiveRun>::new();
        // The due runs are cached with the time at which they were computed, because checking
        // thousands of users after each run would be slow.
        let mut queues = HashMap::<Uuid, (Instant, Vec<RunTask>)>::new();
        loop {
            queues.retain(|_, (at, due)| {
                !due.is_empty() && at.elapsed() < self.time_unit * POLL_INTERVAL
            });
            let plans: HashMap<_, _> =
                stored_plans(&self.migrations.directory).into_iter().collect();
            for (account, ActiveRun { id, trigger, stage, task }) in &running {
                let plan = plans.get(id).filter(|plan| self.runs_on_this_node(plan));
                if !plan.is_some_and(|plan| {
                    self.is_still_wanted(*id, plan, *account, (*trigger, *stage))
                }) {
                    task.abort();
                }
            }
            for (id, plan) in plans.into_iter().filter(|(_, plan)| self.runs_on_this_node(plan)) {
                let busy = running.values().filter(|run| run.id == id).count();
                let free = (plan.settings.at_once as usize).saturating_sub(busy);
                let due = match queues.entry(id) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(_) if free == 0 => continue,
                    Entry::Vacant(new) => {
                        let due = self.due_runs(id, &plan, |it| running.contains_key(it)).await;
                        new.insert((Instant::now(), due))
                    }
                };
                for task in due.1.drain(..free.min(due.1.len())) {
                    let (account, trigger, stage) = (task.account, task.trigger, task.user.stage);
                    let is_wanted = self.is_still_wanted(id, &plan, account, (trigger, stage));
                    // A request can be newer than `plans`, and must not run with former settings.
                    let is_current = stored_plan(&self.migrations.directory, id)
                        .is_ok_and(|now| now.as_ref() == Some(&*task.plan));
                    if running.contains_key(&account) || !is_wanted || !is_current {
                        continue;
                    }
                    self.throttle.set_migrating(MailboxId(account), true);
                    let task = tasks.spawn(self.clone().execute(task));
                    running.insert(account, ActiveRun { id, trigger, stage, task });
                }
            }
            tokio::select! {
                () = sleep(self.time_unit * POLL_INTERVAL) => {}
                () = wait_for_event(&mut updates, affects_schedule) => {}
                Some(ended) = tasks.join_next_with_id() => {
                    let has_panicked = ended.as_ref().is_err_and(|error| error.is_panic());
                    let ended = ended.map_or_else(|error| error.id(), |(id, ())| id);
                    for (account, _) in running.extract_if(|_, run| run.task.id() == ended) {
                        self.throttle.set_migrating(MailboxId(account), false);
                    }
                    if has_panicked {
                        sleep(self.time_unit * POLL_INTERVAL).await;
                    }
                }
            }
        }
    }

    fn runs_on_this_node(&self, plan: &StoredPlan) -> bool {
        let directory = &self.migrations.directory;
        let node = plan.settings.node.map(NodeId).or_else(|| directory.leader());
        node == Some(NodeId(self.node)) && directory.has_quorum()
    }

    /// Returns whether a run should still start or continue.
    fn is_still_wanted(
        &self,
        id: Uuid,
        plan: &StoredPlan,
        account: Uuid,
        began: (RunTrigger, MigrationStage),
    ) -> bool {
        let Some(user) = stored_user(&self.migrations.directory, id, account) else { return false };
        let is_on = matches!(plan.state, MigrationState::Prepared | MigrationState::Running);
        is_on
            && match began {
                // The final run changes the user's stage when it completes, so it is cancelled only
                // if the cutover has been undone.
                (RunTrigger::Cutover, _) => user.stage != MigrationStage::Before,
                (_, stage) if stage != user.stage => false,
                (RunTrigger::Request(_), _) => self.migrations.run_request(id, account).is_some(),
                (RunTrigger::Schedule, _) => plan.state == MigrationState::Running,
            }
    }

    /// Returns the runs that are due, most urgent first. It also finishes an expired migration,
    /// removes deleted users and clears stale progress.
    async fn due_runs(
        &self,
        id: Uuid,
        plan: &StoredPlan,
        is_busy: impl Fn(&Uuid) -> bool,
    ) -> Vec<RunTask> {
        let (migrations, now) = (&self.migrations, self.migrations.now().0);
        let users = stored_users(&migrations.directory, id);
        let status = migrations.directory.clock_status();
        let expiry_time = status.expiry_time_for(Duration::from_millis(AUTO_FINISH_MS));
        let is_expired = |(_, it): &(Uuid, StoredUser)| {
            it.stage == MigrationStage::Switched && it.since + AUTO_FINISH_MS < expiry_time.0
        };
        if plan.state != MigrationState::Finished
            && !users.is_empty()
            && users.iter().all(is_expired)
        {
            let _ = migrations.finish(actor(), id).await;
            return Vec::new();
        }
        let (mut due, shared) = (Vec::new(), Arc::new(plan.clone()));
        for (account, user) in users.into_iter().filter(|(account, _)| !is_busy(account)) {
            if migrations.directory.account(AccountId(account)).is_none() {
                let _ = migrations.remove_users(actor(), id, &[account]).await;
                continue;
            }
            let mut stored = migrations.progress(id, account);
            let state = config_fingerprint(plan, &user);
            let is_after = |delay: u64| match &stored.tried {
                Some((at, then)) if *then == state => !stored.is_stuck && now >= at + delay,
                _ => true,
            };
            let request = migrations
                .run_request(id, account)
                .filter(|request| Some(request.id) != stored.order);
            let interval = u64::from(plan.settings.every_minutes) * 60_000;
            let (trigger, job) = match (plan.state, user.stage, request) {
                (
                    MigrationState::Prepared | MigrationState::Running,
                    MigrationStage::Switching,
                    _,
                ) if is_after(FINAL_RUN_RETRY_MS) => (RunTrigger::Cutover, MigrationJob::Copy),
                (MigrationState::Prepared | MigrationState::Running, _, Some(it)) => {
                    (RunTrigger::Request(it.id), it.job)
                }
                (MigrationState::Running, MigrationStage::Before, _) if is_after(interval) => {
                    (RunTrigger::Schedule, MigrationJob::Copy)
                }
                _ => {
                    if stored.progress.activity == MigrationActivity::Working {
                        stored.progress.activity = MigrationActivity::Stopped;
                        let _ = migrations
                            .directory
                            .change(actor(), self.progress_change(id, account, &stored))
                            .await;
                    }
                    continue;
                }
            };
            let since = stored.tried.map_or(0, |(at, _)| at);
            due.push((since, RunTask { id, plan: shared.clone(), account, user, trigger, job }));
        }
        due.sort_by_key(|(since, task)| (task.trigger, *since));
        due.into_iter().map(|(_, task)| task).collect()
    }

    fn progress_change(&self, id: Uuid, account: Uuid, stored: &StoredProgress) -> Change {
        self.migrations.put_ephemeral(PROGRESS_SPACE, key(id, account), Some(stored))
    }

    fn open_sources(&self, task: &RunTask) -> Vec<OpenedSource> {
        let (login, user_password) =
            (&task.user.login, self.migrations.unseal(task.id, &task.user.password));
        let all = &task.plan.settings.origins;
        let account = self.migrations.directory.account(AccountId(task.account));
        // Exchange serves public folders only over EWS, and a room has no mail here.
        let is_room = account.as_ref().is_some_and(|it| it.user().is_none());
        let is_special = is_room || account.is_some_and(|it| it.is_public());
        let needs_ews = is_special && all.iter().any(|it| it.is_ews());
        let origins = all.iter().zip(&task.plan.passwords);
        let origins = origins.filter(|(it, _)| !needs_ews || it.is_ews() || !it.is_server());
        let kerio_route = crate::MigrationSource::kerio_route(all);
        let needs_only_store = is_room && kerio_route.is_some();
        let origins = origins.filter(|(it, _)| !(needs_only_store && it.is_kerio()));
        let open = |(origin, sealed): (&crate::MigrationSource, &Vec<u8>)| {
            let administrator_password = self.migrations.unseal(task.id, sealed);
            let [user_password, administrator_password] = [&user_password, &administrator_password]
                .map(|it| it.as_ref().map(|it| it.as_str()));
            let users =
                (!origin.is_server()).then(|| stored_users(&self.migrations.directory, task.id));
            let all_logins: Vec<_> =
                users.into_iter().flatten().map(|(_, one)| one.login).collect();
            let user_password = user_password
                .filter(|_| task.user.password_for.contains(&origin.password_destination()));
            let (source, address) = (
                origin.open(&SourceCredentials {
                    login,
                    user_password,
                    administrator_password,
                    scratch: &self.scratch,
                    all_logins: &all_logins,
                    kerio_route: kerio_route.clone(),
                }),
                origin.address(),
            );
            let id = hash(format!("{address}\n{login}").as_bytes());
            OpenedSource { id, address, is_server: origin.is_server(), source }
        };
        origins.map(open).collect()
    }

    /// Returns the accounts of a migration's users by source name. The account for public folders
    /// is omitted, because it borrows the name of a user.
    fn source_logins(&self, id: Uuid) -> HashMap<String, Uuid> {
        let directory = &self.migrations.directory;
        let mut users = stored_users(directory, id);
        users.retain(|(id, _)| directory.account(AccountId(*id)).is_some_and(|it| !it.is_public()));
        users.into_iter().map(|(account, user)| (user.login.to_lowercase(), account)).collect()
    }

    async fn execute(self, task: RunTask) {
        let (migrations, RunTask { id, account, job, .. }) = (&self.migrations, &task);
        let (id, account, job, stage) = (*id, *account, *job, task.user.stage);
        let mut stored = migrations.progress(id, account);
        let (activity, began, copied) =
            (MigrationActivity::Working, Some(migrations.now().0), stored.progress.copied);
        let progress =
            MigrationProgress { activity, job, began, copied, ..MigrationProgress::default() };
        let run = MigrationRun {
            target: TargetMailbox {
                stores: migrations.stores.clone(),
                mailbox: MailboxId(account),
                store: None,
            },
            directory: migrations.directory.clone(),
            source_logins: self.source_logins(id),
            load_resolver: self.load_resolver.clone(),
            excluded_folders: task.plan.settings.excluded_folders.clone(),
            ledger_store: migrations.ledger_store(id, &task.plan, account),
            job,
            syncs_changes: stage != MigrationStage::Switched,
            is_final: stage == MigrationStage::Switching,
            max_message_size: migrations.directory.integer(setting::MESSAGE_SIZE_LIMIT),
            time_unit: self.time_unit,
            throttle: self.throttle.clone(),
            clock: migrations.directory.environment().clock.clone(),
            tracker: ProgressTracker { progress: progress.into(), ..ProgressTracker::default() },
        };
        let report_progress = async {
            loop {
                let now = run.tracker.progress.lock().clone();
                if now != stored.progress {
                    stored.progress = now;
                    let _ = migrations
                        .directory
                        .change(actor(), self.progress_change(id, account, &stored))
                        .await;
                }
                sleep(self.time_unit * PROGRESS_INTERVAL).await;
            }
        };
        let started = tokio::time::Instant::now();
        let running =
            posthouse_store::Actor::server(ACTOR_NAME).scope(run.execute(self.open_sources(&task)));
        let result = tokio::select! { result = running => result, () = report_progress => return };
        stored.progress = run.tracker.progress.lock().clone();
        stored.progress.failure = result.as_ref().err().map(RunError::to_string);
        if let Err(RunError::Interrupted(why)) = &result {
            tracing::info!(target: "debug", why, "migration run interrupted; restarting");
            let _ = migrations
                .directory
                .change(actor(), self.progress_change(id, account, &stored))
                .await;
            return sleep(self.time_unit * RESTART_DELAY).await;
        }
        // A dry run has listed all folders and fetched everything but most of the mail.
        let unsampled = *run.tracker.estimated_seconds.lock();
        let seconds = (started.elapsed().as_secs_f64() + unsampled).ceil() as u64;
        stored.progress.seconds = (job == MigrationJob::DryRun).then_some(seconds);
        let change = self.completion_change(&task, stored, &result);
        if migrations.directory.change(actor(), change).await.is_err() {
            sleep(self.time_unit * RESTART_DELAY).await;
        }
    }

    /// Returns the directory change that records the end of a run.
    fn completion_change(
        &self,
        task: &RunTask,
        mut stored: StoredProgress,
        result: &Result<(), RunError>,
    ) -> Change {
        let (now, mut changes) = (self.migrations.now().0, Vec::new());
        stored.progress.ended = Some(now);
        if result.is_ok() {
            stored.progress.done = stored.progress.new;
        }
        stored.progress.activity =
            if result.is_ok() { MigrationActivity::Done } else { MigrationActivity::Failed };
        if let RunTrigger::Request(request) = task.trigger {
            stored.order = Some(request);
        }
        if let Err(error) = result {
            let login = &task.user.login;
            tracing::warn!(target: "warning", "migration of {login} failed: {error}");
        }
        if task.job == MigrationJob::Copy {
            stored.tried = Some((now, config_fingerprint(&task.plan, &task.user)));
            stored.is_stuck = matches!(result, Err(RunError::Source(SourceError::Permanent(_))));
            stored.progress.copied = result.as_ref().map_or(stored.progress.copied, |()| Some(now));
        }
        let user = stored_user(&self.migrations.directory, task.id, task.account);
        let user = user.filter(|it| (it.stage, it.since) == (task.user.stage, task.user.since));
        if let (
            MigrationJob::Copy,
            Ok(()),
            Some(user @ StoredUser { stage: MigrationStage::Switching, .. }),
        ) = (task.job, result, user)
        {
            let user = StoredUser { stage: MigrationStage::Switched, ..user };
            changes.push(put_document(key(task.id, task.account), Some(&user)));
        }
        changes.push(self.progress_change(task.id, task.account, &stored));
        Change::All(changes)
    }
}
