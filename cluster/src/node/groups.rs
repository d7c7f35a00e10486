//! Starts, stops and removes the groups of a node.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::future::BoxFuture;
use openraft::storage::RaftLogStorage;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Semaphore, oneshot};

use super::Node;
use crate::{
    Group, GroupId, GroupSpec, NodeId, OpenError, StateMachine,
    group::{
        DivergenceState, PeerFactory, RefillMarker, RefillState, WeakGroupRegistry, checkpoint,
    },
    log::LogError,
    raft::{
        self,
        election_timing::RaftTiming,
        machine::{MachineHandle, RaftMachine},
        snapshot::{SnapshotSource, SnapshotTransfers},
        storage::RaftLog,
    },
    watch,
};

/// How long a sole voter may take to elect itself, and then to replay its log.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// A running state machine whose position is consistent with the log.
struct OpenedMachine {
    handle: MachineHandle,
    snapshots: SnapshotTransfers,
    raft_machine: RaftMachine,
}

impl Node {
    /// Starts a group on this node, and returns once its state machine has applied all entries that
    /// the log records as committed.
    pub async fn start_group(
        &self,
        spec: GroupSpec,
        machine: Box<dyn StateMachine>,
    ) -> Result<Group, OpenError> {
        self.start_group_from(spec, machine, &[]).await
    }

