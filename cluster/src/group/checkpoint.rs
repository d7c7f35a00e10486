//! Decides when a group's state machine is checkpointed and its log is purged.

use std::{
    pin::pin,
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use futures_util::future::{Either, select};
use openraft::{async_runtime::WatchReceiver, errors::Fatal};

use super::{Group, GroupInner, ProposeError};
use crate::raft::{LogId, Raft, Types};

/// The number of entries after which a checkpoint is due.
const CHECKPOINT_ENTRIES: u64 = 10_000;
/// The command bytes after which a checkpoint is due. This bounds the replay after a restart.
const CHECKPOINT_BYTES: u64 = 16 << 20;
/// The age of the oldest entry at which a checkpoint is due, so that an idle group does not prevent
/// old log segments from being reused.
const CHECKPOINT_AGE: Duration = Duration::from_secs(30);
/// The maximum number of already checkpointed entries that a group with several members keeps in
/// its log, so that a lagging member can catch up without a snapshot.
const MAX_RETAINED_ENTRIES: u64 = 50_000;
/// The number of complete segments whose entries are kept when the log has too many segments. Without
/// them, a member that lags by a single entry at that moment would need a snapshot.
const MIN_RETAINED_SEGMENTS: u64 = 2;
/// How long a lagging member may keep the log from being purged.
const MAX_PINNED_TIME: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 10 });
/// How often the checkpoint conditions are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(120);

fn next_index(log_id: Option<&LogId>) -> u64 {
    log_id.map_or(0, |log_id| log_id.index + 1)
}

/// Makes the applied state durable, then purges the log up to it.
pub(crate) async fn run(group: &Arc<GroupInner>) -> Result<(), ProposeError> {
    let handle = Group { inner: group.clone() };
    let fatal = |fatal: Fatal<Types>| handle.map_fatal(&fatal);
    let raft = group.raft();
    let mut metrics = raft.metrics();
    let target = next_index(metrics.borrow_watched().last_applied.as_ref());
    let deadline = group.env.clock.monotonic() + CHECKPOINT_TIMEOUT;
    // `requested_at` is the position of the latest checkpoint when a new one was last requested.
    // Raft ignores the request if it is already building one, so the request is repeated whenever a
    // checkpoint completes short of `target`.
    let (mut requested_at, mut purge) = (None, None);
    loop {
        let now = metrics.borrow_watched().clone();
        now.running_state.map_err(fatal)?;
        let reached = next_index(now.snapshot.as_ref());
        if reached >= target {
            let upto = *purge.get_or_insert_with(|| purge_before(group).min(target));
            // A leader's purge is delayed by lagging members, so this function waits for the purge
            // to finish only if the group has no other member.
            if next_index(now.purged.as_ref()) >= upto || !is_sole_member(group) {
                return purge_log(&raft, upto).await.map_err(fatal);
            }
            purge_log(&raft, upto).await.map_err(fatal)?;
        } else if requested_at != Some(reached) {
            requested_at = Some(reached);
            raft.trigger().snapshot().await.map_err(fatal)?;
        }
        if group.env.clock.monotonic() > deadline {
            return Err(ProposeError::Unavailable);
        }
        let sleep = group.env.clock.sleep(POLL_INTERVAL);
        match select(pin!(metrics.changed()), sleep).await {
            Either::Left((Ok(()), _)) => {}
            Either::Left((Err(_), _)) => return Err(ProposeError::Stopping),
            Either::Right(((), _)) => requested_at = None,
        }
    }
}

async fn purge_log(raft: &Raft, before: u64) -> Result<(), Fatal<Types>> {
    match before.checked_sub(1) {
        Some(last) => raft.trigger().purge_log(last).await,
        None => Ok(()),
    }
}

/// Returns whether the group has no other member that could need the log.
pub(crate) fn is_sole_member(group: &GroupInner) -> bool {
    let raft = group.raft();
    let members = raft.server_metrics().borrow_watched().membership_config.clone();
    members.nodes().count() <= 1
}

/// Returns the index before which the log may be purged. The retained entries let a member that was
/// down for minutes catch up without a snapshot. The number of log segments bounds the retention of
/// all groups together.
fn purge_before(group: &GroupInner) -> u64 {
    if is_sole_member(group) || group.engine.is_full() {
        return u64::MAX;
    }
    let by_count = group.applied.borrow().next.saturating_sub(MAX_RETAINED_ENTRIES);
    if group.engine.pinning_groups().contains(&group.spec.id) {
        return by_count.max(group.engine.first_recent_index(group.spec.id, MIN_RETAINED_SEGMENTS));
    }
    by_count
}

/// Spawns a task that checkpoints `group` whenever a checkpoint is due, until the group stops.
pub(crate) fn spawn_checkpointer(group: &Group) {
    let (env, weak) = (group.inner.env.clone(), Arc::downgrade(&group.inner));
    env.spawn_group_job("checkpoint", group.inner.spec.id, weak, checkpoint_loop);
}

async fn checkpoint_loop(group: Weak<GroupInner>) {
    let (mut dirty_since, mut pinned_since) = (None, None);
    loop {
        let Some(inner) = group.upgrade() else { return };
        if inner.proposal_permits.is_closed() {
            return;
        }
        let now = inner.env.clock.monotonic();
        let entries = inner.machine.counters.entries.load(Ordering::Relaxed);
        let bytes = inner.machine.counters.bytes.load(Ordering::Relaxed);
        dirty_since = if entries == 0 { None } else { dirty_since.or(Some(now)) };
        let old = dirty_since.is_some_and(|since| now.saturating_sub(since) >= CHECKPOINT_AGE);
        let pinning = inner.engine.pinning_groups().contains(&inner.spec.id);
        pinned_since = if pinning { pinned_since.or(Some(now)) } else { None };
        if pinned_since.is_some_and(|since| now.saturating_sub(since) >= MAX_PINNED_TIME) {
            pinned_since = None;
            super::unpin_log(&Group { inner: inner.clone() }).await;
        }
        if old || pinning || entries >= CHECKPOINT_ENTRIES || bytes >= CHECKPOINT_BYTES {
            dirty_since = None;
            if let Err(error) = run(&inner).await {
                let group = &inner.spec.name;
                tracing::warn!(target: "warning", %error, group, "checkpoint failed");
                if inner.machine.failure().or_else(|| inner.engine.failure()).is_some() {
                    return;
                }
            }
        }
        let clock = inner.env.clock.clone();
        drop(inner);
        clock.sleep(POLL_INTERVAL).await;
    }
}
