//! Session tests without I/O, using an in-memory folder and a vector for output.

use std::{collections::BTreeMap, future::ready, sync::Arc};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, AccountKind, Actor, DomainId, User};
use posthouse_mailbox::MailboxBackend;
use posthouse_store::{
    BodyHash, Flags, Folder, FolderId, FolderUse, Item, Refusal, Request, Response, StoreError,
};

use super::*;
use crate::codec::parse;

/// A store with an INBOX, which the tests modify as another client would.
struct FakeStore {
    state: Mutex<FakeInbox>,
}

struct FakeInbox {
    folder: u64,
    uid_validity: u32,
    /// The content and system flags of each message, by UID.
    items: BTreeMap<u32, (String, u8)>,
    is_down: bool,
    /// The modifying requests received, each as the first word of its `Debug` output.
    changes: Vec<String>,
}

impl FakeStore {
    fn with_messages(texts: &[&str]) -> Self {
        let items = texts.iter().zip(1..).map(|(text, uid)| (uid * 2, ((*text).to_owned(), 0)));
        let state = FakeInbox {
            folder: 7,
            uid_validity: 9,
            items: items.collect(),
            is_down: false,
            changes: vec![],
        };
        Self { state: Mutex::new(state) }
    }

    fn uids(&self) -> Vec<u32> {
        self.state.lock().items.keys().copied().collect()
    }
}

impl FakeInbox {
    fn item(&self, uid: u32, text: &str, system: u8) -> Item {
        let mut hash = [0; 32];
        hash[..4].copy_from_slice(&uid.to_be_bytes());
        Item {
            uid,
            modseq: 1,
            flags: Flags { system, keywords: vec![] },
            received: Timestamp(0),
            size: text.len() as u32,
            body: BodyHash(hash),
            structure: None,
        }
    }

    fn folder(&self) -> Folder {
        Folder {
            id: FolderId(self.folder),
            name: "INBOX".into(),
            purpose: FolderUse::Inbox,
            subscribed: true,
            uid_validity: self.uid_validity,
            uid_next: 100,
            highest_modseq: 1,
            exists: self.items.len() as u32,
            unseen: 0,
            deleted: 0,
            size: 0,
        }
    }

    fn handle(&mut self, request: Request) -> Response {
        let at = match &request {
            Request::Items { folder, .. } | Request::Remove { folder, .. } => Some(*folder),
            _ => None,
        };
        if at.is_some_and(|folder| folder.0 != self.folder) {
            return Response::Refused(Refusal::NoSuchFolder);
        }
        if !matches!(request, Request::Folder { .. } | Request::Items { .. } | Request::Body { .. })
        {
            let name = format!("{request:?}");
            self.changes.push(name.split(' ').next().unwrap_or_default().to_owned());
        }
        match request {
            Request::Folder { .. } => Response::Folder(self.folder()),
            // Pages of two items force the session to make several requests.
            Request::Items { uids, .. } => {
                let found = self.items.iter().filter(|(uid, _)| uids.contains(**uid));
                let mut items: Vec<_> =
                    found.map(|(uid, (text, system))| self.item(*uid, text, *system)).collect();
                let more = items.len() > 2;
                items.truncate(2);
                Response::Items { items, more }
            }
            Request::Body { body, .. } => {
                let uid = u32::from_be_bytes(body.0[..4].try_into().unwrap());
                match self.items.get(&uid) {
                    Some((text, _)) => Response::Body(Bytes::from(text.clone())),
                    None => Response::Refused(Refusal::NotFound),
                }
            }
            Request::Remove { uids, .. } => {
                self.items.retain(|uid, _| !uids.contains(*uid));
                Response::Expunged { uids, modseq: 2 }
            }
            _ => Response::Done,
        }
    }
}

impl StoreTransport for &FakeStore {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, StoreError>> {
        let mut state = self.state.lock();
        Box::pin(ready(match state.is_down {
            true => Err(StoreError::Unavailable("no leader".into())),
            false => Ok(state.handle(request)),
        }))
    }
}

impl SessionBackend for &FakeStore {
    fn writer<'a>(&'a self, view: &'a MailboxView) -> MailboxWriter<'a> {
        let backend = MailboxBackend::Simulated { store: self };
        MailboxWriter::new(backend, view, Actor::Account(view.owner.id))
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

fn owner_view() -> MailboxView {
    MailboxView::for_owner(Arc::new(Account::new(
        AccountId(uuid::Uuid::from_u128(1)),
        DomainId::default(),
        "anna",
        AccountKind::User(User::default()),
    )))
}

struct TestSession<'a> {
    session: Pop3Session<&'a FakeStore>,
    out: ResponseOutput<Vec<u8>>,
    is_closed: bool,
}

impl<'a> TestSession<'a> {
    fn new(store: &'a FakeStore) -> Self {
        let mut session = Pop3Session::new(store);
        session.capabilities = Capabilities { tls: true, mechanisms: vec!["GSSAPI", "PLAIN"] };
        Self { session, out: ResponseOutput::new(vec![]), is_closed: false }
    }

