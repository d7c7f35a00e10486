//! Recovers the cluster when the directory or some stores have lost their quorum because nodes are
//! permanently lost. This node carries out one recovery request to completion. The request is
//! persisted, because recovering the directory requires a restart.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use posthouse_api_types::{ClusterPlan, format_utc};
use posthouse_cluster::{GroupId, NodeId};
use posthouse_datadir::write_file;
use posthouse_directory::{Actor, Change, NodeInfo, StoreInfo};
use serde::{Deserialize, Serialize};

use super::{
    Cluster,
    group_state::{GroupState, MemberState, replica_status},
    run_blocking,
    status::NodeStatuses,
};
use crate::interface::ClusterError;

/// The file that holds the request until it is completed.
const RECOVERY_FILE: &str = "recovery.json";
/// The interval between attempts at the next step.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The reason for refusing to force a new membership on the directory.
const LEADER_ALIVE_MESSAGE: &str = "another node is still in contact with a leader of the \
    configuration database: repair the network connections between this node and the others \
    instead";

/// An administrator's request to recover the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RecoveryRequest {
    /// The nodes that are permanently lost.
    lost: BTreeSet<u64>,
    /// The administrator who made the request.
    by: Actor,
}

/// The state of a recovery.
#[derive(Debug, Default)]
pub(super) enum RecoveryState {
    /// No recovery is requested.
    #[default]
    Idle,
    /// A recovery is in progress. The string describes what it is waiting for.
    InProgress(RecoveryRequest, String),
}

/// Carries out any requested recovery until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let clock = cluster.parts.env.clock.clone();
    loop {
        clock.sleep(RETRY_INTERVAL).await;
        let Some((request, before)) = cluster.pending_recovery() else { continue };
        let outcome = match cluster.recovery_step(&request).await {
            Ok(end) => cluster.finish_recovery(&request, end).await,
            Err(waits) => Err(waits),
        };
        match outcome {
            Ok(()) => *cluster.recovery.lock() = RecoveryState::Idle,
            Err(waits) => {
                if waits != before {
                    tracing::info!(target: "operation", waits, "cluster recovery in progress");
                }
                *cluster.recovery.lock() = RecoveryState::InProgress(request, waits);
            }
        }
    }
}

impl Cluster {
    /// Returns the pending request and what it last waited for. Returns `None` once this node is
    /// about to restart.
    fn pending_recovery(&self) -> Option<(RecoveryRequest, String)> {
        match &*self.recovery.lock() {
            RecoveryState::InProgress(request, waits) if !self.restart.is_cancelled() => {
                Some((request.clone(), waits.clone()))
            }
            _ => None,
        }
    }

    fn recovery_file(&self) -> PathBuf {
        self.layout.links().join(RECOVERY_FILE)
    }

