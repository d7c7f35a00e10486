//! Recovers from the permanent loss of nodes that cost the directory or some stores their quorum.
//! This node carries out a single request to completion. The request is persisted, because
//! recovering the directory requires a restart.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use posthouse_cluster::{GroupId, NodeId};
use posthouse_datadir::write_file;
use posthouse_directory::{Actor, Change, NodeInfo, StoreInfo};
use posthouse_http::{ClusterError, ClusterPlan};
use serde::{Deserialize, Serialize};

use super::{
    Cluster, on_disk,
    seen::{MemberSeen, Said, Seen, replica_of},
};
use crate::cli::utc;

/// The file that holds the request until it is completed.
const FILE: &str = "recovery.json";
/// The interval between attempts at the next step.
const INTERVAL: Duration = Duration::from_millis(500);
/// The reason for refusing to force a new membership on the directory.
const OTHERS_GO_ON: &str = "another node still hears a leader of the directory: mend the lines between this node and the others instead";

/// An administrator's request to recover the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Recovery {
    /// The nodes that are permanently lost.
    lost: BTreeSet<u64>,
    /// The administrator who made the request.
    by: Actor,
}

/// The state of a recovery.
#[derive(Debug, Default)]
pub(super) enum State {
    /// No recovery is requested.
    #[default]
    Idle,
    /// A recovery is in progress. The string describes what it is waiting for.
    Busy(Recovery, String),
}

/// Runs until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let clock = cluster.parts.env.clock.clone();
    loop {
        clock.sleep(INTERVAL).await;
        let Some((order, before)) = cluster.ordered() else { continue };
        let outcome = match cluster.go_on_without(&order).await {
            Ok(end) => cluster.end_recovery(&order, end).await,
            Err(waits) => Err(waits),
        };
        match outcome {
            Ok(()) => *cluster.recovery.lock() = State::Idle,
            Err(waits) => {
                if waits != before {
                    tracing::info!(target: "operation", waits, "going on without lost nodes");
                }
                *cluster.recovery.lock() = State::Busy(order, waits);
            }
        }
    }
}

impl Cluster {
    /// Returns the pending request and what it last waited for. Returns `None` once this node is
    /// about to restart.
    fn ordered(&self) -> Option<(Recovery, String)> {
        match &*self.recovery.lock() {
            State::Busy(order, waits) if !self.anew.is_cancelled() => {
                Some((order.clone(), waits.clone()))
            }
            _ => None,
        }
    }

    fn recovery_file(&self) -> PathBuf {
        self.layout.links().join(FILE)
    }

    /// Resumes a recovery that was requested before the last restart. This reads from disk and must
    /// run before the node serves requests.
    pub(super) fn recall_recovery(&self) {
        let read = || -> anyhow::Result<State> {
            match std::fs::read(self.recovery_file()) {
                Ok(bytes) => Ok(State::Busy(serde_json::from_slice(&bytes)?, String::new())),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(State::Idle),
                Err(error) => Err(error.into()),
            }
        };
        match read() {
            Ok(found) => *self.recovery.lock() = found,
            Err(error) => {
                tracing::error!(target: "error", "the order to go on without lost nodes cannot be read: give it again ({error:#})");
            }
        }
    }

    /// Describes what the recovery is waiting for. Returns an empty string if no recovery is in
    /// progress.
    pub(super) fn recovers(&self) -> String {
        match &*self.recovery.lock() {
            State::Idle => String::new(),
            State::Busy(_, waits) if waits.is_empty() => "it has begun".into(),
            State::Busy(_, waits) => waits.clone(),
        }
    }

    /// Persists the request and starts the recovery that [`Self::plan_recovery`] described.
    pub(super) async fn begin_recovery(
        &self,
        by: Actor,
        lost: BTreeSet<u64>,
    ) -> Result<(), ClusterError> {
        let order = Recovery { lost, by };
        let (file, noted) = (self.recovery_file(), order.clone());
        let write = move || write_file(&file, &serde_json::to_vec(&noted)?, true);
        on_disk(write).await.map_err(|error| {
            ClusterError::Unavailable(format!("the order was not noted: {error:#}"))
        })?;
        *self.recovery.lock() = State::Busy(order, String::new());
        Ok(())
    }

    async fn end_recovery(&self, order: &Recovery, text: String) -> Result<(), String> {
        let file = self.recovery_file();
        let forgotten = on_disk(move || Ok(std::fs::remove_file(&file)?)).await;
        forgotten.map_err(|error| format!("its end could not be noted: {error:#}"))?;
        tracing::info!(target: "operation", "{text}");
        let told = self.parts.directory.change(order.by.clone(), Change::Audit(text)).await;
        if let Err(error) = told {
            tracing::warn!(target: "warning", %error, "not in the audit log");
        }
        Ok(())
    }

