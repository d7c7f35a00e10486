//! The behaviour common to all backends: path validation, timeouts, one retry, and no writes on
//! standby.

use std::time::Duration;

use bytes::Bytes;
use posthouse_net::egress;

use crate::{RemoteStorage, Result, StorageEntry, StorageErrorKind, async_trait, paths};

/// The timeout of a call that transfers no data.
const BASE_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of a listing. A Maildir can hold a million files.
const LIST_TIMEOUT: Duration = Duration::from_secs(900);
/// The lowest transfer rate that timeouts allow for.
const MIN_BYTES_PER_SECOND: u64 = 32 << 10;
/// The upper limit of any timeout, regardless of the transfer size.
const MAX_TIMEOUT: Duration = Duration::from_secs(3600);

/// Wraps a backend with validation, timeouts and retries. The backend must drop a connection that
/// has failed or whose call was cancelled.
pub(crate) struct GuardedStorage<P> {
    pub(crate) backend: P,
    /// The location, for error messages.
    pub(crate) name: String,
}

/// Returns the timeout for transferring the given number of bytes.
pub(crate) fn transfer_timeout(bytes: u64) -> Duration {
    (BASE_TIMEOUT + Duration::from_secs(bytes / MIN_BYTES_PER_SECOND)).min(MAX_TIMEOUT)
}

fn check_file(path: &str) -> Result<()> {
    if path.is_empty() {
        Err(StorageErrorKind::Invalid.error("The file name is empty"))
    } else {
        paths::validate(path)
    }
}

impl<P> GuardedStorage<P> {
    /// Runs a call with a timeout, and retries it once if the storage is unavailable, because the
    /// server may have closed an idle connection. The retry is safe because all calls are
    /// idempotent.
    async fn call<T, F>(&self, limit: Duration, call: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let with_retry = async {
            match call().await {
                Err(error) if error.kind == StorageErrorKind::Unavailable => {}
                other => return other,
            }
            call().await
        };
        let timed_out = |_| {
            StorageErrorKind::Unavailable.error(format!("timed out after {} s", limit.as_secs()))
        };
        let done = tokio::time::timeout(limit, with_retry).await.map_err(timed_out).flatten();
        done.map_err(|error| error.kind.error(format!("{}: {}", self.name, error.message)))
    }
}

#[async_trait]
impl<P: RemoteStorage> RemoteStorage for GuardedStorage<P> {
    async fn list(&self, folder: &str) -> Result<Vec<StorageEntry>> {
        paths::validate(folder)?;
        let mut all =
            self.call(LIST_TIMEOUT, || egress::read_only(self.backend.list(folder))).await?;
        all.retain(|entry| !entry.name.contains('/') && check_file(&entry.name).is_ok());
        all.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        all.dedup();
        Ok(all)
    }

    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes> {
        check_file(path)?;
        // Servers use signed 64-bit offsets, so both values are clamped to keep their sum in range.
        let offset = offset.min(i64::MAX as u64 / 2);
        let length = length.min(i64::MAX as u64 / 2);
        let read = || egress::read_only(self.backend.read_range(path, offset, length));
        self.call(transfer_timeout(length), read).await
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        check_file(path)?;
        egress::check()?;
        self.call(transfer_timeout(content.len() as u64), || {
            self.backend.put(path, content.clone())
        })
        .await
    }

    async fn remove(&self, path: &str) -> Result<()> {
        check_file(path)?;
        egress::check()?;
        match self.call(BASE_TIMEOUT, || self.backend.remove(path)).await {
            Err(error) if error.kind == StorageErrorKind::NotFound => Ok(()),
            other => other,
        }
    }
}