    /// Resumes a recovery that was requested before the last restart. This reads from disk and must
    /// run before the node serves requests.
    pub(super) fn load_recovery(&self) {
        let read = || -> anyhow::Result<RecoveryState> {
            match std::fs::read(self.recovery_file()) {
                Ok(bytes) => {
                    Ok(RecoveryState::InProgress(serde_json::from_slice(&bytes)?, String::new()))
                }
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                    Ok(RecoveryState::Idle)
                }
                Err(error) => Err(error.into()),
            }
        };
        match read() {
            Ok(found) => *self.recovery.lock() = found,
            Err(error) => {
                tracing::error!(target: "error",
                    "the cluster recovery request cannot be read: start the recovery again \
                     ({error:#})");
            }
        }
    }

    /// Describes what the recovery is waiting for. Returns an empty string if no recovery is in
    /// progress.
    pub(super) fn recovery_status(&self) -> String {
        match &*self.recovery.lock() {
            RecoveryState::Idle => String::new(),
            RecoveryState::InProgress(_, waits) if waits.is_empty() => {
                "the recovery has started".into()
            }
            RecoveryState::InProgress(_, waits) => waits.clone(),
        }
    }

    /// Persists the request and starts the recovery that [`Self::plan_recovery`] described.
    pub(super) async fn begin_recovery(
        &self,
        by: Actor,
        lost: BTreeSet<u64>,
    ) -> Result<(), ClusterError> {
        let request = RecoveryRequest { lost, by };
        let (file, stored) = (self.recovery_file(), request.clone());
        let write = move || write_file(&file, &serde_json::to_vec(&stored)?, true);
        run_blocking(write).await.map_err(|error| {
            ClusterError::Unavailable(format!("cannot save the recovery request: {error:#}"))
        })?;
        *self.recovery.lock() = RecoveryState::InProgress(request, String::new());
        Ok(())
    }

    async fn finish_recovery(&self, request: &RecoveryRequest, text: String) -> Result<(), String> {
        let file = self.recovery_file();
        let removed = run_blocking(move || Ok(std::fs::remove_file(&file)?)).await;
        removed.map_err(|error| format!("cannot record the end of the recovery: {error:#}"))?;
        tracing::info!(target: "operation", "{text}");
        let audited = self.parts.directory.change(request.by.clone(), Change::Audit(text)).await;
        if let Err(error) = audited {
            tracing::warn!(target: "warning", %error,
                "cannot write the cluster recovery to the audit log");
        }
        Ok(())
    }

    /// Runs one recovery step. `Ok` describes how the recovery ended, and `Err` describes what it
    /// is waiting for.
    async fn recovery_step(&self, request: &RecoveryRequest) -> Result<String, String> {
        self.poll_all_statuses().await;
        let statuses = self.node_statuses().await;
        let mut lost = self.lost_members(&request.lost).into_iter();
        if let Some(back) = lost.find(|node| self.is_alive(node.id, &statuses)) {
            // A node that was declared lost has returned with all its data, so the recovery ends
            // without discarding anything.
            return Ok(format!(
                "{} is responding again and will not be removed",
                describe_node(&back)
            ));
        }
        if let Some(unresponsive) = self.unresponsive_members(&request.lost, &statuses).first() {
            return Err(format!(
                "{} is not responding and may have newer data",
                describe_node(unresponsive)
            ));
        }
        let gone = self.lost_or_removed(&request.lost);
        if !self.parts.directory.has_quorum() {
            return Err(self.force_directory_membership(&gone, &statuses).await);
        }
        for node in self.lost_members(&request.lost) {
            let remove = Change::RemoveNode { id: node.id, force: true };
            let removed = self.parts.directory.change(request.by.clone(), remove).await;
            removed.map_err(|error| {
                format!("{} cannot be removed yet: {error}", describe_node(&node))
            })?;
        }
        let mut waits = Ok(format!(
            "the cluster has recovered and continues without {}",
            describe_nodes(&request.lost)
        ));
        for (store, state) in self.leaderless_stores(&statuses) {
            let id = store.id.0;
            waits = Err(format!("store {id} has no leader yet"));
            // The promotion waits until all replicas have reported their logs, because a replica
            // that is still being opened may be the most up to date.
            if !state.can_elect(&gone)
                && all_replicas_reported(&store, &statuses)
                && let Some(best) = state.best_replica(|node| missing_bodies(id, node, &statuses))
                && let Err(error) = self.promote(GroupId(id), best.node.0).await
            {
                waits = Err(format!("store {id} cannot be recovered yet: {error}"));
            }
        }
        waits
    }

    /// Makes this node the only voter of the directory and triggers a restart. Returns what the
    /// recovery waits for next.
    async fn force_directory_membership(
        &self,
        gone: &BTreeSet<u64>,
        statuses: &NodeStatuses,
    ) -> String {
        let state = GroupState::from_statuses(GroupId::DOMAIN, statuses);
        if state.leader.is_some() || state.can_elect(gone) {
            return "the configuration database has no leader yet".into();
        }
        if directory_has_quorum_anywhere(statuses) {
            return LEADER_ALIVE_MESSAGE.into();
        }
        if let Some(better) = self.more_up_to_date_node(&state) {
            return format!("{better} has configuration changes that this node lacks");
        }
        match self.node.force_members(GroupId::DOMAIN).await {
            Ok(_) => {
                self.restart.cancel();
                "this node is restarting".into()
            }
            Err(error) => format!("cannot recover the configuration database: {error}"),
        }
    }

    /// Returns whether this node or any other node can reach `node`. One broken link does not mean
    /// that a node is lost.
    fn is_alive(&self, node: u64, statuses: &NodeStatuses) -> bool {
        self.is_reachable(node) || is_reachable_by_any(node, statuses)
    }

    /// Returns another node whose directory log is more up to date than this node's.
    fn more_up_to_date_node(&self, state: &GroupState) -> Option<NodeId> {
        let here = state.member(self.parts.node).and_then(|member| member.lag);
        if here == Some(0) {
            return None;
        }
        state.members.iter().find(|member| member.lag == Some(0)).map(|member| member.node)
    }

    /// Returns the lost nodes together with the nodes that were removed earlier.
    fn lost_or_removed(&self, lost: &BTreeSet<u64>) -> BTreeSet<u64> {
        let removed = self.parts.directory.removed_nodes().into_iter().map(|node| node.id);
        removed.chain(lost.iter().copied()).collect()
    }

    /// Returns the members that do not respond and were not declared lost.
    fn unresponsive_members(&self, lost: &BTreeSet<u64>, statuses: &NodeStatuses) -> Vec<NodeInfo> {
        let mut nodes = self.parts.directory.nodes();
        nodes.retain(|n| n.is_member() && !lost.contains(&n.id) && !statuses.contains_key(&n.id));
        nodes
    }

    fn lost_members(&self, lost: &BTreeSet<u64>) -> Vec<NodeInfo> {
        let mut nodes = self.parts.directory.nodes();
        nodes.retain(|node| node.is_member() && lost.contains(&node.id));
        nodes
    }

    /// Returns the stores that have replicas but no leader.
    fn leaderless_stores(&self, statuses: &NodeStatuses) -> Vec<(StoreInfo, GroupState)> {
        let stores = self.parts.directory.stores().into_iter();
        let stores = stores.filter(|store| !store.replicas.is_empty());
        let state = stores.map(|store| {
            let state = GroupState::from_statuses(GroupId(store.id.0), statuses);
            (store, state)
        });
        state.filter(|(_, state)| state.leader.is_none()).collect()
    }

    /// Adds the steps of a recovery without the `lost` nodes to `plan`, with warnings about
    /// possible data loss.
    pub(super) async fn plan_recovery(
        &self,
        lost: &BTreeSet<u64>,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let statuses = self.node_statuses().await;
        for node in lost {
            let known = self.parts.directory.nodes().into_iter().find(|known| known.id == *node);
            let known = known.ok_or_else(|| ClusterError::NotFound(format!("node {node}")))?;
            if *node == self.parts.node {
                plan.refuses.push(
                    "this node is not lost: specify only the nodes that will not come back".into(),
                );
            } else if known.is_member() && self.is_alive(*node, &statuses) {
                plan.refuses.push(format!(
                    "{} is responding: shut it down first to declare it lost, or run `posthouse \
                     cluster leave` on it",
                    describe_node(&known)
                ));
            }
        }
        for unresponsive in self.unresponsive_members(lost, &statuses) {
            plan.refuses.push(format!(
                "{} is not responding and may have newer data than this node: start it, or \
                 declare it lost as well",
                describe_node(&unresponsive)
            ));
        }
        let gone = self.lost_or_removed(lost);
        self.plan_directory(&gone, &statuses, plan);
        for node in self.lost_members(lost) {
            plan.steps.push(format!(
                "{} is permanently removed: its old replicas can never be used again",
                describe_node(&node)
            ));
        }
        self.plan_stores(&gone, &statuses, plan);
        if plan.steps.is_empty() && plan.refuses.is_empty() {
            plan.refuses.push(
                "there is nothing to recover: no quorum is lost, and no lost node was specified"
                    .into(),
            );
        }
        Ok(())
    }

    fn plan_directory(
        &self,
        gone: &BTreeSet<u64>,
        statuses: &NodeStatuses,
        plan: &mut ClusterPlan,
    ) {
        let state = GroupState::from_statuses(GroupId::DOMAIN, statuses);
        if self.parts.directory.has_quorum() || state.leader.is_some() || state.can_elect(gone) {
            return;
        }
        if directory_has_quorum_anywhere(statuses) {
            plan.refuses.push(LEADER_ALIVE_MESSAGE.into());
            return;
        }
        if let Some(better) = self.more_up_to_date_node(&state) {
            plan.refuses.push(format!(
                "{better} has configuration changes that this node lacks: start the recovery on \
                 that node"
            ));
        }
        plan.steps.push(
            "this node becomes the only voter for the configuration database and restarts: \
             service resumes within seconds"
                .into(),
        );
        let here = state.member(self.parts.node);
        plan.warnings.push(format!(
            "users, groups, passwords and settings: this node has the changes {}. Later changes \
             are missing if {} had accepted any",
            describe_last_change(here),
            describe_nodes(&state.lost_voters(gone))
        ));
    }

    fn plan_stores(&self, gone: &BTreeSet<u64>, statuses: &NodeStatuses, plan: &mut ClusterPlan) {
        for store in self.parts.directory.stores() {
            let (id, mailboxes) = (store.id.0, self.parts.directory.mailbox_count(store.id));
            if !store.replicas.is_empty() && store.replicas.iter().all(|node| gone.contains(node)) {
                plan.warnings.push(format!(
                    "store {id} with {mailboxes} mailboxes is LOST: no other node has a replica. \
                     Its users get new, empty mailboxes, or any copy that a mailbox move left in \
                     another store"
                ));
            }
        }
        for (store, state) in self.leaderless_stores(statuses) {
            let (id, mailboxes) = (store.id.0, self.parts.directory.mailbox_count(store.id));
            let best = state.best_replica(|node| missing_bodies(id, node, statuses));
            let Some(best) = best.filter(|_| !state.can_elect(gone)) else { continue };
            plan.steps.push(format!("store {id} continues with the replica on {}", best.node));
            plan.warnings.push(format!(
                "store {id} with {mailboxes} mailboxes: {} has the messages and changes {}. \
                 Later mail is missing if {} had accepted any",
                best.node,
                describe_last_change(Some(best)),
                describe_nodes(&state.lost_voters(gone))
            ));
        }
    }
}

