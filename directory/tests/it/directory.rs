//! Tests the directory on a real node with a real Raft log.

use std::{path::Path, time::Duration};

use posthouse_cluster::{Environment, Node, NodeId, NodeOptions, Timestamp};
use posthouse_directory::{
    Account, AccountFilter, AccountId, AccountKind, Actor, Change, ChangeError, ChangeRefusedError,
    DeliveryTarget, Directory, DirectoryOptions, DirectoryUpdate, Domain, DomainId, NodeInfo,
    Person, PersonQuery, Rights, SettingChange, StoreId, StoreInfo, User, key, new_id,
};

async fn open(folder: &Path) -> (Node, Directory) {
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    (node, directory)
}

fn actor() -> Actor {
    Actor::System("test".into())
}

fn user(domain: DomainId, name: &str) -> Account {
    Account {
        display_name: format!("{name} of the test"),
        ..Account::new(AccountId(new_id()), domain, name, AccountKind::User(User::default()))
    }
}

fn put(account: &Account) -> Change {
    Change::PutAccount(Box::new(account.clone()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn changes_are_visible_immediately_and_after_restart() {
    let folder = tempfile::tempdir().unwrap();
    let (node, directory) = open(folder.path()).await;
    assert!(!directory.is_set_up());
    let domain = DomainId(new_id());
    let mut updates = directory.updates();
    directory
        .change(
            actor(),
            Change::PutDomain(Domain {
                id: domain,
                name: "Example.test".into(),
                aliases: vec!["example.org".into()],
                primary: true,
                description: String::new(),
            }),
        )
        .await
        .unwrap();
    // The first change of a new directory is preceded by the one that sets its level.
    for _ in 0..2 {
        assert_eq!(updates.recv().await, Ok(DirectoryUpdate::Configuration));
    }
    assert!(directory.is_set_up());
    assert_eq!(directory.level(), posthouse_cluster::LEVEL);
    let mut anna = user(domain, "anna");
    anna.kind = AccountKind::User(User {
        rights: Rights::Full,
        person: Person { photo: Some(b"\xFF\xD8jpeg".to_vec()), ..Person::default() },
        ..User::default()
    });
    directory.change(actor(), put(&anna)).await.unwrap();
    assert_eq!(updates.recv().await, Ok(DirectoryUpdate::Account(anna.id)));
    let refused = directory.change(actor(), put(&user(domain, "ANNA"))).await;
    assert!(
        matches!(refused, Err(ChangeError::Refused(ChangeRefusedError::AddressTaken { .. }))),
        "{refused:?}"
    );
    let setting = SettingChange { name: key::LDAP_SIZE_LIMIT.into(), value: Some("77".into()) };
    let store = StoreInfo { id: StoreId(1), home: 1, replicas: vec![1], ..Default::default() };
    let host = NodeInfo {
        id: 1,
        host: "mail.example.test".into(),
        site: "here".into(),
        ..NodeInfo::default()
    };
    for change in [Change::Set(setting), Change::PutStore(store), Change::PutNode(host)] {
        directory.change(actor(), change).await.unwrap();
    }
    let secret = Change::PutSecret { name: "keytab".into(), ciphertext: vec![1, 2, 3] };
    directory.change(actor(), secret).await.unwrap();
    let expires = directory.environment().clock.now().after(Duration::from_secs(3_600));
    let ephemeral = Change::PutEphemeral {
        space: "session".into(),
        key: vec![5],
        value: Some(vec![6]),
        expires,
        only_new: false,
    };
    directory.change(actor(), ephemeral).await.unwrap();
    assert_contents(&directory, &anna).await;
    let entries = directory.search_audit_log(None, 100, |_| true).await.unwrap();
    node.shutdown().await.unwrap();
    drop((node, directory));

    let (node, directory) = open(folder.path()).await;
    assert_contents(&directory, &anna).await;
    assert_eq!(directory.search_audit_log(None, 100, |_| true).await.unwrap(), entries);
    directory.change(actor(), put(&user(domain, "bob"))).await.unwrap();
    assert!(directory.user_by_login("bob").is_some());
    node.shutdown().await.unwrap();
}

async fn assert_contents(directory: &Directory, anna: &Account) {
    let found = directory.user_by_login("Anna").unwrap();
    assert_eq!(found.id, anna.id);
    assert_eq!(found.user().unwrap().person.photo, None, "photos are read on their own");
    assert_eq!(directory.photo(anna.id).await.unwrap().as_deref(), Some(&b"\xFF\xD8jpeg"[..]));
    assert_eq!(directory.resolve("anna@example.org").targets, [DeliveryTarget::Mailbox(anna.id)]);
    assert_eq!(directory.address_of(&found).as_deref(), Some("anna@example.test"));
    assert_eq!(directory.rights(anna.id), Rights::Full);
    assert_eq!(directory.integer(key::LDAP_SIZE_LIMIT), 77);
    assert_eq!(directory.integer(key::SMTP_MAX_RECIPIENTS), 500);
    assert_eq!(directory.stores()[0].id, StoreId(1));
    assert_eq!(directory.nodes()[0].host, "mail.example.test");
    assert_eq!(directory.secret("keytab").unwrap().as_slice(), [1, 2, 3]);
    assert_eq!(directory.ephemeral("session", &[5]).unwrap().as_slice(), [6]);
    assert_eq!(directory.domain_by_name("EXAMPLE.org").unwrap().name, "example.test");
    for (created_before, excluded, total) in [
        (None, vec![], 1),
        (None, vec![anna.id], 0),
        (Some(Timestamp(0)), vec![], 0),
        (Some(Timestamp(u64::MAX)), vec![AccountId(new_id())], 1),
    ] {
        let excluded = excluded.into_iter().collect();
        let listing =
            AccountFilter { created_before, excluded, limit: 10, ..AccountFilter::default() };
        assert_eq!(directory.list(&listing).1, total, "{listing:?}");
    }
    let listing =
        AccountFilter { contains: "of the".into(), limit: 10, ..AccountFilter::default() };
    assert_eq!(directory.list(&listing).1, 1);
    let mut people = Vec::new();
    let query = PersonQuery { contains_any: vec!["ANNA@".into()], ..PersonQuery::default() };
    directory.search_people(&query, &mut |_, account| {
        people.push(account.primary_address().to_owned());
        true
    });
    assert_eq!(people, ["anna@example.test"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn audit_searches_leave_a_reader_for_photos() {
    let folder = tempfile::tempdir().unwrap();
    let (node, directory) = open(folder.path()).await;
    directory.change(actor(), Change::Audit("a line".into())).await.unwrap();
    let (release, wait) = std::sync::mpsc::channel::<()>();
    let wait = std::sync::Arc::new(std::sync::Mutex::new(wait));
    let (started, mut first) = tokio::sync::mpsc::unbounded_channel();
    let searches: Vec<_> = (0..4)
        .map(|_| {
            let (directory, wait, started) = (directory.clone(), wait.clone(), started.clone());
            tokio::spawn(async move {
                let slow = move |_: &_| {
                    started.send(()).unwrap();
                    wait.lock().unwrap().recv().is_err()
                };
                directory.search_audit_log(None, 1, slow).await
            })
        })
        .collect();
    first.recv().await.unwrap();
    let photo = directory.photo(AccountId(new_id()));
    let photo = tokio::time::timeout(Duration::from_secs(10), photo).await;
    drop(release);
    assert_eq!(photo.expect("all readers search").unwrap(), None);
    for search in searches {
        assert_eq!(search.await.unwrap().unwrap().len(), 1);
    }
    node.shutdown().await.unwrap();
}
