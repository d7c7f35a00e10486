//! Background maintenance of a store: scrubbing, garbage collection and disk space monitoring.

use std::{
    collections::HashSet,
    sync::{Arc, Weak},
    time::Duration,
};

use posthouse_cluster::{env::Clock, sqlite::check_integrity};

use super::{Inner, Store};
use crate::{BodyHash, StoreError, read, schema::DATABASE_FILE, stored_body::load_body};

const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const GC_INTERVAL: Duration = Duration::from_secs(3600);
const SCRUB_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// The time for which an unreferenced body is kept, because its command may still be in flight.
const GC_GRACE_PERIOD: Duration = Duration::from_secs(3600);
/// Garbage collection runs only if at most this many log entries are unapplied. The bodies of so
/// few entries are assumed to be still within [`GC_GRACE_PERIOD`].
const MAX_LAG: u64 = 10_000;
/// The read rate of a scrub in bytes per second.
const SCRUB_RATE: u64 = 8 << 20;
/// Serialises database integrity checks, each of which reads a whole database.
static INTEGRITY_CHECK_LOCK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
/// The number of inline bodies that a scrub reads per query.
const SCRUB_BATCH_SIZE: i64 = 256;

/// The result of [`Store::scrub`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubReport {
    /// The number of bodies that are present and match their hash.
    pub intact: u64,
    /// The corrupt bodies, each with the error.
    pub damaged: Vec<(BodyHash, String)>,
    /// The bodies that are referenced but missing.
    pub missing: Vec<BodyHash>,
    /// The corrupt or missing bodies that were restored from another replica.
    pub repaired: Vec<BodyHash>,
}

/// The result of [`Store::collect_garbage`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GcReport {
    /// The number of bodies removed.
    pub bodies: u64,
    /// The number of files removed.
    pub files: u64,
    /// The number of bytes reclaimed.
    pub bytes: u64,
}

impl Store {
    /// Verifies all bodies, reading at most `rate` bytes per second. `None` means unlimited.
    pub async fn scrub(&self, rate: Option<u64>) -> Result<ScrubReport, StoreError> {
        let (bodies, clock) = (self.inner.bodies.clone(), self.inner.env.clock.clone());
        let logged = self.inner.env.blocking(move || bodies.scrub(throttle(clock, rate)));
        let logged = logged.await.map_err(StoreError::Unavailable)?;
        let mut scrub =
            ScrubReport { intact: logged.intact, damaged: logged.damaged, ..Default::default() };
        let present: HashSet<_> = self.inner.bodies.hashes().into_iter().collect();
        let referenced = self.inner.readers.read(read::logged_bodies).await?;
        scrub.missing = referenced.into_iter().filter(|hash| !present.contains(hash)).collect();
        self.scrub_inline(&mut scrub).await?;
        self.repair(&mut scrub).await;
        for (hash, reason) in &scrub.damaged {
            tracing::error!(target: "error", ?hash, reason, "damaged message body");
        }
        for hash in &scrub.missing {
            tracing::error!(target: "error", ?hash, "missing message body");
        }
        Ok(scrub)
    }

    /// Fetches the corrupt and missing bodies from other replicas.
    async fn repair(&self, scrub: &mut ScrubReport) {
        let mut damaged = Vec::new();
        for (hash, reason) in std::mem::take(&mut scrub.damaged) {
            let error = StoreError::Damaged(reason.clone());
            match self.repair_body(hash, error).await {
                Ok(_) => scrub.repaired.push(hash),
                Err(_) => damaged.push((hash, reason)),
            }
        }
        let mut missing = Vec::new();
        for hash in std::mem::take(&mut scrub.missing) {
            match self.fetch_from_replicas(hash).await {
                Some(_) => scrub.repaired.push(hash),
                None => missing.push(hash),
            }
        }
        (scrub.damaged, scrub.missing) = (damaged, missing);
    }

    /// Checks the integrity of all database pages, for one store of this process at a time.
    /// [`Self::damage`] returns the findings.
    async fn check_database(&self) -> Result<(), StoreError> {
        let _guard = INTEGRITY_CHECK_LOCK.lock().await;
        let (id, database) = (self.inner.id.0, self.inner.folder.join(DATABASE_FILE));
        let checked = self.inner.env.blocking(move || check_integrity(&database));
        if let Some(found) = checked.await.map_err(StoreError::Unavailable)?? {
            tracing::error!(target: "error", store = id, found, "the database is damaged");
            self.inner.group.disable_snapshots();
            let _ = self.inner.damage.set(found);
        }
        Ok(())
    }

