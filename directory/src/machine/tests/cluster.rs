//! Tests of nodes, invitations, levels and stores.

use posthouse_cluster::{LEVEL, StateMachine, Timestamp, binary};

use crate::{
    AccountKind, Change, ChangeRefusedError, DirectoryUpdate, Invite, JoinInfo, JoinedNode,
    MembershipState, NodeInfo, SettingChange, StoreId, StoreInfo, User, key,
    machine::DirectoryMachine,
    shared_index::SharedIndex,
    testing::{TestDirectory, id, user},
};

const MINUTE: u64 = 60_000;

/// Creates a level 2 cluster that consists of node 1 and store 1.
pub(super) fn cluster() -> TestDirectory {
    let mut fixture = TestDirectory::at_level_1();
    fixture.ok(Change::PutNode(node(1, "one.example.test", "a")));
    fixture.ok(Change::PutStore(store(1, 1, &[1])));
    fixture.ok(Change::SetLevel(2));
    fixture
}

pub(super) fn node(id: u64, host: &str, site: &str) -> NodeInfo {
    let (host, site) = (host.into(), site.into());
    NodeInfo { id, host, site, level: 2, key: vec![id as u8; 32], ..NodeInfo::default() }
}

pub(super) fn store(id: u64, home: u64, replicas: &[u64]) -> StoreInfo {
    StoreInfo { id: StoreId(id), home, replicas: replicas.to_vec(), ..StoreInfo::default() }
}

fn invite(number: u8, expires: u64, host: Option<&str>) -> Change {
    Change::PutInvite(Invite {
        id: [number; 16],
        verifier: vec![9; 32],
        created: Timestamp(0),
        expires: Timestamp(expires),
        by: crate::Actor::System("test".into()),
        host: host.map(Into::into),
        used: None,
        revoked: false,
    })
}

fn join_info(number: u8, key: u8, host: &str) -> JoinInfo {
    JoinInfo {
        invite: [number; 16],
        key: vec![key; 32],
        host: host.into(),
        site: "a".into(),
        links: vec!["two.example.test:4041".into()],
        version: "0.1.0".into(),
        level: 2,
    }
}

fn join(
    fixture: &mut TestDirectory,
    info: JoinInfo,
) -> Result<Option<JoinedNode>, ChangeRefusedError> {
    fixture.run(Change::Join(Box::new(info))).map(|outcome| outcome.joined)
}

fn joined(node: u64, store: u64) -> Option<JoinedNode> {
    Some(JoinedNode { node, store: StoreId(store) })
}

fn stored_user(fixture: &TestDirectory, number: u128) -> User {
    match fixture.account(id(number)).kind {
        AccountKind::User(user) => user,
        other => panic!("{other:?}"),
    }
}

#[test]
fn invitation_admits_one_node() {
    let mut fixture = cluster();
    let far_future = 1_000 * MINUTE;
    for (number, expires, host) in [
        (1, far_future, None),
        (2, 1, None),
        (3, far_future, None),
        (4, far_future, Some("Four.Example.Test")),
        (5, far_future, None),
    ] {
        fixture.ok(invite(number, expires, host));
    }
    assert_eq!(fixture.run(invite(1, far_future, None)).unwrap_err(), ChangeRefusedError::Exists);
    fixture.ok(Change::RevokeInvite([3; 16]));
    let two = "two.example.test";
    let old = JoinInfo { level: 1, ..join_info(5, 55, "five.example.test") };
    for (info, outcome) in [
        (join_info(99, 20, two), Err(ChangeRefusedError::InviteUnknown)),
        (join_info(2, 20, two), Err(ChangeRefusedError::InviteExpired)),
        (join_info(3, 20, two), Err(ChangeRefusedError::InviteRevoked)),
        (join_info(4, 20, two), Err(ChangeRefusedError::InviteHost("four.example.test".into()))),
        (join_info(1, 20, "no host"), Err(ChangeRefusedError::BadName("no host".into()))),
        (join_info(1, 1, two), Err(ChangeRefusedError::KeyTaken(1))),
        (
            join_info(1, 20, "ONE.example.test"),
            Err(ChangeRefusedError::HostTaken { host: "one.example.test".into(), node: 1 }),
        ),
        (join_info(1, 20, two), Ok(joined(2, 2))),
        // A retry after a lost response gets the same result.
        (join_info(1, 20, two), Ok(joined(2, 2))),
        (join_info(1, 21, two), Err(ChangeRefusedError::InviteUsed(2))),
        (join_info(4, 40, "four.example.test"), Ok(joined(3, 3))),
    ] {
        assert_eq!(join(&mut fixture, info.clone()), outcome, "{info:?}");
    }
    assert!(matches!(join(&mut fixture, old), Err(ChangeRefusedError::BadLevel { level: 2, .. })));
    for change in [Change::RevokeInvite([1; 16]), Change::RevokeInvite([98; 16])] {
        assert!(fixture.run(change).is_err());
    }
    let index = fixture.shared.index.read();
    let two = &index.configuration.nodes[1];
    assert_eq!(
        (two.id, two.host.as_str(), two.state),
        (2, "two.example.test", MembershipState::Active)
    );
    assert_eq!(two.key, [20; 32]);
    assert!(two.joined.0 > 0);
    let stores = &index.configuration.stores;
    assert_eq!((stores[1].home, &stores[1].replicas[..], stores[1].wanted), (2, &[2][..], 3));
    let shown = format!("{:?}", index.configuration.invites);
    assert!(!shown.contains('9'), "the verifier is not shown: {shown}");
}

