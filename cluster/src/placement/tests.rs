//! Table-driven tests of placement decisions.

mod random;
mod sites;

use std::{collections::BTreeSet, time::Duration};

use super::*;

fn set(nodes: &[u64]) -> BTreeSet<NodeId> {
    nodes.iter().map(|node| NodeId(*node)).collect()
}

/// Parses nodes written as `1a 2a 3b!`: the id, the site, and `!` (long unreachable), `?` (briefly
/// unreachable), `-` (draining), `.` (stopping) or `+` (just returned).
fn nodes(text: &str) -> Vec<NodeView> {
    let node = |word: &str| {
        let digits: String = word.chars().take_while(char::is_ascii_digit).collect();
        let rest = &word[digits.len()..];
        let site: String = rest.chars().take_while(char::is_ascii_alphabetic).collect();
        let long = Duration::from_secs(10_000);
        NodeView {
            id: NodeId(digits.parse().unwrap()),
            site,
            draining: rest.contains('-'),
            stopping: rest.contains('.'),
            reachable: !rest.contains(['!', '?']),
            since: if rest.contains(['?', '+']) { Duration::from_secs(5) } else { long },
            disk_free: Some(1 << 40),
        }
    };
    text.split_whitespace().map(node).collect()
}

/// Builds a group with a leader. All reachable members are caught up, except those in `behind`.
fn group(nodes: &[NodeView], voters: &[u64], learners: &[u64], behind: &[u64]) -> GroupView {
    let reachable: BTreeSet<NodeId> = nodes.iter().filter(|n| n.reachable).map(|n| n.id).collect();
    let members: BTreeSet<NodeId> = &set(voters) | &set(learners);
    GroupView {
        voters: set(voters),
        learners: set(learners),
        leader: set(voters).intersection(&reachable).next().copied(),
        ready: &(&members & &reachable) - &set(behind),
    }
}

fn domain(text: &str, voters: &[u64]) -> ClusterView {
    let nodes = nodes(text);
    let learners: Vec<u64> =
        nodes.iter().map(|n| n.id.0).filter(|id| !voters.contains(id)).collect();
    let domain = group(&nodes, voters, &learners, &[]);
    ClusterView { nodes, domain, ..ClusterView::default() }
}

#[test]
fn domain_voters_are_odd_and_spread_over_sites() {
    for (text, present, wanted) in [
        ("1a", &[1][..], &[1][..]),
        ("1a 2a", &[1], &[1]),
        ("1a 2a 3a", &[1], &[1, 2, 3]),
        ("1a 2a 3a 4a", &[1, 2, 3], &[1, 2, 3]),
        ("1a 2a 3a 4a 5a", &[1, 2, 3], &[1, 2, 3, 4, 5]),
        ("1a 2a 3a 4a 5a 6a 7a", &[1, 2, 3, 4, 5], &[1, 2, 3, 4, 5]),
        // With two sites, the larger one has the quorum and keeps it when the other grows.
        ("1a 2a 3b", &[1], &[1, 2, 3]),
        ("1a 2a 3a 4b 5b 6b", &[1, 2, 3, 4, 5], &[1, 2, 3]),
        ("1a 2a 3a 4b 5b 6b 7b", &[1, 2, 3, 4, 5], &[1, 2, 3]),
        ("1a 2a 3b 4b 5b", &[1, 2, 3], &[1, 2, 3]),
        ("1a 2b", &[1], &[1]),
        // The only voter is draining, so the other node replaces it regardless of site.
        ("1a 2a-", &[2], &[1]),
        ("1a 2b-", &[2], &[1]),
        // With three sites and no declared branch, no site has a quorum.
        ("1a 2a 3b 4c", &[1, 2, 3], &[1, 3, 4]),
        ("1a 2a 3a 4b 5b 6c", &[1, 2, 3], &[1, 2, 4, 5, 6]),
        ("1a 2a 3a 4a 5a 6b 7c", &[1, 2, 3], &[1, 6, 7]),
        ("1a 2b 3c", &[1], &[1, 2, 3]),
        ("1a 2a 3b 4b 5c", &[1, 2, 3], &[1, 2, 3, 4, 5]),
        ("1a 2a 3a 4b 5b 6b 7c", &[1, 2, 3], &[1, 2, 4, 5, 7]),
        // A briefly unreachable voter stays. A long-unreachable one is replaced if possible.
        ("1a 2a 3a? 4a", &[1, 2, 3], &[1, 2, 3]),
        ("1a 2a 3a! 4a", &[1, 2, 3], &[1, 2, 4]),
        ("1a 2a 3a!", &[1, 2, 3], &[1, 2, 3]),
        ("1a 2a 3a! 4a!", &[1, 2, 3], &[1, 2, 3]),
        ("1a 2a 3a- 4a", &[1, 2, 3], &[1, 2, 4]),
        ("1a 2a 3a-", &[1, 2, 3], &[1, 2, 3]),
        // A removed voter is always dropped.
        ("1a 2a", &[1, 2, 3], &[1]),
        ("1a 2a 4a", &[1, 2, 3], &[1, 2, 4]),
    ] {
        let view = domain(text, present);
        assert_eq!(domain_target(&view).voters, set(wanted), "{text} with {present:?}");
    }
}

