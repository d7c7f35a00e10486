//! Measures the throughput of a mailbox move between two stores, and how long the move blocks
//! writes: `move_rate FOLDER [MIB] [MESSAGE_KIB]`.
//!
//! Both stores run on one node and share one disk. During the move, a client continuously appends
//! messages and sets flags. FOLDER must be empty or missing. The output is one line of JSON.

use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, env::BoxFuture, network::NoNetwork,
};
use posthouse_store::{
    FlagChange, Flags, Folder, MailboxId, Message, MoveDriver, MoveId, MoveRateLimit, MoveRegistry,
    MoveRequest, MoveStatus, MoveTransition, NewItem, Quota, Request, Response, Store,
    StoreLocator, StoreOptions, Stores, TransitionError, UidSet,
};
use uuid::Uuid;

const MAILBOX: MailboxId = MailboxId(Uuid::from_u128(1));
const MOVE: MoveId = MoveId(1 << 100);

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// A directory that tracks a single mailbox. The flag is set once the mailbox has moved.
#[derive(Clone, Default)]
struct MockDirectory(Arc<AtomicBool>);

impl StoreLocator for MockDirectory {
    fn store_of(&self, _: MailboxId) -> GroupId {
        GroupId(1 + u64::from(self.0.load(Ordering::SeqCst)))
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        vec![NodeId(1)]
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![GroupId(1), GroupId(2)]
    }
}

impl MoveRegistry for MockDirectory {
    fn open_moves(&self) -> Vec<MoveRequest> {
        Vec::new()
    }

    fn status(&self, _: MoveId) -> MoveStatus {
        if self.0.load(Ordering::SeqCst) { MoveStatus::Moved } else { MoveStatus::Pending }
    }

    fn transition(
        &self,
        id: MoveId,
        mark: MoveTransition,
    ) -> BoxFuture<Result<MoveStatus, TransitionError>> {
        if mark == MoveTransition::Moved {
            self.0.store(true, Ordering::SeqCst);
        }
        let standing = self.status(id);
        Box::pin(async move { Ok(standing) })
    }

    fn home(&self, mailbox: MailboxId) -> Option<GroupId> {
        Some(self.store_of(mailbox))
    }

    fn last_move(&self, _: MailboxId) -> Option<MoveRequest> {
        None
    }

    fn is_lost(&self, _: GroupId) -> bool {
        false
    }

    fn notify_admins(&self, _: MailboxId, _: String) -> BoxFuture<()> {
        Box::pin(async {})
    }
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let mut arguments = std::env::args().skip(1);
    let folder = PathBuf::from(arguments.next().ok_or("usage: move_rate FOLDER [MIB] [KIB]")?);
    let mib: usize = arguments.next().map_or(Ok(1024), |text| text.parse())?;
    let kib: usize = arguments.next().map_or(Ok(75), |text| text.parse())?;
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let env = Environment::real();
    let node = Node::open(env.clone(), options).await?;
    let directory = MockDirectory::default();
    let stores = Stores::new(env.clone(), Arc::new(NoNetwork), Arc::new(directory.clone()));
    for number in [1, 2] {
        let folder = folder.join(format!("store-{number}"));
        let group = GroupId(number);
        let options = StoreOptions { group, folder, bootstrap: true, readers: 4 };
        stores.add(Store::open(&node, options).await?);
    }
    stores.request(Request::BeginMailbox { mailbox: MAILBOX, quota: Quota::default() }).await?;
    fill(&stores, mib, kib).await?;