#[test]
fn joined_node_store_uses_configured_replica_count() {
    let mut fixture = cluster();
    let name = key::CLUSTER_REPLICAS.to_owned();
    fixture.ok(Change::Set(SettingChange { name, value: Some("5".into()) }));
    fixture.ok(invite(1, 1_000 * MINUTE, None));
    join(&mut fixture, join_info(1, 20, "two.example.test")).unwrap();
    assert_eq!(fixture.shared.index.read().configuration.stores[1].wanted, 5);
}

#[test]
fn open_invitations_are_limited_and_old_ones_are_evicted() {
    let mut fixture = cluster();
    let far_future = 1_000 * MINUTE;
    let invite_id = |number: u32| {
        let mut id = [0; 16];
        id[..4].copy_from_slice(&number.to_be_bytes());
        id
    };
    let numbered = |number: u32, expires: u64| {
        let Change::PutInvite(mut invite) = invite(0, expires, None) else { unreachable!() };
        invite.id = invite_id(number);
        Change::PutInvite(invite)
    };
    fixture.ok(Change::All((0..2).map(|number| numbered(number, 1)).collect()));
    fixture.ok(Change::All((2..1_000).map(|number| numbered(number, far_future)).collect()));
    fixture.ok(Change::All((1_000..1_002).map(|number| numbered(number, far_future)).collect()));
    assert_eq!(fixture.shared.index.read().configuration.invites.len(), 1_000);
    assert!(fixture.run(numbered(1_002, far_future)).is_err());
    fixture.ok(Change::RevokeInvite(invite_id(500)));
    fixture.ok(numbered(1_002, far_future));
    assert_eq!(fixture.shared.index.read().configuration.invites.len(), 1_000);
}

#[test]
fn ids_are_never_reused_and_removed_node_cannot_rejoin() {
    let mut fixture = cluster();
    for number in 1..=4 {
        fixture.ok(invite(number, 1_000 * MINUTE, None));
    }
    assert_eq!(join(&mut fixture, join_info(1, 20, "two.example.test")), Ok(joined(2, 2)));
    fixture.ok(Change::RemoveNode { id: 2, force: false });
    fixture.ok(Change::RemoveNode { id: 2, force: false });
    for change in [
        Change::NodeReport {
            id: 2,
            links: Vec::new(),
            key: None,
            version: String::new(),
            level: 2,
        },
        Change::PutNode(node(2, "two.example.test", "a")),
        Change::SetNodeState { node: 2, state: MembershipState::Active },
        Change::SetSite { node: 2, site: "b".into() },
        Change::PutStore(store(1, 1, &[1, 2])),
    ] {
        assert_eq!(fixture.run(change).unwrap_err(), ChangeRefusedError::NodeRemoved(2));
    }
    // The node can rejoin neither with its old invitation nor with its old key.
    assert_eq!(
        join(&mut fixture, join_info(1, 20, "two.example.test")),
        Err(ChangeRefusedError::NodeRemoved(2))
    );
    assert_eq!(
        join(&mut fixture, join_info(2, 20, "two.example.test")),
        Err(ChangeRefusedError::KeyTaken(2))
    );
    // The node's store is empty and retired, and its id is not reused.
    fixture.ok(Change::RemoveStore(StoreId(2)));
    assert_eq!(join(&mut fixture, join_info(2, 22, "two.example.test")), Ok(joined(3, 3)));
    let index = fixture.shared.index.read();
    let removed = &index.configuration.nodes[1];
    assert_eq!((removed.id, removed.state), (2, MembershipState::Removed));
    assert!(removed.removed.is_some());
}

