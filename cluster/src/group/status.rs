//! Status reporting for a group.

use std::{
    collections::BTreeSet,
    pin::pin,
    sync::{Arc, Weak, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::select;
use openraft::{
    EntryPayload, Instant as _, RaftLogReader, async_runtime::WatchReceiver, errors::Fatal,
    storage::RaftLogStorage,
};

use super::{Group, GroupInner};
use crate::{FailedEntry, GroupId, NodeId, SnapshotProgress, watch};

/// The status of a group. Nodes exchange it, and fields that another release omits take their
/// defaults.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct GroupStatus {
    pub id: GroupId,
    pub name: String,
    /// The leader, if known.
    pub leader: Option<NodeId>,
    pub term: u64,
    /// The last index in the log.
    pub last_log: u64,
    /// The last index applied to the state machine.
    pub applied: u64,
    /// The last index in a durable checkpoint of the state machine.
    pub checkpoint: u64,
    /// On the leader, whether it is in contact with a quorum. On other members, whether they are in
    /// contact with such a leader.
    pub quorum: bool,
    /// Whether [`Self::quorum`] is probably false only because the leader is changing.
    pub changing_leader: bool,
    /// The status of all members, including the leader. Empty unless this node is the leader.
    pub members: Vec<MemberStatus>,
    /// The membership as this node knows it, whether or not it is the leader.
    pub known: Members,
    /// The snapshots that this node is sending or receiving.
    pub snapshots: Vec<SnapshotProgress>,
    /// The failure that stopped the group from acknowledging commands, if any.
    pub failed: Option<String>,
    /// The entry whose command is the cause of [`Self::failed`].
    pub failed_entry: Option<FailedEntry>,
    /// Whether the cause of [`Self::failed`] is a full disk. A restart with free space recovers from that failure.
    pub stopped_by_full_disk: bool,
    /// Whether the Raft log of this node refuses proposals because the disk is full. It accepts them again when there is space.
    pub log_full: bool,
    /// Whether this replica has lost acknowledged data, and has not been refilled yet.
    pub reverted: bool,
    /// Whether such a refill has ended within the last hour.
    pub recently_reverted: bool,
    /// The term and index that a candidate's log must reach to get this replica's vote.
    pub announced_commit: (u64, u64),
    /// See [`Group::is_stale`].
    pub stale: bool,
}

impl GroupStatus {
    /// Whether a full disk prevents this replica from accepting writes.
    pub fn is_disk_full(&self) -> bool {
        self.log_full || self.stopped_by_full_disk
    }
}

/// The status of a member as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct MemberStatus {
    pub node: NodeId,
    /// Whether the member is a voter rather than a learner.
    pub voter: bool,
    /// The last index known to be on the member's disk, or 0 if none is known yet.
    pub matched: u64,
    /// The number of the leader's entries that are not known to be on the member's disk.
    pub lag_entries: u64,
    /// The time since the member's last response, or `None` if it has not responded in this term.
    pub heard_ago: Option<Duration>,
}

/// The membership of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct Members {
    /// The voters. During joint consensus, the union of both sets.
    pub voters: BTreeSet<NodeId>,
    /// The members that receive the log but do not vote.
    pub learners: BTreeSet<NodeId>,
    /// During joint consensus, the voter sets that each need a quorum. Otherwise empty.
    pub changing: Vec<BTreeSet<NodeId>>,
}

impl Members {
    /// Returns whether the node is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// The end of a group's log on one node. Of two nodes, the one with the higher term, or with the
/// higher index in the same term, has every committed entry that the other has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEnd {
    /// The term of the last entry.
    pub term: u64,
    /// The index of the last entry.
    pub index: u64,
    /// The last command, unless it has been purged or is far from the end.
    pub command: Option<Bytes>,
}

/// The rarely changing part of a group's status, which can be watched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupState {
    /// The leader, if known.
    pub leader: Option<NodeId>,
    pub term: u64,
    /// See [`GroupStatus::quorum`].
    pub quorum: bool,
    pub members: Members,
}

