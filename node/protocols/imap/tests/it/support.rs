//! An IMAP server on a test node, and a client.
#![allow(unreachable_pub, clippy::unwrap_used)]

use std::{
    net::SocketAddr,
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Duration,
};

use posthouse_auth::client::TlsMode;
use posthouse_directory::User;
use posthouse_imap::{ImapContext, ImapServices, codec::limits::Timeouts, serve};
use posthouse_store::MailboxId;
use posthouse_testkit::{HOST, LineConnection, TestNode};
pub use posthouse_testkit::{PASSWORD, TEST_TIMEOUT};
use tokio::{net::TcpListener, sync::oneshot};
use tokio_util::sync::CancellationToken;

/// The first keepalive of IDLE comes at a point in the interval that depends on the random mailbox
/// id. This interval is long enough to keep it out of the responses that a test expects.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(365 * 86_400);

pub struct TestServer {
    node: TestNode,
    pub ada: MailboxId,
    pub bob: MailboxId,
    pub plaintext: SocketAddr,
    pub tls: SocketAddr,
}

impl Deref for TestServer {
    type Target = TestNode;

    fn deref(&self) -> &TestNode {
        &self.node
    }
}

fn services(node: &TestNode) -> ImapServices {
    ImapServices {
        folder_cache: None,
        directory: node.directory.clone(),
        auth: node.auth.clone(),
        stores: node.stores.clone(),
        tls: node.certificate.server.clone(),
        limiter: node.limiter.clone(),
        env: node.env.clone(),
        host: HOST.into(),
        source_url: "https://mail.example.test/source".into(),
    }
}

async fn listen(mode: TlsMode, context: Arc<ImapContext>, stop: CancellationToken) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(listener.into(), mode, context, stop));
    address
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
        let node = TestNode::builder().start().await;
        let ada = MailboxId(node.add_user_without_mailbox("ada", User::default()).await.0);
        let bob = MailboxId(node.add_user_without_mailbox("bob", User::default()).await.0);
        let context = ImapContext::with_keepalive(services(&node), timeouts, keepalive_interval);
        let plaintext = listen(TlsMode::StartTls, context.clone(), node.stop.clone()).await;
        let tls = listen(TlsMode::Implicit, context, node.stop.clone()).await;
        Self { node, ada, bob, plaintext, tls }
    }

    /// Starts a server whose TLS port is served by a runtime in which no timer ever expires. That
    /// runtime exits when the returned guard is dropped.
    pub async fn without_timers() -> (Self, oneshot::Sender<()>) {
        let server = Self::start().await;
        let services = services(&server);
        let stop = server.stop.clone();
        let (guard, dropped) = oneshot::channel();
        let (bound, address) = oneshot::channel();
        let run = async move {
            // Tokio does not advance a paused clock while a blocking task is running.
            let blocker = tokio::task::spawn_blocking(|| dropped.blocking_recv());
            bound.send(listen(TlsMode::Implicit, ImapContext::new(services), stop).await).unwrap();
            let _ = blocker.await;
        };
        std::thread::spawn(|| {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_all().start_paused(true).build().unwrap().block_on(run);
        });
        (Self { tls: address.await.unwrap(), ..server }, guard)
    }

    /// Overwrites the stored MIME structure as an older release wrote it, without a parser version.
    /// The store must contain exactly one message.
    pub fn set_structure(&self, structure: &posthouse_store::MessageStructure) {
        let db = rusqlite::Connection::open(self.data_dir().join("store/store.db")).unwrap();
        let bytes = postcard::to_vec(structure).unwrap();
        assert_eq!(db.execute("UPDATE structures SET bytes = ?", [bytes]).unwrap(), 1);
    }

    pub async fn connect_plaintext(&self) -> TestClient {
        TestClient::new(LineConnection::open(self.plaintext, None).await)
    }

    pub async fn connect(&self) -> TestClient {
        TestClient::new(LineConnection::open(self.tls, Some(&self.certificate)).await)
    }

    pub async fn login(&self, name: &str) -> TestClient {
        let mut client = self.connect().await;
        let response = client.command(&format!("LOGIN {name} \"{PASSWORD}\"")).await;
        assert!(response.is_ok(), "{response}");
        client
    }

    /// Performs the TLS handshake after STARTTLS has succeeded.
    pub async fn upgrade(&self, client: TestClient) -> TestClient {
        TestClient::new(client.connection.start_tls(&self.certificate).await)
    }
}

pub struct TestClient {
    connection: LineConnection,
    tag_counter: u32,
}

impl Deref for TestClient {
    type Target = LineConnection;

    fn deref(&self) -> &LineConnection {
        &self.connection
    }
}

impl DerefMut for TestClient {
    fn deref_mut(&mut self) -> &mut LineConnection {
        &mut self.connection
    }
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
    fn new(connection: LineConnection) -> Self {
        Self { connection, tag_counter: 0 }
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
}
