//! Measures what archiving adds to delivery: `bench-archive FOLDER [MESSAGES]`.
//!
//! Two nodes, one of which archives all mail, take turns to receive messages of 4 KB from 16 senders, by default 2,000 each. FOLDER must be
//! empty or missing. The output is one line of JSON with the median rates, their ratio, and the additional database size per message.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Instant,
};

use posthouse_archive::ArchivePolicy;
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, network::NoNetwork};
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, Directory, DirectoryOptions, Domain, DomainId,
    User,
};
use posthouse_store::{
    ArchiveEnvelope, IncomingMessage, LocalRecipient, MailboxId, OutgoingMessage, Provenance,
    Quota, Request, ResolvedRecipient, Response, Store, StoreLocator, StoreOptions, Stores,
};
use tokio::task::JoinSet;
use uuid::Uuid;

const ROUNDS: usize = 5;
const SENDERS: usize = 16;
const STORE: GroupId = GroupId(1);
const MAILBOX: MailboxId = MailboxId(Uuid::from_u128(1));
const ADDRESS: &str = "anna@example.test";

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Places all mailboxes in one store, and applies the archiving rules of the directory.
struct SingleStore(Directory);

impl StoreLocator for SingleStore {
    fn store_of(&self, _: MailboxId) -> GroupId {
        STORE
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        Vec::new()
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![STORE]
    }

    fn is_archiving_enabled(&self) -> bool {
        posthouse_archive::is_enabled(&self.0)
    }

    fn archive_envelope(&self, arriving: &IncomingMessage<'_>) -> Option<ArchiveEnvelope> {
        posthouse_archive::build_entry(&self.0, arriving)
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let mut arguments = std::env::args().skip(1);
    let folder = PathBuf::from(arguments.next().ok_or("usage: bench-archive FOLDER [MESSAGES]")?);
    let wanted: usize = arguments.next().map_or(Ok(2_000), |text| text.parse())?;
    let each = wanted.div_ceil(ROUNDS * SENDERS).max(1);
    let count = each * ROUNDS * SENDERS;
    let folders = [folder.join("plain"), folder.join("archiving")];
    let nodes = [open(&folders[0], false).await?, open(&folders[1], true).await?];

    let mut rates = [Vec::new(), Vec::new()];
    for round in 0..ROUNDS {
        for ((_, stores), rates) in nodes.iter().zip(&mut rates) {
            let started = Instant::now();
            let send = |sender| deliver(stores.clone(), (round * SENDERS + sender) * each, each);
            let senders: JoinSet<_> = (0..SENDERS).map(send).collect();
            senders.join_all().await.into_iter().collect::<Result<(), _>>()?;
            rates.push((each * SENDERS) as f64 / started.elapsed().as_secs_f64());
        }
    }
    let volumes = nodes[1].1.volumes().await?;
    let archived: usize = volumes.iter().map(|volume| volume.messages as usize).sum();
    if archived != count {
        return Err(format!("{archived} of {count} messages were archived").into());
    }
    let [plain, archiving] = rates.map(|mut rates| {
        rates.sort_by(f64::total_cmp);
        rates[ROUNDS / 2]
    });
    let bytes = (database_size(&folders[1])? - database_size(&folders[0])?) / count as i64;
    println!(
        "{{\"messages\":{count},\"per_second\":{plain:.0},\"per_second_archiving\":{archiving:.0},\
         \"time_ratio\":{:.2},\"additional_bytes_per_message\":{bytes}}}",
        plain / archiving
    );
    for (node, _) in nodes {
        node.shutdown().await?;
    }
    Ok(())
}

/// Starts a node with one user.
async fn open(folder: &Path, is_archiving: bool) -> Result<(Node, Stores), BoxError> {
    let env = Environment::real();
    let node =
        Node::open(env.clone(), NodeOptions::standalone(NodeId(1), folder.join("log"))).await?;
    let options = DirectoryOptions { folder: folder.join("domain"), bootstrap: true };
    let directory = Directory::open(&node, options).await?;
    let stores = Stores::new(env, Arc::new(NoNetwork), Arc::new(SingleStore(directory.clone())));
    let options =
        StoreOptions { group: STORE, folder: folder.join("store"), bootstrap: true, readers: 1 };
    stores.add(Store::open(&node, options).await?);

    let domain = Domain {
        id: DomainId(Uuid::from_u128(2)),
        name: "example.test".into(),
        aliases: Vec::new(),
        primary: true,
        description: String::new(),
    };
    let account =
        Account::new(AccountId(MAILBOX.0), domain.id, "anna", AccountKind::User(User::default()));
    let changes = [Change::PutDomain(domain), Change::PutAccount(Box::new(account))];
    for change in changes.into_iter().chain(is_archiving.then(|| ArchivePolicy::everything().set()))
    {
        directory.change(Actor::System("benchmark".into()), change).await?;
    }
    stores.request(Request::BeginMailbox { mailbox: MAILBOX, quota: Quota::default() }).await?;
    Ok((node, stores))
}

/// Delivers `count` messages from an external sender, numbered from `first`.
async fn deliver(stores: Stores, first: usize, count: usize) -> Result<(), BoxError> {
    let provenance = || Provenance {
        client: Some([192, 0, 2, 7].into()),
        authenticated: Vec::new(),
        recipients: vec![ResolvedRecipient { address: ADDRESS.into(), targets: Vec::new() }],
    };
    for number in first..first + count {
        let body = "some words\r\n".repeat(350);
        let text = format!("From: <sender@remote.test>\r\nSubject: {number}\r\n\r\n{body}");
        let OutgoingMessage { delivery, envelope, message, .. } =
            OutgoingMessage::new(number as u128 + 1, "sender@remote.test", &[], text.into());
        let local = vec![LocalRecipient { mailbox: MAILBOX, address: ADDRESS.into() }];
        let request =
            Request::DeliverOnce { delivery, envelope, local, relay: Vec::new(), message };
        match stores.with_provenance(provenance).request(request).await? {
            Response::Accepted { .. } => {}
            other => return Err(format!("the message was not accepted: {other:?}").into()),
        }
    }
    Ok(())
}

/// Returns the size of the store's database in bytes, including pages that are still in the write-ahead log.
fn database_size(folder: &Path) -> Result<i64, BoxError> {
    let database = rusqlite::Connection::open(folder.join("store/store.db"))?;
    let query = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size";
    Ok(database.query_row(query, [], |row| row.get(0))?)
}
