//! What a group says of itself.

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

use super::{Group, Inner};
use crate::{GroupId, NodeId, SnapshotProgress, watch};

/// How a group is doing. Nodes send it to each other: what another program does not tell is taken as nothing.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct GroupStatus {
    /// Its number.
    pub id: GroupId,
    /// Its name.
    pub name: String,
    /// Who leads, where known.
    pub leader: Option<NodeId>,
    /// Current term.
    pub term: u64,
    /// Last index in the log.
    pub last_log: u64,
    /// Last index in the state machine.
    pub applied: u64,
    /// Last index that is in a durable checkpoint of the state machine.
    pub checkpoint: u64,
    /// Whether the leader is in touch with a majority; on other members, whether they hear a leader.
    pub quorum: bool,
    /// Everybody, the leader itself included. Empty where this node does not lead.
    pub members: Vec<MemberStatus>,
    /// Who is in it as far as this node knows, whether it leads or not.
    pub known: Members,
    /// Copies of the state on their way from or to this node.
    pub snapshots: Vec<SnapshotProgress>,
    /// Why the group no longer acknowledges, if so.
    pub failed: Option<String>,
    /// Whether the cause of [`Self::failed`] is a full disk. A restart with free space recovers from that failure.
    pub stopped_by_full_disk: bool,
    /// Whether the Raft log of this node refuses proposals because the disk is full. It accepts them again when there is space.
    pub log_full: bool,
}

impl GroupStatus {
    /// Whether a full disk prevents this replica from accepting writes.
    pub fn is_disk_full(&self) -> bool {
        self.log_full || self.stopped_by_full_disk
    }
}

/// How a member is doing, as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct MemberStatus {
    /// Which node.
    pub node: NodeId,
    /// Whether it votes; otherwise it is a learner.
    pub voter: bool,
    /// Last index that is on its disk for certain; 0 if nothing is known yet.
    pub matched: u64,
    /// Entries of the leader's log that are not on its disk for certain.
    pub lag_entries: u64,
    /// How long ago it answered last, `None` if never in this term.
    pub heard_ago: Option<Duration>,
}

/// Who is in a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct Members {
    /// Who votes. While the voters change, those of both sets.
    pub voters: BTreeSet<NodeId>,
    /// Who only gets the log.
    pub learners: BTreeSet<NodeId>,
    /// While the voters change: the sets that both have to agree, each by its majority. Otherwise empty.
    pub changing: Vec<BTreeSet<NodeId>>,
}

impl Members {
    /// Whether the node is a voter or a learner.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// Where the log of a group ends on a node. Of two nodes the one with the higher term, or in the same term the higher index, has
/// everything that a majority had and the other one has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEnd {
    /// Term of the last entry.
    pub term: u64,
    /// Its index.
    pub index: u64,
    /// The last command, unless it is not in the log any more or lies far back.
    pub command: Option<Bytes>,
}

/// What changes rarely: to be watched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupState {
    /// Who leads, where known.
    pub leader: Option<NodeId>,
    /// Current term.
    pub term: u64,
    /// As [`GroupStatus::quorum`].
    pub quorum: bool,
    /// Who is in it.
    pub members: Members,
}

/// How often the state is looked at when nothing else says that it may have changed.
const LOOK: Duration = Duration::from_millis(200);
/// Shortest time between two looks.
const PAUSE: Duration = Duration::from_millis(5);
/// Entries at the end of a log among which the last command is looked for: changes of leaders and members are entries, too.
const LOOK_BACK: u64 = 64;

impl Group {
    /// Who leads, where known.
    pub fn leader(&self) -> Option<NodeId> {
        self.inner.raft().server_metrics().borrow_watched().current_leader.map(NodeId)
    }

    /// Returns when another node leads than those in `known`, as far as this node hears: who waits for one of them may
    /// ask anew.
    pub async fn led_by_another(&self, known: &[Option<NodeId>]) {
        while !self.inner.waiting.is_closed() {
            let mut server = self.inner.raft().server_metrics();
            loop {
                let leader = server.borrow_watched().current_leader.map(NodeId);
                if leader.is_some() && !known.contains(&leader) {
                    return;
                }
                if server.changed().await.is_err() {
                    // the consensus layer ended or is being started anew
                    break;
                }
            }
            self.inner.env.clock.sleep(PAUSE).await;
        }
        std::future::pending().await
    }

