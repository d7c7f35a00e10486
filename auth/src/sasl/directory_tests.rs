//! Tests of mapped users' passwords: LDAP binds, identity confirmation and error mapping.

use std::sync::Arc;

use ldap3_proto::LdapResultCode;
use posthouse_directory::{Account, Kind, Origin as AccountOrigin, SourceId, SourceKind, key};

use crate::{
    Authenticator, Service,
    fake::{Fake, authenticator, mapped, origin},
    fake_directory::{FakeDirectory, Person},
};

const ENTRY_UUID: &str = "2a2ee0c0-1111-2222-3333-444444444444";
const UNIQUE_ID: &str = "0f94fac2-55556666-77778888-99990000";
const ANNA: &str = "uid=anna,ou=sales,dc=ad,dc=example,dc=test";

struct Office {
    fake: Arc<Fake>,
    auth: Authenticator,
    directory: FakeDirectory,
    source: SourceId,
    _folder: tempfile::TempDir,
}

impl Office {
    async fn new(kind: SourceKind, people: Vec<Person>) -> Self {
        let fake = Fake::new();
        let (auth, folder) = authenticator(fake.clone()).await;
        let directory = FakeDirectory::new(people).await;
        let spec = directory.source(&auth, kind);
        let source = spec.id;
        fake.sources.lock().push(Arc::new(spec));
        Self { fake, auth, directory, source, _folder: folder }
    }

    /// Adds a user as the last sync would have imported it.
    fn map(&self, name: &str, key: Vec<u8>, dn: &str, login: &str) {
        let account = mapped(name, self.source, &format!("{name}@AD.EXAMPLE.TEST"));
        let origin = AccountOrigin::Mapped { source: self.source, key, dn: dn.to_owned() };
        let mut account = Account { origin, ..account };
        if let Kind::User(user) = &mut account.kind {
            user.login_names.push(login.to_owned());
        }
        self.fake.put(account);
    }

    async fn sign_on(&self, name: &str, password: &str) -> Result<String, &'static str> {
        let got = self.auth.password(name, password, &origin(Service::Imap, true)).await;
        got.map(|identity| identity.account.name.clone()).map_err(|reason| reason.label())
    }
}

fn uuid(text: &str) -> Vec<u8> {
    uuid::Uuid::parse_str(text).unwrap().as_bytes().to_vec()
}

/// Returns Anna's entry in 389-ds. She can read one of her two keys, and the source's bind account
/// can read both.
fn anna() -> Person {
    Person {
        dn: ANNA.to_owned(),
        password: "right".to_owned(),
        attributes: [("entryUUID", ENTRY_UUID.to_owned()), ("nsUniqueId", UNIQUE_ID.to_owned())]
            .into(),
        hidden: vec!["entryUUID"],
        ..Person::default()
    }
}

