use std::sync::Arc;

use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{Actor, Change, DirectoryOptions, SettingChange, key, new_id};

use super::*;
use crate::tree::{DirectoryTree, StaticEntry};

fn list_key(base: &str) -> VlvCacheKey {
    VlvCacheKey {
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

fn entries(count: usize) -> Vec<TreeEntry> {
    let fixed = Arc::new(StaticEntry { dn: String::new(), attributes: Vec::new() });
    vec![TreeEntry::Static(fixed); count]
}

async fn directory(folder: &std::path::Path) -> (Node, Directory) {
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    (node, directory)
}

#[tokio::test]
async fn lists_are_evicted_for_pages_when_idle_and_on_change() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = directory(folder.path()).await;
    let pool = ResultPool::new(80);
    let cache = VlvCache::new(&directory, pool.clone());
    let begin = Instant::now();
    for base in ["a", "b"] {
        let (_, generation) = cache.get(&list_key(base), begin);
        assert!(cache.insert(list_key(base), entries(40), generation, begin).is_some());
    }
    assert!(cache.get(&list_key("a"), begin).0.is_some(), "asked for after the other one");
    let anna = AccountId(new_id());
    let reservation = cache.reserve_evicting(10, Some(anna), begin).unwrap();
    assert!(cache.get(&list_key("b"), begin).0.is_none(), "gave way");
    assert!(cache.get(&list_key("a"), begin).0.is_some());
    assert_eq!(cache.reserve_evicting(1, Some(anna), begin).unwrap_err(), PoolError::UserLimit);
    assert!(cache.get(&list_key("a"), begin).0.is_some(), "nothing gives way to more than a share");
    drop(reservation);

    let nearly = begin + IDLE_TIMEOUT - Duration::from_secs(1);
    assert!(cache.get(&list_key("a"), nearly).0.is_some());
    cache.prune(begin + IDLE_TIMEOUT);
    assert_eq!(pool.used(), 40, "it was asked for meanwhile");
    cache.prune(nearly + IDLE_TIMEOUT);
    assert_eq!(pool.used(), 0);

    let (_, generation) = cache.get(&list_key("a"), begin);
    cache.insert(list_key("a"), entries(40), generation, begin).unwrap();
    let value = Some("\"sv\"".to_owned());
    let change = Change::Set(SettingChange { name: key::LDAP_SORT_LANGUAGE.into(), value });
    directory.change(Actor::System("test".into()), change).await.unwrap();
    assert!(cache.get(&list_key("a"), begin).0.is_none(), "something was changed");
    assert_eq!(pool.used(), 0);
}

#[tokio::test]
async fn sorting_stops_at_the_deadline() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = directory(folder.path()).await;
    let tree = DirectoryTree::new(&directory);
    let key = SortKey { attribute: "cn".into(), rule: None, reverse: false };
    let order = crate::sort::SortOrder::new(&[key], "").unwrap();
    assert_eq!(order.sort(entries(3), &tree, &|| false).map(|sorted| sorted.len()), Some(3));
    assert!(order.sort(entries(3), &tree, &|| true).is_none());
}

#[tokio::test]
async fn lists_are_shared_unless_they_depend_on_the_viewer() {
    let folder = tempfile::tempdir().unwrap();
    let (_node, directory) = directory(folder.path()).await;
    let anna = AccountId(new_id());
    let tree = DirectoryTree::new(&directory).with_viewer(Some(anna));
    for (base, scope, own) in [
        ("dc=example,dc=test", LdapSearchScope::Subtree, false),
        ("ou=people,dc=example,dc=test", LdapSearchScope::OneLevel, false),
        ("", LdapSearchScope::Subtree, false),
        ("", LdapSearchScope::Base, true),
        ("fn=ContactRoot", LdapSearchScope::Subtree, true),
        ("cn=anna, FN=contactroot", LdapSearchScope::Subtree, true),
    ] {
        assert_eq!(tree.viewer_if_relevant(base, &scope), own.then_some(anna), "{base}");
    }
}