#[test]
fn removing_node_with_only_replica_requires_force() {
    let mut fixture = cluster();
    fixture.ok(Change::PutNode(node(2, "two.example.test", "a")));
    assert_eq!(
        fixture.run(Change::RemoveNode { id: 9, force: true }).unwrap_err(),
        ChangeRefusedError::NotFound("node 9".into())
    );
    fixture.put(user(10, "anna", &[]));
    fixture.ok(Change::PutStore(store(2, 2, &[2])));
    fixture.put(user(11, "bob", &[]));
    assert_eq!(stored_user(&fixture, 11).store, Some(StoreId(2)));
    let refused = fixture.run(Change::RemoveNode { id: 2, force: false }).unwrap_err();
    let ChangeRefusedError::WouldLoseMailboxes(text) = refused else { panic!("{refused:?}") };
    assert!(
        text.contains("store 2 with 1 mailboxes") && text.contains("two.example.test"),
        "{text}"
    );

    // If the store has another replica, that node becomes its home.
    fixture.ok(Change::PutStore(store(2, 2, &[1, 2])));
    fixture.ok(Change::RemoveNode { id: 2, force: false });
    let stores = fixture.shared.index.read().configuration.stores.clone();
    assert_eq!((stores[1].home, &stores[1].replicas[..]), (1, &[1][..]));
    assert_eq!(stored_user(&fixture, 11).store, Some(StoreId(2)), "nothing was lost");

    // A forced removal loses the store, and its mailboxes are recreated in another store.
    fixture.ok(Change::PutNode(node(3, "three.example.test", "a")));
    fixture.ok(Change::PutStore(store(3, 3, &[3])));
    fixture.put(user(12, "carl", &[]));
    assert_eq!(stored_user(&fixture, 12).store, Some(StoreId(3)));
    fixture.ok(Change::RemoveNode { id: 3, force: true });
    assert_ne!(stored_user(&fixture, 12).store, Some(StoreId(3)));
    let stores = fixture.shared.index.read().configuration.stores.clone();
    assert!(stores[2].retired && stores[2].replicas.is_empty());
    assert_eq!(
        fixture.run(Change::RemoveNode { id: 1, force: true }).unwrap_err(),
        ChangeRefusedError::LastNode
    );
}

#[test]
fn draining_requires_another_active_node() {
    let mut fixture = cluster();
    let drain = |node| Change::SetNodeState { node, state: MembershipState::Draining };
    assert_eq!(fixture.run(drain(1)).unwrap_err(), ChangeRefusedError::LastNode);
    fixture.ok(Change::PutNode(node(2, "two.example.test", "a")));
    fixture.ok(drain(1));
    assert_eq!(fixture.run(drain(2)).unwrap_err(), ChangeRefusedError::LastNode);
    assert_eq!(
        fixture.run(Change::RemoveNode { id: 2, force: true }).unwrap_err(),
        ChangeRefusedError::LastNode,
        "only one that is being emptied would be left"
    );
    assert!(
        fixture.run(Change::SetNodeState { node: 2, state: MembershipState::Removed }).is_err()
    );
    fixture.ok(Change::SetNodeState { node: 1, state: MembershipState::Active });
}

