//! Tests account sync from Open Directory and a generic LDAP directory side by side: accounts are
//! created, changed and deleted.
//!
//! Requires root; see `tests/lab/README.md`.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use posthouse_auth::{AuthError, AuthOptions, Authenticator, PasswordChangeError, Service};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountKind, AccountState, Actor, Change, DeliveryTarget, Directory, DirectoryOptions,
    DocumentSpace, Domain, DomainId, ResourceKind, SourceId, SourceKind, SourceSpec, SourceState,
    SourceTls, StoreId, StoreInfo, new_id,
};
use posthouse_sources::{
    PasswordChange, SelectionMode, SourceError, SourceOptions, SourceStatus, Syncer, SyncerOptions,
    preview, preview_entry,
};
use posthouse_tests::{
    auth_fixture::origin,
    od::{self, OdDirectory, OdLab},
};

/// An in-process directory with both lab directories as sources. One is mapped to od.test, and the
/// other to corp.test.
struct SyncFixture {
    lab: OdLab,
    directory: Directory,
    syncer: Syncer,
    od: SourceId,
    corp: SourceId,
    _node: Node,
    _folder: tempfile::TempDir,
}

fn actor() -> Actor {
    Actor::System("test".into())
}

fn domain(name: &str, primary: bool) -> Domain {
    Domain {
        id: DomainId(new_id()),
        name: name.into(),
        aliases: Vec::new(),
        primary,
        description: String::new(),
    }
}

fn spec(lab: &OdLab, kind: SourceKind, from: &OdDirectory, domain: DomainId) -> SourceSpec {
    SourceSpec {
        id: SourceId(new_id()),
        name: from.domain.clone(),
        kind,
        domain,
        directory_domain: from.domain.clone(),
        controllers: vec![lab.host.clone(), lab.host2.clone()],
        tls: SourceTls::Ldaps,
        ca: std::fs::read_to_string(&lab.ca).unwrap(),
        bind_name: from.reader.clone(),
        bind_secret: Vec::new(),
        base: from.base.clone(),
        user_filter: String::new(),
        removal_threshold_percent: 10,
        // The tests trigger each sync explicitly.
        enabled: false,
        watermark: None,
        problem: String::new(),
    }
}

impl SyncFixture {
    async fn open(lab: OdLab) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
        let node = Node::open(Environment::real(), options).await?;
        let options = DirectoryOptions { folder: folder.path().join("directory"), bootstrap: true };
        let directory = Directory::open(&node, options).await?;
        let (first, second) = (domain("od.test", true), domain("corp.test", false));
        let od = spec(&lab, SourceKind::OpenDirectory, &lab.od, first.id);
        let corp = spec(&lab, SourceKind::Ldap, &lab.corp, second.id);
        let ids = (od.id, corp.id);
        let store =
            StoreInfo { id: StoreId(2), home: 1, replicas: vec![1], ..StoreInfo::default() };
        let changes = vec![
            Change::PutDomain(first),
            Change::PutDomain(second),
            Change::PutStore(store),
            Change::PutSource(Box::new(od)),
            Change::PutSource(Box::new(corp)),
        ];
        directory.change(actor(), Change::All(changes)).await?;
        let password = lab.reader_password.clone();
        let unseal: posthouse_sources::Unseal = Arc::new(move |_| Some(password.as_str().into()));
        let syncer = Syncer::start(directory.clone(), SyncerOptions { node: NodeId(1), unseal });
        let (od, corp) = ids;
        Ok(Self { lab, directory, syncer, od, corp, _node: node, _folder: folder })
    }

    async fn sync(&self, source: SourceId) -> Result<SourceStatus> {
        self.syncer.sync_now(source).await.map_err(anyhow::Error::msg)
    }

    fn spec(&self, id: SourceId) -> SourceSpec {
        self.directory.sources().into_iter().find(|s| s.id == id).unwrap().as_ref().clone()
    }

    async fn options(&self, source: SourceId, options: &SourceOptions) -> Result<()> {
        let change = Change::PutDocument {
            space: DocumentSpace::SourceOptions,
            key: source.0.as_bytes().to_vec(),
            value: Some(options.to_document()),
        };
        Ok(self.directory.change(actor(), change).await?)
    }

    /// Returns a user by login name, such as `anna@od.example.test`.
    fn user(&self, login: &str) -> Result<Arc<Account>> {
        self.directory.user_by_login(login).with_context(|| format!("no user {login}"))
    }

    /// Returns the sorted names of all recipients of an address.
    fn recipients(&self, address: &str) -> Vec<String> {
        let targets = self.directory.resolve(address).targets;
        let mut names: Vec<_> = targets
            .into_iter()
            .map(|target| match target {
                DeliveryTarget::Mailbox(id) => self.directory.account(id).unwrap().name.clone(),
                DeliveryTarget::Remote(address) => address,
            })
            .collect();
        names.sort();
        names
    }

    /// Returns the sorted names of a source's enabled accounts.
    fn enabled(&self, source: SourceId) -> Vec<String> {
        let accounts = posthouse_tests::accounts_of(&self.directory, source);
        let enabled = accounts.iter().filter(|account| account.state == AccountState::Enabled);
        let mut names: Vec<_> = enabled.map(|account| account.name.clone()).collect();
        names.sort();
        names
    }
}

