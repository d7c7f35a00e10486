//! Builds the cluster status for the API from the directory and the node statuses.

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::{
    ClusterCaView, ClusterLink, ClusterNode, ClusterNodeState, ClusterReplica, ClusterStatus,
    ClusterStore, DomainGroupView, MembershipChange, PlannedAction, UnreachableSites,
};
use posthouse_cluster::{
    GroupId, NodeId,
    network::Network,
    placement::{self, ClusterView, PlacementRules},
};
use posthouse_datadir::nearly_full;
use posthouse_directory::{Branch, MembershipState, NodeInfo, StoreInfo};

use super::{
    Cluster, failed_entries,
    group_state::{GroupState, leader_status, replica_status},
    status::{NodeStatus, NodeStatuses},
    unreachable_sites,
};

/// The clock skew above which a warning is shown.
const CLOCK_SKEW_WARNING_MS: i64 = 2_000;
/// The remaining validity of a node's certificate at which a warning is shown.
const CERTIFICATE_WARNING_DAYS: i64 = 5;

impl Cluster {
    pub(super) async fn cluster_status(&self) -> ClusterStatus {
        let statuses = self.settled_statuses().await;
        let nodes = self.parts.directory.nodes();
        let writable = self.writable();
        let mut placement_view = self.placement_view_from(&statuses);
        // A stalled node cannot be relied on to keep a quorum when another one is lost.
        for node in &mut placement_view.nodes {
            node.reachable &= !statuses.get(&node.id.0).is_some_and(NodeStatus::has_stalled_log);
        }
        let mut status = ClusterStatus {
            name: self.parts.directory.cluster_name(),
            this_node: self.parts.node,
            settings_writable: writable.is_ok(),
            read_only_reason: writable.err().unwrap_or_default(),
            domain_group: self.domain_group(&statuses),
            nodes: nodes
                .iter()
                .map(|node| self.node_view(node, &statuses, &placement_view))
                .collect(),
            matrix: matrix(&statuses),
            stores: self
                .parts
                .directory
                .stores()
                .iter()
                .map(|s| self.store_view(s, &statuses))
                .collect(),
            moves: self.unfinished_moves(&statuses),
            planned: self.planned(),
            authority: self.ca_view(&nodes, &statuses),
            recovery: self.recovery_status(),
            failed_entries: failed_entries::list(&statuses),
            diverged_replicas: self.diverged_replicas(),
            unreachable_sites: UnreachableSites::default(),
            warnings: Vec::new(),
        };
        status.unreachable_sites = unreachable_sites::detect(&status);
        if !status.unreachable_sites.groups.is_empty() {
            // The impact would count the groups in the other sites as failed.
            status.nodes.iter_mut().for_each(|node| node.what_if_lost.clear());
        }
        status.warnings = self.snapshot_findings().into_iter().map(|found| found.message).collect();
        status.warnings.extend(warnings(&status));
        status.warnings.extend(self.replica_findings().into_iter().map(|found| found.message));
        status
    }

    fn domain_group(&self, statuses: &NodeStatuses) -> DomainGroupView {
        let own = self.parts.directory.status();
        let state = GroupState::from_statuses(GroupId::DOMAIN, statuses);
        DomainGroupView {
            leader: own.leader.map(|node| node.0),
            quorum: own.quorum,
            voters: state.member_ids(true),
            learners: state.member_ids(false),
            level: self.parts.directory.level(),
            membership_change: state.membership_change(GroupId::DOMAIN, statuses),
        }
    }

