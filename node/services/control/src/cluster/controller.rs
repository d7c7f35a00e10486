//! The cluster controller, which runs on the leader of the domain group. It decides the desired
//! placement, writes it to the directory and manages the membership of the domain group.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::{
    Group, GroupId, NodeId,
    network::Network,
    placement::{
        self, ClusterView, GroupView, MemberStep, NodeView, PlacementChange, PlacementRules,
        PlannedAction, StoreView,
    },
};
use posthouse_directory::{
    Actor, Branch, Change, Directory, MembershipState, NodeInfo, StoreId, StoreInfo, key,
};
use posthouse_jobs::{fail_run, finish_run};

use super::{
    Cluster,
    group_state::{GroupState, replica_status},
    status::NodeStatuses,
};

const RECONCILE_INTERVAL: Duration = Duration::from_secs(1);
/// A member that lags by at most this many log entries counts as up to date, because the remaining
/// entries are in flight.
const MAX_READY_LAG: u64 = 1_000;

/// Runs the cluster controller until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let clock = cluster.parts.env.clock.clone();
    loop {
        clock.sleep(RECONCILE_INTERVAL).await;
        if cluster.is_removed() {
            cluster.stop.cancel();
            return;
        }
        cluster.try_to_leave().await;
        if let Err(error) = cluster.publish_ca().await {
            tracing::debug!(target: "debug",
                "the cluster CA is not in the configuration database yet: {error:#}");
        }
        if cluster.is_controller() {
            cluster.run_controller().await;
        } else {
            cluster.planned.lock().clear();
        }
        finish_run();
    }
}

impl Cluster {
    async fn run_controller(&self) {
        let directory = &self.parts.directory;
        if let Some(level) = directory.pending_level() {
            self.propose_change("all members support the feature level", Change::SetLevel(level))
                .await;
        }
        self.finish_rotation_if_ready().await;
        let view = self.placement_view().await;
        let plan = placement::plan(&view);
        let describe = |action: &PlannedAction| (action.to_string(), action.reason.clone());
        *self.planned.lock() = plan.iter().map(describe).collect();
        for action in plan {
            self.apply_action(action).await;
        }
    }

    async fn apply_action(&self, action: PlannedAction) {
        match action.change {
            PlacementChange::Domain(step) => {
                let group = self.node.group(GroupId::DOMAIN);
                if let Some(group) = group {
                    apply_member_step(&group, step, &action.reason).await;
                }
            }
            PlacementChange::Store { store, home, replicas } => {
                let stores = self.parts.directory.stores();
                let Some(mut info) = stores.into_iter().find(|info| info.id.0 == store.0) else {
                    return;
                };
                info.home = home.0;
                info.replicas = replicas.iter().map(|node| node.0).collect();
                self.propose_change(&action.reason, Change::PutStore(info)).await;
            }
            PlacementChange::RemoveStore(store) => {
                self.propose_change(&action.reason, Change::RemoveStore(StoreId(store.0))).await;
            }
        }
    }

    async fn propose_change(&self, why: &str, change: Change) {
        let actor = Actor::System(format!("cluster: {why}"));
        if let Err(error) = self.parts.directory.change(actor, change).await {
            tracing::warn!(target: "warning", %error, why,
                "cannot apply an automatic cluster change");
            fail_run(error);
        }
    }

    /// Removes the old CA when no member needs it any more.
    async fn finish_rotation_if_ready(&self) {
        let Ok(cas) = self.cluster_cas() else { return };
        if !cas.is_rotating() || !self.nodes_awaiting_certificate(&cas).is_empty() {
            return;
        }
        let actor = Actor::System("all members have new certificates".into());
        if let Err(error) = self.finish_rotation(actor).await {
            tracing::warn!(target: "warning", "the old cluster CA is still trusted: {error:#}");
        }
    }

    /// Returns this node's view of the cluster, as input for placement decisions.
    pub(super) async fn placement_view(&self) -> ClusterView {
        let statuses = self.node_statuses().await;
        self.placement_view_from(&statuses)
    }

    /// Builds the placement view from the given node statuses.
    pub(super) fn placement_view_from(&self, statuses: &NodeStatuses) -> ClusterView {
        let directory = &self.parts.directory;
        let nodes = directory.nodes().into_iter().filter(NodeInfo::is_member);
        let stores = directory.stores().into_iter();
        let branches = directory.get_all::<Branch>().into_iter();
        ClusterView {
            nodes: nodes.map(|node| self.placement_node(&node, statuses)).collect(),
            domain: group_view(GroupId::DOMAIN, statuses),
            stores: stores.map(|info| placement_store(info, directory, statuses)).collect(),
            branches: branches.map(|(site, branch)| (site, branch.independent)).collect(),
            rules: self.placement_rules(),
        }
    }

