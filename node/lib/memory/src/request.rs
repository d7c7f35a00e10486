//! The share of one request or command.

use std::sync::Arc;

use futures_util::FutureExt;
use tokio::sync::Mutex;

use crate::{Share, WORKING};

/// The size from which content is charged to the budget.
pub const LARGE_BYTES: usize = 2 << 20;
/// A message can be in memory as it is stored, decoded, encoded again and within a response.
const COPIES: usize = 4;

tokio::task_local! {
    static SHARE: Arc<Mutex<Share>>;
}

/// Runs a request, whose share is released at its end unless [`take_share`] has taken it.
pub fn in_request<F: Future>(work: F) -> impl Future<Output = F::Output> {
    SHARE.scope(Arc::default(), work)
}

/// Lets a task that the current request spawns use the share of that request.
pub fn in_same_request<F: Future>(work: F) -> impl Future<Output = F::Output> {
    SHARE.scope(SHARE.try_with(Arc::clone).unwrap_or_default(), work)
}

/// Waits until the current request may work on a message of this size. It has no effect outside a
/// request.
pub async fn charge(bytes: usize) {
    if bytes < LARGE_BYTES {
        return;
    }
    let Ok(shared) = SHARE.try_with(Arc::clone) else { return };
    // The future is boxed, because every caller would otherwise reserve space for it.
    Box::pin(async {
        let mut share = shared.lock().await;
        match share.bytes() {
            0 => *share = WORKING.reserve(bytes * COPIES).await,
            _ => WORKING.grow(&mut share, bytes * COPIES).await,
        }
    })
    .await;
}

/// Returns the size of the content for which the current request has a share.
pub fn charged() -> usize {
    let held = SHARE.try_with(|share| share.try_lock().map_or(0, |share| share.bytes()));
    held.unwrap_or(0) / COPIES
}

/// Reads and charges content whose size is known only afterwards. If the request must wait, the
/// content is dropped and read again.
pub async fn read_charged<T, E, F: Future<Output = Result<T, E>>>(
    read: impl Fn() -> F,
    size_of: impl FnOnce(&T) -> usize,
) -> Result<T, E> {
    let content = read().await?;
    let bytes = size_of(&content);
    if charge(bytes).now_or_never().is_some() {
        return Ok(content);
    }
    drop(content);
    charge(bytes).await;
    read().await
}

/// Takes the share of the current request, for a response that is still to be sent.
pub fn take_share() -> Share {
    let taken =
        SHARE.try_with(|share| share.try_lock().map(|mut it| std::mem::take(&mut *it)).ok());
    taken.ok().flatten().unwrap_or_default()
}
