//! Waits for a condition.

use std::{fmt::Debug, time::Duration};

use tokio::time::{Instant, sleep, timeout_at};

/// The time after which a test stops waiting. It detects a hang, and is not a limit on latency.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Calls `observe` until its result satisfies `is_wanted`, and returns that result.
///
/// ```ignore
/// eventually("an empty spool", async || node.spool().await, Vec::is_empty).await;
/// ```
///
/// # Panics
///
/// Panics after [`TEST_TIMEOUT`], with `what` and the last result in the message.
pub async fn eventually<T: Debug>(
    what: &str,
    observe: impl AsyncFnMut() -> T,
    is_wanted: impl Fn(&T) -> bool,
) -> T {
    eventually_within(TEST_TIMEOUT, what, observe, is_wanted).await
}

/// Like [`eventually`], for a wait whose limit depends on a server timer or on another program.
pub async fn eventually_within<T: Debug>(
    limit: Duration,
    what: &str,
    mut observe: impl AsyncFnMut() -> T,
    is_wanted: impl Fn(&T) -> bool,
) -> T {
    let deadline = Instant::now() + limit;
    let mut last = None;
    while Instant::now() < deadline {
        match timeout_at(deadline, observe()).await {
            Ok(state) if is_wanted(&state) => return state,
            Ok(state) => last = Some(state),
            Err(_) => break,
        }
        sleep(POLL_INTERVAL).await;
    }
    match last {
        Some(state) => panic!("timed out waiting for {what}; last observed: {state:#?}"),
        None => panic!("timed out waiting for {what}; no observation completed"),
    }
}
