//! Runs the moves of the stores that this node leads, with bounded concurrency.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{Environment, GroupId};

use super::{
    Driver, Export, Exported, Ledger, MoveError, MoveId, MoveStep, Pace, Places, Progress,
    Standing, Wish, drive::Next,
};
use crate::{Call, Request, RequestId, Response};

/// The interval between checks for due moves.
const LOOK: Duration = Duration::from_secs(1);
/// The time for which a driver continues after this node has lost the lease of its store.
const LEASE_LOST: Duration = Duration::from_secs(3);
/// The delay before a stopped driver is first retried. It doubles with each further failure.
const FIRST_WAIT: Duration = Duration::from_secs(1);
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// The number of additional moves that may run if they only need clean-up. The loss of a store can
/// produce thousands.
const TIDYING: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RunnerOptions {
    /// The number of mailboxes that this node copies concurrently, which is at least 1.
    pub at_once: usize,
    /// The combined rate limit of all moves.
    pub pace: Pace,
}

impl Default for RunnerOptions {
    fn default() -> Self {
        Self { at_once: 2, pace: Pace { bytes_per_second: Some(32 << 20) } }
    }
}

/// Returns the stores that this node currently leads. It must not block.
pub type Led = Arc<dyn Fn() -> Vec<GroupId> + Send + Sync>;

/// Runs the moves of the stores that this node leads. Cheap to clone.
#[derive(Clone)]
pub struct MoveRunner {
    inner: Arc<Inner>,
}

struct Inner {
    env: Environment,
    places: Arc<dyn Places>,
    ledger: Arc<dyn Ledger>,
    led: Led,
    options: Mutex<RunnerOptions>,
    running: Mutex<BTreeMap<MoveId, Arc<Mutex<Progress>>>>,
    waiting: Mutex<HashMap<MoveId, Wait>>,
    stopped: AtomicBool,
    next: Next,
}

/// A move that this node is responsible for.
struct Due {
    wish: Wish,
    /// The store whose leadership makes this node responsible.
    by: GroupId,
    over: bool,
}

/// The backoff state of a move that cannot continue at the moment.
struct Wait {
    until: Duration,
    last: Duration,
    /// One of the move's stores was already lost when the attempt started.
    bereft: bool,
    progress: Progress,
}

impl MoveRunner {
    /// Starts polling for moves until [`MoveRunner::stop`] is called.
    pub fn start(
        env: Environment,
        places: Arc<dyn Places>,
        ledger: Arc<dyn Ledger>,
        led: Led,
        options: RunnerOptions,
    ) -> Self {
        let inner = Inner {
            env: env.clone(),
            places,
            ledger,
            led,
            options: Mutex::new(options),
            running: Mutex::default(),
            waiting: Mutex::default(),
            stopped: AtomicBool::new(false),
            next: Next::default(),
        };
        let runner = Self { inner: Arc::new(inner) };
        let task = runner.clone();
        env.spawner.spawn("moves", Box::pin(async move { task.run().await }));
        runner
    }

    /// Replaces the options. Running moves keep their old options.
    pub fn set_options(&self, options: RunnerOptions) {
        *self.inner.options.lock() = options;
    }

    /// Stops all moves on this node. Another node may resume them.
    pub fn stop(&self) {
        self.inner.stopped.store(true, Ordering::SeqCst);
    }

    /// Returns the moves that are running or waiting on this node, sorted by id.
    pub fn progress(&self) -> Vec<Progress> {
        let mut all: BTreeMap<MoveId, Progress> = BTreeMap::new();
        for (id, wait) in self.inner.waiting.lock().iter() {
            all.insert(*id, wait.progress.clone());
        }
        for (id, progress) in self.inner.running.lock().iter() {
            all.insert(*id, progress.lock().clone());
        }
        all.into_values().collect()
    }

    async fn run(&self) {
        while !self.is_stopped() {
            for due in self.due().await {
                self.begin(due);
            }
            self.inner.env.clock.sleep(LOOK).await;
        }
    }

    fn is_stopped(&self) -> bool {
        self.inner.stopped.load(Ordering::SeqCst)
    }

    /// Returns the moves of the stores that this node leads. Moves that a store has started come
    /// first, regardless of the directory, followed by the requested ones.
    async fn due(&self) -> Vec<Due> {
        let (led, ledger) = ((self.inner.led)(), &self.inner.ledger);
        let is_bereft = |wish: &Wish| self.is_bereft(wish);
        let mut seen = HashSet::new();
        let mut due = Vec::new();
        for store in &led {
            for wish in self.begun(*store).await {
                let standing = ledger.standing(wish.id);
                let over =
                    is_bereft(&wish) || !matches!(standing, Standing::Wanted | Standing::Unknown);
                if seen.insert(wish.id) {
                    due.push(Due { wish, by: *store, over });
                }
            }
        }
        for wish in ledger.wishes() {
            let over = is_bereft(&wish);
            // If a store is lost, the leader of the mailbox's current store finishes the move.
            let by = if over { ledger.home(wish.mailbox) } else { Some(wish.from) };
            let Some(by) = by.filter(|by| led.contains(by)) else { continue };
            if seen.insert(wish.id) {
                let over = over || ledger.standing(wish.id) == Standing::Ending;
                due.push(Due { wish, by, over });
            }
        }
        due
    }