    /// Like [`Self::start_group`], but if the state machine was lost or is otherwise older than the
    /// log, first fetches a snapshot from one of `others`, which can take a long time. Until then
    /// this node neither votes nor acknowledges entries in the group. Afterwards it honours all its
    /// earlier votes and acknowledgements, because its log is intact.
    pub fn start_group_from<'a>(
        &'a self,
        spec: GroupSpec,
        machine: Box<dyn StateMachine>,
        others: &'a [NodeId],
    ) -> BoxFuture<'a, Result<Group, OpenError>> {
        Box::pin(async move {
            let inner = &self.inner;
            if inner.groups.get(spec.id).is_some() {
                return Err(OpenError::Group(format!("group {} is already running", spec.id.0)));
            }
            let is_complete = machine.completeness_check();
            let refill_marker = self.refill_marker(spec.id);
            let refill = refill_marker.read().await.map_err(marker_error)?;
            let OpenedMachine { handle, snapshots, raft_machine } =
                self.open_machine(&spec, machine, others).await?;
            let log =
                RaftLog { skip_markers: handle.skip_markers.clone(), ..self.raft_log(spec.id) };
            let network = inner.options.network.clone();
            let voters = raft_machine.voters().into_iter().map(NodeId).collect();
            let measured = crate::group::max_round_trip(network.as_ref(), &voters);
            let timing = RaftTiming::initial(measured.unwrap_or_default());
            let registry = WeakGroupRegistry::new(&inner.groups);
            let peers = || PeerFactory {
                network: network.clone(),
                group: spec.id,
                snapshots: snapshots.clone(),
                registry: registry.clone(),
            };
            let start = |log| {
                raft::start(
                    inner.options.id,
                    &spec.name,
                    &timing,
                    peers(),
                    log,
                    raft_machine.clone(),
                )
            };
            let mut started = start(log.clone()).await;
            if started.is_err() && handle.failed_entry().is_some() {
                started = start(RaftLog { replays: false, ..log.clone() }).await;
            }
            let raft = started.map_err(|error| self.start_error(&handle, error))?;
            let group = Group {
                inner: Arc::new(crate::group::GroupInner {
                    node: inner.options.id,
                    registry,
                    divergence: DivergenceState::default(),
                    refill: Mutex::new(RefillState::new(refill, inner.env.clock.monotonic())),
                    refill_marker,
                    commits: Mutex::default(),
                    synchronous: Mutex::default(),
                    is_complete,
                    env: inner.env.clone(),
                    network,
                    raft: RwLock::new(raft),
                    timing: RwLock::new(timing),
                    leader_heard_ms: AtomicU64::new(0),
                    quorum_seen: None.into(),
                    transfer_term: AtomicU64::new(0),
                    failover_pending: AtomicBool::new(false),
                    leaving: AtomicBool::new(false),
                    state: watch::Sender::default(),
                    snapshots,
                    applied: raft_machine.progress(),
                    raft_machine: Mutex::new(raft_machine),
                    log,
                    machine: handle,
                    engine: inner.engine.clone(),
                    in_flight: inner.in_flight.clone(),
                    proposal_permits: Semaphore::new(crate::group::MAX_PENDING_PROPOSALS as usize),
                    spec,
                }),
            };
            if refill.is_some() {
                group.spawn_refill_monitor();
            }
            self.activate(group).await
        })
    }

    pub(super) fn refill_marker(&self, group: GroupId) -> RefillMarker {
        let inner = &self.inner;
        RefillMarker::new(inner.env.disk.clone(), inner.files.clone(), &inner.options.log, group)
    }

    /// Starts a group's state machine, and restores it from one of `others` if it is behind the log.
    async fn open_machine(
        &self,
        spec: &GroupSpec,
        machine: Box<dyn StateMachine>,
        others: &[NodeId],
    ) -> Result<OpenedMachine, OpenError> {
        let inner = &self.inner;
        let scratch = inner.options.log.join("copies").join(spec.id.0.to_string());
        let markers = self.load_skip_markers(spec.id).await?;
        let handle =
            MachineHandle::start(&inner.env, &spec.name, machine, scratch.clone(), markers)?;
        let (snapshot_io, engine) = (inner.snapshot_io.clone(), inner.engine.clone());
        let snapshots =
            SnapshotTransfers::new(spec.id, scratch, snapshot_io, handle.clone(), engine);
        let log_end = inner.engine.state(spec.id).next;
        let mut raft_machine = RaftMachine::open(handle.clone(), log_end).await?;
        match self.check_positions(spec, &raft_machine) {
            Err(OpenError::StateBehindLog(_)) if !others.is_empty() => {
                self.restore_state(spec, &snapshots, others).await?;
                raft_machine = RaftMachine::open(handle.clone(), log_end).await?;
                self.check_positions(spec, &raft_machine)?;
            }
            checked => checked?,
        }
        Ok(OpenedMachine { handle, snapshots, raft_machine })
    }

    /// Registers and initialises a group, then starts its background tasks.
    async fn activate(&self, group: Group) -> Result<Group, OpenError> {
        let inner = &self.inner;
        inner.groups.insert(group.clone());
        // A member that cannot apply an entry starts in the stopped state, so that the node can run
        // and an administrator can skip the entry.
        let has_failed_entry = || group.inner.machine.failed_entry().is_some();
        if has_failed_entry() {
            let _ = group.inner.raft().shutdown().await;
        } else if let Err(reason) = group.initialise().await
            && !has_failed_entry()
        {
            inner.groups.remove(group.inner.spec.id);
            return Err(self.start_error(&group.inner.machine, OpenError::Group(reason)));
        }
        checkpoint::spawn_checkpointer(&group);
        crate::group::spawn_state_publisher(&group);
        crate::group::spawn_maintenance(&group);
        Ok(group)
    }

    /// Transfers leadership, waits for pending proposals and stops a group on this node. Does
    /// nothing if the group is not running.
    pub fn stop_group(&self, id: GroupId) -> BoxFuture<'_, Result<(), OpenError>> {
        Box::pin(async move {
            let group = self.group(id);
            if let Some(group) = group {
                group.refuse_leadership();
                group.step_down().await;
                group.stop().await;
                self.inner.groups.remove(id);
            }
            Ok(())
        })
    }

    /// Stops a group and durably erases its state from the log. The caller owns the state machine's
    /// directory, and must delete it before the group is started on this node again.
    pub async fn forget_group(&self, id: GroupId) -> Result<(), OpenError> {
        self.stop_group(id).await?;
        self.refill_marker(id).remove().await.map_err(marker_error)?;
        let (done, erased) = oneshot::channel();
        let done = Box::new(move |outcome| drop(done.send(outcome)));
        let storage = |error: LogError| OpenError::Storage(error.to_string());
        self.inner.engine.forget(id, done).map_err(storage)?;
        erased.await.map_err(|_| storage(LogError::Closed))?.map_err(storage)
    }

    /// Installs a snapshot from the first of `others` that can supply one recent enough for the
    /// local log to continue from it without a gap.
    async fn restore_state(
        &self,
        spec: &GroupSpec,
        snapshots: &SnapshotTransfers,
        others: &[NodeId],
    ) -> Result<(), OpenError> {
        let mut reasons = Vec::new();
        for node in others {
            match self.restore_state_from(spec, snapshots, *node).await {
                Ok(last) => {
                    tracing::info!(target: "operation", group = spec.name, %node, last,
                        "lost state was restored from a snapshot");
                    return Ok(());
                }
                Err(reason) => reasons.push(format!("{node}: {reason}")),
            }
        }
        let (name, reasons) = (&spec.name, reasons.join("; "));
        Err(OpenError::StateBehindLog(format!(
            "no other node can provide a snapshot of {name}: {reasons}"
        )))
    }

    async fn restore_state_from(
        &self,
        spec: &GroupSpec,
        snapshots: &SnapshotTransfers,
        node: NodeId,
    ) -> Result<u64, String> {
        let log = self.raft_log(spec.id);
        let first = self.inner.engine.state(spec.id).first;
        let source = SnapshotSource { network: self.inner.options.network.as_ref(), node };
        let fetched = snapshots.fetch(&source, first.saturating_sub(1)).await?;
        let last = fetched.last;
        let ours = log.log_id_at(last.index).await.map_err(|error| error.to_string())?;
        if ours.is_some_and(|ours| ours != last) {
            // A different entry was committed at this index, so the local entry and its successors
            // were never committed.
            log.truncate_from(last.index).await.map_err(|error| error.to_string())?;
        }
        snapshots.install(fetched).await?;
        Ok(last.index)
    }

    /// Checks that the state machine's applied position is consistent with the log.
    fn check_positions(&self, spec: &GroupSpec, machine: &RaftMachine) -> Result<(), OpenError> {
        let state = self.inner.engine.state(spec.id);
        let next = machine.applied_index().map_or(0, |index| index + 1);
        if next < state.first {
            return Err(OpenError::StateBehindLog(format!(
                "the state machine of {} is older than the log: it ends before entry {next}, but \
                 the log begins with entry {}",
                spec.name, state.first
            )));
        }
        if next > 0 && state.vote.is_none() {
            return Err(OpenError::Damaged(format!(
                "the state machine of {} has applied {next} entries, but the log has no record \
                 of the group: the log directory does not belong to this state machine",
                spec.name
            )));
        }
        Ok(())
    }

    fn start_error(&self, machine: &MachineHandle, error: OpenError) -> OpenError {
        if let Some(damage) = machine.damage() {
            return OpenError::Machine(crate::MachineError::Damaged(damage));
        }
        match machine.failure() {
            Some(failure) => OpenError::Machine(crate::MachineError::Storage(failure)),
            None => error,
        }
    }
}

