use std::sync::Arc;

use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{Actor, Change, DirectoryOptions, SettingChange, fresh_id, key};

use super::*;
use crate::tree::{Fixed, Tree};

fn list_key(base: &str) -> ListKey {
    ListKey {
        base: base.into(),
        scope: LdapSearchScope::Subtree,
        filter: LdapFilter::Present("cn".into()),
        sort: Vec::new(),
        language: String::new(),
        viewer: None,
        contacts: Vec::new(),
        domain: None,
    }
}

fn entries(count: usize) -> Vec<Entry> {
    let fixed = Arc::new(Fixed { dn: String::new(), attributes: Vec::new() });
    vec![Entry::Fixed(fixed); count]
}

async fn directory(folder: &std::path::Path) -> (Node, Directory) {
    let options = NodeOptions::alone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    (node, directory)
}

#[tokio::test]
async fn lists_give_way_to_pages_end_unused_and_go_with_a_change() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = directory(folder.path()).await;
    let shelf = Shelf::new(80);
    let lists = Lists::new(&directory, shelf.clone());
    let begin = Instant::now();
    for base in ["a", "b"] {
        let (_, generation) = lists.find(&list_key(base), begin);
        assert!(lists.keep(list_key(base), entries(40), generation, begin).is_some());
    }
    assert!(lists.find(&list_key("a"), begin).0.is_some(), "asked for after the other one");
    let anna = AccountId(fresh_id());
    let place = lists.make_room(10, Some(anna), begin).unwrap();
    assert!(lists.find(&list_key("b"), begin).0.is_none(), "gave way");
    assert!(lists.find(&list_key("a"), begin).0.is_some());
    assert_eq!(lists.make_room(1, Some(anna), begin).unwrap_err(), Full::Share);
    assert!(
        lists.find(&list_key("a"), begin).0.is_some(),
        "nothing gives way to more than a share"
    );
    drop(place);

    let nearly = begin + UNUSED - Duration::from_secs(1);
    assert!(lists.find(&list_key("a"), nearly).0.is_some());
    lists.tidy(begin + UNUSED);
    assert_eq!(shelf.used(), 40, "it was asked for meanwhile");
    lists.tidy(nearly + UNUSED);
    assert_eq!(shelf.used(), 0);

    let (_, generation) = lists.find(&list_key("a"), begin);
    lists.keep(list_key("a"), entries(40), generation, begin).unwrap();
    let value = Some("\"sv\"".to_owned());
    let change = Change::Set(SettingChange { name: key::LDAP_SORT_LANGUAGE.into(), value });
    directory.change(Actor::System("test".into()), change).await.unwrap();
    assert!(lists.find(&list_key("a"), begin).0.is_none(), "something was changed");
    assert_eq!(shelf.used(), 0);
}

#[tokio::test]
async fn sorting_ends_when_its_time_is_over() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = directory(folder.path()).await;
    let tree = Tree::new(&directory);
    let key = SortKey { attribute: "cn".into(), rule: None, reverse: false };
    let order = crate::order::Order::new(&[key], "").unwrap();
    assert_eq!(order.sort(entries(3), &tree, &|| false).map(|sorted| sorted.len()), Some(3));
    assert!(order.sort(entries(3), &tree, &|| true).is_none());
}

#[tokio::test]
async fn lists_are_shared_but_those_that_depend_on_who_looks() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = directory(folder.path()).await;
    let anna = AccountId(fresh_id());
    let tree = Tree::new(&directory).seen_by(Some(anna));
    for (base, scope, own) in [
        ("dc=example,dc=test", LdapSearchScope::Subtree, false),
        ("ou=people,dc=example,dc=test", LdapSearchScope::OneLevel, false),
        ("", LdapSearchScope::Subtree, false),
        ("", LdapSearchScope::Base, true),
        ("fn=ContactRoot", LdapSearchScope::Subtree, true),
        ("cn=anna, FN=contactroot", LdapSearchScope::Subtree, true),
    ] {
        assert_eq!(tree.viewer_of(base, &scope), own.then_some(anna), "{base}");
    }
}
