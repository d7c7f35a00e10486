//! Honours a leader's lease across restarts of Raft, which does not store the leases that it has
//! granted. Until such a lease has expired, the member neither votes nor requests votes. A
//! candidate votes for itself, so either could elect a leader while the old one still serves reads.

use std::time::Duration;

use openraft::raft::VoteRequest;

use super::Group;
use crate::raft::{Types, election_timing::NO_VOTE_PERIOD};

/// The monotonic times until which a leader may rely on this member.
pub(crate) struct GrantedLease {
    by_any_instance: Duration,
    by_earlier_instances: Duration,
}

impl GrantedLease {
    /// Assumes that the previous process granted a lease just before `now`.
    pub(crate) fn new(now: Duration) -> Self {
        let until = now + NO_VOTE_PERIOD;
        Self { by_any_instance: until, by_earlier_instances: until }
    }

    /// Returns whether the running Raft instance has received a request from a leader.
    pub(super) fn is_known_to_raft(&self) -> bool {
        self.by_any_instance > self.by_earlier_instances
    }

    /// Records that the Raft instance has stopped, and no longer protects its leases itself.
    pub(super) fn on_raft_stopped(&mut self) {
        self.by_earlier_instances = self.by_any_instance;
    }
}

impl Group {
    /// Records a request from a leader. This must precede passing it to Raft, which may acknowledge
    /// the request and stop at once.
    pub(super) fn extend_granted_lease(&self) {
        let mut lease = self.inner.granted_lease.lock();
        lease.by_any_instance = self.inner.env.clock.monotonic() + NO_VOTE_PERIOD;
    }

    /// Holds an incoming or outgoing vote request until this member may vote. A leader gives up its
    /// lease before it transfers leadership, so that election need not wait.
    pub(super) async fn wait_until_free_to_vote(&self, request: &VoteRequest<Types>) {
        let clock = &self.inner.env.clock;
        let until = self.inner.granted_lease.lock().by_earlier_instances;
        let left = until.saturating_sub(clock.monotonic());
        if !request.leadership_transfer && !left.is_zero() {
            clock.sleep(left).await;
        }
    }
}
