//! Keeps mapped accounts up to date: schedules syncs, holds the state between them and reports
//! their status.

mod apply;
mod cycle;
mod indirect;
mod listing;
mod notify;
mod placement;
mod units;
mod verify_removals;

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{Backoff, NodeId, Timestamp};
use posthouse_directory::{
    Actor, Change, Directory, DocumentSpace, SourceId, SourceSpec, SyncBatch, key,
};
use tokio::{task::JoinHandle, time::Instant};

use crate::{
    BindPassword, SourceError, error::catch_panic, locate::Controller, plan::WithheldRemovals,
};

/// Decrypts [`SourceSpec::bind_secret`], or returns `None` on failure. The vault in `auth`, which
/// depends on this crate, provides the function.
pub type Unseal = Arc<dyn Fn(&SourceSpec) -> Option<BindPassword> + Send + Sync>;

/// The maximum delay between retries after failures.
const MAX_BACKOFF: Duration = Duration::from_secs(300);
const SYNC_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The delay between syncs as a multiple of their duration. It limits the share of time that
/// repeated full syncs take.
const SYNC_DELAY_FACTOR: u32 = 20;
const MIN_LISTING_INTERVAL: Duration = Duration::from_secs(10);
/// The delay between key listings as a multiple of their duration. It limits the share of time that
/// listings take.
const LISTING_DELAY_FACTOR: u32 = 10;
/// How often the scheduler checks for due syncs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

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
    pub duration: Duration,
    /// Whether that sync was a full sync.
    pub full: bool,
    /// The number of accounts that it created or changed.
    pub changed: usize,
    /// The number of accounts that it disabled because they were removed.
    pub disabled: usize,
    /// The current problem and its remedy, or an empty string.
    pub problem: String,
    /// Removals that wait for [`Syncer::confirm_removals`].
    pub withheld: Option<WithheldRemovals>,
    /// The warnings of the last sync, for example about skipped entries.
    pub warnings: Vec<String>,
}

/// The in-memory state that is kept between the syncs of one source. If it is lost, the only cost
/// is one extra key listing (a search for the keys of all entries).
#[derive(Default)]
struct SyncState {
    controller: Option<Controller>,
    last_full: Option<Instant>,
    full_duration: Duration,
    last_listing: Option<Instant>,
    listing_duration: Duration,
    /// Whether a key listing is due, because the source has changed since the last one and entries
    /// may have been removed unnoticed.
    needs_listing: bool,
    /// Whether something changed that requires a full sync to determine the selection.
    needs_full_sync: bool,
    withheld: Option<WithheldRemovals>,
    removals_confirmed: bool,
    /// See [`crate::plan::PlanConfig::confirmed_at`].
    confirmed_at: Option<posthouse_cluster::Timestamp>,
    /// Whether the accounts whose state in the source was unknown have been read.
    has_read_states: bool,
    /// When the sync first used a different server than before.
    failover_at: Option<Instant>,
    /// See [`crate::plan::PlanConfig::unseen`].
    unseen: Option<HashSet<Vec<u8>>>,
    /// The keys of the former entries that the last listing lacked.
    unlisted: HashSet<Vec<u8>>,
    ignored: listing::IgnoredEntries,
    indirect: indirect::IndirectState,
    /// The keys of the accounts whose mail attributes refer to unknown accounts.
    unresolved: HashSet<Vec<u8>>,
    /// The unresolved accounts that must be read again because new accounts have appeared since.
    to_refetch: HashSet<Vec<u8>>,
    /// The warnings of the last full sync.
    warnings: Vec<String>,
    failures: u32,
    /// Whether every sync must be a full one, because the directory cannot report changes.
    always_full: bool,
    due: Option<Instant>,
    /// The configuration at the start of the last sync.
    last_config: Option<SyncConfig>,
}

impl SyncState {
    fn time_until_listing(&self) -> Duration {
        let delay = MIN_LISTING_INTERVAL.max(self.listing_duration * LISTING_DELAY_FACTOR);
        self.last_listing.map_or(Duration::ZERO, |last| delay.saturating_sub(last.elapsed()))
    }

    /// Returns the time until the next full sync is allowed, for sources that need them repeatedly.
    fn time_until_full_sync(&self) -> Duration {
        let delay = self.full_duration * SYNC_DELAY_FACTOR;
        self.last_full.map_or(Duration::ZERO, |last| delay.saturating_sub(last.elapsed()))
    }

    /// Returns the delay before the next sync, given the duration of the last one.
    fn next_delay(&self, interval: Duration, duration: Duration) -> Duration {
        match self.failures {
            // A source that always needs full syncs spends at most a twentieth of the time on them.
            0 if self.always_full => interval.max(duration * SYNC_DELAY_FACTOR),
            // Accounts may have been removed, so the listing must not wait for the full interval.
            0 if self.needs_listing => interval.min(self.time_until_listing().max(POLL_INTERVAL)),
            0 => interval,
            failures => Backoff::Exponential { initial: interval, max: MAX_BACKOFF.max(interval) }
                .delay(failures),
        }
    }