impl GroupState {
    /// Returns whether the remaining voters form a quorum and can elect a leader without
    /// intervention. A joint configuration needs a quorum of both the old and the new voters.
    fn can_elect(&self, lost: &BTreeSet<u64>) -> bool {
        let voters: BTreeSet<u64> = self.member_ids(true).into_iter().collect();
        let has_quorum = |set: &BTreeSet<u64>| set.difference(lost).count() > set.len() / 2;
        !self.lacks_committed && has_quorum(&voters) && self.joint_voters.iter().all(has_quorum)
    }

    /// Returns the voters among the lost nodes. They may have accepted entries that no other node
    /// has.
    fn lost_voters(&self, lost: &BTreeSet<u64>) -> BTreeSet<u64> {
        self.member_ids(true).into_iter().filter(|node| lost.contains(node)).collect()
    }

    /// Returns the member with the most up-to-date log. Among several, prefers the one with the
    /// fewest missing message bodies.
    fn best_replica(&self, missing: impl Fn(NodeId) -> u64) -> Option<&MemberState> {
        let up_to_date = self.members.iter().filter(|member| member.lag == Some(0));
        up_to_date.min_by_key(|member| (missing(member.node), !member.voter, member.node))
    }
}

fn missing_bodies(store: u64, node: NodeId, statuses: &NodeStatuses) -> u64 {
    replica_status(store, node.0, statuses).map_or(u64::MAX, |replica| replica.missing_bodies)
}