#[test]
fn level_only_rises_and_requires_support_of_all_members() {
    let mut fixture = TestDirectory::at_level_1();
    fixture.ok(Change::PutNode(NodeInfo { level: 0, ..node(1, "one.example.test", "a") }));
    assert_eq!(fixture.shared.index.read().configuration.level, 1);
    assert_eq!(fixture.shared.index.read().configuration.cluster, None);
    // A single node supports the level that it proposes.
    fixture.ok(Change::SetLevel(2));
    assert_eq!(fixture.shared.index.read().configuration.level, 2);
    let id = fixture.shared.index.read().configuration.cluster;
    assert!(id.is_some());
    fixture.ok(Change::SetLevel(2));
    fixture.ok(Change::PutNode(node(2, "two.example.test", "a")));
    let report = |id, level| Change::NodeReport {
        id,
        links: vec!["[2001:db8::1]:4041".into()],
        key: None,
        version: "0.9".into(),
        level,
    };
    for (change, refused) in [
        (Change::SetLevel(1), "is already at level"),
        (Change::SetLevel(3), "node 1 (one.example.test) supports only level 2, node 2"),
        (report(2, 1), "node 2 supports only level 1"),
    ] {
        let refusal = fixture.run(change.clone()).unwrap_err().to_string();
        assert!(refusal.contains(refused), "{change:?}: {refusal}");
    }
    fixture.ok(report(1, 3));
    let refusal = fixture.run(Change::SetLevel(3)).unwrap_err().to_string();
    assert!(refusal.contains("node 2") && !refusal.contains("node 1"), "{refusal}");
    fixture.ok(report(2, 3));
    fixture.ok(Change::SetLevel(3));
    assert_eq!(
        fixture.shared.index.read().configuration.cluster,
        id,
        "the cluster keeps its number"
    );

    // A release that does not support the cluster level refuses to open the database.
    let newer = LEVEL + 1;
    fixture.ok(report(1, newer));
    fixture.ok(report(2, newer));
    fixture.ok(Change::SetLevel(newer));
    let TestDirectory { folder, machine, .. } = fixture;
    assert_eq!(crate::read_cluster_level(folder.path()).unwrap(), newer, "while it is in use");
    drop(machine);
    let Err(error) = DirectoryMachine::open(folder.path(), std::sync::Arc::new(SharedIndex::new()))
    else {
        panic!("it started");
    };
    assert!(error.to_string().contains(&format!("level {newer}")), "{error}");
}

#[test]
fn node_report_is_validated() {
    let mut fixture = cluster();
    let report = |links: &[&str], key: Option<Vec<u8>>, version: &str| Change::NodeReport {
        id: 1,
        links: links.iter().map(|link| (*link).into()).collect(),
        key,
        version: version.into(),
        level: 2,
    };
    for (change, valid) in [
        (report(&["one.example.test:4041", "192.0.2.1:4041"], None, "1.0"), true),
        (report(&["one.example.test"], None, "1.0"), false),
        (report(&["one.example.test:0"], None, "1.0"), false),
        (report(&[":4041"], None, "1.0"), false),
        (report(&["a\nb:4041"], None, "1.0"), false),
        (report(&["a:1"; 17], None, "1.0"), false),
        (report(&[], Some(vec![1; 31]), "1.0"), false),
        (report(&[], Some(vec![7; 32]), "1.0"), true),
        (report(&[], None, "1\u{7}"), false),
        (report(&[], None, &"x".repeat(256)), false),
    ] {
        assert_eq!(fixture.run(change.clone()).is_ok(), valid, "{change:?}");
    }
    let known = fixture.shared.index.read().configuration.nodes[0].clone();
    assert_eq!(known.key, [7; 32]);
    assert_eq!(known.host, "one.example.test", "a report says nothing of host and site");
    for site in ["", "  ", "a\tb", &"x".repeat(65)] {
        assert!(fixture.run(Change::SetSite { node: 1, site: site.into() }).is_err(), "{site:?}");
    }
    fixture.ok(Change::SetSite { node: 1, site: " Wien ".into() });
    assert_eq!(fixture.shared.index.read().configuration.nodes[0].site, "Wien");
}

