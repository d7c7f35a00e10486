//! Decides which alerts this node must send. This module has no I/O and no clock.

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, time::Duration};

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    Finding, Severity, Silence,
    finding::{key, truncate},
    kind::{
        self, BACKUP_FAILED, CLOCK_JUMP, Delay, Kind, NO_QUORUM, NODE_UNREACHABLE,
        SITE_UNREACHABLE, STORE_NO_QUORUM, Visibility,
    },
};

const REMINDER_INTERVAL: Duration = Duration::from_secs(24 * 3600);
/// How long a node must have been the coordinator before it sends. This outlasts an election, and
/// lets the previous coordinator replicate what it has sent.
const HANDOVER_DELAY: Duration = Duration::from_secs(5);
/// If several nodes may report the same finding, each waits this much longer than the one before.
const STAGGER: Duration = Duration::from_secs(10);
/// A finding is resolved when it has been absent for the delay of its kind, within these bounds.
/// The upper bound covers the checks that first run a few minutes after the node has started.
const MIN_RESOLVE_DELAY: Duration = Duration::from_secs(5);
const MAX_RESOLVE_DELAY: Duration = Duration::from_secs(5 * 60);
/// These limits keep a message below the 28 KB that Teams accepts. Further alerts follow in the next
/// message.
const MAX_ALERTS_PER_MESSAGE: usize = 12;
const MAX_TEXT_LEN: usize = 700;
/// The kinds that say that other nodes do not respond.
const UNREACHABLE: [&Kind; 2] = [NODE_UNREACHABLE, SITE_UNREACHABLE];
/// The kinds that a node reports wrongly when its copy of the directory is no longer updated.
const NEED_CURRENT_DIRECTORY: [&Kind; 2] = [BACKUP_FAILED, CLOCK_JUMP];

/// What a node knows about the cluster at one moment.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// The time since the node started.
    pub uptime: Duration,
    pub findings: Vec<Finding>,
    /// Whether this node is in contact with a quorum of the domain group.
    pub has_quorum: bool,
    /// Whether this node leads the domain group.
    pub is_leader: bool,
    /// The other members that this node can reach.
    pub reachable: Vec<u64>,
}

/// The reason why an alert is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum AlertStatus {
    Firing,
    Reminder,
    Resolved,
    Test,
}

/// A notification about one finding. The ledger stores the last one for each destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Alert {
    pub(crate) status: AlertStatus,
    pub(crate) kind: String,
    pub(crate) subject: String,
    pub(crate) node: Option<u64>,
    pub(crate) severity: Severity,
    pub(crate) title: String,
    pub(crate) message: String,
    pub(crate) remedy: String,
    /// The node that sent the alert.
    pub(crate) sender: u64,
    pub(crate) at: Timestamp,
}

impl Alert {
    pub(crate) fn key(&self) -> String {
        key(&self.kind, &self.subject)
    }
}

/// The history of a finding, in times since the node started.
struct Tracked {
    finding: Finding,
    last_seen: Duration,
    /// Since when the finding has been present and not suppressed; `None` if it is not so now.
    active_since: Option<Duration>,
}

/// Tracks the findings of one node over time. Every node does so, which lets a new coordinator
/// continue without starting the delays again.
#[derive(Default)]
pub(crate) struct Policy {
    node: u64,
    uptime: Duration,
    node_down_delay: Duration,
    tracked: BTreeMap<String, Tracked>,
    /// The number of reachable nodes with a lower id.
    rank: u32,
    reachable: Vec<u64>,
    has_quorum: bool,
    has_had_quorum: bool,
    coordinator_since: Option<Duration>,
}

impl Policy {
    pub(crate) fn new(node: u64) -> Self {
        Self { node, ..Self::default() }
    }