    let stop = Arc::new(AtomicBool::new(false));
    let max_latency_ms = Arc::new(AtomicU64::new(0));
    let client = tokio::spawn(run_client(stores.clone(), stop.clone(), max_latency_ms.clone()));
    let move_request = MoveRequest { id: MOVE, mailbox: MAILBOX, from: GroupId(1), to: GroupId(2) };
    let driver = MoveDriver::new(
        env,
        Arc::new(stores.clone()),
        Arc::new(directory),
        move_request,
        MoveRateLimit::default(),
        Arc::new(|| true),
    );
    let progress = driver.progress();
    let started = Instant::now();
    let switch_ms = Arc::new(AtomicU64::new(0));
    let watcher = tokio::spawn(record_switch_time(progress.clone(), started, switch_ms.clone()));
    driver.drive().await?;
    watcher.abort();
    stop.store(true, Ordering::SeqCst);
    let changes = client.await??;
    let copied = switch_ms.load(Ordering::SeqCst) as f64 / 1000.0;
    let frozen = progress.lock().frozen.unwrap_or_default();
    println!(
        "{{\"mib\":{mib},\"message_kib\":{kib},\"seconds_to_switch\":{copied:.1},\
         \"mib_per_second\":{:.1},\"seconds_with_clearing\":{:.1},\"frozen_ms\":{},\
         \"changes_meanwhile\":{changes},\"longest_change_ms\":{}}}",
        mib as f64 / copied.max(0.001),
        started.elapsed().as_secs_f64(),
        frozen.as_millis(),
        max_latency_ms.load(Ordering::SeqCst)
    );
    node.shutdown().await?;
    Ok(())
}

/// Records the time at which the mailbox switches to the target store.
async fn record_switch_time(
    progress: Arc<parking_lot::Mutex<posthouse_store::MoveProgress>>,
    started: Instant,
    switch_ms: Arc<AtomicU64>,
) {
    loop {
        if progress.lock().frozen.is_some() {
            switch_ms.store(started.elapsed().as_millis() as u64, Ordering::SeqCst);
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn message(number: usize, kib: usize) -> NewItem {
    let mut text = format!(
        "From: Ada <ada@example.test>\r\nTo: bob@example.test\r\nSubject: {number}\r\n\
         Message-ID: <{number}@example.test>\r\n\r\n"
    );
    while text.len() < kib * 1024 {
        text.push_str("A line of text as it stands in many a message, of usual length.\r\n");
    }
    let received = posthouse_cluster::Timestamp(1_700_000_000_000 + number as u64);
    NewItem { message: Message(text.into_bytes().into()), flags: Flags::default(), received }
}

async fn fill(stores: &Stores, mib: usize, kib: usize) -> Result<(), BoxError> {
    let items = mib * 1024 / kib.max(1);
    for first in (0..items).step_by(50) {
        let messages = (first..items.min(first + 50)).map(|number| message(number, kib)).collect();
        let request = Request::Append { mailbox: MAILBOX, folder: "INBOX".into(), messages };
        match stores.request(request).await? {
            Response::Appended { .. } => {}
            other => return Err(format!("{other:?}").into()),
        }
    }
    Ok(())
}

/// Appends messages and sets flags until `stop` is set. Returns the number of changes.
async fn run_client(
    stores: Stores,
    stop: Arc<AtomicBool>,
    max_latency_ms: Arc<AtomicU64>,
) -> Result<usize, BoxError> {
    let inbox: Folder =
        match stores.request(Request::Folder { mailbox: MAILBOX, name: "INBOX".into() }).await? {
            Response::Folder(folder) => folder,
            other => return Err(format!("{other:?}").into()),
        };
    let mut number = 0;
    while !stop.load(Ordering::SeqCst) {
        number += 1;
        let request = if number % 2 == 0 {
            let messages = vec![message(1_000_000_000 + number, 4)];
            Request::Append { mailbox: MAILBOX, folder: "INBOX".into(), messages }
        } else {
            Request::SetFlags {
                mailbox: MAILBOX,
                folder: inbox.id,
                uids: UidSet::from_uids([number as u32]),
                change: FlagChange::Add,
                flags: Flags { system: Flags::SEEN, keywords: Vec::new() },
                unchanged_since: None,
            }
        };
        let started = Instant::now();
        match stores.request(request).await? {
            Response::Refused(refusal) => return Err(refusal.to_string().into()),
            _ => max_latency_ms.fetch_max(started.elapsed().as_millis() as u64, Ordering::SeqCst),
        };
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(number)
}
