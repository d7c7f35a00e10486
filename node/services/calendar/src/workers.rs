//! Runs CPU-intensive parsing and recurrence expansion on a limited number of blocking threads, so
//! that it never delays mail.

use std::sync::Arc;

use posthouse_cluster::Environment;
use posthouse_store::{Object, ObjectMetadata};
use tokio::sync::Semaphore;

use crate::{CalendarError, CalendarService};

/// The maximum number of bytes that are processed inline. Handing such small work to a thread would
/// take longer than doing it.
pub const MAX_INLINE_BYTES: usize = 16 << 10;

/// The permits that limit concurrent work on blocking threads.
pub(crate) struct WorkerPermits(Arc<Semaphore>);

impl WorkerPermits {
    pub(crate) fn new(count: usize) -> Self {
        Self(Arc::new(Semaphore::new(count)))
    }

    /// Runs `work` on a blocking thread as soon as a permit is available.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        env: &Environment,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, CalendarError> {
        let permit = self.0.clone().acquire_owned().await;
        let permit = permit.map_err(|error| CalendarError::Transient(error.to_string()))?;
        // The permit is held until the work ends, even if the client has disconnected.
        let work = move || {
            let _permit = permit;
            work()
        };
        env.blocking(work).await.map_err(CalendarError::Transient)
    }
}

impl Default for WorkerPermits {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        // There are at least two permits, so that one slow request cannot block all calendars.
        Self::new((cores / 2).max(2))
    }
}

/// Returns whether data is cheap enough to process inline. A rule of a few characters can have
/// thousands of instances.
pub fn is_cheap_data(text: &[u8]) -> bool {
    text.len() <= MAX_INLINE_BYTES
        && !text.windows(4).any(|word| word.eq_ignore_ascii_case(b"RULE"))
}

/// Returns whether stored objects are cheap enough to process inline.
pub fn are_cheap<'a>(objects: impl IntoIterator<Item = &'a Object>) -> bool {
    let weight = |object: &Object| match &object.content {
        Some(_) if object.row.facts.flags & ObjectMetadata::RECURRING != 0 => MAX_INLINE_BYTES + 1,
        Some(text) => text.len(),
        None => 64,
    };
    objects.into_iter().map(weight).sum::<usize>() <= MAX_INLINE_BYTES
}

impl CalendarService {
    /// Runs `work` inline if it is cheap, and otherwise on a blocking thread as soon as a permit is
    /// available.
    pub async fn compute<T: Send + 'static, E: From<CalendarError> + Send + 'static>(
        self: &Arc<Self>,
        is_cheap: bool,
        work: impl FnOnce(&Self) -> Result<T, E> + Send + 'static,
    ) -> Result<T, E> {
        if is_cheap {
            return work(self);
        }
        let service = self.clone();
        self.state.workers.run(&self.env, move || work(&service)).await?
    }
}