    fn node_view(
        &self,
        node: &NodeInfo,
        statuses: &NodeStatuses,
        placement_view: &ClusterView,
    ) -> ClusterNode {
        let directory = GroupState::from_statuses(GroupId::DOMAIN, statuses);
        let directory = directory.member(node.id);
        let me = node.id == self.parts.node;
        let status = statuses.get(&node.id);
        let peer = self.links.peers().into_iter().find(|peer| peer.node.0 == node.id);
        let reachable = me || peer.as_ref().is_some_and(|peer| peer.reachable);
        let now = self.parts.env.clock.now();
        let monotonic = self.parts.env.clock.monotonic();
        let since = peer.as_ref().map(|peer| {
            now.0.saturating_sub(monotonic.saturating_sub(peer.since).as_millis() as u64)
        });
        let groups = |led: bool| {
            let groups = status.into_iter().flat_map(|status| &status.groups);
            let groups = groups.filter(|group| group.id != GroupId::DOMAIN);
            let groups = groups.filter(|group| !led || group.leader == Some(NodeId(node.id)));
            groups.map(|group| group.id.0).collect::<Vec<_>>()
        };
        let failed = status.into_iter().flat_map(|status| &status.groups);
        let failed = failed.filter(|group| group.failed_entry.is_none()).filter_map(|group| {
            Some(format!("{} cannot accept writes: {}", group.name, group.failed.as_ref()?))
        });
        let mut problems: Vec<String> = failed.collect();
        problems.extend(status.into_iter().flat_map(|status| status.database_problems.clone()));
        if status.is_some_and(NodeStatus::is_disk_full) {
            problems.push("its disk is full".into());
        }
        if !reachable && node.is_member() {
            let reason = peer.as_ref().and_then(|peer| peer.problem.clone());
            problems.push(reason.unwrap_or_else(|| "it is not responding".into()));
        }
        ClusterNode {
            id: node.id,
            host: node.host.clone(),
            site: node.site.clone(),
            state: match node.state {
                MembershipState::Active => ClusterNodeState::Active,
                MembershipState::Draining => ClusterNodeState::Draining,
                MembershipState::Removed => ClusterNodeState::Removed,
            },
            reachable,
            since: if me { Some(self.started.0) } else { since },
            addresses: node.links.clone(),
            version: status.map_or_else(|| node.version.clone(), |status| status.version.clone()),
            level: node.level,
            certificate_days: status.map(|status| status.certificate_days),
            clock_difference_ms: if me { Some(0) } else { peer.and_then(|p| p.clock_difference) },
            disk_free: status.map(|status| status.disk_free),
            disk_total: status.map(|status| status.disk_total),
            uptime: status.map(|status| status.now.since(status.started).as_secs()),
            domain_lag: directory.and_then(|member| member.lag),
            domain_last_change: directory.and_then(|member| member.last_change).map(|at| at.0),
            stores_led: groups(true),
            stores_held: groups(false),
            what_if_lost: if node.is_member() {
                placement::impact_of_losing(placement_view, NodeId(node.id)).to_string()
            } else {
                String::new()
            },
            problem: problems.join("; "),
        }
    }

    fn store_view(&self, info: &StoreInfo, statuses: &NodeStatuses) -> ClusterStore {
        let group = GroupId(info.id.0);
        let state = GroupState::from_statuses(group, statuses);
        let mut nodes = info.replicas.clone();
        let members = state.members.iter().map(|member| member.node.0);
        nodes.extend(members.filter(|node| !info.replicas.contains(node)));
        let leading = state.leader;
        let main = leading.and_then(|node| replica_status(info.id.0, node.0, statuses));
        let main = main
            .or_else(|| nodes.iter().find_map(|node| replica_status(info.id.0, *node, statuses)));
        let site = self.parts.directory.store_site(info.id).unwrap_or_default();
        let branch = self.parts.directory.get::<Branch>(site.clone()).ok().flatten();
        ClusterStore {
            id: info.id.0,
            site,
            independent: branch.map(|branch| branch.independent),
            home: info.home,
            leader: leading.map(|node| node.0),
            wanted: u32::from(info.wanted),
            replicas: nodes
                .iter()
                .map(|node| replica_view(info.id.0, *node, &state, statuses))
                .collect(),
            // If the store does not respond, the number of mailboxes is taken from the directory.
            mailboxes: main.map_or_else(
                || self.parts.directory.mailbox_count(info.id),
                |replica| replica.mailboxes,
            ),
            bytes: main.map_or(0, |replica| replica.bytes),
            quorum: leading.is_some(),
            membership_change: state.membership_change(group, statuses),
        }
    }

