//! Membership changes and leadership transfer, performed by a group's leader.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::BoxFuture;
use openraft::{
    BasicNode, ChangeMembers,
    async_runtime::WatchReceiver,
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
};

use super::{Group, ProposeError, forward};
use crate::{NodeId, raft::Types};

/// An error from a membership change or a leadership transfer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// This node is not the leader. Retry on the leader.
    #[error("this node is not the leader of the group")]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Another change is in progress. Retry later.
    #[error("another membership change is in progress")]
    InProgress,
    /// No quorum responded in time, so the change may still take effect. Check the membership and
    /// retry.
    #[error("the group currently has no quorum")]
    Unavailable,
    /// The node is not a member of the group. It must be added as a learner first.
    #[error("{0} is not a member of the group")]
    NotMember(NodeId),
    /// The node is not a voter, and only voters can lead.
    #[error("{0} is not a voter in the group")]
    NotVoter(NodeId),
    /// The change would leave the group without a voter.
    #[error("a group needs at least one voter")]
    LastVoter,
    /// The target did not become leader in time. Any voter, including this node, may now be the
    /// leader or become it.
    #[error("the leadership transfer to {0} timed out")]
    TransferFailed(NodeId),
    /// The disk of this node failed or is full.
    #[error("storage failed: {0}")]
    Storage(String),
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
}

impl From<ProposeError> for MembershipError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader { leader } => Self::NotLeader { leader },
            ProposeError::Unavailable => Self::Unavailable,
            ProposeError::Storage(reason) => Self::Storage(reason),
            ProposeError::DiskFull => Self::Storage(super::DISK_FULL.into()),
            ProposeError::TooLarge(size) => {
                Self::Storage(format!("command of {size} bytes is too large"))
            }
            ProposeError::Stopping => Self::Stopping,
        }
    }
}

type Change = ChangeMembers<u64, BasicNode>;

impl Group {
    /// Adds `node` as a learner, which receives the log but does not vote. Does nothing if it is
    /// already a member. The group must have been started on `node` without `bootstrap`.
    pub async fn add_learner(&self, node: NodeId) -> Result<(), MembershipError> {
        if self.require_leader()?.contains(node) {
            return Ok(());
        }
        self.change_membership(ChangeMembers::AddNodes(BTreeMap::from([(
            node.0,
            BasicNode::new(""),
        )])))
        .await
    }

    /// Replaces the set of voters. All new voters must be members, and former voters become
    /// learners. A leader that is not among the new voters transfers leadership.
    pub async fn set_voters(&self, voters: BTreeSet<NodeId>) -> Result<(), MembershipError> {
        let members = self.require_leader()?;
        if voters.is_empty() {
            return Err(MembershipError::LastVoter);
        }
        if let Some(non_member) = voters.iter().find(|node| !members.contains(**node)) {
            return Err(MembershipError::NotMember(*non_member));
        }
        let me = self.inner.node;
        if members.voters.contains(&me) && !voters.contains(&me) {
            if members.voters.is_disjoint(&voters) {
                // Leadership can be transferred only to a voter, so the new voters are first added
                // alongside the old ones.
                let both = members.voters.union(&voters).map(|node| node.0).collect();
                self.change_membership(ChangeMembers::ReplaceAllVoters(both)).await?;
            }
            self.transfer_to_one_of(&voters).await?;
        }
        self.change_membership(ChangeMembers::ReplaceAllVoters(
            voters.iter().map(|node| node.0).collect(),
        ))
        .await
    }

    /// Removes a voter or learner from the group. Does nothing if `node` is not a member.
    pub async fn remove_member(&self, node: NodeId) -> Result<(), MembershipError> {
        let members = self.require_leader()?;
        if !members.contains(node) {
            return Ok(());
        }
        if members.voters.contains(&node) {
            let mut voters = members.voters;
            voters.remove(&node);
            self.set_voters(voters).await?;
        }
        self.change_membership(ChangeMembers::RemoveNodes(BTreeSet::from([node.0]))).await
    }

    /// Returns the entry index and the target voters if the group is in joint consensus. Until the
    /// change completes, a quorum of the old voters is also required, and losing one of them can
    /// stall the group.
    pub(crate) fn joint_change(&self) -> Option<(u64, BTreeSet<u64>)> {
        let raft = self.inner.raft();
        let metrics = raft.metrics();
        let membership = metrics.borrow_watched().membership_config.clone();
        match membership.membership().get_joint_config().as_slice() {
            [_, .., wanted] => Some((membership.log_id().as_ref()?.index, wanted.clone())),
            _ => None,
        }
    }

    /// Completes a change of voters that was left in joint consensus because its leader failed or
    /// timed out. `previous` is the result of [`Self::joint_change`] at the previous check. A
    /// change that has appeared since then is left alone, because it may still be in progress.
    pub(crate) async fn finish_joint_change(&self, previous: Option<&(u64, BTreeSet<u64>)>) {
        let Some(change) = self.joint_change().filter(|change| Some(change) == previous) else {
            return;
        };
        if !self.inner.raft().is_leader() {
            return;
        }
        let group = &self.inner.spec.name;
        match self.change_membership(ChangeMembers::ReplaceAllVoters(change.1)).await {
            Ok(()) => {
                tracing::info!(target: "operation", group,
                    "completed an interrupted membership change");
            }
            Err(error) => {
                tracing::warn!(target: "warning", group, %error,
                    "a membership change is still incomplete");
            }
        }
    }