#[test]
fn membership_changes_one_step_at_a_time_and_keeps_quorum() {
    use MemberStep::{AddLearner, Remove, SetVoters, Transfer};
    struct Case {
        nodes: &'static str,
        voters: &'static [u64],
        learners: &'static [u64],
        behind: &'static [u64],
        members: &'static [u64],
        target: &'static [u64],
        home: Option<u64>,
        step: Option<MemberStep>,
    }
    let case = |nodes, voters, learners, behind, members, target, home, step| Case {
        nodes,
        voters,
        learners,
        behind,
        members,
        target,
        home,
        step,
    };
    let three = &[1, 2, 3][..];
    let cases = [
        case("1a 2a 3a", &[1], &[], &[], three, three, None, Some(AddLearner(NodeId(2)))),
        case("1a 2a! 3a", &[1], &[], &[], three, three, None, Some(AddLearner(NodeId(3)))),
        // Growth skips the two-voter configuration.
        case("1a 2a 3a", &[1], &[2, 3], &[3], three, three, None, None),
        case("1a 2a 3a", &[1], &[2, 3], &[], three, three, None, Some(SetVoters(set(three)))),
        // The replacement must catch up before the vote moves.
        case("1a 2a 3a! 4a", three, &[4], &[4], &[1, 2, 4], &[1, 2, 4], None, None),
        case(
            "1a 2a 3a! 4a",
            three,
            &[4],
            &[],
            &[1, 2, 4],
            &[1, 2, 4],
            None,
            Some(SetVoters(set(&[1, 2, 4]))),
        ),
        case(
            "1a 2a 3a! 4a",
            &[1, 2, 4],
            &[3],
            &[],
            &[1, 2, 4],
            &[1, 2, 4],
            None,
            Some(Remove(NodeId(3))),
        ),
        // With two of three voters unreachable, no change is possible and none is attempted.
        case("1a 2a! 3a!", three, &[], &[], three, three, None, None),
        case("1a 2a! 3a", &[1], &[2, 3], &[], three, three, None, None),
        // The removed node is dropped, and two replicas have one voter.
        case("1a 2a", three, &[], &[], &[1, 2], &[1], None, Some(SetVoters(set(&[1])))),
        case("1a 2a", &[1], &[2, 3], &[], &[1, 2], &[1], None, Some(Remove(NodeId(3)))),
        // Nothing changes while the remaining replica is incomplete.
        case("1a 2a", &[1, 2], &[], &[2], &[2], &[2], None, None),
        case("1a 2a", &[2], &[1], &[2], &[2], &[2], None, None),
        // Among the outgoing voters, the unreachable one is replaced first.
        case(
            "1a 2a! 3a 4a 5a",
            three,
            &[4, 5],
            &[5],
            &[1, 4, 5],
            &[1, 4, 5],
            None,
            Some(SetVoters(set(&[1, 3, 4]))),
        ),
        // The new voters must have a reachable quorum, and the only complete replica is never
        // removed.
        case("1a 2a? 3a? 4a 5a", &[1, 2, 3, 4, 5], &[], &[], three, three, None, None),
        case("1a 2a! 4a", &[1], &[2, 4], &[], &[2], &[2], None, None),
        // Leadership returns to the home node.
        case("1a 2a 3a", three, &[], &[], three, three, Some(2), Some(Transfer(NodeId(2)))),
        case("1a 2a 3a", three, &[], &[2], three, three, Some(2), None),
        case("1a 2a! 3a", three, &[], &[], three, three, Some(2), None),
        case("1a 2a 3a", three, &[], &[], three, three, Some(1), None),
        case("1a- 2a 3a", three, &[], &[], three, three, None, Some(Transfer(NodeId(2)))),
    ];
    for (number, case) in cases.into_iter().enumerate() {
        let nodes = nodes(case.nodes);
        let group = group(&nodes, case.voters, case.learners, case.behind);
        let view = ClusterView { nodes, ..ClusterView::default() };
        let target = MembershipTarget {
            members: set(case.members),
            voters: set(case.target),
            home: case.home.map(NodeId),
        };
        let step = next_step(&view, &group, &target);
        assert_eq!(
            step.as_ref().map(|(step, _)| step),
            case.step.as_ref(),
            "case {number}: {step:?}"
        );
        assert!(step.is_none_or(|(_, reason)| !reason.is_empty()), "case {number}");
    }
}