    fn planned(&self) -> Vec<PlannedAction> {
        // Only the cluster controller has planned actions. The list is empty on other nodes.
        let planned = self.planned.lock();
        let action = |(action, reason): &(String, String)| PlannedAction {
            action: action.clone(),
            reason: reason.clone(),
        };
        planned.iter().map(action).collect()
    }

    fn ca_view(&self, nodes: &[NodeInfo], statuses: &NodeStatuses) -> ClusterCaView {
        let Ok(cas) = self.cluster_cas() else { return ClusterCaView::default() };
        let (fingerprint, next) = cas.fingerprints();
        let newest = next.clone().unwrap_or_else(|| fingerprint.clone());
        let behind = |node: &&NodeInfo| {
            node.is_member()
                && statuses.get(&node.id).is_none_or(|status| status.authority != newest)
        };
        let waiting_for = match cas.is_rotating() {
            true => nodes.iter().filter(behind).map(|node| node.id).collect(),
            false => Vec::new(),
        };
        ClusterCaView {
            fingerprint,
            days: Some(cas.days_left(self.parts.env.clock.now())),
            next_fingerprint: next.unwrap_or_default(),
            waiting_for,
        }
    }
}

fn matrix(statuses: &NodeStatuses) -> Vec<ClusterLink> {
    let links = statuses.iter().flat_map(|(from, status)| {
        status.peers.iter().map(|peer| ClusterLink {
            from: *from,
            to: peer.node.0,
            reachable: peer.reachable,
            round_trip_us: peer.round_trip.map(|time| time.as_micros() as u64),
            problem: peer.problem.clone().unwrap_or_default(),
        })
    });
    links.collect()
}

fn replica_view(
    store: u64,
    node: u64,
    state: &GroupState,
    statuses: &NodeStatuses,
) -> ClusterReplica {
    let member = state.member(node);
    let replica = replica_status(store, node, statuses);
    let leader = leader_status(GroupId(store), statuses);
    let copies = leader.into_iter().flat_map(|status| &status.snapshots);
    let copy = copies.filter(|copy| copy.sending).find(|copy| copy.peer.0 == node);
    let lag = member.and_then(|member| member.lag);
    // A new replica lacks no bodies, because its database is still empty.
    let mut groups = statuses.get(&node).into_iter().flat_map(|status| &status.groups);
    let has_data = groups.any(|group| group.id.0 == store && group.applied > 0);
    ClusterReplica {
        node,
        voter: member.is_some_and(|member| member.voter),
        reachable: statuses.contains_key(&node),
        lag,
        last_change: member.and_then(|member| member.last_change).map(|at| at.0),
        complete: has_data
            && !statuses.get(&node).is_some_and(|own| own.is_impaired(GroupId(store)))
            && replica.is_some_and(|replica| replica.complete)
            && lag.is_none_or(|lag| lag < 1000),
        missing_bodies: replica.map(|replica| replica.missing_bodies),
        progress: copy.map(|copy| 100.0 * copy.done as f64 / copy.total.max(1) as f64),
    }
}

/// Returns the warnings for the administrator, most severe first.
fn warnings(status: &ClusterStatus) -> Vec<String> {
    findings(status).into_iter().map(|finding| finding.message).collect()
}

fn finding(kind: &'static kind::Kind, subject: impl ToString, message: String) -> Finding {
    let remedy = "Check the nodes and stores under System › Cluster.";
    Finding::new(kind, &subject.to_string(), message, remedy)
}

