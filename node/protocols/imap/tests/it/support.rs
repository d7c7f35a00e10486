//! An in-process server with a real store, directory and authenticator, and a line-based client.
#![allow(dead_code, unreachable_pub, clippy::unwrap_used)] // Each test file uses only part of this module.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use posthouse_auth::{AuthOptions, Authenticator, ConnectionLimiter, ServerTls};
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, Timestamp};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Actor, Change, Directory,
    DirectoryOptions, Domain, DomainId, SettingChange, User, new_id,
};
use posthouse_imap::{ImapContext, ImapServices, TlsMode, codec::limits::Timeouts, serve};
use posthouse_store::{
    Envelope, Flags, LocalRecipient, MailboxId, Message, NewItem, Request, Response, Store,
    StoreOptions, Stores,
};
use rustls::{ClientConfig, RootCertStore, pki_types::ServerName};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;

pub const HOST: &str = "mail.example.test";
pub const PASSWORD: &str = "correct horse";
/// A timeout that is longer than any operation in these tests.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The first keepalive of IDLE comes at a point in the interval that depends on the random mailbox
/// id. This interval is long enough to keep it out of the responses that a test expects.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(365 * 86_400);

pub struct TestServer {
    pub directory: Directory,
    pub stores: Stores,
    pub auth: Authenticator,
    pub ada: MailboxId,
    pub bob: MailboxId,
    pub plaintext: SocketAddr,
    pub tls: SocketAddr,
    pub stop: CancellationToken,
    pub limiter: ConnectionLimiter,
    connector: TlsConnector,
    _node: Node,
    temp_dir: tempfile::TempDir,
}

fn actor() -> Actor {
    Actor::System("test".into())
}

impl TestServer {
    pub async fn start() -> Self {
        Self::with_timeouts(Timeouts::DEFAULT).await
    }

    pub async fn with_timeouts(timeouts: Timeouts) -> Self {
        Self::with_keepalive(timeouts, KEEPALIVE_INTERVAL).await
    }

    /// Starts a server with a custom IDLE keepalive interval.
    pub async fn with_keepalive(timeouts: Timeouts, keepalive_interval: Duration) -> Self {
        let temp_dir = tempfile::tempdir().unwrap();
        let env = Environment::real();
        let options = NodeOptions::standalone(NodeId(1), temp_dir.path().join("log"));
        let node = Node::open(env.clone(), options).await.unwrap();
        let options = DirectoryOptions { folder: temp_dir.path().join("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options = StoreOptions {
            group: GroupId(1),
            folder: temp_dir.path().join("store"),
            bootstrap: true,
            readers: 2,
        };
        let stores = Stores::single(Store::open(&node, options).await.unwrap());
        let options = AuthOptions { folder: temp_dir.path().join("auth"), host: HOST.into() };
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();

        let key = rcgen::KeyPair::generate().unwrap();
        let params = rcgen::CertificateParams::new(vec![HOST.to_owned()]).unwrap();
        let certificate = params.self_signed(&key).unwrap();
        let tls = ServerTls::new(certificate.pem().as_bytes(), key.serialize_pem().as_bytes());
        let mut roots = RootCertStore::empty();
        roots.add(certificate.der().clone()).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();

        let domain = DomainId(new_id());
        let change = Change::PutDomain(Domain {
            id: domain,
            name: "example.test".into(),
            aliases: vec![],
            primary: true,
            description: String::new(),
        });
        directory.change(actor(), change).await.unwrap();
        let verifier = auth.hash_password(PASSWORD).await;
        let mut ids = Vec::new();
        for name in ["ada", "bob"] {
            let account = Account {
                id: AccountId(new_id()),
                domain,
                name: name.into(),
                display_name: name.into(),
                addresses: vec![],
                origin: AccountOrigin::Local,
                state: AccountState::Enabled,
                published: true,
                description: String::new(),
                kind: AccountKind::User(User {
                    password: Some(verifier.clone()),
                    ..User::default()
                }),
                created: Timestamp(0),
                changed: Timestamp(0),
            };
            ids.push(MailboxId(account.id.0));
            directory.change(actor(), Change::PutAccount(Box::new(account))).await.unwrap();
        }

        let limiter = ConnectionLimiter::new();
        let services = ImapServices {
            directory: directory.clone(),
            auth: auth.clone(),
            stores: stores.clone(),
            tls: tls.unwrap(),
            limiter: limiter.clone(),
            env,
            host: HOST.into(),
            source_url: "https://mail.example.test/source".into(),
        };
        let context = ImapContext::with_keepalive(services, timeouts, keepalive_interval);
        let stop = CancellationToken::new();
        let mut addresses = Vec::new();
        for mode in [TlsMode::StartTls, TlsMode::Implicit] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            addresses.push(listener.local_addr().unwrap());
            tokio::spawn(serve(listener, mode, context.clone(), stop.clone()));
        }
        Self {
            directory,
            stores,
            auth,
            ada: ids[0],
            bob: ids[1],
            plaintext: addresses[0],
            tls: addresses[1],
            stop,
            limiter,
            connector: TlsConnector::from(Arc::new(config)),
            _node: node,
            temp_dir,
        }
    }

