//! Adapts a group's timings (heartbeat interval and election timeouts) to the round-trip time
//! between its voters, and runs its other periodic maintenance.
//!
//! Raft reads its timings only at start-up, so it is restarted when the timing class changes. A
//! leader transfers leadership first.

use std::{
    collections::BTreeSet,
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::future::{Either, select};
use openraft::{async_runtime::WatchReceiver, storage::RaftLogStorage};

use super::{Group, GroupInner, latency_jump};
use crate::{
    NodeId,
    network::Network,
    raft::{
        self, LogId,
        election_timing::{RaftTiming, TOLERANT_TIMING},
    },
};

/// How often the round-trip time is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(if cfg!(test) { 400 } else { 5000 });

/// Returns the longest round-trip time to a reachable voter, or to any reachable peer if `voters`
/// is empty. Returns `None` if none has been measured.
pub(crate) fn max_round_trip(network: &dyn Network, voters: &BTreeSet<NodeId>) -> Option<Duration> {
    let peers = network.peers().into_iter();
    let reachable =
        peers.filter(|peer| peer.reachable && (voters.is_empty() || voters.contains(&peer.node)));
    reachable.filter_map(|peer| peer.round_trip).max()
}

/// Spawns the task that adapts the timings and runs periodic maintenance until the group stops.
pub(crate) fn spawn_maintenance(group: &Group) {
    let (env, weak) = (group.inner.env.clone(), Arc::downgrade(&group.inner));
    env.spawn_group_job("group-timing", group.inner.spec.id, weak, maintenance_loop);
}

async fn maintenance_loop(weak: Weak<GroupInner>) {
    let (mut before, mut joint) = (None, None);
    loop {
        let Some(inner) = weak.upgrade() else { return };
        if inner.proposal_permits.is_closed() {
            return;
        }
        let group = Group { inner };
        let next = group.better_timing();
        let current = *group.inner.timing.read();
        if let Some(timing) = next.and_then(|next| current.confirm(next, before))
            && !group.is_replacing_leader()
        {
            group.log_timing_error(group.change_timing(timing).await);
        }
        before = next;
        group.finish_joint_change(joint.as_ref()).await;
        joint = group.joint_change();
        group.inner.snapshots.expire().await;
        let clock = group.inner.env.clock.clone();
        drop(group);
        let jump = pin!(latency_jump::detect(&weak));
        if let Either::Right(_) = select(clock.sleep(POLL_INTERVAL), jump).await
            && let Some(group) = weak.upgrade().map(|inner| Group { inner })
        {
            group.log_timing_error(group.tolerate_latency().await);
            // The next check follows too soon to confirm the previous one.
            before = None;
        }
    }
}

impl Group {
    fn log_timing_error(&self, changed: Result<(), String>) {
        if let Err(reason) = changed {
            let group = &self.inner.spec.name;
            tracing::warn!(target: "warning", group, reason, "cannot change the Raft timeouts");
        }
    }

    /// Returns whether an election is probably in progress, which a restart would abort.
    fn is_replacing_leader(&self) -> bool {
        let is_recent = |ago| ago < TOLERANT_TIMING.failover_time();
        !self.has_working_leader() && self.last_contact().is_some_and(is_recent)
    }

    /// Returns the timings for the measured round-trip time if they differ from the current ones.
    fn better_timing(&self) -> Option<RaftTiming> {
        let inner = &self.inner;
        let voters = self.members().voters;
        if !voters.contains(&inner.node) || self.failure().is_some() {
            return None;
        }
        let measured = max_round_trip(inner.network.as_ref(), &voters)?;
        let now = *inner.timing.read();
        Some(now.adapt(measured)).filter(|next| *next != now)
    }

    /// Restarts Raft with new timings.
    pub(crate) async fn change_timing(&self, timing: RaftTiming) -> Result<(), String> {
        let inner = &self.inner;
        let old = inner.raft();
        if old.is_leader() {
            let voters = self.members().voters;
            // Leadership is transferred before the restart. If no voter responds in time, the
            // restart proceeds anyway: this node is not an effective leader, and the others hold an
            // election.
            if let Some(to) = self.most_caught_up(&voters)
                && let Err(error) = self.transfer_leadership(to).await
            {
                let group = &inner.spec.name;
                tracing::info!(target: "operation", group, %error, "leadership transfer failed");
            }
        }
        self.restart(timing, None).await?;
        let name = &inner.spec.name;
        tracing::info!(target: "operation", group = name, heartbeat = ?timing.heartbeat,
            election_min = ?timing.election.0, election_max = ?timing.election.1,
            "Raft timeouts changed");
        Ok(())
    }

    /// Restarts Raft, and purges the log up to `purge` while it is stopped.
    async fn restart(&self, timing: RaftTiming, purge: Option<LogId>) -> Result<(), String> {
        let inner = &self.inner;
        let old = inner.raft();
        let started = async {
            let _ = old.shutdown().await;
            inner.log.flush().await.map_err(|error| error.to_string())?;
            if let Some(last) = purge {
                let purged = inner.log.clone().purge(last).await;
                purged.map_err(|error| error.to_string())?;
            }
            let machine = inner.raft_machine.lock().clone();
            let machine = machine.for_new_instance().await.map_err(|error| error.to_string())?;
            *inner.raft_machine.lock() = machine.clone();
            let (peers, log) = (inner.peers(), inner.log.clone());
            let raft = raft::start(inner.node, &inner.spec.name, &timing, peers, log, machine);
            raft.await.map_err(|error| error.to_string())
        };
        let raft = started.await.inspect_err(|reason| inner.machine.fail(reason))?;
        *inner.timing.write() = timing;
        *inner.raft.write() = raft;
        self.restore_candidacy();
        Ok(())
    }
}

/// Allows the log to be purged although members lag far behind; they will receive a snapshot. An
/// openraft leader does not purge entries that it might still send, so this node transfers
/// leadership or, if it is the only voter, restarts Raft.
pub(crate) async fn unpin_log(group: &Group) {
    let raft = group.inner.raft();
    let voters = group.members().voters;
    if !raft.is_leader() {
        return;
    }
    let name = &group.inner.spec.name;
    tracing::info!(target: "operation", group = name,
        "log compaction is blocked by a lagging member");
    let done = if voters.len() > 1 {
        let Some(to) = group.most_caught_up(&voters) else { return };
        group.transfer_leadership(to).await.map_err(|error| error.to_string())
    } else {
        let last = raft.metrics().borrow_watched().snapshot;
        let timing = *group.inner.timing.read();
        match group.restart(timing, last).await {
            Ok(()) => group.inner.raft().trigger().elect(false).await.map_err(|e| e.to_string()),
            Err(reason) => Err(reason),
        }
    };
    if let Err(reason) = done {
        tracing::warn!(target: "warning", group = name, reason, "log compaction is still blocked");
    }
}