#[test]
fn store_changes_are_validated() {
    let mut fixture = cluster();
    fixture.ok(Change::PutNode(node(2, "two.example.test", "a")));
    let wanted = |wanted| StoreInfo { wanted, ..store(1, 1, &[1]) };
    for (info, valid) in [
        (store(1, 1, &[2, 1, 2]), true),
        (store(0, 1, &[1]), false),
        (store(1, 1, &[2]), false),
        (store(1, 1, &[1, 7]), false),
        (wanted(0), false),
        (wanted(5), true),
        (wanted(6), false),
    ] {
        assert_eq!(fixture.run(Change::PutStore(info.clone())).is_ok(), valid, "{info:?}");
    }
    let retire = fixture.run(Change::RetireStore(StoreId(1))).unwrap_err().to_string();
    assert!(retire.contains("only store"), "{retire}");
    fixture.put(user(10, "anna", &[]));
    fixture.ok(Change::PutStore(store(2, 2, &[2])));
    fixture.ok(Change::RetireStore(StoreId(1)));
    fixture.put(user(11, "bob", &[]));
    fixture.put(user(12, "carl", &[]));
    assert_eq!(
        [stored_user(&fixture, 11).store, stored_user(&fixture, 12).store],
        [Some(StoreId(2)); 2]
    );
    for (change, reason) in [
        (Change::RemoveStore(StoreId(2)), "retire it first"),
        (Change::RemoveStore(StoreId(1)), "still has 1 mailboxes"),
        (Change::RemoveStore(StoreId(9)), "no such store 9"),
        (Change::SetStore { account: id(11), store: StoreId(1) }, "is retired"),
    ] {
        let refusal = fixture.run(change).unwrap_err().to_string();
        assert!(refusal.contains(reason), "{refusal}");
    }
    fixture.ok(Change::SetStore { account: id(10), store: StoreId(2) });
    fixture.ok(Change::RemoveStore(StoreId(1)));
}

#[test]
fn new_mailboxes_go_to_least_loaded_store_and_stay() {
    let mut fixture = cluster();
    fixture.ok(Change::PutNode(node(2, "two.example.test", "b")));
    fixture.ok(Change::PutStore(store(2, 2, &[2])));
    let in_site = |number, name: &str, site: &str| Change::PutAccountIn {
        account: Box::new(user(number, name, &[])),
        site: site.into(),
    };
    fixture.put(user(10, "a", &[]));
    fixture.put(user(11, "b", &[]));
    fixture.put(user(12, "c", &[]));
    fixture.ok(in_site(13, "d", "b"));
    let mut named = user(14, "e", &[]);
    if let AccountKind::User(user) = &mut named.kind {
        user.store = Some(StoreId(2));
    }
    fixture.put(named);
    fixture.ok(in_site(15, "f", "nowhere"));
    let stores = |fixture: &TestDirectory| -> Vec<u64> {
        (10..16).map(|n| stored_user(fixture, n).store.unwrap().0).collect()
    };
    assert_eq!(stores(&fixture), [1, 2, 1, 2, 2, 1]);
    let numbers = |fixture: &TestDirectory| {
        fixture.shared.index.read().mailbox_counts.values().copied().collect::<Vec<_>>()
    };
    assert_eq!(numbers(&fixture), [3, 3]);

    // Editing an account does not move its mailbox.
    let mut changed = fixture.account(id(10));
    changed.display_name = "Anna".into();
    if let AccountKind::User(user) = &mut changed.kind {
        user.store = Some(StoreId(2));
    }
    fixture.put(changed);
    assert_eq!((stores(&fixture)[0], fixture.account(id(10)).display_name.as_str()), (1, "Anna"));

    fixture.ok(Change::RemoveAccount(id(15)));
    assert_eq!(numbers(&fixture), [2, 3]);
    fixture.ok(Change::SetNodeState { node: 1, state: MembershipState::Draining });
    fixture.put(user(16, "g", &[]));
    assert_eq!(
        stored_user(&fixture, 16).store,
        Some(StoreId(2)),
        "not on a node that is being emptied"
    );
}

