//! Property test of random clusters with random failures: no data is lost, and placement converges.

use proptest::prelude::*;

use super::*;

/// The simulated duration of one round of the planner and all groups.
const ROUND: Duration = Duration::from_secs(60);
/// The number of rounds within which placement must converge.
const MAX_ROUNDS: usize = 400;
/// This many rounds without a change count as convergence. Replicas catch up during them.
const QUIET_ROUNDS: usize = 10;

#[derive(Clone, Debug)]
pub(super) enum Event {
    Stop(usize),
    Kill(usize),
    Revive(usize),
    Drain(usize),
    Remove(usize),
    Add(u8),
    Retire(usize),
    Wait(u8),
    Declare(u8, bool),
}

fn site_name(site: u8) -> String {
    ["a", "b", "c", "d"][usize::from(site) % 4].to_owned()
}

/// A model of a cluster in which reachable replicas catch up one at a time.
pub(super) struct ModelCluster {
    pub(super) view: ClusterView,
    next: u64,
}

impl ModelCluster {
    pub(super) fn new(sites: &[u8]) -> Self {
        let mut world = Self { view: ClusterView::default(), next: 1 };
        for site in sites {
            world.add(*site);
        }
        let first = NodeId(1);
        world.view.domain.voters = BTreeSet::from([first]);
        world
    }

    fn add(&mut self, site: u8) {
        let id = NodeId(self.next);
        self.next += 1;
        let site = site_name(site);
        self.view.nodes.push(NodeView {
            id,
            site: site.clone(),
            draining: false,
            stopping: false,
            reachable: true,
            since: Duration::ZERO,
            disk_free: Some(1 << 40),
        });
        self.view.stores.push(StoreView {
            id: GroupId(id.0),
            site,
            home: id,
            replicas: BTreeSet::from([id]),
            wanted: 1 + (id.0 % 5) as u8,
            retired: false,
            mailboxes: 5,
            spooled: Some(0),
            bytes: 0,
            group: Some(GroupView { voters: BTreeSet::from([id]), ..GroupView::default() }),
            leaderless: GroupView::default(),
        });
    }

    pub(super) fn apply_event(&mut self, event: &Event) {
        let at = |number: usize, length: usize| (length > 0).then(|| number % length.max(1));
        let length = self.view.nodes.len();
        match event {
            Event::Stop(n) => {
                let Some(n) = at(*n, length) else { return };
                self.view.nodes[n].stopping = true;
                self.round();
                self.view.nodes[n].stopping = false;
                self.apply_event(&Event::Kill(n));
            }
            Event::Declare(site, independent) => {
                self.view.branches.insert(site_name(*site), *independent);
            }
            Event::Kill(n) | Event::Revive(n) => {
                let reachable = matches!(event, Event::Revive(_));
                if let Some(node) = at(*n, length).and_then(|n| self.view.nodes.get_mut(n))
                    && node.reachable != reachable
                {
                    (node.reachable, node.since) = (reachable, Duration::ZERO);
                }
            }
            Event::Drain(n) => {
                let active = self.view.nodes.iter().filter(|node| !node.draining).count();
                if active > 1
                    && let Some(node) = at(*n, length).and_then(|n| self.view.nodes.get_mut(n))
                {
                    node.draining = true;
                }
            }
            Event::Remove(n) => {
                let Some(id) = at(*n, length).map(|n| self.view.nodes[n].id) else { return };
                self.update_groups();
                if can_remove(&self.view, id).is_ok() {
                    self.view.nodes.retain(|node| node.id != id);
                    for store in &mut self.view.stores {
                        // This mirrors how the directory removes a node.
                        store.replicas.remove(&id);
                        if store.home == id {
                            store.home = store.replicas.first().copied().unwrap_or(id);
                        }
                    }
                    self.view.stores.retain(|store| !store.replicas.is_empty());
                }
            }
            Event::Add(site) => self.add(*site),
            Event::Retire(n) => {
                let length = self.view.stores.len();
                if length > 1
                    && let Some(store) = at(*n, length).and_then(|n| self.view.stores.get_mut(n))
                {
                    (store.retired, store.mailboxes) = (true, 0);
                }
            }
            Event::Wait(rounds) => {
                for _ in 0..*rounds {
                    self.round();
                }
            }
        }
    }