    async fn scrub_inline(&self, scrub: &mut ScrubReport) -> Result<(), StoreError> {
        let mut after = 0;
        loop {
            let chunk = self
                .inner
                .readers
                .read(move |db| read::inline_bodies(db, after, SCRUB_BATCH_SIZE))
                .await?;
            let Some((last, _)) = chunk.last() else { return Ok(()) };
            after = *last;
            for (_, stored) in chunk {
                let hash = stored.hash();
                match load_body(&self.inner.bodies, stored) {
                    Ok(_) => scrub.intact += 1,
                    Err(error) => scrub.damaged.push((hash, error.to_string())),
                }
            }
        }
    }

    /// Reclaims the space of bodies that no item, spool entry or recent call references.
    pub async fn collect_garbage(&self) -> Result<GcReport, StoreError> {
        self.collect_garbage_with_grace(GC_GRACE_PERIOD).await
    }

    /// Returns whether this replica has applied nearly all of the log and is in contact with a
    /// quorum.
    fn is_current(&self) -> bool {
        let status = self.inner.group.status();
        status.quorum && status.last_log.saturating_sub(status.applied) <= MAX_LAG
    }

    pub(crate) async fn collect_garbage_with_grace(
        &self,
        grace: Duration,
    ) -> Result<GcReport, StoreError> {
        if !self.is_current() {
            // A lagging replica collects nothing, because unapplied log entries may reference
            // bodies that the database does not reference yet.
            return Ok(GcReport::default());
        }
        let referenced = self.inner.readers.read(read::logged_bodies).await?;
        let bodies = self.inner.bodies.clone();
        let work = move || bodies.collect(&referenced.into_iter().collect(), grace);
        let collected = self.inner.env.blocking(work).await.map_err(StoreError::Unavailable)??;
        Ok(GcReport { bodies: collected.bodies, files: collected.files, bytes: collected.bytes })
    }
}

/// Returns a closure that sleeps as needed to limit the throughput to `rate` bytes per second.
fn throttle(clock: Arc<dyn Clock>, rate: Option<u64>) -> impl FnMut(u64) {
    let started = clock.monotonic();
    let mut sum = 0_u64;
    move |bytes| {
        sum += bytes;
        let Some(rate) = rate.filter(|rate| *rate > 0) else { return };
        let due = Duration::from_secs_f64(sum as f64 / rate as f64);
        std::thread::sleep(due.saturating_sub(clock.monotonic().saturating_sub(started)));
    }
}

/// Starts the maintenance task. It exits when the last handle to the store is dropped.
pub(super) fn start(store: &Store) {
    let weak = Arc::downgrade(&store.inner);
    store.inner.env.spawner.spawn("store-maintenance", Box::pin(run(weak)));
}

async fn run(store: Weak<Inner>) {
    let mut since_collect = Duration::ZERO;
    let mut since_scrub = Duration::ZERO;
    loop {
        let Some(inner) = store.upgrade() else { return };
        let clock = inner.env.clock.clone();
        drop(inner);
        clock.sleep(DISK_CHECK_INTERVAL).await;
        since_collect += DISK_CHECK_INTERVAL;
        since_scrub += DISK_CHECK_INTERVAL;
        let Some(inner) = store.upgrade() else { return };
        let store = Store { inner: inner.clone() };
        // If the check fails, the previous value stays in effect.
        let env = inner.env.clone();
        let _ = env.blocking(move || inner.refresh_free_space()).await;
        if since_collect >= GC_INTERVAL {
            since_collect = Duration::ZERO;
            log_failure("collection", store.collect_garbage().await.map(drop));
        }
        if since_scrub >= SCRUB_INTERVAL {
            since_scrub = Duration::ZERO;
            log_failure("database integrity check", store.check_database().await);
            // The scrub is skipped if the database is corrupt, because the replica is about to be
            // replaced together with its bodies.
            if store.damage().is_none() {
                log_failure("scrub", store.scrub(Some(SCRUB_RATE)).await.map(drop));
            }
        }
    }
}

fn log_failure(what: &str, outcome: Result<(), StoreError>) {
    if let Err(error) = outcome {
        tracing::warn!(target: "warning", what, %error, "store maintenance failed");
    }
}
