//! Triggers a sync as soon as the directory sends a change notification. If notifications are
//! unavailable, syncs run at their regular interval.

use std::{
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use posthouse_directory::{SourceId, SourceKind, SourceSpec};
use tokio::time::{Instant, sleep, timeout};

use super::{Inner, READING_SHARE, Slot, without_progress};
use crate::{SourceError, ad::Changes};

/// The delay after a subscription has failed.
const RETRY: Duration = Duration::from_secs(60);
/// How often the listener checks that this node is still the leader and that the source is
/// unchanged.
const LOOK: Duration = Duration::from_secs(2);
/// Notifications that arrive within this time of each other trigger a single sync.
const SETTLE: Duration = Duration::from_millis(200);
const SHORTEST: Duration = Duration::from_millis(500);
/// The maximum delay between syncs, reached when notifications concern no mapped account.
const LONGEST: Duration = Duration::from_secs(30);
/// The connection is replaced after this time, because a dead peer would otherwise go unnoticed
/// indefinitely.
const LIFETIME: Duration = Duration::from_secs(600);

/// Spawns the listener for a source, unless it is already running.
pub(super) fn start(inner: &Arc<Inner>, spec: &SourceSpec) {
    let slot = inner.slot(spec.id);
    if spec.kind == SourceKind::ActiveDirectory && !slot.listening.swap(true, Ordering::AcqRel) {
        let (inner, id) = (Arc::downgrade(inner), spec.id);
        tokio::spawn(async move {
            run(inner, id, &slot).await;
            slot.listening.store(false, Ordering::Release);
        });
    }
}

/// Runs until this node loses leadership or the source is disabled or removed.
async fn run(inner: Weak<Inner>, id: SourceId, slot: &Slot) {
    loop {
        let Some(spec) = current(&inner, id) else { return };
        let success = slot.status.lock().last_success;
        let Err(error) = listen(&inner, &spec, slot).await else { continue };
        tracing::debug!(target: "debug", source = spec.name, %error, "no change notification; reading at intervals");
        // Retrying a rejected password would lock the account, so wait until a sync has succeeded
        // with it.
        let refused = matches!(error, SourceError::WrongPassword | SourceError::AccountRefused(_));
        let again = Instant::now() + RETRY;
        while refused || Instant::now() < again {
            sleep(LOOK).await;
            match current(&inner, id) {
                None => return,
                // A corrected password is tried immediately.
                Some(now) if !same(&now, &spec) => break,
                Some(_) if refused && slot.status.lock().last_success != success => break,
                Some(_) => {}
            }
        }
    }
}

/// Returns the source's configuration if this node should synchronise it.
fn current(inner: &Weak<Inner>, id: SourceId) -> Option<Arc<SourceSpec>> {
    let inner = inner.upgrade()?;
    inner.spec(id).filter(|spec| spec.enabled && inner.leads())
}

fn same(a: &SourceSpec, b: &SourceSpec) -> bool {
    without_progress(a) == without_progress(b)
}

/// Listens on one connection and runs a sync after each change. Returns `Ok` when the connection
/// should be replaced.
async fn listen(inner: &Weak<Inner>, spec: &SourceSpec, slot: &Slot) -> Result<(), SourceError> {
    let mut changes = {
        let Some(inner) = inner.upgrade() else { return Ok(()) };
        let password = (inner.options.unseal)(spec).ok_or(SourceError::NoPassword)?;
        let preferred = slot.status.lock().controller.clone();
        Changes::listen(spec, &password, &preferred).await?
    };
    let end = Instant::now() + LIFETIME;
    let mut pause = SHORTEST;
    while Instant::now() < end {
        match timeout(LOOK, changes.next()).await {
            Ok(changed) => changed?,
            Err(_) => match current(inner, spec.id) {
                Some(now) if same(&now, spec) => continue,
                _ => return Ok(()),
            },
        }
        let enough = Instant::now() + LOOK;
        while Instant::now() < enough {
            let Ok(changed) = timeout(SETTLE, changes.next()).await else { break };
            changed?;
        }
        let Some(strong) = inner.upgrade() else { return Ok(()) };
        let Some(now) = current(inner, spec.id) else { return Ok(()) };
        let mut memory = slot.memory.lock().await;
        let read = strong.round(&now, slot, &mut memory).await;
        drop(memory);
        drop(strong);
        metrics::counter!("posthouse_source_notifications_total").increment(1);
        let status = slot.status.lock().clone();
        let useful = read.is_ok() && status.changed + status.disabled > 0;
        pause = if useful { SHORTEST } else { (pause * 2).min(LONGEST) };
        sleep(pause.max(status.took * READING_SHARE).min(LONGEST)).await;
    }
    Ok(())
}
