//! Tests the archive with a real directory and two real stores.

mod capture;
mod exporting;
mod retention;
mod searching;
mod tampering;

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, Timestamp, network::NoNetwork,
};
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, AliasInfo, Change, Directory, DirectoryOptions, Domain,
    DomainId, User,
};
use posthouse_store::{
    ArchiveEnvelope, Call, DeliveryId, IncomingMessage, LocalRecipient, MailboxId, OutgoingMessage,
    Provenance, Quota, Request, RequestId, ResolvedRecipient, Response, Store, StoreLocator,
    StoreOptions, Stores, Volume,
};
use uuid::Uuid;

use crate::{Archive, ArchivePolicy, ArchiveSearcher, ArchivedMessage, SearchQuery, SearchRight};

const DAY: u64 = 24 * 3600 * 1000;
/// 15 January 2026.
const START: u64 = 20_468 * DAY;
const ONE: Uuid = Uuid::from_u128(1);
const TWO: Uuid = Uuid::from_u128(2);
/// Two users of `one.test` in store 1, and one user of `two.test` in store 2.
const ANNA: AccountId = AccountId(Uuid::from_u128(0xa));
const BOB: AccountId = AccountId(Uuid::from_u128(0xb));
const CHEN: AccountId = AccountId(Uuid::from_u128(0xc));

struct TestLocator(Directory);

impl StoreLocator for TestLocator {
    fn store_of(&self, mailbox: MailboxId) -> GroupId {
        GroupId(if mailbox.0 == CHEN.0 { 2 } else { 1 })
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        Vec::new()
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![GroupId(1), GroupId(2)]
    }

    fn is_archiving_enabled(&self) -> bool {
        crate::is_enabled(&self.0)
    }

    fn archive_envelope(&self, arriving: &IncomingMessage<'_>) -> Option<ArchiveEnvelope> {
        crate::build_entry(&self.0, arriving)
    }
}

struct ArchiveFixture {
    archive: Archive,
    stores: Stores,
    ids: AtomicU64,
    node: Node,
    folder: tempfile::TempDir,
}

fn account(id: AccountId, domain: Uuid, name: &str, kind: AccountKind) -> Change {
    Change::PutAccount(Box::new(Account::new(id, DomainId(domain), name, kind)))
}

fn text(subject: &str) -> String {
    format!("From: Somebody <writer@far.test>\r\nSubject: {subject}\r\n\r\nAbout {subject}.\r\n")
}

/// Returns the provenance of mail from an unauthenticated external client.
fn external_provenance(to: &[&str]) -> Provenance {
    let to =
        to.iter().map(|to| ResolvedRecipient { address: (*to).to_owned(), targets: Vec::new() });
    Provenance {
        client: "192.0.2.7".parse().ok(),
        authenticated: Vec::new(),
        recipients: to.collect(),
    }
}

