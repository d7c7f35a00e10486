//! Runs authentication in the test process, without a server. The fixture has a directory with
//! mapped lab users and the lab's keytab, and a GSSAPI client supplies the tokens.

use std::{net::IpAddr, process::Stdio};

use anyhow::{Context, Result, bail};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{
    AuthError, AuthOptions, Authenticator, Identity, LoginOrigin, Service, Step, TlsSessionInfo,
};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Actor, Change, Directory, DirectoryOptions,
    Domain, DomainId, SettingChange, SourceId, SourceKind, SourceSpec, SourceTls, User, new_id,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    process::{Child, Command},
};

use crate::lab::AdLab;

/// An in-process authenticator that maps lab users and uses the lab's keytab.
pub struct AuthFixture {
    pub auth: Authenticator,
    pub directory: Directory,
    domain: DomainId,
    /// The directory source for the lab.
    pub source: SourceSpec,
    _node: Node,
    _folder: tempfile::TempDir,
}

/// Returns the actor of changes made by tests.
pub fn actor() -> Actor {
    Actor::System("test".into())
}

/// Creates a fixture for the lab.
pub async fn start_auth_fixture(lab: &AdLab) -> Result<AuthFixture> {
    let folder = tempfile::tempdir()?;
    let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
    let node = Node::open(Environment::real(), options).await?;
    let options = DirectoryOptions { folder: folder.path().join("directory"), bootstrap: true };
    let directory = Directory::open(&node, options).await?;
    let domain = DomainId(new_id());
    let name = "example.test".to_owned();
    let put = Domain { id: domain, name, aliases: vec![], primary: true, description: "".into() };
    directory.change(actor(), Change::PutDomain(put)).await?;
    let source = SourceSpec {
        directory_domain: lab.dns_domain.clone(),
        controllers: vec![lab.dc_host.clone()],
        tls: if lab.has_tls { SourceTls::Ldaps } else { SourceTls::Kerberos },
        ca: std::fs::read_to_string(&lab.ca)?,
        bind_name: "posthouse-read@ad.example.test".into(),
        removal_threshold_percent: 20,
        ..SourceSpec::new(SourceId(new_id()), domain, "lab", SourceKind::ActiveDirectory)
    };
    directory.change(actor(), Change::PutSource(Box::new(source.clone()))).await?;
    let options = AuthOptions { folder: folder.path().join("auth"), host: lab.mail_host.clone() };
    let auth = Authenticator::open(directory.clone(), options).await.map_err(anyhow::Error::msg)?;
    auth.put_keytab(actor(), &std::fs::read(&lab.keytab)?).await.map_err(anyhow::Error::msg)?;
    Ok(AuthFixture { auth, directory, domain, source, _node: node, _folder: folder })
}

impl AuthFixture {
    /// Maps an account of the lab.
    pub async fn map_user(&self, lab: &AdLab, name: &str) -> Result<Account> {
        let known = lab.account(name);
        let account = Account {
            display_name: name.into(),
            origin: AccountOrigin::Mapped {
                source: self.source.id,
                key: name.as_bytes().to_vec(),
                dn: known.dn.clone(),
            },
            ..Account::new(
                AccountId(new_id()),
                self.domain,
                name,
                AccountKind::User(User {
                    principals: vec![format!("{name}@{}", lab.realm)],
                    login_names: vec![known.upn.to_lowercase(), format!("{}\\{name}", lab.netbios)],
                    ..User::default()
                }),
            )
        };
        self.put(&account).await?;
        Ok(account)
    }

    /// Creates or replaces an account.
    pub async fn put(&self, account: &Account) -> Result<()> {
        let change = Change::PutAccount(Box::new(account.clone()));
        Ok(self.directory.change(actor(), change).await?)
    }

    /// Modifies the directory source.
    pub async fn put_source(&mut self, edit: impl FnOnce(&mut SourceSpec)) -> Result<()> {
        edit(&mut self.source);
        let change = Change::PutSource(Box::new(self.source.clone()));
        Ok(self.directory.change(actor(), change).await?)
    }

    /// Changes a setting.
    pub async fn set(&self, name: &str, value: &str) -> Result<()> {
        let change = SettingChange { name: name.into(), value: Some(value.into()) };
        Ok(self.directory.change(actor(), Change::Set(change)).await?)
    }

    /// Authenticates with a password.
    pub async fn password_login(&self, name: &str, password: &str) -> Result<Identity, AuthError> {
        self.auth.verify_password(name, password, &origin(Service::Imap)).await
    }

    /// Returns the findings and remedies that `auth explain` would print for the latest failure.
    pub fn explanation(&self) -> String {
        let newest = self.auth.failures(None, 1).into_iter().next();
        newest.map(|f| [f.findings, f.remedies].concat().join(" ")).unwrap_or_default()
    }
}

/// Returns the origin of a TLS connection.
pub fn origin(service: Service) -> LoginOrigin {
    let address = IpAddr::from([10, 77, 0, 1]);
    LoginOrigin::new(service, address).with_tls(TlsSessionInfo::default())
}

/// A GSSAPI client process that exchanges base64 tokens as lines.
pub struct GssClient {
    child: Child,
    lines: tokio::io::Lines<BufReader<tokio::process::ChildStdout>>,
}

impl GssClient {
    /// Starts `tools/gss-client.py`.
    pub fn start(mut command: Command, arguments: &[&str]) -> Result<Self> {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/gss-client.py");
        let mut child = command
            .arg(script)
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let lines = BufReader::new(child.stdout.take().context("stdout")?).lines();
        Ok(Self { child, lines })
    }

    /// Reads the client's next token.
    pub async fn read_token(&mut self) -> Result<Vec<u8>> {
        let line = self.lines.next_line().await?.context("the client said nothing")?;
        Ok(STANDARD.decode(line.trim().trim_matches('.'))?)
    }

    /// Sends a token to the client.
    pub async fn write_token(&mut self, token: &[u8]) -> Result<()> {
        let line = format!("{}\n", STANDARD.encode(token));
        let line = if token.is_empty() { ".\n".to_owned() } else { line };
        Ok(self.child.stdin.as_mut().context("stdin")?.write_all(line.as_bytes()).await?)
    }
}

/// Prepares a Python command in the lab's mail host, with this credential cache.
pub fn python(lab: &AdLab, ccache: &str) -> Command {
    let mut command = lab.exec("mail", "/usr/bin/python3");
    command.env("KRB5CCNAME", ccache);
    command
}

/// Runs a complete exchange between the client process and the authenticator.
pub async fn exchange(
    fixture: &AuthFixture,
    mechanism: &str,
    origin: LoginOrigin,
    mut client: GssClient,
) -> Result<Result<Identity, AuthError>> {
    let mut exchange = match fixture.auth.start(mechanism, origin) {
        Ok(exchange) => exchange,
        Err(reason) => return Ok(Err(reason)),
    };
    for _ in 0..6 {
        let token = client.read_token().await?;
        match exchange.step(&token).await {
            Step::Challenge(token) => client.write_token(&token).await?,
            Step::Done { identity, .. } => return Ok(Ok(identity)),
            Step::Failed(reason) => return Ok(Err(reason)),
        }
    }
    bail!("the exchange does not end")
}
