//! Tests that sync does not trust destructive results from a faulty LDAP source. Each test checks
//! which accounts keep their mailboxes and what the administrator sees.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountId, Actor, Change, Directory, DirectoryOptions, Domain, DomainId, Kind, Origin,
    SourceId, SourceKind, SourceSpec, SourceTls, State, StoreId, StoreInfo, Target, User, fresh_id,
};
use posthouse_sources::{SourceOptions, SourceStatus, Syncer, SyncerOptions, plan, preview_entry};
use posthouse_tests::fake_ldap::{FakeEntry, FakeLdap, Mood, PASSWORD, READER};

const USERS: u128 = 60;

struct Office {
    fake: FakeLdap,
    directory: Directory,
    syncer: Syncer,
    source: SourceId,
    domain: DomainId,
    _node: Node,
    _folder: tempfile::TempDir,
}

fn actor() -> Actor {
    Actor::System("test".into())
}

fn people() -> Vec<FakeEntry> {
    let mail = |number: u128| format!("user.{number}@example.test");
    (1..=USERS).map(|n| FakeEntry::user(n, &format!("u{n}"), &[&mail(n)])).collect()
}

fn spec(fake: &FakeLdap, domain: DomainId) -> SourceSpec {
    SourceSpec {
        id: SourceId(fresh_id()),
        name: "fake".into(),
        kind: SourceKind::Ldap,
        domain,
        directory_domain: "fake.test".into(),
        controllers: vec![fake.controller.clone()],
        tls: SourceTls::Ldaps,
        ca: fake.ca.clone(),
        bind_name: READER.into(),
        bind_secret: Vec::new(),
        base: String::new(),
        user_filter: String::new(),
        removal_threshold_percent: 10,
        // The tests trigger each sync explicitly.
        enabled: false,
        watermark: None,
        problem: String::new(),
    }
}

impl Office {
    async fn open(entries: Vec<FakeEntry>) -> Result<Self> {
        let fake = FakeLdap::start(entries).await?;
        let folder = tempfile::tempdir()?;
        let options = NodeOptions::alone(NodeId(1), folder.path().join("log"));
        let node = Node::open(Environment::real(), options).await?;
        let options = DirectoryOptions { folder: folder.path().join("directory"), bootstrap: true };
        let directory = Directory::open(&node, options).await?;
        directory.change(actor(), Change::SetLevel(4)).await?;
        let domain = Domain {
            id: DomainId(fresh_id()),
            name: "example.test".into(),
            aliases: Vec::new(),
            primary: true,
            description: String::new(),
        };
        let (spec, id) = (spec(&fake, domain.id), domain.id);
        let source = spec.id;
        let store =
            StoreInfo { id: StoreId(2), home: 1, replicas: vec![1], ..StoreInfo::default() };
        let changes = vec![
            Change::PutDomain(domain),
            Change::PutStore(store),
            Change::PutSource(Box::new(spec)),
        ];
        directory.change(actor(), Change::All(changes)).await?;
        let unseal: posthouse_sources::Unseal = Arc::new(|_| Some(PASSWORD.to_owned()));
        let syncer = Syncer::start(directory.clone(), SyncerOptions { node: NodeId(1), unseal });
        Ok(Self { fake, directory, syncer, source, domain: id, _node: node, _folder: folder })
    }

    async fn sync(&self) -> Result<SourceStatus> {
        self.syncer.sync_now(self.source).await.map_err(anyhow::Error::msg)
    }

    fn spec(&self) -> SourceSpec {
        self.directory.sources().into_iter().find(|s| s.id == self.source).unwrap().as_ref().clone()
    }

    async fn put_spec(&self, adjust: impl FnOnce(&mut SourceSpec)) -> Result<()> {
        let mut spec = self.spec();
        adjust(&mut spec);
        Ok(self.directory.change(actor(), Change::PutSource(Box::new(spec))).await?)
    }

    /// Runs a full sync by clearing the watermark.
    async fn read_anew(&self) -> Result<SourceStatus> {
        self.put_spec(|spec| spec.watermark = None).await?;
        self.sync().await
    }

