//! Detects that a leader's log has diverged from the locally applied entries.
//!
//! A quorum never reverts a committed entry, so openraft assumes that a member's committed entries
//! equal the leader's. An administrator can break that assumption: a node that was forced to become
//! the only member may have had fewer entries than another member ([`crate::Node::force_members`]).
//! The member with the extra entries must be rebuilt, or it would differ permanently.

use openraft::{entry::RaftEntry, raft::AppendEntriesRequest};
use parking_lot::Mutex;

use super::Group;
use crate::{
    NodeId,
    network::LinkError,
    raft::{Raft, Types, Vote},
};

/// The protocol code with which a diverged member refuses `AppendEntries`. A refusal carries only a string on the wire, and nodes of
/// other releases compare these bytes, so the value must never change.
const DIVERGED_CODE: &str = "this member has another history of the group";
/// The failure that the log and the status report for a diverged member.
const DIVERGED: &str = "the Raft log of this replica has diverged from the leader's";

/// Whether a member refused a request because its log has diverged.
pub(super) fn is_diverged(error: &LinkError) -> bool {
    matches!(error, LinkError::Refused(_, code) if code == DIVERGED_CODE)
}

/// The result of comparing the local log with the logs of leaders.
#[derive(Debug, Default)]
pub(crate) struct DivergenceState {
    /// The vote of the last leader that is known to have every locally committed entry.
    verified_vote: Mutex<Option<Vote>>,
    diverged: std::sync::atomic::AtomicBool,
}

impl Group {
    /// Returns whether a leader had entries that differ from the locally applied ones. No more
    /// entries are applied; the group must be removed ([`crate::Node::forget_group`]) and restarted
    /// without its state.
    pub fn has_diverged(&self) -> bool {
        self.inner.divergence.diverged.load(std::sync::atomic::Ordering::SeqCst)
    }

    /// Rejects a request whose entries conflict with the locally committed ones.
    pub(super) async fn check_divergence(
        &self,
        raft: &Raft,
        request: &AppendEntriesRequest<Types>,
    ) -> Result<(), String> {
        let (divergence, vote) = (&self.inner.divergence, request.vote);
        if self.has_diverged() {
            return Err(DIVERGED_CODE.into());
        }
        if *divergence.verified_vote.lock() == Some(vote) {
            return Ok(());
        }
        // The request of a stale leader is not compared, because that leader may lack entries that
        // were committed later. Raft rejects the request for its old term.
        let known = raft.with_raft_state(move |state| {
            state.local_committed().copied().filter(|_| vote >= *state.vote_ref())
        });
        let Some(committed) = known.await.map_err(|fatal| fatal.to_string())? else {
            return Ok(());
        };
        let sent = request.prev_log_id.into_iter();
        let sent = sent.chain(request.entries.iter().map(RaftEntry::log_id));
        // Matching entries have matching predecessors, so comparing the last one is sufficient.
        let Some(last) = sent.take_while(|id| id.index <= committed.index).last() else {
            return Ok(());
        };
        let own = match last.index == committed.index {
            true => Some(committed),
            false => {
                self.inner.log.log_id_at(last.index).await.map_err(|error| error.to_string())?
            }
        };
        if own.is_some_and(|own| own != last) {
            let group = &self.inner.spec.name;
            tracing::error!(target: "error", group, index = last.index, "{DIVERGED}: the replica must be rebuilt");
            divergence.diverged.store(true, std::sync::atomic::Ordering::SeqCst);
            self.inner.machine.fail(DIVERGED);
            return Err(DIVERGED_CODE.into());
        }
        if last.index == committed.index {
            *divergence.verified_vote.lock() = Some(vote);
        }
        Ok(())
    }

    /// On the leader, allows a learner that was rebuilt to report a shorter log than before. This
    /// is never allowed for a voter, because the quorum relies on the entries that a voter has
    /// acknowledged.
    pub(super) async fn allow_learner_reset(&self, node: NodeId) {
        if self.members().learners.contains(&node) {
            let _ = self.inner.raft().trigger().allow_next_revert(&node.0, true).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_divergence_code_is_the_one_that_earlier_releases_send() {
        let refused = |code: &str| LinkError::Refused(NodeId(2), code.into());
        assert!(is_diverged(&refused("this member has another history of the group")));
        assert!(!is_diverged(&refused("group 1 is not running on node 2")));
    }
}
