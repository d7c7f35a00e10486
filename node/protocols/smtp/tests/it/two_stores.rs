//! Tests with mailboxes in two stores, one of them on another node. Mail is accepted immediately
//! and delivered exactly once.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, network::Service};
use posthouse_smtp::Timeouts;
use posthouse_store::{
    ArchiveEnvelope, ArchiveParty, IncomingMessage, MailboxId, MoveId, MoveStep, Request, Response,
    Store, StoreLocator, StoreOptions, Stores,
};
use posthouse_testkit::{TestNode, eventually_within};

use crate::support;
use crate::support::{NextHop, TestOptions, TestServer, next_hop::WELL_BEHAVED};
use crate::wires::Wires;

const MESSAGE: &str = "Subject: to two\r\n\r\nText\r\n";
const LOCAL_STORE: GroupId = GroupId(1);
const REMOTE_STORE: GroupId = GroupId(2);
const REMOTE_NODE: NodeId = NodeId(2);

#[derive(Default)]
struct MailboxLocations {
    stores: Mutex<BTreeMap<MailboxId, GroupId>>,
    is_archiving: bool,
}

impl StoreLocator for MailboxLocations {
    fn store_of(&self, mailbox: MailboxId) -> GroupId {
        self.stores.lock().get(&mailbox).copied().unwrap_or(LOCAL_STORE)
    }

    fn replicas(&self, store: GroupId) -> Vec<NodeId> {
        vec![NodeId(store.0)]
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![LOCAL_STORE, REMOTE_STORE]
    }

    fn is_archiving_enabled(&self) -> bool {
        self.is_archiving
    }

    fn archive_envelope(&self, message: &IncomingMessage<'_>) -> Option<ArchiveEnvelope> {
        Some(ArchiveEnvelope {
            delivery: message.delivery,
            matched_scopes: Vec::new(),
            sender: ArchiveParty { address: message.sender.to_owned(), account: None },
            recipients: Vec::new(),
            authenticated: Vec::new(),
            client: None,
            author: String::new(),
            subject: String::new(),
        })
    }
}

struct Fixture {
    site: TestServer,
    wires: Wires,
    remote: Stores,
    node: Node,
    _folder: tempfile::TempDir,
}

impl Fixture {
    /// Starts the standard test server, with ben's mailbox in a store on another node.
    async fn new() -> Self {
        Self::with(MailboxLocations::default()).await
    }

    async fn with(locations: MailboxLocations) -> Self {
        let (wires, locations) = (Wires::default(), Arc::new(locations));
        let folder = tempfile::tempdir().unwrap();
        let network = wires.end(REMOTE_NODE);
        let log = folder.path().join("log");
        let options =
            NodeOptions { network: network.clone(), ..NodeOptions::standalone(REMOTE_NODE, log) };
        let env = Environment::real();
        let node = Node::open(env.clone(), options).await.unwrap();
        let remote = Stores::new(env, network, locations.clone());
        let store = folder.path().join("store");
        let options =
            StoreOptions { group: REMOTE_STORE, folder: store, bootstrap: true, readers: 1 };
        remote.add(Store::open(&node, options).await.unwrap());
        let config = TestOptions {
            node: TestNode::builder().remote_stores(wires.end(NodeId(1)), locations.clone()),
            ..TestOptions::default()
        };
        let site = TestServer::with_options(Timeouts::default(), config).await;
        locations.stores.lock().insert(site.mailbox("ben"), REMOTE_STORE);
        Self { site, wires, remote, node, _folder: folder }
    }

    async fn end(mut self) {
        self.site.node.shutdown().await;
        drop(self.remote);
        self.node.shutdown().await.unwrap();
    }

