//! Schedules migration runs. All scheduling state is in the directory, so any node can continue
//! where another stopped.

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::Arc,
    time::Duration,
};

use posthouse_cluster::{CopyRate, NodeId};
use posthouse_directory::{AccountId, Actor, Change, Space, Update, key as setting};
use posthouse_import::Trouble;
use posthouse_store::MailboxId;
use tokio::{
    sync::broadcast::error::RecvError,
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};
use uuid::Uuid;

use crate::{
    Activity, Job, Migrations, Progress, Stage, State,
    control::{ORDERS, PROGRESS, put},
    here::{Fault, Here},
    ledger::hash,
    origin::Whose,
    pace::Pace,
    plan::{KeptPerson, KeptPlan, kept_people, kept_person, kept_plans, key},
    progress::KeptProgress,
    run::{Opened, Run},
    tally::Tally,
};

/// Intervals in time units: between polls, between progress updates, and before a restart after the
/// local store was unavailable.
const LOOK: u32 = 3;
const TELL: u32 = 2;
const INTERRUPTED: u32 = 2;
/// The delay before a failed final run is retried, and the delay before a migration finishes once
/// all its users have been cut over, in milliseconds.
const AGAIN: u64 = 60_000;
const OVER: u64 = 14 * 86_400_000;

/// Runs each migration that is assigned to this node.
#[derive(Clone)]
pub struct Runner {
    all: Migrations,
    node: u64,
    pace: Arc<Pace>,
    scratch: std::path::PathBuf,
    /// One second, or less in tests.
    pub(crate) unit: Duration,
}

/// The reason for a run, in descending order of priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Switch,
    Order(Uuid),
    Time,
}

/// A run that is due.
struct Task {
    id: Uuid,
    plan: Arc<KeptPlan>,
    account: Uuid,
    person: KeptPerson,
    cause: Cause,
    job: Job,
}

/// The actor name for the administrative and mailbox audit logs.
const NAME: &str = "move from elsewhere";

fn actor() -> Actor {
    Actor::System(NAME.into())
}

/// Returns a value that changes whenever anything on which a run depends is changed.
fn state_of(plan: &KeptPlan, person: &KeptPerson) -> String {
    hash(&serde_json::to_vec(&(plan, person)).unwrap_or_default()).to_string()
}

impl Runner {
    /// Creates the scheduler for this node. The data that it stores counts towards `rate`.
    pub fn new(all: Migrations, node: u64, rate: CopyRate) -> Self {
        let pace = Arc::new(Pace::new(&all.stores, rate));
        let scratch = std::env::temp_dir().join(format!("posthouse-unpacked-{node}"));
        Self { all, node, pace, scratch, unit: Duration::from_secs(1) }
    }

    /// Sets the directory for unpacking files, which may be larger than the machine's memory.
    pub fn unpacking_in(self, scratch: std::path::PathBuf) -> Self {
        Self { scratch, ..self }
    }

