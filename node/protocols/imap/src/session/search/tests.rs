use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{Folder, FolderId, FolderUse, MailboxId, StoreError, Threading, UidSet};

use super::*;
use crate::{
    codec::{Command, SearchKey, Select, Tagged},
    session::{Closed, Facts},
};

const MESSAGES: u32 = 100_000;
/// The time that the store needs to read one message.
const EACH: u64 = 5;

/// A slow store with a simulated clock that advances only while the store works.
#[derive(Default)]
struct Slow {
    now: AtomicU64,
    longest: AtomicU64,
    /// The number of requests that return unfinished before the store has loaded the folder.
    rounds: AtomicU64,
}

impl Slow {
    /// Returns whether the folder is loaded, and otherwise simulates one unfinished request.
    fn is_ready(&self) -> bool {
        let left = self.rounds.load(Ordering::Relaxed);
        if left > 0 {
            self.rounds.store(left - 1, Ordering::Relaxed);
            self.now.fetch_add(20_000, Ordering::Relaxed);
        }
        left == 0
    }
}

impl Port for Slow {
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
                Response::Refused(Refusal::Limit("time of a search".into()))
            }
            Request::Search { query: Query::All, .. } => Response::Found { uids: all, modseq: 5 },
            Request::Thread { .. } => Response::Threads(vec![(1, 0), (2, 1)]),
            Request::Search { query: Query::And(parts), .. } => {
                let Some(Query::Uids(uids)) = parts.first() else { panic!("{parts:?}") };
                let uids = Ranges::from(uids.clone()).intersect(&all.into());
                let took = uids.count() * EACH;
                self.longest.fetch_max(took, Ordering::Relaxed);
                self.now.fetch_add(took.min(20_000), Ordering::Relaxed);
                if took > 20_000 {
                    return Ok(Response::Refused(Refusal::Limit("time of a search".into())));
                }
                let found = uids.iter().filter(|uid| uid % 30_000 == 0).collect::<Ranges>();
                Response::Found { uids: found.into(), modseq: 5 }
            }
            // Other requests are irrelevant to these tests.
            _ => Response::Done,
        })
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.now.load(Ordering::Relaxed))
    }
}

/// A client that disconnects after its connection has been polled a given number of times.
struct Client {
    got: Vec<u8>,
    patience: u32,
}

impl Wire for Client {
    async fn send(&mut self, bytes: Bytes) -> Result<(), Closed> {
        self.got.extend_from_slice(&bytes);
        Ok(())
    }

    async fn is_gone(&mut self) -> bool {
        self.patience = self.patience.saturating_sub(1);
        self.patience == 0
    }
}

fn search(key: SearchKey) -> Command {
    Command::Search { uid: true, search: Search { options: None, key, uses_modseq: false } }
}

async fn run(slow: Slow, command: Command, patience: u32) -> (Result<(), Closed>, String, Slow) {
    let mut session = Session::new(slow, Facts::default());
    session.capabilities().sorts = true;
    session.signed_on(MailboxId(uuid::Uuid::from_u128(1)));
    let mut out = Out::new(Client { got: Vec::new(), patience });
    let select = Select { mailbox: "INBOX".into(), ..Select::default() };
    let mut ended = Ok(());
    for command in [Command::Select(select), command] {
        let run = session.run(Tagged { tag: "a".into(), command }, &mut out).await;
        ended = run.map(drop);
    }
    out.flush().await.unwrap();
    (ended, String::from_utf8(out.wire.got).unwrap(), session.port)
}

#[tokio::test]
async fn a_search_goes_on_as_long_as_it_takes_and_says_so() {
    let (ended, got, slow) =
        run(Slow::default(), search(SearchKey::Body("x".into())), u32::MAX).await;
    assert_eq!(ended, Ok(()));
    assert!(got.contains("* SEARCH 30000 60000 90000\r\na OK"), "{got}");
    let words = got.matches("* OK still searching, ").count() as u64;
    // The search takes 500 seconds, with a progress response every 10 seconds.
    assert!((30..=50).contains(&words), "{words}");
    assert!(got.contains(", 50 % done") || got.contains(", 51 % done"), "{got}");
    assert!(slow.longest.load(Ordering::Relaxed) <= 4_000, "others wait that long");
}

#[tokio::test]
async fn a_search_ends_when_the_client_goes() {
    let (ended, got, slow) = run(Slow::default(), search(SearchKey::Body("x".into())), 3).await;
    assert_eq!(ended, Err(Closed));
    assert!(!got.contains("SEARCH"), "{got}");
    assert!(slow.now().0 < 10_000, "{:?}", slow.now());
}

#[tokio::test]
async fn a_folder_is_asked_for_until_it_is_read_and_the_client_hears_of_it() {
    let subject = || search(SearchKey::Header("subject".into(), "x".into()));
    let all = Search { options: None, key: SearchKey::All, uses_modseq: false };
    let thread = Command::Thread { uid: true, how: Threading::References, search: all };
    for (command, answer) in
        [(subject(), "* SEARCH 30000 60000 90000\r\na OK"), (thread, "* THREAD (1 2)\r\na OK")]
    {
        let slow = Slow { rounds: AtomicU64::new(4), ..Slow::default() };
        let (ended, got, _) = run(slow, command, u32::MAX).await;
        assert_eq!(ended, Ok(()));
        assert_eq!(got.matches("* OK still reading the folder\r\n").count(), 4, "{got}");
        assert!(got.contains(answer), "{got}");
    }
    let slow = Slow { rounds: AtomicU64::new(4), ..Slow::default() };
    let (ended, _, slow) = run(slow, subject(), 2).await;
    assert_eq!((ended, slow.rounds.into_inner()), (Err(Closed), 2));
}
