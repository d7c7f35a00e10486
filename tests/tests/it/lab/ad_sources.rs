//! Tests account sync from a real Active Directory: accounts are created, changed, moved and
//! deleted, and the controller fails and recovers.
//!
//! Requires root; see `tests/lab/README.md`.

use std::{path::Path, sync::Arc};

use anyhow::{Context, Result, ensure};
use posthouse_cluster::{Environment, LEVEL, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountKind, AccountRule, AccountRules, AccountState, Actor, Change, DeliveryTarget,
    Directory, DirectoryOptions, Domain, DomainId, NodeInfo, RuleAttribute, RuleCondition,
    SiteReason, SourceId, SourceKind, SourceSpec, SourceState, SourceTls, StoreId, StoreInfo,
    new_id,
};
use posthouse_sources::{
    SourceError, SourceOptions, SourceStatus, Syncer, SyncerOptions, Watermark, preview,
};
use posthouse_tests::lab::{self, AdLab, AdminOp};
use serde_json::json;

use super::transports::FragmentingProxy;

mod truncating_proxy {
    //! A proxy between a client and a controller that closes the connection after a given number of
    //! response bytes.
    use std::sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    };

    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::{TcpListener, TcpStream},
    };

    pub(crate) struct Proxy {
        pub(crate) port: u16,
        /// The number of response bytes that may still pass, across all connections.
        pub(crate) remaining_bytes: Arc<AtomicU64>,
    }

    pub(crate) async fn listen(address: &str, target: String) -> anyhow::Result<Proxy> {
        let listener = TcpListener::bind(address).await?;
        let port = listener.local_addr()?.port();
        let remaining_bytes = Arc::new(AtomicU64::new(u64::MAX));
        let shared = remaining_bytes.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, target.clone(), shared.clone()));
            }
        });
        Ok(Proxy { port, remaining_bytes })
    }

    async fn relay(
        client: TcpStream,
        target: String,
        remaining_bytes: Arc<AtomicU64>,
    ) -> anyhow::Result<()> {
        let (mut from_client, mut to_client) = client.into_split();
        let (mut from_server, mut to_server) = TcpStream::connect(target).await?.into_split();
        tokio::spawn(async move { tokio::io::copy(&mut from_client, &mut to_server).await });
        let mut buffer = [0; 1_024];
        loop {
            let count = from_server.read(&mut buffer).await?;
            let allowed = remaining_bytes
                .try_update(Ordering::SeqCst, Ordering::SeqCst, |l| {
                    Some(l.saturating_sub(count as u64))
                })
                .unwrap_or_default();
            let pass = count.min(usize::try_from(allowed).unwrap_or(usize::MAX));
            to_client.write_all(buffer.get(..pass).unwrap_or_default()).await?;
            if pass < count || count == 0 {
                return Ok(());
            }
        }
    }
}

/// An in-process directory with the lab's domain as its source.
struct SyncFixture {
    lab: AdLab,
    directory: Directory,
    syncer: Syncer,
    source: SourceId,
    _node: Node,
    _folder: tempfile::TempDir,
}

fn reader_password(lab: &AdLab) -> String {
    lab.account("posthouse-read").password.clone()
}

fn spec(lab: &AdLab, domain: DomainId) -> SourceSpec {
    SourceSpec {
        id: SourceId(new_id()),
        name: "office".into(),
        kind: SourceKind::ActiveDirectory,
        domain,
        directory_domain: lab.dns_domain.clone(),
        controllers: Vec::new(),
        tls: if lab.has_tls { SourceTls::Ldaps } else { SourceTls::Kerberos },
        ca: std::fs::read_to_string(&lab.ca).unwrap(),
        bind_name: format!("posthouse-read@{}", lab.dns_domain),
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

async fn open(folder: &Path) -> Result<(Node, Directory)> {
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await?;
    let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: true };
    let directory = Directory::open(&node, options).await?;
    Ok((node, directory))
}

fn actor() -> Actor {
    Actor::System("test".into())
}

impl SyncFixture {
    async fn open(lab: AdLab, adjust: impl FnOnce(&mut SourceSpec)) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let (node, directory) = open(folder.path()).await?;
        let domain = Domain {
            id: DomainId(new_id()),
            name: "example.test".into(),
            aliases: Vec::new(),
            primary: true,
            description: String::new(),
        };
        let mut spec = spec(&lab, domain.id);
        adjust(&mut spec);
        let source = spec.id;
        let store =
            StoreInfo { id: StoreId(2), home: 1, replicas: vec![1], ..StoreInfo::default() };
        directory
            .change(
                actor(),
                Change::All(vec![
                    Change::PutDomain(domain),
                    Change::PutStore(store),
                    Change::PutSource(Box::new(spec)),
                ]),
            )
            .await?;
        let password = reader_password(&lab);
        let unseal: posthouse_sources::Unseal = Arc::new(move |_| Some(password.as_str().into()));
        let syncer = Syncer::start(directory.clone(), SyncerOptions { node: NodeId(1), unseal });
        Ok(Self { lab, directory, syncer, source, _node: node, _folder: folder })
    }

    async fn sync(&self) -> Result<SourceStatus> {
        self.syncer.sync_now(self.source).await.map_err(anyhow::Error::msg)
    }

    async fn admin(&self, operations: &[AdminOp]) -> Result<SourceStatus> {
        self.lab.admin(operations).await?;
        self.sync().await
    }

    fn spec(&self) -> Arc<SourceSpec> {
        self.directory.sources().into_iter().find(|s| s.id == self.source).unwrap()
    }

    async fn put_spec(&self, adjust: impl FnOnce(&mut SourceSpec)) -> Result<()> {
        let mut spec = self.spec().as_ref().clone();
        adjust(&mut spec);
        Ok(self.directory.change(actor(), Change::PutSource(Box::new(spec))).await?)
    }

    /// Returns a mapped user by sAMAccountName.
    fn user(&self, name: &str) -> Result<Arc<Account>> {
        self.directory
            .user_by_login(&format!("EXAMPLE\\{name}"))
            .with_context(|| format!("no user {name}"))
    }

    fn group(&self, name: &str) -> Result<Arc<Account>> {
        posthouse_tests::accounts_of(&self.directory, self.source)
            .into_iter()
            .find(|a| a.name == name && matches!(a.kind, AccountKind::Group(_)))
            .map(Arc::new)
            .with_context(|| format!("no group {name}"))
    }

    fn enabled(&self) -> usize {
        let accounts = posthouse_tests::accounts_of(&self.directory, self.source);
        accounts.iter().filter(|a| a.state == AccountState::Enabled).count()
    }

    fn recipients(&self, address: &str) -> usize {
        self.directory.resolve(address).targets.len()
    }
}