fn expect_disabled(fixture: &SyncFixture, login: &str, cause: &str) -> Result<()> {
    let state = fixture.user(login)?.state.clone();
    ensure!(state == AccountState::Disabled(cause.into()), "{login} is {state:?}");
    Ok(())
}

#[test]
fn all_accounts_of_both_directories_are_mapped() {
    od::run(|lab| async move {
        let fixture = SyncFixture::open(lab).await?;
        for source in [fixture.od, fixture.corp] {
            let status = fixture.sync(source).await?;
            ensure!(status.full && status.problem.is_empty(), "{status:?}");
            let again = fixture.sync(source).await?;
            ensure!(!again.full && again.changed == 0, "{again:?}");
        }

        let anna = fixture.user("anna@od.example.test")?;
        let user = anna.user().context("user")?;
        assert_eq!(anna.display_name, "Anna Berg");
        assert_eq!(anna.addresses, ["anna.berg@od.test"]);
        assert_eq!(user.principals, ["anna@OD.EXAMPLE.TEST"]);
        assert_eq!(user.person.title, "Editor");
        assert_eq!(user.person.company, "Example");
        assert_eq!(user.person.postal_address, "Gasse 1\n10115 Berlin");
        let photo = fixture.directory.photo(anna.id).await?.context("photo")?;
        ensure!(photo.starts_with(&[0xff, 0xd8]), "no JPEG");
        assert_eq!(fixture.user("anna.berg@od.example.test")?.id, anna.id, "a second short name");
        expect_disabled(&fixture, "gone@od.example.test", SourceState::Disabled.reason())?;
        ensure!(fixture.user("root@od.example.test").is_err(), "root is mapped");

        // The group lists members by login name and by GUID, and nests groups in both ways.
        let staff = ["anna", "ben", "carla", "juergen"];
        assert_eq!(fixture.recipients("staff@od.test"), staff);

        let accounts = posthouse_tests::accounts_of(&fixture.directory, fixture.od);
        let resource = |name: &str| match &accounts.iter().find(|a| a.name == name).unwrap().kind {
            AccountKind::Resource(info) => info.clone(),
            other => panic!("{name} is {other:?}"),
        };
        let pine = resource("pine");
        assert_eq!((pine.kind, pine.capacity), (ResourceKind::Room, Some(12)));
        assert_eq!(pine.place, "2nd floor");
        assert_eq!(resource("van").kind, ResourceKind::Equipment);
        assert_eq!(fixture.recipients("pine@od.test"), [""; 0], "nobody looks after it");
        ensure!(
            accounts
                .iter()
                .any(|a| matches!(&a.kind, AccountKind::Contact(_))
                    && a.display_name == "Petra Outside"),
            "no contact"
        );

        // The other directory's anna is a different user, distinguished by domain and realm.
        let other = fixture.user("anna@corp.example.test")?;
        ensure!(other.id != anna.id && other.name == "anna", "{other:?}");
        assert_eq!(
            fixture.directory.user_by_principal("anna@CORP.EXAMPLE.TEST").unwrap().id,
            other.id
        );
        assert_eq!(
            fixture.directory.user_by_principal("anna@OD.EXAMPLE.TEST").unwrap().id,
            anna.id
        );
        assert_eq!(fixture.recipients("anna@od.test"), ["anna"]);
        let john = fixture.user("john@corp.example.test")?;
        assert_eq!(john.display_name, "Doe, John");
        assert_eq!(
            fixture.directory.user_by_principal("john.doe@CORP.EXAMPLE.TEST").unwrap().id,
            john.id
        );
        expect_disabled(&fixture, "locked@corp.example.test", SourceState::Disabled.reason())?;
        for (group, members) in [
            ("sales", &["john", "zoe"][..]),
            ("unique", &["anna"]),
            ("inner", &["john", "zoe"]),
            ("posix", &["anna", "john"]),
        ] {
            assert_eq!(fixture.recipients(&format!("{group}@corp.test")), members, "{group}");
        }
        Ok(())
    });
}

