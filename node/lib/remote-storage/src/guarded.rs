//! What holds for every kind of place: checked paths, time limits, a second try.

use std::time::Duration;

use bytes::Bytes;

use crate::{Entry, Fault, Place, Result, async_trait, names};

/// How long a call may take that moves no data.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long a listing may take: a Maildir can have a million files.
const LISTING: Duration = Duration::from_secs(900);
/// The slowest line that is waited for, in bytes a second.
const SLOWEST: u64 = 32 << 10;
/// The longest wait, however much is moved.
const LONGEST: Duration = Duration::from_secs(3600);

/// A kind of place, made safe to use. The kind drops a connection that has failed or whose call was given up.
pub(crate) struct Guarded<P> {
    pub(crate) place: P,
    /// The place, for people.
    pub(crate) name: String,
}

/// How long moving so many bytes may take.
pub(crate) fn time_for(bytes: u64) -> Duration {
    (PATIENCE + Duration::from_secs(bytes / SLOWEST)).min(LONGEST)
}

fn check_file(path: &str) -> Result<()> {
    if path.is_empty() { Err(Fault::Invalid.of("A file needs a name")) } else { names::check(path) }
}

impl<P> Guarded<P> {
    /// Every call can be repeated, and a connection that was idle may have ended long ago: so one more try.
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
        // servers count in signed numbers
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
