//! A simulated cluster with one group of registers, whose nodes are started, crashed and restarted.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;

use super::{
    invariants::InvariantChecker,
    registers::{Registers, ReplicaView},
};
use crate::{
    Group, GroupId, GroupSpec, Node, NodeId, NodeOptions,
    log::LogOptions,
    sim::{CrashKind, ProcessContext, SimDisk, World},
};

pub(super) const GROUP: GroupId = GroupId(1);
/// The segments and the cache are small, so that a short run fills several segments and reads from
/// files.
pub(super) const LOG: LogOptions =
    LogOptions { segment_size: 16384, min_free: 32768, cache_size: 4096 };
/// How often failed nodes are restarted and the membership is reconciled.
const SUPERVISE_INTERVAL_MS: u64 = 100;
/// How often the logs are compared.
const COMPARE_INTERVAL_MS: u64 = 20;

pub(super) fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// The components of a running node.
#[derive(Clone)]
pub(super) struct RunningNode {
    pub node: Node,
    pub group: Group,
    pub view: Arc<Mutex<ReplicaView>>,
}

/// The result of starting a node.
#[derive(Default)]
pub(super) struct StartResult {
    running: Option<RunningNode>,
    failed: Option<String>,
}

/// One node across its restarts.
struct Member {
    incarnation: u64,
    started: Arc<Mutex<StartResult>>,
    /// The time at which the node is restarted, if it is down.
    restart_at: Option<Duration>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DesiredMembership {
    pub voters: BTreeSet<NodeId>,
    pub learners: BTreeSet<NodeId>,
}

pub(super) struct SimCluster {
    pub world: World,
    pub checks: InvariantChecker,
    pub random: ChaCha12Rng,
    pub wanted: DesiredMembership,
    /// The number of injected faults, by kind.
    pub counts: BTreeMap<&'static str, u64>,
    members: BTreeMap<NodeId, Member>,
    reconciling: Arc<Mutex<bool>>,
    _scratch: tempfile::TempDir,
}

async fn start(
    boot: ProcessContext,
    id: NodeId,
    disk: SimDisk,
    checks: InvariantChecker,
) -> Result<RunningNode, String> {
    let ProcessContext { environment, network, dir } = boot;
    let options = NodeOptions { id, log: dir.join("log"), network, level: crate::LEVEL };
    let node = Node::open_with(environment, options, LOG).await.map_err(|e| e.to_string())?;
    let opened = Registers::open(&disk, id, &dir.join("state"), &checks);
    let (machine, view) = opened.map_err(|error| error.to_string())?;
    let spec = GroupSpec { id: GROUP, name: "registers".into(), bootstrap: id == NodeId(1) };
    let group = node.start_group(spec, Box::new(machine)).await.map_err(|e| e.to_string())?;
    checks.check_restart(id, group.inner.engine.as_ref(), GROUP);
    Ok(RunningNode { node, group, view })
}

/// Moves the membership towards the desired one. Errors are ignored, because the supervisor
/// retries.
async fn reconcile_members(group: Group, wanted: DesiredMembership) {
    let members = group.members();
    let all = wanted.voters.iter().chain(&wanted.learners);
    for node in all.clone().filter(|node| !members.contains(**node)) {
        if group.add_learner(*node).await.is_err() {
            return;
        }
    }
    if members.voters != wanted.voters && group.set_voters(wanted.voters.clone()).await.is_err() {
        return;
    }
    for node in members.voters.iter().chain(&members.learners) {
        if !all.clone().any(|other| other == node) {
            let _ = group.remove_member(*node).await;
        }
    }
}

impl SimCluster {
    /// Creates `size` stopped nodes. The first bootstraps the group, and all become voters.
    pub(super) fn new(seed: u64, size: u64) -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let mut random = ChaCha12Rng::seed_from_u64(seed);
        let mut world = World::new(random.random(), scratch.path());
        let checks = InvariantChecker::default();
        let watching = checks.clone();
        world.fabric().watch(move |exchange| watching.record_response(exchange));
        let nodes: BTreeSet<_> = (1..=size).map(NodeId).collect();
        let mut members = BTreeMap::new();
        for node in &nodes {
            world.add(*node);
            let restart_at = Some(ms(random.random_range(1..50)));
            members.insert(*node, Member { incarnation: 0, started: Arc::default(), restart_at });
        }
        Self {
            world,
            checks,
            random,
            wanted: DesiredMembership { voters: nodes, learners: BTreeSet::new() },
            counts: BTreeMap::new(),
            members,
            reconciling: Arc::default(),
            _scratch: scratch,
        }
    }