    pub async fn set(&self, name: &str, value: &str) {
        let change = SettingChange { name: name.into(), value: Some(value.into()) };
        self.directory.change(actor(), Change::Set(change)).await.unwrap();
    }

    pub async fn disable(&self, mailbox: MailboxId) {
        let state = AccountState::Disabled("left the company".into());
        let change = Change::SetState { account: AccountId(mailbox.0), state };
        self.directory.change(actor(), change).await.unwrap();
    }

    /// Delivers a message to the INBOX in the same way as SMTP.
    pub async fn deliver(&self, mailbox: MailboxId, message: &[u8]) {
        let request = Request::Deliver {
            envelope: Envelope {
                sender: "x@example.org".into(),
                envelope_id: None,
                return_full: false,
                eight_bit: true,
                utf8: false,
            },
            local: vec![LocalRecipient { mailbox, address: "ada@example.test".into() }],
            relay: vec![],
            message: Message(Bytes::copy_from_slice(message)),
        };
        let response = self.stores.request(request).await.unwrap();
        assert!(matches!(response, Response::Accepted { .. }), "{response:?}");
    }

    /// Appends `count` messages to a folder in bulk.
    pub async fn fill(&self, mailbox: MailboxId, folder: &str, count: usize) {
        let message = Message(Bytes::from_static(b"Subject: x\r\n\r\nhello\r\n"));
        let item = NewItem { message, flags: Flags::default(), received: Timestamp(1_000_000) };
        let mut remaining = count;
        while remaining > 0 {
            let step = remaining.min(1_000);
            let messages = vec![item.clone(); step];
            let request = Request::Append { mailbox, folder: folder.into(), messages };
            let response = self.stores.request(request).await.unwrap();
            assert!(matches!(response, Response::Appended { .. }), "{response:?}");
            remaining -= step;
        }
    }

    /// Overwrites the stored MIME structure as an older release wrote it, without a parser version.
    /// The store must contain exactly one message.
    pub fn set_structure(&self, structure: &posthouse_store::MessageStructure) {
        let db = rusqlite::Connection::open(self.temp_dir.path().join("store/store.db")).unwrap();
        let bytes = postcard::to_stdvec(structure).unwrap();
        assert_eq!(db.execute("UPDATE structures SET bytes = ?", [bytes]).unwrap(), 1);
    }

    pub async fn connect_plaintext(&self) -> TestClient {
        let stream = TcpStream::connect(self.plaintext).await.unwrap();
        TestClient::new(stream).await
    }

    pub async fn connect(&self) -> TestClient {
        let stream = TcpStream::connect(self.tls).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let name = ServerName::try_from(HOST).unwrap();
        TestClient::new(self.connector.connect(name, stream).await.unwrap()).await
    }