/// Returns the problems that the cluster status shows, most severe first.
pub(super) fn findings(status: &ClusterStatus) -> Vec<Finding> {
    let mut all: Vec<_> = status.failed_entries.iter().map(failed_entries::finding).collect();
    if !status.recovery.is_empty() {
        let message =
            format!("this node is recovering the cluster from lost nodes: {}", status.recovery);
        all.push(finding(kind::CLUSTER_RECOVERY, "", message));
    }
    let unreachable = &status.unreachable_sites;
    all.extend(unreachable_sites::findings(status));
    if !status.settings_writable && !unreachable.have_configuration() {
        all.push(finding(kind::NO_QUORUM, "", status.read_only_reason.clone()));
    }
    let is_down = |store: &&ClusterStore| !store.quorum && !unreachable.groups.contains(&store.id);
    for ClusterStore { id, .. } in status.stores.iter().filter(is_down) {
        let message = format!(
            "store {id} has no quorum: its mailboxes are unavailable, and mail for them is deferred"
        );
        all.push(finding(kind::STORE_NO_QUORUM, id, message));
    }
    let members = status.nodes.iter().filter(|node| node.state != ClusterNodeState::Removed);
    let members = members.filter(|node| !unreachable.nodes.contains(&node.id));
    all.extend(members.flat_map(node_findings));
    if let Some(change) = &status.domain_group.membership_change {
        let message = unfinished_change_warning("the configuration database", change);
        all.push(finding(kind::MEMBERSHIP_CHANGE, "directory", message));
    }
    for store in &status.stores {
        let mut add = |kind, message| all.push(finding(kind, store.id, message));
        if let Some(change) = &store.membership_change {
            let message = unfinished_change_warning(&format!("store {}", store.id), change);
            add(kind::MEMBERSHIP_CHANGE, message);
        }
        if let Some(message) = missing_replica_warning(status, store) {
            add(kind::REPLICA_MISSING, message);
        }
        if let Some(message) = remote_quorum_warning(status, store) {
            add(kind::REMOTE_QUORUM, message);
        }
    }
    all
}

/// Returns a warning if a store has no second replica, or has fewer than configured for lack of
/// disk space.
fn missing_replica_warning(status: &ClusterStatus, store: &ClusterStore) -> Option<String> {
    let is_unknown =
        |replica: &ClusterReplica| status.unreachable_sites.nodes.contains(&replica.node);
    let members = status.nodes.iter().filter(|node| node.state != ClusterNodeState::Removed);
    if !store.quorum || members.count() < 2 || store.replicas.iter().any(is_unknown) {
        return None;
    }
    let (id, cause) = (store.id, lack_of_space(status, store));
    match store.replicas.iter().filter(|replica| replica.complete).count() {
        ..2 => {
            Some(format!("store {id} has only one complete replica{}", cause.unwrap_or_default()))
        }
        count => Some(format!("store {id} has only {count} complete replicas{}", cause?)),
    }
}

/// Returns the end of a warning if a store needs another replica, but no node has the space for it.
fn lack_of_space(status: &ClusterStatus, store: &ClusterStore) -> Option<String> {
    let reachable = store.replicas.iter().filter(|replica| replica.reachable).count();
    let candidates = status.nodes.iter().filter(|node| {
        node.state == ClusterNodeState::Active
            && store.replicas.iter().all(|replica| replica.node != node.id)
    });
    let free = candidates.filter_map(|node| node.disk_free).max()?;
    let required = PlacementRules::space_for_replica(store.bytes);
    (reachable < store.wanted as usize && free < required).then(|| {
        let (required, free) = (required.div_ceil(1 << 20), free >> 20);
        format!(
            ": another replica needs {required} MiB of free disk space, but the nodes that could \
             hold it have at most {free} MiB. Enlarge a disk or add a node"
        )
    })
}