    /// Runs until the future is dropped, which also cancels its runs.
    pub async fn run(self) {
        let mut updates = self.all.directory.updates();
        let mut tasks = JoinSet::new();
        // The key is the account, so that a mailbox has only one run at a time across all
        // migrations.
        let mut running = HashMap::<Uuid, (Uuid, Cause, Stage, AbortHandle)>::new();
        // The due runs are cached with the time at which they were computed, because checking
        // thousands of users after each run would be slow.
        let mut queues = HashMap::<Uuid, (Instant, Vec<Task>)>::new();
        loop {
            queues.retain(|_, (at, due)| !due.is_empty() && at.elapsed() < self.unit * LOOK);
            let plans: HashMap<_, _> = kept_plans(&self.all.directory).into_iter().collect();
            for (account, (id, cause, stage, task)) in &running {
                let plan = plans.get(id).filter(|plan| self.is_ours(plan));
                if !plan.is_some_and(|plan| self.holds(*id, plan, *account, (*cause, *stage))) {
                    task.abort();
                }
            }
            for (id, plan) in plans.into_iter().filter(|(_, plan)| self.is_ours(plan)) {
                let busy = running.values().filter(|(of, ..)| *of == id).count();
                let free = (plan.settings.at_once as usize).saturating_sub(busy);
                let due = match queues.entry(id) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(_) if free == 0 => continue,
                    Entry::Vacant(new) => {
                        let due = self.due(id, &plan, |it| running.contains_key(it)).await;
                        new.insert((Instant::now(), due))
                    }
                };
                for task in due.1.drain(..free.min(due.1.len())) {
                    let (account, cause, stage) = (task.account, task.cause, task.person.stage);
                    let is_wanted = self.holds(id, &plan, account, (cause, stage));
                    if running.contains_key(&account) || !is_wanted || *task.plan != plan {
                        continue;
                    }
                    self.pace.fills(MailboxId(account), true);
                    running
                        .insert(account, (id, cause, stage, tasks.spawn(self.clone().work(task))));
                }
            }
            let news = async {
                loop {
                    match updates.recv().await {
                        Ok(Update::Document(Space::Migration)) | Err(RecvError::Lagged(_)) => {
                            return;
                        }
                        Ok(Update::Ephemeral(space)) if space == ORDERS => return,
                        Ok(_) => {}
                        Err(RecvError::Closed) => std::future::pending().await,
                    }
                }
            };
            tokio::select! {
                () = sleep(self.unit * LOOK) => {}
                () = news => {}
                Some(ended) = tasks.join_next_with_id() => {
                    let is_fault = ended.as_ref().is_err_and(|error| error.is_panic());
                    let ended = ended.map_or_else(|error| error.id(), |(id, ())| id);
                    for (account, _) in running.extract_if(|_, (.., task)| task.id() == ended) {
                        self.pace.fills(MailboxId(account), false);
                    }
                    if is_fault {
                        sleep(self.unit * LOOK).await;
                    }
                }
            }
        }
    }

    fn is_ours(&self, plan: &KeptPlan) -> bool {
        let directory = &self.all.directory;
        let node = plan.settings.node.map(NodeId).or_else(|| directory.leader());
        node == Some(NodeId(self.node)) && directory.has_quorum()
    }

    /// Returns whether a run should still start or continue.
    fn holds(&self, id: Uuid, plan: &KeptPlan, account: Uuid, began: (Cause, Stage)) -> bool {
        let Some(person) = kept_person(&self.all.directory, id, account) else { return false };
        let is_on = matches!(plan.state, State::Prepared | State::Running);
        is_on
            && match began {
                // The final run itself changes the stage when it completes.
                (Cause::Switch, _) => person.stage != Stage::Before,
                (_, stage) if stage != person.stage => false,
                (Cause::Order(_), _) => self.all.order(id, account).is_some(),
                (Cause::Time, _) => plan.state == State::Running,
            }
    }

    /// Returns the runs that are due, most urgent first. It also finishes an expired migration,
    /// removes deleted users and clears stale progress.
    async fn due(&self, id: Uuid, plan: &KeptPlan, is_busy: impl Fn(&Uuid) -> bool) -> Vec<Task> {
        let (all, now) = (&self.all, self.all.now().0);
        let people = kept_people(&all.directory, id);
        let is_over =
            |(_, it): &(Uuid, KeptPerson)| it.stage == Stage::Switched && it.since + OVER < now;
        if plan.state != State::Finished && !people.is_empty() && people.iter().all(is_over) {
            let _ = all.finish(actor(), id).await;
            return Vec::new();
        }
        let (mut due, shared) = (Vec::new(), Arc::new(plan.clone()));
        for (account, person) in people.into_iter().filter(|(account, _)| !is_busy(account)) {
            if all.directory.account(AccountId(account)).is_none() {
                let _ = all.remove_people(actor(), id, &[account]).await;
                continue;
            }
            let mut kept = all.progress(id, account);
            let state = state_of(plan, &person);
            let is_after = |pause: u64| match &kept.tried {
                Some((at, then)) if *then == state => !kept.is_stuck && now >= at + pause,
                _ => true,
            };
            let order = all.order(id, account).filter(|order| Some(order.id) != kept.order);
            let every = u64::from(plan.settings.every_minutes) * 60_000;
            let (cause, job) = match (plan.state, person.stage, order) {
                (State::Prepared | State::Running, Stage::Switching, _) if is_after(AGAIN) => {
                    (Cause::Switch, Job::Copy)
                }
                (State::Prepared | State::Running, _, Some(it)) => (Cause::Order(it.id), it.job),
                (State::Running, Stage::Before, _) if is_after(every) => (Cause::Time, Job::Copy),
                _ => {
                    if kept.progress.activity == Activity::Working {
                        kept.progress.activity = Activity::Stopped;
                        let _ = all.directory.change(actor(), self.told(id, account, &kept)).await;
                    }
                    continue;
                }
            };
            let since = kept.tried.map_or(0, |(at, _)| at);
            due.push((since, Task { id, plan: shared.clone(), account, person, cause, job }));
        }
        due.sort_by_key(|(since, task)| (task.cause, *since));
        due.into_iter().map(|(_, task)| task).collect()
    }

    fn told(&self, id: Uuid, account: Uuid, kept: &KeptProgress) -> Change {
        self.all.note(PROGRESS, key(id, account), Some(kept))
    }

    fn open(&self, task: &Task) -> Vec<Opened> {
        let (login, own) = (&task.person.login, self.all.unseal(task.id, &task.person.password));
        let origins = task.plan.settings.origins.iter().zip(&task.plan.passwords);
        let open = |(origin, sealed): (&crate::Origin, &Vec<u8>)| {
            let administrator = self.all.unseal(task.id, sealed);
            let [own, administrator] =
                [&own, &administrator].map(|it| it.as_ref().map(|it| it.as_str()));
            let people = (!origin.is_server()).then(|| kept_people(&self.all.directory, task.id));
            let all: Vec<_> = people.into_iter().flatten().map(|(_, one)| one.login).collect();
            let own = own.filter(|_| task.person.password_for.contains(&origin.receiver()));
            let (source, address) = (
                origin.open(&Whose {
                    login,
                    own,
                    administrator,
                    scratch: &self.scratch,
                    all: &all,
                }),
                origin.address(),
            );
            let id = hash(format!("{address}\n{login}").as_bytes());
            Opened { id, address, is_server: origin.is_server(), source }
        };
        origins.map(open).collect()
    }

    async fn work(self, task: Task) {
        let (all, Task { id, account, job, .. }) = (&self.all, &task);
        let (id, account, job, stage) = (*id, *account, *job, task.person.stage);
        let mut kept = all.progress(id, account);
        let (activity, began, copied) =
            (Activity::Working, Some(all.now().0), kept.progress.copied);
        let progress = Progress { activity, job, began, copied, ..Progress::default() };
        let run = Run {
            here: Here { stores: all.stores.clone(), mailbox: MailboxId(account), store: None },
            book: all.book(id, &task.plan, account),
            job,
            follows: stage != Stage::Switched,
            is_last: stage == Stage::Switching,
            max_message: all.directory.integer(setting::SMTP_MAX_MESSAGE),
            unit: self.unit,
            pace: self.pace.clone(),
            clock: all.directory.environment().clock.clone(),
            tally: Tally { progress: progress.into(), ..Tally::default() },
        };
        let tell = async {
            loop {
                let now = run.tally.progress.lock().clone();
                if now != kept.progress {
                    kept.progress = now;
                    let _ = all.directory.change(actor(), self.told(id, account, &kept)).await;
                }
                sleep(self.unit * TELL).await;
            }
        };
        let going = posthouse_store::Actor::server(NAME).does(run.go(self.open(&task)));
        let result = tokio::select! { result = going => result, () = tell => return };
        kept.progress = run.tally.progress.lock().clone();
        kept.progress.failure = result.as_ref().err().map(Fault::to_string);
        if let Err(Fault::Interrupted(why)) = &result {
            tracing::info!(target: "debug", why, "a run of a move begins again");
            let _ = all.directory.change(actor(), self.told(id, account, &kept)).await;
            return sleep(self.unit * INTERRUPTED).await;
        }
        let seconds = run.tally.seconds.lock().ceil() as u64;
        kept.progress.seconds = (job == Job::Rehearsal).then_some(seconds);
        let change = self.ended(&task, kept, &result);
        if all.directory.change(actor(), change).await.is_err() {
            sleep(self.unit * INTERRUPTED).await;
        }
    }

    /// Returns the directory change that records the end of a run.
    fn ended(&self, task: &Task, mut kept: KeptProgress, result: &Result<(), Fault>) -> Change {
        let (now, mut changes) = (self.all.now().0, Vec::new());
        kept.progress.ended = Some(now);
        if result.is_ok() {
            kept.progress.done = kept.progress.new;
        }
        kept.progress.activity = if result.is_ok() { Activity::Done } else { Activity::Failed };
        if let Cause::Order(order) = task.cause {
            kept.order = Some(order);
        }
        if let Err(fault) = result {
            let login = &task.person.login;
            tracing::warn!(target: "warning", "the move of {login} has failed: {fault}");
        }
        if task.job == Job::Copy {
            kept.tried = Some((now, state_of(&task.plan, &task.person)));
            kept.is_stuck = matches!(result, Err(Fault::There(Trouble::Lasting(_))));
            kept.progress.copied = result.as_ref().map_or(kept.progress.copied, |()| Some(now));
        }
        let person = kept_person(&self.all.directory, task.id, task.account);
        let person =
            person.filter(|it| (it.stage, it.since) == (task.person.stage, task.person.since));
        if let (Job::Copy, Ok(()), Some(person @ KeptPerson { stage: Stage::Switching, .. })) =
            (task.job, result, person)
        {
            let person = KeptPerson { stage: Stage::Switched, ..person };
            changes.push(put(key(task.id, task.account), Some(&person)));
        }
        changes.push(self.told(task.id, task.account, &kept));
        Change::All(changes)
    }
}