impl ArchiveFixture {
    /// Creates a fixture with archiving disabled, in which Bob has the right to search.
    async fn disabled() -> Self {
        let (folder, env) = (tempfile::tempdir().unwrap(), Environment::real());
        let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
        let node = Node::open(env.clone(), options).await.unwrap();
        let options = DirectoryOptions { folder: folder.path().join("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let stores =
            Stores::new(env.clone(), Arc::new(NoNetwork), Arc::new(TestLocator(directory.clone())));
        for store in [1, 2] {
            let (group, folder) = (GroupId(store), folder.path().join(store.to_string()));
            let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
            stores.add(Store::open(&node, options).await.unwrap());
        }
        let archive = Archive { directory, stores: stores.clone(), env };
        let fixture = Self { archive, stores, ids: AtomicU64::new(1), node, folder };
        let domain = |id, name: &str| {
            let (name, aliases, description) = (name.to_owned(), Vec::new(), String::new());
            Change::PutDomain(Domain {
                id: DomainId(id),
                name,
                aliases,
                primary: id == ONE,
                description,
            })
        };
        let user = || AccountKind::User(User::default());
        let targets = vec!["anna@one.test".into(), "agent@far.test".into()];
        fixture
            .change(Change::All(vec![
                domain(ONE, "one.test"),
                domain(TWO, "two.test"),
                account(ANNA, ONE, "anna", user()),
                account(BOB, ONE, "bob", user()),
                account(CHEN, TWO, "chen", user()),
                account(
                    AccountId(Uuid::from_u128(0xd)),
                    ONE,
                    "sales",
                    AccountKind::Alias(AliasInfo { targets }),
                ),
            ]))
            .await;
        fixture.change(SearchRight::set(BOB, Some(&SearchRight::default()))).await;
        for user in [ANNA, BOB, CHEN] {
            let (mailbox, quota) = (MailboxId(user.0), Quota::default());
            fixture.stores.request(Request::BeginMailbox { mailbox, quota }).await.unwrap();
        }
        fixture
    }

    async fn enabled() -> Self {
        let fixture = Self::disabled().await;
        fixture.change(ArchivePolicy::everything().set()).await;
        fixture
    }

    async fn shutdown(self) {
        self.node.shutdown().await.unwrap();
    }

    async fn change(&self, change: Change) {
        self.archive.directory.change(Actor::System("test".into()), change).await.unwrap();
    }

    fn id(&self) -> u128 {
        u128::from(self.ids.fetch_add(1, Ordering::Relaxed))
    }

    /// Builds a request that delivers to one mailbox.
    fn delivery(&self, from: &str, to: AccountId, message: &str) -> Request {
        let OutgoingMessage { delivery, envelope, message, .. } =
            OutgoingMessage::new(0, from, &[], message.into());
        let local = vec![LocalRecipient { mailbox: MailboxId(to.0), address: self.address(to) }];
        let delivery = DeliveryId(delivery.0 + self.id());
        Request::DeliverOnce { delivery, envelope, local, relay: Vec::new(), message }
    }

    fn address(&self, id: AccountId) -> String {
        let directory = &self.archive.directory;
        directory.address_of(&directory.account(id).unwrap()).unwrap()
    }

    /// Receives external mail `at` milliseconds after [`START`].
    async fn receive_at(&self, at: u64, (from, to): (&str, AccountId), message: &str) {
        let (id, at) = (RequestId(self.id()), Timestamp(START + at));
        let call = Call { id, at, request: self.delivery(from, to, message) };
        let response = self
            .stores
            .with_provenance(|| external_provenance(&[&self.address(to)]))
            .call(call)
            .await;
        assert!(matches!(response, Ok(Response::Accepted { .. })), "{response:?}");
    }

    async fn receive(&self, day: u64, to: AccountId, subject: &str) {
        self.receive_at(day * DAY, ("pal@far.test", to), &text(subject)).await;
    }

    fn bob(&self) -> ArchiveSearcher {
        self.archive.searcher(Actor::Account(BOB), BOB).unwrap()
    }

    async fn find(&self, query: SearchQuery) -> Vec<ArchivedMessage> {
        self.bob().search(&query, None, 200).await.unwrap().messages
    }

    /// Returns the subjects of all archived mail, oldest first.
    async fn subjects(&self) -> Vec<String> {
        self.find(SearchQuery::default()).await.into_iter().rev().map(|one| one.subject).collect()
    }

    async fn volumes(&self) -> Vec<Volume> {
        self.stores.volumes().await.unwrap()
    }

    /// Verifies all volumes and returns the problems found.
    async fn problems(&self) -> Vec<String> {
        let mut all = Vec::new();
        for volume in self.volumes().await {
            let mut next = Some(0);
            while let Some(after) = next {
                let part = self.archive.verify(volume.id, after, &[]).await.unwrap();
                all.extend(part.problems);
                next = part.next;
            }
        }
        all
    }

    async fn run_maintenance(&self, day: u64) -> u64 {
        self.archive.run_maintenance(Timestamp(START + day * DAY)).await.unwrap()
    }

    async fn audit(&self) -> Vec<String> {
        let lines = self.archive.directory.search_audit_log(None, 100, |_| true).await.unwrap();
        lines.into_iter().map(|line| line.text).collect()
    }

    /// Opens a store's database directly, bypassing the server.
    fn database(&self, store: u64) -> rusqlite::Connection {
        let file = self.folder.path().join(store.to_string()).join("store.db");
        rusqlite::Connection::open(file).unwrap()
    }

    fn count(&self, store: u64, sql: &str) -> i64 {
        self.database(store).query_row(sql, [], |row| row.get(0)).unwrap()
    }
}
