//! An in-process SMTP node for tests. Its store, directory and authenticator use a real Raft log in
//! a temporary directory, and a mock DNS serve and mock next hops run on loopback addresses.
#![allow(dead_code, unused_imports, unreachable_pub, clippy::unwrap_used)]

pub mod client;
pub mod dns;
pub mod next_hop;

use std::{
    net::SocketAddr,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use hickory_resolver::proto::dnssec::TrustAnchors;
use posthouse_auth::{AuthOptions, Authenticator, ServerTls};
use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, Timestamp,
    env::{BoxFuture, Clock},
    network::{Network, NoNetwork},
};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Actor, AliasInfo, Change,
    Directory, DirectoryOptions, Domain, DomainId, GroupInfo, Rights, SettingChange, User, key,
    new_id,
};
use posthouse_filter::bayes_training::{self, TrainingContext, TrainingQueue};
use posthouse_mta::{
    FILTER_TIMEOUT, MailingLists, Mta, QueueContext, run_queue,
    tracking::{MessageTracker, TrackingEvent, TrackingQuery},
};
use posthouse_net::dns::Resolver;
use posthouse_smtp::{SmtpContext, Timeouts, serve, session::ListenerMode};
use posthouse_store::{
    Call, Envelope, ItemParts, MailboxId, Message, Quota, RelayRecipient, Request, RequestId,
    Response, SpoolEntry, SpoolId, Store, StoreLocator, StoreOptions, Stores, UidSet,
};
use tokio::{net::TcpListener, task::JoinHandle};
use tokio_util::sync::CancellationToken;

pub use client::Client;
pub use dns::MockDns;
pub use next_hop::{NextHop, Script};

/// The timeout for every wait in the tests.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(20);
pub const PASSWORD: &str = "correct horse battery";
pub const HOST: &str = "mail.example.test";

/// The real clock plus an offset that the test controls.
struct ShiftedClock {
    real: Arc<dyn Clock>,
    ahead: Arc<AtomicU64>,
}

impl Clock for ShiftedClock {
    fn now(&self) -> Timestamp {
        self.real.now().after(Duration::from_millis(self.ahead.load(Ordering::SeqCst)))
    }

    fn monotonic(&self) -> Duration {
        self.real.monotonic() + Duration::from_millis(self.ahead.load(Ordering::SeqCst))
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<()> {
        self.real.sleep(duration)
    }
}

/// The resources of a running node.
struct RunningNode {
    node: Node,
    stop: CancellationToken,
    tasks: Vec<JoinHandle<()>>,
}

/// A node under test.
pub struct TestServer {
    folder: tempfile::TempDir,
    pub ahead: Arc<AtomicU64>,
    pub dns: MockDns,
    pub remote_port: u16,
    pub stores: Stores,
    pub directory: Directory,
    pub transfer: SocketAddr,
    pub submission: SocketAddr,
    pub submissions: SocketAddr,
    running: Option<RunningNode>,
    pub auth: Authenticator,
    first: bool,
    timeouts: Timeouts,
    config: TestOptions,
    pub tracker: MessageTracker,
    pub mta: Arc<Mta>,
}

/// Overrides for the node's network, mailbox locations and DNS.
#[derive(Clone)]
pub struct TestOptions {
    pub network: Arc<dyn Network>,
    pub locate: Option<Arc<dyn StoreLocator>>,
    /// A resolver that replaces the one for the server's own mock DNS.
    pub resolver: Option<Resolver>,
    /// The DNSSEC trust anchors.
    pub anchors: Option<Arc<TrustAnchors>>,
    pub filter_timeout: Duration,
}

impl Default for TestOptions {
    fn default() -> Self {
        Self {
            network: Arc::new(NoNetwork),
            locate: None,
            resolver: None,
            anchors: None,
            filter_timeout: FILTER_TIMEOUT,
        }
    }
}

impl TestServer {
    /// Starts a server with the users anna, ben, eve (disabled) and full (over quota), the group
    /// team (anna, ben, full), and the aliases `info*` → anna, `out` → friend@partner.test and
    /// `ping` ⇄ `pong`.
    pub async fn new() -> Self {
        Self::with_timeouts(Timeouts::default()).await
    }

    pub async fn with_timeouts(timeouts: Timeouts) -> Self {
        Self::with_options(timeouts, TestOptions::default()).await
    }

