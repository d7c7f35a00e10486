//! Runs the moves of the stores that this node leads, with bounded concurrency.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    panic::AssertUnwindSafe,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures_util::FutureExt;
use parking_lot::Mutex;
use posthouse_cluster::{Backoff, Environment, GroupId};

use super::{
    ExportRequest, ExportResponse, MoveDriver, MoveError, MoveId, MoveProgress, MoveRateLimit,
    MoveRegistry, MoveRequest, MoveStatus, MoveTransport, rate_limit::RateSchedule,
};
use crate::{Call, Request, RequestId, Response};

/// The interval between checks for due moves.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which a driver continues after this node has lost the lease of its store.
const LEASE_GRACE_PERIOD: Duration = Duration::from_secs(3);
/// The delays before a stopped driver is retried.
const BACKOFF: Backoff = Backoff::from_secs(1, 60);

/// The number of additional moves that may run if they only need clean-up. The loss of a store can
/// produce thousands.
const MAX_CLEANUP_MOVES: usize = 16;
/// The number of finished moves whose progress is remembered. It is small, because nodes exchange
/// the progress with their status.
const MAX_FINISHED_MOVES: usize = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MoveRunnerOptions {
    /// The number of mailboxes that this node copies concurrently, which is at least 1.
    pub concurrency: usize,
    /// The combined rate limit of all moves.
    pub rate_limit: MoveRateLimit,
}

impl Default for MoveRunnerOptions {
    fn default() -> Self {
        Self { concurrency: 2, rate_limit: MoveRateLimit { bytes_per_second: Some(32 << 20) } }
    }
}

/// Returns the stores that this node currently leads. It must not block.
pub type LedStores = Arc<dyn Fn() -> Vec<GroupId> + Send + Sync>;

/// Runs the moves of the stores that this node leads. Cheap to clone.
#[derive(Clone)]
pub struct MoveRunner {
    inner: Arc<Inner>,
}

struct Inner {
    env: Environment,
    stores: Arc<dyn MoveTransport>,
    registry: Arc<dyn MoveRegistry>,
    led_stores: LedStores,
    options: Mutex<MoveRunnerOptions>,
    running: Mutex<BTreeMap<MoveId, Arc<Mutex<MoveProgress>>>>,
    waiting: Mutex<HashMap<MoveId, RetryState>>,
    /// The final progress of the moves that ended last, oldest first.
    finished: Mutex<Vec<MoveProgress>>,
    stopped: AtomicBool,
    schedule: RateSchedule,
}

/// A move that this node is responsible for.
struct DueMove {
    request: MoveRequest,
    /// The store whose leadership makes this node responsible.
    leading_store: GroupId,
    cleanup_only: bool,
}

/// The backoff state of a move that cannot continue at the moment.
struct RetryState {
    until: Duration,
    retries: u32,
    /// One of the move's stores was already lost when the attempt started.
    store_lost: bool,
    progress: MoveProgress,
}

impl MoveRunner {
    /// Starts polling for moves until [`MoveRunner::stop`] is called.
    pub fn start(
        env: Environment,
        stores: Arc<dyn MoveTransport>,
        registry: Arc<dyn MoveRegistry>,
        led_stores: LedStores,
        options: MoveRunnerOptions,
    ) -> Self {
        let inner = Inner {
            env: env.clone(),
            stores,
            registry,
            led_stores,
            options: Mutex::new(options),
            running: Mutex::default(),
            waiting: Mutex::default(),
            finished: Mutex::default(),
            stopped: AtomicBool::new(false),
            schedule: RateSchedule::default(),
        };
        let runner = Self { inner: Arc::new(inner) };
        env.spawner.spawn("moves", env.supervise("mailbox-moves", runner.clone(), Self::run));
        runner
    }

    /// Replaces the options. The rate limit also applies to the moves that are running.
    pub fn set_options(&self, options: MoveRunnerOptions) {
        self.inner.schedule.set_limit(options.rate_limit);
        *self.inner.options.lock() = options;
    }

