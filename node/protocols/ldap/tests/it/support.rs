//! A test fixture that runs the LDAP server on a single node with sample accounts.
#![allow(dead_code, clippy::unwrap_used)]

pub(crate) mod profiles;

use std::{net::SocketAddr, sync::Arc};

use posthouse_auth::{AuthOptions, Authenticator, ConnectionLimiter, ServerTls};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions, Timestamp};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Actor, Change, Directory,
    DirectoryOptions, Domain, DomainId, GroupInfo, Person, SettingChange, User, new_id,
};
use posthouse_ldap::{LdapContext, LdapTimeouts, ListenerMode, serve};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

pub(crate) const PASSWORD: &str = "correct horse battery";

pub(crate) struct TestServer {
    pub(crate) folder: TempDir,
    pub(crate) directory: Directory,
    pub(crate) authenticator: Authenticator,
    pub(crate) domain: DomainId,
    pub(crate) plain: SocketAddr,
    pub(crate) tls: SocketAddr,
    pub(crate) ca: String,
    pub(crate) stop: CancellationToken,
    pub(crate) node: Node,
    pub(crate) connection_limiter: ConnectionLimiter,
}

pub(crate) fn actor() -> Actor {
    Actor::System("test".into())
}

pub(crate) fn account(
    domain: DomainId,
    name: &str,
    display_name: &str,
    kind: AccountKind,
) -> Account {
    Account {
        id: AccountId(new_id()),
        domain,
        name: name.into(),
        display_name: display_name.into(),
        addresses: Vec::new(),
        origin: AccountOrigin::Local,
        state: AccountState::Enabled,
        published: true,
        description: "secret remark".into(),
        kind,
        created: Timestamp(0),
        changed: Timestamp(0),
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
        let folder = tempfile::tempdir().unwrap();
        let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
        let node = Node::open(Environment::real(), options).await.unwrap();
        let options = DirectoryOptions { folder: folder.path().join("directory"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let domain = DomainId(new_id());
        let other = DomainId(new_id());
        for (id, name, primary) in [(domain, "example.test", true), (other, "other.test", false)] {
            let aliases = Vec::new();
            let description = String::new();
            let domain = Domain { id, name: name.into(), aliases, primary, description };
            directory.change(actor(), Change::PutDomain(domain)).await.unwrap();
        }
        let options =
            AuthOptions { folder: folder.path().join("auth"), host: "mail.example.test".into() };
        let authenticator = Authenticator::open(directory.clone(), options).await.unwrap();
        let (ca, tls) = certificates();
        let connection_limiter = ConnectionLimiter::new();
        let context = LdapContext::new(
            directory.clone(),
            authenticator.clone(),
            tls,
            connection_limiter.clone(),
        );
        let context = Arc::new(change(context));
        let stop = CancellationToken::new();
        let mut addresses = Vec::new();
        for mode in [ListenerMode::StartTls, ListenerMode::ImplicitTls] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            addresses.push(listener.local_addr().unwrap());
            tokio::spawn(serve(listener, mode, context.clone(), stop.clone()));
        }
        let (plain, tls) = (addresses[0], addresses[1]);
        let server = Self {
            folder,
            directory,
            authenticator,
            domain,
            plain,
            tls,
            ca,
            stop,
            node,
            connection_limiter,
        };
        server.create_accounts(other).await;
        server
    }

    pub(crate) async fn put(&self, account: Account) -> AccountId {
        let id = account.id;
        self.directory.change(actor(), Change::PutAccount(Box::new(account))).await.unwrap();
        id
    }

    pub(crate) async fn set(&self, name: &str, value: &str) {
        let change = SettingChange { name: name.into(), value: Some(value.into()) };
        self.directory.change(actor(), Change::Set(change)).await.unwrap();
    }

    async fn create_accounts(&self, other: DomainId) {
        let verifier = self.authenticator.hash_password(PASSWORD).await;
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
        let anna = self.put(anna).await;
        let bob = account(self.domain, "bob", "Bob Smith-Jones", user(person("Bob", "", "")));
        let bob = self.put(bob).await;
        self.put(account(other, "anna", "Anna Other", user(person("Anna", "Other", "")))).await;
        let mut pat = account(
            self.domain,
            "pat, partner",
            "Pat, Partner+Co",
            AccountKind::Contact(person("Pat", "Partner", "")),
        );
        pat.addresses = vec!["pat@remote.test".into()];
        let pat = self.put(pat).await;
        let mut team = account(
            self.domain,
            "team",
            "The Team",
            AccountKind::Group(GroupInfo { members: vec![anna, bob, pat], ..GroupInfo::default() }),
        );
        team.addresses = vec!["team".into()];
        self.put(team).await;
        let mut hidden = account(self.domain, "hidden", "Hidden Person", user(Person::default()));
        hidden.published = false;
        self.put(hidden).await;
        let mut gone = account(self.domain, "gone", "Gone Person", user(Person::default()));
        gone.state = AccountState::Disabled("test".into());
        self.put(gone).await;
    }
}
