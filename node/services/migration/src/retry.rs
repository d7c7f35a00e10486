//! Wraps an import source and retries transient errors with backoff.

use std::time::Duration;

use posthouse_import::{
    FetchResult, ImportProblem, ImportSource, Listing, SourceError, SourceFolder, SourceItem,
    acl::AclEntry, settings::MailboxSettings,
};
use tokio::time::sleep;

/// The delays between retries, in time units.
const RETRY_DELAYS: [u32; 6] = [0, 1, 2, 5, 15, 40];
/// The number of times that a request may fail with a transient error before the request itself is
/// considered the cause.
const MAX_ATTEMPTS: usize = 3;
/// Maximum number of items and of bytes that are fetched and stored as one batch.
const BATCH_LIMITS: (usize, u64) = (250, 4 << 20);
/// Once this many bytes are buffered, the rest of a batch is not fetched, because the reported
/// sizes were wrong.
const MAX_BUFFERED_BYTES: usize = 256 << 20;

/// Splits items into batches.
pub(crate) fn batches(mut entries: &[SourceItem]) -> Vec<&[SourceItem]> {
    let mut all = Vec::new();
    while !entries.is_empty() {
        let mut bytes = 0_u64;
        let fits = entries.iter().take(BATCH_LIMITS.0).take_while(|entry| {
            bytes = bytes.saturating_add(entry.size);
            bytes <= BATCH_LIMITS.1
        });
        let (batch, rest) = entries.split_at(fits.count().max(1));
        all.push(batch);
        entries = rest;
    }
    all
}

pub(crate) struct RetryingSource {
    source: Box<dyn ImportSource>,
    time_unit: Duration,
    /// Whether the source has ever responded. Until then, fewer retries are made, so that a wrong
    /// address is reported within seconds.
    has_responded: bool,
    /// The result for the next call of `folders`.
    listed: Option<Result<Listing<SourceFolder>, SourceError>>,
}

impl RetryingSource {
    pub(crate) fn new(source: Box<dyn ImportSource>, time_unit: Duration) -> Self {
        Self { source, time_unit, has_responded: false, listed: None }
    }

    /// Lists the folders now, and keeps the result until it is asked for.
    pub(crate) async fn list_in_advance(&mut self) {
        self.listed = Some(self.folders().await);
    }

    /// Lists the folders. This is also used to wait for an unavailable server.
    pub(crate) async fn folders(&mut self) -> Result<Listing<SourceFolder>, SourceError> {
        if let Some(listed) = self.listed.take() {
            return listed;
        }
        let limit = if self.has_responded { RETRY_DELAYS.len() } else { MAX_ATTEMPTS };
        for delay in RETRY_DELAYS.into_iter().take(limit) {
            match self.source.folders().await {
                Err(SourceError::Transient(_) | SourceError::RateLimited(_)) => {
                    sleep(self.time_unit * delay).await
                }
                other => {
                    self.has_responded = true;
                    return other;
                }
            }
        }
        self.source.folders().await
    }

    pub(crate) async fn list(
        &mut self,
        folder: &SourceFolder,
    ) -> Result<Listing<SourceItem>, SourceError> {
        let mut reason = String::new();
        for delay in RETRY_DELAYS.into_iter().take(MAX_ATTEMPTS) {
            match self.source.list(folder).await {
                Err(SourceError::Transient(message)) => reason = message,
                other => return other,
            }
            sleep(self.time_unit * delay).await;
            self.folders().await?;
        }
        Err(SourceError::FolderUnreadable(reason))
    }

