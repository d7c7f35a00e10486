//! The public interface of a Raft group.

use std::{
    future::Future,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select};
use openraft::{
    Instant as _, ReadPolicy,
    async_runtime::WatchReceiver,
    errors::{ClientWriteError, Fatal, LinearizableReadError, RaftError},
};
use parking_lot::{Mutex, RwLock};
use tokio::sync::Semaphore;

use crate::{
    CompletenessCheck, Environment, GroupId, NodeId, failpoint,
    log::LogEngine,
    network::Network,
    raft::{
        Proposal, Raft, Types,
        election_timing::{READ_LEASE, RaftTiming},
        machine::{ApplyProgress, MachineHandle, RaftMachine},
        snapshot::SnapshotTransfers,
        storage::RaftLog,
    },
    sim::injected_bug::{self, InjectedBug},
    watch,
};

mod adaptive_timing;
pub(crate) mod checkpoint;
mod divergence;
mod failover;
mod forward;
mod latency_jump;
pub(crate) mod leader_change;
mod membership;
mod peers;
mod refill;
mod registry;
mod service;
mod staleness;
mod status;
mod synchronous;

pub(crate) use adaptive_timing::{max_round_trip, spawn_maintenance, unpin_log};
pub use divergence::Divergence;
pub(crate) use divergence::DivergenceState;
pub(crate) use failover::watch_peer_deaths as watch_leader_deaths;
pub(crate) use forward::GroupService;
pub use membership::MembershipError;
pub(crate) use peers::PeerFactory;
pub(crate) use refill::{RefillMarker, RefillState};
pub(crate) use registry::{GroupRegistry, WeakGroupRegistry};
pub(crate) use service::{RaftService, SnapshotService};
pub(crate) use staleness::CommitTracker;
pub(crate) use status::spawn_state_publisher;
pub use status::{GroupState, GroupStatus, LogEnd, MemberStatus, Members};

/// The parameters for starting a group.
#[derive(Clone, Debug)]
pub struct GroupSpec {
    pub id: GroupId,
    /// The group's name in logs and metrics.
    pub name: String,
    /// Whether a new group starts with this node as its only member. Otherwise a new group waits
    /// until a leader adds it.
    pub bootstrap: bool,
}

/// An error from a proposal or a read barrier.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// This node is not the leader. The command was not accepted; retry on the leader.
    #[error("this node is not the leader of the group")]
    NotLeader {
        /// The leader, if known.
        leader: Option<crate::NodeId>,
    },
    /// No quorum responded in time. The command may still take effect, so retry with the same
    /// request id.
    #[error("the group currently has no quorum")]
    Unavailable,
    /// A write failed on this node, or the remote leader cannot write. Nothing is acknowledged there until the fault is repaired.
    #[error("storage failed: {0}")]
    Storage(String),
    /// The command is larger than [`Group::MAX_COMMAND`].
    #[error("command of {0} bytes is too large")]
    TooLarge(usize),
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
    /// The disk of this node is full. The command was not accepted, and reads still work.
    #[error("storage failed: {}", DISK_FULL)]
    DiskFull,
}

/// The reason given for [`ProposeError::DiskFull`] by errors that have no variant for a full disk.
const DISK_FULL: &str = "the disk is full";
/// How long a proposal or a read barrier waits for a quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of outstanding proposals per group. Further proposals wait for a permit.
pub(crate) const MAX_PENDING_PROPOSALS: u32 = 4096;

/// A handle to one Raft group. Cheap to clone.
#[derive(Clone)]
pub struct Group {
    pub(crate) inner: Arc<GroupInner>,
}

pub(crate) struct GroupInner {
    pub spec: GroupSpec,
    pub node: NodeId,
    pub registry: WeakGroupRegistry,
    pub divergence: DivergenceState,
    pub refill: Mutex<RefillState>,
    pub refill_marker: RefillMarker,
    pub commits: Mutex<CommitTracker>,
    pub is_complete: CompletenessCheck,
    pub env: Environment,
    pub network: Arc<dyn Network>,
    /// The Raft instance, which is restarted when the timings change.
    pub raft: RwLock<Raft>,
    pub timing: RwLock<RaftTiming>,
    pub log: RaftLog,
    pub machine: MachineHandle,
    pub raft_machine: Mutex<RaftMachine>,
    pub applied: watch::Receiver<ApplyProgress>,
    pub engine: Arc<dyn LogEngine>,
    /// Limits the bytes of outstanding proposals across all groups.
    pub in_flight: Arc<Semaphore>,
    /// Limits this group's outstanding proposals. The semaphore is closed when the group stops.
    pub proposal_permits: Semaphore,
    /// The monotonic time of the last message from a leader, in milliseconds, or 0 if there was
    /// none.
    pub leader_heard_ms: AtomicU64,
    /// The monotonic time at which this member was last seen to have a quorum.
    pub quorum_seen: Mutex<Option<Duration>>,
    /// The term in which this node began a leadership transfer. The node must not rely on its
    /// leader lease for the rest of that term.
    pub transfer_term: AtomicU64,
    /// Whether a task is waiting to take over from a leader whose process has exited.
    pub failover_pending: AtomicBool,
    /// Whether the group is stopping on this node, and therefore refuses leadership transfers.
    pub leaving: AtomicBool,
    pub state: watch::Sender<GroupState>,
    pub snapshots: SnapshotTransfers,
    pub synchronous: Mutex<synchronous::SynchronousCandidates>,
}