#[test]
fn returning_home_leads_only_after_settle_time() {
    let mut view = domain("1a 2a 3a", &[1, 2, 3]);
    view.nodes[1].since = Duration::from_secs(3);
    let target = MembershipTarget {
        members: set(&[1, 2, 3]),
        voters: set(&[1, 2, 3]),
        home: Some(NodeId(2)),
    };
    assert_eq!(next_step(&view, &view.domain, &target), None);
    view.nodes[1].since = view.rules.settle_time;
    assert!(next_step(&view, &view.domain, &target).is_some());
}

/// Builds a store whose replicas are all members of its group.
fn store(nodes: &[NodeView], home: u64, replicas: &[u64], wanted: u8, behind: &[u64]) -> StoreView {
    StoreView {
        id: GroupId(1),
        site: nodes.iter().find(|node| node.id.0 == home).map_or("a", |node| &node.site).to_owned(),
        home: NodeId(home),
        replicas: set(replicas),
        wanted,
        retired: false,
        mailboxes: 10,
        spooled: Some(0),
        bytes: 1_000,
        group: Some(group(nodes, replicas, &[], behind)),
        leaderless: GroupView::default(),
    }
}

#[test]
fn replica_count_reaches_target_preferring_home_site() {
    // The columns are the nodes, home, replicas, desired count, lagging replicas, and the expected
    // home and replicas.
    let unchanged = None;
    for (text, home, replicas, wanted, behind, result) in [
        ("1a 2a 3a", 1, &[1][..], 3, &[][..], Some((1, &[1, 2][..]))),
        ("1a 2a 3a", 1, &[1, 2], 3, &[], Some((1, &[1, 2, 3]))),
        ("1a 2a 3a", 1, &[1, 2], 3, &[2], unchanged), // Replicas are added one at a time.
        ("1a 2a 3a", 1, &[1, 2, 3], 3, &[], unchanged),
        ("1a 2a", 1, &[1, 2], 3, &[], unchanged),
        ("1a 2b 3a", 1, &[1], 3, &[], Some((1, &[1, 3]))),
        ("1a 2b 3b", 1, &[1], 2, &[], Some((1, &[1, 2]))),
        // A node has joined the home's site, so the off-site replica moves there.
        ("1a 2b 3a", 1, &[1, 2], 2, &[], Some((1, &[1, 2, 3]))),
        ("1a 2b 3a", 1, &[1, 2, 3], 2, &[3], unchanged),
        ("1a 2b 3a", 1, &[1, 2, 3], 2, &[], Some((1, &[1, 3]))),
        // A brief outage changes nothing. A long one causes a replacement, if a node is available.
        ("1a 2a 3a? 4a", 1, &[1, 2, 3], 3, &[], unchanged),
        ("1a 2a 3a! 4a", 1, &[1, 2, 3], 3, &[], Some((1, &[1, 2, 3, 4]))),
        ("1a 2a 3a! 4a", 1, &[1, 2, 3, 4], 3, &[4], unchanged),
        ("1a 2a 3a! 4a", 1, &[1, 2, 3, 4], 3, &[], Some((1, &[1, 2, 4]))),
        ("1a 2a 3a!", 1, &[1, 2, 3], 3, &[], unchanged),
        ("1a! 2a 3a", 1, &[1, 2, 3], 3, &[], unchanged),
        ("1a! 2a 3a 4a", 1, &[1, 2, 3], 3, &[], Some((1, &[1, 2, 3, 4]))),
        ("1a! 2a 3a 4a", 1, &[1, 2, 3, 4], 3, &[], Some((2, &[1, 2, 3, 4]))),
        // A node is draining.
        ("1a- 2a 3a 4a", 1, &[1, 2, 3], 3, &[], Some((2, &[1, 2, 3]))),
        ("1a- 2a 3a 4a", 2, &[1, 2, 3], 3, &[], Some((2, &[1, 2, 3, 4]))),
        ("1a- 2a", 1, &[1, 2], 3, &[2], unchanged),
        ("1a- 2a", 2, &[1, 2], 3, &[], Some((2, &[2]))),
        // A node was removed.
        ("2a 3a", 1, &[1, 2, 3], 3, &[], Some((2, &[2, 3]))),
        // The desired count was reduced.
        ("1a 2a 3a", 1, &[1, 2, 3], 1, &[], Some((1, &[1, 2]))),
    ] {
        let nodes = nodes(text);
        let mut item = store(&nodes, home, replicas, wanted, behind);
        if let Some(group) = &mut item.group {
            // An unlisted node is not ready.
            group.ready.retain(|id| nodes.iter().any(|node| node.id == *id));
        }
        let domain = group(&nodes, &[2], &[], &[]);
        let view = ClusterView { nodes, domain, stores: vec![item], ..ClusterView::default() };
        let changes: Vec<_> = plan(&view)
            .into_iter()
            .filter_map(|action| match action.change {
                PlacementChange::Store { home, replicas, .. } => Some((home, replicas)),
                _ => None,
            })
            .collect();
        let wanted: Vec<_> =
            result.iter().map(|(home, replicas)| (NodeId(*home), set(replicas))).collect();
        assert_eq!(changes, wanted, "{text}, home {home}, {replicas:?}");
    }
}

