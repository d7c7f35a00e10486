//! Measures what the mailbox audit log and recoverable items add to moving and deleting messages: `bench-audit FOLDER [MESSAGES]`.
//!
//! Each request affects all messages of a folder, by default 20,000. FOLDER must be empty or missing. The output is one line of JSON with
//! the shortest time of each request in seconds, and the ratios.

use std::{path::PathBuf, time::Instant};

use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, Timestamp};
use posthouse_store::{
    Actor, DeletedItemRetention, Flags, FolderId, MailboxId, Message, NewItem, Quota, Request,
    Response, Store, StoreOptions, Uid, UidSet,
};
use uuid::Uuid;

const ROUNDS: u8 = 3;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let mut arguments = std::env::args().skip(1);
    let folder = PathBuf::from(arguments.next().ok_or("usage: bench-audit FOLDER [MESSAGES]")?);
    let count: usize =
        arguments.next().map_or(Ok(Request::MAX_ITEMS_PER_WRITE), |text| text.parse())?;
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await?;
    let (group, folder) = (GroupId(1), folder.join("store"));
    // `Stores` would add the audit record to every request, so the requests go to the store itself.
    let store =
        Store::open(&node, StoreOptions { group, folder, bootstrap: true, readers: 4 }).await?;

    let (mut moves, mut removals) = ([f64::MAX; 2], [f64::MAX; 2]);
    for run in 0..2 * ROUNDS {
        let (mailbox, side) =
            (MailboxId(Uuid::from_u128(u128::from(run) + 1)), usize::from(run % 2));
        fill(&store, mailbox, count).await?;
        let uids = UidSet(vec![(1, Uid::MAX)]);
        let folder = folder_id(&store, mailbox, "INBOX").await?;
        let request = Request::Move { mailbox, folder, uids: uids.clone(), to: "Trash".into() };
        moves[side] = moves[side].min(time(&store, request, side == 1).await?);
        let folder = folder_id(&store, mailbox, "Trash").await?;
        let request = Request::Remove { mailbox, folder, uids };
        removals[side] = removals[side].min(time(&store, request, side == 1).await?);
    }
    let fields = [("move", moves), ("delete", removals)].map(|(name, [plain, audited])| {
        let ratio = audited / plain;
        format!(r#""{name}":{plain:.3},"{name}_audited":{audited:.3},"{name}_ratio":{ratio:.2}"#)
    });
    println!(r#"{{"messages":{count},{}}}"#, fields.join(","));
    node.shutdown().await?;
    Ok(())
}

async fn send(store: &Store, request: Request) -> Result<Response, BoxError> {
    match store.request(request).await? {
        Response::Refused(refusal) => Err(refusal.to_string().into()),
        response => Ok(response),
    }
}

/// Returns the duration of a request in seconds. An audited request also keeps deleted messages as recoverable items.
async fn time(store: &Store, mut request: Request, is_audited: bool) -> Result<f64, BoxError> {
    if is_audited {
        let (by, retention) =
            (Box::new(Actor::current()), DeletedItemRetention { days: 30, on_hold: false });
        request = Request::Audited { by, retention, request: Box::new(request) };
    }
    let started = Instant::now();
    send(store, request).await?;
    Ok(started.elapsed().as_secs_f64())
}

async fn folder_id(store: &Store, mailbox: MailboxId, name: &str) -> Result<FolderId, BoxError> {
    match send(store, Request::Folder { mailbox, name: name.into() }).await? {
        Response::Folder(folder) => Ok(folder.id),
        other => Err(format!("unexpected response: {other:?}").into()),
    }
}

/// Creates a mailbox whose INBOX holds `count` messages that no other mailbox shares.
async fn fill(store: &Store, mailbox: MailboxId, count: usize) -> Result<(), BoxError> {
    send(store, Request::BeginMailbox { mailbox, quota: Quota::default() }).await?;
    let message = |number: usize| {
        let text = format!(
            "From: Bob <bob@example.test>\r\nSubject: {number}\r\nMessage-ID: <{number}@{}>\r\n\r\n",
            mailbox.0
        );
        let (message, received) = (Message(text.into_bytes().into()), Timestamp(1_700_000_000_000));
        NewItem { message, flags: Flags::default(), received }
    };
    for first in (0..count).step_by(Request::MAX_MESSAGES) {
        let messages = (first..count).take(Request::MAX_MESSAGES).map(message).collect();
        send(store, Request::Append { mailbox, folder: "INBOX".into(), messages }).await?;
    }
    Ok(())
}
