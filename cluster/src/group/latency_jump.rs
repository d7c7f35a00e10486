//! Restores a group's quorum after a sudden rise in latency.
//!
//! Once the round-trip time exceeds the timeouts of a timing class, heartbeats and votes expire
//! before their responses arrive. The regular adaptation takes many seconds, because it must not
//! disturb a working group. A group without a quorum has nothing to lose, so it changes at once.

use std::{sync::Weak, time::Duration};

use super::{Group, GroupInner, failover::ROUNDING_MARGIN};
use crate::raft::election_timing::{RPC_TIMEOUT_FACTOR, TOLERANT_TIMING};

/// The time between the two checks that must both find high latency. It exceeds the ping interval,
/// so that a fresh measurement supersedes the pings that were queued during an outage.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Returns when the group has lost its quorum to high latency.
pub(super) async fn detect(weak: &Weak<GroupInner>) {
    let upgrade = || weak.upgrade().map(|inner| Group { inner });
    let is_too_slow = || upgrade().is_some_and(|group| group.is_quorum_too_slow());
    let handles = upgrade().map(|group| (group.watch(), group.inner.env.clock.clone()));
    if let Some((mut state, clock)) = handles {
        while state.wait_for(|state| !state.quorum).await.is_ok() {
            let was_too_slow = is_too_slow();
            clock.sleep(CHECK_INTERVAL).await;
            if was_too_slow && is_too_slow() && !state.borrow().quorum {
                return;
            }
        }
    }
    std::future::pending().await
}

impl Group {
    /// Returns whether a quorum is reachable, but responds too late for the current timings.
    fn is_quorum_too_slow(&self) -> bool {
        let inner = &self.inner;
        let (timing, voters) = (*inner.timing.read(), self.members().voters);
        if timing.round_trip >= TOLERANT_TIMING.round_trip
            || !voters.contains(&inner.node)
            || self.is_stopped()
            || self.failure().is_some()
        {
            return false;
        }
        let measure = |voter: &crate::NodeId| match *voter == inner.node {
            true => Some(Duration::ZERO),
            false => inner.network.recent_round_trip(*voter),
        };
        let mut round_trips: Vec<_> = voters.iter().filter_map(measure).collect();
        round_trips.sort_unstable();
        // The limit is below the timeout of a heartbeat, because the measurement excludes jitter.
        let limit = timing.heartbeat * (RPC_TIMEOUT_FACTOR - 1);
        round_trips.get(voters.len() / 2).is_some_and(|slowest| *slowest > limit)
    }

    /// Changes to tolerant timings, and campaigns without waiting for their election timeout.
    pub(super) async fn tolerate_latency(&self) -> Result<(), String> {
        let led = self.inner.raft().is_leader();
        self.change_timing(TOLERANT_TIMING).await?;
        let raft = self.inner.raft();
        let vote = raft.with_raft_state(|state| *state.vote_ref()).await;
        // A restarted member honours a full lease, because it may have granted one. The leader that
        // held the lease is exempt, but only in an election without a pre-vote.
        let was_leader = led && vote.is_ok_and(|vote| vote.leader_id.node_id == self.inner.node.0);
        let lease = TOLERANT_TIMING.lease();
        if !was_leader {
            self.inner.env.clock.sleep(lease + ROUNDING_MARGIN).await;
        }
        let heard_leader = self.last_contact().is_some_and(|ago| ago < lease);
        if !heard_leader && self.refill_target().is_none() {
            // An error means that the group is stopping.
            let _ = raft.trigger().elect(!was_leader).await;
        }
        Ok(())
    }
}