#[test]
fn idle_node_takes_home_from_node_with_several() {
    let plans = |text: &str, homes: [u64; 3], since: u64| {
        let mut nodes = nodes(text);
        nodes[2].since = Duration::from_secs(since);
        let all = [1, 2, 3];
        let stores = homes
            .iter()
            .zip(1..)
            .map(|(home, id)| StoreView { id: GroupId(id), ..store(&nodes, *home, &all, 3, &[]) });
        let (stores, domain) = (stores.collect(), group(&nodes, &all, &[], &[]));
        let view = ClusterView { nodes, domain, stores, ..ClusterView::default() };
        let homes = plan(&view).into_iter().filter_map(|action| match action.change {
            PlacementChange::Store { store, home, .. } => Some((store.0, home.0)),
            _ => None,
        });
        homes.collect::<Vec<_>>()
    };
    assert_eq!(plans("1a 2a 3a", [1, 2, 1], 60), [(1, 3)]);
    assert_eq!(plans("1a 2a 3a", [1, 1, 1], 60), [(1, 2), (2, 3)], "and the other one keeps one");
    // The third node has replaced a dead node, whose store moved to the first. It has only its own
    // empty store.
    let three = nodes("1a 2a 3a");
    let all = [1, 2, 3];
    let stores =
        [(1, 10), (2, 10), (1, 10), (3, 0)].into_iter().zip(1..).map(|((home, mailboxes), id)| {
            StoreView { id: GroupId(id), mailboxes, ..store(&three, home, &all, 3, &[]) }
        });
    let (stores, domain) = (stores.collect(), group(&three, &all, &[], &[]));
    let actual: Vec<String> =
        plan(&ClusterView { nodes: three, domain, stores, ..ClusterView::default() })
            .iter()
            .map(ToString::to_string)
            .collect();
    let wanted = "store 1: replicas on nodes 1, 2, 3, home is node 3 (node 3 is not the leader for any mailboxes)";
    assert_eq!(actual, [wanted]);
    for (text, homes, since, reason) in [
        ("1a 2a 3a", [1, 2, 3], 60, "everybody has one"),
        ("1a 2a 3a", [1, 2, 1], 5, "it has just come back"),
        ("1a 2a 3a?", [1, 2, 1], 60, "it is silent"),
        ("1a 2a 3b", [1, 2, 1], 60, "it stands in another site"),
    ] {
        assert_eq!(plans(text, homes, since), [], "{reason}");
    }
}

