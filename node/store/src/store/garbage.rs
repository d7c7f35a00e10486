//! Garbage collection, which returns the space of unreferenced bodies to the file system.

use std::time::Duration;

use super::Store;
use crate::{
    StoreError,
    bodylog::{BodyLog, BodyLogError, Compaction, Effort, Step},
    read,
};

pub(super) const GC_INTERVAL: Duration = Duration::from_secs(3600);
/// One in this many runs is thorough, so that space comes back within a day.
const THOROUGH_EVERY: u64 = 12;
/// The time for which an unreferenced body is kept, because its command may still be in flight.
const GC_GRACE_PERIOD: Duration = Duration::from_secs(3600);
/// Garbage collection runs only if at most this many log entries are unapplied. The bodies of so
/// few entries are assumed to be still within [`GC_GRACE_PERIOD`].
const MAX_LAG: u64 = 10_000;
/// The number of bytes per second that compaction copies at most.
const COMPACTION_RATE: f64 = (16 << 20) as f64;

/// The result of a garbage collection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GcReport {
    /// The number of bodies removed.
    pub bodies: u64,
    /// The number of bytes reclaimed.
    pub bytes: u64,
}

impl Store {
    /// Runs the garbage collection with this number, counted from the start of the node.
    pub(super) async fn collect_garbage_on_schedule(self, run: u64) -> Result<(), StoreError> {
        let effort =
            if run.is_multiple_of(THOROUGH_EVERY) { Effort::Thorough } else { Effort::Quick };
        let GcReport { bodies, bytes } = self.collect_garbage(GC_GRACE_PERIOD, effort).await?;
        if bytes > 0 {
            let store = self.inner.id.0;
            tracing::info!(target: "operation", store, bodies, bytes, "disk space reclaimed");
        }
        Ok(())
    }

    /// Reclaims the space of bodies that no item, spool entry or recent call references.
    pub(crate) async fn collect_garbage(
        &self,
        grace: Duration,
        effort: Effort,
    ) -> Result<GcReport, StoreError> {
        let mut report = GcReport::default();
        if !self.may_collect() {
            return Ok(report);
        }
        let referenced = self.inner.readers.read(read::logged_bodies).await?;
        let is_complete = self.is_complete();
        let plan = self.with_body_log(move |log| {
            let dropped = log.drop_unreferenced(&referenced.into_iter().collect(), grace);
            Ok((dropped, log.plan_compaction(effort, is_complete)?))
        });
        let compactions;
        (report.bodies, compactions) = plan.await?;
        for compaction in compactions {
            report.bytes += self.compact(compaction).await?;
        }
        self.with_body_log(BodyLog::write_header_files).await?;
        Ok(report)
    }

    /// Returns whether the database knows all references. A lagging replica does not, because
    /// unapplied log entries may add some, and a corrupt one may have lost some.
    fn may_collect(&self) -> bool {
        let status = self.inner.group.status();
        let is_current = status.quorum
            && !status.stale
            && status.last_log.saturating_sub(status.applied) <= MAX_LAG;
        is_current && self.damage().is_none() && !self.inner.group.is_stopped()
    }

    /// Compacts one file at a limited rate, and returns the number of bytes reclaimed.
    async fn compact(&self, mut compaction: Compaction) -> Result<u64, StoreError> {
        loop {
            let next =
                self.with_body_log(move |log| Ok((log.compact_step(&mut compaction)?, compaction)));
            let step;
            (step, compaction) = next.await?;
            match step {
                Step::Copied(bytes) => {
                    let pause = Duration::from_secs_f64(bytes as f64 / COMPACTION_RATE);
                    self.inner.env.clock.sleep(pause).await;
                }
                Step::Removed(bytes) => return Ok(bytes),
                Step::Abandoned => return Ok(0),
            }
        }
    }

    async fn with_body_log<T: Send + 'static>(
        &self,
        work: impl FnOnce(&BodyLog) -> Result<T, BodyLogError> + Send + 'static,
    ) -> Result<T, StoreError> {
        // Once the group has stopped, the files may belong to a reopened store.
        if self.inner.group.is_stopped() {
            return Err(StoreError::Unavailable("the store has stopped".into()));
        }
        let log = self.inner.bodies.clone();
        Ok(self.inner.env.blocking(move || work(&log)).await.map_err(StoreError::Unavailable)??)
    }
}
