//! Tests of the sites of stores and the replicas of branches.

use super::cluster::{node, store};
use crate::{
    Branch, Change, NodeInfo, StoreId, StoreSite, machine::replay::Rule, testing::TestDirectory,
};

/// Creates nodes 1 and 2 in site `a`, and 3 and 4 in site `b`. Store 1 is at home on node 3.
fn two_sites(level: u32) -> TestDirectory {
    let mut fixture = TestDirectory::at_level_1();
    for (id, site) in [(1, "a"), (2, "a"), (3, "b"), (4, "b")] {
        let host = format!("n{id}.example.test");
        fixture.ok(Change::PutNode(NodeInfo { level, ..node(id, &host, site) }));
    }
    fixture.ok(Change::PutStore(store(1, 3, &[1, 2, 3])));
    fixture.ok(Change::SetLevel(level));
    fixture
}

fn home(node: u64) -> Change {
    Change::PutStore(store(1, node, &[1, 2, 3]))
}

fn set_site(node: u64, site: &str) -> Change {
    Change::SetSite { node, site: site.into() }
}

fn assign(site: &str) -> Change {
    Change::put(StoreId(1), &StoreSite { site: site.into() })
}

fn branch(independent: bool) -> Change {
    Change::put("b".to_owned(), &Branch { independent })
}

fn remove(id: u64) -> Change {
    Change::RemoveNode { id, force: false }
}

#[test]
fn store_keeps_its_site_unless_an_administrator_changes_it() {
    let level = Rule::StoreSites.level();
    for (level, changes, expected) in [
        (level, vec![], "b"),
        (level, vec![home(1)], "b"),
        (level - 1, vec![home(1)], "a"),
        (level, vec![home(1), home(2)], "b"),
        (level, vec![remove(3)], "b"),
        (level, vec![assign("a")], "a"),
        (level, vec![set_site(3, "c")], "c"),
        (level, vec![set_site(4, "c")], "b"),
        (level, vec![home(1), home(3), set_site(3, "c")], "c"),
        // A store that is away follows neither its temporary home nor one of several nodes.
        (level, vec![home(1), set_site(1, "c")], "b"),
        (level, vec![home(1), set_site(3, "c")], "b"),
        (level, vec![home(1), set_site(3, "c"), set_site(4, "c")], "c"),
    ] {
        let mut fixture = two_sites(level);
        let text = format!("{changes:?}");
        fixture.ok(Change::All(changes));
        let site = fixture.shared.index.read().store_site(StoreId(1));
        assert_eq!(site.as_deref(), Some(expected), "{text}");
    }
}

#[test]
fn replicas_of_an_independent_branch_follow_its_size() {
    for (changes, expected) in [
        (vec![branch(true)], 3),
        (vec![remove(4)], 3),
        (vec![remove(4), branch(false)], 3),
        (vec![remove(4), branch(true)], 2),
        (vec![branch(true), remove(4)], 2),
        (vec![branch(true), set_site(4, "a")], 2),
        (vec![remove(4), branch(true), set_site(2, "b")], 3),
        (vec![remove(4), branch(true), set_site(3, "renamed")], 2),
        (vec![remove(4), branch(true), set_site(3, "a")], 3),
        (vec![remove(4), branch(true), branch(false)], 3),
        (vec![remove(4), branch(true), Change::remove::<Branch>("b".into())], 3),
        (vec![remove(4), branch(true), assign("a")], 3),
        (vec![remove(4), assign("a"), branch(true), assign("b")], 2),
    ] {
        let mut fixture = two_sites(Rule::StoreSites.level());
        let text = format!("{changes:?}");
        fixture.ok(Change::All(changes));
        assert_eq!(fixture.shared.index.read().configuration.stores[0].wanted, expected, "{text}");
    }
}