#[tokio::test]
async fn a_key_that_the_user_may_not_read_is_looked_at_by_the_reader_once() {
    let office = Office::new(SourceKind::Ldap, vec![anna()]).await;
    office.map("anna", uuid(ENTRY_UUID), ANNA, "anna@ad.example.test");
    assert_eq!(office.sign_on("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(office.directory.binds(), [ANNA, "reader"]);
    assert_eq!(office.sign_on("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(office.directory.binds(), [ANNA]);
    assert_eq!(office.sign_on("anna", "wrong").await, Err("wrong_password"));
}

#[tokio::test]
async fn a_key_that_an_entry_got_later_makes_it_no_other() {
    let office = Office::new(SourceKind::Ldap, vec![Person { hidden: vec![], ..anna() }]).await;
    office.map("anna", UNIQUE_ID.as_bytes().to_vec(), ANNA, "anna@ad.example.test");
    assert_eq!(office.sign_on("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(office.directory.binds(), [ANNA], "it costs nothing more");
}

#[tokio::test]
async fn a_name_that_came_to_somebody_else_opens_nothing_and_locks_nobody_out() {
    let office = Office::new(SourceKind::Ldap, vec![anna()]).await;
    office.fake.set(key::LOCKOUT_ACCOUNT, 2);
    let before = uuid("99999999-1111-2222-3333-444444444444");
    office.map("anna", before, ANNA, "anna@ad.example.test");
    for _ in 0..4 {
        assert_eq!(office.sign_on("anna", "right").await, Err("name_of_another"));
    }
}

#[tokio::test]
async fn a_renamed_branch_locks_nobody_out_and_no_password_is_tried_twice() {
    let office = Office::new(SourceKind::Ldap, vec![anna()]).await;
    office.map("anna", uuid(ENTRY_UUID), ANNA, "anna@ad.example.test");
    let present = ANNA.replace("sales", "vertrieb");
    office.directory.with(|state| state.people[0].dn.clone_from(&present));
    assert_eq!(office.sign_on("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(office.directory.binds(), [ANNA, "reader", &present]);
    assert_eq!(office.sign_on("anna", "right").await.as_deref(), Ok("anna"));
    assert_eq!(office.directory.binds()[0], present, "the old name is not asked for again");
    office.directory.binds();
    assert_eq!(office.sign_on("anna", "wrong").await, Err("wrong_password"));
    assert_eq!(office.directory.binds(), [&present, "reader"], "one wrong password is one");
    // A sync imports the new DN.
    office.map("anna", uuid(ENTRY_UUID), &present, "anna@ad.example.test");
    assert_eq!(office.sign_on("anna", "right").await.as_deref(), Ok("anna"));
}

fn schmidt(name: &str, guid: u8, upn: &str, password: &str) -> Person {
    Person {
        dn: format!("CN={name},CN=Users,DC=ad,DC=example,DC=test"),
        guid: vec![guid; 16],
        names: vec![format!("EXAMPLE\\{name}"), upn.to_owned()],
        password: password.to_owned(),
        attributes: [("sAMAccountName", name.to_owned())].into(),
        ..Person::default()
    }
}

#[tokio::test]
async fn active_directory_is_asked_for_the_account_and_not_for_who_has_its_name_as_upn() {
    let people = vec![
        schmidt("schmidt", 1, "berg@AD.EXAMPLE.TEST", "of the first"),
        schmidt("schmidt2", 2, "schmidt@AD.EXAMPLE.TEST", "of the second"),
    ];
    let office = Office::new(SourceKind::ActiveDirectory, people).await;
    office.map("schmidt", vec![1; 16], "CN=schmidt,CN=Users,DC=ad", "example\\schmidt");
    office.map("schmidt2", vec![2; 16], "CN=schmidt2,CN=Users,DC=ad", "example\\schmidt2");
    assert_eq!(office.sign_on("schmidt", "of the first").await.as_deref(), Ok("schmidt"));
    assert_eq!(office.directory.binds(), ["example\\schmidt"]);
    assert_eq!(office.sign_on("schmidt", "of the second").await, Err("wrong_password"));
    assert_eq!(office.sign_on("schmidt2", "of the second").await.as_deref(), Ok("schmidt2"));

    // The first user is renamed and the second takes over the name before the next sync.
    office.directory.with(|state| {
        state.people[0] = schmidt("berg", 1, "berg@AD.EXAMPLE.TEST", "of the first");
        state.people[1] = schmidt("schmidt", 2, "schmidt@AD.EXAMPLE.TEST", "a new one");
    });
    assert_eq!(office.sign_on("schmidt", "a new one").await, Err("name_of_another"));
    assert_eq!(office.sign_on("schmidt", "of the first").await.as_deref(), Ok("schmidt"));
    assert_eq!(office.sign_on("schmidt2", "a new one").await.as_deref(), Ok("schmidt2"));
}

#[tokio::test]
async fn what_is_no_wrong_password_locks_nobody_out() {
    let office = Office::new(SourceKind::Ldap, vec![anna()]).await;
    office.fake.set(key::LOCKOUT_ACCOUNT, 2);
    office.map("anna", uuid(ENTRY_UUID), ANNA, "anna@ad.example.test");
    let restricted =
        "80090308: LdapErr: DSID-0C0903A9, comment: AcceptSecurityContext error, data 52f, v1db1";
    for (code, text, label) in [
        (LdapResultCode::ConstraintViolation, "Exceed password retry limit.", "locked_out"),
        (LdapResultCode::UnwillingToPerform, "Account inactivated.", "disabled"),
        (LdapResultCode::InvalidCredentials, restricted, "tickets_only"),
        (LdapResultCode::InsufficentAccessRights, "", "not_looked_at"),
    ] {
        office.directory.with(|state| state.refusal = Some((code, text.to_owned())));
        for _ in 0..3 {
            assert_eq!(office.sign_on("anna", "right").await, Err(label));
        }
    }
    office.directory.with(|state| state.refusal = None);
    assert_eq!(office.sign_on("anna", "right").await.as_deref(), Ok("anna"));
}
