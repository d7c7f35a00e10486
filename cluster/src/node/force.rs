//! Forced recovery of a group that has lost its quorum, on an administrator's decision.

use std::{collections::BTreeSet, time::Duration};

use openraft::{
    BasicNode, EntryPayload, LogState, RaftLogReader, entry::RaftEntry, storage::RaftLogStorage,
    vote::leader_id_adv::LeaderId,
};

use super::Node;
use crate::{
    GroupId, NodeId,
    raft::{Entry, LogId, Vote, codec, storage::RaftLog},
};

/// Describes what may have been lost by [`Node::force_members`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForceReport {
    /// The last entry on this node's disk. Later entries that other members acknowledged are lost.
    pub last_index: u64,
    /// The last entry that this node knew to be committed.
    pub committed: u64,
    /// The number of entries between `committed` and `last_index`. The forced recovery commits
    /// them, whether or not they had been acknowledged.
    pub uncertain: u64,
    /// The time since the last message from a leader, or `None` if there was none since the process
    /// started.
    pub last_contact: Option<Duration>,
    /// The previous members, excluding this node.
    pub others: BTreeSet<NodeId>,
}

/// An error from [`Node::force_members`].
#[derive(Debug, thiserror::Error)]
pub enum ForceError {
    /// The group is running and has this leader. The membership should be changed through the
    /// leader instead of being forced.
    #[error("the group has a leader ({0}), so no forced membership change is needed")]
    HasLeader(NodeId),
    /// This node has no log entries of the group.
    #[error("this node has no data for group {}", .0.0)]
    NoLog(GroupId),
    /// A file could not be read or written.
    #[error("storage failed: {0}")]
    Storage(String),
}

impl From<std::io::Error> for ForceError {
    fn from(error: std::io::Error) -> Self {
        Self::Storage(error.to_string())
    }
}

impl Node {
    /// Returns what [`Self::force_members`] would report, without changing anything.
    pub(crate) async fn preview_force(&self, id: GroupId) -> Result<ForceReport, ForceError> {
        let mut log = self.raft_log(id);
        let last = log.get_log_state().await?.last_log_id;
        let Some(last) = last else { return Err(ForceError::NoLog(id)) };
        let committed = log.read_committed().await?.map_or(0, |log_id| log_id.index);
        let (mut last_contact, mut others) = (None, BTreeSet::new());
        if let Some(group) = self.group(id) {
            let state = group.current_state();
            if let Some(leader) = state.leader.filter(|_| state.quorum) {
                return Err(ForceError::HasLeader(leader));
            }
            last_contact = group.last_contact();
            others = &state.members.voters | &state.members.learners;
            others.remove(&self.id());
        }
        let uncertain = last.index.saturating_sub(committed);
        Ok(ForceReport { last_index: last.index, committed, uncertain, last_contact, others })
    }

    /// Makes this node the only member and voter of a group, with the entries on its disk. This is
    /// for a group that has permanently lost its quorum, and for a learner whose voter is lost.
    ///
    /// Acknowledged entries that this node lacks are lost. Members that return with their old state
    /// must remove the group ([`Self::forget_group`]) before they are added again, or they would
    /// continue as a separate group with the same name. The group is stopped, and the caller must
    /// restart it.
    pub async fn force_members(&self, id: GroupId) -> Result<ForceReport, ForceError> {
        let forced = self.preview_force(id).await?;
        self.stop_group(id).await.map_err(|error| ForceError::Storage(error.to_string()))?;
        let mut log = self.raft_log(id);
        log.flush().await?;
        let LogState { last_log_id, .. } = log.get_log_state().await?;
        let Some(last) = last_log_id else { return Err(ForceError::NoLog(id)) };
        let voted = log.read_vote().await?.map_or(0, |vote| vote.leader_id.term);
        let term = voted.max(last.leader_id.term) + 1;
        let leader_id = LeaderId { term, node_id: self.id().0 };
        // No other node can have led in this term, because this node never voted in it.
        log.save_vote(&Vote { leader_id, committed: false }).await?;
        self.append_sole_voter(&log, LogId::new(leader_id, last.index + 1)).await?;
        self.refill_marker(id).remove().await?;
        let group = id.0;
        tracing::warn!(target: "warning", group, last_index = forced.last_index,
            committed = forced.committed, uncertain = forced.uncertain,
            "forced this node to be the only member of a group");
        Ok(forced)
    }

    async fn append_sole_voter(&self, log: &RaftLog, log_id: LogId) -> Result<(), ForceError> {
        let me = self.id().0;
        let nodes = std::collections::BTreeMap::from([(me, BasicNode::new(""))]);
        let members = openraft::Membership::new(vec![BTreeSet::from([me])], nodes)
            .map_err(|error| ForceError::Storage(error.to_string()))?;
        let entry = Entry { log_id, payload: EntryPayload::Membership(members) };
        let bytes = codec::encode_entry(&entry)?;
        let (done, written) = tokio::sync::oneshot::channel();
        let done = Box::new(move |outcome| drop(done.send(outcome)));
        let storage = |error: &dyn std::fmt::Display| ForceError::Storage(error.to_string());
        let records = vec![(entry.index(), bytes)];
        log.engine.append(log.group, records, done).map_err(|error| storage(&error))?;
        let written = written.await.map_err(|error| storage(&error))?;
        written.map_err(|error| storage(&error))
    }

    pub(super) fn raft_log(&self, group: GroupId) -> RaftLog {
        RaftLog::new(self.inner.engine.clone(), group, self.inner.files.clone())
    }
}