#[test]
fn changes_sync_by_timestamp_and_deletions_by_key_listing() {
    od::run(|lab| async move {
        let fixture = SyncFixture::open(lab).await?;
        fixture.sync(fixture.od).await?;
        fixture.sync(fixture.corp).await?;
        let anna = fixture.user("anna@od.example.test")?.id;
        let zoe = fixture.user("zoe@corp.example.test")?.id;

        // The changes add a group member, rename a user, and create a new user with the old name.
        let users = format!("cn=users,{}", fixture.lab.od.base);
        let ldif = format!(
            "dn: uid=anna,{users}\nchangetype: modrdn\nnewrdn: uid=annika\ndeleteoldrdn: 1\n\n\
             dn: uid=annika,{users}\nchangetype: modify\nreplace: cn\ncn: Annika Berg\n\n\
             dn: uid=anna,{users}\nchangetype: add\nobjectClass: inetOrgPerson\nobjectClass: posixAccount\n\
             objectClass: apple-user\nuid: anna\ncn: Anna Nova\nsn: Nova\nuidNumber: 2001\ngidNumber: 20\n\
             homeDirectory: /Users/anna\napple-generateduid: 11111111-8A2C-4F4D-9E02-000000000001\n\n\
             dn: uid=dora,{users}\nchangetype: add\nobjectClass: inetOrgPerson\nobjectClass: posixAccount\n\
             objectClass: apple-user\nuid: dora\ncn: Dora Dorn\nsn: Dorn\nuidNumber: 2002\ngidNumber: 20\n\
             homeDirectory: /Users/dora\napple-generateduid: 11111111-8A2C-4F4D-9E02-000000000002\n\n\
             dn: cn=editors,cn=groups,{}\nchangetype: modify\nadd: memberUid\nmemberUid: dora\n\n",
            fixture.lab.od.base
        );
        fixture.lab.modify(&fixture.lab.od, &ldif).await?;
        let status = fixture.sync(fixture.od).await?;
        ensure!(!status.full && status.problem.is_empty(), "{status:?}");
        let annika = fixture.directory.account(anna).context("anna's account")?;
        assert_eq!(
            (annika.name.as_str(), annika.display_name.as_str()),
            ("anna.berg", "Annika Berg")
        );
        // The renamed user keeps the mailbox and its old address. The new user with that name can
        // sign in, and the collision is reported.
        assert_eq!(fixture.recipients("anna@od.test"), ["anna.berg"]);
        let newcomer = posthouse_tests::accounts_of(&fixture.directory, fixture.od);
        let newcomer = newcomer.iter().find(|a| a.display_name == "Anna Nova").unwrap();
        ensure!(newcomer.name == "anna" && newcomer.state == AccountState::Enabled, "{newcomer:?}");
        assert_eq!(fixture.directory.collisions()[0].account, newcomer.id);
        ensure!(
            fixture.recipients("staff@od.test").contains(&"dora".to_owned()),
            "dora is in no group"
        );

        // One user moves to another subtree, and another is deleted.
        let corp = fixture.lab.corp.base.clone();
        let ldif = format!(
            "dn: cn=Zoë Ünal,ou=people,{corp}\nchangetype: modrdn\nnewrdn: cn=Zoë Ünal\ndeleteoldrdn: 1\n\
             newsuperior: ou=hidden,{corp}\n\n\
             dn: uid=anna,ou=people,{corp}\nchangetype: delete\n\n"
        )
        .replace("dn: cn=Zoë Ünal,", &format!("dn:: {},", "").replace(":: ,", ": cn=Zo\\C3\\AB \\C3\\9Cnal,"));
        fixture
            .lab
            .modify(
                &fixture.lab.corp,
                &ldif.replace("newrdn: cn=Zoë Ünal", "newrdn:: Y249Wm/DqyDDnG5hbA=="),
            )
            .await?;
        let status = fixture.sync(fixture.corp).await?;
        ensure!(status.problem.is_empty(), "{status:?}");
        assert_eq!(fixture.user("zoe@corp.example.test")?.id, zoe);
        // The keys are listed at most once a minute, but a full sync always lists them.
        let mut spec = fixture.spec(fixture.corp);
        spec.watermark = None;
        fixture.directory.change(actor(), Change::PutSource(Box::new(spec))).await?;
        let status = fixture.sync(fixture.corp).await?;
        ensure!(status.full, "{status:?}");
        expect_disabled(&fixture, "anna@corp.example.test", SourceState::Removed.reason())?;
        Ok(())
    });
}

