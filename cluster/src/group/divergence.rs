//! Detects that a leader's log has diverged from the locally applied entries.
//!
//! A quorum never reverts a committed entry, so openraft assumes that a member's committed entries
//! equal the leader's. An administrator can break that assumption: a node that was forced to become
//! the only member may have had fewer entries than another member ([`crate::Node::force_members`]).
//! The member with the extra entries must be rebuilt, or it would differ permanently.

use std::sync::OnceLock;

use openraft::{
    RaftLogReader, entry::RaftEntry, raft::AppendEntriesRequest, vote::leader_id_adv::LeaderId,
};
use parking_lot::Mutex;

use super::Group;
use crate::{
    AppliedPosition, NodeId,
    raft::{LogId, Raft, Types, Vote, codec, log_history::EntrySample, snapshot::BeginRequest},
};

/// The protocol code with which a diverged member refuses `AppendEntries`. A refusal carries only a string on the wire, and nodes of
/// other releases compare these bytes, so the value must never change.
const DIVERGED_CODE: &str = "this member has another history of the group";
/// The failure that the log and the status report for a diverged member.
const DIVERGED: &str = "the Raft log of this replica has diverged from the leader's";

/// Why a replica must be rebuilt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Divergence {
    /// The leader lacks an entry that the replica has committed.
    Proven,
    /// The leader's log history begins after the replica's log ends. The replica has probably only
    /// been absent, but it may hold the only copy of a change.
    Unchecked,
}

/// The result of comparing the local log with the logs of leaders.
#[derive(Debug, Default)]
pub(crate) struct DivergenceState {
    /// The vote of the last leader that is known to have every locally committed entry.
    verified_vote: Mutex<Option<Vote>>,
    diverged: OnceLock<Divergence>,
}

impl Group {
    /// Returns whether a leader had entries that differ from the locally applied ones. No more
    /// entries are applied; the group must be removed ([`crate::Node::forget_group`]) and restarted
    /// without its state.
    pub fn has_diverged(&self) -> bool {
        self.divergence().is_some()
    }

    /// Returns the reason if the replica [has diverged](Self::has_diverged).
    pub fn divergence(&self) -> Option<Divergence> {
        self.inner.divergence.diverged.get().copied()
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
        if let Some(index) = self.find_reused_id(request).await
            && raft.with_raft_state(move |state| vote >= *state.vote_ref()).await == Ok(true)
        {
            return Err(self.mark_diverged(index));
        }
        if *divergence.verified_vote.lock() == Some(vote) {
            return Ok(());
        }
        let Some(committed) = required_entry(raft, vote).await? else { return Ok(()) };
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
            return Err(self.mark_diverged(last.index));
        }
        if last.index == committed.index {
            *divergence.verified_vote.lock() = Some(vote);
        }
        Ok(())
    }

    /// Rejects a snapshot that would overwrite locally committed entries which it does not include.
    pub(super) async fn check_snapshot_divergence(
        &self,
        from: NodeId,
        request: &BeginRequest,
    ) -> Result<(), String> {
        if self.has_diverged() {
            return Err(DIVERGED_CODE.into());
        }
        let leader_id = LeaderId { term: request.term, node_id: from.0 };
        let vote = Vote { leader_id, committed: true };
        let Some(committed) = required_entry(&self.inner.raft(), vote).await? else {
            return Ok(());
        };
        let position = AppliedPosition { index: request.index, opaque: request.opaque.clone() };
        let history = codec::decode_history(Some(&position));
        let samples = history.samples_up_to(committed.index);
        let Some(last) = samples.last() else {
            return Err(self.stop_replica(Divergence::Unchecked, committed.index));
        };
        if committed.index <= request.index && last.log_id().leader_id != committed.leader_id {
            return Err(self.mark_diverged(committed.index));
        }
        match self.find_conflict(samples).await.map_err(|error| error.to_string())? {
            Some(index) => Err(self.mark_diverged(index)),
            None => Ok(()),
        }
    }

    /// Returns the index of a sample that conflicts with the local log or its history.
    async fn find_conflict(&self, samples: &[EntrySample]) -> std::io::Result<Option<u64>> {
        let history = self.inner.raft_machine.lock().history();
        for sample in samples {
            let index = sample.log_id().index;
            // The entry is missing if it has been purged.
            let stored = self.inner.log.clone().try_get_log_entries(index..index + 1).await?;
            let own = stored.first().map(EntrySample::of);
            let own = own.as_ref().or(history.samples_up_to(index).last());
            if own.is_some_and(|own| own.conflicts_with(sample)) {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }

    /// Returns the index of an entry that has the same id in the request and in the local log, but
    /// different content. A reverted leader issues ids again if no election with other voters gives
    /// it a new term: it is the only voter, or its memory was restored too.
    async fn find_reused_id(&self, request: &AppendEntriesRequest<Types>) -> Option<u64> {
        let first = request.entries.first()?.index();
        let range = first..first + request.entries.len() as u64;
        let stored = self.inner.log.clone().try_get_log_entries(range).await.ok()?;
        let sent = request.entries.iter().skip((stored.first()?.index() - first) as usize);
        let mut pairs = stored.iter().zip(sent);
        let reused =
            pairs.find(|(own, sent)| own.log_id == sent.log_id && own.payload != sent.payload);
        reused.map(|(own, _)| own.index())
    }

    fn mark_diverged(&self, index: u64) -> String {
        self.stop_replica(Divergence::Proven, index)
    }

    /// Stops this replica, and returns the code with which it refuses the leader's requests.
    fn stop_replica(&self, divergence: Divergence, index: u64) -> String {
        let group = &self.inner.spec.name;
        tracing::error!(target: "error", group, index, ?divergence,
            "{DIVERGED}: the replica must be rebuilt");
        let _ = self.inner.divergence.diverged.set(divergence);
        self.inner.machine.fail(DIVERGED);
        DIVERGED_CODE.into()
    }
}

/// Returns the last locally committed entry, which the leader with `vote` must have. A stale leader
/// may lack entries that were committed later, and Raft rejects its requests for their old term.
async fn required_entry(raft: &Raft, vote: Vote) -> Result<Option<LogId>, String> {
    let committed = raft.with_raft_state(move |state| {
        state.local_committed().copied().filter(|_| vote >= *state.vote_ref())
    });
    committed.await.map_err(|fatal| fatal.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_divergence_code_is_the_one_that_earlier_releases_send() {
        assert_eq!(DIVERGED_CODE, "this member has another history of the group");
    }
}