    pub async fn with_options(timeouts: Timeouts, config: TestOptions) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let tracker = MessageTracker::open(&folder.path().join("history")).unwrap();
        let ahead = Arc::new(AtomicU64::new(0));
        let dns = MockDns::start().await;
        let remote_port = next_hop::free_port().await;
        let (stores, directory, auth, running) = open(folder.path(), ahead.clone(), &config).await;
        populate(&directory, &auth, remote_port).await;
        let none: SocketAddr = "127.0.0.1:0".parse().unwrap();
        let env = environment(ahead.clone());
        let plain =
            Mta::new(stores.clone(), directory.clone(), auth.clone(), tls(), HOST.into(), env);
        let mut site = Self {
            mta: Arc::new(plain),
            folder,
            ahead,
            dns,
            remote_port,
            stores,
            directory,
            transfer: none,
            submission: none,
            submissions: none,
            running: Some(running),
            auth: auth.clone(),
            first: true,
            timeouts,
            config,
            tracker,
        };
        site.serve(auth).await;
        site
    }

    async fn serve(&mut self, auth: Authenticator) {
        let env = environment(self.ahead.clone());
        let resolver = self.config.resolver.clone();
        let resolver = resolver.unwrap_or_else(|| Resolver::with_server(self.dns.address).unwrap());
        let (trainer, pending) = TrainingQueue::new();
        let mta = Mta::new(
            self.stores.clone(),
            self.directory.clone(),
            auth,
            tls(),
            HOST.into(),
            env.clone(),
        )
        .with_filter_timeout(self.config.filter_timeout)
        .with_resolver(resolver.clone())
        .with_tracker(self.tracker.clone())
        .with_trainer(trainer);
        self.mta = Arc::new(mta);
        let context = Arc::new(SmtpContext::new(self.mta.clone(), self.timeouts));
        let running = self.running.as_mut().unwrap();
        let learning = TrainingContext {
            directory: self.directory.clone(),
            stores: self.stores.clone(),
            env: env.clone(),
        };
        running.tasks.push(tokio::spawn(bayes_training::run(
            learning,
            pending,
            running.stop.clone(),
        )));
        for (mode, address) in [
            (ListenerMode::Transfer, &mut self.transfer),
            (ListenerMode::Submission, &mut self.submission),
            (ListenerMode::SubmissionTls, &mut self.submissions),
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            *address = listener.local_addr().unwrap();
            let task = tokio::spawn(serve(listener, mode, context.clone(), running.stop.clone()));
            running.tasks.push(task);
        }
        let (stores, directory) = (self.stores.clone(), self.directory.clone());
        let sender = QueueContext::new(stores, directory, resolver, HOST.into(), env).unwrap();
        let sender = match self.config.anchors.clone() {
            Some(anchors) => sender.with_trust_anchors(anchors),
            None => sender,
        };
        let sender = sender.with_auth(self.auth.clone()).with_tracker(self.tracker.clone());
        let lists = MailingLists::new(self.mta.clone(), || "https://web.test".to_owned());
        let sender = sender.with_mailing_lists(lists);
        running.tasks.push(tokio::spawn(run_queue(Arc::new(sender), running.stop.clone())));
    }

    /// Stops the node and restarts it on the same data directory.
    pub async fn restart(&mut self) {
        self.stop().await;
        let (stores, directory, auth, running) =
            open(self.folder.path(), self.ahead.clone(), &self.config).await;
        (self.stores, self.directory, self.running) = (stores, directory, Some(running));
        self.serve(auth).await;
    }

    pub async fn stop(&mut self) {
        let running = self.running.take().unwrap();
        running.stop.cancel();
        for task in running.tasks {
            task.await.unwrap();
        }
        running.node.shutdown().await.unwrap();
    }

    /// Returns a directory for a test's own files.
    pub fn scratch(&self) -> &Path {
        self.folder.path()
    }

    pub async fn change(&self, change: Change) {
        self.directory.change(Actor::System("test".into()), change).await.unwrap();
    }

    pub fn training(&self) -> TrainingContext {
        let (directory, stores) = (self.directory.clone(), self.stores.clone());
        TrainingContext { directory, stores, env: environment(self.ahead.clone()) }
    }

