//! Recognises the sites that this node's site cannot reach. A failed WAN link looks the same as the
//! failure of all nodes behind it, so nothing is concluded about their state.

use std::collections::BTreeMap;

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::{
    ClusterNode, ClusterNodeState, ClusterStatus, ClusterStore, UnreachableSites,
};
use posthouse_cluster::GroupId;

const REMEDY: &str = "Check the network connection to that site, and that its nodes are running. \
    Mail between the sites waits in the queue, and the sites catch up automatically when the \
    connection returns.";

/// Derives [`ClusterStatus::unreachable_sites`] from the rest of the status.
pub(super) fn detect(status: &ClusterStatus) -> UnreachableSites {
    let mut sites = members_by_site(status);
    let this = status.nodes.iter().find(|node| node.id == status.this_node);
    let Some(own) = this.and_then(|node| sites.remove(node.site.as_str())) else {
        return UnreachableSites::default();
    };
    // If a neighbour reaches the site, the problem is this node's and not the link's.
    let is_neighbour = |id| own.iter().any(|node| node.id == id && node.reachable);
    let is_reached = |node: &&ClusterNode| {
        let mut links = status.matrix.iter().filter(|link| link.to == node.id && link.reachable);
        node.reachable || links.any(|link| link.from != status.this_node && is_neighbour(link.from))
    };
    sites.retain(|_, nodes| !nodes.iter().any(is_reached));
    let nodes: Vec<u64> = sites.values().flatten().map(|node| node.id).collect();
    let domain = &status.domain_group;
    let mut groups = Vec::new();
    if !domain.quorum && is_majority(&nodes, &domain.voters) {
        groups.push(GroupId::DOMAIN.0);
    }
    let stores = status.stores.iter().filter(|store| !store.quorum && may_run_on(&nodes, store));
    groups.extend(stores.map(|store| store.id));
    UnreachableSites { names: sites.into_keys().map(str::to_owned).collect(), nodes, groups }
}

fn members_by_site(status: &ClusterStatus) -> BTreeMap<&str, Vec<&ClusterNode>> {
    let mut sites = BTreeMap::<_, Vec<_>>::new();
    for node in status.nodes.iter().filter(|node| node.state != ClusterNodeState::Removed) {
        sites.entry(node.site.as_str()).or_default().push(node);
    }
    sites
}

fn is_majority(nodes: &[u64], voters: &[u64]) -> bool {
    voters.iter().filter(|voter| nodes.contains(voter)).count() > voters.len() / 2
}

/// Returns whether `nodes` can keep a store running by themselves.
fn may_run_on(nodes: &[u64], store: &ClusterStore) -> bool {
    let voters = store.replicas.iter().filter(|replica| replica.voter);
    let voters: Vec<u64> = voters.map(|replica| replica.node).collect();
    // Only a replica knows the voters. If none responds, the home is the best guess.
    if voters.is_empty() { nodes.contains(&store.home) } else { is_majority(nodes, &voters) }
}

