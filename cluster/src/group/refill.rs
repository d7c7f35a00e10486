//! Keeps a replica that may have lost acknowledged entries from causing their loss elsewhere
//! (decision 41).
//!
//! Raft relies on each voter's log to reject candidates that lack committed entries. A disk that was
//! reverted to a snapshot no longer does that, and the replica cannot tell a revert from ordinary
//! lag. Every replica therefore also rejects candidates below the commit position that leaders have
//! announced. A rightful leader has all committed entries, so this never prevents a safe election.

mod marker;

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use openraft::{
    async_runtime::WatchReceiver,
    raft::{AppendEntriesRequest, VoteRequest},
};

use super::{Group, GroupInner};
use crate::raft::{LogId, Raft, Types};
pub(crate) use marker::{RefillMarker, RefillTarget};

/// How often a refill is checked for completion.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a revert is reported after its refill, which is usually too short to raise an alert.
const REVERT_REPORT_PERIOD: Duration = Duration::from_secs(3600);

/// What a replica knows about the entries that it should have. All times are monotonic.
#[derive(Debug, Default)]
pub(crate) struct RefillState {
    /// The highest commit position that a leader has announced.
    committed: Option<LogId>,
    /// The refill in progress.
    target: Option<RefillTarget>,
    /// The time of the last request from a leader, or of the start of the group.
    leader_heard: Duration,
    /// Whether the latest refill began without a log, as it does in a new or rebuilt replica.
    began_empty: bool,
    /// The time at which the last refill after a revert ended.
    revert_repaired: Option<Duration>,
}

impl RefillState {
    /// Creates the state of a starting group, which continues the refill in its marker file.
    pub(crate) fn new(target: Option<RefillTarget>, now: Duration) -> Self {
        let committed = target.and_then(|target| target.position);
        Self { committed, target, leader_heard: now, ..Self::default() }
    }
}

impl Group {
    /// Records a request from the current leader, and begins a refill if the log falls short of it.
    /// This must precede passing the request to Raft: a replica that replays old entries can pass
    /// through a membership in which it is the only voter, and would then elect itself at once.
    pub(super) fn track_leader(&self, raft: &Raft, request: &AppendEntriesRequest<Types>) {
        let next = self.inner.engine.state(self.inner.spec.id).next;
        let mut state = self.inner.refill.lock();
        let has_gap = request.prev_log_id.is_some_and(|prev| prev.index >= next);
        let starts_behind = state.committed.is_none() && request.leader_commit > last_log(raft);
        state.committed = state.committed.max(request.leader_commit);
        state.leader_heard = self.inner.env.clock.monotonic();
        if has_gap || starts_behind {
            if state.target.is_none() {
                state.began_empty = next == 0;
            }
            self.extend_refill(&mut state, false);
        }
        let committed = state.committed;
        if let Some(target) = &mut state.target {
            // A new leader announces no commit position until it has committed an entry.
            target.position = target.position.or(committed);
            raft.runtime_config().elect(false);
        }
    }

    /// Records the leader's report that this replica lacked entries that it had acknowledged.
    pub(super) fn confirm_revert(&self) {
        let mut state = self.inner.refill.lock();
        if !state.began_empty {
            self.extend_refill(&mut state, true);
        }
    }

    /// Begins a refill up to the announced commit position, or extends the current one to it.
    fn extend_refill(&self, state: &mut RefillState, is_revert: bool) {
        let is_revert = is_revert || state.target.is_some_and(|target| target.is_revert);
        if state.target.replace(RefillTarget { position: state.committed, is_revert }).is_none() {
            self.spawn_refill_monitor();
        }
    }

    /// Spawns the task that stores the refill in progress and ends it.
    pub(crate) fn spawn_refill_monitor(&self) {
        let task = monitor(Arc::downgrade(&self.inner));
        self.inner.env.spawner.spawn("group-refill", Box::pin(task));
    }

    /// Rejects a candidate, which may be this node, if it lacks a committed entry.
    pub(super) fn check_candidate_log(&self, request: &VoteRequest<Types>) -> Result<(), String> {
        match self.is_before_committed(request.last_log_id) {
            true => Err("the candidate lacks committed entries".into()),
            false => Ok(()),
        }
    }