fn node_findings(node: &ClusterNode) -> Vec<Finding> {
    let mut all = Vec::new();
    let mut add = |kind, text: &str| {
        let message = format!("node {} ({}): {text}", node.id, node.host);
        all.push(finding(kind, &node.host, message).on_node(node.id));
    };
    if !node.problem.is_empty() {
        add(
            if node.reachable { kind::NODE_DEGRADED } else { kind::NODE_UNREACHABLE },
            &node.problem,
        );
    }
    if let Some(ms) = node.clock_difference_ms.filter(|ms| ms.abs() > CLOCK_SKEW_WARNING_MS) {
        let seconds = ms as f64 / 1000.0;
        add(kind::CLOCK_SKEW, &format!("its clock differs by {seconds:.1} s from this node's"));
    }
    if let Some(days) = node.certificate_days.filter(|days| *days <= CERTIFICATE_WARNING_DAYS) {
        add(kind::NODE_CERTIFICATE, &format!("its cluster certificate expires in {days} days"));
    }
    if let (Some(free), Some(total)) = (node.disk_free, node.disk_total)
        && nearly_full(free, total)
        && free >= PlacementRules::default().low_disk
    {
        add(kind::DISK_USAGE_HIGH, &format!("its disk is nearly full ({} MiB left)", free >> 20));
    }
    all
}

/// Returns the warning about an unfinished membership change of `group`.
fn unfinished_change_warning(group: &str, change: &MembershipChange) -> String {
    let MembershipChange { old_voters, new_voters } = change;
    format!(
        "{group} has an unfinished membership change from voters {old_voters:?} to {new_voters:?} and needs a majority of \
         both sets: do not stop any of these nodes until it finishes"
    )
}

/// Returns a warning if a store with mailboxes would lose its quorum in its home site when the link
/// between sites fails.
fn remote_quorum_warning(status: &ClusterStatus, store: &ClusterStore) -> Option<String> {
    let site = |id: u64| {
        status.nodes.iter().find(|node| node.id == id).map_or("", |node| node.site.as_str())
    };
    let home = site(store.home);
    let voters = store.replicas.iter().filter(|replica| replica.voter);
    let (here, away): (Vec<_>, Vec<_>) = voters.partition(|replica| site(replica.node) == home);
    let stops = store.quorum && store.mailboxes > 0 && here.len() <= away.len();
    stops.then(|| {
        let id = store.id;
        format!(
            "the home of store {id} is in site {home}, but most of its voters are in other \
             sites: if the link to them fails, its mailboxes can neither be read nor receive \
             mail. To prevent this, add a second and a third node in {home}, or run `posthouse \
             cluster set-branch {home} independent`, or for this store alone `posthouse \
             store set-replicas {id} 2`: the store then keeps running in {home} alone, with one \
             replica in another site that you can promote if node {} is lost",
            store.home
        )
    })
}

#[cfg(test)]
mod tests {
    use posthouse_cluster::GroupStatus;

    use super::{super::status::ReplicaStatus, *};

    #[test]
    fn a_replica_that_has_received_nothing_is_not_complete() {
        for (applied, complete) in [(0, false), (7, true)] {
            let store = GroupId(1);
            let status = NodeStatus {
                groups: vec![GroupStatus { id: store, applied, ..Default::default() }],
                replicas: vec![ReplicaStatus { store, complete: true, ..Default::default() }],
                ..Default::default()
            };
            let statuses = NodeStatuses::from([(2, status)]);
            let state = GroupState::from_statuses(store, &statuses);
            assert_eq!(replica_view(store.0, 2, &state, &statuses).complete, complete);
        }
    }