/// How often the state is refreshed in the absence of a notification.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The minimum time between two refreshes.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The number of trailing entries that are searched for the last command. Leader and membership
/// changes are entries too.
const LAST_COMMAND_SEARCH_DEPTH: u64 = 64;

impl Group {
    /// Returns the leader, if known.
    pub fn leader(&self) -> Option<NodeId> {
        self.inner.raft().server_metrics().borrow_watched().current_leader.map(NodeId)
    }

    /// Waits until this node learns of a leader that is not in `known`, so that a caller waiting
    /// for one of those can retry.
    pub async fn wait_for_other_leader(&self, known: &[Option<NodeId>]) {
        while !self.inner.proposal_permits.is_closed() {
            let mut server = self.inner.raft().server_metrics();
            loop {
                let leader = server.borrow_watched().current_leader.map(NodeId);
                if leader.is_some() && !known.contains(&leader) {
                    return;
                }
                if server.changed().await.is_err() {
                    // Raft has stopped or is restarting.
                    break;
                }
            }
            self.inner.env.clock.sleep(MIN_POLL_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// Returns the membership as this node knows it.
    pub fn members(&self) -> Members {
        let raft = self.inner.raft();
        let metrics = raft.metrics();
        let membership = metrics.borrow_watched().membership_config.clone();
        let sets = membership.membership().get_joint_config();
        let numbers = |set: &BTreeSet<u64>| set.iter().copied().map(NodeId).collect();
        Members {
            changing: sets.iter().filter(|_| sets.len() > 1).map(numbers).collect(),
            voters: membership.voter_ids().map(NodeId).collect(),
            learners: membership.membership().non_write_voter_ids().map(NodeId).collect(),
        }
    }

    /// Subscribes to the group's state. The current value is available immediately.
    pub fn watch(&self) -> watch::Receiver<GroupState> {
        self.inner.state.subscribe()
    }

    pub fn status(&self) -> GroupStatus {
        let inner = &self.inner;
        let metrics = inner.raft().metrics().borrow_watched().clone();
        let failed = self.failure().or_else(|| match &metrics.running_state {
            Err(Fatal::Stopped) | Ok(()) => None,
            Err(fatal) => Some(fatal.to_string()),
        });
        let quorum = self.has_quorum();
        GroupStatus {
            id: inner.spec.id,
            name: inner.spec.name.clone(),
            leader: metrics.current_leader.map(NodeId),
            term: metrics.current_term,
            last_log: metrics.last_log_index.unwrap_or(0),
            applied: metrics.last_applied.map_or(0, |log_id| log_id.index),
            checkpoint: metrics.snapshot.map_or(0, |log_id| log_id.index),
            quorum,
            changing_leader: !quorum && failed.is_none() && self.expects_leader(),
            members: self.member_status(),
            known: self.members(),
            snapshots: inner.snapshots.progress(),
            failed,
            failed_entry: inner.machine.failed_entry(),
            stopped_by_full_disk: inner.machine.stopped_by_full_disk(),
            log_full: inner.engine.is_full(),
            reverted: self.is_reverted(),
            recently_reverted: self.was_recently_reverted(),
            announced_commit: self
                .announced_commit()
                .map_or((0, 0), |id| (id.leader_id.term, id.index)),
            stale: self.is_stale(),
        }
    }

    /// Returns the end of the local log. Reads the disk if the last entries are not cached.
    pub async fn log_end(&self) -> std::io::Result<LogEnd> {
        let mut log = self.inner.log.clone();
        let Some(last) = log.get_log_state().await?.last_log_id else {
            return Ok(LogEnd::default());
        };
        let mut end = LogEnd { term: last.leader_id.term, index: last.index, command: None };
        for index in (last.index.saturating_sub(LAST_COMMAND_SEARCH_DEPTH)..=last.index).rev() {
            let Some(entry) = log.limited_get_log_entries(index, index + 1).await?.pop() else {
                break;
            };
            if let EntryPayload::Normal(proposal) = entry.payload {
                end.command = Some(proposal.0);
                break;
            }
        }
        Ok(end)
    }

    fn member_status(&self) -> Vec<MemberStatus> {
        let metrics = self.inner.raft().metrics().borrow_watched().clone();
        let Some(replication) = &metrics.replication else { return Vec::new() };
        let last = metrics.last_log_index.map_or(0, |index| index + 1);
        let membership = metrics.membership_config.membership();
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let member = |id: u64| {
            let me = id == self.inner.node.0;
            let matched = if me {
                last
            } else {
                replication.get(&id).copied().flatten().map_or(0, |log_id| log_id.index + 1)
            };
            let heard = metrics.heartbeat.as_ref().and_then(|beats| beats.get(&id).copied());
            let heard_ago =
                if me { Some(Duration::ZERO) } else { heard.flatten().map(|at| at.elapsed()) };
            MemberStatus {
                node: NodeId(id),
                voter: voters.contains(&id),
                matched: matched.saturating_sub(1),
                lag_entries: last.saturating_sub(matched),
                heard_ago,
            }
        };
        membership.nodes().map(|(id, _)| member(*id)).collect()
    }

    /// Returns whether this node is a leader in contact with a quorum, or a member in contact with
    /// such a leader.
    pub(super) fn has_quorum(&self) -> bool {
        let lease = self.inner.timing.read().lease();
        self.has_working_leader()
            && (self.inner.raft().is_leader() || self.heard_commit_within(lease))
    }

    /// Like [`Self::has_quorum`], but a follower does not consider whether its leader has a quorum.
    pub(super) fn has_working_leader(&self) -> bool {
        let inner = &self.inner;
        if self.failure().is_some() {
            return false;
        }
        let raft = inner.raft();
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.running_state.is_err() {
            return false;
        }
        let lease = inner.timing.read().lease();
        if metrics.state.is_leader() {
            let me = inner.node.0;
            return metrics.membership_config.voter_ids().eq([me])
                || metrics.last_quorum_acked.is_some_and(|at| at.elapsed() < lease);
        }
        metrics.current_leader.is_some() && self.last_contact().is_some_and(|ago| ago < lease)
    }

    /// Returns the time since the last message from a leader, or `None` if there was none.
    pub(crate) fn last_contact(&self) -> Option<Duration> {
        let heard = Duration::from_millis(self.inner.leader_heard_ms.load(Ordering::Relaxed));
        (!heard.is_zero()).then(|| self.inner.env.clock.monotonic().saturating_sub(heard))
    }

    pub(crate) fn current_state(&self) -> GroupState {
        let raft = self.inner.raft();
        let (leader, term) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.current_leader.map(NodeId), metrics.current_term)
        };
        GroupState { leader, term, quorum: self.has_quorum(), members: self.members() }
    }
}

/// Spawns a task that keeps the watched state current until the group stops.
pub(crate) fn spawn_state_publisher(group: &Group) {
    group.inner.state.send_replace(group.current_state());
    let (env, weak) = (group.inner.env.clone(), Arc::downgrade(&group.inner));
    env.spawn_group_job("group-state", group.inner.spec.id, weak, publish_loop);
}

async fn publish_loop(weak: Weak<GroupInner>) {
    loop {
        let Some(inner) = weak.upgrade() else { return };
        if inner.proposal_permits.is_closed() {
            return;
        }
        let clock = inner.env.clock.clone();
        let raft = inner.raft();
        let mut server = raft.server_metrics();
        let group = Group { inner };
        let now = group.current_state();
        if now.quorum {
            *group.inner.quorum_seen.lock() = Some(clock.monotonic());
        }
        group.inner.state.send_if_modified(|state| {
            let changed = *state != now;
            if changed {
                *state = now;
            }
            changed
        });
        drop((group, raft));
        let changed = async {
            if server.changed().await.is_err() {
                // Raft has stopped or is restarting.
                std::future::pending::<()>().await;
            }
        };
        select(pin!(changed), clock.sleep(POLL_INTERVAL)).await;
        clock.sleep(MIN_POLL_INTERVAL).await;
    }
}