    pub(super) fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.members.keys().copied().collect()
    }

    pub(super) fn any_node(&mut self) -> NodeId {
        let nodes = self.nodes();
        nodes[self.random.random_range(0..nodes.len())]
    }

    /// Returns a running node and its incarnation number.
    pub(super) fn running(&self, node: NodeId) -> Option<(u64, RunningNode)> {
        let member = &self.members[&node];
        member.started.lock().running.clone().map(|running| (member.incarnation, running))
    }

    pub(super) fn incarnation(&self, node: NodeId) -> u64 {
        self.members[&node].incarnation
    }

    /// Returns a node that considers itself the leader.
    pub(super) fn leader(&self) -> Option<(NodeId, RunningNode)> {
        let leads = |running: &RunningNode| running.group.inner.raft().is_leader();
        let running =
            self.nodes().into_iter().filter_map(|node| Some((node, self.running(node)?.1)));
        // A deposed leader may not know it yet, so the highest term wins.
        running
            .filter(|(_, running)| leads(running))
            .max_by_key(|(_, running)| running.group.status().term)
    }

    /// Crashes a node's process, and schedules its restart after `downtime`.
    pub(super) fn crash(&mut self, node: NodeId, how: CrashKind, downtime: Duration) {
        let due = Some(self.world.now() + downtime);
        let Some(member) = self.members.get_mut(&node) else { return };
        member.restart_at = due;
        member.incarnation += 1;
        let old = std::mem::take(&mut member.started);
        self.world.crash(node, how);
        old.lock().running = None;
    }

    /// Powers a node off, and restarts it from a copy of `snapshot`.
    pub(super) fn revert(&mut self, node: NodeId, snapshot: &SimDisk) {
        self.crash(node, CrashKind::Power, ms(1));
        let disk = snapshot.snapshot();
        disk.set_capacity(u64::MAX);
        self.world.replace_disk(node, disk);
        self.checks.forget_promises(node);
    }

    /// Shuts a node down cleanly, then restarts it.
    pub(super) fn restart(&mut self, node: NodeId) {
        let Some((_, running)) = self.running(node) else { return };
        let started = self.members[&node].started.clone();
        self.world.spawn(node, async move {
            let _ = running.node.shutdown().await;
            drop(running);
            let mut started = started.lock();
            (started.running, started.failed) = (None, Some("stopped".into()));
        });
    }

    fn boot(&mut self, node: NodeId) {
        let (Ok(boot), Some(disk)) = (self.world.boot(node), self.world.disk(node)) else { return };
        let Some(member) = self.members.get_mut(&node) else { return };
        member.restart_at = None;
        let (started, checks) = (member.started.clone(), self.checks.clone());
        self.world.spawn(node, async move {
            let outcome = start(boot, node, disk, checks).await;
            let mut started = started.lock();
            match outcome {
                Ok(running) => started.running = Some(running),
                Err(error) => started.failed = Some(error),
            }
        });
    }

    /// Advances by one millisecond.
    pub(super) fn step(&mut self) {
        for node in self.world.step() {
            self.count("power cut at a disk operation");
            let downtime = ms(self.random.random_range(5..1500));
            self.crash(node, CrashKind::Power, downtime);
        }
        let now = self.world.now();
        for node in self.nodes() {
            if self.members[&node].restart_at.is_some_and(|due| due <= now) {
                self.boot(node);
            }
        }
        self.check_invariants();
        if (now.as_millis() as u64).is_multiple_of(SUPERVISE_INTERVAL_MS) {
            self.supervise();
        }
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        let deadline = self.world.now() + time;
        while self.world.now() < deadline {
            self.step();
        }
    }

    /// Checks the externally observable invariants.
    fn check_invariants(&mut self) {
        let compare = (self.world.now().as_millis() as u64).is_multiple_of(COMPARE_INTERVAL_MS);
        for node in self.nodes() {
            let Some((_, running)) = self.running(node) else { continue };
            let raft = running.group.inner.raft();
            let (leads, term) = {
                use openraft::async_runtime::WatchReceiver;
                let server = raft.server_metrics();
                let server = server.borrow_watched();
                (server.state.is_leader(), server.vote.leader_id.term)
            };
            if leads {
                self.checks.check_leader(node, (term, node.0), &running.group);
            }
            if compare {
                self.checks.check_log_matching(node, &running.group, 30);
            }
        }
    }

    /// Restarts failed nodes and reconciles the membership, as an administrator or systemd would.
    fn supervise(&mut self) {
        for node in self.nodes() {
            let (failed, running) = {
                let started = self.members[&node].started.lock();
                (started.failed.clone(), started.running.clone())
            };
            let failed = failed.or_else(|| running.and_then(|r| r.group.status().failed));
            let Some(reason) = failed else { continue };
            if reason.contains("panick") || reason.contains("damaged") {
                self.checks.report_violation(format!("{node}: {reason}"));
            }
            if reason != "stopped" {
                self.count("node failed and was started again");
            }
            let downtime = ms(self.random.random_range(50..1000));
            self.crash(node, CrashKind::Process, downtime);
        }
        if let Some((node, running)) = self.leader()
            && !std::mem::replace(&mut *self.reconciling.lock(), true)
        {
            let (wanted, reconciling) =
                (self.wanted.clone(), ReconcileGuard(self.reconciling.clone()));
            self.world.spawn(node, async move {
                reconcile_members(running.group, wanted).await;
                drop(reconciling);
            });
        }
    }

    /// Describes a difference between the replicas, or returns `None` if all are complete and
    /// identical.
    pub(super) fn find_difference(&self) -> Option<String> {
        // After a power failure of all nodes, the replicas can agree on an earlier state. They apply
        // the last acknowledged entries only when a new leader has committed them again.
        if !self.leader().is_some_and(|(_, running)| running.group.leads()) {
            return Some("no leader has applied an entry of its term".into());
        }
        let mut first: Option<(NodeId, u64, Vec<u64>)> = None;
        for node in self.nodes() {
            let Some((_, running)) = self.running(node) else {
                let reason = self.members[&node].started.lock().failed.clone();
                return Some(format!("{node} does not run: {reason:?}"));
            };
            let members = running.group.members();
            if members.voters != self.wanted.voters || !members.learners.is_empty() {
                return Some(format!("{node} has the members {members:?}"));
            }
            let (applied, effects) = {
                let view = running.view.lock();
                (view.applied, view.effects.clone())
            };
            let (other, there, same) = first.get_or_insert((node, applied, effects.clone()));
            if *there != applied {
                return Some(format!("{node} applied {applied}, {other} {there}"));
            }
            if *same != effects {
                return Some(format!("{node} and {other} show different things"));
            }
        }
        None
    }

    /// Returns the writes that have taken effect on each node.
    pub(super) fn effects(&self) -> Vec<Vec<u64>> {
        let running = self.nodes().into_iter().filter_map(|node| self.running(node));
        running.map(|(_, running)| running.view.lock().effects.clone()).collect()
    }

    /// Describes the state of all nodes, for a failure message.
    pub(super) fn describe(&self) -> String {
        let mut text = String::new();
        for node in self.nodes() {
            let state = match self.running(node) {
                Some((incarnation, running)) => {
                    let status = running.group.status();
                    format!(
                        "life {incarnation}, term {}, leader {:?}, log {}, applied {}, members {:?}",
                        status.term,
                        status.leader,
                        status.last_log,
                        status.applied,
                        running.group.members()
                    )
                }
                None => "does not run".into(),
            };
            text += &format!("  {node}: {state}\n");
        }
        text
    }
}

/// Clears the reconciliation flag on drop, even if the node crashes.
struct ReconcileGuard(Arc<Mutex<bool>>);

impl Drop for ReconcileGuard {
    fn drop(&mut self) {
        *self.0.lock() = false;
    }
}
