//! A test fixture that runs the LDAP server on a single node with sample accounts.
#![allow(dead_code, clippy::unwrap_used)]

pub(crate) mod profiles;

use std::{net::SocketAddr, ops::Deref, sync::Arc};

use posthouse_auth::ServerTls;
use posthouse_directory::{
    Account, AccountKind, AccountState, DomainId, GroupInfo, Person, User, new_id,
};
use posthouse_ldap::{LdapContext, LdapTimeouts, ListenerMode, serve};
pub(crate) use posthouse_testkit::PASSWORD;
use posthouse_testkit::TestNode;
use tokio::net::TcpListener;

pub(crate) struct TestServer {
    node: TestNode,
    pub(crate) plain: SocketAddr,
    pub(crate) tls: SocketAddr,
    pub(crate) ca: String,
}

impl Deref for TestServer {
    type Target = TestNode;

    fn deref(&self) -> &TestNode {
        &self.node
    }
}

pub(crate) fn account(
    domain: DomainId,
    name: &str,
    display_name: &str,
    kind: AccountKind,
) -> Account {
    Account {
        display_name: display_name.into(),
        addresses: Vec::new(),
        description: "secret remark".into(),
        ..posthouse_testkit::account(domain, name, kind)
    }
}

/// Creates a CA and a TLS configuration for localhost.
fn certificates() -> (String, ServerTls) {
    let mut params = rcgen::CertificateParams::new(Vec::new()).unwrap();
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    params.distinguished_name.push(rcgen::DnType::CommonName, "Test CA");
    let key = rcgen::KeyPair::generate().unwrap();
    let ca = params.self_signed(&key).unwrap().pem();
    let issuer = rcgen::Issuer::new(params, key);
    let leaf = rcgen::KeyPair::generate().unwrap();
    let params =
        rcgen::CertificateParams::new(vec!["localhost".into(), "127.0.0.1".into()]).unwrap();
    let chain = params.signed_by(&leaf, &issuer).unwrap().pem();
    let tls = ServerTls::new(chain.as_bytes(), leaf.serialize_pem().as_bytes()).unwrap();
    (ca, tls)
}

/// Encodes a BER element of less than 64 KiB.
pub(crate) fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u16::try_from(content.len()).unwrap().to_be_bytes();
    match content.len() {
        short @ 0..0x80 => [&[tag, short as u8][..], content].concat(),
        _ => [&[tag, 0x82][..], &length, content].concat(),
    }
}

pub(crate) fn integer(value: u8) -> Vec<u8> {
    element(0x02, &[value])
}

/// Connects an independent LDAP client over TLS and binds as Anna.
pub(crate) async fn bind_as_anna(server: &TestServer) -> ldap3::Ldap {
    bind_as(server, "anna").await
}

/// Connects over TLS and binds as the named user.
pub(crate) async fn bind_as(server: &TestServer, name: &str) -> ldap3::Ldap {
    let settings = ldap3::LdapConnSettings::new().set_no_tls_verify(true);
    let url = format!("ldaps://localhost:{}", server.tls.port());
    let (driver, mut ldap) = ldap3::LdapConnAsync::with_settings(settings, &url).await.unwrap();
    ldap3::drive!(driver);
    let name = format!("{name}@example.test");
    ldap.simple_bind(&name, PASSWORD).await.unwrap().success().unwrap();
    ldap
}

impl TestServer {
    pub(crate) async fn start() -> Self {
        Self::with_timeouts(LdapTimeouts::default()).await
    }

    pub(crate) async fn with_timeouts(timeouts: LdapTimeouts) -> Self {
        Self::with_context(|context| context.with_timeouts(timeouts)).await
    }

    pub(crate) async fn with_context(change: impl FnOnce(LdapContext) -> LdapContext) -> Self {
        let node = TestNode::builder().start().await;
        let other = DomainId(new_id());
        node.put_domain(other, "other.test", &[]).await;
        let (ca, tls) = certificates();
        let context =
            LdapContext::new(node.directory.clone(), node.auth.clone(), tls, node.limiter.clone());
        let context = Arc::new(change(context.with_stores(node.stores.clone())));
        let mut addresses = Vec::new();
        for mode in [ListenerMode::StartTls, ListenerMode::ImplicitTls] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            addresses.push(listener.local_addr().unwrap());
            tokio::spawn(serve(listener.into(), mode, context.clone(), node.stop.clone()));
        }
        let server = Self { node, plain: addresses[0], tls: addresses[1], ca };
        server.create_accounts(other).await;
        server
    }

    async fn create_accounts(&self, other: DomainId) {
        let verifier = self.auth.hash_password(PASSWORD).await;
        let person = |given: &str, surname: &str, phone: &str| Person {
            given_name: given.into(),
            surname: surname.into(),
            phone: phone.into(),
            ..Person::default()
        };
        let user = |person| AccountKind::User(User { person, ..User::default() });
        let mut anna = account(
            self.domain,
            "anna",
            "Anna Müller",
            user(Person {
                title: "Head of Tests".into(),
                department: "Quality".into(),
                company: "Example".into(),
                mobile: "+49 170 99-88".into(),
                fax: "+49 30 123-4500".into(),
                home_phone: "+49 30 77-55".into(),
                postal_address: "Main $treet 1\n12345 Town".into(),
                photo: Some(b"\xFF\xD8photo".to_vec()),
                ..person("Anna", "Müller", "+49 30 123-4567")
            }),
        );
        anna.addresses = vec!["a.mueller".into()];
        if let AccountKind::User(user) = &mut anna.kind {
            user.password = Some(verifier);
        }
        let anna = self.put_account(anna).await;
        let bob = account(self.domain, "bob", "Bob Smith-Jones", user(person("Bob", "", "")));
        let bob = self.put_account(bob).await;
        self.put_account(account(other, "anna", "Anna Other", user(person("Anna", "Other", ""))))
            .await;
        let mut pat = account(
            self.domain,
            "pat, partner",
            "Pat, Partner+Co",
            AccountKind::Contact(person("Pat", "Partner", "")),
        );
        pat.addresses = vec!["pat@remote.test".into()];
        let pat = self.put_account(pat).await;
        let mut team = account(
            self.domain,
            "team",
            "The Team",
            AccountKind::Group(GroupInfo { members: vec![anna, bob, pat], ..GroupInfo::default() }),
        );
        team.addresses = vec!["team".into()];
        self.put_account(team).await;
        let mut hidden = account(self.domain, "hidden", "Hidden Person", user(Person::default()));
        hidden.published = false;
        self.put_account(hidden).await;
        let mut gone = account(self.domain, "gone", "Gone Person", user(Person::default()));
        gone.state = AccountState::Disabled("test".into());
        self.put_account(gone).await;
    }
}