/// Returns whether any responding node can reach `node`.
fn is_reachable_by_any(node: u64, statuses: &NodeStatuses) -> bool {
    let mut peers = statuses.values().flat_map(|status| &status.peers);
    peers.any(|peer| peer.node.0 == node && peer.reachable)
}

/// Returns whether any responding node is still in contact with a directory leader. Forcing a new
/// membership would then cause a split brain.
fn directory_has_quorum_anywhere(statuses: &NodeStatuses) -> bool {
    let mut groups = statuses.values().flat_map(|status| &status.groups);
    groups.any(|group| group.id == GroupId::DOMAIN && group.quorum)
}

/// Returns whether every node that should have a replica of the store has reported the end of its
/// log.
fn all_replicas_reported(store: &StoreInfo, statuses: &NodeStatuses) -> bool {
    let has_reported = |node: &u64| {
        let ends = statuses.get(node).into_iter().flat_map(|status| &status.ends);
        ends.into_iter().any(|end| end.group.0 == store.id.0)
    };
    store.replicas.iter().all(has_reported)
}

fn describe_node(node: &NodeInfo) -> String {
    format!("node {} ({})", node.id, node.host)
}

fn describe_nodes(nodes: &BTreeSet<u64>) -> String {
    let ids: Vec<String> = nodes.iter().map(u64::to_string).collect();
    match ids.as_slice() {
        [] => "a lost node".into(),
        [one] => format!("node {one}"),
        [many @ .., last] => format!("nodes {} or {last}", many.join(", ")),
    }
}

