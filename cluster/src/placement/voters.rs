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

type Candidate = (CandidateRank, NodeId);

fn rank(view: &ClusterView, group: &GroupView, id: NodeId) -> Option<CandidateRank> {
    let node = view.node(id)?;
    let is_present = node.reachable && !node.stopping;
    match (group.voters.contains(&id), view.is_usable(id)) {
        (true, true) => Some(CandidateRank::Voter),
        (true, false) => Some(CandidateRank::Replaceable),
        (false, true) if is_present && group.ready.contains(&id) => Some(CandidateRank::Ready),
        (false, true) if is_present => Some(CandidateRank::CatchingUp),
        (false, _) => None,
    }
}

/// Returns the members that can vote, best first. `preferred` displaces a voter once it has settled.
fn candidates(
    view: &ClusterView,
    group: &GroupView,
    members: impl Iterator<Item = NodeId>,
    preferred: Option<NodeId>,
) -> Vec<Candidate> {
    let candidate = |id| match rank(view, group, id)? {
        CandidateRank::Ready if preferred == Some(id) && view.is_settled(id) => {
            Some((CandidateRank::Voter, id))
        }
        rank => Some((rank, id)),
    };
    let mut all: Vec<Candidate> = members.filter_map(candidate).collect();
    all.sort_by_key(|(rank, id)| (*rank, !view.is_reachable(*id), preferred != Some(*id), *id));
    all
}

/// Chooses voters with which headquarters, `site`, has a quorum by itself. Another site gets a vote
/// only as the third beside two healthy nodes, to which it adds automatic failover. Returns `None`
/// if no node of the site can take the vote yet.
fn headquarters_voters(
    view: &ClusterView,
    site: &str,
    candidates: &[Candidate],
) -> Option<BTreeSet<NodeId>> {
    let (local, remote): (Vec<Candidate>, Vec<Candidate>) =
        candidates.iter().copied().partition(|(_, id)| view.site(*id) == Some(site));
    let healthy = |candidates: &[Candidate]| -> Vec<NodeId> {
        let healthy = candidates.iter().filter(|(rank, _)| *rank != CandidateRank::Replaceable);
        healthy.map(|(_, id)| *id).collect()
    };
    if let ([first, second], [third, ..]) = (&healthy(&local)[..], &healthy(&remote)[..]) {
        return Some(BTreeSet::from([*first, *second, *third]));
    }
    let number = odd_voter_count(local.len());
    let (best, _) = local.first()?;
    (number > 1 || *best == CandidateRank::Voter)
        .then(|| local.iter().take(number).map(|(_, id)| *id).collect())
}

/// Chooses an odd number of voters for the domain group. Headquarters holds the quorum. Among three
/// or more sites without a headquarters, no site does. A current voter is replaced only if that is
/// necessary and a replacement is available.
pub(super) fn domain_voters(view: &ClusterView) -> BTreeSet<NodeId> {
    let headquarters = view.headquarters();
    let members = || view.nodes.iter().map(|node| node.id);
    let local: Vec<NodeId> = members().filter(|id| view.site(*id) == headquarters).collect();
    // A single vote returns to the older node after a handover.
    let preferred = local.iter().copied().min().filter(|_| local.len() <= 2);
    let candidates = candidates(view, &view.domain, members(), preferred);
    headquarters
        .and_then(|site| headquarters_voters(view, site, &candidates))
        .unwrap_or_else(|| spread_voters(view, &candidates))
}

/// Chooses as many voters as the site quotas allow.
fn spread_voters(view: &ClusterView, candidates: &[Candidate]) -> BTreeSet<NodeId> {
    let mut number = odd_voter_count(candidates.len());
    while number > 1 {
        let chosen = choose(view, candidates, number);
        if chosen.len() == number {
            return chosen;
        }
        number -= 2;
    }
    choose(view, candidates, number)
}

/// Chooses `number` voters, or fewer if the site quotas do not allow that many.
fn choose(view: &ClusterView, candidates: &[Candidate], number: usize) -> BTreeSet<NodeId> {
    let sites: BTreeSet<&str> = candidates.iter().filter_map(|(_, id)| view.site(*id)).collect();
    let quota = if sites.len() >= 3 { (number / 2).max(1) } else { number };
    let mut taken: BTreeMap<&str, usize> = BTreeMap::new();
    let mut chosen = BTreeSet::new();
    while chosen.len() < number {
        let best = candidates
            .iter()
            .filter(|(_, id)| !chosen.contains(id))
            .filter_map(|(rank, id)| {
                let site = view.site(*id)?;
                let taken = taken.get(site).copied().unwrap_or(0);
                (taken < quota).then_some((*rank, !view.is_reachable(*id), taken, *id, site))
            })
            .min();
        let Some((_, _, _, id, site)) = best else { break };
        chosen.insert(id);
        *taken.entry(site).or_default() += 1;
    }
    chosen
}

/// Chooses the voters of a store's group.
pub(super) fn store_voters(
    view: &ClusterView,
    store: &StoreView,
    group: &GroupView,
) -> BTreeSet<NodeId> {
    headquarters_store_voters(view, store, group)
        .unwrap_or_else(|| replica_voters(view, store, group))
}

/// Chooses the voters of a store of headquarters that also has replicas elsewhere. Returns `None`
/// for other stores, and for one that is still moving to headquarters, which would otherwise have a
/// single voter meanwhile.
fn headquarters_store_voters(
    view: &ClusterView,
    store: &StoreView,
    group: &GroupView,
) -> Option<BTreeSet<NodeId>> {
    let site = view.headquarters().filter(|site| *site == store.site)?;
    let has_remote_replica = store.replicas.iter().any(|id| view.site(*id) != Some(site));
    let mut local = view.nodes.iter().filter(|node| node.site == site && view.is_usable(node.id));
    if !has_remote_replica || !local.all(|node| store.replicas.contains(&node.id)) {
        return None;
    }
    let candidates = candidates(view, group, store.replicas.iter().copied(), Some(store.home));
    headquarters_voters(view, site, &candidates)
}

/// Chooses all replicas if their number is odd, and one fewer otherwise. Of two replicas, only one
/// votes. After a crash, the other takes over only when an administrator promotes it, and the
/// administrator is then told what data may be missing.
fn replica_voters(view: &ClusterView, store: &StoreView, group: &GroupView) -> BTreeSet<NodeId> {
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
                false if complete && home && view.is_settled(*id) => 0,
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