#[test]
fn members_of_the_disabled_group_are_disabled_in_every_scope() {
    od::run(|lab| async move {
        let fixture = SyncFixture::open(lab).await?;
        let (lab, base) = (&fixture.lab, &fixture.lab.od.base);
        let is_enabled = async |uid: &str| {
            fixture.sync(fixture.od).await?;
            anyhow::Ok(
                fixture.user(&format!("{uid}@od.example.test"))?.state == AccountState::Enabled,
            )
        };
        let all = SourceOptions::default;
        let chosen = ["ben", "carla"].map(|uid| lab.guids[uid].clone()).to_vec();
        let key =
            [("key".to_owned(), vec!["entryUUID".to_owned(), "apple-generateduid".to_owned()])];
        for options in [
            all(),
            SourceOptions { bases: vec![format!("cn=users,{base}")], ..all() },
            SourceOptions { filters: [("groups".to_owned(), String::new())].into(), ..all() },
            SourceOptions { attributes: key.into(), ..all() },
            SourceOptions { mode: SelectionMode::Chosen, chosen, ..all() },
        ] {
            fixture.options(fixture.od, &options).await?;
            ensure!(is_enabled("ben").await?, "{options:?}");
            for is_disabled in [true, false] {
                lab.set_disabled("ben", is_disabled).await?;
                ensure!(is_enabled("ben").await? != is_disabled, "{is_disabled}: {options:?}");
                ensure!(is_enabled("carla").await?, "{options:?}");
            }
        }

        // The groups `ring` and `editors` contain each other. The latter lists Carla by GUID, and
        // Ben only by name.
        let ldif = format!(
            "dn: cn=com.apple.access_disabled,cn=groups,{base}\nchangetype: modify\n\
             add: apple-group-nestedgroup\n\
             apple-group-nestedgroup: 6D7C0F26-8A2C-4F4D-9E02-000000000067\n"
        );
        lab.modify(&lab.od, &ldif).await?;
        ensure!(!is_enabled("carla").await? && is_enabled("ben").await?);
        let (spec, password) = (fixture.spec(fixture.od), &lab.reader_password);
        let shown = preview_entry(&spec, &all(), "od.test", password, "carla").await?;
        let shown = shown.and_then(|shown| shown.account).context("no preview")?;
        ensure!(shown.disabled, "{shown:?}");
        Ok(())
    });
}