    /// Runs one recovery step. `Ok` describes how the recovery ended, and `Err` describes what it
    /// is waiting for.
    async fn go_on_without(&self, order: &Recovery) -> Result<String, String> {
        self.ask_all().await;
        let said = self.said().await;
        let mut lost = self.lost_members(&order.lost).into_iter();
        if let Some(back) = lost.find(|node| self.lives(node.id, &said)) {
            // The node has returned with all its data, so nothing may be discarded.
            return Ok(format!("{} answers again and is not given up", name(&back)));
        }
        if let Some(silent) = self.silent(&order.lost, &said).first() {
            return Err(format!("{} does not answer, and may have more", name(silent)));
        }
        let gone = self.gone(&order.lost);
        if !self.parts.directory.has_quorum() {
            return Err(self.direct_alone(&gone, &said).await);
        }
        for node in self.lost_members(&order.lost) {
            let remove = Change::RemoveNode { id: node.id, force: true };
            let removed = self.parts.directory.change(order.by.clone(), remove).await;
            removed.map_err(|error| format!("{} cannot be removed yet: {error}", name(&node)))?;
        }
        let mut waits =
            Ok(format!("everything that is left goes on without {}", numbers(&order.lost)));
        for (store, seen) in self.stuck_stores(&said) {
            let id = store.id.0;
            waits = Err(format!("store {id} has no leader yet"));
            // While a replica is still being opened, the most up-to-date replica cannot be
            // determined.
            if !seen.can_elect(&gone)
                && all_tell(&store, &said)
                && let Some(best) = seen.best(|node| missing_bodies(id, node, &said))
                && let Err(error) = self.promote(GroupId(id), best.node.0).await
            {
                waits = Err(format!("store {id} does not go on yet: {error}"));
            }
        }
        waits
    }

    /// Makes this node the only voter of the directory and triggers a restart. Returns what the
    /// recovery waits for next.
    async fn direct_alone(&self, gone: &BTreeSet<u64>, said: &Said) -> String {
        let seen = Seen::of(GroupId::DOMAIN, said);
        if seen.leader.is_some() || seen.can_elect(gone) {
            return "the directory has no leader yet".into();
        }
        if others_go_on(said) {
            return OTHERS_GO_ON.into();
        }
        if let Some(better) = self.ahead(&seen) {
            return format!("{better} has changes of the directory that this node has not");
        }
        match self.node.force_members(GroupId::DOMAIN).await {
            Ok(_) => {
                self.anew.cancel();
                "this node starts anew".into()
            }
            Err(error) => format!("the directory does not go on: {error}"),
        }
    }

    /// Returns whether this node or any other node can reach `node`. One broken link does not mean
    /// that a node is lost.
    fn lives(&self, node: u64, said: &Said) -> bool {
        self.is_reachable(node) || is_heard(node, said)
    }

    /// Returns another node whose directory log is more up to date than this node's.
    fn ahead(&self, seen: &Seen) -> Option<NodeId> {
        let here = seen.member(self.parts.node).and_then(|member| member.lag);
        if here == Some(0) {
            return None;
        }
        seen.members.iter().find(|member| member.lag == Some(0)).map(|member| member.node)
    }

    /// Returns the lost nodes together with the nodes that were removed earlier.
    fn gone(&self, lost: &BTreeSet<u64>) -> BTreeSet<u64> {
        let removed = self.parts.directory.removed_nodes().into_iter().map(|node| node.id);
        removed.chain(lost.iter().copied()).collect()
    }

    /// Returns the members that do not respond and were not declared lost.
    fn silent(&self, lost: &BTreeSet<u64>, said: &Said) -> Vec<NodeInfo> {
        let mut nodes = self.parts.directory.nodes();
        nodes.retain(|n| n.is_member() && !lost.contains(&n.id) && !said.contains_key(&n.id));
        nodes
    }

    fn lost_members(&self, lost: &BTreeSet<u64>) -> Vec<NodeInfo> {
        let mut nodes = self.parts.directory.nodes();
        nodes.retain(|node| node.is_member() && lost.contains(&node.id));
        nodes
    }

    /// Returns the stores that have replicas but no leader.
    fn stuck_stores(&self, said: &Said) -> Vec<(StoreInfo, Seen)> {
        let stores = self.parts.directory.stores().into_iter();
        let stores = stores.filter(|store| !store.replicas.is_empty());
        let seen = stores.map(|store| {
            let seen = Seen::of(GroupId(store.id.0), said);
            (store, seen)
        });
        seen.filter(|(_, seen)| seen.leader.is_none()).collect()
    }

