//! A node with the real protocol servers. Most of its interface blocks, so scripts need no futures.

mod http;
mod jobs;
mod link;

use std::{
    cell::RefCell,
    collections::BTreeSet,
    net::SocketAddr,
    sync::{Arc, Once},
};

use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    http::{Request, Response},
};
use posthouse_auth::{TlsSessionInfo, client::TlsMode};
use posthouse_cluster::GroupId;
use posthouse_directory::{
    AccountId, AccountKind, AccountState, Change, NodeInfo, Rights, StoreId, StoreInfo, User,
};
use posthouse_http::{Peer, resolve_deferred};
use posthouse_imap::{ImapContext, ImapServices};
use posthouse_logging::{LOG_BUFFER, LogRetention};
use posthouse_managesieve::ManageSieveContext;
use posthouse_mta::{List, MailingLists, Mta, tracking::MessageTracker};
use posthouse_pop3::{Pop3Context, Pop3Services};
use posthouse_smtp::{SmtpContext, session::ListenerMode};
use posthouse_testkit::{DOMAIN, HOST, LineConnection, TestNode};
use tokio::{net::TcpListener, runtime::Runtime};
use tower::ServiceExt;

use crate::{
    facts::{Fact, Item, Topic},
    markers,
    run::Link,
    script::{Folder, Role},
};

/// The end of all addresses of the outsider.
pub(crate) const OUTSIDE: &str = "@outside.test";

static LOGGING: Once = Once::new();

#[derive(Clone, Copy)]
pub(crate) enum Port {
    Smtp,
    Submissions,
    Imaps,
    Pop3s,
    Sieve,
}

pub(crate) struct Server {
    runtime: Runtime,
    node: TestNode,
    lists: MailingLists,
    tracker: MessageTracker,
    router: Router,
    addresses: [SocketAddr; 5],
    responses: RefCell<String>,
    /// The spool ids of the outgoing messages that have been recorded.
    outgoing: RefCell<BTreeSet<u64>>,
    is_traced: bool,
}

impl Server {
    pub(crate) fn start(link: Link) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        LOGGING.call_once(|| posthouse_logging::init_buffer().unwrap());
        let locator = Arc::new(link::OwnStore::default());
        let builder = TestNode::builder().remote_stores(link::network(link), locator.clone());
        let node = runtime.block_on(builder.start());
        locator.attach(&node.directory);
        runtime.block_on(Box::pin(configure(&node)));
        let folder = node.data_dir().join("history");
        let tracker = MessageTracker::open(&folder, node.directory.clone()).unwrap();
        let services = runtime.block_on(async {
            node.start_services_with(node.new_mta().with_tracker(tracker.clone())).await
        });
        let ports = [Port::Smtp, Port::Submissions, Port::Imaps, Port::Pop3s, Port::Sieve];
        Self {
            lists: MailingLists::new(services.mta.clone(), String::new),
            router: runtime.block_on(async { http::router(&node, &services) }),
            addresses: ports.map(|port| runtime.block_on(listen(&node, &services.mta, port))),
            responses: RefCell::default(),
            outgoing: RefCell::default(),
            is_traced: std::env::var_os("POSTHOUSE_OFFICE_TRACE").is_some(),
            tracker,
            runtime,
            node,
        }
    }

    pub(crate) fn trace(&self, label: &str, text: &str) {
        if self.is_traced {
            println!("{label} {text}");
        }
    }

    /// Records a response, so that it can be searched for content that its recipient may not see.
    pub(crate) fn record(&self, response: &str) {
        self.trace("<", response);
        self.responses.borrow_mut().extend([response, "\n"]);
    }

    pub(crate) fn take_responses(&self) -> String {
        self.responses.take()
    }

    /// Drops the log lines that have been searched. All servers of a process share one log.
    pub(crate) fn clear_log(&self) {
        LOG_BUFFER.retain(LogRetention { max_bytes: 0, expired_before: u64::MAX });
    }

    /// Leaves the node as a branch is without its WAN link: its store works, and its directory can
    /// only be read.
    pub(crate) fn cut_off(&self) {
        self.runtime.block_on(self.node.raft().stop_group(GroupId::DOMAIN)).unwrap();
        assert!(!self.node.directory.has_quorum());
    }

    pub(crate) fn settle(&self) {
        self.runtime.block_on(self.node.settle());
    }

    pub(crate) fn node(&self) -> &TestNode {
        &self.node
    }

    pub(crate) fn block_on<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(Box::pin(work))
    }

    pub(crate) fn http(&self, request: Request<Body>) -> Response<Bytes> {
        self.block_on(self.respond(request))
    }

    pub(crate) async fn respond(&self, mut request: Request<Body>) -> Response<Bytes> {
        let local = self.addresses[0];
        request.extensions_mut().insert(Peer::new(local, local, Some(TlsSessionInfo::default())));
        let response = self.router.clone().oneshot(request).await.unwrap();
        let (head, body) = resolve_deferred(response).await.into_parts();
        Response::from_parts(head, to_bytes(body, usize::MAX).await.unwrap())
    }

    pub(crate) async fn open(&self, port: Port) -> LineConnection {
        let tls = (!matches!(port, Port::Smtp | Port::Sieve)).then_some(&self.node.certificate);
        LineConnection::open(self.addresses[port as usize], tls).await
    }

    pub(crate) fn connect(&self, port: Port) -> LineConnection {
        self.block_on(self.open(port))
    }

    pub(crate) fn start_tls(&self, connection: LineConnection) -> LineConnection {
        self.runtime.block_on(async { connection.start_tls(&self.node.certificate).await })
    }

    pub(crate) fn write_line(&self, connection: &mut LineConnection, line: &str) {
        self.trace(">", line);
        self.runtime.block_on(connection.send(format!("{line}\r\n").as_bytes()));
    }

    pub(crate) fn read_line(&self, connection: &mut LineConnection) -> Option<String> {
        self.runtime.block_on(connection.read_line()).inspect(|line| self.record(line))
    }

    /// Returns the id and the current name of the domain.
    pub(crate) fn domain(&self) -> (String, String) {
        (self.node.domain.0.to_string(), self.node.directory.domains()[0].name.clone())
    }

    pub(crate) fn account_id(&self, name: &str) -> String {
        let account = self.node.directory.address_owner(&format!("{name}@{DOMAIN}"));
        account.map(|account| account.id.0.to_string()).unwrap_or_default()
    }

    /// Returns the held posts and the messages in the queue, in the form of `Model::held`. New
    /// outgoing mail is recorded like a response.
    pub(crate) fn held(&self, list: &str) -> Vec<Fact> {
        let fact = |holder: Role, text: &str| {
            let message = |topic| Item::Message { topic, is_answered: false };
            Fact(holder.at(Folder::Inbox), Topic::find(text).map_or(Item::Bounce, message))
        };
        let list =
            List::load(&self.node.directory, AccountId(self.account_id(list).parse().unwrap()))
                .unwrap();
        let posts = self.runtime.block_on(Box::pin(self.lists.held_posts(&list))).unwrap();
        let mut held: Vec<_> =
            posts.iter().map(|post| fact(Role::List, &post.summary.subject)).collect();
        for entry in self.runtime.block_on(self.node.spool()) {
            let is_outgoing =
                entry.recipients.iter().any(|to| to.recipient.address.ends_with(OUTSIDE));
            let text = self.runtime.block_on(self.node.spooled_message(entry.id));
            if is_outgoing && self.outgoing.borrow_mut().insert(entry.id.0) {
                self.record(&text);
            }
            held.push(fact(if is_outgoing { Role::Outsider } else { Role::Admin }, &text));
        }
        held
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.runtime.block_on(self.node.shutdown());
        self.clear_log();
    }
}