    fn is_bereft(&self, wish: &Wish) -> bool {
        let ledger = &self.inner.ledger;
        ledger.is_lost(wish.from) || ledger.is_lost(wish.to)
    }

    /// Returns the outgoing moves that a store has started, and the incoming moves that their
    /// source may have lost or finished.
    async fn begun(&self, store: GroupId) -> Vec<Wish> {
        let ledger = &self.inner.ledger;
        let mut begun = match self.ask(store, Export::Departures).await {
            Some(Exported::Departures(departures)) => departures
                .into_iter()
                .map(|one| Wish { id: one.id, mailbox: one.mailbox, from: store, to: one.to })
                .collect(),
            _ => Vec::new(),
        };
        if ledger.level() >= MoveStep::INHERIT_LEVEL
            && let Some(Exported::Arrivals(arrivals)) = self.ask(store, Export::Arrivals).await
        {
            let wish = |(id, mailbox, from)| Wish { id, mailbox, from, to: store };
            let is_left = |wish: &Wish| {
                let standing = ledger.standing(wish.id);
                ledger.is_lost(wish.from) || matches!(standing, Standing::Moved | Standing::Ended)
            };
            begun.extend(arrivals.into_iter().map(wish).filter(is_left));
        }
        begun
    }

    /// Reads from a store. Returns `None` on failure, and the next poll retries.
    async fn ask(&self, store: GroupId, what: Export) -> Option<Exported> {
        let (id, at) = (RequestId(self.inner.env.random.u128()), self.inner.env.clock.now());
        let call = Call { id, at, request: Request::Export(what) };
        match self.inner.places.call(store, call).await {
            Ok(Response::Exported(exported)) => Some(exported),
            _ => None,
        }
    }

    fn begin(&self, Due { wish, by, over }: Due) {
        let inner = &self.inner;
        let now = inner.env.clock.monotonic();
        let options = *inner.options.lock();
        let mut running = inner.running.lock();
        // The loss of a store cancels the backoff, because the awaited store will never respond.
        let bereft = self.is_bereft(&wish);
        let waits = |wait: &Wait| wait.until > now && wait.bereft == bereft;
        let waits = inner.waiting.lock().get(&wish.id).is_some_and(waits);
        let room = options.at_once.max(1) + if over { TIDYING } else { 0 };
        let full = running.len() >= room;
        if waits || full || running.contains_key(&wish.id) {
            return;
        }
        let (led, runner) = (inner.led.clone(), self.clone());
        // A busy leader occasionally loses its lease for a moment. Each step checks leadership
        // anyway.
        let (clock, last) = (inner.env.clock.clone(), Mutex::new(now));
        let mine = Arc::new(move || {
            let (now, mut last) = (clock.monotonic(), last.lock());
            if led().contains(&by) {
                *last = now;
            }
            !runner.is_stopped() && now.saturating_sub(*last) <= LEASE_LOST
        });
        let driver = Driver::new(
            inner.env.clone(),
            inner.places.clone(),
            inner.ledger.clone(),
            wish,
            options.pace,
            mine,
        )
        .sharing(inner.next.clone());
        running.insert(wish.id, driver.progress());
        drop(running);
        let runner = self.clone();
        let task = async move {
            let outcome = driver.drive().await;
            runner.ended(wish, bereft, outcome.err(), driver.progress().lock().clone());
        };
        inner.env.spawner.spawn("move", Box::pin(task));
    }

    fn ended(&self, wish: Wish, bereft: bool, error: Option<MoveError>, progress: Progress) {
        let now = self.inner.env.clock.monotonic();
        let mut waiting = self.inner.waiting.lock();
        match error {
            None => drop(waiting.remove(&wish.id)),
            Some(MoveError::Later(why)) => {
                // Progress resets the backoff, because a busy leader occasionally loses its lease.
                let before =
                    waiting.get(&wish.id).filter(|wait| wait.progress.items >= progress.items);
                let last = before.map(|wait| wait.last * 2);
                let last = last.unwrap_or(FIRST_WAIT).min(LONGEST_WAIT);
                tracing::warn!(target: "warning", mailbox = ?wish.mailbox, from = wish.from.0,
                    to = wish.to.0, reason = ?why, "the move of a mailbox waits");
                let until = now + last;
                waiting.insert(wish.id, Wait { until, last, bereft, progress });
            }
        }
        drop(waiting);
        self.inner.running.lock().remove(&wish.id);
    }
}