    fn open(store: &'a FakeStore) -> Self {
        let mut test = Self::new(store);
        block_on(test.session.open(&owner_view(), &mut test.out)).unwrap();
        test
    }

    /// Executes a command and returns all output since it was last taken.
    fn command(&mut self, line: &str) -> String {
        let Ok(command) = parse(line.as_bytes()) else { panic!("{line}") };
        let action = block_on(self.session.run(command, &mut self.out)).unwrap();
        self.is_closed = matches!(action, NextAction::Close);
        self.take_output()
    }

    fn next_action(&mut self, line: &str) -> NextAction {
        let Ok(command) = parse(line.as_bytes()) else { panic!("{line}") };
        block_on(self.session.run(command, &mut self.out)).unwrap()
    }

    fn take_output(&mut self) -> String {
        block_on(self.out.flush()).unwrap();
        String::from_utf8_lossy(&std::mem::take(&mut self.out.stream)).into_owned()
    }
}

#[test]
fn session_follows_the_examples_of_rfc1939() {
    let store =
        FakeStore::with_messages(&["a: 1\r\n\r\n.one\r\n", "a: 2\r\n\r\nx\r\ny\r\n", "a: 3\r\n"]);
    let mut test = TestSession::open(&store);
    assert_eq!(test.take_output(), "+OK 3 messages (34 octets)\r\n");
    for (line, expected) in [
        ("STAT", "+OK 3 34\r\n"),
        ("LIST", "+OK 3 messages (34 octets)\r\n1 14\r\n2 14\r\n3 6\r\n.\r\n"),
        ("LIST 2", "+OK 2 14\r\n"),
        ("UIDL 2", "+OK 2 0000000900000004\r\n"),
        ("LIST 4", "-ERR no such message\r\n"),
        ("LIST 0", "-ERR no such message\r\n"),
        ("RETR 1", "+OK 14 octets\r\na: 1\r\n\r\n..one\r\n.\r\n"),
        ("TOP 2 1", "+OK 11 octets\r\na: 2\r\n\r\nx\r\n.\r\n"),
        ("TOP 2 0", "+OK 8 octets\r\na: 2\r\n\r\n.\r\n"),
        ("DELE 2", "+OK message 2 marked for deletion\r\n"),
        ("DELE 2", "-ERR no such message\r\n"),
        ("RETR 2", "-ERR no such message\r\n"),
        ("STAT", "+OK 2 20\r\n"),
        ("UIDL", "+OK 2 messages (20 octets)\r\n1 0000000900000002\r\n3 0000000900000006\r\n.\r\n"),
        ("RSET", "+OK 3 messages (34 octets)\r\n"),
        ("NOOP", "+OK NOOP completed\r\n"),
        ("USER anna", "-ERR command not valid after login\r\n"),
        ("AUTH PLAIN", "-ERR command not valid after login\r\n"),
        ("STLS", "-ERR command not valid after login\r\n"),
        ("DELE 3", "+OK message 3 marked for deletion\r\n"),
    ] {
        assert_eq!(test.command(line), expected, "{line}");
    }
    assert_eq!(store.uids(), [2, 4, 6], "nothing is deleted before QUIT");
    assert_eq!(test.command("QUIT"), "+OK 1 messages deleted, logging out\r\n");
    assert!(test.is_closed);
    assert_eq!(store.uids(), [2, 4]);
    assert_eq!(store.state.lock().changes, ["Remove"], "one step");
}

#[test]
fn a_connection_that_ends_without_quit_deletes_nothing() {
    let store = FakeStore::with_messages(&["one", "two"]);
    let mut test = TestSession::open(&store);
    test.command("DELE 1");
    drop(test);
    assert_eq!(store.uids(), [2, 4]);
    assert!(store.state.lock().changes.is_empty());
}

#[test]
fn maildrop_requires_login_and_login_requires_tls() {
    let store = FakeStore::with_messages(&["one"]);
    let mut test = TestSession::new(&store);
    for line in ["STAT", "LIST", "UIDL 1", "RETR 1", "TOP 1 1", "DELE 1", "RSET", "NOOP"] {
        assert_eq!(test.command(line), "-ERR log in first\r\n", "{line}");
    }
    assert_eq!(test.command("PASS x"), "-ERR send USER first\r\n");
    assert_eq!(test.command("AUTH"), "+OK mechanisms follow\r\nGSSAPI\r\nPLAIN\r\n.\r\n");
    assert_eq!(test.command("STLS"), "-ERR TLS is already active\r\n");
    assert_eq!(test.command("USER anna"), "+OK send PASS\r\n");
    let NextAction::Login(LoginRequest::Password { user, password }) =
        test.next_action("PASS  a b ")
    else {
        panic!("no login")
    };
    assert_eq!((user.as_str(), password.as_str()), ("anna", " a b "));
    // Each USER command is valid for only one PASS.
    assert_eq!(test.command("PASS x"), "-ERR send USER first\r\n");

    test.session.capabilities.tls = false;
    for line in ["USER anna", "PASS secret"] {
        assert_eq!(test.command(line), "-ERR TLS required: use STLS first\r\n", "{line}");
    }
    assert!(matches!(test.next_action("STLS"), NextAction::StartTls));
    assert_eq!(test.command("QUIT"), "+OK begin TLS negotiation now\r\n+OK logging out\r\n");
}

#[test]
fn stls_and_auth_discard_the_pending_user_name() {
    let store = FakeStore::with_messages(&[]);
    for line in ["STLS", "AUTH PLAIN"] {
        let mut test = TestSession::new(&store);
        test.command("USER anna");
        test.session.capabilities.tls = line != "STLS";
        test.next_action(line);
        test.session.capabilities.tls = true;
        test.take_output();
        assert_eq!(test.command("PASS x"), "-ERR send USER first\r\n", "{line}");
    }
}

#[test]
fn capabilities_follow_the_state_of_the_connection() {
    let store = FakeStore::with_messages(&[]);
    let mut test = TestSession::new(&store);
    let tls = test.command("CAPA");
    test.session.capabilities = Capabilities { tls: false, mechanisms: vec![] };
    let clear = test.command("CAPA");
    let has = |text: &str, line: &str| text.lines().any(|l| l == line);
    for (line, in_tls, in_clear) in [
        ("USER", true, false),
        ("STLS", false, true),
        ("SASL GSSAPI PLAIN", true, false),
        ("TOP", true, true),
        ("UIDL", true, true),
        ("RESP-CODES", true, true),
        ("AUTH-RESP-CODE", true, true),
        ("PIPELINING", true, true),
        ("EXPIRE NEVER", true, true),
        ("UTF8 USER", true, true),
        (".", true, true),
    ] {
        assert_eq!((has(&tls, line), has(&clear, line)), (in_tls, in_clear), "{line}");
    }
}

#[test]
fn message_numbers_are_stable_during_concurrent_changes() {
    let store = FakeStore::with_messages(&["one\r\n", "two\r\n", "three\r\n"]);
    let mut test = TestSession::open(&store);
    test.take_output();
    {
        let mut state = store.state.lock();
        state.items.remove(&2);
        state.items.insert(50, ("new\r\n".into(), 0));
        // The mailbox has moved to another store.
        state.folder = 8;
    }
    assert_eq!(test.command("STAT"), "+OK 3 17\r\n");
    assert_eq!(test.command("RETR 1"), "-ERR the message no longer exists\r\n");
    assert_eq!(test.command("RETR 2"), "+OK 5 octets\r\ntwo\r\n.\r\n");
    test.command("DELE 1");
    test.command("DELE 2");
    assert_eq!(test.command("QUIT"), "+OK 2 messages deleted, logging out\r\n");
    assert_eq!(store.uids(), [6, 50]);
}

#[test]
fn changed_uidvalidity_prevents_deletion() {
    let store = FakeStore::with_messages(&["one\r\n"]);
    let mut test = TestSession::open(&store);
    test.take_output();
    {
        let mut state = store.state.lock();
        (state.folder, state.uid_validity) = (8, 10);
    }
    test.command("DELE 1");
    assert_eq!(test.command("RETR 1"), "-ERR no such message\r\n");
    assert!(test.command("QUIT").starts_with("-ERR"));
    assert_eq!(store.uids(), [2]);
}

#[test]
fn messages_flagged_deleted_by_other_clients_are_hidden() {
    let store = FakeStore::with_messages(&["one", "two", "three"]);
    store.state.lock().items.get_mut(&4).unwrap().1 = Flags::DELETED | Flags::SEEN;
    let mut test = TestSession::open(&store);
    test.take_output();
    assert_eq!(test.command("LIST"), "+OK 2 messages (8 octets)\r\n1 3\r\n2 5\r\n.\r\n");
    test.command("DELE 1");
    test.command("QUIT");
    assert_eq!(store.uids(), [4, 6], "and are not deleted by POP3 either");
}

#[test]
fn unavailable_store_and_memory_shortage_are_temporary_errors() {
    let store = FakeStore::with_messages(&["one", "two"]);
    let mut test = TestSession::open(&store);
    test.take_output();
    store.state.lock().is_down = true;
    assert!(test.command("RETR 1").starts_with("-ERR [SYS/TEMP]"));
    test.command("DELE 1");
    let response = test.command("QUIT");
    assert!(response.starts_with("-ERR [SYS/TEMP]") && test.is_closed, "{response}");
    let mut late = TestSession::new(&store);
    let opened = block_on(late.session.open(&owner_view(), &mut late.out));
    assert!(
        matches!(opened, Err(CommandError::Refused(Some(ResponseCode::SysTemp), _))),
        "{opened:?}"
    );
    assert!(late.session.maildrop.is_none());
}