    /// Who is in the group, as far as this node knows.
    pub fn members(&self) -> Members {
        let raft = self.inner.raft();
        let metrics = raft.metrics();
        let membership = metrics.borrow_watched().membership_config.clone();
        let sets = membership.membership().get_joint_config();
        let numbers = |set: &BTreeSet<u64>| set.iter().copied().map(NodeId).collect();
        Members {
            changing: sets.iter().filter(|_| sets.len() > 1).map(numbers).collect(),
            voters: membership.voter_ids().map(NodeId).collect(),
            learners: membership.membership().learner_ids().map(NodeId).collect(),
        }
    }

    /// The group's state from now on. The first value is there at once.
    pub fn watch(&self) -> watch::Receiver<GroupState> {
        self.inner.state.subscribe()
    }

    /// How the group is doing.
    pub fn status(&self) -> GroupStatus {
        let inner = &self.inner;
        let metrics = inner.raft().metrics().borrow_watched().clone();
        let failed = self.failure().or_else(|| match &metrics.running_state {
            Err(Fatal::Stopped) | Ok(()) => None,
            Err(fatal) => Some(fatal.to_string()),
        });
        GroupStatus {
            id: inner.spec.id,
            name: inner.spec.name.clone(),
            leader: metrics.current_leader.map(NodeId),
            term: metrics.current_term,
            last_log: metrics.last_log_index.unwrap_or(0),
            applied: metrics.last_applied.map_or(0, |log_id| log_id.index),
            checkpoint: metrics.snapshot.map_or(0, |log_id| log_id.index),
            quorum: self.quorum(),
            members: self.member_status(),
            known: self.members(),
            snapshots: inner.copies.progress(),
            failed,
            stopped_by_full_disk: inner.machine.stopped_by_full_disk(),
            log_full: inner.engine.is_full(),
        }
    }

    /// Where the log of the group ends here. Reads the disk if the end is not in memory.
    pub async fn log_end(&self) -> std::io::Result<LogEnd> {
        let mut log = self.inner.log.clone();
        let Some(last) = log.get_log_state().await?.last_log_id else {
            return Ok(LogEnd::default());
        };
        let mut end = LogEnd { term: last.leader_id.term, index: last.index, command: None };
        for index in (last.index.saturating_sub(LOOK_BACK)..=last.index).rev() {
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

    /// Whether the leader is in touch with a majority, or this member hears a leader.
    pub(super) fn quorum(&self) -> bool {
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

    /// How long ago this node heard from a leader, `None` if never.
    pub(crate) fn last_contact(&self) -> Option<Duration> {
        let heard = Duration::from_millis(self.inner.heard.load(Ordering::Relaxed));
        (!heard.is_zero()).then(|| self.inner.env.clock.monotonic().saturating_sub(heard))
    }

    /// The state as it is now.
    pub(crate) fn look(&self) -> GroupState {
        let raft = self.inner.raft();
        let (leader, term) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.current_leader.map(NodeId), metrics.current_term)
        };
        GroupState { leader, term, quorum: self.quorum(), members: self.members() }
    }
}

/// Keeps the watched state current, until the group ends.
pub(crate) fn follow(group: &Group) {
    group.inner.state.send_replace(group.look());
    let (env, weak) = (group.inner.env.clone(), Arc::downgrade(&group.inner));
    env.spawner.spawn("group-state", Box::pin(follow_loop(weak)));
}

async fn follow_loop(weak: Weak<Inner>) {
    loop {
        let Some(inner) = weak.upgrade() else { return };
        if inner.waiting.is_closed() {
            return;
        }
        let clock = inner.env.clock.clone();
        let raft = inner.raft();
        let mut server = raft.server_metrics();
        let group = Group { inner };
        let now = group.look();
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
                // the consensus layer ended or is being started anew
                std::future::pending::<()>().await;
            }
        };
        select(pin!(changed), clock.sleep(LOOK)).await;
        clock.sleep(PAUSE).await;
    }
}