fn members(group: &Account) -> usize {
    match &group.kind {
        AccountKind::Group(group) => group.members.len(),
        _ => 0,
    }
}

fn name(name: &str) -> String {
    name.to_owned()
}

fn removed_state() -> AccountState {
    SourceState::Removed.encode()
}

#[test]
fn all_domain_accounts_are_mapped() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        let status = fixture.sync().await?;
        ensure!(status.full && status.problem.is_empty(), "{status:?}");

        let alice = fixture.user("alice")?;
        let user = alice.user().context("user")?;
        assert_eq!(fixture.directory.address_of(&alice).as_deref(), Some("alice@example.test"));
        assert_eq!(user.person.title, "Engineer");
        assert_eq!(user.person.mobile, "+49 170 1112233");
        assert_eq!(user.person.postal_address, "Lindenweg 1\n10115 Berlin\nGermany");
        assert_eq!(user.store, Some(StoreId(2)));
        let photo = fixture.directory.photo(alice.id).await?.context("photo")?;
        assert!(photo.starts_with(&[0xff, 0xd8]), "a JPEG");
        for (principal, login) in [
            ("alice@AD.EXAMPLE.TEST", "alice"),
            ("heidi@AD.EXAMPLE.TEST", "heidi"),
            ("heidi\\@corp.example.test@AD.EXAMPLE.TEST", "heidi"),
            ("zoë@AD.EXAMPLE.TEST", "zoë"),
        ] {
            let found =
                fixture.directory.user_by_principal(principal).with_context(|| name(principal))?;
            assert_eq!(found.id, fixture.user(login)?.id, "{principal}");
        }
        assert!(fixture.directory.user_by_principal("alice@CORP.EXAMPLE.TEST").is_none());
        for (address, login) in [
            ("a.adler@example.test", "alice"),
            ("bob@example.test", "bob"),
            ("carol.clark@example.test", "carol"),
            ("carol@example.test", "carol"),
            ("zoe@example.test", "zoë"),
        ] {
            let targets = fixture.directory.resolve(address).targets;
            assert_eq!(targets, [DeliveryTarget::Mailbox(fixture.user(login)?.id)], "{address}");
        }
        assert_eq!(fixture.user("disabled")?.state, SourceState::Disabled.encode());
        assert!(fixture.user("expired")?.user().and_then(|u| u.expires).is_some());
        assert!(fixture.user("alice")?.user().is_some_and(|u| u.expires.is_none()));
        assert!(fixture.user("krbtgt").is_err() && fixture.user("dc1$").is_err());
        // The recipients are alice and bob, plus carol, heidi and juergen through nested groups.
        assert_eq!(fixture.recipients("staff@example.test"), 5);
        // The recipients are bob and the external contact Clara.
        assert_eq!(fixture.recipients("sales@example.test"), 2);
        assert_eq!(members(&*fixture.group("ring-a")?), 2);

        let before = fixture.directory.accounts_of(fixture.source);
        fixture.put_spec(|s| s.watermark = None).await?;
        let again = fixture.sync().await?;
        assert!(again.full && again.changed == 0, "{again:?}");
        let after = fixture.directory.accounts_of(fixture.source);
        assert_eq!(before.len(), after.len());
        Ok(())
    });
}

