//! Triggers a sync as soon as the directory sends a change notification. If notifications are
//! unavailable, syncs run at their regular interval.

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use posthouse_cluster::Backoff;
use posthouse_directory::{SourceId, SourceKind, SourceSpec};
use tokio::time::{Instant, sleep, timeout};

use super::{SYNC_DELAY_FACTOR, SourceSlot, SourceStatus, SyncerInner, without_progress};
use crate::{SourceError, ad::ChangeListener};

/// The delay after a subscription has failed.
const RETRY_DELAY: Duration = Duration::from_secs(60);
/// How often the listener checks that this node is still the leader and that the source is
/// unchanged.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Notifications that arrive within this time of each other trigger a single sync.
const DEBOUNCE: Duration = Duration::from_millis(200);
const MIN_SYNC_DELAY: Duration = Duration::from_millis(500);
/// The maximum delay between syncs that notifications trigger. The delay grows to this value while
/// those syncs change no account.
const MAX_SYNC_DELAY: Duration = Duration::from_secs(30);
/// The connection is replaced after this time, because a dead peer would otherwise go unnoticed
/// indefinitely.
const CONNECTION_LIFETIME: Duration = Duration::from_secs(600);

/// Spawns the listener for a source, unless it is already running.
pub(super) fn start(inner: &Arc<SyncerInner>, spec: &SourceSpec) {
    let slot = inner.slot(spec.id);
    if spec.kind == SourceKind::ActiveDirectory && !slot.listening.swap(true, Ordering::AcqRel) {
        let id = spec.id;
        let name = format!("directory-notifications/{}", spec.name);
        let state = (Arc::downgrade(inner), slot);
        let env = inner.directory.environment();
        tokio::spawn(env.supervise(&name, state, move |(inner, slot)| async move {
            run(inner, id, &slot).await;
            slot.listening.store(false, Ordering::Release);
        }));
    }
}

/// Runs until this node loses leadership or the source is disabled or removed.
async fn run(inner: Weak<SyncerInner>, id: SourceId, slot: &SourceSlot) {
    loop {
        let Some(spec) = current_spec(&inner, id) else { return };
        let success = slot.status.lock().last_success;
        let Err(error) = listen(&inner, &spec, slot).await else { continue };
        tracing::debug!(target: "debug", source = spec.name, %error, "change notification is unavailable; polling instead");
        // Retrying a rejected password would lock the account, so wait until a sync has succeeded
        // with it.
        let refused = matches!(error, SourceError::WrongPassword | SourceError::AccountRefused(_));
        let retry_at = Instant::now() + RETRY_DELAY;
        while refused || Instant::now() < retry_at {
            sleep(CHECK_INTERVAL).await;
            match current_spec(&inner, id) {
                None => return,
                // A corrected password is tried immediately.
                Some(now) if !is_same_config(&now, &spec) => break,
                Some(_) if refused && slot.status.lock().last_success != success => break,
                Some(_) => {}
            }
        }
    }
}

/// Returns the source's configuration if this node should synchronise it.
fn current_spec(inner: &Weak<SyncerInner>, id: SourceId) -> Option<Arc<SourceSpec>> {
    let inner = inner.upgrade()?;
    inner.spec(id).filter(|spec| spec.enabled && inner.is_leader())
}

fn is_same_config(a: &SourceSpec, b: &SourceSpec) -> bool {
    without_progress(a) == without_progress(b)
}

/// Listens on one connection and runs a sync after each change. Returns `Ok` when the connection
/// should be replaced.
async fn listen(
    inner: &Weak<SyncerInner>,
    spec: &SourceSpec,
    slot: &SourceSlot,
) -> Result<(), SourceError> {
    let mut preferred = slot.status.lock().controller.clone();
    let mut changes = {
        let Some(inner) = inner.upgrade() else { return Ok(()) };
        let password = (inner.options.unseal)(spec).ok_or(SourceError::NoPassword)?;
        ChangeListener::listen(spec, &password, &preferred).await?
    };
    let end = Instant::now() + CONNECTION_LIFETIME;
    let mut idle_syncs = 0u32;
    while Instant::now() < end && !has_moved(slot, &mut preferred) {
        match timeout(CHECK_INTERVAL, changes.next()).await {
            Ok(changed) => changed?,
            Err(_) => match current_spec(inner, spec.id) {
                Some(now) if is_same_config(&now, spec) => continue,
                _ => return Ok(()),
            },
        }
        let debounce_end = Instant::now() + CHECK_INTERVAL;
        while Instant::now() < debounce_end {
            let Ok(changed) = timeout(DEBOUNCE, changes.next()).await else { break };
            changed?;
        }
        let Some(strong) = inner.upgrade() else { return Ok(()) };
        let Some(now) = current_spec(inner, spec.id) else { return Ok(()) };
        let mut state = slot.state.lock().await;
        let result = strong.run_sync(&now, slot, &mut state).await;
        drop(state);
        drop(strong);
        metrics::counter!("posthouse_source_notifications_total").increment(1);
        let status = slot.status.lock().clone();
        let useful = result.is_ok() && status.changed + status.disabled > 0;
        idle_syncs = if useful { 0 } else { idle_syncs.saturating_add(1) };
        sleep(delay_after(&status, idle_syncs)).await;
    }
    Ok(())
}

/// Returns whether the sync has left the controller `known`. The listener then follows it, because
/// only that controller's changes can be read. The first sync's choice is no move.
fn has_moved(slot: &SourceSlot, known: &mut String) -> bool {
    let current = slot.status.lock().controller.clone();
    if known.is_empty() {
        known.clone_from(&current);
    }
    !current.is_empty() && current != *known
}

/// Returns the time for which notifications wait after a sync. `idle_syncs` counts the consecutive
/// syncs that have changed no account.
fn delay_after(sync: &SourceStatus, idle_syncs: u32) -> Duration {
    let backoff = Backoff::Exponential { initial: MIN_SYNC_DELAY, max: MAX_SYNC_DELAY };
    // An incremental sync puts little load on the domain controller. If it is slow, it has mostly
    // waited, and a multiple of that time would delay the next change, such as a disabled user.
    let factor = if sync.full { SYNC_DELAY_FACTOR } else { 1 };
    backoff.delay(idle_syncs).max(sync.duration * factor).min(MAX_SYNC_DELAY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_full_and_idle_syncs_delay_the_next_change_for_long() {
        for (full, millis, idle_syncs, expected) in [
            (false, 10, 0, 500),
            (false, 1_300, 0, 1_300),
            (false, 1_300, 3, 4_000),
            (false, 10, 20, 30_000),
            (true, 1_300, 0, 26_000),
            (true, 60_000, 0, 30_000),
        ] {
            let duration = Duration::from_millis(millis);
            let sync = SourceStatus { full, duration, ..SourceStatus::default() };
            assert_eq!(delay_after(&sync, idle_syncs).as_millis(), expected, "{sync:?}");
        }
    }
}