    /// Records the current state. `restarting` lists the nodes that have announced a restart.
    pub(crate) fn observe(
        &mut self,
        observation: Observation,
        node_down_delay: Duration,
        restarting: &[u64],
    ) {
        let Observation { uptime, findings, has_quorum, is_leader, reachable } = observation;
        (self.uptime, self.node_down_delay) = (uptime, node_down_delay);
        self.rank = reachable.iter().filter(|peer| **peer < self.node).count() as u32;
        self.reachable = reachable;
        self.has_quorum = has_quorum;
        self.has_had_quorum |= has_quorum;
        let is_coordinator = if has_quorum { is_leader } else { self.rank == 0 };
        self.coordinator_since = is_coordinator.then(|| self.coordinator_since.unwrap_or(uptime));

        // If findings share a key, the first one represents them.
        for finding in findings.iter().rev().cloned() {
            let active_since = self.tracked.get(&finding.key()).and_then(|old| old.active_since);
            let tracked = Tracked { finding, last_seen: uptime, active_since };
            self.tracked.insert(tracked.finding.key(), tracked);
        }
        self.tracked.retain(|_, one| uptime.saturating_sub(one.last_seen) <= MAX_RESOLVE_DELAY);
        let active: Vec<String> = findings
            .iter()
            .filter(|one| !self.has_cause(one.kind, one.node))
            .filter(|one| !is_planned(one, &findings, restarting))
            .map(Finding::key)
            .collect();
        for (key, one) in &mut self.tracked {
            one.active_since = active.contains(key).then(|| one.active_since.unwrap_or(uptime));
        }
    }

    /// Returns whether this node acts for the cluster: as the leader or, without a quorum, as the
    /// reachable node with the lowest id.
    pub(crate) fn is_coordinator(&self) -> bool {
        self.coordinator_since.is_some_and(|since| self.elapsed(since) >= HANDOVER_DELAY)
    }

    /// Returns the alerts for the next message to a destination, the most important first. `sent`
    /// holds the last alert that the destination received for each finding.
    pub(crate) fn due(
        &self,
        sent: &[Alert],
        min_severity: Severity,
        silences: &[Silence],
        now: Timestamp,
    ) -> Vec<Alert> {
        // A node that has just started waits for the others, and its copy of the ledger may be stale.
        if !self.has_had_quorum && self.uptime < self.node_down_delay {
            return Vec::new();
        }
        let open: Vec<&Alert> =
            sent.iter().filter(|alert| alert.status != AlertStatus::Resolved).collect();
        let (mut firing, mut reminders) = (Batch::default(), Batch::default());
        for Tracked { finding, active_since, .. } in self.tracked.values() {
            let Some(since) = *active_since else { continue };
            if finding.severity < min_severity
                || silences.iter().any(|silence| silence.covers(finding, now))
                || (finding.kind.visibility == Visibility::Shared && !self.is_coordinator())
            {
                continue;
            }
            let stagger = self.stagger(finding);
            match open.iter().find(|alert| alert.key() == finding.key()) {
                Some(last) if last.severity >= finding.severity => {
                    let alert = self.alert(finding, AlertStatus::Reminder, now);
                    reminders.add(alert, now.since(last.at), REMINDER_INTERVAL + stagger);
                }
                _ => {
                    let alert = self.alert(finding, AlertStatus::Firing, now);
                    firing.add(alert, self.elapsed(since), self.delay(finding.kind) + stagger);
                }
            }
        }
        let resolved = open.into_iter().filter(|alert| self.is_resolved(alert)).map(|alert| {
            Alert { status: AlertStatus::Resolved, sender: self.node, at: now, ..alert.clone() }
        });
        let mut all: Vec<Alert> =
            firing.into_due().chain(reminders.into_due()).chain(resolved).collect();
        all.sort_by_key(|alert| (alert.status, std::cmp::Reverse(alert.severity)));
        all.truncate(MAX_ALERTS_PER_MESSAGE);
        all
    }

    fn alert(&self, finding: &Finding, status: AlertStatus, at: Timestamp) -> Alert {
        Alert {
            status,
            kind: finding.kind.name.to_owned(),
            subject: finding.subject.clone(),
            node: finding.node,
            severity: finding.severity,
            title: finding.title.clone(),
            message: truncate(&finding.message, MAX_TEXT_LEN).to_owned(),
            remedy: truncate(&finding.remedy, MAX_TEXT_LEN).to_owned(),
            sender: self.node,
            at,
        }
    }

