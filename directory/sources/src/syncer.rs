//! Keeps mapped accounts up to date: schedules syncs, holds the state between them and reports
//! their status.

mod apply;
mod listing;
mod notify;
mod round;
mod witness;

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{NodeId, Timestamp};
use posthouse_directory::{Actor, Change, Directory, SourceId, SourceSpec, Space, SyncBatch, key};
use tokio::{task::JoinHandle, time::Instant};

use crate::{SourceError, error::guarded, locate::Controller, plan::Withheld};

/// Decrypts [`SourceSpec::bind_secret`], or returns `None` on failure. The vault in `auth`, which
/// depends on this crate, provides the function.
pub type Unseal = Arc<dyn Fn(&SourceSpec) -> Option<String> + Send + Sync>;

/// The maximum delay between retries after failures.
const MAX_BACK_OFF: Duration = Duration::from_secs(300);
const MAX_ROUND: Duration = Duration::from_secs(3_600);
/// The delay between syncs as a multiple of their duration. It limits the share of time that
/// repeated full syncs take.
const READING_SHARE: u32 = 20;
const LISTING_EVERY: Duration = Duration::from_secs(10);
/// The delay between key listings as a multiple of their duration. It limits the share of time that
/// listings take.
const LISTING_SHARE: u32 = 10;
/// How often the scheduler checks for due syncs.
const TICK: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub struct SyncerOptions {
    /// The id of this node. Only the leader of the domain group synchronises sources.
    pub node: NodeId,
    pub unseal: Unseal,
}

/// The status of a source on the node that synchronises it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SourceStatus {
    /// Whether a sync is in progress.
    pub running: bool,
    /// The server of the last sync, as `host:port`.
    pub controller: String,
    /// When the last successful sync ended.
    pub last_success: Option<Timestamp>,
    /// The duration of that sync.
    pub took: Duration,
    /// Whether that sync was a full sync.
    pub full: bool,
    /// The number of accounts that it created or changed.
    pub changed: usize,
    /// The number of accounts that it disabled because they were removed.
    pub disabled: usize,
    /// The current problem and its remedy, or an empty string.
    pub problem: String,
    /// Removals that wait for [`Syncer::confirm_removals`].
    pub withheld: Option<Withheld>,
    /// The warnings of the last sync, for example about skipped entries.
    pub warnings: Vec<String>,
}

/// The in-memory state between the syncs of one source. Losing it costs one key listing.
#[derive(Default)]
struct Memory {
    controller: Option<Controller>,
    last_full: Option<Instant>,
    full_took: Duration,
    last_listing: Option<Instant>,
    listing_took: Duration,
    /// Whether something changed since the last key listing, so that removals may be undetected.
    owes_listing: bool,
    /// Whether something changed that requires a full sync to determine the selection.
    owes_whole: bool,
    withheld: Option<Withheld>,
    removals_confirmed: bool,
    /// When the sync first used a different server than before.
    another_since: Option<Instant>,
    passed: listing::Passed,
    /// The keys of the accounts whose mail attributes refer to unknown accounts.
    incomplete: HashSet<Vec<u8>>,
    /// The unresolved accounts that must be read again because new accounts have appeared since.
    to_read: HashSet<Vec<u8>>,
    /// The warnings of the last full sync.
    warnings: Vec<String>,
    failures: u32,
    /// Whether every sync must be a full one, because the directory cannot report changes.
    always_whole: bool,
    due: Option<Instant>,
    /// The source's configuration, without its progress fields, and its mapping at the time of the
    /// last sync.
    read: Option<(SourceSpec, Option<Arc<str>>)>,
}

impl Memory {
    fn until_listing(&self) -> Duration {
        let pause = LISTING_EVERY.max(self.listing_took * LISTING_SHARE);
        self.last_listing.map_or(Duration::ZERO, |last| pause.saturating_sub(last.elapsed()))
    }

    /// Returns the time until the next full sync is allowed, for sources that need them repeatedly.
    fn until_whole(&self) -> Duration {
        let pause = self.full_took * READING_SHARE;
        self.last_full.map_or(Duration::ZERO, |last| pause.saturating_sub(last.elapsed()))
    }

    /// Returns the delay before the next sync, given the duration of the last one.
    fn pause(&self, interval: Duration, took: Duration) -> Duration {
        match self.failures {
            // A source that always needs full syncs spends at most a twentieth of the time on them.
            0 if self.always_whole => interval.max(took * READING_SHARE),
            // Accounts may have been removed, so the listing must not wait for the full interval.
            0 if self.owes_listing => interval.min(self.until_listing().max(TICK)),
            0 => interval,
            failures => (interval * (1 << failures.min(10))).min(MAX_BACK_OFF).max(interval),
        }
    }