    /// Returns the account whose mailbox receives the mail for an address.
    fn owner(&self, address: &str) -> Option<AccountId> {
        match self.directory.resolve(address).targets.as_slice() {
            [Target::Mailbox(id)] => Some(*id),
            _ => None,
        }
    }

    fn enabled(&self) -> usize {
        let accounts = posthouse_tests::accounts_of(&self.directory, self.source);
        accounts.iter().filter(|account| account.state == State::Enabled).count()
    }

    fn collision(&self, name: &str) -> Option<String> {
        let all = self.directory.collisions();
        all.into_iter().find(|c| c.name == name).map(|c| c.problems.join("; "))
    }

    fn change_user(&self, number: u128, change: impl FnOnce(&mut FakeEntry)) {
        self.fake.with(|state| {
            let entry = &mut state.entries[usize::try_from(number - 1).unwrap()];
            entry.set("modifyTimestamp", &["20260102000000Z"]);
            change(entry);
        });
    }
}

/// Each case is a behaviour of the directory during a sync, and the problem that is reported to the
/// administrator.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_that_misbehaves_costs_nobody_the_mailbox() -> Result<()> {
    let office = Office::open(people()).await?;
    office.sync().await?;
    assert_eq!(office.enabled(), 60);
    let before = office.directory.accounts_of(office.source);
    let elsewhere = std::net::TcpListener::bind("127.0.0.1:0")?;
    elsewhere.set_nonblocking(true)?;
    let url = format!("ldap://127.0.0.1:{}/dc=fake,dc=test", elsewhere.local_addr()?.port());
    for (mood, says) in [
        (Mood::Empty, "60 of 60 accounts are missing"),
        (Mood::CutAfter(0), "broke off"),
        (Mood::CutAfter(30), "broke off"),
        (Mood::HalfUp, "result 52"),
        (Mood::Referral(url.clone()), "it refers to ldap://127.0.0.1"),
        (Mood::Limit(30), "size limit is reached"),
        (Mood::Garbage, "localhost"),
    ] {
        office.fake.mood(mood.clone());
        let outcome = office.read_anew().await;
        let told = match &outcome {
            Ok(status) => status.problem.clone(),
            Err(error) => error.to_string(),
        };
        ensure!(told.contains(says), "{mood:?}: {told:?} does not say {says:?}");
        assert_eq!(office.spec().problem, told, "{mood:?}: it is kept for the administrator");
        assert_eq!(office.directory.accounts_of(office.source), before, "{mood:?}");
    }
    // References to other servers are not followed, but produce a warning.
    office.fake.mood(Mood::References(url));
    let status = office.read_anew().await?;
    ensure!(
        status.warnings.iter().any(|w| w.contains("fake.test is a domain of its own")),
        "{status:?}"
    );
    ensure!(elsewhere.accept().is_err(), "another server was asked (A22)");
    assert_eq!(office.directory.accounts_of(office.source), before);

    office.fake.mood(Mood::Good);
    let status = office.read_anew().await?;
    ensure!(status.problem.is_empty() && status.changed == 0, "{status:?}");
    assert_eq!(office.spec().problem, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_controller_that_is_silent_or_false_is_passed_over_for_the_next() -> Result<()> {
    let office = Office::open(people()).await?;
    let good = FakeLdap::start(people()).await?;
    let other = FakeLdap::start(Vec::new()).await?;
    // The first controller has an untrusted certificate, the second is not listening, and the third
    // works.
    let dead = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    office
        .put_spec(|spec| {
            spec.controllers = vec![
                other.controller.clone(),
                format!("localhost:{}", dead.port()),
                good.controller.clone(),
            ];
            spec.ca = good.ca.clone();
        })
        .await?;
    let status = office.sync().await?;
    assert_eq!(status.controller, good.controller);
    assert_eq!(office.enabled(), 60);
    assert!(other.with(|state| state.binds.is_empty()), "a false controller heard the password");

    // The controller accepts the connection but never responds.
    good.mood(Mood::Silent);
    let waiting = tokio::time::timeout(Duration::from_secs(3), office.sync()).await;
    assert!(waiting.is_err(), "nothing can have come");
    assert_eq!(office.enabled(), 60, "meanwhile everybody is there");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_is_really_gone_is_disabled_and_many_at_once_are_asked_about() -> Result<()> {
    let office = Office::open(people()).await?;
    office.sync().await?;
    let gone = office.owner("u60@example.test").context("u60")?;
    office.fake.with(|state| _ = state.entries.pop());
    office.read_anew().await?;
    let left = office.directory.account(gone).context("the account stays")?;
    assert_eq!(left.state, State::Disabled(plan::GONE_THERE.into()));
    assert_eq!(office.owner("u60@example.test"), Some(gone), "mail still arrives");

    office.fake.with(|state| state.entries.truncate(40));
    let status = office.read_anew().await?;
    ensure!(status.problem.starts_with("19 of 59 accounts are missing"), "{status:?}");
    assert_eq!(office.enabled(), 59);
    let status = office.syncer.confirm_removals(office.source).await.map_err(anyhow::Error::msg)?;
    assert_eq!((status.disabled, office.enabled()), (19, 40));

    // Users who reappear get their old mailboxes back.
    office.fake.with(|state| state.entries = people());
    office.read_anew().await?;
    assert_eq!(office.enabled(), 60);
    assert_eq!(office.owner("u60@example.test"), Some(gone));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_than_the_threshold_leave_without_a_question_if_another_controller_agrees()
-> Result<()> {
    let office = Office::open(people()).await?;
    let other = FakeLdap::start(people()).await?;
    let both = vec![office.fake.controller.clone(), other.controller.clone()];
    let ca = format!("{}{}", office.fake.ca, other.ca);
    office.put_spec(|spec| (spec.controllers, spec.ca) = (both, ca)).await?;
    office.sync().await?;
    let leave = |fake: &FakeLdap| fake.with(|state| drop(state.entries.drain(50..)));
    leave(&office.fake);
    let asks = async |why: &str| {
        let status = office.read_anew().await?;
        let missing = status.withheld.map(|withheld| withheld.missing);
        ensure!(missing == Some(10) && office.enabled() == 60, "{why}: {status:?}");
        anyhow::Ok(())
    };
    asks("the other has them all").await?;
    other.mood(Mood::Empty);
    asks("the other has nobody").await?;
    other.mood(Mood::HalfUp);
    asks("the other cannot say").await?;
    other.mood(Mood::Good);
    leave(&other);
    let lost = other.with(|state| state.entries.remove(0));
    asks("the other lacks more than those").await?;
    other.with(|state| state.entries.insert(0, lost));
    let status = office.read_anew().await?;
    ensure!((status.disabled, status.withheld) == (10, None), "{status:?}");
    ensure!(
        office.enabled() == 50 && office.spec().problem.is_empty(),
        "{}",
        office.spec().problem
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filter_that_leaves_people_out_is_no_reason_to_disable_them() -> Result<()> {
    let office = Office::open(people()).await?;
    let other = FakeLdap::start(people()).await?;
    let both = vec![office.fake.controller.clone(), other.controller.clone()];
    let ca = format!("{}{}", office.fake.ca, other.ca);
    office.put_spec(|spec| (spec.controllers, spec.ca) = (both, ca)).await?;
    office.sync().await?;
    office.put_spec(|spec| spec.user_filter = "(!(uid=u5*))".into()).await?;
    let status = office.sync().await?;
    ensure!(status.withheld.map(|withheld| withheld.missing) == Some(11), "{status:?}");
    assert_eq!(office.enabled(), 60);
    Ok(())
}

/// Attack A23.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_and_keys_that_come_to_others_do_not_take_the_mailbox_along() -> Result<()> {
    let office = Office::open(people()).await?;
    office.sync().await?;
    let id = |n: u128| office.owner(&format!("user.{n}@example.test")).unwrap();
    let (one, two, three, four) = (id(1), id(2), id(3), id(4));

    // In one sync, a user is renamed and a new user takes the old name.
    office.change_user(1, |entry| {
        entry.dn = "uid=renamed,ou=people,dc=fake,dc=test".into();
        entry.set("uid", &["renamed"]);
    });
    office.fake.with(|state| state.entries.push(FakeEntry::user(101, "u1", &[])));
    // The name of a deleted user appears with a new key.
    office
        .change_user(2, |entry| entry.set("entryUUID", &["00000000-0000-0000-0000-0000000000ff"]));
    // A user claims another user's address and principal name.
    office.change_user(3, |entry| {
        entry.set("mail", &["user.4@example.test", "USER.3@example.test", "u5@example.test"]);
        entry.set("krbPrincipalName", &["u4@FAKE.TEST", "u4@EVIL.TEST"]);
    });
    // Two entries have the same key.
    office.fake.with(|state| {
        let mut twin = FakeEntry::user(6, "twin", &["twin@example.test"]);
        twin.set("modifyTimestamp", &["20260102000000Z"]);
        state.entries.insert(0, twin);
    });
    let status = office.read_anew().await?;
    ensure!(status.warnings.iter().any(|w| w.contains("have the same key")), "{status:?}");

    let renamed = office.directory.account(one).context("u1")?;
    assert_eq!(renamed.name, "renamed");
    assert_eq!(office.owner("renamed@example.test"), Some(one));
    assert_eq!(
        office.owner("u1@example.test"),
        Some(one),
        "the old address stays with the old mailbox"
    );
    ensure!(office.collision("u1").is_some_and(|why| why.contains("u1@example.test")), "not told");

    assert_eq!(office.owner("u2@example.test"), Some(two), "the mailbox stays with the old key");
    let old = office.directory.account(two).context("u2")?;
    assert_eq!(old.state, State::Disabled(plan::GONE_THERE.into()));
    ensure!(office.collision("u2").is_some(), "the new one is not told");

    assert_eq!(office.owner("user.4@example.test"), Some(four));
    assert_eq!(office.owner("user.3@example.test"), Some(three));
    assert_eq!(office.directory.principal("u4@FAKE.TEST").map(|a| a.id), Some(four));
    ensure!(
        office.collision("u3").is_some_and(|why| why.contains("user.4@example.test")),
        "not told"
    );
    ensure!(office.owner("twin@example.test").is_none(), "the twin is mapped");
    assert_eq!(office.directory.account(id(6)).context("u6")?.name, "u6");

    // If every user has a new key, the changes are withheld.
    let before = office.directory.accounts_of(office.source).len();
    office.fake.with(|state| {
        let rebuilt = (1..=USERS).map(|n| FakeEntry::user(n + 1_000, &format!("u{n}"), &[]));
        state.entries = rebuilt.collect();
    });
    let status = office.read_anew().await?;
    ensure!(status.withheld.is_some(), "{status:?}");
    ensure!(status.warnings.iter().any(|w| w.contains("other keys")), "{status:?}");
    ensure!(office.directory.accounts_of(office.source).len() < before + 10, "all were made again");
    assert_eq!(office.owner("u7@example.test"), Some(id(7)));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_local_account_and_another_source_keep_what_they_have() -> Result<()> {
    let office = Office::open(Vec::new()).await?;
    let local = Account {
        id: AccountId(fresh_id()),
        domain: office.domain,
        name: "u1".into(),
        display_name: "Local One".into(),
        addresses: vec!["user.2@example.test".into()],
        origin: Origin::Local,
        state: State::Enabled,
        published: true,
        description: String::new(),
        kind: Kind::User(User { store: Some(StoreId(2)), ..User::default() }),
        created: posthouse_cluster::Timestamp(0),
        changed: posthouse_cluster::Timestamp(0),
    };
    let own = local.id;
    office.directory.change(actor(), Change::PutAccount(Box::new(local))).await?;
    office.fake.with(|state| state.entries = people());
    office.sync().await?;
    assert_eq!(office.owner("u1@example.test"), Some(own), "the local account wins");
    assert_eq!(office.owner("user.2@example.test"), Some(own));
    ensure!(office.collision("u1").is_some() && office.collision("u2").is_some(), "not told");
    assert_eq!(office.enabled(), 59, "the mapped one of that name waits");

    // When a second source has the same users, the first source keeps the names and addresses.
    let second = FakeLdap::start(people()).await?;
    let mut other = spec(&second, office.domain);
    other.directory_domain = "second.test".into();
    let id = other.id;
    office.directory.change(actor(), Change::PutSource(Box::new(other))).await?;
    let before = office.owner("u5@example.test");
    office.syncer.sync_now(id).await.map_err(anyhow::Error::msg)?;
    assert_eq!(office.owner("u5@example.test"), before);
    let late = posthouse_tests::accounts_of(&office.directory, id);
    ensure!(late.iter().all(|account| account.state != State::Enabled), "{late:?}");
    assert_eq!(office.directory.collisions().len(), 62, "each is told");

    // When the local account is removed, the mapped account gets the name automatically.
    office.directory.change(actor(), Change::RemoveAccount(own)).await?;
    office.sync().await?;
    ensure!(office.owner("u1@example.test").is_some_and(|owner| owner != own), "u1 still waits");
    Ok(())
}

/// Attack A20.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_with_filter_characters_are_asked_for_as_they_are() -> Result<()> {
    let office = Office::open(people()).await?;
    let spec = office.spec();
    let options = SourceOptions::default();
    for name in
        ["*", "u*", "u1)(uid=*", "u1)(|(uid=*", "\\2a", "u1\0", "(uid=*)", "uid=*,dc=fake,dc=test"]
    {
        let found = preview_entry(&spec, &options, "example.test", PASSWORD, name).await;
        ensure!(!matches!(found, Ok(Some(_))), "{name:?} found {found:?}");
    }
    let known: String = office.fake.with(|state| format!("{:?}", state.filters));
    for literal in ["\"*\"", "\"u*\"", "\"u1)(uid=*\"", "\"u1)(|(uid=*\"", "\"(uid=*)\""] {
        ensure!(
            known.contains(&format!("\"uid\", {literal}")),
            "{literal} was not asked for literally"
        );
    }
    let found = preview_entry(&spec, &options, "example.test", PASSWORD, "u1").await?;
    ensure!(found.is_some(), "u1 is there");
    Ok(())
}

/// Covers DNs with commas, quotes and non-ASCII letters, a group with 20,000 members, and
/// cyclically nested groups.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_and_odd_groups_have_their_members() -> Result<()> {
    const MANY: u128 = 20_000;
    let mut entries: Vec<FakeEntry> =
        (1..=MANY).map(|n| FakeEntry::user(n, &format!("u{n}"), &[])).collect();
    let odd = [
        "cn=Berg\\2C Anna,ou=people,dc=fake,dc=test",
        "cn=Zoë \\22Zo\\22 Ünal,ou=people,dc=fake,dc=test",
    ];
    for (at, dn) in odd.iter().enumerate() {
        let mut entry = FakeEntry::user(MANY + 1 + at as u128, &format!("odd{at}"), &[]);
        entry.dn = (*dn).to_owned();
        entries.push(entry);
    }
    let everybody: Vec<String> = entries.iter().map(|entry| entry.dn.clone()).collect();
    let respelled = vec![
        "CN=berg\\, anna, OU=People, DC=fake, DC=test".to_owned(),
        "cn=zo\\C3\\AB \\\"zo\\\" ünal,ou=people,dc=fake,dc=test".to_owned(),
        "cn=ring-b,ou=groups,dc=fake,dc=test".to_owned(),
    ];
    entries.push(FakeEntry::group(90_001, "all", "all@example.test", &everybody));
    entries.push(FakeEntry::group(90_002, "ring-a", "ring-a@example.test", &respelled));
    let back = vec!["cn=ring-a,ou=groups,dc=fake,dc=test".to_owned(), everybody[0].clone()];
    entries.push(FakeEntry::group(90_003, "ring-b", "ring-b@example.test", &back));
    let office = Office::open(entries).await?;
    let status = office.sync().await?;
    ensure!(status.problem.is_empty(), "{status:?}");
    let accounts = posthouse_tests::accounts_of(&office.directory, office.source);
    let all = accounts.iter().find(|account| account.name == "all").context("all")?;
    match &all.kind {
        Kind::Group(group) => assert_eq!(group.members.len(), 20_002),
        other => panic!("{other:?}"),
    }
    assert_eq!(office.directory.resolve("ring-a@example.test").targets.len(), 3);
    assert_eq!(office.directory.resolve("ring-b@example.test").targets.len(), 3);
    Ok(())
}
