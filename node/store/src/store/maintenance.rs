//! Background maintenance of a store: scrubbing, integrity checks and disk space monitoring.

use std::{collections::HashSet, sync::Arc, time::Duration};

use posthouse_cluster::{
    env::Clock,
    sqlite::{check_integrity, sync_wal},
    supervisor,
};

use super::{Store, garbage::GC_INTERVAL};
use crate::{BodyHash, StoreError, read, schema::DATABASE_FILE, stored_body::load_body};

const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const INTEGRITY_CHECK_INTERVAL: Duration = Duration::from_secs(24 * 3600);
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

    /// Writes the database's WAL to disk, which leaves less for the next checkpoint. Durability does
    /// not depend on this.
    pub async fn write_back(&self) -> Result<(), StoreError> {
        let database = self.inner.folder.join(DATABASE_FILE);
        let synced = self.inner.env.blocking(move || sync_wal(&database));
        Ok(synced.await.map_err(StoreError::Unavailable)??)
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

/// Starts the maintenance tasks. They exit when the last handle to the store is dropped.
pub(super) fn start(store: &Store) {
    repeat(store, "store-disk-space", DISK_CHECK_INTERVAL, |Store { inner }, _| async move {
        // If the check fails, the previous value stays in effect.
        let _ = inner.env.clone().blocking(move || inner.refresh_free_space()).await;
        Ok(())
    });
    repeat(store, "store-integrity", INTEGRITY_CHECK_INTERVAL, |store, _| async move {
        store.check_database().await
    });
    repeat(store, "store-garbage", GC_INTERVAL, Store::collect_garbage_on_schedule);
}

/// Runs `work` after each `interval`, with the number of earlier runs.
fn repeat<F>(store: &Store, what: &'static str, interval: Duration, work: fn(Store, u64) -> F)
where
    F: Future<Output = Result<(), StoreError>> + Send + 'static,
{
    let state = (Arc::downgrade(&store.inner), store.inner.env.clock.clone());
    store.inner.env.spawn_group_job(what, store.id(), state, move |(weak, clock)| async move {
        for run in 0.. {
            clock.sleep(interval).await;
            let Some(inner) = weak.upgrade() else { return };
            if let Err(error) = work(Store { inner }, run).await {
                tracing::warn!(target: "warning", what, %error, "store maintenance failed");
                supervisor::fail_run(error);
            }
            supervisor::finish_run();
        }
    });
}