    /// Waits until a tracking search for `text` returns a matching event, and returns all events of
    /// that message.
    pub async fn wait_for_event(
        &self,
        text: &str,
        wanted: impl Fn(&TrackingEvent) -> bool,
    ) -> Vec<TrackingEvent> {
        let search = TrackingQuery { text: text.into(), limit: 100, ..TrackingQuery::default() };
        let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
        loop {
            let mut found = self.tracker.find(&search);
            if let Some(id) = found.iter().find(|event| wanted(event)).map(|event| event.id.clone())
            {
                found.retain(|event| event.id == id);
                return found;
            }
            assert!(tokio::time::Instant::now() < deadline, "{text}: {found:#?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Advances the node's clock.
    pub fn advance_clock(&self, time: Duration) {
        self.ahead.fetch_add(time.as_millis() as u64, Ordering::SeqCst);
    }

    pub fn mailbox(&self, name: &str) -> MailboxId {
        MailboxId(self.directory.user_by_login(name).unwrap().id.0)
    }

    /// Returns the messages in the INBOX of `name`, oldest first.
    pub async fn inbox(&self, name: &str) -> Vec<String> {
        self.folder(name, "INBOX").await
    }

    /// Returns the messages in a folder of `name`, oldest first.
    pub async fn folder(&self, name: &str, folder: &str) -> Vec<String> {
        let mailbox = self.mailbox(name);
        let request = Request::Folder { mailbox, name: folder.into() };
        let Ok(Response::Folder(folder)) = self.stores.request(request).await else {
            return Vec::new();
        };
        let (uids, folder) = (UidSet(vec![(1, u32::MAX)]), folder.id);
        let request =
            Request::Items { mailbox, folder, uids, parts: ItemParts::default(), changed_since: 0 };
        let Ok(Response::Items { items, .. }) = self.stores.request(request).await else {
            panic!()
        };
        let mut messages = Vec::new();
        for item in items {
            let request = Request::Body { mailbox, body: item.body };
            let Ok(Response::Body(body)) = self.stores.request(request).await else { panic!() };
            messages.push(String::from_utf8_lossy(&body).into_owned());
        }
        messages
    }

    /// Waits until the INBOX of `name` has at least `count` messages.
    pub async fn wait_for_inbox(&self, name: &str, count: usize) -> Vec<String> {
        let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
        loop {
            let messages = self.inbox(name).await;
            if messages.len() >= count {
                return messages;
            }
            let spool = self.spool().await;
            assert!(
                tokio::time::Instant::now() < deadline,
                "{name} has {messages:?}, spool {spool:?}"
            );
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Adds a message for `address` to the spool.
    pub async fn enqueue(&self, address: String) {
        enqueue(&self.stores, address).await;
    }

    pub async fn spool(&self) -> Vec<SpoolEntry> {
        let request = Request::Spool { after: SpoolId(0), limit: 1000, due: None };
        let here = GroupId(1);
        let Ok(Response::Spool(entries)) = self.stores.request_in(here, request).await else {
            panic!()
        };
        entries
    }

    /// Waits until the spool satisfies `wanted`.
    pub async fn wait_for_spool(&self, wanted: impl Fn(&[SpoolEntry]) -> bool) -> Vec<SpoolEntry> {
        let deadline = tokio::time::Instant::now() + TEST_TIMEOUT;
        loop {
            let entries = self.spool().await;
            if wanted(&entries) {
                return entries;
            }
            assert!(tokio::time::Instant::now() < deadline, "{entries:?}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub async fn set(&self, name: &str, value: &str) {
        set(&self.directory, name, value).await;
    }

    pub async fn transfer(&self) -> Client {
        Client::connect(self.transfer).await
    }

    /// Returns a client that has authenticated as `name` on the implicit TLS port.
    pub async fn authenticated(&self, name: &str) -> Client {
        let mut client = Client::connect_tls(self.submissions).await;
        client.expect(&format!("EHLO {name}.test"), 250).await;
        client.authenticate(name, PASSWORD).await;
        client
    }
}

/// Adds a message for `address` to the spool of the first store.
pub async fn enqueue(stores: &Stores, address: String) {
    enqueue_at(stores, address, Environment::real().clock.now()).await;
}

/// Works like [`enqueue`], but as a node whose clock reads `at`.
pub async fn enqueue_at(stores: &Stores, address: String, at: Timestamp) -> SpoolId {
    let request = Request::Deliver {
        envelope: Envelope {
            sender: "anna@example.test".into(),
            envelope_id: None,
            return_full: false,
            eight_bit: false,
            utf8: false,
        },
        local: Vec::new(),
        message: Message(format!("Subject: to {address}\r\n\r\ntext\r\n").into()),
        relay: vec![RelayRecipient { address, original: None, notify: 6 }],
    };
    let call = Call { id: RequestId(Environment::real().random.u128()), at, request };
    match stores.call_in(GroupId(1), call).await.unwrap() {
        Response::Accepted { spool: Some(id) } => id,
        other => panic!("{other:?}"),
    }
}

fn environment(ahead: Arc<AtomicU64>) -> Environment {
    let real = Environment::real();
    Environment { clock: Arc::new(ShiftedClock { real: real.clock.clone(), ahead }), ..real }
}

async fn open(
    folder: &Path,
    ahead: Arc<AtomicU64>,
    config: &TestOptions,
) -> (Stores, Directory, Authenticator, RunningNode) {
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let options = NodeOptions { network: config.network.clone(), ..options };
    let node = Node::open(environment(ahead), options).await.unwrap();
    let options = DirectoryOptions { folder: folder.join("domain"), bootstrap: true };
    let directory = Directory::open(&node, options).await.unwrap();
    let options = StoreOptions {
        group: GroupId(1),
        folder: folder.join("store"),
        bootstrap: true,
        readers: 2,
    };
    let store = Store::open(&node, options).await.unwrap();
    let stores = match &config.locate {
        None => Stores::single(store),
        Some(locate) => {
            let env = node.environment().clone();
            let stores = Stores::new(env, config.network.clone(), locate.clone());
            stores.add(store);
            stores
        }
    };
    let options = AuthOptions { folder: folder.join("auth"), host: HOST.into() };
    let auth = Authenticator::open(directory.clone(), options).await.unwrap();
    let running = RunningNode { node, stop: CancellationToken::new(), tasks: Vec::new() };
    (stores, directory, auth, running)
}

async fn populate(directory: &Directory, auth: &Authenticator, remote_port: u16) {
    let actor = || Actor::System("test".into());
    let domain = DomainId(new_id());
    let change = Change::PutDomain(Domain {
        id: domain,
        name: "example.test".into(),
        aliases: vec!["example.org".into(), "xn--bcher-kva.test".into()],
        primary: true,
        description: String::new(),
    });
    directory.change(actor(), change).await.unwrap();
    let verifier = auth.hash_password(PASSWORD).await;
    let account = |name: &str, kind: AccountKind| Account {
        id: AccountId(new_id()),
        domain,
        name: name.into(),
        display_name: name.into(),
        addresses: Vec::new(),
        origin: AccountOrigin::Local,
        state: AccountState::Enabled,
        published: true,
        description: String::new(),
        kind,
        created: Timestamp(0),
        changed: Timestamp(0),
    };
    let mut members = Vec::new();
    for name in ["anna", "ben", "eve", "full"] {
        let rights = if name == "anna" { Rights::Full } else { Rights::None };
        let password = Some(verifier.clone());
        let user = User {
            password,
            rights,
            quota_bytes: (name == "full").then_some(10),
            ..User::default()
        };
        let mut account = account(name, AccountKind::User(user));
        if name == "eve" {
            account.state = AccountState::Disabled("test".into());
        } else {
            members.push(account.id);
        }
        directory.change(actor(), Change::PutAccount(Box::new(account))).await.unwrap();
    }
    let mut team = account("team", AccountKind::Group(GroupInfo { members, rights: Rights::None }));
    team.addresses = vec!["team".into()];
    directory.change(actor(), Change::PutAccount(Box::new(team))).await.unwrap();
    for (name, target) in
        [("info*", "anna"), ("out", "friend@partner.test"), ("ping", "pong"), ("pong", "ping")]
    {
        let alias = account(name, AccountKind::Alias(AliasInfo { targets: vec![target.into()] }));
        directory.change(actor(), Change::PutAccount(Box::new(alias))).await.unwrap();
    }
    set(directory, key::SMTP_REMOTE_PORT, &remote_port.to_string()).await;
}

async fn set(directory: &Directory, name: &str, value: &str) {
    let change = SettingChange { name: name.into(), value: Some(value.into()) };
    directory.change(Actor::System("test".into()), Change::Set(change)).await.unwrap();
}

fn tls() -> ServerTls {
    self_signed_tls(&[HOST]).0
}

/// Returns a TLS configuration with a self-signed certificate for `names`, and that certificate in
/// PEM format.
pub fn self_signed_tls(names: &[&str]) -> (ServerTls, String) {
    let names: Vec<String> = names.iter().map(ToString::to_string).collect();
    let generated = rcgen::generate_simple_self_signed(names).unwrap();
    let (pem, key) = (generated.cert.pem(), generated.signing_key.serialize_pem());
    (ServerTls::new(pem.as_bytes(), key.as_bytes()).unwrap(), pem)
}

pub const UNLIMITED: Quota = Quota { bytes: None, items: None };