    /// Updates leaders and readiness from the reachability of the nodes.
    fn update_groups(&mut self) {
        let reachable: BTreeSet<NodeId> =
            self.view.nodes.iter().filter(|n| n.reachable).map(|n| n.id).collect();
        let update = |group: &mut GroupView| {
            let live = &group.voters & &reachable;
            let majority = live.len() > group.voters.len() / 2;
            if !majority {
                group.leader = None;
                group.ready = &group.ready & &reachable;
                return;
            }
            // The leader has all acknowledged entries, and replicates them to reachable members.
            if group.leader.is_none_or(|leader| !live.contains(&leader)) {
                group.leader = live.first().copied();
            }
            let present = &(&group.voters | &group.learners) & &reachable;
            group.ready = &group.ready & &present;
            group.ready.extend(group.leader);
            let filled = present.difference(&group.ready).next().copied();
            group.ready.extend(filled);
        };
        update(&mut self.view.domain);
        for store in &mut self.view.stores {
            store.group.as_mut().map(update);
        }
    }

    /// Returns the planner's view, which omits groups without a leader.
    fn planner_view(&self) -> ClusterView {
        let mut view = self.view.clone();
        for store in &mut view.stores {
            if store.group.as_ref().is_some_and(|group| group.leader.is_none()) {
                store.group = None;
            }
        }
        view
    }

    /// Runs one round, and returns whether anything changed.
    fn round(&mut self) -> bool {
        for node in &mut self.view.nodes {
            node.since += ROUND;
        }
        self.update_groups();
        let mut busy = false;
        if self.view.domain.leader.is_some() {
            for action in plan(&self.planner_view()) {
                busy = true;
                self.apply_change(action.change);
                self.update_groups();
            }
        }
        for at in 0..self.view.stores.len() {
            let observed = self.planner_view();
            let Some(group) = observed.stores[at].group.clone() else { continue };
            let target = store_target(&observed, &observed.stores[at]);
            if let Some((step, _)) = next_step(&observed, &group, &target) {
                busy = true;
                let changed = apply_step(&observed, group, step);
                self.view.stores[at].group = Some(changed);
            }
        }
        busy
    }

    /// Runs until nothing is left to do. Returns `false` if placement does not converge.
    pub(super) fn converges(&mut self) -> bool {
        let mut quiet = 0;
        for _ in 0..MAX_ROUNDS {
            quiet = if self.round() { 0 } else { quiet + 1 };
            if quiet == QUIET_ROUNDS {
                return true;
            }
        }
        false
    }

    fn apply_change(&mut self, order: PlacementChange) {
        match order {
            PlacementChange::Domain(step) => {
                self.view.domain = apply_step(&self.view, self.view.domain.clone(), step);
            }
            PlacementChange::Store { store, home, replicas } => {
                let view = self.view.clone();
                let item = self.view.stores.iter_mut().find(|item| item.id == store).unwrap();
                let ready = &item.group.as_ref().unwrap().ready;
                assert!(replicas.contains(&home));
                assert!(
                    replicas.iter().any(|id| view.is_reachable(*id) && ready.contains(id)),
                    "a complete one stays"
                );
                let more = replicas.difference(&item.replicas).count();
                let fewer = item
                    .replicas
                    .iter()
                    .filter(|id| view.node(**id).is_some() && !replicas.contains(id))
                    .count();
                assert!(more + fewer <= 1, "one change at a time");
                (item.home, item.replicas) = (home, replicas);
            }
            PlacementChange::RemoveStore(id) => {
                let item = self.view.stores.iter().find(|item| item.id == id).unwrap();
                assert!(item.retired && item.mailboxes == 0);
                self.view.stores.retain(|item| item.id != id);
            }
        }
    }
}

/// Applies a step and asserts that it is safe.
fn apply_step(view: &ClusterView, mut group: GroupView, step: MemberStep) -> GroupView {
    let complete =
        |group: &GroupView, id: &NodeId| view.is_reachable(*id) && group.ready.contains(id);
    assert!(view.has_reachable_quorum(&group.voters), "only a group with a majority can change");
    match step {
        MemberStep::AddLearner(id) => {
            assert!(!group.contains(id) && view.is_reachable(id));
            group.learners.insert(id);
        }
        MemberStep::SetVoters(voters) => {
            assert!(view.has_reachable_quorum(&voters), "a majority of the new voters answers");
            assert!(voters.iter().any(|id| complete(&group, id)), "a complete one votes");
            assert!(voters.iter().all(|id| group.contains(*id)));
            let all = &group.voters | &group.learners;
            group.learners = &all - &voters;
            group.voters = voters;
            if group.leader.is_some_and(|leader| !group.voters.contains(&leader)) {
                group.leader = None;
            }
        }
        MemberStep::Remove(id) => {
            assert!(group.learners.remove(&id));
            group.ready.remove(&id);
            let mut members = group.voters.iter().chain(&group.learners);
            assert!(members.any(|id| complete(&group, id)), "a complete one stays");
        }
        MemberStep::Transfer(id) => {
            assert!(group.voters.contains(&id) && complete(&group, &id));
            group.leader = Some(id);
        }
    }
    group
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        6 => (0usize..12).prop_map(Event::Kill),
        3 => (0usize..12).prop_map(Event::Stop),
        1 => (0u8..4, any::<bool>()).prop_map(|(site, independent)| Event::Declare(site, independent)),
        5 => (0usize..12).prop_map(Event::Revive),
        1 => (0usize..12).prop_map(Event::Drain),
        1 => (0usize..12).prop_map(Event::Remove),
        1 => (0u8..4).prop_map(Event::Add),
        1 => (0usize..12).prop_map(Event::Retire),
        8 => (1u8..20).prop_map(Event::Wait),
    ];
    prop::collection::vec(event, 0..40)
}