    /// Stops all moves on this node. Another node may resume them.
    pub fn stop(&self) {
        self.inner.stopped.store(true, Ordering::SeqCst);
    }

    /// Returns the moves that are running or waiting on this node, sorted by id.
    pub fn progress(&self) -> Vec<MoveProgress> {
        let mut all: BTreeMap<MoveId, MoveProgress> = BTreeMap::new();
        for (id, backoff) in self.inner.waiting.lock().iter() {
            all.insert(*id, backoff.progress.clone());
        }
        for (id, progress) in self.inner.running.lock().iter() {
            all.insert(*id, progress.lock().clone());
        }
        all.into_values().collect()
    }

    /// Returns the final progress of the last moves that this node has completed since it started.
    pub fn finished(&self) -> Vec<MoveProgress> {
        self.inner.finished.lock().clone()
    }

    async fn run(self) {
        while !self.is_stopped() {
            for due in self.due_moves().await {
                self.spawn_driver(due);
            }
            self.inner.env.clock.sleep(POLL_INTERVAL).await;
        }
    }

    fn is_stopped(&self) -> bool {
        self.inner.stopped.load(Ordering::SeqCst)
    }

    /// Returns the moves of the stores that this node leads. The moves that a store has already
    /// started come first, whatever their status in the directory. The other unfinished moves in
    /// the directory follow.
    async fn due_moves(&self) -> Vec<DueMove> {
        let (led_stores, registry) = ((self.inner.led_stores)(), &self.inner.registry);
        let mut seen = HashSet::new();
        let mut due = Vec::new();
        for store in &led_stores {
            for request in self.started_moves(*store).await {
                let status = registry.status(request.id);
                let cleanup_only = self.has_lost_store(&request)
                    || !matches!(status, MoveStatus::Pending | MoveStatus::Unknown);
                if seen.insert(request.id) {
                    due.push(DueMove { request, leading_store: *store, cleanup_only });
                }
            }
        }
        for request in registry.open_moves() {
            let cleanup_only = self.has_lost_store(&request);
            // If a store is lost, the leader of the mailbox's current store finishes the move.
            let leading_store =
                if cleanup_only { registry.home(request.mailbox) } else { Some(request.from) };
            let Some(leading_store) =
                leading_store.filter(|leading_store| led_stores.contains(leading_store))
            else {
                continue;
            };
            if seen.insert(request.id) {
                let cleanup_only =
                    cleanup_only || registry.status(request.id) == MoveStatus::Aborting;
                due.push(DueMove { request, leading_store, cleanup_only });
            }
        }
        due
    }

    fn has_lost_store(&self, request: &MoveRequest) -> bool {
        let registry = &self.inner.registry;
        registry.is_lost(request.from) || registry.is_lost(request.to)
    }

    /// Returns the outgoing moves that a store has started, and those of its incoming moves that
    /// the source store may have lost track of or already finished.
    async fn started_moves(&self, store: GroupId) -> Vec<MoveRequest> {
        let registry = &self.inner.registry;
        let mut started = match self.export(store, ExportRequest::Departures).await {
            Some(ExportResponse::Departures(departures)) => departures
                .into_iter()
                .map(|one| MoveRequest {
                    id: one.id,
                    mailbox: one.mailbox,
                    from: store,
                    to: one.to,
                })
                .collect(),
            _ => Vec::new(),
        };
        if let Some(ExportResponse::Arrivals(arrivals)) =
            self.export(store, ExportRequest::Arrivals).await
        {
            let request = |(id, mailbox, from)| MoveRequest { id, mailbox, from, to: store };
            let is_orphaned = |request: &MoveRequest| {
                let status = registry.status(request.id);
                registry.is_lost(request.from)
                    || matches!(status, MoveStatus::Moved | MoveStatus::Aborted)
            };
            started.extend(arrivals.into_iter().map(request).filter(is_orphaned));
        }
        started
    }