fn marker_error(error: std::io::Error) -> OpenError {
    OpenError::Storage(format!("cannot access the refill marker of a replica: {error}"))
}

impl Group {
    /// Makes the only member of a new group, or a restarted sole voter, the leader without waiting
    /// for an election timeout. Then waits until the state machine is current.
    async fn initialise(&self) -> Result<(), String> {
        let (raft, me) = (self.inner.raft(), self.inner.node.0);
        let initialized = raft.is_initialized().await.map_err(|fatal| fatal.to_string())?;
        if !initialized {
            if !self.inner.spec.bootstrap {
                return Ok(());
            }
            let members = BTreeMap::from([(me, openraft::BasicNode::new(""))]);
            raft.initialize(members).await.map_err(|error| error.to_string())?;
        }
        // The Raft core is queried directly, because the metrics may lag.
        let sole = raft
            .with_raft_state(move |state| state.membership_state.effective().voter_ids().eq([me]))
            .await
            .map_err(|fatal| fatal.to_string())?;
        let log =
            self.inner.log.clone().get_log_state().await.map_err(|error| error.to_string())?;
        // The membership in an incomplete log may be out of date.
        if !sole || self.is_before_committed(log.last_log_id) {
            return Ok(());
        }
        if initialized {
            raft.trigger().elect(false).await.map_err(|fatal| fatal.to_string())?;
        }
        raft.wait(Some(RECOVERY_TIMEOUT))
            .metrics(|metrics| metrics.current_leader == Some(me), "the sole voter leads")
            .await
            .map_err(|error| error.to_string())?;
        raft.wait_for_recovery(Some(RECOVERY_TIMEOUT))
            .await
            .map(drop)
            .map_err(|error| error.to_string())
    }

    /// Refuses incoming leadership transfers, in preparation for stopping. Leadership is returned
    /// to a store's home node (its preferred leader) as soon as that node responds, so the node
    /// could otherwise be leader again when it stops.
    pub(super) fn refuse_leadership(&self) {
        self.inner.leaving.store(true, Ordering::SeqCst);
    }

    /// Transfers leadership to another voter, if this node is the leader and an eligible voter
    /// exists.
    pub(super) async fn step_down(&self) {
        let mut voters = self.members().voters;
        while self.inner.raft().is_leader()
            && let Some(to) = self.most_caught_up(&voters)
        {
            let Err(error) = self.transfer_leadership(to).await else { return };
            let group = &self.inner.spec.name;
            tracing::warn!(target: "warning", %error, group,
                "leadership transfer failed before stopping");
            voters.remove(&to);
        }
    }

    /// Stops this member until the node restarts, because storage outside its log and its state
    /// machine has failed. A leader first transfers leadership, which is faster than an election.
    pub fn fail(&self, reason: String) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.refuse_leadership();
            self.step_down().await;
            self.inner.machine.fail(&reason);
            let _ = self.inner.raft().shutdown().await;
        })
    }

    /// Waits for pending proposals and stops the group. A sole member takes a checkpoint first. If
    /// there are other members, the checkpoint is skipped and the state is later replayed from the
    /// log, as after a crash. Those members have just changed leader, and could be delayed by a
    /// disk that is flushing whole databases.
    pub(super) async fn stop(&self) {
        // Every pending proposal holds a permit. Later proposals fail once the semaphore is closed.
        let all = self.inner.proposal_permits.acquire_many(crate::group::MAX_PENDING_PROPOSALS);
        let stopped = all.await.map(drop);
        self.inner.proposal_permits.close();
        if stopped.is_ok()
            && checkpoint::is_sole_member(&self.inner)
            && let Err(error) = self.checkpoint().await
        {
            let group = &self.inner.spec.name;
            tracing::warn!(target: "warning", %error, group, "checkpoint failed at shutdown");
        }
        // Step down again, because a leadership transfer to this node may have been in progress
        // when the node began to stop.
        self.step_down().await;
        let _ = self.inner.raft().shutdown().await;
    }
}
