//! Decides which node holds the floating addresses of a site. This module performs no I/O, and its
//! callers supply the monotonic time.
//!
//! Every node of the site sends a [`Report`] to the leader of a Raft group several times a second.
//! The leader's [`Arbiter`] responds with a [`Verdict`], which the node applies to its [`Lease`].
//! Nothing is replicated, because a new leader learns the holder from the reports.
//!
//! A node is granted the lease only if the previous holder has given it up, or has received no grant
//! for [`TAKEOVER_DELAY`]. The lease lasts longer than that, so that it survives an election. A
//! holder that is cut off therefore overlaps with its successor by at most the difference.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};

/// The pause between two reports of a node.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_millis(200);
/// A verdict that arrives later than this after the report is ignored.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_millis(400);
/// How long a lease lasts, counted from the report that was granted.
pub(super) const LEASE_DURATION: Duration = Duration::from_secs(4);
/// How long after the last grant the lease can be given to another node.
const TAKEOVER_DELAY: Duration = Duration::from_secs(2);
/// A node that has not reported for this long is no longer a candidate.
const CANDIDATE_TIMEOUT: Duration = Duration::from_secs(1);

/// A node's ability to serve clients, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Fitness {
    /// The node does not acquire the lease. It keeps one only while no other node can take it.
    Unfit,
    /// The node provides partial service, so it holds the lease only while no node is ready.
    Degraded,
    Ready,
}

/// A node's claim to the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Claim {
    /// The node has no lease, or is handing it over.
    None,
    /// The node has a lease, but another node may have been granted one since.
    Stale,
    /// The node's last grant is so recent that no other node can be granted the lease before this
    /// report is answered or times out.
    Exclusive,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::cluster) struct Report {
    fitness: Fitness,
    claim: Claim,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Verdict {
    /// The lease is granted or renewed.
    Granted,
    /// The lease is renewed for the last time, because a fitter node is available. The holder keeps
    /// the addresses until that node has them, so that clients always reach one of the two.
    HandOver,
    /// The lease is not granted. A lease that the node already has runs until it expires.
    Wait,
    /// This other node has the addresses.
    HeldBy(u64),
}

struct Candidate {
    report: Report,
    reported: Duration,
    granted: Option<Duration>,
}

/// The leader's side of the protocol. It is valid for one Raft term, and may be consulted only while
/// the leader has its Raft lease.
pub(super) struct Arbiter {
    started: Duration,
    nodes: BTreeMap<u64, Candidate>,
}

impl Arbiter {
    pub(super) fn new(now: Duration) -> Self {
        Self { started: now, nodes: BTreeMap::new() }
    }

    pub(super) fn decide(&mut self, node: u64, report: Report, now: Duration) -> Verdict {
        let previous = self.nodes.remove(&node).and_then(|candidate| candidate.granted);
        let verdict = self.verdict(node, report, now);
        let granted = match verdict {
            Verdict::Granted | Verdict::HandOver => Some(now),
            Verdict::Wait | Verdict::HeldBy(_) => previous.filter(|_| report.claim != Claim::None),
        };
        self.nodes.insert(node, Candidate { report, reported: now, granted });
        verdict
    }

    /// Decides on the report of `node`, which must not be in `self.nodes`.
    fn verdict(&self, node: u64, report: Report, now: Duration) -> Verdict {
        let is_recent = |at: Duration| now < at + TAKEOVER_DELAY;
        let mut candidates =
            self.nodes.iter().filter(|(_, other)| now < other.reported + CANDIDATE_TIMEOUT);
        // At first, a grant by the previous leader may be in force without this leader knowing it.
        let is_new_leader = is_recent(self.started);
        if !(is_new_leader && report.claim == Claim::Exclusive) {
            match self.nodes.iter().find(|(_, other)| other.granted.is_some_and(is_recent)) {
                Some((_, holder)) if holder.report.claim == Claim::None => return Verdict::Wait,
                Some((holder, _)) => return Verdict::HeldBy(*holder),
                None if is_new_leader => return Verdict::Wait,
                None => {}
            }
        }
        if report.claim != Claim::None {
            let has_successor = candidates.any(|(_, other)| other.report.fitness > report.fitness);
            return if has_successor { Verdict::HandOver } else { Verdict::Granted };
        }
        let rank =
            |id: u64, report: Report| (report.claim != Claim::None, report.fitness, Reverse(id));
        let is_best = candidates.all(|(id, other)| rank(*id, other.report) < rank(node, report));
        if is_best && report.fitness > Fitness::Unfit { Verdict::Granted } else { Verdict::Wait }
    }
}

#[derive(Clone, Copy, Debug)]
struct Grant {
    /// The time at which the granted report was sent, which is earlier than the leader's decision.
    requested: Duration,
    handing_over: bool,
}

/// A node's side of the protocol.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lease {
    grant: Option<Grant>,
    /// Whether the last report has not received a verdict in time.
    unanswered: bool,
}

impl Lease {
    /// Returns how much longer the node may keep the addresses, or `None` if it must not have them.
    pub(super) fn remaining(&self, now: Duration) -> Option<Duration> {
        (self.grant?.requested + LEASE_DURATION).checked_sub(now).filter(|left| !left.is_zero())
    }

    /// Forgets an expired grant, which also ends a handover that no node has completed.
    pub(super) fn clear_grant(&mut self) {
        self.grant = None;
    }

    pub(super) fn is_handing_over(&self) -> bool {
        self.grant.is_some_and(|grant| grant.handing_over)
    }

    /// Returns the report to send. A node that misses verdicts does not compete for the lease, because
    /// the leader would keep granting it a lease that it never learns of.
    pub(super) fn report(&mut self, fitness: Fitness, now: Duration) -> Report {
        let claim = self.claim(now);
        let is_deaf = std::mem::replace(&mut self.unanswered, true) && claim == Claim::None;
        Report { fitness: if is_deaf { Fitness::Unfit } else { fitness }, claim }
    }

    fn claim(&self, now: Duration) -> Claim {
        match self.grant.filter(|grant| !grant.handing_over && self.remaining(now).is_some()) {
            Some(grant) if now + REQUEST_TIMEOUT < grant.requested + TAKEOVER_DELAY => {
                Claim::Exclusive
            }
            Some(_) => Claim::Stale,
            None => Claim::None,
        }
    }

    /// Applies the verdict on the report that was sent at `requested`. Returns whether the lease was
    /// granted or renewed.
    pub(super) fn apply(&mut self, verdict: Verdict, requested: Duration, now: Duration) -> bool {
        self.unanswered = now > requested + REQUEST_TIMEOUT;
        match verdict {
            _ if self.unanswered => false,
            Verdict::Wait => false,
            Verdict::HeldBy(_) => {
                self.grant = None;
                false
            }
            Verdict::Granted | Verdict::HandOver => {
                self.grant = Some(Grant { requested, handing_over: verdict == Verdict::HandOver });
                true
            }
        }
    }
}

#[cfg(test)]
mod tests;
