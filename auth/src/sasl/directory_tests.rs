//! Tests of mapped users' passwords: LDAP binds, identity confirmation and error mapping.

use std::sync::Arc;

use ldap3_proto::LdapResultCode;
use posthouse_directory::{
    Account, AccountKind, AccountOrigin, Actor, SourceId, SourceKind, SourceSpec, key,
};

use crate::{
    Authenticator, Identity, Service,
    fake::{MemoryDirectory, authenticator, mapped, origin},
    fake_ldap::{FakeEntry, FakeLdapServer},
};

const ENTRY_UUID: &str = "2a2ee0c0-1111-2222-3333-444444444444";
const UNIQUE_ID: &str = "0f94fac2-55556666-77778888-99990000";
const ANNA: &str = "uid=anna,ou=sales,dc=ad,dc=example,dc=test";

struct Fixture {
    fake: Arc<MemoryDirectory>,
    auth: Authenticator,
    server: FakeLdapServer,
    source: SourceId,
    _folder: tempfile::TempDir,
}

impl Fixture {
    async fn new(kind: SourceKind, entries: Vec<FakeEntry>) -> Self {
        let fake = MemoryDirectory::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let server = FakeLdapServer::new(entries).await;
        let spec = server.source(&auth, kind);
        let source = spec.id;
        fake.sources.lock().push(Arc::new(spec));
        Self { fake, auth, server, source, _folder: folder }
    }

    /// Adds a user as the last sync would have imported it.
    fn map(&self, name: &str, key: Vec<u8>, dn: &str, login: &str) {
        let account = mapped(name, self.source, &format!("{name}@AD.EXAMPLE.TEST"));
        let origin = AccountOrigin::Mapped { source: self.source, key, dn: dn.to_owned() };
        let mut account = Account { origin, ..account };
        if let AccountKind::User(user) = &mut account.kind {
            user.login_names.push(login.to_owned());
        }
        self.fake.put(account);
    }

    async fn login(&self, name: &str, password: &str) -> Result<String, &'static str> {
        let got = self.auth.verify_password(name, password, &origin(Service::Imap, true)).await;
        got.map(|identity| identity.account.name.clone()).map_err(|reason| reason.label())
    }
}

fn uuid(text: &str) -> Vec<u8> {
    uuid::Uuid::parse_str(text).unwrap().as_bytes().to_vec()
}

/// Returns Anna's entry in 389-ds. She can read one of her two keys, and the source's bind account
/// can read both.
fn anna() -> FakeEntry {
    FakeEntry {
        dn: ANNA.to_owned(),
        password: "right".to_owned(),
        attributes: [("entryUUID", ENTRY_UUID.to_owned()), ("nsUniqueId", UNIQUE_ID.to_owned())]
            .into(),
        hidden: vec!["entryUUID"],
        ..FakeEntry::default()
    }
}