    /// Reads from a store. Returns `None` on failure, and the next poll retries.
    async fn export(&self, store: GroupId, export: ExportRequest) -> Option<ExportResponse> {
        let (id, at) = (RequestId(self.inner.env.random.u128()), self.inner.env.clock.now());
        let call = Call { id, at, request: Request::Export(export) };
        match self.inner.stores.call(store, call).await {
            Ok(Response::Exported(exported)) => Some(exported),
            _ => None,
        }
    }

    fn spawn_driver(&self, DueMove { request, leading_store, cleanup_only }: DueMove) {
        let inner = &self.inner;
        let now = inner.env.clock.monotonic();
        let options = *inner.options.lock();
        let mut running = inner.running.lock();
        // The loss of a store cancels the backoff, because the awaited store will never respond.
        let store_lost = self.has_lost_store(&request);
        let is_backing_off =
            |backoff: &RetryState| backoff.until > now && backoff.store_lost == store_lost;
        let is_backing_off = inner.waiting.lock().get(&request.id).is_some_and(is_backing_off);
        let limit = options.concurrency.max(1) + if cleanup_only { MAX_CLEANUP_MOVES } else { 0 };
        let full = running.len() >= limit;
        if is_backing_off || full || running.contains_key(&request.id) {
            return;
        }
        let (led_stores, runner) = (inner.led_stores.clone(), self.clone());
        // The driver continues for a grace period without the lease, because a busy leader
        // occasionally loses its lease for a moment. This is safe, because each step checks
        // leadership anyway.
        let (clock, last) = (inner.env.clock.clone(), Mutex::new(now));
        let is_owner = Arc::new(move || {
            let (now, mut last) = (clock.monotonic(), last.lock());
            if led_stores().contains(&leading_store) {
                *last = now;
            }
            !runner.is_stopped() && now.saturating_sub(*last) <= LEASE_GRACE_PERIOD
        });
        let driver = MoveDriver::new(
            inner.env.clone(),
            inner.stores.clone(),
            inner.registry.clone(),
            request,
            options.rate_limit,
            is_owner,
        )
        .with_schedule(inner.schedule.clone());
        running.insert(request.id, driver.progress());
        drop(running);
        let runner = self.clone();
        let task = async move {
            // A panic is retried like an error, or the move would count as running forever.
            let outcome = AssertUnwindSafe(driver.drive()).catch_unwind().await;
            let outcome = outcome
                .unwrap_or_else(|_| Err(MoveError::Transient("internal error (panic)".into())));
            runner.on_driver_exit(
                request,
                store_lost,
                outcome.err(),
                driver.progress().lock().clone(),
            );
        };
        inner.env.spawner.spawn("move", Box::pin(task));
    }

    fn on_driver_exit(
        &self,
        request: MoveRequest,
        store_lost: bool,
        error: Option<MoveError>,
        progress: MoveProgress,
    ) {
        let now = self.inner.env.clock.monotonic();
        let mut waiting = self.inner.waiting.lock();
        match error {
            None => {
                waiting.remove(&request.id);
                let mut finished = self.inner.finished.lock();
                // A driver that only cleaned up has counted nothing.
                if progress.items_total > 0 {
                    finished.push(progress);
                }
                if finished.len() > MAX_FINISHED_MOVES {
                    finished.remove(0);
                }
            }
            Some(MoveError::Transient(reason)) => {
                // The backoff is reset if items were copied since the last attempt. A busy leader
                // occasionally loses its lease, and that must not slow down a move that is making
                // progress.
                let before = waiting
                    .get(&request.id)
                    .filter(|backoff| backoff.progress.items >= progress.items);
                let retries = before.map_or(0, |backoff| backoff.retries.saturating_add(1));
                tracing::warn!(target: "warning", mailbox = %request.mailbox.0, from = request.from.0,
                    to = request.to.0, reason = ?reason, "mailbox move deferred");
                let until = now + BACKOFF.delay(retries);
                waiting.insert(request.id, RetryState { until, retries, store_lost, progress });
            }
        }
        drop(waiting);
        self.inner.running.lock().remove(&request.id);
    }
}