    /// Fetches a batch. A batch that keeps failing is bisected, so that one message that always
    /// breaks the connection does not block the others.
    pub(crate) async fn fetch(
        &mut self,
        folder: &SourceFolder,
        entries: &[SourceItem],
        next: &[SourceItem],
    ) -> Result<Vec<FetchResult>, SourceError> {
        let (mut all, mut remaining) = (Vec::with_capacity(entries.len()), vec![(entries, 0)]);
        while let Some((part, attempts)) = remaining.pop() {
            let size =
                |it: &FetchResult| if let FetchResult::Bytes(bytes) = it { bytes.len() } else { 0 };
            if all.iter().map(size).sum::<usize>() > MAX_BUFFERED_BYTES {
                let reason = "earlier messages were much larger than the server reported: run \
                    the migration again";
                all.resize(entries.len(), FetchResult::Unreadable(reason.into()));
                break;
            }
            let next = if part.len() == entries.len() && attempts == 0 { next } else { &[] };
            let reason = match self.source.fetch(folder, part, next).await {
                Ok(fetched) if fetched.len() == part.len() => {
                    all.extend(fetched);
                    continue;
                }
                Ok(_) => {
                    return Err(SourceError::FolderUnreadable(
                        "the source did not return a result for every item".into(),
                    ));
                }
                Err(SourceError::Transient(reason)) => reason,
                Err(SourceError::RateLimited(_)) if attempts + 1 < MAX_ATTEMPTS => {
                    sleep(self.time_unit * RETRY_DELAYS[attempts]).await;
                    remaining.push((part, attempts + 1));
                    continue;
                }
                Err(other) => return Err(other),
            };
            sleep(self.time_unit * RETRY_DELAYS.get(attempts).copied().unwrap_or(0)).await;
            // The folder is listed to check that the server responds to other requests. Only then
            // can the failure be attributed to a message in the batch.
            if attempts > 0 || part.len() == 1 {
                self.list(folder).await?;
            }
            match part.split_at(part.len() / 2) {
                ([], _) if attempts + 1 >= MAX_ATTEMPTS => {
                    all.push(FetchResult::Unreadable(reason))
                }
                (first, second)
                    if !first.is_empty() && (attempts > 0 || part.len() < entries.len()) =>
                {
                    remaining.extend([(second, 0), (first, 0)]);
                }
                _ => remaining.push((part, attempts + 1)),
            }
        }
        Ok(all)
    }

    pub(crate) fn omissions(&self) -> Option<ImportProblem> {
        self.source.omissions()
    }

    pub(crate) fn notes(&self) -> Vec<ImportProblem> {
        self.source.notes()
    }

    pub(crate) fn take_conversion_notes(&mut self, key: &str) -> Vec<ImportProblem> {
        self.source.take_conversion_notes(key)
    }

    pub(crate) fn sync_state(&self) -> Option<String> {
        self.source.sync_state()
    }

    pub(crate) async fn is_unchanged(&mut self, folder: &SourceFolder, sync_state: &str) -> bool {
        self.source.is_unchanged(folder, sync_state).await
    }

    pub(crate) fn is_default_folder(&self, folder: &SourceFolder) -> Option<bool> {
        self.source.is_default_folder(folder)
    }

    pub(crate) async fn settings(&mut self) -> Result<Option<MailboxSettings>, SourceError> {
        for delay in RETRY_DELAYS.into_iter().take(MAX_ATTEMPTS) {
            match self.source.settings().await {
                Err(SourceError::Transient(_)) => sleep(self.time_unit * delay).await,
                other => return other,
            }
        }
        self.source.settings().await
    }

    pub(crate) fn skipped_folders(&self) -> Vec<SourceFolder> {
        self.source.skipped_folders()
    }

    /// Reads the permissions of a folder. The request is not retried, because every run repeats it.
    pub(crate) async fn acl(
        &mut self,
        folder: &SourceFolder,
    ) -> Result<Option<Vec<AclEntry>>, SourceError> {
        self.source.acl(folder).await
    }

    pub(crate) fn select_public_folders(&mut self) -> bool {
        self.source.select_public_folders()
    }

    pub(crate) async fn close(&mut self) {
        self.source.close().await;
    }
}
