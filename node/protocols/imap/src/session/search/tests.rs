use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use posthouse_cluster::Timestamp;
use posthouse_mailbox::{MailboxView, MailboxWriter};
use posthouse_store::{
    Folder, FolderId, FolderUse, MailboxId, Request, Response, StoreError, StoreTransport,
    ThreadAlgorithm, UidSet,
};

use super::*;
use crate::{
    codec::{Command, SearchKey, SelectArgs, TaggedCommand},
    session::{ClosedError, ServerInfo},
};

const MESSAGES: u32 = 100_000;
/// The time that the store needs to read one message.
const MILLIS_PER_MESSAGE: u64 = 5;

/// A slow store with a simulated clock that advances only while the store works.
#[derive(Default)]
struct SlowStore {
    now: AtomicU64,
    longest_request: AtomicU64,
    /// The number of requests that return unfinished before the store has loaded the folder.
    unfinished_requests: AtomicU64,
}

impl SlowStore {
    /// Returns whether the folder is loaded, and otherwise simulates one unfinished request.
    fn is_ready(&self) -> bool {
        let remaining = self.unfinished_requests.load(Ordering::Relaxed);
        if remaining > 0 {
            self.unfinished_requests.store(remaining - 1, Ordering::Relaxed);
            self.now.fetch_add(20_000, Ordering::Relaxed);
        }
        remaining == 0
    }

    async fn call(&self, request: Request) -> Result<Response, StoreError> {
        let all = UidSet(vec![(1, MESSAGES)]);
        Ok(match request {
            Request::Folder { .. } => Response::Folder(Folder {
                id: FolderId(1),
                name: "INBOX".into(),
                purpose: FolderUse::Inbox,
                subscribed: true,
                uid_validity: 1,
                uid_next: MESSAGES + 1,
                highest_modseq: 7,
                exists: MESSAGES,
                unseen: 0,
                deleted: 0,
                size: 0,
            }),
            Request::Uids { .. } => Response::Uids { uids: all, modseq: 7 },
            Request::Changes { .. } => {
                Response::Changes { changed: vec![], vanished: UidSet::default(), modseq: 7 }
            }
            Request::Search { query: Query::Header(..), .. } | Request::Thread { .. }
                if !self.is_ready() =>
            {
                Response::Refused(Refusal::unfinished())
            }
            // The loaded data cannot decide the query, so message content must be read.
            Request::Search { query: Query::Header(..), .. } => {
                Response::Refused(Refusal::Limit("search time".into()))
            }
            Request::Search { query: Query::All, .. } => Response::Found { uids: all, modseq: 5 },
            Request::Thread { .. } => Response::Threads(vec![(1, 0), (2, 1)]),
            Request::Search { query: Query::And(parts), .. } => {
                let Some(Query::Uids(uids)) = parts.first() else { panic!("{parts:?}") };
                let uids = RangeSet::from(uids.clone()).intersect(&all.into());
                let elapsed = uids.count() * MILLIS_PER_MESSAGE;
                self.longest_request.fetch_max(elapsed, Ordering::Relaxed);
                self.now.fetch_add(elapsed.min(20_000), Ordering::Relaxed);
                if elapsed > 20_000 {
                    return Ok(Response::Refused(Refusal::Limit("search time".into())));
                }
                let found = uids.iter().filter(|uid| uid % 30_000 == 0).collect::<RangeSet>();
                Response::Found { uids: found.into(), modseq: 5 }
            }
            // Other requests are irrelevant to these tests.
            _ => Response::Done,
        })
    }
}

impl StoreTransport for SlowStore {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, StoreError>> {
        Box::pin(self.call(request))
    }
}

impl SessionBackend for SlowStore {
    fn writer<'a>(&'a self, _: &'a MailboxView) -> MailboxWriter<'a> {
        panic!("a search must not write")
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.now.load(Ordering::Relaxed))
    }
}

/// A client that disconnects after its connection has been polled a given number of times.
struct TestClient {
    received: Vec<u8>,
    polls_left: u32,
}

impl ResponseStream for TestClient {
    async fn send(&mut self, bytes: Bytes) -> Result<(), ClosedError> {
        self.received.extend_from_slice(&bytes);
        Ok(())
    }

    async fn is_disconnected(&mut self) -> bool {
        self.polls_left = self.polls_left.saturating_sub(1);
        self.polls_left == 0
    }
}

fn search(key: SearchKey) -> Command {
    Command::Search { uid: true, search: SearchArgs { options: None, key, uses_modseq: false } }
}

async fn run(
    store: SlowStore,
    command: Command,
    polls_left: u32,
) -> (Result<(), ClosedError>, String, SlowStore) {
    let mut session = ImapSession::new(store, ServerInfo::default());
    session.set_authenticated(MailboxId(uuid::Uuid::from_u128(1)));
    let mut out = ResponseOutput::new(TestClient { received: Vec::new(), polls_left });
    let select = SelectArgs { mailbox: "INBOX".into(), ..SelectArgs::default() };
    let mut result = Ok(());
    for command in [Command::Select(select), command] {
        let run = session.run(TaggedCommand { tag: "a".into(), command }, &mut out).await;
        result = run.map(drop);
    }
    out.flush().await.unwrap();
    (result, String::from_utf8(out.stream.received).unwrap(), session.backend)
}

#[tokio::test]
async fn long_search_completes_and_reports_progress() {
    let (result, received, store) =
        run(SlowStore::default(), search(SearchKey::Body("x".into())), u32::MAX).await;
    assert_eq!(result, Ok(()));
    assert!(received.contains("* SEARCH 30000 60000 90000\r\na OK"), "{received}");
    let progress_count = received.matches("* OK still searching, ").count() as u64;
    // The search takes 500 seconds, with a progress response every 10 seconds.
    assert!((30..=50).contains(&progress_count), "{progress_count}");
    assert!(received.contains(", 50 % done") || received.contains(", 51 % done"), "{received}");
    assert!(store.longest_request.load(Ordering::Relaxed) <= 4_000, "others wait that long");
}

#[tokio::test]
async fn search_stops_when_the_client_disconnects() {
    let (result, received, store) =
        run(SlowStore::default(), search(SearchKey::Body("x".into())), 3).await;
    assert_eq!(result, Err(ClosedError));
    assert!(!received.contains("SEARCH"), "{received}");
    assert!(store.now().0 < 10_000, "{:?}", store.now());
}

#[tokio::test]
async fn unfinished_request_is_repeated_with_progress_responses() {
    let subject = || search(SearchKey::Header("subject".into(), "x".into()));
    let all = SearchArgs { options: None, key: SearchKey::All, uses_modseq: false };
    let thread = Command::Thread { uid: true, algorithm: ThreadAlgorithm::References, search: all };
    for (command, expected) in
        [(subject(), "* SEARCH 30000 60000 90000\r\na OK"), (thread, "* THREAD (1 2)\r\na OK")]
    {
        let store = SlowStore { unfinished_requests: AtomicU64::new(4), ..SlowStore::default() };
        let (result, received, _) = run(store, command, u32::MAX).await;
        assert_eq!(result, Ok(()));
        assert_eq!(received.matches("* OK still reading the folder\r\n").count(), 4, "{received}");
        assert!(received.contains(expected), "{received}");
    }
    let store = SlowStore { unfinished_requests: AtomicU64::new(4), ..SlowStore::default() };
    let (result, _, store) = run(store, subject(), 2).await;
    assert_eq!((result, store.unfinished_requests.into_inner()), (Err(ClosedError), 2));
}