#[test]
fn level_1_commands_and_rows_stay_readable() {
    let mut fixture = TestDirectory::at_level_1();
    // These commands use the level 1 encoding: the variant tag followed by three fields.
    let node = postcard::to_vec(&(13u8, 1u64, "Old.example.test", "here")).unwrap();
    let store = postcard::to_vec(&(14u8, 1u64, 1u64, vec![1u64])).unwrap();
    for (number, change) in [node, store].into_iter().enumerate() {
        let mut command = postcard::to_vec(&(number as u128 + 900, 5u64)).unwrap();
        command.extend(postcard::to_vec(&crate::Actor::System("set-up".into())).unwrap());
        command.extend(change);
        fixture.apply(command.into()).unwrap();
    }
    fixture.put(user(10, "anna", &[]));
    assert_eq!(stored_user(&fixture, 10).store, None, "as level 1 does it");

    // These rows use the level 1 encoding.
    let rows = [
        ("node", binary::encode_after(vec![1], &(1u64, "old.example.test", "here")).unwrap()),
        ("store", binary::encode_after(vec![1], &(1u64, 1u64, vec![1u64])).unwrap()),
    ];
    let db = fixture.machine.db.connection();
    for (table, row) in rows {
        let before: Vec<u8> =
            db.query_row(&format!("select data from {table}"), [], |row| row.get(0)).unwrap();
        assert_eq!(before[0], 2);
        db.execute(&format!("update {table} set data = ?"), [row]).unwrap();
    }
    db.execute_batch("delete from mailbox; delete from mailbox_count; delete from fact").unwrap();
    let TestDirectory { folder, machine, .. } = fixture;
    drop(machine);
    let live = std::sync::Arc::new(SharedIndex::new());
    let mut machine = DirectoryMachine::open(folder.path(), live.clone()).unwrap();
    {
        let index = live.index.read();
        let node = &index.configuration.nodes[0];
        assert_eq!(
            (node.id, node.host.as_str(), node.site.as_str()),
            (1, "old.example.test", "here")
        );
        assert_eq!((node.level, node.state), (1, MembershipState::Active));
        assert_eq!(index.configuration.stores[0], super::cluster::store(1, 1, &[1]));
    }
    let sql = "select number from mailbox_count where store = 1";
    let counted: i64 = machine.db.connection().query_row(sql, [], |row| row.get(0)).unwrap();
    assert_eq!(counted, 1, "mailboxes of before are counted");
    assert!(machine.applied().unwrap().is_some());
}

#[test]
fn level_1_responses_stay_readable() {
    let old: Result<(Vec<crate::Collision>,), ChangeRefusedError> = Ok((Vec::new(),));
    let bytes = postcard::to_vec(&old).unwrap();
    assert_eq!(
        crate::machine::decode_response(&bytes).unwrap(),
        Ok(crate::ChangeOutcome::default())
    );
    let refused: Result<(), _> = Err(ChangeRefusedError::Exists);
    let bytes = postcard::to_vec(&refused).unwrap();
    assert_eq!(crate::machine::decode_response(&bytes).unwrap(), Err(ChangeRefusedError::Exists));
}

#[test]
fn change_wire_tags_are_stable() {
    let number = |change: &Change| postcard::to_vec(change).unwrap()[0];
    for (expected, change) in [
        (0, Change::All(Vec::new())),
        (17, Change::Audit(String::new())),
        (18, Change::PutNode(NodeInfo::default())),
        (19, Change::PutStore(StoreInfo::default())),
        (20, invite(1, 1, None)),
        (22, Change::Join(Box::new(join_info(1, 1, "x")))),
        (26, Change::RemoveNode { id: 1, force: false }),
        (27, Change::SetLevel(2)),
        (28, Change::SetStore { account: id(1), store: StoreId(1) }),
        (32, Change::MoveState { id: 1, state: crate::MoveState::Queued }),
    ] {
        assert_eq!(number(&change), expected, "{change:?}");
    }
}

#[test]
fn node_change_notifies_subscribers() {
    let mut fixture = cluster();
    let mut updates = fixture.shared.updates.subscribe();
    fixture.ok(Change::SetSite { node: 1, site: "b".into() });
    assert_eq!(updates.try_recv(), Ok(DirectoryUpdate::Configuration));
    fixture.ok(Change::SetSite { node: 1, site: "b".into() });
    assert!(updates.try_recv().is_err(), "nothing changed");
}