    pub async fn login(&self, name: &str) -> TestClient {
        let mut client = self.connect().await;
        let response = client.command(&format!("LOGIN {name} \"{PASSWORD}\"")).await;
        assert!(response.is_ok(), "{response}");
        client
    }

    /// Performs the TLS handshake after STARTTLS has succeeded.
    pub async fn upgrade(&self, client: TestClient) -> TestClient {
        let name = ServerName::try_from(HOST).unwrap();
        let stream = self.connector.connect(name, client.stream).await.unwrap();
        TestClient { stream: Box::new(stream), ..TestClient::empty() }
    }
}

pub trait Io: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Io for T {}

pub struct TestClient {
    pub stream: Box<dyn Io>,
    pub greeting: String,
    buffer: Vec<u8>,
    tag_counter: u32,
}

/// All response lines up to and including the tagged one.
pub struct TaggedResponse(pub String);

impl std::fmt::Display for TaggedResponse {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl TaggedResponse {
    pub fn last_line(&self) -> &str {
        self.0.trim_end().rsplit("\r\n").next().unwrap_or_default()
    }

    pub fn is_ok(&self) -> bool {
        self.last_line().split(' ').nth(1) == Some("OK")
    }

    pub fn contains(&self, text: &str) -> bool {
        self.0.contains(text)
    }
}

impl TestClient {
    fn empty() -> Self {
        Self {
            stream: Box::new(tokio::io::empty()),
            greeting: String::new(),
            buffer: vec![],
            tag_counter: 0,
        }
    }

    async fn new(stream: impl Io + 'static) -> Self {
        let mut client = Self { stream: Box::new(stream), ..Self::empty() };
        client.greeting = client.read_line().await.unwrap_or_default();
        client
    }

    pub async fn send(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).await.unwrap();
        self.stream.flush().await.unwrap();
    }

    /// Returns the next line without its CRLF, or `None` when the connection is closed.
    pub async fn read_line(&mut self) -> Option<String> {
        loop {
            if let Some(at) = self.buffer.windows(2).position(|pair| pair == b"\r\n") {
                let line: Vec<u8> = self.buffer.drain(..at + 2).collect();
                return Some(String::from_utf8_lossy(&line[..at]).into_owned());
            }
            let mut chunk = vec![0; 64 * 1024];
            let read = timeout(TEST_TIMEOUT, self.stream.read(&mut chunk)).await;
            match read.expect("the server says nothing") {
                Ok(count) if count > 0 => self.buffer.extend_from_slice(&chunk[..count]),
                _ => return None,
            }
        }
    }

    /// Sends a command and reads its complete response.
    pub async fn command(&mut self, command: &str) -> TaggedResponse {
        self.tag_counter += 1;
        let tag = format!("t{}", self.tag_counter);
        self.send(format!("{tag} {command}\r\n").as_bytes()).await;
        self.read_response(&tag).await
    }

    pub async fn read_response(&mut self, tag: &str) -> TaggedResponse {
        let (mut all, start) = (String::new(), format!("{tag} "));
        while let Some(line) = self.read_line().await {
            let last = line.starts_with(&start);
            all.push_str(&line);
            all.push_str("\r\n");
            if last {
                break;
            }
        }
        TaggedResponse(all)
    }

    pub async fn append(&mut self, folder: &str, message: &[u8]) -> TaggedResponse {
        self.tag_counter += 1;
        let tag = format!("t{}", self.tag_counter);
        self.send(format!("{tag} APPEND {folder} {{{}+}}\r\n", message.len()).as_bytes()).await;
        self.send(message).await;
        self.send(b"\r\n").await;
        self.read_response(&tag).await
    }

    /// Reads until the connection is closed.
    pub async fn read_to_end(&mut self) -> String {
        let mut all = String::new();
        while let Some(line) = self.read_line().await {
            all.push_str(&line);
            all.push('\n');
        }
        all
    }
}