#[test]
fn attribute_mapping_is_previewed_and_then_applied() {
    od::run(|lab| async move {
        let fixture = SyncFixture::open(lab).await?;
        let (corp, password) = (fixture.spec(fixture.corp), fixture.lab.reader_password.clone());
        let mut options = SourceOptions::default();
        let list = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        options.attributes.insert("title".into(), list(&["departmentNumber"]));
        options.attributes.insert("display_name".into(), list(&["sn", "cn"]));
        options.bases =
            vec![format!("ou=people,{}", corp.base), format!("ou=groups,{}", corp.base)];
        options.filters.insert("contacts".into(), String::new());
        let shown = preview_entry(&corp, &options, "corp.test", &password, "john").await?;
        let shown = shown.context("john")?;
        assert_eq!(shown.dn, format!("cn=Doe\\2C John,ou=people,{}", corp.base));
        let account = shown.account.context("account")?;
        assert_eq!((account.name.as_str(), account.display_name.as_str()), ("john", "John"));
        let title = shown.fields.iter().find(|field| field.field == "title").unwrap();
        assert_eq!(title.values, ["Sales"]);
        assert_eq!(shown.principals, ["john@CORP.EXAMPLE.TEST", "john.doe@CORP.EXAMPLE.TEST"]);
        for nobody in
            ["spy", "*", "jo*", "john)(uid=*", &format!("uid=spy,ou=hidden,{}", corp.base)]
        {
            let found = preview_entry(&corp, &options, "corp.test", &password, nobody).await?;
            ensure!(found.is_none(), "{nobody}: {found:?}");
        }
        let mut bad = options.clone();
        bad.filters.insert("users".into(), "(uid=".into());
        let refused = preview(&corp, &bad, "corp.test", &password).await.unwrap_err();
        ensure!(matches!(refused, SourceError::BadMapping(_)), "{refused}");

        fixture.options(fixture.corp, &options).await?;
        fixture.sync(fixture.corp).await?;
        ensure!(fixture.user("spy@corp.example.test").is_err(), "the spy is mapped");
        let john = fixture.user("john@corp.example.test")?;
        assert_eq!(john.user().unwrap().person.title, "Sales");

        // Accounts can be selected individually and by group.
        let whole = preview(&corp, &options, "corp.test", &password).await?;
        let key = |name: &str| whole.entries.iter().find(|e| e.name == name).unwrap().key.clone();
        options.mode = SelectionMode::Chosen;
        options.chosen = vec![key("sales")];
        fixture.options(fixture.corp, &options).await?;
        let status = fixture.sync(fixture.corp).await?;
        ensure!(status.full && status.problem.is_empty(), "{status:?}");
        assert_eq!(fixture.enabled(fixture.corp), ["inner", "john", "sales", "zoe"]);
        expect_disabled(&fixture, "anna@corp.example.test", SourceState::NotSelected.reason())?;
        options.chosen.push(key("anna"));
        fixture.options(fixture.corp, &options).await?;
        fixture.sync(fixture.corp).await?;
        assert_eq!(fixture.enabled(fixture.corp), ["anna", "inner", "john", "sales", "zoe"]);
        Ok(())
    });
}