#[test]
fn user_and_group_changes_sync_incrementally() {
    lab::run_both(|lab| async move {
        let tls = if lab.has_tls { SourceTls::StartTls } else { SourceTls::Kerberos };
        let fixture = SyncFixture::open(lab, |s| s.tls = tls).await?;
        fixture.sync().await?;
        let bob = fixture.user("bob")?;
        let dave = fixture.user("dave")?;

        let status = fixture
            .admin(&[
                AdminOp::AddUser {
                    name: name("nina"),
                    password: None,
                    attributes: json!({"mail": "nina@example.test"}),
                },
                AdminOp::AddMembers { group: name("staff"), members: vec![name("nina")] },
            ])
            .await?;
        assert!(!status.full, "{status:?}");
        assert_eq!(fixture.recipients("nina@example.test"), 1);
        assert_eq!(fixture.recipients("staff@example.test"), 6);

        fixture.admin(&[AdminOp::Rename { name: name("bob"), new_name: name("robert") }]).await?;
        let robert = fixture.user("robert")?;
        assert_eq!((robert.id, robert.name.as_str()), (bob.id, "robert"));
        assert_eq!(
            fixture.directory.resolve("bob@example.test").targets,
            [DeliveryTarget::Mailbox(bob.id)]
        );
        assert_eq!(
            fixture.directory.resolve("robert@example.test").targets,
            [DeliveryTarget::Mailbox(bob.id)]
        );
        assert_eq!(fixture.recipients("staff@example.test"), 6);
        assert!(fixture.directory.user_by_principal("bob@AD.EXAMPLE.TEST").is_none());

        fixture
            .admin(&[
                AdminOp::AddOu { name: name("Vienna") },
                AdminOp::Move { name: name("dave"), ou: name("OU=Vienna") },
            ])
            .await?;
        let moved = fixture.user("dave")?;
        assert_eq!((moved.id, &moved.state), (dave.id, &AccountState::Enabled));
        assert!(format!("{:?}", moved.origin).contains("OU=Vienna"), "{:?}", moved.origin);

        fixture.admin(&[AdminOp::Disable { name: name("dave") }]).await?;
        assert_eq!(fixture.user("dave")?.state, SourceState::Disabled.encode());
        fixture.admin(&[AdminOp::Enable { name: name("dave") }]).await?;
        assert_eq!(fixture.user("dave")?.state, AccountState::Enabled);

        fixture
            .admin(&[
                AdminOp::RemoveMembers { group: name("developers"), members: vec![name("carol")] },
                AdminOp::Modify {
                    name: name("alice"),
                    attributes: json!({"mobile": "+49 1", "thumbnailPhoto": null}),
                },
            ])
            .await?;
        assert_eq!(fixture.recipients("staff@example.test"), 5);
        let alice = fixture.user("alice")?;
        assert_eq!(alice.user().map(|u| u.person.mobile.as_str()), Some("+49 1"));
        assert_eq!(fixture.directory.photo(alice.id).await?, None);

        check_address_precedence(&fixture).await?;

        let quiet = fixture.sync().await?;
        assert_eq!((quiet.changed, quiet.disabled), (0, 0));
        Ok(())
    });
}

/// `SMTP:` takes precedence over `smtp:`, `smtp:` over `mail`, and `mail` over the login name, across incremental syncs.
async fn check_address_precedence(fixture: &SyncFixture) -> Result<()> {
    let add =
        |user: &str, attributes| AdminOp::AddUser { name: name(user), password: None, attributes };
    let set = |user: &str, attributes| AdminOp::Modify { name: name(user), attributes };
    let proxies = |addresses: &[&str]| json!({ "proxyAddresses": addresses });
    let stale = json!({ "mail": "boss@example.test", "proxyAddresses": "SMTP:stale@example.test" });
    for (operations, owner) in [
        (vec![add("boss", json!({})), add("stale", stale)], "stale"),
        (vec![add("second", proxies(&["smtp:boss@example.test"]))], "second"),
        (vec![add("chief", proxies(&["SMTP:boss@example.test"]))], "chief"),
        (vec![set("stale", json!({ "title": "Clerk" }))], "chief"),
        (vec![set("chief", proxies(&["SMTP:chief@example.test"]))], "second"),
        (vec![AdminOp::Delete { name: name("second") }], "stale"),
    ] {
        let status = fixture.admin(&operations).await?;
        ensure!(!status.full, "{status:?}");
        let targets = fixture.directory.resolve("boss@example.test").targets;
        assert_eq!(targets, [DeliveryTarget::Mailbox(fixture.user(owner)?.id)], "{operations:?}");
    }
    Ok(())
}