    /// Returns whether a log that ends at `last` lacks an entry that is known to be committed.
    pub(crate) fn is_before_committed(&self, last: Option<LogId>) -> bool {
        last < self.announced_commit()
    }

    pub(super) fn announced_commit(&self) -> Option<LogId> {
        self.inner.refill.lock().committed
    }

    pub(super) fn refill_target(&self) -> Option<RefillTarget> {
        self.inner.refill.lock().target
    }

    /// Returns whether this replica is being refilled after a revert.
    pub(super) fn is_reverted(&self) -> bool {
        self.refill_target().is_some_and(|target| target.is_revert)
    }

    pub(super) fn was_recently_reverted(&self) -> bool {
        let repaired = self.inner.refill.lock().revert_repaired;
        repaired.is_some_and(|at| self.inner.env.clock.monotonic() < at + REVERT_REPORT_PERIOD)
    }

    /// Allows a refilling replica to campaign only if it has all committed entries and the other
    /// voters have had time to elect a leader. Its log may then be the only one that can win, and a
    /// leader can still fetch the data that it lacks outside the log.
    fn update_candidacy(&self) {
        let raft = self.inner.raft();
        let head_start = self.inner.timing.read().lease() * 2;
        let state = self.inner.refill.lock();
        let is_leaderless = self.inner.env.clock.monotonic() >= state.leader_heard + head_start;
        raft.runtime_config().elect(is_leaderless && last_log(&raft) >= state.committed);
    }

    /// Keeps a new Raft instance from campaigning during a refill.
    pub(super) fn restore_candidacy(&self) {
        let state = self.inner.refill.lock();
        self.inner.raft().runtime_config().elect(state.target.is_none());
    }

    fn has_reached(&self, target: RefillTarget) -> bool {
        let has_entries = match target.position {
            Some(position) => self.has_applied(position),
            None => self.has_lease(),
        };
        has_entries && (self.inner.is_complete)()
    }

    /// Ends the refill and returns `true`, unless it has been extended beyond `target`.
    fn finish_refill(&self, target: RefillTarget) -> bool {
        let mut state = self.inner.refill.lock();
        if state.target.take_if(|current| *current == target).is_none() {
            return false;
        }
        self.inner.raft().runtime_config().elect(true);
        if target.is_revert {
            state.revert_repaired = Some(self.inner.env.clock.monotonic());
            tracing::warn!(target: "warning", group = self.inner.spec.name,
                "this replica had lost acknowledged data, and has been refilled");
        }
        true
    }

    /// Brings the marker file up to date, and returns whether the refill has ended. `stored` is the
    /// target that was last written to the file.
    async fn check_refill(&self, stored: &mut Option<RefillTarget>) -> std::io::Result<bool> {
        let Some(target) = self.refill_target() else { return Ok(true) };
        self.update_candidacy();
        if self.has_reached(target) {
            // An entry can be applied before it is on the local disk.
            self.inner.log.flush().await?;
            *stored = None;
            self.inner.refill_marker.remove().await?;
            return Ok(self.finish_refill(target));
        }
        if *stored != Some(target) {
            self.inner.refill_marker.write(target).await?;
            *stored = Some(target);
        }
        Ok(false)
    }
}

fn last_log(raft: &Raft) -> Option<LogId> {
    raft.data_metrics().borrow_watched().last_log
}

async fn monitor(weak: Weak<GroupInner>) {
    let mut stored = None;
    let mut has_warned = false;
    while let Some(group) = weak.upgrade().map(|inner| Group { inner })
        && !group.is_stopped()
    {
        match group.check_refill(&mut stored).await {
            Ok(true) => return,
            Err(error) if !has_warned => {
                has_warned = true;
                tracing::warn!(target: "warning", group = group.inner.spec.name, %error,
                    "cannot record the refill of a replica");
            }
            Ok(false) | Err(_) => {}
        }
        let tick = group.inner.env.clock.sleep(POLL_INTERVAL);
        drop(group);
        tick.await;
    }
}
