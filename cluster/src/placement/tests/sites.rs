//! Tests of headquarters and branches, and of the handover between two nodes.

use super::{
    random::{Event, ModelCluster},
    *,
};

/// Builds a converged cluster with this many nodes in each site. Store N has its home on node N.
fn layout(sizes: &[u8], replicas: u8, branches: &[(&str, bool)]) -> ModelCluster {
    let sites = (0..).zip(sizes).flat_map(|(site, size)| vec![site; usize::from(*size)]);
    let mut world = ModelCluster::new(&sites.collect::<Vec<u8>>());
    world.view.stores.iter_mut().for_each(|store| store.wanted = replicas);
    world.view.branches = branches.iter().map(|(site, mode)| (site.to_string(), *mode)).collect();
    assert!(world.converges());
    world
}

/// Applies an event to each of the nodes, and lets more than `replace_after` pass.
fn apply(world: &mut ModelCluster, event: fn(usize) -> Event, nodes: &[usize]) {
    nodes.iter().for_each(|node| world.apply_event(&event(node - 1)));
    world.apply_event(&Event::Wait(12));
    assert!(world.converges());
}

/// Returns the voters of the domain group and of store 1.
fn voters(world: &ModelCluster) -> [BTreeSet<NodeId>; 2] {
    [&world.view.domain, world.view.stores[0].group.as_ref().unwrap()].map(|it| it.voters.clone())
}

#[test]
fn headquarters_has_the_quorum_and_votes_as_if_alone_in_a_long_cut() {
    let declared = &[("b", true), ("c", false)][..];
    // The last columns are the number of voters at headquarters and in all, with the link up.
    for (sizes, replicas, branches, local, all) in [
        (&[1, 1][..], 3, &[][..], 1, 1),
        (&[2, 1], 3, &[], 2, 3),
        (&[3, 1], 3, &[], 3, 3),
        (&[2, 2], 3, &[], 2, 3),
        (&[3, 2], 3, &[], 3, 3),
        (&[3, 3], 3, &[], 3, 3),
        (&[3, 1, 1], 3, declared, 3, 3),
        (&[2, 1, 1], 3, declared, 2, 3),
        (&[3, 2], 5, &[], 3, 3),
        (&[2, 2], 5, &[], 2, 3),
        (&[1, 2], 3, declared, 1, 1),
        (&[1, 1, 1], 3, declared, 1, 1),
        (&[2, 3, 2], 3, declared, 2, 3),
    ] {
        let mut world = layout(sizes, replicas, branches);
        let check = |world: &ModelCluster| {
            for voters in voters(world) {
                let here = voters.iter().filter(|id| id.0 <= u64::from(sizes[0])).count();
                assert_eq!((here, voters.len()), (local, all), "{sizes:?}: {voters:?}");
            }
        };
        check(&world);
        let remote: Vec<usize> = (usize::from(sizes[0]) + 1..=world.view.nodes.len()).collect();
        apply(&mut world, Event::Kill, &remote);
        assert_eq!(voters(&world), voters(&layout(&sizes[..1], replicas, &[])), "{sizes:?}");
        apply(&mut world, Event::Revive, &remote);
        check(&world);
    }
}

#[test]
fn branch_votes_for_a_failed_node_of_headquarters_until_it_returns() {
    let mut world = layout(&[3, 1], 3, &[]);
    apply(&mut world, Event::Kill, &[3]);
    assert_eq!(voters(&world), [set(&[1, 2, 4]), set(&[1, 2, 4])]);
    apply(&mut world, Event::Revive, &[3]);
    assert_eq!(voters(&world), [set(&[1, 2, 3]), set(&[1, 2, 3])]);
}

#[test]
fn store_returns_to_its_site_and_stays_there_if_it_has_its_quorum_there() {
    // The last column is whether the store leaves its site during the outage.
    for (sizes, replicas, down, leaves) in [
        (&[3, 1][..], 3, &[4][..], true),
        (&[3, 1], 2, &[4], false),
        (&[3, 1], 1, &[4], false),
        (&[3, 2], 3, &[4, 5], false),
        (&[3, 2], 5, &[4, 5], false),
        (&[3, 1, 1], 3, &[4], true),
    ] {
        let mut world = layout(sizes, replicas, &[]);
        let before = world.view.stores[3].clone();
        apply(&mut world, Event::Kill, down);
        let store = &world.view.stores[3];
        assert_eq!(store.home != before.home, leaves, "{sizes:?} {replicas}");
        assert_eq!(store.replicas != before.replicas, leaves, "{sizes:?} {replicas}");
        apply(&mut world, Event::Revive, down);
        let store = &world.view.stores[3];
        assert_eq!(store.group.as_ref().unwrap().leader, Some(NodeId(4)), "{sizes:?} {replicas}");
        assert_eq!((store.home, store.replicas.len()), (before.home, before.replicas.len()));
    }
}

#[test]
fn store_moves_to_the_site_that_it_is_assigned() {
    for replicas in 1..=3 {
        let mut world = layout(&[3, 3], replicas, &[]);
        world.view.stores[0].site = "b".into();
        assert!(world.converges());
        let store = &world.view.stores[0];
        assert!(store.replicas.is_subset(&set(&[4, 5, 6])), "{store:?}");
        assert_eq!(store.replicas.len(), usize::from(replicas));
    }
}

#[test]
fn stopping_node_hands_over_only_a_vote_that_is_needed() {
    for (text, voters, behind, independent, expected) in [
        ("1a. 2a", &[1][..], &[][..], false, Some(2)),
        ("1a. 2a", &[1, 2], &[], false, Some(2)),
        ("1a 2a.", &[1, 2], &[], false, Some(1)),
        ("1a 2a.", &[1], &[], false, None),
        ("1a. 2a", &[1], &[2], false, None),
        ("1a. 2a?", &[1], &[], false, None),
        ("1a. 2a.", &[1], &[], false, None),
        ("1a. 2b", &[1], &[], false, Some(2)),
        ("1a. 2b", &[1], &[], true, None),
        ("1a 2b.", &[2], &[], true, None),
        ("1a. 2b 3a", &[1], &[], false, Some(3)),
        ("1a. 2a 3b", &[1, 2, 3], &[], false, None),
        ("1a. 2a 3b?", &[1, 2, 3], &[], true, Some(2)),
        ("1a. 2a? 3b", &[1, 2, 3], &[], false, None),
        ("1a. 2a 3a?", &[1, 2, 3], &[], false, None),
        ("1a. 2b 3c?", &[1, 2, 3], &[], false, None),
    ] {
        let mut view = domain(text, voters);
        view.domain.ready = &view.domain.ready - &set(behind);
        view.branches.insert("b".into(), independent);
        assert_eq!(successor(&view, &view.domain), expected.map(NodeId), "{text} {voters:?}");
    }
}

#[test]
fn votes_return_only_to_a_node_that_has_settled() {
    for (text, expected) in
        [("1a. 2a", 2), ("1a! 2a", 2), ("1a+ 2a", 2), ("1a 2a", 1), ("1a+ 2b", 2), ("1a 2b", 1)]
    {
        let view = domain(text, &[2]);
        let mut item = store(&view.nodes, 1, &[1, 2], 3, &[]);
        item.group = Some(view.domain.clone());
        for target in [domain_target(&view), store_target(&view, &item)] {
            assert_eq!((target.voters, target.members), (set(&[expected]), set(&[1, 2])), "{text}");
        }
    }
}
