//! The dry run, which reports the messages that would not be imported and estimates the duration
//! for the rest.

use posthouse_import::FetchResult;
use tokio::time::Instant;

use super::{FolderSync, MailImporter, append::GONE_REASON};
use crate::{
    MigrationAmount,
    retry::{RetryingSource, batches},
    target::{RemainingQuota, RunError},
};

impl MailImporter<'_> {
    /// Fetches the first batch of a folder, and extrapolates the time for the others from it.
    pub(super) async fn dry_run(
        &mut self,
        source: &mut RetryingSource,
        sync: &FolderSync<'_>,
    ) -> Result<(), RunError> {
        let tracker = &self.source_run.run.tracker;
        let entries = self.list_new(source, sync).await?;
        for entry in &entries {
            if !self.quota.reserve(entry.size) {
                self.fail(sync, entry, RemainingQuota::FULL_MESSAGE);
            }
        }
        let Some(sample) = batches(&entries).first().copied() else { return Ok(()) };
        let began = Instant::now();
        let fetched = source.fetch(sync.folder, sample, &[]).await?;
        let (all, part) = (
            MigrationAmount::from_items(sync.folder, &entries),
            MigrationAmount::from_items(sync.folder, sample),
        );
        let factor = (all.messages as f64 / part.messages as f64)
            .max(all.bytes as f64 / part.bytes.max(1) as f64);
        *tracker.estimated_seconds.lock() += began.elapsed().as_secs_f64() * (factor - 1.0);
        for (entry, fetched) in sample.iter().zip(fetched) {
            match fetched {
                FetchResult::Bytes(_) => {}
                FetchResult::Gone => self.fail(sync, entry, GONE_REASON),
                FetchResult::Unreadable(reason) => self.fail(sync, entry, &reason),
            }
        }
        tracker.add_processed(sync.folder, &entries);
        Ok(())
    }
}