    /// Returns whether the delay has elapsed or the configuration has changed. An administrator who
    /// corrects a password should not have to wait.
    fn is_due(&self, spec: &SourceSpec, options: &Option<Arc<str>>) -> bool {
        let same = self
            .read
            .as_ref()
            .is_some_and(|(read, mapping)| mapping == options && *read == without_progress(spec));
        self.due.is_none_or(|due| due <= Instant::now()) || !same
    }
}

fn without_progress(spec: &SourceSpec) -> SourceSpec {
    SourceSpec { watermark: None, problem: String::new(), ..spec.clone() }
}

const MAX_PROBLEM: usize = 2_000;

#[derive(Default)]
struct Slot {
    memory: tokio::sync::Mutex<Memory>,
    status: Mutex<SourceStatus>,
    /// Whether a change notification task is running for the source.
    listening: AtomicBool,
}

struct Inner {
    directory: Directory,
    options: SyncerOptions,
    slots: Mutex<HashMap<SourceId, Arc<Slot>>>,
}

/// Synchronises all sources periodically while this node is the leader. It stops when the last
/// clone is dropped.
#[derive(Clone)]
pub struct Syncer {
    inner: Arc<Inner>,
    _task: Arc<Task>,
}

struct Task(JoinHandle<()>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Syncer {
    /// Spawns the scheduler.
    pub fn start(directory: Directory, options: SyncerOptions) -> Self {
        let inner = Arc::new(Inner { directory, options, slots: Mutex::default() });
        let task = tokio::spawn(watch(Arc::downgrade(&inner)));
        Self { inner, _task: Arc::new(Task(task)) }
    }

    /// Synchronises a source now and waits for the result. The error message is meant for the
    /// administrator and includes the remedy.
    pub async fn sync_now(&self, source: SourceId) -> Result<SourceStatus, String> {
        let spec = self.spec(source)?;
        let slot = self.inner.slot(source);
        let mut memory = slot.memory.lock().await;
        // A manual sync must detect every difference, so it forces a key listing.
        (memory.last_listing, memory.owes_listing) = (None, true);
        self.inner.round(&spec, &slot, &mut memory).await.map_err(|e| e.explain())?;
        Ok(slot.status.lock().clone())
    }

    /// Confirms, for one sync, removals above the threshold, and synchronises the source.
    pub async fn confirm_removals(&self, source: SourceId) -> Result<SourceStatus, String> {
        let spec = self.spec(source)?;
        let slot = self.inner.slot(source);
        let mut memory = slot.memory.lock().await;
        memory.removals_confirmed = true;
        self.inner.round(&spec, &slot, &mut memory).await.map_err(|e| e.explain())?;
        Ok(slot.status.lock().clone())
    }

    pub fn status(&self, source: SourceId) -> SourceStatus {
        let slot = self.inner.slots.lock().get(&source).cloned();
        slot.map(|slot| slot.status.lock().clone()).unwrap_or_default()
    }

    fn spec(&self, source: SourceId) -> Result<Arc<SourceSpec>, String> {
        if !self.inner.leads() {
            return Err("this node does not lead the domain; ask the one that does".into());
        }
        self.inner.spec(source).ok_or_else(|| "there is no such source".into())
    }
}

/// Starts the syncs that are due, checking every `POLL_INTERVAL`.
async fn watch(inner: std::sync::Weak<Inner>) {
    loop {
        let Some(inner) = inner.upgrade() else { return };
        if !inner.leads() {
            inner.forget_listings();
        } else {
            for spec in inner.directory.sources() {
                if spec.enabled {
                    notify::start(&inner, &spec);
                    start_if_due(&inner, spec);
                }
            }
        }
        drop(inner);
        tokio::time::sleep(TICK).await;
    }
}

fn start_if_due(inner: &Arc<Inner>, spec: Arc<SourceSpec>) {
    let slot = inner.slot(spec.id);
    // A source whose sync is in progress holds the lock and is not due.
    let options = inner.options_of(&spec);
    let due = slot.memory.try_lock().is_ok_and(|memory| memory.is_due(&spec, &options));
    if !due {
        return;
    }
    let inner = inner.clone();
    tokio::spawn(async move {
        let mut memory = slot.memory.lock().await;
        if memory.is_due(&spec, &options) {
            // The result is recorded in the status, in the directory and in the log.
            let _ = inner.round(&spec, &slot, &mut memory).await;
        }
    });
}

impl Inner {
    fn leads(&self) -> bool {
        self.directory.status().leader == Some(self.options.node)
    }

    fn spec(&self, source: SourceId) -> Option<Arc<SourceSpec>> {
        self.directory.sources().into_iter().find(|spec| spec.id == source)
    }

    /// Returns the stored mapping document of a source.
    fn options_of(&self, spec: &SourceSpec) -> Option<Arc<str>> {
        self.directory.document(Space::SourceOptions, spec.id.0.as_bytes())
    }

    /// Forces a key listing when this node next becomes leader, because the current leader may
    /// leave one outstanding.
    fn forget_listings(&self) {
        for slot in self.slots.lock().values() {
            if let Ok(mut memory) = slot.memory.try_lock() {
                memory.last_listing = None;
            }
        }
    }

    fn slot(&self, source: SourceId) -> Arc<Slot> {
        self.slots.lock().entry(source).or_default().clone()
    }

    /// Runs one sync with a timeout, then updates the schedule, the metrics and the status.
    async fn round(
        self: &Arc<Self>,
        spec: &SourceSpec,
        slot: &Slot,
        memory: &mut Memory,
    ) -> Result<(), SourceError> {
        let started = Instant::now();
        let mapping = self.options_of(spec);
        slot.status.lock().running = true;
        let outcome = match (self.options.unseal)(spec) {
            None => Err(SourceError::NoPassword),
            Some(password) => {
                let reading = guarded(&spec.directory_domain, self.read(spec, &password, memory));
                tokio::time::timeout(MAX_ROUND, reading)
                    .await
                    .unwrap_or_else(|_| Err(too_slow(spec)))
            }
        };
        let interval = Duration::from_secs(self.directory.integer(key::SOURCE_INTERVAL));
        memory.failures = if outcome.is_ok() { 0 } else { memory.failures.saturating_add(1) };
        memory.due = Some(Instant::now() + memory.pause(interval, started.elapsed()));
        memory.read = Some((without_progress(spec), mapping));
        let took = started.elapsed();
        let name = match &outcome {
            Ok(_) => "complete",
            Err(_) => "failed",
        };
        metrics::counter!("posthouse_source_readings_total", "outcome" => name).increment(1);
        metrics::histogram!("posthouse_source_reading_seconds").record(took.as_secs_f64());
        let mut status = slot.status.lock().clone();
        status.running = false;
        let result = match outcome {
            Ok(report) => {
                status = SourceStatus {
                    took,
                    last_success: Some(self.directory.environment().clock.now()),
                    ..report
                };
                Ok(())
            }
            Err(error) => {
                status.problem = error.explain();
                tracing::warn!(target: "warning", source = spec.name, %error, "source not read");
                Err(error)
            }
        };
        let problem = status.problem.clone();
        *slot.status.lock() = status;
        self.tell(spec, problem).await;
        result
    }

    /// Stores the source's current problem if it has changed.
    async fn tell(&self, spec: &SourceSpec, mut problem: String) {
        problem.truncate(problem.floor_char_boundary(MAX_PROBLEM));
        if self.spec(spec.id).is_none_or(|present| present.problem == problem) {
            return;
        }
        let batch = SyncBatch {
            source: spec.id,
            upserts: Vec::new(),
            disables: Vec::new(),
            watermark: None,
            problem: Some(problem),
        };
        let change = Change::Sync(Box::new(batch));
        if let Err(error) = self.directory.change(actor(spec), change).await {
            tracing::warn!(target: "warning", source = spec.name, %error, "state of the source not written");
        }
    }
}

fn actor(spec: &SourceSpec) -> Actor {
    Actor::System(format!("sync of source {}", spec.name))
}

fn too_slow(spec: &SourceSpec) -> SourceError {
    SourceError::Interrupted { host: spec.directory_domain.clone(), cause: "it is too slow".into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An account that is disabled in the directory must lose access within a minute, even after a
    /// long initial sync.
    #[test]
    fn only_a_directory_that_is_always_read_whole_is_read_less_often() {
        for (failures, always_whole, took, pause) in [
            (0, false, 1, 30),
            (0, false, 600, 30),
            (0, true, 1, 30),
            (0, true, 10, 200),
            (0, false, 10, 30),
            (1, false, 1, 60),
            (2, true, 1, 120),
            (30, false, 1, 300),
        ] {
            let memory = Memory { failures, always_whole, ..Memory::default() };
            let got = memory.pause(Duration::from_secs(30), Duration::from_secs(took));
            assert_eq!(got.as_secs(), pause, "{failures} {always_whole} {took}");
        }
    }
}