#[test]
fn unreadable_directory_is_explained_and_disables_no_account() {
    od::run(|lab| async move {
        let fixture = SyncFixture::open(lab).await?;
        fixture.sync(fixture.od).await?;
        let before = fixture.enabled(fixture.od);
        let other_ca = std::fs::read_to_string(&fixture.lab.other_ca)?;
        type BreakSpec = Box<dyn Fn(&mut SourceSpec) + Send>;
        let cases: Vec<(&str, BreakSpec)> = vec![
            (
                "is not responding",
                Box::new(|s| s.controllers = vec!["od1.od.example.test:1".into()]),
            ),
            ("not issued by a trusted CA", Box::new(move |s| s.ca.clone_from(&other_ca))),
            (
                "does not match the host name",
                Box::new(|s| s.controllers = vec!["10.78.0.10".into()]),
            ),
            ("name or password", Box::new(|s| s.bind_name = "cn=nobody,dc=x".into())),
            ("search base", Box::new(|s| s.base = "ou=nowhere,dc=od,dc=example,dc=test".into())),
            ("is not an LDAP filter", Box::new(|s| s.user_filter = "uid=anna".into())),
        ];
        for (expected_text, break_spec) in cases {
            let good = fixture.spec(fixture.od);
            let mut spec = good.clone();
            break_spec(&mut spec);
            fixture.directory.change(actor(), Change::PutSource(Box::new(spec))).await?;
            let error = fixture.sync(fixture.od).await.unwrap_err().to_string();
            ensure!(error.contains(expected_text), "{error:?} does not say {expected_text:?}");
            assert_eq!(fixture.spec(fixture.od).problem, error, "the administrator sees it");
            fixture.directory.change(actor(), Change::PutSource(Box::new(good))).await?;
        }
        fixture.lab.set_slapd_running(false).await?;
        ensure!(fixture.sync(fixture.od).await.is_err(), "it was away");
        assert_eq!(fixture.enabled(fixture.od), before);
        fixture.lab.set_slapd_running(true).await?;
        let status = fixture.sync(fixture.od).await?;
        ensure!(status.problem.is_empty() && status.changed == 0, "{status:?}");
        assert_eq!(fixture.spec(fixture.od).problem, "");
        Ok(())
    });
}

#[test]
fn users_change_their_passwords_at_the_kdc_and_by_ldap() {
    const NEW: &str = "Changed-Pass-2027";
    od::run(|lab| async move {
        let fixture = SyncFixture::open(lab).await?;
        for source in [fixture.od, fixture.corp] {
            fixture.sync(source).await?;
        }
        let (folder, host) = (fixture._folder.path().join("auth"), fixture.lab.mail_host.clone());
        let auth = Authenticator::open(fixture.directory.clone(), AuthOptions { folder, host });
        let auth = auth.await.map_err(anyhow::Error::msg)?;
        let web = origin(Service::Http);
        let renew = async |login: &str, old: &str, new: &str| {
            let renewed = auth.change_password(login, old, new, None, &web).await;
            renewed.map(|identity| identity.account.name.clone())
        };
        let refused = |got: Result<String, PasswordChangeError>| match got {
            Err(PasswordChangeError::Refused(AuthError::NewPassword(text))) => text,
            other => panic!("{other:?}"),
        };

        // With Open Directory, the password is changed at the KDC, which enforces a password
        // policy.
        let (anna, old) = ("anna@od.example.test", "Anna-Pass-2026");
        let text = refused(renew(anna, old, "short-1").await);
        ensure!(text.contains("Password too short"), "{text}");
        assert_eq!(renew(anna, old, NEW).await?, "anna");
        fixture.lab.kinit("anna@OD.EXAMPLE.TEST", NEW).await?;
        ensure!(fixture.lab.kinit("anna@OD.EXAMPLE.TEST", old).await.is_err(), "the old one works");

        // With a generic directory, the Password Modify extended operation is used.
        let (anna, old) = ("anna@corp.example.test", "Anna-Corp-2026");
        assert_eq!(renew(anna, old, NEW).await?, "anna");
        ensure!(auth.verify_password(anna, NEW, &web).await.is_ok(), "the new one does not work");
        let old = auth.verify_password(anna, old, &web).await.err();
        assert_eq!(old, Some(AuthError::WrongPassword));

        // A source can forbid password changes.
        let never =
            SourceOptions { password_change: PasswordChange::Never, ..SourceOptions::default() };
        fixture.options(fixture.corp, &never).await?;
        let text = refused(renew(anna, NEW, "Another-Pass-2027").await);
        ensure!(text.contains("in the directory"), "{text}");
        Ok(())
    });
}
