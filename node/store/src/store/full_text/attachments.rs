//! The task that extracts the text of attachments for all stores of a node. It is separate from
//! the indexing task, so that a slow file does not delay the indexing of new mail.

use std::sync::{Arc, Weak, atomic::Ordering};

use posthouse_cluster::Environment;

use super::{IndexingCoordinator, POLL_INTERVAL, queue::LoadMonitor};
use crate::{
    AttachmentExtractor, StoreError,
    error::OperationError,
    full_text::FullTextIndexes,
    store::{Inner, Store},
};

impl IndexingCoordinator {
    /// See [`crate::Stores::index_attachments`].
    pub(crate) async fn index_attachments(
        self,
        env: Environment,
        extractor: Arc<dyn AttachmentExtractor>,
    ) {
        self.has_extractor.store(true, Ordering::Relaxed);
        let mut load = LoadMonitor::default();
        loop {
            let started = env.clock.monotonic();
            let is_idle = load.is_idle(self.changes(), started);
            let mut stores = self.stores.lock().clone();
            stores.retain(|weak| {
                let store = writable(weak).filter(|_| is_idle);
                store.is_some_and(|store| store.inner.full_text.indexes.has_extraction_work())
            });
            for store in &stores {
                if let Err(error) = process_batch(store, extractor.clone()).await {
                    tracing::warn!(target: "warning", %error, "indexing of attachments deferred");
                }
            }
            // Pausing for as long as the work took limits the task to half of one processor.
            let elapsed = env.clock.monotonic().saturating_sub(started);
            env.clock.sleep(if stores.is_empty() { POLL_INTERVAL } else { elapsed }).await;
        }
    }
}

/// Processes the next batch of a store. After an error, the mailbox is retried when it is next
/// indexed or searched.
async fn process_batch(
    store: &Weak<Inner>,
    extractor: Arc<dyn AttachmentExtractor>,
) -> Result<(), StoreError> {
    let filter = extractor.clone();
    let batch = with_indexes(store, move |indexes| indexes.next_attachments(&*filter)).await?;
    let Some(mut batch) = batch.flatten() else { return Ok(()) };
    let mut texts = Vec::new();
    for file in std::mem::take(&mut batch.files) {
        let text = extractor.extract(file).await;
        texts.push(text.map_err(|error| StoreError::Unavailable(error.to_string()))?);
    }
    with_indexes(store, move |indexes| indexes.finish_attachments(batch, texts)).await?;
    Ok(())
}

/// Runs `work` at a low priority, and keeps the store open only for that time. Returns `None` if
/// the store is not writable, or if the mailbox has been deleted or moved.
async fn with_indexes<T: Send + 'static>(
    store: &Weak<Inner>,
    work: impl FnOnce(&FullTextIndexes) -> Result<T, OperationError> + Send + 'static,
) -> Result<Option<T>, StoreError> {
    let Some(store) = writable(store) else { return Ok(None) };
    match store.in_background(work).await? {
        Ok(value) => Ok(Some(value)),
        Err(OperationError::Refused(_)) => Ok(None),
        Err(OperationError::Failed(error)) => Err(error.into()),
    }
}

/// Returns the store if its indexes may be written. Once its group has stopped, the files may
/// belong to a reopened store.
fn writable(store: &Weak<Inner>) -> Option<Store> {
    let store = Store { inner: store.upgrade()? };
    (!store.inner.group.is_stopped() && store.has_space_for_index()).then_some(store)
}