#[test]
fn dirsync_reports_changes_and_rejected_cookie_forces_full_sync() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        fixture.sync().await?;
        let mark = || fixture.spec().watermark.as_deref().and_then(Watermark::decode);
        ensure!(mark().is_some_and(|mark| mark.uses_dirsync()), "the account for reading may");

        // DirSync reports each change incrementally: a new title, a removed photo and a new member.
        let alice = fixture.user("alice")?.id;
        let set = |attributes| AdminOp::Modify { name: name("alice"), attributes };
        let boss = set(serde_json::json!({ "title": "Boss", "thumbnailPhoto": null }));
        let status = fixture.admin(&[boss]).await?;
        ensure!(!status.full && status.changed == 1, "{status:?}");
        assert_eq!(fixture.user("alice")?.user().context("user")?.person.title, "Boss");
        ensure!(fixture.directory.photo(alice).await?.is_none(), "the photo is gone there");
        let before = members(&*fixture.group("sales")?);
        let join = AdminOp::AddMembers { group: name("sales"), members: vec![name("dave")] };
        ensure!(!fixture.admin(&[join]).await?.full);
        assert_eq!(members(&*fixture.group("sales")?), before + 1);
        let known = mark();
        ensure!(fixture.sync().await?.changed == 0 && mark() == known, "nothing happened");

        for (cookie, full) in [(vec![1, 2, 3], true), (Vec::new(), false)] {
            let mut corrupted = mark().context("no watermark")?;
            corrupted.cookie = cookie;
            fixture.put_spec(|spec| spec.watermark = Some(corrupted.encode())).await?;
            let status = fixture
                .admin(&[set(serde_json::json!({ "title": format!("Boss {full}") }))])
                .await?;
            assert_eq!(status.full, full);
            let title = fixture.user("alice")?.user().context("user")?.person.title.clone();
            assert_eq!(title, format!("Boss {full}"));
            ensure!(mark().is_some_and(|mark| mark.uses_dirsync()), "it goes on with a new cookie");
        }
        Ok(())
    });
}

#[test]
fn deleted_user_is_disabled_but_mass_removal_needs_confirmation() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        fixture
            .lab
            .admin(&[AdminOp::AddMany {
                prefix: name("u"),
                count: 40,
                group: None,
                mail_domain: None,
            }])
            .await?;
        fixture.sync().await?;
        let all = fixture.enabled();
        let heidi = fixture.user("heidi")?;

        fixture.admin(&[AdminOp::Delete { name: name("heidi") }]).await?;
        // The bind account cannot read tombstones, so the deletion is detected by the next listing
        // of all keys.
        let is_removed =
            || fixture.directory.account(heidi.id).is_some_and(|a| a.state == removed_state());
        for _ in 0..30 {
            if is_removed() {
                break;
            }
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
            fixture.sync().await?;
        }
        ensure!(is_removed(), "heidi can still sign in");
        assert_eq!(fixture.recipients("heidi@example.test"), 1, "mail is still taken");

        let leave: Vec<_> =
            (1..=20).map(|n| AdminOp::Delete { name: format!("u{n:04}") }).collect();
        fixture.lab.admin(&leave).await?;
        fixture.put_spec(|s| s.watermark = None).await?;
        let status = fixture.sync().await?;
        assert_eq!(status.disabled, 0);
        let withheld = status.withheld.context("withheld")?;
        assert_eq!(withheld.missing, 20);
        assert!(fixture.spec().problem.contains("20 of"), "{}", fixture.spec().problem);
        assert_eq!(fixture.enabled(), all - 1);
        // The removals stay withheld when nothing has changed in the directory.
        assert_eq!(fixture.sync().await?.withheld, Some(withheld));

        let confirmed =
            fixture.syncer.confirm_removals(fixture.source).await.map_err(anyhow::Error::msg)?;
        assert_eq!((confirmed.disabled, confirmed.withheld), (20, None));
        assert_eq!(fixture.enabled(), all - 21);
        assert_eq!(fixture.spec().problem, "");

        // A filter that matches no user, or a base without users, must not disable all accounts.
        for adjust in [
            (|s: &mut SourceSpec| s.user_filter = "(department=nowhere)".into())
                as fn(&mut SourceSpec),
            |s| {
                s.user_filter = String::new();
                s.base = "OU=Domain Controllers,DC=ad,DC=example,DC=test".into();
            },
        ] {
            fixture.put_spec(adjust).await?;
            let status = fixture.sync().await?;
            assert!(status.full && status.withheld.is_some() && status.disabled == 0, "{status:?}");
            assert_eq!(fixture.enabled(), all - 21);
        }
        Ok(())
    });
}

#[test]
fn deletions_in_quick_succession_are_both_detected() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        fixture.sync().await?;
        let (heidi, carol) = (fixture.user("heidi")?.id, fixture.user("carol")?.id);
        let delete = |login| [AdminOp::Delete { name: name(login) }];
        let is_removed =
            |id| fixture.directory.account(id).is_some_and(|a| a.state == removed_state());
        fixture.lab.admin(&delete("heidi")).await?;
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(40);
        while !is_removed(heidi) {
            ensure!(std::time::Instant::now() < deadline, "heidi is still there");
            fixture.sync().await?;
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
        }
        // The keys have just been listed, and the directory does not change again after this
        // deletion.
        fixture.admin(&delete("carol")).await?;
        while !is_removed(carol) {
            ensure!(std::time::Instant::now() < deadline, "carol is still there");
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
            fixture.sync().await?;
        }
        Ok(())
    });
}

