//! Background maintenance of a store: integrity checks, garbage collection and disk space monitoring.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::{
    sqlite::{check_integrity, sync_wal},
    supervisor,
};

use super::{Store, garbage::GC_INTERVAL};
use crate::{StoreError, schema::DATABASE_FILE};

const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(5);
const INTEGRITY_CHECK_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// Serialises database integrity checks, each of which reads a whole database.
static INTEGRITY_CHECK_LOCK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

impl Store {
    /// Writes the database's WAL to disk, which leaves less for the next checkpoint. Durability does
    /// not depend on this.
    pub async fn write_back(&self) -> Result<(), StoreError> {
        let database = self.inner.folder.join(DATABASE_FILE);
        let synced = self.inner.env.blocking(move || sync_wal(&database));
        Ok(synced.await.map_err(StoreError::Unavailable)??)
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
