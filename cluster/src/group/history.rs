//! Whether a leader goes on from what is applied here.
//!
//! A majority never takes back what it has committed, so openraft takes what a member has committed for equal to the leader's
//! without looking. An administrator can take it back: who was forced to go on alone may have had less than another member
//! ([`crate::Node::force_members`]). That member has to begin anew, or it would differ for good.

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

/// What is known of the leaders' histories.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// Vote of the last leader that is known to have everything that was committed here.
    shared: Mutex<Option<Vote>>,
    other: std::sync::atomic::AtomicBool,
}

impl Group {
    /// Whether a leader was met that has other entries than those that are applied here. Nothing is applied any more; the group has
    /// to be forgotten ([`crate::Node::forget_group`]) and started again without its state.
    pub fn has_other_history(&self) -> bool {
        self.inner.history.other.load(std::sync::atomic::Ordering::SeqCst)
    }

    /// Refuses what does not go on from what is committed here.
    pub(super) async fn compare(
        &self,
        raft: &Raft,
        request: &AppendEntriesRequest<Types>,
    ) -> Result<(), String> {
        let (history, vote) = (&self.inner.history, request.vote);
        if self.has_other_history() {
            return Err(DIVERGED_CODE.into());
        }
        if *history.shared.lock() == Some(vote) {
            return Ok(());
        }
        // an earlier leader may not know what was committed since; it is refused for its term
        let known = raft.with_raft_state(move |state| {
            state.local_committed().copied().filter(|_| vote >= *state.vote_ref())
        });
        let Some(committed) = known.await.map_err(|fatal| fatal.to_string())? else {
            return Ok(());
        };
        let sent = request.prev_log_id.into_iter();
        let sent = sent.chain(request.entries.iter().map(RaftEntry::log_id));
        // entries that are equal have equal ones before them: the last one tells
        let Some(last) = sent.take_while(|id| id.index <= committed.index).last() else {
            return Ok(());
        };
        let own = match last.index == committed.index {
            true => Some(committed),
            false => self.inner.log.id_of(last.index).await.map_err(|error| error.to_string())?,
        };
        if own.is_some_and(|own| own != last) {
            let group = &self.inner.spec.name;
            tracing::error!(target: "error", group, index = last.index, "{DIVERGED}: the replica must be rebuilt");
            history.other.store(true, std::sync::atomic::Ordering::SeqCst);
            self.inner.machine.fail(DIVERGED);
            return Err(DIVERGED_CODE.into());
        }
        if last.index == committed.index {
            *history.shared.lock() = Some(vote);
        }
        Ok(())
    }

    /// On the leader: a learner begins anew, and what it had counts no more. A voter cannot: its vote stands for what it had.
    pub(super) async fn begins_anew(&self, node: NodeId) {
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
        assert!(!is_diverged(&refused("group 1 does not run on node 2")));
    }
}