    /// Returns whether this node can tell that the problem of an earlier alert has ended.
    fn is_resolved(&self, alert: &Alert) -> bool {
        // A later release may have sent a kind that this one does not check.
        let Some(kind) = kind::by_name(&alert.kind) else { return false };
        let is_responsible = match kind.visibility {
            Visibility::Shared => self.is_coordinator(),
            Visibility::Local => alert.sender == self.node,
        };
        let last_seen = self.tracked.get(&alert.key()).map_or(Duration::ZERO, |one| one.last_seen);
        // Nothing is known about the state of an unreachable node.
        let is_out_of_reach = |node| node != self.node && !self.reachable.contains(&node);
        let is_unknown = self.recent().any(|one| {
            (one.kind == NODE_UNREACHABLE && one.node == alert.node)
                || (one.kind == SITE_UNREACHABLE && alert.node.is_some_and(is_out_of_reach))
        });
        is_responsible
            && self.elapsed(last_seen)
                >= self.delay(kind).clamp(MIN_RESOLVE_DELAY, MAX_RESOLVE_DELAY)
            && !is_unknown
            && !self.has_cause(kind, alert.node)
    }

    /// Returns whether another finding explains one of this kind. A lost node, site or quorum affects
    /// the whole cluster, and any other cause affects only its own node.
    fn has_cause(&self, kind: &Kind, node: Option<u64>) -> bool {
        let is_outdated = !self.has_quorum && NEED_CURRENT_DIRECTORY.contains(&kind);
        self.recent().any(|cause| {
            let is_global = cause.kind == NO_QUORUM || UNREACHABLE.contains(&cause.kind);
            (kind.causes.contains(&cause.kind) && (cause.node == node || is_global))
                || (cause.kind == SITE_UNREACHABLE && is_outdated)
        })
    }

    /// Returns the findings that are present or have only just ended.
    fn recent(&self) -> impl Iterator<Item = &Finding> {
        let recent =
            self.tracked.values().filter(|one| self.elapsed(one.last_seen) < MIN_RESOLVE_DELAY);
        recent.map(|one| &one.finding)
    }

    fn delay(&self, kind: &Kind) -> Duration {
        match kind.delay {
            Delay::Fixed(delay) => delay,
            Delay::NodeDown => self.node_down_delay,
        }
    }

    fn stagger(&self, finding: &Finding) -> Duration {
        let has_several_senders =
            finding.kind.visibility == Visibility::Local && finding.node.is_none();
        if has_several_senders { STAGGER * self.rank } else { Duration::ZERO }
    }

    fn elapsed(&self, since: Duration) -> Duration {
        self.uptime.saturating_sub(since)
    }
}

/// Returns whether announced restarts explain a finding.
fn is_planned(finding: &Finding, all: &[Finding], restarting: &[u64]) -> bool {
    let is_restarting = |one: &Finding| one.node.is_some_and(|node| restarting.contains(&node));
    if [NO_QUORUM, STORE_NO_QUORUM].contains(&finding.kind) {
        let mut lost = all.iter().filter(|one| UNREACHABLE.contains(&one.kind)).peekable();
        return lost.peek().is_some() && lost.all(is_restarting);
    }
    UNREACHABLE.contains(&finding.kind) && is_restarting(finding)
}

/// Alerts that share a message. As soon as one is due, those that are nearly due go with it.
#[derive(Default)]
struct Batch {
    alerts: Vec<Alert>,
    is_due: bool,
}

impl Batch {
    fn add(&mut self, alert: Alert, waited: Duration, delay: Duration) {
        self.is_due |= waited >= delay;
        if waited >= delay * 3 / 4 {
            self.alerts.push(alert);
        }
    }

    fn into_due(self) -> impl Iterator<Item = Alert> {
        self.alerts.into_iter().filter(move |_| self.is_due)
    }
}
