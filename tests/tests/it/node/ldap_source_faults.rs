//! Tests that sync does not trust destructive results from a faulty LDAP source. Each test checks
//! which accounts keep their mailboxes and what the administrator sees.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountState, Actor, Change, DeliveryTarget, Directory,
    DirectoryOptions, Domain, DomainId, SourceId, SourceKind, SourceSpec, SourceState, SourceTls,
    StoreId, StoreInfo, User, new_id,
};
use posthouse_sources::{SourceOptions, SourceStatus, Syncer, SyncerOptions, preview_entry};
use posthouse_tests::fake_ldap::{FakeEntry, FakeLdap, LdapBehaviour, PASSWORD, READER};

const USER_COUNT: u128 = 60;

struct SyncFixture {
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
    (1..=USER_COUNT).map(|n| FakeEntry::user(n, &format!("u{n}"), &[&mail(n)])).collect()
}

fn spec(fake: &FakeLdap, domain: DomainId) -> SourceSpec {
    SourceSpec {
        id: SourceId(new_id()),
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

impl SyncFixture {
    async fn open(entries: Vec<FakeEntry>) -> Result<Self> {
        let fake = FakeLdap::start(entries).await?;
        let folder = tempfile::tempdir()?;
        let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
        let node = Node::open(Environment::real(), options).await?;
        let options = DirectoryOptions { folder: folder.path().join("directory"), bootstrap: true };
        let directory = Directory::open(&node, options).await?;
        let domain = Domain {
            id: DomainId(new_id()),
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
        let unseal: posthouse_sources::Unseal = Arc::new(|_| Some(PASSWORD.into()));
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
    async fn full_sync(&self) -> Result<SourceStatus> {
        self.put_spec(|spec| spec.watermark = None).await?;
        self.sync().await
    }

    /// Returns the account whose mailbox receives the mail for an address.
    fn owner(&self, address: &str) -> Option<AccountId> {
        match self.directory.resolve(address).targets.as_slice() {
            [DeliveryTarget::Mailbox(id)] => Some(*id),
            _ => None,
        }
    }

    fn enabled(&self) -> usize {
        let accounts = posthouse_tests::accounts_of(&self.directory, self.source);
        accounts.iter().filter(|account| account.state == AccountState::Enabled).count()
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
async fn misbehaving_directory_disables_no_mailbox() -> Result<()> {
    let fixture = SyncFixture::open(people()).await?;
    fixture.sync().await?;
    assert_eq!(fixture.enabled(), 60);
    let before = fixture.directory.accounts_of(fixture.source);
    let referral_target = std::net::TcpListener::bind("127.0.0.1:0")?;
    referral_target.set_nonblocking(true)?;
    let url = format!("ldap://127.0.0.1:{}/dc=fake,dc=test", referral_target.local_addr()?.port());
    for (behaviour, expected_text) in [
        (LdapBehaviour::Empty, "60 of 60 accounts are missing"),
        (LdapBehaviour::CutAfter(0), "was interrupted"),
        (LdapBehaviour::CutAfter(30), "was interrupted"),
        (LdapBehaviour::Unavailable, "result 52"),
        (LdapBehaviour::Referral(url.clone()), "returned a referral to ldap://127.0.0.1"),
        (LdapBehaviour::SizeLimit(30), "size limit of the bind account was reached"),
        (LdapBehaviour::Garbage, "localhost"),
    ] {
        fixture.fake.set_behaviour(behaviour.clone());
        let outcome = fixture.full_sync().await;
        let reported = match &outcome {
            Ok(status) => status.problem.clone(),
            Err(error) => error.to_string(),
        };
        ensure!(
            reported.contains(expected_text),
            "{behaviour:?}: {reported:?} does not say {expected_text:?}"
        );
        assert_eq!(
            fixture.spec().problem,
            reported,
            "{behaviour:?}: it is kept for the administrator"
        );
        assert_eq!(fixture.directory.accounts_of(fixture.source), before, "{behaviour:?}");
    }
    // References to other servers are not followed, but produce a warning.
    fixture.fake.set_behaviour(LdapBehaviour::References(url));
    let status = fixture.full_sync().await?;
    ensure!(
        status.warnings.iter().any(|w| w.contains("fake.test is a separate directory domain")),
        "{status:?}"
    );
    ensure!(referral_target.accept().is_err(), "another server was asked (A22)");
    assert_eq!(fixture.directory.accounts_of(fixture.source), before);

    fixture.fake.set_behaviour(LdapBehaviour::Normal);
    let status = fixture.full_sync().await?;
    ensure!(status.problem.is_empty() && status.changed == 0, "{status:?}");
    assert_eq!(fixture.spec().problem, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_or_untrusted_controller_is_skipped() -> Result<()> {
    let fixture = SyncFixture::open(people()).await?;
    let good = FakeLdap::start(people()).await?;
    let other = FakeLdap::start(Vec::new()).await?;
    // The first controller has an untrusted certificate, the second is not listening, and the third
    // works.
    let dead = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    fixture
        .put_spec(|spec| {
            spec.controllers = vec![
                other.controller.clone(),
                format!("localhost:{}", dead.port()),
                good.controller.clone(),
            ];
            spec.ca = good.ca.clone();
        })
        .await?;
    let status = fixture.sync().await?;
    assert_eq!(status.controller, good.controller);
    assert_eq!(fixture.enabled(), 60);
    assert!(other.with(|state| state.binds.is_empty()), "a false controller heard the password");

    // The controller accepts the connection but never responds.
    good.set_behaviour(LdapBehaviour::Silent);
    let waiting = tokio::time::timeout(Duration::from_secs(3), fixture.sync()).await;
    assert!(waiting.is_err(), "nothing can have come");
    assert_eq!(fixture.enabled(), 60, "meanwhile everybody is there");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_user_is_disabled_and_mass_removal_needs_confirmation() -> Result<()> {
    let fixture = SyncFixture::open(people()).await?;
    fixture.sync().await?;
    let gone = fixture.owner("u60@example.test").context("u60")?;
    fixture.fake.with(|state| _ = state.entries.pop());
    fixture.full_sync().await?;
    let left = fixture.directory.account(gone).context("the account stays")?;
    assert_eq!(left.state, SourceState::Removed.encode());
    assert_eq!(fixture.owner("u60@example.test"), Some(gone), "mail still arrives");

    fixture.fake.with(|state| state.entries.truncate(40));
    let status = fixture.full_sync().await?;
    ensure!(status.problem.starts_with("19 of 59 accounts are missing"), "{status:?}");
    assert_eq!(fixture.enabled(), 59);
    let status =
        fixture.syncer.confirm_removals(fixture.source).await.map_err(anyhow::Error::msg)?;
    assert_eq!((status.disabled, fixture.enabled()), (19, 40));

    // Users who reappear get their old mailboxes back.
    fixture.fake.with(|state| state.entries = people());
    fixture.full_sync().await?;
    assert_eq!(fixture.enabled(), 60);
    assert_eq!(fixture.owner("u60@example.test"), Some(gone));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mass_removal_proceeds_when_second_controller_agrees() -> Result<()> {
    let fixture = SyncFixture::open(people()).await?;
    let other = FakeLdap::start(people()).await?;
    let both = vec![fixture.fake.controller.clone(), other.controller.clone()];
    let ca = format!("{}{}", fixture.fake.ca, other.ca);
    fixture.put_spec(|spec| (spec.controllers, spec.ca) = (both, ca)).await?;
    fixture.sync().await?;
    let leave = |fake: &FakeLdap| fake.with(|state| drop(state.entries.drain(50..)));
    leave(&fixture.fake);
    let expect_withheld = async |reason: &str| {
        let status = fixture.full_sync().await?;
        let missing = status.withheld.map(|withheld| withheld.missing);
        ensure!(missing == Some(10) && fixture.enabled() == 60, "{reason}: {status:?}");
        anyhow::Ok(())
    };
    expect_withheld("the other has them all").await?;
    other.set_behaviour(LdapBehaviour::Empty);
    expect_withheld("the other has nobody").await?;
    other.set_behaviour(LdapBehaviour::Unavailable);
    expect_withheld("the other cannot say").await?;
    other.set_behaviour(LdapBehaviour::Normal);
    leave(&other);
    let lost = other.with(|state| state.entries.remove(0));
    expect_withheld("the other lacks more than those").await?;
    other.with(|state| state.entries.insert(0, lost));
    let status = fixture.full_sync().await?;
    ensure!((status.disabled, status.withheld) == (10, None), "{status:?}");
    ensure!(
        fixture.enabled() == 50 && fixture.spec().problem.is_empty(),
        "{}",
        fixture.spec().problem
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn narrower_filter_does_not_disable_users_without_confirmation() -> Result<()> {
    let fixture = SyncFixture::open(people()).await?;
    let other = FakeLdap::start(people()).await?;
    let both = vec![fixture.fake.controller.clone(), other.controller.clone()];
    let ca = format!("{}{}", fixture.fake.ca, other.ca);
    fixture.put_spec(|spec| (spec.controllers, spec.ca) = (both, ca)).await?;
    fixture.sync().await?;
    fixture.put_spec(|spec| spec.user_filter = "(!(uid=u5*))".into()).await?;
    let status = fixture.sync().await?;
    ensure!(status.withheld.map(|withheld| withheld.missing) == Some(11), "{status:?}");
    assert_eq!(fixture.enabled(), 60);
    Ok(())
}

/// Attack A23.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reassigned_names_and_keys_do_not_transfer_the_mailbox() -> Result<()> {
    let fixture = SyncFixture::open(people()).await?;
    fixture.sync().await?;
    let id = |n: u128| fixture.owner(&format!("user.{n}@example.test")).unwrap();
    let (one, two, three, four) = (id(1), id(2), id(3), id(4));

    // In one sync, a user is renamed and a new user takes the old name.
    fixture.change_user(1, |entry| {
        entry.dn = "uid=renamed,ou=people,dc=fake,dc=test".into();
        entry.set("uid", &["renamed"]);
    });
    fixture.fake.with(|state| state.entries.push(FakeEntry::user(101, "u1", &[])));
    // The name of a deleted user appears with a new key.
    fixture
        .change_user(2, |entry| entry.set("entryUUID", &["00000000-0000-0000-0000-0000000000ff"]));
    // A user claims another user's address and principal name.
    fixture.change_user(3, |entry| {
        entry.set("mail", &["user.4@example.test", "USER.3@example.test", "u5@example.test"]);
        entry.set("krbPrincipalName", &["u4@FAKE.TEST", "u4@EVIL.TEST"]);
    });
    // Two entries have the same key.
    fixture.fake.with(|state| {
        let mut twin = FakeEntry::user(6, "twin", &["twin@example.test"]);
        twin.set("modifyTimestamp", &["20260102000000Z"]);
        state.entries.insert(0, twin);
    });
    let status = fixture.full_sync().await?;
    ensure!(status.warnings.iter().any(|w| w.contains("have the same key")), "{status:?}");

    let renamed = fixture.directory.account(one).context("u1")?;
    assert_eq!(renamed.name, "renamed");
    assert_eq!(fixture.owner("renamed@example.test"), Some(one));
    assert_eq!(
        fixture.owner("u1@example.test"),
        Some(one),
        "the old address stays with the old mailbox"
    );
    ensure!(
        fixture.collision("u1").is_some_and(|reason| reason.contains("u1@example.test")),
        "not told"
    );

    assert_eq!(fixture.owner("u2@example.test"), Some(two), "the mailbox stays with the old key");
    let old = fixture.directory.account(two).context("u2")?;
    assert_eq!(old.state, SourceState::Removed.encode());
    ensure!(fixture.collision("u2").is_some(), "the new one is not told");

    assert_eq!(fixture.owner("user.4@example.test"), Some(four));
    assert_eq!(fixture.owner("user.3@example.test"), Some(three));
    assert_eq!(fixture.directory.user_by_principal("u4@FAKE.TEST").map(|a| a.id), Some(four));
    ensure!(
        fixture.collision("u3").is_some_and(|reason| reason.contains("user.4@example.test")),
        "not told"
    );
    ensure!(fixture.owner("twin@example.test").is_none(), "the twin is mapped");
    assert_eq!(fixture.directory.account(id(6)).context("u6")?.name, "u6");

    // If every user has a new key, the changes are withheld.
    let before = fixture.directory.accounts_of(fixture.source).len();
    fixture.fake.with(|state| {
        let rebuilt = (1..=USER_COUNT).map(|n| FakeEntry::user(n + 1_000, &format!("u{n}"), &[]));
        state.entries = rebuilt.collect();
    });
    let status = fixture.full_sync().await?;
    ensure!(status.withheld.is_some(), "{status:?}");
    ensure!(status.warnings.iter().any(|w| w.contains("different keys")), "{status:?}");
    ensure!(
        fixture.directory.accounts_of(fixture.source).len() < before + 10,
        "all were made again"
    );
    assert_eq!(fixture.owner("u7@example.test"), Some(id(7)));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_accounts_and_first_source_win_name_collisions() -> Result<()> {
    let fixture = SyncFixture::open(Vec::new()).await?;
    let local = Account {
        display_name: "Local One".into(),
        addresses: vec!["user.2@example.test".into()],
        ..Account::new(
            AccountId(new_id()),
            fixture.domain,
            "u1",
            AccountKind::User(User { store: Some(StoreId(2)), ..User::default() }),
        )
    };
    let own = local.id;
    fixture.directory.change(actor(), Change::PutAccount(Box::new(local))).await?;
    fixture.fake.with(|state| state.entries = people());
    fixture.sync().await?;
    assert_eq!(fixture.owner("u1@example.test"), Some(own), "the local account wins");
    assert_eq!(fixture.owner("user.2@example.test"), Some(own));
    ensure!(fixture.collision("u1").is_some() && fixture.collision("u2").is_some(), "not told");
    assert_eq!(fixture.enabled(), 59, "the mapped one of that name waits");

    // When a second source has the same users, the first source keeps the names and addresses.
    let second = FakeLdap::start(people()).await?;
    let mut other = spec(&second, fixture.domain);
    other.name = "second".into();
    other.directory_domain = "second.test".into();
    let id = other.id;
    fixture.directory.change(actor(), Change::PutSource(Box::new(other))).await?;
    let before = fixture.owner("u5@example.test");
    fixture.syncer.sync_now(id).await.map_err(anyhow::Error::msg)?;
    assert_eq!(fixture.owner("u5@example.test"), before);
    let late = posthouse_tests::accounts_of(&fixture.directory, id);
    ensure!(late.iter().all(|account| account.state != AccountState::Enabled), "{late:?}");
    assert_eq!(fixture.directory.collisions().len(), 62, "each is told");

    // When the local account is removed, the mapped account gets the name automatically.
    fixture.directory.change(actor(), Change::RemoveAccount(own)).await?;
    fixture.sync().await?;
    ensure!(fixture.owner("u1@example.test").is_some_and(|owner| owner != own), "u1 still waits");
    Ok(())
}

/// Attack A20.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn filter_characters_in_names_are_escaped() -> Result<()> {
    let fixture = SyncFixture::open(people()).await?;
    let spec = fixture.spec();
    let options = SourceOptions::default();
    for name in
        ["*", "u*", "u1)(uid=*", "u1)(|(uid=*", "\\2a", "u1\0", "(uid=*)", "uid=*,dc=fake,dc=test"]
    {
        let found = preview_entry(&spec, &options, "example.test", PASSWORD, name).await;
        ensure!(!matches!(found, Ok(Some(_))), "{name:?} found {found:?}");
    }
    let known: String = fixture.fake.with(|state| format!("{:?}", state.filters));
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
async fn large_groups_and_unusual_dns_resolve_all_members() -> Result<()> {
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
    let fixture = SyncFixture::open(entries).await?;
    let status = fixture.sync().await?;
    ensure!(status.problem.is_empty(), "{status:?}");
    let accounts = posthouse_tests::accounts_of(&fixture.directory, fixture.source);
    let all = accounts.iter().find(|account| account.name == "all").context("all")?;
    match &all.kind {
        AccountKind::Group(group) => assert_eq!(group.members.len(), 20_002),
        other => panic!("{other:?}"),
    }
    assert_eq!(fixture.directory.resolve("ring-a@example.test").targets.len(), 3);
    assert_eq!(fixture.directory.resolve("ring-b@example.test").targets.len(), 3);
    Ok(())
}