/// Does what the setup of a new installation does.
async fn configure(node: &TestNode) {
    let info = NodeInfo { id: 1, host: HOST.into(), site: "main".into(), ..NodeInfo::default() };
    let store = StoreInfo { id: StoreId(1), home: 1, replicas: vec![1], ..StoreInfo::default() };
    node.change(Change::All(vec![Change::PutNode(info), Change::PutStore(store)])).await;
    node.set("auth.lockout.account_failures", "1000").await;
    let password = Some(node.auth.hash_password(&markers::password(Role::Admin)).await);
    let admin = AccountKind::User(User { password, rights: Rights::Full, ..User::default() });
    let id = node.add_account("admin", admin, AccountState::Enabled).await;
    node.create_mailbox(id, None).await;
}

async fn listen(node: &TestNode, mta: &Arc<Mta>, port: Port) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let socket = listener.into();
    let directory = node.directory.clone();
    let auth = node.auth.clone();
    let stores = node.stores.clone();
    let tls = node.certificate.server.clone();
    let limiter = node.limiter.clone();
    let env = node.env.clone();
    let host = HOST.to_owned();
    let stop = node.stop.clone();
    let smtp = || Arc::new(SmtpContext::new(mta.clone(), Default::default()));
    node.spawn(match port {
        Port::Smtp => posthouse_smtp::serve(socket, ListenerMode::Transfer, smtp(), stop),
        Port::Submissions => {
            posthouse_smtp::serve(socket, ListenerMode::SubmissionTls, smtp(), stop)
        }
        Port::Imaps => {
            let source_url = String::new();
            let all = ImapServices {
                directory,
                auth,
                stores,
                folder_cache: None,
                tls,
                limiter,
                env,
                host,
                source_url,
            };
            posthouse_imap::serve(socket, TlsMode::Implicit, ImapContext::new(all), stop)
        }
        Port::Pop3s => {
            let all = Pop3Services { directory, auth, stores, tls, limiter, env, host };
            posthouse_pop3::serve(socket, TlsMode::Implicit, Pop3Context::new(all), stop)
        }
        Port::Sieve => {
            let context = ManageSieveContext { directory, stores, auth, tls, limiter };
            posthouse_managesieve::serve(socket, Arc::new(context), stop)
        }
    });
    address
}