impl GroupInner {
    pub(crate) fn raft(&self) -> Raft {
        self.raft.read().clone()
    }

    pub(crate) fn peers(&self) -> PeerFactory {
        let (network, group) = (self.network.clone(), self.spec.id);
        PeerFactory {
            network,
            group,
            snapshots: self.snapshots.clone(),
            registry: self.registry.clone(),
        }
    }
}

impl Group {
    /// The maximum size of a command in bytes. Bodies above 16 KiB are replicated outside the log.
    pub const MAX_COMMAND: usize = 8 << 20;

    /// Proposes a command and returns the state machine's response once the command is durable on a
    /// quorum and applied locally. Succeeds only on the leader. Dropping the future does not cancel
    /// the command.
    pub fn propose(&self, command: Bytes) -> BoxFuture<'_, Result<Bytes, ProposeError>> {
        Box::pin(
            async move { self.propose_with_index(command).await.map(|(_, response)| response) },
        )
    }

    /// Like [`Self::propose`], but also returns the index of the entry.
    pub(crate) async fn propose_with_index(
        &self,
        command: Bytes,
    ) -> Result<(u64, Bytes), ProposeError> {
        let inner = &self.inner;
        let limit = inner.engine.in_flight_limit();
        if command.len() > Self::MAX_COMMAND.min(limit) {
            return Err(ProposeError::TooLarge(command.len()));
        }
        let _permit = inner.proposal_permits.acquire().await.map_err(|_| ProposeError::Stopping)?;
        if inner.engine.is_full() {
            inner.engine.check_space();
            return Err(ProposeError::DiskFull);
        }
        let bytes = command.len().max(1) as u32;
        let _bytes =
            inner.in_flight.acquire_many(bytes).await.map_err(|_| ProposeError::Stopping)?;
        let raft = inner.raft();
        let written = raft.client_write(Proposal(command));
        let response =
            self.with_quorum_timeout(written).await?.map_err(|error| self.write_error(error))?;
        self.wait_for_learners(response.log_id.index).await;
        failpoint::hit(failpoint::BEFORE_RESPONSE);
        Ok((response.log_id.index, response.data))
    }

    /// Like [`Self::propose`], but forwards the command if another node is the leader. Follows
    /// leader hints, waits for an election, and returns once the entry is also applied locally.
    /// Returns [`ProposeError::NotLeader`] if no leader has accepted the command within five
    /// seconds, and otherwise retries for about ten seconds.
    ///
    /// The command may be proposed more than once, so it must carry an id that makes it idempotent.
    pub fn submit(&self, command: Bytes) -> BoxFuture<'_, Result<Bytes, ProposeError>> {
        Box::pin(forward::submit(self, command))
    }

    /// Waits until every command acknowledged on any node before the call is applied locally. A
    /// leader with a valid lease sends no request; other members query the leader.
    pub fn read_barrier(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(async move {
            if let Some(index) = self.lease_read_index() {
                return self.wait_applied(index).await;
            }
            let index = match self.read_index().await {
                Err(ProposeError::NotLeader { .. }) => forward::read_index(self).await?,
                response => response?,
            };
            self.wait_applied(index).await
        })
    }

    /// Returns whether this node is the leader, holds a valid lease and has applied every
    /// acknowledged command, so that a local read is not stale. The check is cheap enough for every
    /// read.
    ///
    /// It is sound as long as the clock rates of any two members differ by at most 10%: the lease
    /// starts when a heartbeat that a quorum acknowledged was sent, and an acknowledging member
    /// votes for no other candidate for a longer period.
    pub fn leads(&self) -> bool {
        self.lease_read_index().is_some_and(|index| self.inner.applied.borrow().next > index)
    }

    /// Returns whether this node holds a valid leader lease. Unlike [`Self::leads`], the result
    /// does not change while a command is being applied, which suits maintenance tasks that do not
    /// read.
    pub fn has_lease(&self) -> bool {
        self.lease_read_index().is_some()
    }

    /// On a leader with a valid lease, returns the index that must be applied before a read. This
    /// is the commit index, even if it is not applied locally yet, because other members may
    /// already have applied and exposed it.
    pub(crate) fn lease_read_index(&self) -> Option<u64> {
        let inner = &self.inner;
        let raft = inner.raft.read();
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        if !metrics.state.is_leader() || metrics.running_state.is_err() {
            return None;
        }
        if injected_bug::is_active(InjectedBug::NoLeaseCheck) {
            return Some(0);
        }
        let term = metrics.current_term;
        // The lease is used only after this leader has applied an entry of its own, which carries
        // its term and node id. Everything that earlier leaders acknowledged, even in the same
        // term, precedes that entry.
        let applied_own_entry = {
            let applied = inner.applied.borrow();
            (applied.term, applied.leader) == (term, inner.node.0)
        };
        if !applied_own_entry || inner.transfer_term.load(Ordering::SeqCst) == term {
            return None;
        }
        let sole = metrics.membership_config.voter_ids().eq([inner.node.0]);
        let valid = sole || metrics.last_quorum_acked.is_some_and(|at| at.elapsed() < READ_LEASE);
        let committed = metrics.cluster_committed.max(metrics.local_committed);
        // An applied entry is committed, even if the metrics do not show that yet.
        let applied = inner.applied.borrow().next.checked_sub(1);
        if valid { committed.map(|log_id| log_id.index).max(applied) } else { None }
    }

    /// On the leader, returns the index that must be applied before a read.
    async fn read_index(&self) -> Result<u64, ProposeError> {
        let raft = self.inner.raft();
        let read = raft.get_read_log_id(ReadPolicy::ReadIndex);
        match self.with_quorum_timeout(read).await? {
            Ok((read, _)) => Ok(read.index()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => {
                Err(ProposeError::NotLeader { leader: to.leader_id.map(NodeId) })
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                Err(ProposeError::Unavailable)
            }
            Err(RaftError::Fatal(fatal)) => Err(self.map_fatal(&fatal)),
        }
    }

    /// Waits until the entry at `index` is applied locally.
    async fn wait_applied(&self, index: u64) -> Result<(), ProposeError> {
        let mut applied = self.inner.applied.clone();
        let reached = async {
            loop {
                if applied.borrow_and_update().next > index {
                    return Ok(());
                }
                if applied.changed().await.is_err() {
                    return Err(ProposeError::Stopping);
                }
            }
        };
        self.with_quorum_timeout(reached).await?
    }

    /// Makes the state machine durable and purges the log up to that point.
    pub fn checkpoint(&self) -> BoxFuture<'_, Result<(), ProposeError>> {
        Box::pin(checkpoint::run(&self.inner))
    }

    /// Returns the error if applying a command found the database corrupt. No further commands are
    /// applied in that case.
    pub fn damage(&self) -> Option<String> {
        self.inner.machine.damage()
    }

    /// Returns whether the group has stopped or is stopping on this node. Its directory may then
    /// belong to a new instance of the group.
    pub fn is_stopped(&self) -> bool {
        self.inner.proposal_permits.is_closed()
    }

    /// Stops sending snapshots to other members, because the local database is known to be corrupt.
    pub fn disable_snapshots(&self) {
        self.inner.snapshots.disable_sending();
    }

    /// Returns the storage failure that has stopped this member, if any.
    pub fn failure(&self) -> Option<String> {
        self.inner.machine.failure().or_else(|| self.inner.engine.failure())
    }

    async fn with_quorum_timeout<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, ProposeError> {
        let timeout = self.inner.env.clock.sleep(QUORUM_TIMEOUT);
        match select(pin!(work), timeout).await {
            Either::Left((done, _)) => Ok(done),
            Either::Right(((), _)) => match self.failure() {
                Some(reason) => Err(ProposeError::Storage(reason)),
                None => Err(ProposeError::Unavailable),
            },
        }
    }

    /// Runs `work`, and returns `None` if it takes longer than `timeout`.
    async fn with_timeout<T>(&self, timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
        match select(pin!(work), self.inner.env.clock.sleep(timeout)).await {
            Either::Left((done, _)) => Some(done),
            Either::Right(((), _)) => None,
        }
    }

    fn write_error(&self, error: RaftError<Types, ClientWriteError<Types>>) -> ProposeError {
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(to)) => {
                ProposeError::NotLeader { leader: to.leader_id.map(NodeId) }
            }
            // The command may have been committed under another leader, so the outcome is unknown,
            // as after a timeout.
            RaftError::APIError(_) => ProposeError::Unavailable,
            RaftError::Fatal(fatal) => self.map_fatal(&fatal),
        }
    }

    pub(crate) fn map_fatal(&self, fatal: &Fatal<Types>) -> ProposeError {
        match (self.failure(), fatal) {
            (Some(reason), _) => ProposeError::Storage(reason),
            // Raft has stopped but the group has not, which means that Raft is restarting with new
            // timings. The caller can retry.
            (None, Fatal::Stopped) if !self.inner.proposal_permits.is_closed() => {
                ProposeError::Unavailable
            }
            (None, Fatal::Stopped) => ProposeError::Stopping,
            (None, fatal) => ProposeError::Storage(fatal.to_string()),
        }
    }
}

#[cfg(test)]
mod tests;