    /// Adds the steps of a recovery without the `lost` nodes to `plan`, with warnings about
    /// possible data loss.
    pub(super) async fn plan_recovery(
        &self,
        lost: &BTreeSet<u64>,
        plan: &mut ClusterPlan,
    ) -> Result<(), ClusterError> {
        let said = self.said().await;
        for node in lost {
            let known = self.parts.directory.nodes().into_iter().find(|known| known.id == *node);
            let known = known.ok_or_else(|| ClusterError::NotFound(format!("node {node}")))?;
            if *node == self.parts.node {
                plan.refuses
                    .push("this node is not lost: name those that will not come back".into());
            } else if known.is_member() && self.lives(*node, &said) {
                plan.refuses.push(format!(
                    "{} answers: turn it off first if it is to be given up, or let it leave (`posthouse cluster leave` on it)",
                    name(&known)
                ));
            }
        }
        for silent in self.silent(lost, &said) {
            plan.refuses.push(format!(
                "{} does not answer and may have more than this node: start it, or name it as lost, too",
                name(&silent)
            ));
        }
        let gone = self.gone(lost);
        self.plan_directory(&gone, &said, plan);
        for node in self.lost_members(lost) {
            plan.steps.push(format!(
                "{} is removed for good: its old copies can never come back",
                name(&node)
            ));
        }
        self.plan_stores(&gone, &said, plan);
        if plan.steps.is_empty() && plan.refuses.is_empty() {
            plan.refuses.push("nothing stands still, and no lost node is named".into());
        }
        Ok(())
    }

    fn plan_directory(&self, gone: &BTreeSet<u64>, said: &Said, plan: &mut ClusterPlan) {
        let seen = Seen::of(GroupId::DOMAIN, said);
        if self.parts.directory.has_quorum() || seen.leader.is_some() || seen.can_elect(gone) {
            return;
        }
        if others_go_on(said) {
            plan.refuses.push(OTHERS_GO_ON.into());
            return;
        }
        if let Some(better) = self.ahead(&seen) {
            plan.refuses.push(format!(
                "{better} has changes of the directory that this node has not: give the order there"
            ));
        }
        plan.steps.push(
            "this node goes on alone with the directory, and starts anew for that: it serves again within seconds".into(),
        );
        let here = seen.member(self.parts.node);
        plan.warnings.push(format!(
            "users, groups, passwords and settings: this node has what was changed {}. Later changes are missing if {} had accepted any",
            until(here), numbers(&seen.lost_voters(gone))
        ));
    }

    fn plan_stores(&self, gone: &BTreeSet<u64>, said: &Said, plan: &mut ClusterPlan) {
        for store in self.parts.directory.stores() {
            let (id, mailboxes) = (store.id.0, self.parts.directory.mailboxes(store.id));
            if !store.replicas.is_empty() && store.replicas.iter().all(|node| gone.contains(node)) {
                plan.warnings.push(format!(
                    "store {id} with {mailboxes} mailboxes is LOST: no other node has a copy. Its users get new, empty mailboxes, or what \
                     a move has left elsewhere"
                ));
            }
        }
        for (store, seen) in self.stuck_stores(said) {
            let (id, mailboxes) = (store.id.0, self.parts.directory.mailboxes(store.id));
            let best = seen.best(|node| missing_bodies(id, node, said));
            let Some(best) = best.filter(|_| !seen.can_elect(gone)) else { continue };
            plan.steps.push(format!("store {id} goes on with the copy on {}", best.node));
            plan.warnings.push(format!(
                "store {id} with {mailboxes} mailboxes: {} has what came and was changed {}. Later mail is missing if {} had accepted any",
                best.node,
                until(Some(best)),
                numbers(&seen.lost_voters(gone))
            ));
        }
    }
}

impl Seen {
    /// Returns whether the remaining voters form a quorum and can elect a leader without
    /// intervention. A joint configuration needs a quorum of both the old and the new voters.
    fn can_elect(&self, lost: &BTreeSet<u64>) -> bool {
        let voters: BTreeSet<u64> = self.numbers(true).into_iter().collect();
        let most_left = |set: &BTreeSet<u64>| set.difference(lost).count() > set.len() / 2;
        most_left(&voters) && self.changing.iter().all(most_left)
    }

    /// Returns the voters among the lost nodes. They may have accepted entries that no other node
    /// has.
    fn lost_voters(&self, lost: &BTreeSet<u64>) -> BTreeSet<u64> {
        self.numbers(true).into_iter().filter(|node| lost.contains(node)).collect()
    }

