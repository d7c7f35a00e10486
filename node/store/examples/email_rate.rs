//! Measures the latency of email queries on a large folder: `email_rate FOLDER [MESSAGES]`.
//!
//! By default, the benchmark appends 1,000,000 small messages in threads of three, as IMAP would,
//! and the store assigns their email ids afterwards. FOLDER must be empty or missing. The output is
//! one line of JSON with times in milliseconds. A "first" value measures a query whose result is
//! not cached yet; repeated operations report the median.

use std::{path::PathBuf, time::Instant};

use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, Timestamp};
use posthouse_store::{
    CallError, EmailComparator, EmailEdit, EmailFilter, EmailQuery, EmailRights, EmailSortProperty,
    FlagChange, Flags, FolderScope, FolderUse, Keyword, MailboxId, Message, NewItem, QueryStart,
    Quota, Request, Response, Store, StoreOptions, Stores,
};
use uuid::Uuid;

const MAILBOX: MailboxId = MailboxId(Uuid::from_u128(1));
/// The number of times that each query is repeated.
const ROUNDS: usize = 21;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let mut arguments = std::env::args().skip(1);
    let folder = PathBuf::from(arguments.next().ok_or("usage: email_rate FOLDER [MESSAGES]")?);
    let count: u64 = arguments.next().map_or(Ok(1_000_000), |text| text.parse())?;
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await?;
    let (group, folder) = (GroupId(1), folder.join("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 4 };
    let stores = Stores::single(Store::open(&node, options).await?);
    stores.request(Request::BeginMailbox { mailbox: MAILBOX, quota: Quota::default() }).await?;
    for first in (0..count).step_by(Request::MAX_MESSAGES) {
        append(&stores, (first..count).take(Request::MAX_MESSAGES)).await?;
    }
    let (emails, mut events) = (stores.emails(MAILBOX, FolderScope::All), stores.events());
    let started = Instant::now();
    let folders = emails.folders().await?.value;
    let mut times = vec![("first_answer".to_owned(), elapsed_ms(started))];
    while !emails.state().await?.complete {
        let _ = events.recv().await;
    }
    times.push(("all_numbered".into(), elapsed_ms(started)));
    let folder_id =
        |purpose| folders.iter().find(|one| one.folder.purpose == purpose).map(|one| one.folder.id);
    let inbox = EmailFilter::In(folder_id(FolderUse::Inbox).ok_or("no INBOX")?);
    let (filter, sort, start) = (inbox.clone(), Vec::new(), QueryStart::Position(0));
    let newest = EmailQuery { filter, sort, collapse: true, start, limit: 50, total: true };
    let deep_page =
        EmailQuery { start: QueryStart::Position(count.cast_signed() / 6), ..newest.clone() };
    let unread = EmailFilter::And(vec![
        inbox,
        EmailFilter::Not(vec![EmailFilter::HasKeyword(Keyword::System(Flags::SEEN))]),
    ]);
    let lists = [
        ("newest", newest.clone()),
        ("far", deep_page.clone()),
        ("unread", EmailQuery { filter: unread, ..newest.clone() }),
        ("all_folders", EmailQuery { filter: EmailFilter::And(Vec::new()), ..newest.clone() }),
        (
            "by_sender",
            EmailQuery {
                sort: vec![EmailComparator { by: EmailSortProperty::From, ascending: true }],
                ..newest.clone()
            },
        ),
    ];
    for (name, list) in lists {
        let started = Instant::now();
        emails.query(list.clone()).await?;
        times.push((format!("{name}_first"), elapsed_ms(started)));
        times.push((name.into(), median_ms(async || emails.query(list.clone()).await).await?));
    }
    let first_page = emails.query(newest).await?;
    let ids: Vec<_> = first_page.value.ids.iter().map(|(id, _)| *id).collect();
    times.push(("get_50".into(), median_ms(async || emails.get(ids.clone(), true).await).await?));
    let (mut remaining, to) = (ids.iter().cycle(), folder_id(FolderUse::Archive));
    let archive = async || {
        let flags = vec![(FlagChange::Add, Flags { system: Flags::FLAGGED, keywords: Vec::new() })];
        let edit = remaining.next().map(|id| (*id, EmailEdit::Update { flags, to }));
        emails.edit(edit.into_iter().collect(), None, EmailRights::default()).await?;
        emails.query(deep_page.clone()).await
    };
    times.push(("archive_then_far".into(), median_ms(archive).await?));
    times.push((
        "changes".into(),
        median_ms(async || emails.changes(first_page.state.into(), 500).await).await?,
    ));
    let times: Vec<_> = times.iter().map(|(name, time)| format!("\"{name}\":{time:.2}")).collect();
    println!("{{\"messages\":{count},{}}}", times.join(","));
    node.shutdown().await?;
    Ok(())
}

async fn append(stores: &Stores, numbers: impl Iterator<Item = u64>) -> Result<(), BoxError> {
    let new_item = |number: u64| {
        let (thread, sender) = (number / 3, number * 7919 % 1000);
        let text = format!(
            "Message-ID: <{number}@example.test>\r\nReferences: <{}@example.test>\r\nFrom: sender{sender}@example.test\r\n\
             Subject: Re: matter {thread}\r\n\r\n{}",
            thread * 3,
            "Some words of a letter. ".repeat(12)
        );
        let flags = Flags { system: u8::from(!number.is_multiple_of(10)), keywords: Vec::new() };
        NewItem {
            message: Message(text.into()),
            flags,
            received: Timestamp(1_600_000_000_000 + number * 1000),
        }
    };
    let messages = numbers.map(new_item).collect();
    match stores
        .request(Request::Append { mailbox: MAILBOX, folder: "INBOX".into(), messages })
        .await?
    {
        Response::Appended { .. } => Ok(()),
        other => Err(format!("{other:?}").into()),
    }
}

fn elapsed_ms(started: Instant) -> f64 {
    started.elapsed().as_secs_f64() * 1000.0
}

async fn median_ms<T>(
    mut operation: impl AsyncFnMut() -> Result<T, CallError>,
) -> Result<f64, BoxError> {
    let mut times = Vec::new();
    for _ in 0..ROUNDS {
        let started = Instant::now();
        operation().await?;
        times.push(elapsed_ms(started));
    }
    times.sort_by(f64::total_cmp);
    Ok(times[ROUNDS / 2])
}