#[test]
fn group_with_5000_members_syncs_completely() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        fixture.sync().await?;
        let started = std::time::Instant::now();
        fixture
            .lab
            .admin(&[
                AdminOp::AddGroup {
                    name: name("everyone"),
                    members: Vec::new(),
                    attributes: json!({"mail": "everyone@example.test"}),
                },
                AdminOp::AddMany {
                    prefix: name("u"),
                    count: 5_000,
                    group: Some(name("everyone")),
                    mail_domain: Some(name("example.test")),
                },
            ])
            .await?;
        let made = started.elapsed();
        let status = fixture.sync().await?;
        eprintln!("made in {made:?}, read in {:?}", status.duration);
        assert!(!status.full);
        assert_eq!(members(&*fixture.group("everyone")?), 5_000);
        assert_eq!(fixture.recipients("everyone@example.test"), 5_000);

        fixture.put_spec(|s| s.watermark = None).await?;
        let status = fixture.sync().await?;
        eprintln!("read again in full in {:?}", status.duration);
        assert!(status.full && status.changed == 0, "{status:?}");

        let lost = vec![name("u0001"), name("u4999")];
        fixture.admin(&[AdminOp::RemoveMembers { group: name("everyone"), members: lost }]).await?;
        assert_eq!(members(&*fixture.group("everyone")?), 4_998);
        Ok(())
    });
}

#[test]
fn sealed_entries_arrive_complete_through_a_fragmenting_proxy() {
    lab::run_without_tls(|lab| async move {
        let proxy = FragmentingProxy::start(&lab).await?;
        let controllers = vec![FragmentingProxy::ADDRESS.to_owned()];
        let fixture = SyncFixture::open(lab, |s| s.controllers = controllers).await?;
        fixture.sync().await?;
        let before = fixture.enabled();
        let mail_domain = Some(name("example.test"));
        let users = AdminOp::AddMany { prefix: name("u"), count: 3_000, group: None, mail_domain };
        fixture.admin(&[users]).await?;
        assert_eq!(fixture.enabled(), before + 3_000);
        let wire = proxy.ldap_responses.lock().unwrap().clone();
        assert!(wire.len() > 1_000_000, "{}", wire.len());
        assert!(!String::from_utf8_lossy(&wire).contains("@example.test"), "entries are readable");
        Ok(())
    });
}

#[test]
fn controller_outage_disables_no_account_and_sync_catches_up() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        fixture.sync().await?;
        let all = fixture.enabled();
        fixture.lab.dc_stop().await?;
        let refused = fixture.sync().await.err().context("the controller is away")?;
        assert!(refused.to_string().contains("Check"), "{refused}");
        assert_eq!(fixture.enabled(), all);
        assert!(!fixture.spec().problem.is_empty());
        assert_eq!(fixture.recipients("alice@example.test"), 1);

        fixture.lab.admin(&[AdminOp::Disable { name: name("carol") }]).await?;
        fixture.lab.dc_start().await?;
        let status = fixture.sync().await?;
        assert!(!status.full && status.changed == 1, "{status:?}");
        assert_eq!(fixture.spec().problem, "");
        assert_eq!(fixture.user("carol")?.state, SourceState::Disabled.encode());
        Ok(())
    });
}

#[test]
fn sync_fails_over_to_next_controller() {
    lab::run_both(|lab| async move {
        let dead = format!("127.0.0.1:{}", free_port()?);
        let (first, second) = (lab.dc_host.clone(), lab.dc2_host.clone());
        let responding = format!("{second}:{}", lab.ldap_port());
        let fixture =
            SyncFixture::open(lab, |s| s.controllers = vec![dead, second.clone(), first]).await?;
        let status = fixture.sync().await?;
        assert_eq!(status.controller, responding);
        // The controller that responded is tried first from now on.
        fixture.put_spec(|s| s.controllers.reverse()).await?;
        assert_eq!(fixture.sync().await?.controller, responding);
        Ok(())
    });
}

fn free_port() -> Result<u16> {
    Ok(std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?.port())
}