#[test]
fn new_replicas_prefer_least_loaded_nodes_with_space() {
    let nodes = nodes("1a 2a 3a 4a");
    let mut stores = vec![store(&nodes, 1, &[1], 2, &[]), store(&nodes, 2, &[2, 3], 2, &[])];
    stores[1].id = GroupId(2);
    let domain = group(&nodes, &[1], &[], &[]);
    let mut view = ClusterView { nodes, domain, stores, ..ClusterView::default() };
    let chosen = |view: &ClusterView| {
        plan(view).into_iter().find_map(|action| match action.change {
            PlacementChange::Store { store: GroupId(1), replicas, .. } => Some(replicas),
            _ => None,
        })
    };
    assert_eq!(chosen(&view), Some(set(&[1, 4])), "it has none yet");
    view.nodes[3].disk_free = Some(1_100);
    assert_eq!(chosen(&view), Some(set(&[1, 2])), "1,250 bytes of room are needed");
    for free in [Some(10), None] {
        view.nodes.iter_mut().for_each(|node| node.disk_free = free);
        assert_eq!(chosen(&view), None, "{free:?}");
    }
}

#[test]
fn leadership_leaves_full_disk_and_returns_with_space() {
    let rules = PlacementRules::default();
    let (low, some, enough) =
        (Some(rules.low_disk - 1), Some(rules.low_disk), Some(rules.enough_disk));
    // The columns are the leader, the free bytes of nodes 1 (the home), 2 and 3, and the expected
    // new leader.
    for (leader, free, next) in [
        (1, [enough, enough, enough], None),
        (1, [some, enough, enough], None),
        (1, [low, enough, Some(rules.enough_disk + 1)], Some(3)),
        (1, [low, some, enough], Some(3)),
        (1, [low, some, some], None), // In the previous case, no other node has enough space.
        (1, [low, None, None], Some(3)), // In the previous case, the other nodes have not reported their free space.
        (3, [low, enough, enough], None),
        (3, [some, enough, enough], None), // In the previous case, a transfer would make leadership flap.
        (3, [enough, enough, enough], Some(1)),
        (3, [some, enough, low], Some(2)),
        (3, [enough, enough, low], Some(1)),
        (3, [None, enough, enough], Some(1)),
    ] {
        let mut nodes = nodes("1a 2a 3a");
        nodes.iter_mut().zip(free).for_each(|(node, free)| node.disk_free = free);
        // A full disk would refuse a membership change, so the transfer comes first.
        for (replicas, other) in [(&[1, 2, 3][..], None), (&[1, 2, 3, 4], Some(4))] {
            let mut nodes = nodes.clone();
            nodes.extend(other.into_iter().flat_map(|_| super::tests::nodes("4a")));
            let item = store(&nodes, 1, replicas, 3, &[]);
            let mut group = group(&nodes, &[1, 2, 3], &[], &[]);
            group.leader = Some(NodeId(leader));
            let view = ClusterView { nodes, ..ClusterView::default() };
            let step = next_step(&view, &group, &store_target(&view, &item)).map(|(step, _)| step);
            let full = free[leader as usize - 1] == low && next.is_some();
            let wanted = match other {
                Some(other) if !full => Some(MemberStep::AddLearner(NodeId(other))),
                _ => next.map(|to| MemberStep::Transfer(NodeId(to))),
            };
            assert_eq!(step, wanted, "{leader} {free:?} {replicas:?}");
        }
    }
}