    /// Returns the member with the most up-to-date log. Among several, prefers the one with the
    /// fewest missing message bodies.
    fn best(&self, missing: impl Fn(NodeId) -> u64) -> Option<&MemberSeen> {
        let most = self.members.iter().filter(|member| member.lag == Some(0));
        most.min_by_key(|member| (missing(member.node), !member.voter, member.node))
    }
}

fn missing_bodies(store: u64, node: NodeId, said: &Said) -> u64 {
    replica_of(store, node.0, said).map_or(u64::MAX, |replica| replica.missing_bodies)
}

/// Returns whether any responding node can reach `node`.
fn is_heard(node: u64, said: &Said) -> bool {
    let mut peers = said.values().flat_map(|status| &status.peers);
    peers.any(|peer| peer.node.0 == node && peer.reachable)
}

/// Returns whether any responding node is still in contact with a directory leader. Forcing a new
/// membership would then cause a split brain.
fn others_go_on(said: &Said) -> bool {
    let mut groups = said.values().flat_map(|status| &status.groups);
    groups.any(|group| group.id == GroupId::DOMAIN && group.quorum)
}

/// Returns whether every node that should have a replica of the store has reported the end of its
/// log.
fn all_tell(store: &StoreInfo, said: &Said) -> bool {
    let tells = |node: &u64| {
        let ends = said.get(node).into_iter().flat_map(|status| &status.ends);
        ends.into_iter().any(|end| end.group.0 == store.id.0)
    };
    store.replicas.iter().all(tells)
}

fn name(node: &NodeInfo) -> String {
    format!("node {} ({})", node.id, node.host)
}

fn numbers(nodes: &BTreeSet<u64>) -> String {
    let numbers: Vec<String> = nodes.iter().map(u64::to_string).collect();
    match numbers.as_slice() {
        [] => "a lost node".into(),
        [one] => format!("node {one}"),
        [many @ .., last] => format!("nodes {} or {last}", many.join(", ")),
    }
}

/// Describes the time up to which a replica has all changes.
pub(super) fn until(member: Option<&MemberSeen>) -> String {
    match member.and_then(|member| member.last_change) {
        Some(at) => format!("until {}", utc(at.0)),
        None => "until a time that is not known any more".into(),
    }
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::{GroupStatus, network::PeerState};

    use super::{super::status::NodeStatus, *};

    #[test]
    fn whom_another_node_hears_is_not_lost_and_a_directory_that_goes_on_elsewhere_is_not_doubled() {
        let said = |reachable, quorum| {
            let peer = PeerState { node: NodeId(1), reachable, ..PeerState::default() };
            let group = GroupStatus { id: GroupId::DOMAIN, quorum, ..GroupStatus::default() };
            let status =
                NodeStatus { peers: vec![peer], groups: vec![group], ..NodeStatus::default() };
            Said::from([(3, status), (4, NodeStatus::default())])
        };
        assert!(is_heard(1, &said(true, false)) && !is_heard(2, &said(true, false)));
        assert!(!is_heard(1, &said(false, false)));
        assert!(others_go_on(&said(false, true)) && !others_go_on(&said(true, false)));
    }

    #[test]
    fn while_voters_change_both_sets_need_a_majority() {
        let members = (1..=4).map(|node| MemberSeen {
            node: NodeId(node),
            voter: true,
            answers: true,
            lag: Some(0),
            last_change: None,
        });
        let changing = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([4])];
        let seen = Seen { members: members.collect(), changing, ..Seen::default() };
        // In the second case, three of four voters remain, but no leader can be elected.
        for (lost, can) in [(vec![3], true), (vec![4], false), (vec![2, 3], false)] {
            assert_eq!(seen.can_elect(&lost.iter().copied().collect()), can, "without {lost:?}");
        }
    }

    #[test]
    fn only_a_group_whose_majority_is_lost_is_forced_and_the_best_copy_goes_on() {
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
            let member = |node: &u64, voter| MemberSeen {
                node: NodeId(*node),
                voter,
                answers: !lost.contains(node),
                lag: match all.iter().any(|(id, _)| id == node) {
                    true => Some(0),
                    false => (!lost.contains(node)).then_some(9),
                },
                last_change: None,
            };
            let members = voters.iter().map(|id| member(id, true));
            let members = members.chain(learners.iter().map(|id| member(id, false))).collect();
            let (seen, lost) =
                (Seen { members, ..Seen::default() }, BTreeSet::from_iter(lost.to_vec()));
            let missing =
                |node: NodeId| all.iter().find(|(id, _)| *id == node.0).map_or(0, |(_, n)| *n);
            let found = seen.best(missing).filter(|_| !seen.can_elect(&lost));
            assert_eq!(found.map(|member| member.node.0), best, "{voters:?} without {lost:?}");
        }
    }
}