#[tokio::test]
async fn hidden_key_is_confirmed_once_by_bind_account() {
    let fixture = Fixture::new(SourceKind::Ldap, vec![anna()]).await;
    fixture.map("anna", uuid(ENTRY_UUID), ANNA, "anna@ad.example.test");
    assert_eq!(fixture.login("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(fixture.server.binds(), [ANNA, "reader"]);
    assert_eq!(fixture.login("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(fixture.server.binds(), [ANNA]);
    assert_eq!(fixture.login("anna", "wrong").await, Err("wrong_password"));
}

#[tokio::test]
async fn another_accepted_password_is_a_new_one_only_in_open_directory() {
    for (kind, is_noticed) in [(SourceKind::OpenDirectory, true), (SourceKind::Ldap, false)] {
        let fixture = Fixture::new(kind, vec![anna()]).await;
        fixture.map("anna", uuid(ENTRY_UUID), ANNA, "anna@ad.example.test");
        let (auth, from) = (&fixture.auth, origin(Service::Imap, true));
        let login = |password| auth.verify_password("anna", password, &from);
        let continues = |session: &Identity| auth.inner.validate_grant(&session.grant).is_ok();
        let first = login("right").await.unwrap();
        auth.inner.verifier_cache.invalidate(first.account.id).await;
        assert!(continues(&login("right").await.unwrap()) && continues(&first), "{kind:?}");

        auth.report_password(Actor::System("test".into()), first.account.id).await.unwrap();
        assert_eq!(login("right").await.is_err(), is_noticed, "{kind:?}");
        fixture.server.with(|state| state.entries[0].password = "changed".to_owned());
        assert!(continues(&login("changed").await.unwrap()), "{kind:?}");
        assert_eq!(continues(&first), !is_noticed, "{kind:?}");
    }
}

#[tokio::test]
async fn report_in_open_directory_ends_without_cached_credentials() {
    let fixture = Fixture::new(SourceKind::OpenDirectory, vec![anna()]).await;
    fixture.map("anna", uuid(ENTRY_UUID), ANNA, "anna@ad.example.test");
    let (auth, from) = (&fixture.auth, origin(Service::Imap, true));
    let anna = auth.verify_password("anna", "right", &from).await.unwrap().account;
    auth.report_password(Actor::System("test".into()), anna.id).await.unwrap();
    // Turning off cached credentials must not make the report permanent.
    fixture.fake.set(key::CACHED_PASSWORDS_HOURS, 0);
    fixture.server.with(|state| state.entries[0].password = "changed".to_owned());
    assert!(auth.is_password_reported(anna.id));
    assert_eq!(fixture.login("anna", "changed").await.as_deref(), Ok("anna"));
}

#[tokio::test]
async fn rejected_bind_account_is_not_tried_again_by_lookups() {
    let fixture = Fixture::new(SourceKind::Ldap, vec![anna()]).await;
    let mut spec = fixture.server.source(&fixture.auth, SourceKind::Ldap);
    spec.bind_secret = fixture.auth.seal(SourceSpec::SECRET_CONTEXT, b"outdated");
    for _ in 0..3 {
        assert!(fixture.auth.inner.open_lookup(&spec).await.is_err());
    }
    assert_eq!(fixture.server.binds(), ["reader"]);
}

#[tokio::test]
async fn additional_key_does_not_change_entry_identity() {
    let fixture =
        Fixture::new(SourceKind::Ldap, vec![FakeEntry { hidden: vec![], ..anna() }]).await;
    fixture.map("anna", UNIQUE_ID.as_bytes().to_vec(), ANNA, "anna@ad.example.test");
    assert_eq!(fixture.login("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(fixture.server.binds(), [ANNA], "it costs nothing more");
}

#[tokio::test]
async fn reassigned_name_is_rejected_without_lockout() {
    let fixture = Fixture::new(SourceKind::Ldap, vec![anna()]).await;
    fixture.fake.set(key::LOCKOUT_ACCOUNT, 2);
    let before = uuid("99999999-1111-2222-3333-444444444444");
    fixture.map("anna", before, ANNA, "anna@ad.example.test");
    for _ in 0..4 {
        assert_eq!(fixture.login("anna", "right").await, Err("name_of_another"));
    }
}

#[tokio::test]
async fn renamed_subtree_is_followed_without_duplicate_binds() {
    let fixture = Fixture::new(SourceKind::Ldap, vec![anna()]).await;
    fixture.map("anna", uuid(ENTRY_UUID), ANNA, "anna@ad.example.test");
    let moved_dn = ANNA.replace("sales", "vertrieb");
    fixture.server.with(|state| state.entries[0].dn.clone_from(&moved_dn));
    assert_eq!(fixture.login("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(fixture.server.binds(), [ANNA, "reader", &moved_dn]);
    assert_eq!(fixture.login("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(fixture.server.binds()[0], moved_dn, "the old name is not asked for again");
    fixture.server.binds();
    assert_eq!(fixture.login("anna", "wrong").await, Err("wrong_password"));
    assert_eq!(fixture.server.binds(), [&moved_dn, "reader"], "one wrong password is one");
    // A sync imports the new DN.
    fixture.map("anna", uuid(ENTRY_UUID), &moved_dn, "anna@ad.example.test");
    assert_eq!(fixture.login("anna", "right").await.as_deref(), Ok("anna"));
}

fn schmidt(name: &str, guid: u8, upn: &str, password: &str) -> FakeEntry {
    FakeEntry {
        dn: format!("CN={name},CN=Users,DC=ad,DC=example,DC=test"),
        guid: vec![guid; 16],
        names: vec![format!("EXAMPLE\\{name}"), upn.to_owned()],
        password: password.to_owned(),
        attributes: [("sAMAccountName", name.to_owned())].into(),
        ..FakeEntry::default()
    }
}

#[tokio::test]
async fn ad_bind_is_not_shadowed_by_another_users_upn() {
    let entries = vec![
        schmidt("schmidt", 1, "berg@AD.EXAMPLE.TEST", "of the first"),
        schmidt("schmidt2", 2, "schmidt@AD.EXAMPLE.TEST", "of the second"),
    ];
    let fixture = Fixture::new(SourceKind::ActiveDirectory, entries).await;
    fixture.map("schmidt", vec![1; 16], "CN=schmidt,CN=Users,DC=ad", "example\\schmidt");
    fixture.map("schmidt2", vec![2; 16], "CN=schmidt2,CN=Users,DC=ad", "example\\schmidt2");
    assert_eq!(fixture.login("schmidt", "of the first").await.as_deref(), Ok("schmidt"));
    assert_eq!(fixture.server.binds(), ["example\\schmidt"]);
    assert_eq!(fixture.login("schmidt", "of the second").await, Err("wrong_password"));
    assert_eq!(fixture.login("schmidt2", "of the second").await.as_deref(), Ok("schmidt2"));

    // The first user is renamed and the second takes over the name before the next sync.
    fixture.server.with(|state| {
        state.entries[0] = schmidt("berg", 1, "berg@AD.EXAMPLE.TEST", "of the first");
        state.entries[1] = schmidt("schmidt", 2, "schmidt@AD.EXAMPLE.TEST", "a new one");
    });
    assert_eq!(fixture.login("schmidt", "a new one").await, Err("name_of_another"));
    assert_eq!(fixture.login("schmidt", "of the first").await.as_deref(), Ok("schmidt"));
    assert_eq!(fixture.login("schmidt2", "a new one").await.as_deref(), Ok("schmidt2"));
}

#[tokio::test]
async fn errors_other_than_wrong_password_cause_no_lockout() {
    let fixture = Fixture::new(SourceKind::Ldap, vec![anna()]).await;
    fixture.fake.set(key::LOCKOUT_ACCOUNT, 2);
    fixture.map("anna", uuid(ENTRY_UUID), ANNA, "anna@ad.example.test");
    let restricted =
        "80090308: LdapErr: DSID-0C0903A9, comment: AcceptSecurityContext error, data 52f, v1db1";
    for (code, text, label) in [
        (LdapResultCode::ConstraintViolation, "Exceed password retry limit.", "locked_out"),
        (LdapResultCode::UnwillingToPerform, "Account inactivated.", "disabled"),
        (LdapResultCode::InvalidCredentials, restricted, "tickets_only"),
        (LdapResultCode::InsufficentAccessRights, "", "not_looked_at"),
    ] {
        fixture.server.with(|state| state.refusal = Some((code, text.to_owned())));
        for _ in 0..3 {
            assert_eq!(fixture.login("anna", "right").await, Err(label));
        }
    }
    fixture.server.with(|state| state.refusal = None);
    assert_eq!(fixture.login("anna", "right").await.as_deref(), Ok("anna"));
}

#[tokio::test]
async fn password_that_no_kdc_has_confirmed_is_good_only_for_the_grace_period() {
    use posthouse_cluster::Timestamp;
    use posthouse_directory::{PasswordSet, SourceAccess, SourceAttributes, SourcePassword};

    use crate::{Step, directory_access::DirectoryAccess, verify::password::text::Password};

    for is_recent in [true, false] {
        let entry = schmidt("schmidt", 1, "schmidt@AD.EXAMPLE.TEST", "secret");
        let fixture = Fixture::new(SourceKind::ActiveDirectory, vec![entry]).await;
        let (fake, inner) = (&fixture.fake, &fixture.auth.inner);
        fake.set(key::CACHED_PASSWORDS_HOURS, 24);
        fixture.map("schmidt", vec![1; 16], "CN=schmidt,CN=Users,DC=ad", "example\\schmidt");
        // No KDC can be asked about a user without a principal.
        let mut account = Account::clone(&fake.login("schmidt").unwrap());
        if let AccountKind::User(user) = &mut account.kind {
            user.principals.clear();
        }
        let id = account.id;
        fake.put(account);
        let noticed = if is_recent { inner.now() } else { Timestamp(1) };
        let set = PasswordSet::At(noticed);
        let password = SourcePassword { set, changes: 1, noticed: Some(noticed), replaced: None };
        let access = SourceAccess { password: Some(password), ..SourceAccess::default() };
        let attributes = SourceAttributes { access, ..SourceAttributes::default() };
        fake.change(Actor::Account(id), attributes.set(id)).await.unwrap();

        let end = is_recent.then(|| noticed.after(SourcePassword::GRACE_PERIOD));
        for attempt in ["verified", "repeated"] {
            let mut exchange = fixture.auth.start("Basic", origin(Service::Http, true)).unwrap();
            let Step::Done { identity, .. } = exchange.step(b"schmidt:secret").await else {
                panic!("the {attempt} login has failed");
            };
            let limits = (identity.is_password_in_doubt(), identity.grant.valid_until);
            assert_eq!(limits, (is_recent, end), "{attempt}");
        }
        let is_cached = inner.verifier_cache.is_fresh(id, &Password::new("secret").unwrap());
        assert_eq!(is_cached, !is_recent);
    }
}