/// Describes the time up to which a replica has all changes.
pub(super) fn describe_last_change(member: Option<&MemberState>) -> String {
    match member.and_then(|member| member.last_change) {
        Some(at) => format!("until {}", format_utc(at.0)),
        None => "until an unknown time".into(),
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::{GroupStatus, network::PeerState};

    use super::{super::status::NodeStatus, *};

    #[test]
    fn reachability_and_quorum_consider_all_node_statuses() {
        let statuses = |reachable, quorum| {
            let peer = PeerState { node: NodeId(1), reachable, ..PeerState::default() };
            let group = GroupStatus { id: GroupId::DOMAIN, quorum, ..GroupStatus::default() };
            let status =
                NodeStatus { peers: vec![peer], groups: vec![group], ..NodeStatus::default() };
            NodeStatuses::from([(3, status), (4, NodeStatus::default())])
        };
        assert!(
            is_reachable_by_any(1, &statuses(true, false))
                && !is_reachable_by_any(2, &statuses(true, false))
        );
        assert!(!is_reachable_by_any(1, &statuses(false, false)));
        assert!(
            directory_has_quorum_anywhere(&statuses(false, true))
                && !directory_has_quorum_anywhere(&statuses(true, false))
        );
    }

    #[test]
    fn joint_configuration_needs_a_quorum_of_both_sets() {
        let members = (1..=4).map(|node| MemberState {
            node: NodeId(node),
            voter: true,
            responsive: true,
            lag: Some(0),
            last_change: None,
        });
        let joint_voters = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([4])];
        let state =
            GroupState { members: members.collect(), joint_voters, ..GroupState::default() };
        // In the second case, three of four voters remain, but no leader can be elected.
        for (lost, can) in [(vec![3], true), (vec![4], false), (vec![2, 3], false)] {
            assert_eq!(state.can_elect(&lost.iter().copied().collect()), can, "without {lost:?}");
        }
    }

    #[test]
    fn best_replica_is_promoted_only_after_quorum_loss() {
        // The columns are: voters, learners, lost nodes, up-to-date nodes with their number of
        // missing bodies, and the expected choice.
        for (voters, learners, lost, all, best) in [
            (&[1][..], &[2][..], &[1][..], &[(2, 0)][..], Some(2)),
            (&[1, 2, 3], &[], &[1], &[(2, 0), (3, 0)], None),
            (&[1, 2, 3], &[], &[1, 2], &[(3, 0)], Some(3)),
            (&[1, 2, 3, 4, 5], &[], &[1, 2, 3], &[(4, 7), (5, 0)], Some(5)),
            (&[1, 2, 3, 4, 5], &[], &[1, 2, 3], &[(4, 7)], Some(4)),
            (&[1], &[2, 3], &[1], &[], None),
        ] {
            let member = |node: &u64, voter| MemberState {
                node: NodeId(*node),
                voter,
                responsive: !lost.contains(node),
                lag: match all.iter().any(|(id, _)| id == node) {
                    true => Some(0),
                    false => (!lost.contains(node)).then_some(9),
                },
                last_change: None,
            };
            let members = voters.iter().map(|id| member(id, true));
            let members = members.chain(learners.iter().map(|id| member(id, false))).collect();
            let (state, lost) = (
                GroupState { members, ..GroupState::default() },
                BTreeSet::from_iter(lost.to_vec()),
            );
            let missing =
                |node: NodeId| all.iter().find(|(id, _)| *id == node.0).map_or(0, |(_, n)| *n);
            let found = state.best_replica(missing).filter(|_| !state.can_elect(&lost));
            assert_eq!(found.map(|member| member.node.0), best, "{voters:?} without {lost:?}");
        }
    }
}
