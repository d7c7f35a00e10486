//! A POP3 server on a test node, and a client.
#![allow(unreachable_pub, clippy::unwrap_used)]

use std::{
    net::SocketAddr,
    ops::{Deref, DerefMut},
    sync::Arc,
    time::Duration,
};

use posthouse_auth::ConnectionLimiter;
use posthouse_auth::client::TlsMode;
use posthouse_directory::Change;
use posthouse_pop3::{
    Pop3Context, Pop3Services, codec::limits::Timeouts, serve, server::LockConfig,
};
use posthouse_store::{MailboxId, Request, Response};
use posthouse_testkit::{HOST, LineConnection, TestNode};
pub use posthouse_testkit::{PASSWORD, TEST_TIMEOUT};
use tokio::net::TcpListener;

pub struct TestServer {
    node: TestNode,
    pub ada: MailboxId,
    pub bob: MailboxId,
    pub plaintext: SocketAddr,
    pub tls: SocketAddr,
    lock_config: LockConfig,
}

impl Deref for TestServer {
    type Target = TestNode;

    fn deref(&self) -> &TestNode {
        &self.node
    }
}

fn services(node: &TestNode) -> Pop3Services {
    Pop3Services {
        directory: node.directory.clone(),
        auth: node.auth.clone(),
        stores: node.stores.clone(),
        tls: node.certificate.server.clone(),
        limiter: node.limiter.clone(),
        env: node.env.clone(),
        host: HOST.into(),
    }
}

async fn listen(node: &TestNode, mode: TlsMode, context: Arc<Pop3Context>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(listener.into(), mode, context, node.stop.clone()));
    address
}

impl TestServer {
    pub async fn start() -> Self {
        Self::with_timeouts(Timeouts::DEFAULT, LockConfig::DEFAULT).await
    }

    pub async fn with_timeouts(timeouts: Timeouts, lock_config: LockConfig) -> Self {
        let node = TestNode::builder().users(&["ada", "bob"]).start().await;
        let context = Pop3Context::with_timeouts(services(&node), timeouts, lock_config);
        Self {
            ada: node.mailbox("ada"),
            bob: node.mailbox("bob"),
            plaintext: listen(&node, TlsMode::StartTls, context.clone()).await,
            tls: listen(&node, TlsMode::Implicit, context).await,
            lock_config,
            node,
        }
    }

    /// Returns the UIDs in the INBOX.
    pub async fn uids(&self, mailbox: MailboxId) -> Vec<u32> {
        let request = Request::Folder { mailbox, name: "INBOX".into() };
        let Response::Folder(folder) = self.stores.request(request).await.unwrap() else {
            return vec![];
        };
        let request = Request::Uids { mailbox, folder: folder.id };
        match self.stores.request(request).await.unwrap() {
            Response::Uids { uids, .. } => uids.iter().collect(),
            other => panic!("{other:?}"),
        }
    }

    /// Writes a lock entry as a session on `host` would.
    pub async fn insert_lock(&self, mailbox: MailboxId, host: &str, ttl: Duration) {
        let change = Change::PutEphemeral {
            space: "pop3".into(),
            key: mailbox.0.as_bytes().to_vec(),
            value: Some(format!("{host} {:032x}", 1).into_bytes()),
            expires: self.env.clock.now().after(ttl),
            only_new: false,
        };
        self.change(change).await;
    }

    /// Starts a second listener that acts as another node for logins and locks. It shares the
    /// directory and the mailboxes.
    pub async fn second_node(&self, host: &str) -> SocketAddr {
        let services =
            Pop3Services { limiter: ConnectionLimiter::new(), host: host.into(), ..services(self) };
        let context = Pop3Context::with_timeouts(services, Timeouts::DEFAULT, self.lock_config);
        listen(self, TlsMode::Implicit, context).await
    }

    pub async fn connect_plaintext(&self) -> TestClient {
        TestClient(LineConnection::open(self.plaintext, None).await)
    }

    pub async fn connect(&self) -> TestClient {
        self.connect_to(self.tls).await
    }

    pub async fn connect_to(&self, address: SocketAddr) -> TestClient {
        TestClient(LineConnection::open(address, Some(&self.certificate)).await)
    }

    pub async fn login(&self, name: &str) -> TestClient {
        let mut client = self.connect().await;
        let response = client.login(name).await;
        assert!(response.starts_with("+OK"), "{response}");
        client
    }

    /// Performs the TLS handshake after STLS has succeeded.
    pub async fn upgrade(&self, client: TestClient) -> TestClient {
        TestClient(client.0.start_tls(&self.certificate).await)
    }
}

pub struct TestClient(LineConnection);

impl Deref for TestClient {
    type Target = LineConnection;

    fn deref(&self) -> &LineConnection {
        &self.0
    }
}

impl DerefMut for TestClient {
    fn deref_mut(&mut self) -> &mut LineConnection {
        &mut self.0
    }
}

impl TestClient {
    /// Sends a command and reads a single-line response.
    pub async fn command(&mut self, line: &str) -> String {
        self.send(format!("{line}\r\n").as_bytes()).await;
        self.read_line().await.unwrap_or_default()
    }

    /// Sends a command and reads a multi-line response, without its terminator.
    pub async fn multiline_command(&mut self, line: &str) -> Vec<String> {
        let mut all = vec![self.command(line).await];
        if all[0].starts_with("+OK") {
            while let Some(line) = self.read_line().await {
                if line == "." {
                    break;
                }
                all.push(line.strip_prefix('.').unwrap_or(&line).to_owned());
            }
        }
        all
    }

    pub async fn login(&mut self, name: &str) -> String {
        let response = self.command(&format!("USER {name}")).await;
        assert!(response.starts_with("+OK"), "{response}");
        self.command(&format!("PASS {PASSWORD}")).await
    }
}
