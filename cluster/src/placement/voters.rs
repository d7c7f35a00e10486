//! Chooses the voters of groups.

use std::collections::{BTreeMap, BTreeSet};

use super::{ClusterView, GroupView, MAX_VOTERS, StoreView};
use crate::NodeId;

/// Returns the largest odd number of voters that `nodes` nodes allow.
fn odd_voter_count(nodes: usize) -> usize {
    match nodes.min(MAX_VOTERS) {
        0 => 0,
        n if n.is_multiple_of(2) => n - 1,
        n => n,
    }
}

/// The preference for a node as a voter. Lower ranks are chosen first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum CandidateRank {
    /// The node is a healthy voter.
    Voter,
    /// The node could vote immediately.
    Ready,
    /// The node is a voter, but is draining or has long been unreachable.
    Replaceable,
    /// The node can vote once it has caught up.
    CatchingUp,
}

fn rank(view: &ClusterView, id: NodeId) -> Option<CandidateRank> {
    let group = &view.domain;
    let node = view.node(id)?;
    match (group.voters.contains(&id), view.is_usable(id)) {
        (true, true) => Some(CandidateRank::Voter),
        (true, false) => Some(CandidateRank::Replaceable),
        (false, true) if node.reachable && group.ready.contains(&id) => Some(CandidateRank::Ready),
        (false, true) if node.reachable => Some(CandidateRank::CatchingUp),
        (false, _) => None,
    }
}

/// Chooses an odd number of voters for the domain group. With three or more sites, no single site
/// holds a majority of the votes. With two sites, the site that holds the majority keeps it. A
/// current voter is replaced only if that is necessary and a replacement is available.
pub(super) fn domain_voters(view: &ClusterView) -> BTreeSet<NodeId> {
    let mut candidates: Vec<(CandidateRank, NodeId)> =
        view.nodes.iter().filter_map(|node| Some((rank(view, node.id)?, node.id))).collect();
    candidates.sort_unstable();
    let mut number = odd_voter_count(candidates.len());
    while number > 1 {
        let chosen = choose(view, &candidates, number);
        if chosen.len() == number {
            return chosen;
        }
        number -= 2;
    }
    choose(view, &candidates, number)
}

/// Chooses `number` voters, or fewer if the site quotas do not allow that many.
fn choose(
    view: &ClusterView,
    candidates: &[(CandidateRank, NodeId)],
    number: usize,
) -> BTreeSet<NodeId> {
    let quotas = quotas(view, candidates, number);
    let mut taken: BTreeMap<&str, usize> = BTreeMap::new();
    let mut chosen = BTreeSet::new();
    while chosen.len() < number {
        let best = candidates
            .iter()
            .filter(|(_, id)| !chosen.contains(id))
            .filter_map(|(rank, id)| {
                let site = view.site(*id)?;
                let taken = taken.get(site).copied().unwrap_or(0);
                let quota = quotas.get(site).copied().unwrap_or(0);
                (taken < quota).then_some((*rank, !view.is_reachable(*id), taken, *id, site))
            })
            .min();
        let Some((_, _, _, id, site)) = best else { break };
        chosen.insert(id);
        *taken.entry(site).or_default() += 1;
    }
    chosen
}

/// Returns the maximum number of voters for each site.
fn quotas<'a>(
    view: &'a ClusterView,
    candidates: &[(CandidateRank, NodeId)],
    number: usize,
) -> BTreeMap<&'a str, usize> {
    // The values are the numbers of voters and nodes in each site.
    let mut sites: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    for (_, id) in candidates {
        let Some(site) = view.site(*id) else { continue };
        let entry = sites.entry(site).or_default();
        entry.0 += usize::from(view.domain.voters.contains(id));
        entry.1 += 1;
    }
    let half = number / 2;
    match sites.len() {
        // A single voter cannot be spread over sites. Every site gets a quota of one, because the
        // vote may have to move to another site.
        _ if number == 1 => sites.into_keys().map(|site| (site, 1)).collect(),
        1 => sites.into_keys().map(|site| (site, number)).collect(),
        2 => {
            let mut order: Vec<_> = sites.into_iter().collect();
            order.sort_by_key(|(site, (voters, nodes))| {
                let can_hold_quorum = *nodes >= number - half;
                (std::cmp::Reverse((can_hold_quorum, *voters, *nodes)), *site)
            });
            let small = order.get(1).map_or(0, |(_, (_, nodes))| half.min(*nodes));
            order.into_iter().map(|(site, _)| site).zip([number - small, small]).collect()
        }
        _ => sites.into_keys().map(|site| (site, half.max(1))).collect(),
    }
}

/// Chooses the voters of a store's group: all replicas if their number is odd, and one fewer
/// otherwise. Of two replicas, only one votes. The other takes over only when an administrator
/// promotes it, and the administrator is then told what data may be missing.
pub(super) fn store_voters(
    view: &ClusterView,
    store: &StoreView,
    group: &GroupView,
) -> BTreeSet<NodeId> {
    let mut order: Vec<(u8, bool, NodeId)> = store
        .replicas
        .iter()
        .map(|id| {
            let reachable = view.is_reachable(*id);
            let complete = reachable && group.ready.contains(id);
            let home = *id == store.home;
            let class = match group.voters.contains(id) {
                // A reachable voter keeps its vote even if it lags briefly.
                true if reachable => 0,
                false if complete && home => 0,
                false if complete => 1,
                true => 2,
                false => 3,
            };
            (class, !home, *id)
        })
        .collect();
    order.sort_unstable();
    order.into_iter().take(odd_voter_count(store.replicas.len())).map(|(_, _, id)| id).collect()
}