#[test]
fn even_replica_count_has_one_learner() {
    for (text, home, replicas, voters, behind, wanted) in [
        ("1a 2a", 1, &[1, 2][..], &[1][..], &[][..], &[1][..]),
        ("1a 2a", 2, &[1, 2], &[1], &[2], &[1]),
        ("1a 2a", 2, &[1, 2], &[1], &[], &[2]),
        ("1a! 2a", 1, &[1, 2], &[1], &[], &[2]), // In the previous case, `next_step` cannot reach the target, which needs an explicit promotion.
        ("1a 2a 3a", 1, &[1, 2, 3], &[1], &[], &[1, 2, 3]),
        ("1a 2a 3a 4a", 1, &[1, 2, 3, 4], &[1, 2, 3], &[], &[1, 2, 3]),
        ("1a 2a 3a! 4a", 1, &[1, 2, 3, 4], &[1, 2, 3], &[4], &[1, 2, 3]),
        ("1a 2a 3a! 4a", 1, &[1, 2, 3, 4], &[1, 2, 3], &[], &[1, 2, 4]),
    ] {
        let nodes = nodes(text);
        let mut item = store(&nodes, home, replicas, 3, &[]);
        let learners: Vec<u64> =
            replicas.iter().copied().filter(|id| !voters.contains(id)).collect();
        item.group = Some(group(&nodes, voters, &learners, behind));
        let view = ClusterView { nodes, ..ClusterView::default() };
        assert_eq!(
            store_target(&view, &item).voters,
            set(wanted),
            "{text} {replicas:?} {voters:?}"
        );
    }
}

#[test]
fn retired_store_is_removed_only_when_known_to_be_empty() {
    let nodes = nodes("1a");
    let mut item = store(&nodes, 1, &[1], 1, &[]);
    item.retired = true;
    let removes = |item: &StoreView| {
        let view = ClusterView {
            nodes: nodes.clone(),
            domain: group(&nodes, &[1], &[], &[]),
            stores: vec![item.clone()],
            ..ClusterView::default()
        };
        plan(&view).iter().any(|action| action.change == PlacementChange::RemoveStore(GroupId(1)))
    };
    assert!(!removes(&item), "mailboxes");
    (item.mailboxes, item.spooled) = (0, Some(1));
    assert!(!removes(&item), "mail in the spool");
    item.spooled = None;
    assert!(!removes(&item), "perhaps mail in the spool");
    item.spooled = Some(0);
    assert!(removes(&item));
    item.group = None;
    assert!(!removes(&item), "nobody can say that it is empty");
    item.replicas.clear();
    assert!(removes(&item), "it was lost with its node");
}

#[test]
fn impact_of_losing_node_is_described() {
    // The columns are the nodes, voters, learners, lagging replicas, the lost node and the expected
    // message.
    for (text, voters, learners, behind, node, expected) in [
        ("1a 2a 3a", &[1, 2, 3][..], &[][..], &[][..], 1, "no impact"),
        (
            "1a 2a 3a!",
            &[1, 2, 3],
            &[],
            &[],
            1,
            "store 1 would be unavailable; the configuration would be read-only",
        ),
        (
            "1a 2a",
            &[1],
            &[2],
            &[],
            1,
            "store 1 would be unavailable until the other replica is promoted; the configuration would be read-only",
        ),
        (
            "1a 2a",
            &[1],
            &[2],
            &[2],
            1,
            "store 1 would be lost; the configuration would be read-only",
        ),
        ("1a 2a", &[1], &[2], &[], 2, "no impact"),
        ("1a", &[1], &[], &[], 1, "store 1 would be lost; the configuration would be read-only"),
    ] {
        let nodes = nodes(text);
        let all: Vec<u64> = voters.iter().chain(learners).copied().collect();
        let mut item = store(&nodes, 1, &all, 3, behind);
        item.group = Some(group(&nodes, voters, learners, behind));
        let domain = group(&nodes, voters, learners, behind);
        let view = ClusterView { nodes, domain, stores: vec![item], ..ClusterView::default() };
        assert_eq!(impact_of_losing(&view, NodeId(node)).to_string(), expected, "{text}");
    }
}

#[test]
fn leaderless_store_reports_possible_last_replica() {
    let mut nodes = nodes("1a! 2a 3a");
    nodes[0].since = Duration::from_secs(5);
    for (ready, expected) in [
        (&[2, 3][..], [LAST, ALREADY, ALREADY]),
        (&[2], [LAST, LAST, ALREADY]),
        (&[], [LAST, LAST, LAST]),
    ] {
        let mut item = store(&nodes, 1, &[1, 2, 3], 3, &[]);
        item.group = None;
        item.leaderless =
            GroupView { voters: set(&[1]), learners: set(&[2, 3]), ..GroupView::default() };
        item.leaderless.ready = set(ready);
        let domain = group(&nodes, &[2], &[1, 3], &[]);
        let view = ClusterView {
            nodes: nodes.clone(),
            domain,
            stores: vec![item],
            ..ClusterView::default()
        };
        let actual = [1, 2, 3].map(|id| impact_of_losing(&view, NodeId(id)));
        assert_eq!(
            actual.map(|loss| LossImpact { read_only: false, ..loss }.to_string()),
            expected,
            "{ready:?}"
        );
    }
}

