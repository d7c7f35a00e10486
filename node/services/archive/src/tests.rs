//! Tests the archive with a real directory and two real stores.

mod exporting;
mod filing;
mod keeping;
mod searching;
mod tampering;

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, Timestamp, network::Alone,
};
use posthouse_directory::{
    Account, AccountId, Actor, AliasInfo, Change, Directory, DirectoryOptions, Domain, DomainId,
    Kind, Origin, State, User,
};
use posthouse_store::{
    Addressed, Arriving, Call, DeliveryId, Entry, LocalRecipient, Locate, MailboxId, Outgoing,
    Provenance, Quota, Request, RequestId, Response, Store, StoreOptions, Stores, Volume,
};
use uuid::Uuid;

use crate::{Archive, ArchivedMessage, Question, Right, Rules, Searcher};

const DAY: u64 = 24 * 3600 * 1000;
/// 15 January 2026.
const START: u64 = 20_468 * DAY;
const ONE: Uuid = Uuid::from_u128(1);
const TWO: Uuid = Uuid::from_u128(2);
/// Two users of `one.test` in store 1, and one user of `two.test` in store 2.
const ANNA: AccountId = AccountId(Uuid::from_u128(0xa));
const BOB: AccountId = AccountId(Uuid::from_u128(0xb));
const CHEN: AccountId = AccountId(Uuid::from_u128(0xc));

struct Places(Directory);

impl Locate for Places {
    fn store_of(&self, mailbox: MailboxId) -> GroupId {
        GroupId(if mailbox.0 == CHEN.0 { 2 } else { 1 })
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        Vec::new()
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![GroupId(1), GroupId(2)]
    }

    fn level(&self) -> u32 {
        posthouse_cluster::LEVEL
    }

    fn archives(&self) -> bool {
        crate::archives(&self.0)
    }

    fn entry(&self, arriving: &Arriving<'_>) -> Option<Entry> {
        crate::entry(&self.0, arriving)
    }
}

struct Site {
    archive: Archive,
    stores: Stores,
    ids: AtomicU64,
    node: Node,
    folder: tempfile::TempDir,
}

fn account(id: AccountId, domain: Uuid, name: &str, kind: Kind) -> Change {
    Change::PutAccount(Box::new(Account {
        id,
        domain: DomainId(domain),
        name: name.to_owned(),
        display_name: String::new(),
        addresses: Vec::new(),
        origin: Origin::Local,
        state: State::Enabled,
        published: true,
        description: String::new(),
        kind,
        created: Timestamp(0),
        changed: Timestamp(0),
    }))
}

fn text(subject: &str) -> String {
    format!("From: Somebody <writer@far.test>\r\nSubject: {subject}\r\n\r\nAbout {subject}.\r\n")
}

/// Returns the provenance of mail from an unauthenticated external client.
fn stranger(to: &[&str]) -> Provenance {
    let to = to.iter().map(|to| Addressed { address: (*to).to_owned(), reached: Vec::new() });
    Provenance { client: "192.0.2.7".parse().ok(), signed_on: Vec::new(), recipients: to.collect() }
}

impl Site {
    /// Creates a fixture with archiving disabled, in which Bob has the right to search.
    async fn off() -> Self {
        let (folder, env) = (tempfile::tempdir().unwrap(), Environment::real());
        let options = NodeOptions::alone(NodeId(1), folder.path().join("log"));
        let node = Node::open(env.clone(), options).await.unwrap();
        let options = DirectoryOptions { folder: folder.path().join("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let stores = Stores::new(env.clone(), Arc::new(Alone), Arc::new(Places(directory.clone())));
        for store in [1, 2] {
            let (group, folder) = (GroupId(store), folder.path().join(store.to_string()));
            let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
            stores.add(Store::open(&node, options).await.unwrap());
        }
        let archive = Archive { directory, stores: stores.clone(), env };
        let site = Self { archive, stores, ids: AtomicU64::new(1), node, folder };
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
        let user = || Kind::User(User::default());
        let targets = vec!["anna@one.test".into(), "agent@far.test".into()];
        site.change(Change::All(vec![
            domain(ONE, "one.test"),
            domain(TWO, "two.test"),
            account(ANNA, ONE, "anna", user()),
            account(BOB, ONE, "bob", user()),
            account(CHEN, TWO, "chen", user()),
            account(
                AccountId(Uuid::from_u128(0xd)),
                ONE,
                "sales",
                Kind::Alias(AliasInfo { targets }),
            ),
        ]))
        .await;
        site.change(Right::set(BOB, Some(&Right::default()))).await;
        for user in [ANNA, BOB, CHEN] {
            let (mailbox, quota) = (MailboxId(user.0), Quota::default());
            site.stores.request(Request::CreateMailbox { mailbox, quota }).await.unwrap();
        }
        site
    }

    async fn on() -> Self {
        let site = Self::off().await;
        site.change(Rules::everything().set()).await;
        site
    }

    async fn end(self) {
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
        let Outgoing { delivery, envelope, message, .. } =
            Outgoing::new(0, from, &[], message.into());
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
        let answer = self.stores.accepting(|| stranger(&[&self.address(to)])).call(call).await;
        assert!(matches!(answer, Ok(Response::Accepted { .. })), "{answer:?}");
    }

    async fn receive(&self, day: u64, to: AccountId, subject: &str) {
        self.receive_at(day * DAY, ("pal@far.test", to), &text(subject)).await;
    }

    fn bob(&self) -> Searcher {
        self.archive.searcher(Actor::Account(BOB), BOB).unwrap()
    }

    async fn find(&self, question: Question) -> Vec<ArchivedMessage> {
        self.bob().search(&question, None, 200).await.unwrap().messages
    }

    /// Returns the subjects of all archived mail, oldest first.
    async fn subjects(&self) -> Vec<String> {
        self.find(Question::default()).await.into_iter().rev().map(|one| one.subject).collect()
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

    async fn keep_up(&self, day: u64) -> u64 {
        self.archive.keep_up(Timestamp(START + day * DAY)).await.unwrap()
    }

    async fn audit(&self) -> Vec<String> {
        let lines = self.archive.directory.audit(None, 100, |_| true).await.unwrap();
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
