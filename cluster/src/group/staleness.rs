//! Decides whether a replica knows that its state is out of date.
//!
//! A replica without contact to a leader knows nothing of the kind, unless it was reverted. This
//! keeps a site working while it is cut off.

use std::time::Duration;

use super::Group;
use crate::raft::LogId;

/// How long a committed entry may remain unapplied before the replica is stale.
const MAX_APPLY_DELAY: Duration = Duration::from_secs(10);
/// The time without an announcement after which the replica counts as cut off.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(5);

/// Follows the commit positions that leaders announce. All times are monotonic.
#[derive(Debug, Default)]
pub(crate) struct CommitTracker {
    /// An announced entry, and the time by which it must be applied.
    awaited: Option<(LogId, Duration)>,
    /// The time of the last announcement.
    announced: Option<Duration>,
    /// See [`Group::set_restored`].
    is_restored: bool,
}

impl Group {
    /// Records the commit position in a request from the current leader.
    pub(super) fn track_commit(&self, committed: LogId) {
        let now = self.inner.env.clock.monotonic();
        // A leader receives no announcements, so the first one may come long after the start.
        let had_quorum = self.inner.quorum_seen.lock().is_some();
        let mut tracker = self.inner.commits.lock();
        tracker.announced = Some(now);
        tracker.awaited = match tracker.awaited {
            // A replica that has just started may have been down for any length of time.
            None if !had_quorum => Some((committed, now)),
            unapplied @ Some((entry, _)) if !self.has_applied(entry) => unapplied,
            _ => Some((committed, now + MAX_APPLY_DELAY)),
        };
    }

    /// Returns whether a leader has announced its commit position within `period`. It does so only
    /// while it has a quorum.
    pub(super) fn heard_commit_within(&self, period: Duration) -> bool {
        let announced = self.inner.commits.lock().announced;
        announced.is_some_and(|at| self.inner.env.clock.monotonic() < at + period)
    }

    /// Returns whether the state machine has applied `entry`, or an entry of a later leader.
    pub(super) fn has_applied(&self, entry: LogId) -> bool {
        let applied = self.inner.applied.borrow();
        (applied.term, applied.leader, applied.next)
            > (entry.leader_id.term, entry.leader_id.node_id, entry.index)
    }

    /// Marks the replica as stale because its machine was restored from a snapshot. The caller
    /// clears the mark after a read barrier.
    pub fn set_restored(&self, is_restored: bool) {
        self.inner.commits.lock().is_restored = is_restored;
    }

    /// Returns whether this replica is known to lack committed changes, other than those in flight.
    pub fn is_stale(&self) -> bool {
        let now = self.inner.env.clock.monotonic();
        let CommitTracker { awaited, is_restored, .. } = *self.inner.commits.lock();
        let is_late = awaited.is_some_and(|(entry, due)| now >= due && !self.has_applied(entry));
        let revert = self.refill_target().filter(|target| target.is_revert);
        let lost = revert.and_then(|target| target.position);
        is_restored
            || self.has_diverged()
            || lost.is_some_and(|entry| !self.has_applied(entry))
            || (is_late && self.heard_commit_within(CONTACT_TIMEOUT))
    }
}