const ALREADY: &str = "store 1 is already unavailable";
const LAST: &str = "store 1 is already unavailable, and this may be the only complete replica";

#[test]
fn data_on_dead_node_blocks_its_removal() {
    for (text, replicas, mailboxes, spooled, expected) in [
        (
            "1a! 2a",
            &[1][..],
            2,
            None,
            "only replica of store 1 with 2 mailboxes: they would be lost",
        ),
        ("1a! 2a", &[1], 0, None, "the mail queued in the store"),
        ("1a! 2a", &[1], 0, Some(0), ""),
        (
            "1a! 2a",
            &[1, 2],
            2,
            Some(0),
            "changes that node 1 accepted may be missing from the replica on node 2",
        ),
        ("1a! 2a 3a!", &[1, 3], 2, None, "no other replica responds"),
        ("1a! 2a 3a", &[2, 3], 2, None, ""),
    ] {
        let nodes = nodes(text);
        let mut item = store(&nodes, replicas[0], replicas, 3, &[]);
        (item.group, item.mailboxes, item.spooled) = (None, mailboxes, spooled);
        let domain = group(&nodes, &[2], &[], &[]);
        let view = ClusterView { nodes, domain, stores: vec![item], ..ClusterView::default() };
        let objections = can_remove(&view, NodeId(1)).err().unwrap_or_default().join(" ");
        assert!(
            objections.contains(expected) && objections.is_empty() == expected.is_empty(),
            "{text}: {objections}"
        );
    }
}

#[test]
fn node_is_removable_only_without_data_loss() {
    for (text, voters, learners, behind, mailboxes, remove, leave) in [
        ("1a 2a 3a", &[1, 2, 3][..], &[][..], &[][..], 10, "", "still has a replica"),
        (
            "1a 2a",
            &[1],
            &[2],
            &[2],
            10,
            "only complete replica of store 1 with 10 mailboxes",
            "still",
        ),
        ("1a 2a", &[1], &[2], &[], 10, "needs node 1 for quorum", "still"),
        ("1a 2a", &[1], &[], &[], 0, "", "still"),
        ("1a 2a", &[1], &[], &[], 10, "only replica of store 1 with 10 mailboxes", "still"),
        ("1a 2a", &[2], &[], &[], 10, "", ""),
        ("1a", &[1], &[], &[], 0, "last node", "last node"),
    ] {
        let nodes = nodes(text);
        let all: Vec<u64> = voters.iter().chain(learners).copied().collect();
        let home = voters[0];
        let mut item = store(&nodes, home, &all, 3, behind);
        item.group = Some(group(&nodes, voters, learners, behind));
        item.mailboxes = mailboxes;
        let last = nodes.last().unwrap().id.0;
        let domain = group(&nodes, &[last], &[], &[]);
        let view = ClusterView { nodes, domain, stores: vec![item], ..ClusterView::default() };
        for (what, response) in
            [(remove, can_remove(&view, NodeId(1))), (leave, can_leave(&view, NodeId(1)))]
        {
            match response {
                Ok(()) => assert_eq!(what, "", "{text} {voters:?}"),
                Err(reasons) => {
                    let reasons = reasons.join(" ");
                    assert!(!what.is_empty() && reasons.contains(what), "{text}: {reasons}");
                }
            }
        }
    }
}

#[test]
fn actions_display_change_and_reason() {
    let mut view = domain("1a 2a 3a! 4a", &[1, 2, 3]);
    let replicas = store(&view.nodes, 1, &[1, 2, 3], 3, &[]);
    view.stores.push(replicas);
    let actual: Vec<String> = plan(&view).iter().map(ToString::to_string).collect();
    assert_eq!(
        actual,
        [
            "configuration database: set the voters to nodes 1, 2, 4 (node 3 has not responded for 10000 s)",
            "store 1: replicas on nodes 1, 2, 3, 4, home is node 1 (node 3 has not responded for 10000 s)",
        ]
    );
}