#[test]
fn truncated_response_changes_nothing() {
    lab::run_both(|lab| async move {
        let target = format!("{}:{}", lab.dc_ip, lab.ldap_port());
        let proxy = truncating_proxy::listen("0.0.0.0:0", target).await?;
        // The certificate is valid for this name, which the lab's hosts file now points at the
        // proxy. Sealing needs a KDC at the same address.
        let (kdc, real_kdc) = (format!("{}:88", lab.mail_ip), format!("{}:88", lab.dc_ip));
        truncating_proxy::listen(&kdc, real_kdc).await?;
        let hosts = std::fs::read_to_string("/etc/hosts")?;
        std::fs::write("/etc/hosts", hosts.replace(&lab.dc2_ip, &lab.mail_ip))?;
        let controller = format!("{}:{}", lab.dc2_host, proxy.port);
        let fixture = SyncFixture::open(lab, |s| s.controllers = vec![controller]).await?;
        fixture
            .lab
            .admin(&[AdminOp::AddMany {
                prefix: name("u"),
                count: 300,
                group: None,
                mail_domain: None,
            }])
            .await?;
        fixture.sync().await?;
        let all = fixture.enabled();
        ensure!(all > 300, "{all}");
        let mark = fixture.spec().watermark.clone();
        let mut broken = 0;
        for bytes in [0, 500, 3_000, 6_000, 12_000, 30_000, 60_000, 100_000, 150_000] {
            fixture.put_spec(|s| s.watermark = None).await?;
            proxy.remaining_bytes.store(bytes, std::sync::atomic::Ordering::SeqCst);
            match fixture.sync().await {
                Ok(_) => {}
                Err(error) => {
                    broken += 1;
                    assert_eq!(fixture.spec().watermark, None, "after {bytes} bytes: {error}");
                }
            }
            assert_eq!(fixture.enabled(), all, "after {bytes} bytes");
        }
        ensure!(broken >= 6, "only {broken} answers broke off");
        proxy.remaining_bytes.store(u64::MAX, std::sync::atomic::Ordering::SeqCst);
        fixture.put_spec(|s| s.watermark = None).await?;
        let status = fixture.sync().await?;
        assert!(status.full && status.changed == 0 && status.problem.is_empty(), "{status:?}");
        assert!(fixture.spec().watermark.is_some() && mark.is_some());
        Ok(())
    });
}

#[test]
fn enabled_source_syncs_automatically_and_after_correction() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |s| {
            s.enabled = true;
            s.base = "OU=Nowhere,DC=ad,DC=example,DC=test".into();
        })
        .await?;
        wait_until("the problem is told", || fixture.spec().problem.contains("OU=Nowhere")).await?;
        fixture.put_spec(|s| s.base = String::new()).await?;
        wait_until("alice is mapped", || fixture.user("alice").is_ok()).await?;
        wait_until("the problem is over", || fixture.spec().problem.is_empty()).await?;
        let interval = posthouse_directory::SettingChange {
            name: posthouse_directory::key::SOURCE_INTERVAL.into(),
            value: Some("5".into()),
        };
        fixture.directory.change(actor(), Change::Set(interval)).await?;
        fixture.sync().await?;
        fixture.lab.admin(&[AdminOp::Disable { name: name("alice") }]).await?;
        let disabled = || fixture.user("alice").is_ok_and(|a| a.state != AccountState::Enabled);
        wait_until("alice is disabled", disabled).await?;
        Ok(())
    });
}

async fn wait_until(what: &str, holds: impl Fn() -> bool) -> Result<()> {
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(40);
    while !holds() {
        ensure!(std::time::Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    Ok(())
}

#[test]
fn a_local_account_keeps_its_name() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        let local = Account {
            display_name: name("The local one"),
            ..Account::new(
                posthouse_directory::AccountId(new_id()),
                fixture.spec().domain,
                name("alice"),
                AccountKind::User(Default::default()),
            )
        };
        fixture.directory.change(actor(), Change::PutAccount(Box::new(local.clone()))).await?;
        fixture.sync().await?;
        assert_eq!(
            fixture.directory.resolve("alice@example.test").targets,
            [DeliveryTarget::Mailbox(local.id)]
        );
        assert!(matches!(fixture.user("alice")?.state, AccountState::Disabled(_)));
        assert_eq!(fixture.recipients("bob@example.test"), 1);
        fixture.directory.change(actor(), Change::RemoveAccount(local.id)).await?;
        fixture.put_spec(|s| s.watermark = None).await?;
        fixture.sync().await?;
        assert_eq!(fixture.user("alice")?.state, AccountState::Enabled);
        Ok(())
    });
}