    /// Returns whether the delay has elapsed or the configuration has changed. An administrator who
    /// corrects a password should not have to wait.
    fn is_due(&self, config: &SyncConfig) -> bool {
        self.due.is_none_or(|due| due <= Instant::now())
            || self.last_config.as_ref() != Some(config)
    }
}

/// The settings whose change starts a sync at once.
#[derive(PartialEq)]
struct SyncConfig {
    /// The source without its progress fields.
    spec: SourceSpec,
    mapping: Option<Arc<str>>,
    /// The units that account rules name. A rule follows its unit only once a sync has found it.
    units: HashSet<String>,
}

fn without_progress(spec: &SourceSpec) -> SourceSpec {
    SourceSpec { watermark: None, problem: String::new(), ..spec.clone() }
}

const MAX_PROBLEM_BYTES: usize = 2_000;

#[derive(Default)]
struct SourceSlot {
    state: tokio::sync::Mutex<SyncState>,
    status: Mutex<SourceStatus>,
    /// Whether a change notification task is running for the source.
    listening: AtomicBool,
}

struct SyncerInner {
    directory: Directory,
    options: SyncerOptions,
    slots: Mutex<HashMap<SourceId, Arc<SourceSlot>>>,
}

/// Synchronises all sources periodically while this node is the leader. It stops when the last
/// clone is dropped.
#[derive(Clone)]
pub struct Syncer {
    inner: Arc<SyncerInner>,
    _task: Arc<AbortOnDrop>,
}

