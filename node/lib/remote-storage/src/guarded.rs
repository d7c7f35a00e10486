//! The behaviour common to all backends: path validation, timeouts and one retry.

use std::time::Duration;

use bytes::Bytes;

use crate::{Entry, Fault, Place, Result, async_trait, names};

/// The timeout of a call that transfers no data.
const PATIENCE: Duration = Duration::from_secs(60);
/// The timeout of a listing. A Maildir can hold a million files.
const LISTING: Duration = Duration::from_secs(900);
/// The lowest transfer rate that timeouts allow for.
const SLOWEST: u64 = 32 << 10;
/// The upper limit of any timeout, regardless of the transfer size.
const LONGEST: Duration = Duration::from_secs(3600);

/// Wraps a backend with validation, timeouts and retries. The backend must drop a connection that
/// has failed or whose call was cancelled.
pub(crate) struct Guarded<P> {
    pub(crate) place: P,
    /// The location, for error messages.
    pub(crate) name: String,
}

/// Returns the timeout for transferring the given number of bytes.
pub(crate) fn time_for(bytes: u64) -> Duration {
    (PATIENCE + Duration::from_secs(bytes / SLOWEST)).min(LONGEST)
}

fn check_file(path: &str) -> Result<()> {
    if path.is_empty() { Err(Fault::Invalid.of("A file needs a name")) } else { names::check(path) }
}

impl<P> Guarded<P> {
    /// Runs a call with a timeout and one retry. All calls are idempotent, and an idle connection
    /// may have been closed long ago.
    async fn call<T, F>(&self, limit: Duration, call: impl Fn() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let twice = async {
            match call().await {
                Err(error) if error.fault == Fault::Away => {}
                other => return other,
            }
            call().await
        };
        let late = |_| Fault::Away.of(format!("no answer within {} s", limit.as_secs()));
        let done = tokio::time::timeout(limit, twice).await.map_err(late).flatten();
        done.map_err(|error| error.fault.of(format!("{}: {}", self.name, error.what)))
    }
}

#[async_trait]
impl<P: Place> Place for Guarded<P> {
    async fn list(&self, folder: &str) -> Result<Vec<Entry>> {
        names::check(folder)?;
        let mut all = self.call(LISTING, || self.place.list(folder)).await?;
        all.retain(|entry| !entry.name.contains('/') && check_file(&entry.name).is_ok());
        all.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        all.dedup();
        Ok(all)
    }

    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes> {
        check_file(path)?;
        // Servers use signed offsets.
        let offset = offset.min(i64::MAX as u64 / 2);
        let length = length.min(i64::MAX as u64 / 2);
        self.call(time_for(length), || self.place.read_range(path, offset, length)).await
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        check_file(path)?;
        self.call(time_for(content.len() as u64), || self.place.put(path, content.clone())).await
    }

    async fn remove(&self, path: &str) -> Result<()> {
        check_file(path)?;
        match self.call(PATIENCE, || self.place.remove(path)).await {
            Err(error) if error.fault == Fault::NotFound => Ok(()),
            other => other,
        }
    }
}