#[test]
fn preview_lists_accounts_or_suggests_a_remedy() {
    lab::run_both(|lab| async move {
        let password = reader_password(&lab);
        let good = spec(&lab, DomainId(new_id()));
        let shown = preview(&good, &SourceOptions::default(), "example.test", &password).await?;
        assert_eq!(shown.netbios, "EXAMPLE");
        assert_eq!(shown.counts.get("contacts"), Some(&1));
        assert_eq!(shown.counts.get("users"), Some(&14), "{:?}", shown.counts);
        let bob = shown.entries.iter().find(|e| e.name == "bob").context("bob")?;
        assert_eq!((bob.kind, bob.mail.as_str()), ("user", "bob@example.test"));

        let closed = free_port()?;
        let other_ca = std::fs::read_to_string(&lab.other_ca)?;
        let (dc, ip) = (lab.dc_host.clone(), lab.dc_ip.clone());
        type Adjust = Box<dyn Fn(&mut SourceSpec) -> Option<&'static str>>;
        let cases: Vec<(&str, Adjust)> = vec![
            ("name or password", Box::new(|_| Some("wrong"))),
            ("name or password", Box::new(|_| Some(""))),
            (
                "name or password",
                Box::new(|s| {
                    s.bind_name = "nobody@ad.example.test".into();
                    None
                }),
            ),
            (
                "it is disabled",
                Box::new(|s| {
                    s.bind_name = "disabled@ad.example.test".into();
                    Some("Doris-Pass-2026")
                }),
            ),
            (
                "password has expired",
                Box::new(|s| {
                    s.bind_name = "oldpass@ad.example.test".into();
                    Some("Olga-Pass-2026")
                }),
            ),
            (
                "locked out",
                Box::new(|s| {
                    s.bind_name = "locked@ad.example.test".into();
                    Some("Luke-Pass-2026")
                }),
            ),
            (
                "not issued by a trusted CA",
                Box::new(move |s| {
                    s.ca = other_ca.clone();
                    None
                }),
            ),
            (
                "not issued by a trusted CA",
                Box::new(|s| {
                    s.ca = String::new();
                    None
                }),
            ),
            (
                "not a PEM certificate",
                Box::new(|s| {
                    s.ca = "hello".into();
                    None
                }),
            ),
            (
                "does not match the host name",
                Box::new(move |s| {
                    s.controllers = vec![ip.clone()];
                    None
                }),
            ),
            (
                "was not found",
                Box::new(|s| {
                    s.controllers = vec!["nowhere.ad.example.test".into()];
                    None
                }),
            ),
            (
                "no domain controllers of",
                Box::new(|s| {
                    s.directory_domain = "nowhere.test".into();
                    None
                }),
            ),
            (
                "is not responding",
                Box::new(move |s| {
                    s.controllers = vec![format!("127.0.0.1:{closed}")];
                    None
                }),
            ),
            (
                "cannot establish TLS",
                Box::new(move |s| {
                    s.controllers = vec![format!("{dc}:389")];
                    None
                }),
            ),
            (
                "is not an LDAP filter",
                Box::new(|s| {
                    s.user_filter = "(mail=*))(".into();
                    None
                }),
            ),
            (
                "does not exist in the directory",
                Box::new(|s| {
                    s.base = "OU=Nowhere,DC=ad,DC=example,DC=test".into();
                    None
                }),
            ),
        ];
        let concerns_tls =
            |want: &str| ["CA", "PEM", "host name", "TLS"].iter().any(|word| want.contains(word));
        for (want, adjust) in cases.iter().filter(|(want, _)| lab.has_tls || !concerns_tls(want)) {
            let mut spec = good.clone();
            let password = adjust(&mut spec).map_or_else(|| password.clone(), name);
            let error: SourceError =
                match preview(&spec, &SourceOptions::default(), "example.test", &password).await {
                    Err(error) => error,
                    Ok(shown) => anyhow::bail!("{want}: {shown:?}"),
                };
            assert!(error.to_string().contains(want), "{want}: {error}");
            assert!(!error.remedy().is_empty());
        }
        Ok(())
    });
}

/// Copies the database of the stopped controller.
async fn copy(from: &Path, to: &Path) -> Result<()> {
    let script = "mkdir -p \"$2\" && rm -rf \"$2\"/* && cp -a --preserve=all \"$1\"/. \"$2\"/";
    let mut command = tokio::process::Command::new("sh");
    command.args(["-ec", script, "sh"]).arg(from).arg(to);
    ensure!(command.status().await?.success(), "the database was not copied");
    Ok(())
}

/// A controller that is silently restored from a VM snapshot or a backup has lower update sequence
/// numbers than those already synced.
#[test]
fn controller_rollback_removes_no_mailbox() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        fixture.sync().await?;
        let before = fixture.enabled();
        let (database, snapshot) =
            (fixture.lab.folder.join("samba/lib"), fixture.lab.folder.join("snapshot"));
        fixture.lab.dc_stop().await?;
        copy(&database, &snapshot).await?;
        fixture.lab.dc_start().await?;
        let add = |name: &str| AdminOp::AddUser {
            name: name.into(),
            password: None,
            attributes: json!({}),
        };
        fixture
            .admin(&[
                add("late1"),
                add("late2"),
                AdminOp::Move { name: "dave".into(), ou: "OU=People".into() },
            ])
            .await?;
        ensure!(fixture.enabled() == before + 2, "{} instead of {before} + 2", fixture.enabled());
        let [late, dave] = [fixture.user("late1")?.id, fixture.user("dave")?.id];
        fixture.lab.dc_stop().await?;
        copy(&snapshot, &database).await?;
        fixture.lab.dc_start().await?;
        let status = fixture.sync().await?;
        ensure!(status.full, "another state of the database must be read whole: {status:?}");
        ensure!(fixture.enabled() == before, "{} instead of {before}", fixture.enabled());
        let kept = fixture.directory.account(late).context("an account is gone")?;
        ensure!(kept.state != AccountState::Enabled, "{kept:?}");
        ensure!(fixture.user("dave")?.id == dave, "dave is somebody else now");
        let changed = fixture
            .admin(&[AdminOp::Modify {
                name: "alice".into(),
                attributes: json!({ "title": "Chief" }),
            }])
            .await?;
        ensure!(!changed.full && changed.changed == 1, "{changed:?}");
        Ok(())
    });
}