struct AbortOnDrop(JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Syncer {
    /// Spawns the scheduler.
    pub fn start(directory: Directory, options: SyncerOptions) -> Self {
        let inner = Arc::new(SyncerInner { directory, options, slots: Mutex::default() });
        let env = inner.directory.environment();
        let task =
            tokio::spawn(env.supervise("directory-sync", Arc::downgrade(&inner), run_scheduler));
        Self { inner, _task: Arc::new(AbortOnDrop(task)) }
    }

    /// Synchronises a source now and waits for the result. The error message is meant for the
    /// administrator and includes the remedy.
    pub async fn sync_now(&self, source: SourceId) -> Result<SourceStatus, String> {
        let spec = self.spec(source)?;
        let slot = self.inner.slot(source);
        let mut state = slot.state.lock().await;
        // A manual sync must detect every difference, so it forces a key listing.
        (state.last_listing, state.needs_listing) = (None, true);
        state.indirect.hurry();
        self.inner.run_sync(&spec, &slot, &mut state).await.map_err(|e| e.explain())?;
        Ok(slot.status.lock().clone())
    }

    /// Confirms, for one sync, removals above the threshold, and synchronises the source.
    pub async fn confirm_removals(&self, source: SourceId) -> Result<SourceStatus, String> {
        let spec = self.spec(source)?;
        let slot = self.inner.slot(source);
        let mut state = slot.state.lock().await;
        state.removals_confirmed = true;
        self.inner.run_sync(&spec, &slot, &mut state).await.map_err(|e| e.explain())?;
        Ok(slot.status.lock().clone())
    }

    pub fn status(&self, source: SourceId) -> SourceStatus {
        let slot = self.inner.slots.lock().get(&source).cloned();
        slot.map(|slot| slot.status.lock().clone()).unwrap_or_default()
    }

    fn spec(&self, source: SourceId) -> Result<Arc<SourceSpec>, String> {
        if !self.inner.is_leader() {
            return Err(
                "this node is not the cluster leader; send the request to the leader".into()
            );
        }
        self.inner.spec(source).ok_or_else(|| "there is no such directory connection".into())
    }
}

/// Starts the syncs that are due, checking every `POLL_INTERVAL`.
async fn run_scheduler(inner: std::sync::Weak<SyncerInner>) {
    loop {
        let Some(inner) = inner.upgrade() else { return };
        // A password from a backup may be outdated, and could lock the original's service account.
        if !inner.is_leader() || inner.directory.is_on_standby() {
            inner.reset_listings();
        } else {
            for spec in inner.directory.ldap_sources() {
                if spec.enabled {
                    notify::start(&inner, &spec);
                    start_if_due(&inner, spec);
                }
            }
        }
        drop(inner);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn start_if_due(inner: &Arc<SyncerInner>, spec: Arc<SourceSpec>) {
    let slot = inner.slot(spec.id);
    // A source whose sync is in progress holds the lock and is not due.
    let config = inner.config(&spec);
    let due = slot.state.try_lock().is_ok_and(|state| state.is_due(&config));
    if !due {
        return;
    }
    let inner = inner.clone();
    tokio::spawn(async move {
        let mut state = slot.state.lock().await;
        if state.is_due(&config) {
            // The result is recorded in the status, in the directory and in the log.
            let _ = inner.run_sync(&spec, &slot, &mut state).await;
        }
    });
}

impl SyncerInner {
    fn is_leader(&self) -> bool {
        self.directory.status().leader == Some(self.options.node)
    }

    fn spec(&self, source: SourceId) -> Option<Arc<SourceSpec>> {
        self.directory.ldap_sources().into_iter().find(|spec| spec.id == source)
    }

    fn config(&self, spec: &SourceSpec) -> SyncConfig {
        let rules = self.directory.site_rules(spec.id);
        let units = rules.stored().rules.iter().filter_map(|rule| rule.unit_name());
        SyncConfig {
            spec: without_progress(spec),
            mapping: self.directory.document(DocumentSpace::SourceOptions, spec.id.0.as_bytes()),
            units: units.map(str::to_owned).collect(),
        }
    }

    /// Forces a key listing when this node next becomes leader, because the current leader may step
    /// down before it runs a listing that is due.
    fn reset_listings(&self) {
        for slot in self.slots.lock().values() {
            if let Ok(mut state) = slot.state.try_lock() {
                state.last_listing = None;
                state.ignored.clear();
                state.indirect = indirect::IndirectState::default();
            }
        }
    }

    fn slot(&self, source: SourceId) -> Arc<SourceSlot> {
        self.slots.lock().entry(source).or_default().clone()
    }

    /// Runs one sync with a timeout, then updates the schedule, the metrics and the status.
    async fn run_sync(
        self: &Arc<Self>,
        spec: &SourceSpec,
        slot: &SourceSlot,
        state: &mut SyncState,
    ) -> Result<(), SourceError> {
        let started = Instant::now();
        let config = self.config(spec);
        slot.status.lock().running = true;
        let outcome = match (self.options.unseal)(spec) {
            None => Err(SourceError::NoPassword),
            Some(password) => {
                let sync =
                    catch_panic(&spec.directory_domain, self.sync_source(spec, &password, state));
                tokio::time::timeout(SYNC_TIMEOUT, sync)
                    .await
                    .unwrap_or_else(|_| Err(timeout_error(spec)))
            }
        };
        let interval = Duration::from_secs(self.directory.integer(key::SOURCE_INTERVAL));
        state.failures = if outcome.is_ok() { 0 } else { state.failures.saturating_add(1) };
        state.due = Some(Instant::now() + state.next_delay(interval, started.elapsed()));
        state.last_config = Some(config);
        let duration = started.elapsed();
        let name = match &outcome {
            Ok(_) => "complete",
            Err(_) => "failed",
        };
        metrics::counter!("posthouse_source_readings_total", "outcome" => name).increment(1);
        metrics::histogram!("posthouse_source_reading_seconds").record(duration.as_secs_f64());
        let mut status = slot.status.lock().clone();
        status.running = false;
        let result = match outcome {
            Ok(report) => {
                status = SourceStatus {
                    duration,
                    last_success: Some(self.directory.environment().clock.now()),
                    ..report
                };
                Ok(())
            }
            Err(error) => {
                status.problem = error.explain();
                tracing::warn!(target: "warning", source = spec.name, %error, "directory synchronisation failed");
                Err(error)
            }
        };
        let problem = status.problem.clone();
        *slot.status.lock() = status;
        self.store_problem(spec, problem).await;
        result
    }

    /// Stores the source's current problem if it has changed.
    async fn store_problem(&self, spec: &SourceSpec, mut problem: String) {
        problem.truncate(problem.floor_char_boundary(MAX_PROBLEM_BYTES));
        if self.spec(spec.id).is_none_or(|stored| stored.problem == problem) {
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
            tracing::warn!(target: "warning", source = spec.name, %error, "cannot save the synchronisation status");
        }
    }
}

fn actor(spec: &SourceSpec) -> Actor {
    Actor::System(format!("sync of source {}", spec.name))
}

fn timeout_error(spec: &SourceSpec) -> SourceError {
    SourceError::Interrupted {
        host: spec.directory_domain.clone(),
        cause: "the operation timed out".into(),
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{DomainId, SourceKind};
    use uuid::Uuid;

    use super::*;

    #[test]
    fn a_rule_for_another_unit_starts_a_sync() {
        let (source, domain) = (SourceId(Uuid::nil()), DomainId(Uuid::nil()));
        let config = |units: &[&str]| SyncConfig {
            spec: SourceSpec::new(source, domain, "AD", SourceKind::ActiveDirectory),
            mapping: None,
            units: units.iter().copied().map(str::to_owned).collect(),
        };
        let (due, last_config) = (Some(Instant::now() + SYNC_TIMEOUT), Some(config(&[])));
        let state = SyncState { due, last_config, ..SyncState::default() };
        assert!(!state.is_due(&config(&[])));
        assert!(state.is_due(&config(&["OU=Sales,DC=a"])));
    }

    /// An account that is disabled in the directory must lose access within a minute, even after a
    /// long initial sync.
    #[test]
    fn delay_grows_only_for_failures_and_full_only_sources() {
        for (failures, always_full, duration, expected) in [
            (0, false, 1, 30),
            (0, false, 600, 30),
            (0, true, 1, 30),
            (0, true, 10, 200),
            (0, false, 10, 30),
            (1, false, 1, 60),
            (2, true, 1, 120),
            (30, false, 1, 300),
        ] {
            let state = SyncState { failures, always_full, ..SyncState::default() };
            let got = state.next_delay(Duration::from_secs(30), Duration::from_secs(duration));
            assert_eq!(got.as_secs(), expected, "{failures} {always_full} {duration}");
        }
    }
}
