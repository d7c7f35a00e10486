//! Distinguishes a change of leader from the loss of a quorum. A member has no contact with a leader
//! in either case, but a change of leader is routine and ends without intervention.

use std::time::Duration;

use super::Group;

/// How long a member may lack a quorum before the quorum counts as lost.
pub const LEADER_CHANGE_TIMEOUT: Duration = Duration::from_secs(3);

impl Group {
    /// Returns whether this member had a quorum a moment ago, and can still reach a majority of the
    /// voters.
    pub(super) fn expects_leader(&self) -> bool {
        let now = self.inner.env.clock.monotonic();
        let seen = *self.inner.quorum_seen.lock();
        if seen.is_none_or(|seen| now >= seen + LEADER_CHANGE_TIMEOUT) {
            return false;
        }
        let voters = self.members().voters;
        let peers = self.inner.network.peers().into_iter().filter(|peer| peer.reachable);
        let reachable = peers.map(|peer| peer.node).chain([self.inner.node]);
        reachable.filter(|node| voters.contains(node)).count() > voters.len() / 2
    }
}