    /// Asserts that each user has the given number of messages once the spool is empty.
    async fn expect(&self, counts: &[(&str, usize)]) {
        for (name, count) in counts {
            self.site.wait_for_inbox(name, *count).await;
        }
        self.site.wait_for_spool(<[_]>::is_empty).await;
        for (name, count) in counts {
            assert_eq!(self.site.inbox(name).await.len(), *count, "{name}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recipients_in_both_stores_get_one_copy() {
    let fixture = Fixture::new().await;
    let mut client = fixture.site.transfer().await;
    client.mail("bob@sender.test", &["ben@example.test"], MESSAGE).await;
    // The only store involved is reachable, so the spool is not needed.
    assert_eq!(fixture.site.inbox("ben").await.len(), 1);
    let to = ["anna@example.test", "ben@example.test", "info1@example.test", "ben@example.test"];
    client.mail("bob@sender.test", &to, MESSAGE).await;
    fixture.expect(&[("anna", 1), ("ben", 2)]).await;
    fixture.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_for_unreachable_store_is_delivered_once_after_recovery() {
    let fixture = Fixture::new().await;
    fixture.wires.cut(REMOTE_NODE, None);
    let mut client = fixture.site.transfer().await;
    for to in [&["ben@example.test"][..], &["ben@example.test", "anna@example.test"]] {
        client.mail("bob@sender.test", to, MESSAGE).await;
    }
    // A full local mailbox does not block the other copies.
    client.mail("bob@sender.test", &["team@example.test"], MESSAGE).await;
    let waiting = fixture
        .site
        .wait_for_spool(|spool| {
            let tried = |entry: &posthouse_store::SpoolEntry| entry.recipients[0].attempts > 0;
            spool.len() == 3 && spool.iter().all(tried)
        })
        .await;
    let error = waiting[0].recipients[0].last_error.clone().unwrap();
    assert!(error.contains("store 2 is unreachable"), "{error}");
    assert_eq!(fixture.site.inbox("anna").await.len(), 2);
    fixture.wires.heal();
    let request = posthouse_store::Request::BeginMailbox {
        mailbox: fixture.site.mailbox("full"),
        quota: support::UNLIMITED,
    };
    fixture.site.stores.request(request).await.unwrap();
    fixture.site.advance_clock(Duration::from_secs(120));
    fixture.expect(&[("anna", 2), ("ben", 3), ("full", 1)]).await;
    fixture.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_store_response_does_not_cause_a_duplicate() {
    let fixture = Fixture::new().await;
    let mut client = fixture.site.transfer().await;
    client.mail("bob@sender.test", &["ben@example.test"], MESSAGE).await;
    fixture.wires.lose(Service::STORE, 10_000);
    client.mail("bob@sender.test", &["ben@example.test"], MESSAGE).await;
    assert_eq!(fixture.site.spool().await.len(), 1, "it waits here, though it is there");
    // An attempt that failed after the clock had advanced would schedule its retry from the new time.
    let deferred = |entry: &posthouse_store::SpoolEntry| entry.recipients[0].attempts > 0;
    fixture.site.wait_for_spool(|spool| spool.first().is_some_and(deferred)).await;
    fixture.wires.lose(Service::STORE, 0);
    fixture.site.advance_clock(Duration::from_secs(120));
    fixture.expect(&[("ben", 2)]).await;
    fixture.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_store_response_does_not_archive_twice() {
    let fixture =
        Fixture::with(MailboxLocations { is_archiving: true, ..Default::default() }).await;
    let stores = &fixture.site.stores;
    let mut client = fixture.site.transfer().await;
    client.mail("bob@sender.test", &["ben@example.test"], MESSAGE).await;
    fixture.wires.lose(Service::STORE, 10_000);
    let limit = Duration::from_secs(60);
    let recover_after_timeout = async {
        let is_reachable = async || stores.is_reachable(REMOTE_STORE);
        eventually_within(limit, "a store timeout", is_reachable, |reachable| !reachable).await;
        fixture.wires.lose(Service::STORE, 0);
    };
    let send = client.mail("bob@sender.test", &["ben@example.test"], MESSAGE);
    let both = async { tokio::join!(send, recover_after_timeout) };
    tokio::time::timeout(limit, both).await.unwrap();
    let volumes = stores.volumes().await.unwrap();
    let archived: Vec<_> = volumes.iter().map(|volume| (volume.store, volume.messages)).collect();
    assert_eq!(archived, [(REMOTE_STORE, 2)]);
    fixture.expect(&[("ben", 2)]).await;
    fixture.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dsn_reaches_sender_in_another_store() {
    let fixture = Fixture::new().await;
    fixture.site.dns.domain("partner.test", "127.0.0.2");
    let refusing = support::Script { rcpt: &[("", "550 5.1.1 nobody")], ..WELL_BEHAVED };
    let _hop = NextHop::start("127.0.0.2", fixture.site.remote_port, refusing).await;
    let mut client = fixture.site.authenticated("ben").await;
    client.mail("ben@example.test", &["nobody@partner.test"], MESSAGE).await;
    let report = fixture.site.wait_for_inbox("ben", 1).await.remove(0);
    assert!(report.contains("Action: failed"), "{report}");
    // A success DSN also works for a mailbox in the remote store.
    let mut client = fixture.site.authenticated("anna").await;
    client.expect("MAIL FROM:<anna@example.test>", 250).await;
    client.expect("RCPT TO:<ben@example.test> NOTIFY=SUCCESS", 250).await;
    client.expect("DATA", 354).await;
    client.send(format!("From: anna@example.test\r\n{MESSAGE}").as_bytes()).await;
    client.expect(".", 250).await;
    let report = fixture.site.wait_for_inbox("anna", 1).await.remove(0);
    assert!(report.contains("Action: delivered"), "{report}");
    fixture.expect(&[("anna", 1), ("ben", 2)]).await;
    fixture.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dsn_waits_for_mailbox_move_without_resending() {
    let fixture = Fixture::new().await;
    let site = &fixture.site;
    site.dns.domain("partner.test", "127.0.0.2");
    let refusing = support::Script { rcpt: &[("", "550 5.1.1 nobody")], ..WELL_BEHAVED };
    let hop = NextHop::start("127.0.0.2", site.remote_port, refusing).await;
    let mut client = site.transfer().await;
    client.mail("bob@sender.test", &["anna@example.test"], MESSAGE).await;
    let (id, mailbox) = (MoveId(7), site.mailbox("anna"));
    let step = async |step| {
        let answer = site.stores.request_in(LOCAL_STORE, Request::Moving(step)).await.unwrap();
        assert!(!matches!(answer, Response::Refused(_)), "{answer:?}");
    };
    step(MoveStep::BeginExport { mailbox, id, to: REMOTE_STORE }).await;
    step(MoveStep::Freeze { id, since: 0, items: u64::MAX, bytes: u64::MAX }).await;
    site.enqueue("nobody@partner.test".into()).await;
    site.wait_for_spool(|spool| {
        let report = |entry: &posthouse_store::SpoolEntry| entry.envelope.sender.is_empty();
        spool.len() == 1 && report(&spool[0])
    })
    .await;
    let rcpt_count = hop.commands().iter().filter(|command| command.starts_with("RCPT")).count();
    assert_eq!(rcpt_count, 1);
    step(MoveStep::Abort { id }).await;
    site.advance_clock(Duration::from_secs(120));
    let inbox = site.wait_for_inbox("anna", 2).await;
    assert!(inbox[1].contains("Action: failed"), "{}", inbox[1]);
    fixture.end().await;
}