/// Returns one finding for each unreachable site.
pub(super) fn findings(status: &ClusterStatus) -> Vec<Finding> {
    let unreachable = &status.unreachable_sites;
    let consequence = match unreachable.have_all(&status.stores) {
        true => "; this site has no mail store that works without it",
        false => "",
    };
    let mut sites = members_by_site(status);
    sites.retain(|name, _| unreachable.names.iter().any(|one| one == name));
    let finding = |(name, nodes): (&str, Vec<&ClusterNode>)| {
        let message = format!("site {name} is unreachable, but may still be working{consequence}");
        let finding = Finding::new(kind::SITE_UNREACHABLE, name, message, REMEDY);
        match nodes.as_slice() {
            // This lets the alerts recognise the planned restart of a site's only node.
            [only] => finding.on_node(only.id),
            _ => finding,
        }
    };
    sites.into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use posthouse_api_types::{ClusterLink, ClusterReplica, DomainGroupView};

    use super::{super::view, *};

    /// Returns the status at node 1. `sites` has the site of each node, in upper case if the node is
    /// unreachable. Each group, starting with the directory, has its members: `v` for a voter, `l`
    /// for a learner and `h` for the home of a store whose voters are unknown.
    fn status(sites: &str, groups: &[&str]) -> ClusterStatus {
        let node = |(id, site): (u64, char)| ClusterNode {
            id,
            host: format!("n{id}"),
            site: site.to_lowercase().to_string(),
            reachable: site.is_lowercase(),
            problem: if site.is_lowercase() { "" } else { "it is not responding" }.to_owned(),
            ..Default::default()
        };
        let nodes: Vec<_> = (1..).zip(sites.chars()).map(node).collect();
        let up: Vec<_> = nodes.iter().filter(|node| node.reachable).map(|node| node.id).collect();
        let with = |roles: &str, group: &str| -> Vec<u64> {
            let members = (1..).zip(group.chars());
            members.filter(|(_, role)| roles.contains(*role)).map(|(id, _)| id).collect()
        };
        let store = |(id, group): (u64, &&str)| {
            let voters = with("v", group);
            let replica = |node| ClusterReplica {
                node,
                voter: voters.contains(&node),
                complete: up.contains(&node),
                ..Default::default()
            };
            ClusterStore {
                id,
                home: with("vh", group)[0],
                replicas: with("vlh", group).into_iter().map(replica).collect(),
                quorum: is_majority(&up, &voters),
                ..Default::default()
            }
        };
        let voters = with("v", groups[0]);
        let quorum = is_majority(&up, &voters);
        ClusterStatus {
            this_node: 1,
            settings_writable: quorum,
            domain_group: DomainGroupView { quorum, voters, ..Default::default() },
            stores: (1..).zip(&groups[1..]).map(store).collect(),
            nodes,
            ..Default::default()
        }
    }

    fn keys(mut status: ClusterStatus) -> String {
        status.unreachable_sites = detect(&status);
        view::findings(&status).iter().map(Finding::key).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_site_replaces_the_findings_that_it_explains_and_no_others() {
        for (sites, groups, expected) in [
            // Both sides of 3+1 and of 2+2.
            ("aaaB", &["vvvl", "vvv-", "l--v"][..], "site_unreachable/b"),
            ("bAAA", &["lvvv", "-hll", "vl--"], "site_unreachable/a"),
            ("aaBB", &["vvvl", "vvv-", "v-vv"], "site_unreachable/b"),
            ("bbAA", &["vlvv", "v-vv", "vvv-"], "site_unreachable/a"),
            ("aBC", &["vvv", "vvv"], "site_unreachable/b site_unreachable/c"),
            // A site is reachable as long as one of its nodes is.
            ("aabB", &["vvvl", "vvv-"], "node_unreachable/n4"),
            ("aA", &["lv", "lv"], "no_quorum/ store_no_quorum/1 node_unreachable/n2"),
            ("aaAB", &["vvvl", "vvv-"], "site_unreachable/b node_unreachable/n3"),
            ("aaB", &["vvv", "v--"], "site_unreachable/b replica_missing/1"),
            // Neither side has a majority.
            (
                "aAB",
                &["vvv", "vvv"],
                "site_unreachable/b no_quorum/ store_no_quorum/1 node_unreachable/n2",
            ),
        ] {
            assert_eq!(keys(status(sites, groups)), expected, "{sites} {groups:?}");
        }
    }

    #[test]
    fn a_site_is_reachable_if_a_neighbour_reaches_it() {
        for (from, expected) in [(2, "node_unreachable/n4"), (3, "site_unreachable/c")] {
            let mut status = status("aabC", &["vvv-", "vvv-"]);
            status.matrix.push(ClusterLink { from, to: 4, reachable: true, ..Default::default() });
            assert_eq!(keys(status), expected);
        }
    }

    #[test]
    fn a_site_without_a_working_store_is_told() {
        for (store, is_told) in [("vvv", true), ("vl-", false)] {
            let mut status = status("bAA", &["vvv", store]);
            status.unreachable_sites = detect(&status);
            assert_eq!(findings(&status)[0].message.contains("no mail store"), is_told);
        }
    }
}
