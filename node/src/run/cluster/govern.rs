//! The cluster controller, which runs on the leader of the domain group. It decides the desired
//! placement, writes it to the directory and manages the membership of the domain group.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::{
    Group, GroupId, NodeId,
    network::Network,
    placement::{self, Action, GroupView, MemberStep, NodeView, Order, Rules, StoreView, View},
};
use posthouse_directory::{Actor, Change, Directory, NodeInfo, NodeState, StoreId, StoreInfo, key};

use super::{
    Cluster,
    seen::{Said, Seen, replica_of},
};

const INTERVAL: Duration = Duration::from_secs(1);
/// A member that lags by at most this many log entries counts as up to date, because the remaining
/// entries are in flight.
const READY_LAG: u64 = 1_000;

/// Runs until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let clock = cluster.parts.env.clock.clone();
    loop {
        clock.sleep(INTERVAL).await;
        if cluster.is_out() {
            cluster.stop.cancel();
            return;
        }
        cluster.try_to_leave().await;
        if let Err(error) = cluster.publish_authority().await {
            tracing::debug!(target: "debug", "the authority is not in the directory yet: {error:#}");
        }
        if cluster.governs() {
            cluster.govern().await;
        } else {
            cluster.planned.lock().clear();
        }
    }
}

impl Cluster {
    async fn govern(&self) {
        let directory = &self.parts.directory;
        if let Some(level) = directory.level_to_agree_on() {
            self.decide("all members know it", Change::SetLevel(level)).await;
        }
        self.end_rotation().await;
        let view = self.world().await;
        let plan = placement::plan(&view);
        let shown = |action: &Action| (action.to_string(), action.why.clone());
        *self.planned.lock() = plan.iter().map(shown).collect();
        for action in plan {
            self.act(action).await;
        }
    }

    async fn act(&self, action: Action) {
        match action.order {
            Order::Domain(step) => {
                let group = self.node.group(GroupId::DOMAIN);
                if let Some(group) = group {
                    take(&group, step, &action.why).await;
                }
            }
            Order::Store { store, home, replicas } => {
                let stores = self.parts.directory.stores();
                let Some(mut info) = stores.into_iter().find(|info| info.id.0 == store.0) else {
                    return;
                };
                info.home = home.0;
                info.replicas = replicas.iter().map(|node| node.0).collect();
                self.decide(&action.why, Change::PutStore(info)).await;
            }
            Order::RemoveStore(store) => {
                self.decide(&action.why, Change::RemoveStore(StoreId(store.0))).await;
            }
        }
    }

    async fn decide(&self, why: &str, change: Change) {
        let actor = Actor::System(format!("cluster: {why}"));
        if let Err(error) = self.parts.directory.change(actor, change).await {
            tracing::warn!(target: "warning", %error, why, "the cluster cannot be kept in order");
        }
    }

    /// Removes the old CA when no member needs it any more.
    async fn end_rotation(&self) {
        let Ok(authorities) = self.authorities() else { return };
        if !authorities.is_rotating() || !self.late_nodes(&authorities).is_empty() {
            return;
        }
        let actor = Actor::System("all members have new certificates".into());
        if let Err(error) = self.finish_rotation(actor).await {
            tracing::warn!(target: "warning", "the old authority is still trusted: {error:#}");
        }
    }

    /// Returns this node's view of the cluster, as input for placement decisions.
    pub(super) async fn world(&self) -> View {
        let said = self.said().await;
        self.world_of(&said)
    }

    /// Builds the placement view from the given node statuses.
    pub(super) fn world_of(&self, said: &Said) -> View {
        let directory = &self.parts.directory;
        let nodes = directory.nodes().into_iter().filter(NodeInfo::is_member);
        let stores = directory.stores().into_iter();
        View {
            nodes: nodes.map(|node| self.node_of(&node, said)).collect(),
            domain: group_view(GroupId::DOMAIN, said),
            stores: stores.map(|info| store_of(info, directory, said)).collect(),
            rules: self.rules(),
        }
    }

    fn rules(&self) -> Rules {
        let seconds = self.parts.directory.integer(key::CLUSTER_REPLACE_AFTER);
        Rules { replace_after: Duration::from_secs(seconds), ..Rules::default() }
    }

    fn node_of(&self, node: &NodeInfo, said: &Said) -> NodeView {
        let now = self.parts.env.clock.monotonic();
        let peer = self.links.peers().into_iter().find(|peer| peer.node.0 == node.id);
        let me = node.id == self.parts.node;
        NodeView {
            id: NodeId(node.id),
            site: node.site.clone(),
            draining: node.state == NodeState::Draining,
            answers: me || peer.as_ref().is_some_and(|peer| peer.reachable),
            since: peer.map_or(now, |peer| now.saturating_sub(peer.since)),
            disk_free: said.get(&node.id).map(|status| status.disk_free),
        }
    }
}

fn store_of(info: StoreInfo, directory: &Directory, said: &Said) -> StoreView {
    let id = GroupId(info.id.0);
    let replicas = said.values().flat_map(|status| &status.replicas);
    let known = replicas.filter(|replica| replica.store == id);
    let known = known.max_by_key(|replica| replica.mailboxes);
    let group = group_view(id, said);
    let (group, stuck) = match group.leader {
        Some(_) => (Some(group), GroupView::default()),
        None => (None, group),
    };
    StoreView {
        id,
        home: NodeId(info.home),
        replicas: info.replicas.into_iter().map(NodeId).collect(),
        wanted: info.wanted,
        retired: info.retired,
        // The directory knows the number of mailboxes even if the store does not respond.
        mailboxes: known.map_or(0, |replica| replica.mailboxes).max(directory.mailboxes(info.id)),
        spooled: known.map(|replica| replica.spooled),
        bytes: known.map_or(0, |replica| replica.bytes),
        group,
        stuck,
    }
}

/// Returns the membership of a group. Without a leader, only the members with the most up-to-date
/// log among the responding nodes are ready.
fn group_view(id: GroupId, said: &Said) -> GroupView {
    let seen = Seen::of(id, said);
    let voters = |wanted: bool| seen.numbers(wanted).into_iter().map(NodeId).collect();
    let ready = seen.members.iter().filter(|member| {
        let current = match seen.leader {
            Some(_) => member.answers && member.lag.is_some_and(|lag| lag <= READY_LAG),
            None => member.lag == Some(0),
        };
        current && (id == GroupId::DOMAIN || is_complete(id, member.node, said))
    });
    GroupView {
        voters: voters(true),
        learners: voters(false),
        leader: seen.leader,
        ready: ready.map(|member| member.node).collect(),
    }
}

fn is_complete(store: GroupId, node: NodeId, said: &Said) -> bool {
    replica_of(store.0, node.0, said).is_some_and(|replica| replica.complete)
}

/// Applies one membership change to a group.
pub(super) async fn take(group: &Group, step: MemberStep, why: &str) {
    let text = step.to_string();
    let done = match step {
        MemberStep::AddLearner(node) => group.add_learner(node).await,
        MemberStep::SetVoters(voters) => group.set_voters(voters).await,
        MemberStep::Remove(node) => group.remove_member(node).await,
        MemberStep::Transfer(node) => group.transfer(node).await,
    };
    let name = group.status().name;
    match done {
        Ok(()) => tracing::info!(target: "operation", group = name, why, "{text}"),
        Err(error) => {
            tracing::warn!(target: "warning", group = name, why, %error, "not done yet: {text}");
        }
    }
}