    fn require_leader(&self) -> Result<super::Members, MembershipError> {
        let raft = self.inner.raft();
        if raft.is_leader() {
            return Ok(self.members());
        }
        Err(MembershipError::NotLeader { leader: self.leader() })
    }

    /// Transfers leadership before this node loses its vote. The new leader must complete the
    /// change.
    async fn transfer_to_one_of(&self, among: &BTreeSet<NodeId>) -> Result<(), MembershipError> {
        let Some(to) = self.most_caught_up(among) else { return Err(MembershipError::Unavailable) };
        self.transfer_leadership(to).await?;
        Err(MembershipError::NotLeader { leader: Some(to) })
    }

    fn change_membership(&self, change: Change) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            let raft = self.inner.raft();
            // Former voters are retained as learners; a removed learner leaves the group.
            let changed = self.with_quorum_timeout(raft.change_membership(change, true)).await?;
            match changed {
                Ok(done) => {
                    self.wait_for_membership(done.log_id.index).await;
                    Ok(())
                }
                Err(error) => Err(self.change_error(error)),
            }
        })
    }

    /// Waits until this node's reported membership includes entry `index`, because the next change
    /// reads it.
    async fn wait_for_membership(&self, index: u64) {
        let mut metrics = self.inner.raft().metrics();
        let timeout = self.inner.timing.read().failover_time();
        let published = async {
            loop {
                let known = metrics.borrow_watched().membership_config.log_id().map(|id| id.index);
                if known >= Some(index) || metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = self.with_timeout(timeout, published).await;
    }

    fn change_error(&self, error: RaftError<Types, ClientWriteError<Types>>) -> MembershipError {
        let change = match error {
            RaftError::APIError(ClientWriteError::ChangeMembershipError(change)) => change,
            other => return self.write_error(other).into(),
        };
        match change {
            ChangeMembershipError::InProgress(_)
            | ChangeMembershipError::UncommittedLeaderLog(_) => MembershipError::InProgress,
            ChangeMembershipError::EmptyMembership(_) => MembershipError::LastVoter,
            ChangeMembershipError::LearnerNotFound(missing) => {
                MembershipError::NotMember(NodeId(missing.node_id))
            }
            // These errors are not expected for the changes that this module requests. They are
            // reported as `InProgress`, so that the caller retries with the current membership.
            ChangeMembershipError::UnsupportedMembershipTransition(_)
            | ChangeMembershipError::UnprovenReadWriteIntersection(_)
            | ChangeMembershipError::WriteVoterWithoutReceiveLogs(_)
            | ChangeMembershipError::UserDefined(_)
            | ChangeMembershipError::NodeMetadataChanged(_) => MembershipError::InProgress,
        }
    }

    /// Returns the responsive voter among `nodes`, other than this node, with the longest matching
    /// log.
    pub(crate) fn most_caught_up(&self, nodes: &BTreeSet<NodeId>) -> Option<NodeId> {
        let lease = self.inner.timing.read().lease();
        let candidates = self.status().members.into_iter().filter(|member| {
            member.voter
                && member.node != self.inner.node
                && nodes.contains(&member.node)
                && member.heard_ago.is_some_and(|ago| ago < lease)
        });
        candidates.max_by_key(|member| member.matched).map(|member| member.node)
    }

    /// Transfers leadership to the voter `to`, and returns once it is the leader. Proposals that
    /// were already accepted complete; those that arrive during the transfer fail with
    /// [`ProposeError::NotLeader`].
    pub fn transfer_leadership(&self, to: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            let members = self.require_leader()?;
            if to == self.inner.node {
                return Ok(());
            }
            if !members.voters.contains(&to) {
                return Err(MembershipError::NotVoter(to));
            }
            // A leader rejects proposals once a transfer has begun, so first check that the target
            // will accept it.
            if !forward::accepts_leadership(self, to).await {
                return Err(MembershipError::TransferFailed(to));
            }
            self.transfer_to(to).await
        })
    }

    async fn transfer_to(&self, to: NodeId) -> Result<(), MembershipError> {
        let inner = &self.inner;
        let raft = inner.raft();
        let mut metrics = raft.server_metrics();
        let term = raft.metrics().borrow_watched().current_term;
        // The lease is invalidated before any member can vote for the target, because local reads
        // may be stale from then on.
        inner.transfer_term.store(term, std::sync::atomic::Ordering::SeqCst);
        raft.trigger().transfer_leader(to.0).await.map_err(|fatal| self.map_fatal(&fatal))?;
        let transferred = async {
            loop {
                let (leader, now) = {
                    let server = metrics.borrow_watched();
                    (server.current_leader, server.vote.leader_id.term)
                };
                if now > term && leader.is_some() {
                    return Ok(leader == Some(to.0));
                }
                if metrics.changed().await.is_err() {
                    return Err(MembershipError::Stopping);
                }
            }
        };
        let timeout = inner.timing.read().failover_time();
        let waited = self.with_timeout(timeout, transferred).await;
        match waited {
            Some(Ok(true)) => Ok(()),
            Some(Err(error)) => Err(error),
            Some(Ok(false)) | None => Err(MembershipError::TransferFailed(to)),
        }
    }
}