#[test]
fn rule_follows_its_unit_but_not_the_users_who_leave_it() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        let directory = &fixture.directory;
        let berlin = format!("OU=Berlin,{}", fixture.lab.base_dn);
        let rule = AccountRule::for_site(RuleCondition::OrganisationalUnit(berlin.clone()), "hq");
        let rules = AccountRules { default_site: None, rules: vec![rule] };
        let changes = vec![Change::SetLevel(LEVEL), Change::put(fixture.source, &rules)];
        directory.change(actor(), Change::All(changes)).await?;
        fixture.sync().await?;

        let add = |name: &str| AdminOp::AddOu { name: name.into() };
        let to = |name: &str, ou: &str| AdminOp::Move { name: name.into(), ou: ou.into() };
        let germany = format!("OU=Germany,{}", fixture.lab.base_dn);
        for (operations, is_matched) in [
            (vec![add("Germany"), to(&berlin, "OU=Germany"), add("Berlin")], true),
            (vec![add("Europe"), to(&germany, "OU=Europe")], true),
            (vec![to("dave", "OU=Berlin")], false),
        ] {
            fixture.admin(&operations).await?;
            let (dave, rules) = (fixture.user("dave")?, directory.site_rules(fixture.source));
            let outcome = directory.outcome_under(&dave, &rules)?;
            ensure!(outcome.site().is_some() == is_matched, "{operations:?}: {rules:?}");
        }
        Ok(())
    });
}

#[test]
fn site_rules_select_the_stores_of_new_users_and_rooms() {
    lab::run_both(|lab| async move {
        let fixture = SyncFixture::open(lab, |_| {}).await?;
        let directory = &fixture.directory;
        let mut changes = Vec::new();
        for (id, site) in [(1, "hq"), (2, "branch")] {
            let host = format!("n{id}.example.test");
            let node =
                NodeInfo { id, host, site: site.into(), level: LEVEL, ..NodeInfo::default() };
            let store = StoreInfo {
                id: StoreId(id + 1),
                home: id,
                replicas: vec![id],
                ..Default::default()
            };
            changes.extend([Change::PutNode(node), Change::PutStore(store)]);
        }
        directory.change(actor(), Change::All(changes)).await?;
        fixture.sync().await?;
        let find = |name: &str| {
            let found = directory.entries_by_name(fixture.spec().domain, name);
            found.first().and_then(|entry| entry.account()).context(name.to_owned())
        };

        let berlin = format!("OU=Berlin,{}", fixture.lab.base_dn);
        let conditions = [
            RuleCondition::OrganisationalUnit(berlin),
            RuleCondition::Group(find("staff")?.id),
            RuleCondition::Attribute { attribute: RuleAttribute::Custom, pattern: "HAM".into() },
        ];
        let rules = conditions.map(|condition| AccountRule::for_site(condition, "branch"));
        let rules = AccountRules { default_site: None, rules: rules.into() };
        let attributes = [("site_attribute", "employeeType"), ("resource", "title=Room")];
        let attributes = attributes.map(|(field, name)| (field.to_owned(), vec![name.to_owned()]));
        let options = SourceOptions { attributes: attributes.into(), ..SourceOptions::default() };
        let changes =
            vec![Change::put(fixture.source, &rules), Change::put(fixture.source, &options)];
        directory.change(actor(), Change::All(changes)).await?;
        fixture.sync().await?;

        let add = |name: &str, attributes| AdminOp::AddUser {
            name: name.into(),
            password: None,
            attributes,
        };
        fixture
            .admin(&[
                add("plain", json!({})),
                add("unit", json!({})),
                AdminOp::Move { name: "unit".into(), ou: "OU=Berlin".into() },
                add("intern", json!({})),
                AdminOp::AddMembers { group: "interns".into(), members: vec!["intern".into()] },
                add("custom", json!({"employeeType": "ham"})),
                add("harbour", json!({"employeeType": "ham", "title": "Room"})),
            ])
            .await?;
        ensure!(directory.rooms() == [find("harbour")?.id]);
        for (name, reason, site) in [
            ("plain", None, "hq"),
            ("dave", Some(SiteReason::Rule(0)), "hq"),
            ("unit", Some(SiteReason::Rule(0)), "branch"),
            ("intern", Some(SiteReason::Rule(1)), "branch"),
            ("custom", Some(SiteReason::Rule(2)), "branch"),
            ("harbour", Some(SiteReason::Rule(2)), "branch"),
        ] {
            let account = find(name)?;
            assert_eq!(directory.assigned_site(&account).map(|site| site.reason), reason, "{name}");
            assert_eq!(directory.mailbox_site(account.id).as_deref(), Some(site), "{name}");
        }
        Ok(())
    });
}