/// Checks that headquarters, when it is cut off, tolerates as many failures as it would alone.
fn check_headquarters_quorum(view: &ClusterView, site: &str, group: &GroupView) {
    let local =
        |ids: &BTreeSet<NodeId>| ids.iter().filter(|id| view.site(**id) == Some(site)).count();
    let alone = ((local(&group.voters) + local(&group.learners)).min(MAX_VOTERS) - 1) / 2;
    let tolerated = local(&group.voters).checked_sub(group.voters.len() / 2 + 1);
    assert_eq!(tolerated, Some(alone), "{group:?} in {view:?}");
}

/// Checks the invariants of a converged cluster in which all nodes are reachable.
fn check_converged(view: &ClusterView) {
    let active = view.nodes.iter().filter(|node| !node.draining).count();
    assert!(!view.domain.voters.len().is_multiple_of(2));
    let members = &view.domain.voters | &view.domain.learners;
    assert_eq!(members, view.nodes.iter().map(|node| node.id).collect());
    let sites: BTreeSet<&str> = view.nodes.iter().map(|node| node.site.as_str()).collect();
    let none_draining = view.nodes.iter().all(|node| !node.draining);
    if let Some(site) = view.headquarters().filter(|_| none_draining) {
        check_headquarters_quorum(view, site, &view.domain);
        for store in view.stores.iter().filter(|store| store.site == site) {
            check_headquarters_quorum(view, site, store.group.as_ref().unwrap());
        }
    } else if none_draining {
        assert!(view.domain.voters.len() >= 3, "{view:?}");
        for site in &sites {
            let here = view.domain.voters.iter().filter(|id| view.site(**id) == Some(site)).count();
            assert!(here <= view.domain.voters.len() / 2, "{site} has a majority: {view:?}");
        }
    }
    for store in &view.stores {
        let group = store.group.as_ref().unwrap();
        assert_eq!(store.replicas.len(), usize::from(store.wanted).min(active), "{store:?}");
        assert_eq!(&group.voters | &group.learners, store.replicas, "{store:?}");
        assert!(!group.voters.len().is_multiple_of(2), "{store:?}");
        assert_eq!(group.leader, Some(store.home), "{store:?}");
        let draining = |id: &NodeId| view.node(*id).is_some_and(|node| node.draining);
        assert!(!store.replicas.iter().any(draining), "emptied: {store:?}");
        let home = view.site(store.home);
        let has_site = view.nodes.iter().any(|node| node.site == store.site && !node.draining);
        assert!(!has_site || home == Some(&store.site), "it has not returned: {store:?}");
        let off_site = store.replicas.iter().any(|id| view.site(*id) != home);
        let more = view.nodes.iter().any(|node| {
            Some(node.site.as_str()) == home && !node.draining && !store.replicas.contains(&node.id)
        });
        assert!(!(off_site && more), "there is room in the site of its home: {store:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, ..ProptestConfig::default() })]
    #[test]
    fn random_failures_keep_a_complete_replica_and_converge(
        sites in prop::collection::vec(0u8..4, 1..9), events in events()
    ) {
        let mut world = ModelCluster::new(&sites);
        for event in &events {
            world.apply_event(event);
        }
        // Placement also converges while the failed nodes stay down.
        prop_assert!(world.converges(), "no rest: {:?}", plan(&world.planner_view()));
        for number in 0..world.view.nodes.len() {
            world.apply_event(&Event::Revive(number));
        }
        prop_assert!(world.converges(), "no rest: {:?}", plan(&world.planner_view()));
        check_converged(&world.view);
    }
}