    #[test]
    fn warning_about_missing_replicas_names_a_lack_of_disk_space() {
        let node =
            |id, mib: u64| ClusterNode { id, disk_free: Some(mib << 20), ..Default::default() };
        let cause = ": another replica needs 1000 MiB of free disk space, but the nodes that could \
                     hold it have at most 999 MiB. Enlarge a disk or add a node";
        let one = "store 7 has only one complete replica";
        for (replicas, wanted, free, expected) in [
            (1, 2, 999, Some(format!("{one}{cause}"))),
            (1, 2, 1000, Some(one.to_owned())),
            (1, 1, 999, Some(one.to_owned())),
            (2, 3, 999, Some(format!("store 7 has only 2 complete replicas{cause}"))),
            (2, 3, 1000, None),
            (2, 2, 999, None),
        ] {
            let replica = |node| ClusterReplica {
                node,
                reachable: true,
                complete: true,
                ..Default::default()
            };
            let store = ClusterStore {
                id: 7,
                wanted,
                replicas: (1..=replicas).map(replica).collect(),
                bytes: 800 << 20,
                quorum: true,
                ..Default::default()
            };
            let status = ClusterStatus {
                settings_writable: true,
                nodes: vec![node(1, 5000), node(2, 10), node(3, free)],
                stores: vec![store],
                ..Default::default()
            };
            assert_eq!(warnings(&status), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_single_node_needs_no_second_replica_after_others_were_removed() {
        let replica =
            ClusterReplica { node: 2, reachable: true, complete: true, ..Default::default() };
        let store =
            ClusterStore { id: 7, quorum: true, replicas: vec![replica], ..Default::default() };
        for (state, is_missing) in
            [(ClusterNodeState::Removed, false), (ClusterNodeState::Active, true)]
        {
            let nodes = vec![
                ClusterNode { id: 1, state, ..Default::default() },
                ClusterNode { id: 2, ..Default::default() },
            ];
            let status = ClusterStatus { nodes, ..Default::default() };
            assert_eq!(missing_replica_warning(&status, &store).is_some(), is_missing);
        }
    }

    #[test]
    fn an_unfinished_membership_change_is_a_warning() {
        let store = ClusterStore { id: 7, quorum: true, ..Default::default() };
        let mut status =
            ClusterStatus { settings_writable: true, stores: vec![store], ..Default::default() };
        assert_eq!(warnings(&status), [""; 0]);
        let change = MembershipChange { old_voters: vec![1], new_voters: vec![1, 2, 3] };
        status.domain_group.membership_change = Some(change.clone());
        status.stores[0].membership_change = Some(change);
        let warnings = warnings(&status);
        assert_eq!(warnings.len(), 2);
        for (warning, group) in warnings.iter().zip(["the configuration database", "store 7"]) {
            assert!(
                warning.starts_with(group) && warning.contains("[1] to [1, 2, 3]"),
                "{warning}"
            );
        }
    }

    #[test]
    fn store_that_loses_quorum_in_site_partition_is_a_warning() {
        let node =
            |(id, site): (u64, &str)| ClusterNode { id, site: site.into(), ..Default::default() };
        // The columns are: the site of each node starting at node 1, home node, voters, number of
        // mailboxes, and whether a warning is expected.
        for (sites, home, voters, mailboxes, warned) in [
            (["a", "a", "b"], 3, &[1, 2, 3][..], 4, true),
            (["a", "a", "b"], 3, &[1, 2, 3], 0, false),
            (["a", "a", "b"], 3, &[3], 4, false),
            (["a", "a", "b"], 1, &[1, 2, 3], 4, false),
            (["a", "b", "c"], 1, &[1, 2, 3], 4, true),
            (["a", "a", "a"], 1, &[1, 2, 3], 4, false),
        ] {
            let nodes = (1..).zip(sites).map(node).collect();
            let status = ClusterStatus { nodes, ..Default::default() };
            let replica =
                |node: &u64| ClusterReplica { node: *node, voter: true, ..Default::default() };
            let replicas = voters.iter().map(replica).collect();
            let store = ClusterStore {
                id: 7,
                home,
                replicas,
                mailboxes,
                quorum: true,
                ..Default::default()
            };
            let text = remote_quorum_warning(&status, &store);
            assert_eq!(text.is_some(), warned, "{sites:?} {home} {voters:?}: {text:?}");
            let remedies = ["set-replicas 7 2", "cluster set-branch"];
            assert!(text.is_none_or(|text| remedies.iter().all(|one| text.contains(one))));
        }
    }
}