    fn placement_rules(&self) -> PlacementRules {
        let seconds = self.parts.directory.integer(key::CLUSTER_REPLACE_AFTER);
        PlacementRules { replace_after: Duration::from_secs(seconds), ..PlacementRules::default() }
    }

    fn placement_node(&self, node: &NodeInfo, statuses: &NodeStatuses) -> NodeView {
        let now = self.parts.env.clock.monotonic();
        let peer = self.links.peers().into_iter().find(|peer| peer.node.0 == node.id);
        let me = node.id == self.parts.node;
        NodeView {
            id: NodeId(node.id),
            site: node.site.clone(),
            draining: node.state == MembershipState::Draining,
            stopping: statuses.get(&node.id).is_some_and(|status| status.stopping),
            reachable: me || peer.as_ref().is_some_and(|peer| peer.reachable),
            since: peer.map_or(now, |peer| now.saturating_sub(peer.since)),
            disk_free: statuses.get(&node.id).map(|status| status.disk_free),
        }
    }
}

fn placement_store(info: StoreInfo, directory: &Directory, statuses: &NodeStatuses) -> StoreView {
    let id = GroupId(info.id.0);
    let replicas = statuses.values().flat_map(|status| &status.replicas);
    let known = replicas.filter(|replica| replica.store == id);
    let known = known.max_by_key(|replica| replica.mailboxes);
    let group = group_view(id, statuses);
    let (group, leaderless) = match group.leader {
        Some(_) => (Some(group), GroupView::default()),
        None => (None, group),
    };
    StoreView {
        id,
        site: directory.store_site(info.id).unwrap_or_default(),
        home: NodeId(info.home),
        replicas: info.replicas.into_iter().map(NodeId).collect(),
        wanted: info.wanted,
        retired: info.retired,
        // The directory's count is a lower bound, so a store that does not respond is not mistaken
        // for an empty one.
        mailboxes: known
            .map_or(0, |replica| replica.mailboxes)
            .max(directory.mailbox_count(info.id)),
        spooled: known.map(|replica| replica.spooled),
        bytes: known.map_or(0, |replica| replica.bytes),
        group,
        leaderless,
    }
}

/// Returns the membership of a group, including which members are ready. A ready member has an
/// up-to-date log and, in a store, all message bodies. Without a leader, only the most advanced log
/// among the responding nodes counts as up to date.
fn group_view(id: GroupId, statuses: &NodeStatuses) -> GroupView {
    let state = GroupState::from_statuses(id, statuses);
    let voters = |wanted: bool| state.member_ids(wanted).into_iter().map(NodeId).collect();
    let ready = state.members.iter().filter(|member| {
        let current = match state.leader {
            Some(_) if statuses.get(&member.node.0).is_some_and(|own| own.is_impaired(id)) => false,
            Some(_) => member.responsive && member.lag.is_some_and(|lag| lag <= MAX_READY_LAG),
            None => member.lag == Some(0),
        };
        current && (id == GroupId::DOMAIN || is_complete(id, member.node, statuses))
    });
    GroupView {
        voters: voters(true),
        learners: voters(false),
        leader: state.leader,
        ready: ready.map(|member| member.node).collect(),
    }
}

fn is_complete(store: GroupId, node: NodeId, statuses: &NodeStatuses) -> bool {
    replica_status(store.0, node.0, statuses).is_some_and(|replica| replica.complete)
}

/// Applies one membership change to a group.
pub(super) async fn apply_member_step(group: &Group, step: MemberStep, why: &str) {
    let text = step.to_string();
    let done = match step {
        MemberStep::AddLearner(node) => group.add_learner(node).await,
        MemberStep::SetVoters(voters) => group.set_voters(voters).await,
        MemberStep::Remove(node) => group.remove_member(node).await,
        MemberStep::Transfer(node) => group.transfer_leadership(node).await,
    };
    let name = group.status().name;
    match done {
        Ok(()) => tracing::info!(target: "operation", group = name, why, "{text}"),
        Err(error) => {
            tracing::warn!(target: "warning", group = name, why, %error,
                "membership change deferred: {text}");
        }
    }
}
