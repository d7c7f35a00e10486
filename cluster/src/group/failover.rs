//! Fast failover from a leader whose process is known to have exited.
//!
//! Followers that merely stop hearing from a leader wait for its lease to expire and then for a
//! random time, because they do not coordinate. That takes about twice as long, and a split vote
//! restarts the election. If the leader's host refuses connections that it accepted before, its
//! process has exited. The followers then campaign as soon as the lease expires, one after another
//! in node id order, which avoids split votes.
//!
//! A false report that the leader has died is harmless: a member that hears from the leader in the
//! meantime keeps following it, and pre-vote ensures that votes are requested only if a quorum
//! would grant them.

use std::{sync::atomic::Ordering, time::Duration};

use openraft::async_runtime::WatchReceiver;

use super::{Group, WeakGroupRegistry};
use crate::{
    NodeId,
    network::{Network, PeerEvent},
};

/// An extra wait after the lease expires. It is needed because this module rounds times to
/// milliseconds, whereas Raft uses a finer resolution.
pub(super) const ROUNDING_MARGIN: Duration = Duration::from_millis(2);
/// The number of consecutive checks in which the leader must be heard before it is considered
/// alive. One is not enough, because its last messages may arrive after the report of its death.
const MAX_CHECKS: usize = 3;

/// Starts a failover in the affected groups when the network reports that a peer has died.
pub(crate) fn watch_peer_deaths(network: &dyn Network, groups: WeakGroupRegistry) {
    network.watch(std::sync::Arc::new(move |peer, hint| {
        if hint == PeerEvent::Died {
            for group in groups.all().into_iter().filter(|group| group.leader() == Some(peer)) {
                // Each connection reports the death, but only one failover may start.
                if !group.inner.failover_pending.swap(true, Ordering::Relaxed) {
                    let spawner = group.inner.env.spawner.clone();
                    let task = async move {
                        campaign_in_turn(&group, peer).await;
                        group.inner.failover_pending.store(false, Ordering::Relaxed);
                    };
                    spawner.spawn("group-succeed", Box::pin(task));
                }
            }
        }
    }));
}

/// Starts an election when it is this node's turn, unless the leader is alive or has been replaced
/// by then.
async fn campaign_in_turn(group: &Group, dead: NodeId) {
    let inner = &group.inner;
    let voters = group.members().voters;
    let Some(turn) =
        voters.iter().filter(|voter| **voter != dead).position(|voter| *voter == inner.node)
    else {
        return;
    };
    let raft = inner.raft();
    let term = || raft.server_metrics().borrow_watched().vote.leader_id.term;
    let before = term();
    for _ in 0..MAX_CHECKS {
        let (heard, timing) = (inner.leader_heard_ms.load(Ordering::Relaxed), *inner.timing.read());
        let turn = timing.heartbeat * u32::try_from(turn).unwrap_or(u32::MAX);
        let due = Duration::from_millis(heard) + timing.lease() + ROUNDING_MARGIN + turn;
        inner.env.clock.sleep(due.saturating_sub(inner.env.clock.monotonic())).await;
        if term() != before || group.refill_target().is_some() {
            return;
        }
        if inner.leader_heard_ms.load(Ordering::Relaxed) == heard {
            let name = &inner.spec.name;
            tracing::info!(target: "operation", group = name, leader = %dead,
                "the leader's process has exited; starting an election");
            // An error means that the group is stopping.
            let _ = raft.trigger().elect(true).await;
            return;
        }
    }
}
