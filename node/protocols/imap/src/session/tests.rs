//! Session tests without I/O, using an in-memory folder and a vector for output.

use std::{collections::BTreeMap, future::ready};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use posthouse_directory::{AccountKind, Actor, DomainId, User};
use posthouse_mailbox::MailboxBackend;
use posthouse_store::{
    Flags, Folder, FolderUse, Item, MailboxId, Refusal, Request, Response, StoreError, UidSet,
};
use proptest::prelude::*;

use super::*;
use crate::codec::{CommandLimits, Frame, Framer, RangeSet, parse};

/// A store with one folder, which the tests modify as a second client would.
#[derive(Default)]
struct FakeStore(Mutex<FakeFolder>);

#[derive(Default)]
struct FakeFolder {
    items: BTreeMap<u32, (u64, Flags)>,
    expunged: Vec<(u32, u64)>,
    uid_next: u32,
    modseq: u64,
    /// The requests received, each as the first word of its `Debug` output.
    requests: Vec<String>,
    /// The requests that fail as they would on a full disk, named in the same way.
    failing: Vec<&'static str>,
    /// Whether the folder has been deleted.
    removed: bool,
}

impl FakeFolder {
    fn item(&self, uid: u32) -> Option<Item> {
        let (modseq, flags) = self.items.get(&uid)?.clone();
        let body = posthouse_store::BodyHash([0; 32]);
        let received = Timestamp(0);
        Some(Item { uid, modseq, flags, received, size: 10, body, structure: None })
    }

    fn append(&mut self) {
        self.modseq += 1;
        self.uid_next = self.uid_next.max(1);
        self.items.insert(self.uid_next, (self.modseq, Flags::default()));
        self.uid_next += 1;
    }

    fn remove(&mut self, at: usize) {
        let Some(uid) = self.items.keys().nth(at).copied() else { return };
        self.modseq += 1;
        self.items.remove(&uid);
        self.expunged.push((uid, self.modseq));
    }

    fn flag(&mut self, uids: &RangeSet, bit: u8) -> Vec<Item> {
        self.modseq += 1;
        let modseq = self.modseq;
        for (_, item) in self.items.iter_mut().filter(|(uid, _)| uids.contains(**uid)) {
            item.0 = modseq;
            item.1.system ^= bit;
        }
        uids.iter().filter_map(|uid| self.item(uid)).collect()
    }

    fn folder(&self) -> Folder {
        Folder {
            id: FolderId(7),
            name: "INBOX".into(),
            purpose: FolderUse::Inbox,
            subscribed: true,
            uid_validity: 1,
            uid_next: self.uid_next.max(1),
            highest_modseq: self.modseq,
            exists: self.items.len() as u32,
            unseen: 0,
            deleted: 0,
            size: 0,
        }
    }

    fn uids(&self) -> UidSet {
        self.items.keys().copied().collect::<RangeSet>().into()
    }

    fn handle(&mut self, request: Request) -> Response {
        let name = format!("{request:?}");
        self.requests.push(name.split(' ').next().unwrap_or_default().to_owned());
        match request {
            Request::Folder { .. } => Response::Folder(self.folder()),
            Request::Uids { .. } => Response::Uids { uids: self.uids(), modseq: self.modseq },
            Request::Changes { .. } if self.removed => Response::Refused(Refusal::NoSuchFolder),
            Request::Changes { since, .. } => {
                let changed = self.items.iter().filter(|(_, item)| item.0 > since);
                let changed = changed.filter_map(|(uid, _)| self.item(*uid)).collect();
                let expunged = self.expunged.iter().filter(|(_, modseq)| *modseq > since);
                let vanished = expunged.map(|(uid, _)| *uid).collect::<RangeSet>().into();
                Response::Changes { changed, vanished, modseq: self.modseq }
            }
            Request::FetchFlags { uids, .. } => {
                let found = RangeSet::from(uids)
                    .iter()
                    .filter_map(|uid| self.item(uid))
                    .collect::<Vec<_>>();
                let items = found.iter().zip(0..).map(|(item, keyword_set)| {
                    let Item { uid, modseq, .. } = *item;
                    posthouse_store::ItemFlags {
                        uid,
                        keyword_set,
                        modseq,
                        system: item.flags.system,
                    }
                });
                let keyword_sets =
                    Vec::from_iter(found.iter().map(|item| item.flags.keywords.clone()));
                Response::Flags {
                    items: items.collect(),
                    keyword_sets: keyword_sets.into(),
                    more: false,
                }
            }
            Request::Items { uids, .. } => {
                let uids = RangeSet::from(uids);
                let items = uids.iter().filter_map(|uid| self.item(uid)).collect();
                Response::Items { items, more: false }
            }
            Request::SetFlags { uids, flags, unchanged_since, .. } => {
                let changed = |uid: &u32| {
                    let since = self.items.get(uid).map_or(0, |item| item.0);
                    unchanged_since.is_some_and(|unchanged| since > unchanged)
                };
                let uids = RangeSet::from(uids);
                let conflicting: RangeSet = uids.iter().filter(changed).collect();
                let changed = self.flag(&uids.subtract(&conflicting), flags.system);
                Response::Flagged { changed, conflicting: conflicting.into() }
            }
            Request::Append { .. } => {
                self.append();
                let uids = vec![self.uid_next - 1];
                Response::Appended { folder: FolderId(7), uid_validity: 1, uids }
            }
            Request::Expunge { .. } => {
                self.remove(0);
                Response::Expunged { uids: UidSet::from_uids([1]), modseq: self.modseq }
            }
            Request::Move { .. } => {
                self.remove(0);
                Response::Copied { uid_validity: 1, uids: vec![(1, 1)] }
            }
            Request::Body { .. } => Response::Body("hello".into()),
            _ => Response::Done,
        }
    }
}

impl StoreTransport for &FakeStore {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, StoreError>> {
        let mut state = self.0.lock();
        let name = format!("{request:?}");
        if state.failing.iter().any(|failing| name.starts_with(failing)) {
            return Box::pin(ready(Err(StoreError::Storage("the disk is full".into()))));
        }
        Box::pin(ready(Ok(state.handle(request))))
    }
}

impl SessionBackend for &FakeStore {
    fn writer<'a>(&'a self, view: &'a MailboxView) -> MailboxWriter<'a> {
        let backend = MailboxBackend::Simulated { store: self };
        MailboxWriter::new(backend, view, Actor::Account(view.owner.id))
    }

    fn owner_of(&self, mailbox: MailboxId) -> Option<Arc<Account>> {
        let kind = AccountKind::User(User::default());
        let account = posthouse_testkit::account(DomainId::default(), "ada", kind);
        Some(Arc::new(Account { id: AccountId(mailbox.0), ..account }))
    }

    fn now(&self) -> Timestamp {
        Timestamp(0)
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

struct TestSession<'a> {
    session: ImapSession<&'a FakeStore>,
    out: ResponseOutput<Vec<u8>>,
}

impl<'a> TestSession<'a> {
    fn new(store: &'a FakeStore) -> Self {
        let mut session = ImapSession::new(store, ServerInfo::default());
        session.capabilities().tls = true;
        Self { session, out: ResponseOutput::new(Vec::new()) }
    }

    fn authenticated(store: &'a FakeStore) -> Self {
        let mut test = Self::new(store);
        test.session.set_authenticated(MailboxId(uuid::Uuid::from_u128(1)));
        test
    }

    fn command(&mut self, line: &str) -> (NextAction, String) {
        let mut framer = Framer::default();
        framer.input().extend_from_slice(format!("a {line}\r\n").as_bytes());
        let Frame::Command(raw) = framer.next(CommandLimits::authenticated(1 << 20)) else {
            panic!("{line}")
        };
        let tagged = parse(&raw).unwrap_or_else(|bad| panic!("{line}: {bad:?}"));
        self.session.mark_dirty();
        let action = block_on(async {
            let action = self.session.run(tagged, &mut self.out).await.unwrap();
            self.out.flush().await.unwrap();
            action
        });
        let text = String::from_utf8(std::mem::take(&mut self.out.stream)).unwrap();
        (action, text)
    }

    fn response(&mut self, line: &str) -> String {
        self.command(line).1
    }
}

#[test]
fn command_order_rfc9051_section_3() {
    for (lines, last) in [
        (&["CAPABILITY"][..], "a OK"),
        (&["NOOP"], "a OK"),
        (&["SELECT INBOX"], "a BAD"),
        (&["IDLE"], "a BAD"),
        (&["FETCH 1 FLAGS"], "a BAD"),
        (&["APPEND INBOX {1+}\r\nx"], "a BAD"),
        (&["ENABLE CONDSTORE"], "a BAD"),
        (&["STARTTLS"], "a BAD"), // TLS is already active.
        (&["LOGOUT"], "a OK"),
        (&["!", "LOGIN a b"], "a BAD"),
        (&["!", "AUTHENTICATE PLAIN"], "a BAD"),
        (&["!", "FETCH 1 FLAGS"], "a BAD"),
        (&["!", "CLOSE"], "a BAD"),
        (&["!", "SELECT INBOX"], "a OK [READ-WRITE]"),
        (&["!", "EXAMINE INBOX"], "a OK [READ-ONLY]"),
        (&["!", "EXAMINE INBOX", "STORE 1 FLAGS (\\Seen)"], "a NO [READ-ONLY]"),
        (&["!", "EXAMINE INBOX", "EXPUNGE"], "a NO [READ-ONLY]"),
        (&["!", "EXAMINE INBOX", "MOVE 1 x"], "a NO [READ-ONLY]"),
        (&["!", "SELECT INBOX", "UNSELECT"], "a OK"),
        (&["!", "SELECT INBOX", "UNSELECT", "CHECK"], "a BAD"),
        (&["!", "SELECT INBOX", "SELECT \"&\"", "CHECK"], "a BAD"), // A failed SELECT deselects the mailbox.
        (&["!", "SELECT INBOX (QRESYNC (1 1))"], "a BAD"),
        (&["!", "COMPRESS DEFLATE", "COMPRESS DEFLATE"], "a NO [COMPRESSIONACTIVE]"),
    ] {
        let store = FakeStore::default();
        store.0.lock().append();
        let mut test = if lines[0] == "!" {
            TestSession::authenticated(&store)
        } else {
            TestSession::new(&store)
        };
        let mut response = String::new();
        for line in lines.iter().filter(|line| **line != "!") {
            response = test.response(line);
        }
        let line = response.lines().last().unwrap_or_default();
        assert!(line.starts_with(last), "{lines:?}: {line}");
    }
}

#[test]
fn login_without_tls_is_refused_before_authentication() {
    let store = FakeStore::default();
    let mut test = TestSession::new(&store);
    test.session.capabilities().tls = false;
    let (action, text) = test.command("LOGIN ada secret");
    assert!(
        matches!(action, NextAction::ReadCommand) && text.starts_with("a NO [PRIVACYREQUIRED]"),
        "{text}"
    );
    assert!(matches!(test.command("STARTTLS").0, NextAction::StartTls));
}

#[test]
fn select_reads_no_items_and_seq_map_is_loaded_once_on_demand() {
    let store = FakeStore::default();
    (0..1_000).for_each(|_| store.0.lock().append());
    let mut test = TestSession::authenticated(&store);
    assert!(test.response("SELECT INBOX").contains("* 1000 EXISTS"));
    test.response("NOOP");
    assert!(!store.0.lock().requests.iter().any(|name| name == "Uids" || name == "Items"));
    for _ in 0..3 {
        assert!(test.response("FETCH 1000 UID").contains("* 1000 FETCH (UID 1000)"));
    }
    assert_eq!(store.0.lock().requests.iter().filter(|name| *name == "Uids").count(), 1);
}

#[test]
fn silent_store_still_reports_changes_by_other_sessions() {
    let store = FakeStore::default();
    (0..6).for_each(|_| store.0.lock().append());
    let mut test = TestSession::authenticated(&store);
    test.response("SELECT INBOX");
    test.response("FETCH 1:* FLAGS");
    for silent_store in [
        "UID STORE 5 +FLAGS.SILENT (\\Answered)",
        "STORE 5 +FLAGS.SILENT (\\Draft)",
        "STORE 5 +FLAGS.SILENT (\\Deleted)",
    ] {
        let response = test.response(silent_store);
        assert!(!response.contains("FETCH"), "{response}");
    }
    store.0.lock().flag(&RangeSet::span(5, 5), Flags::FLAGGED);
    let response = test.response("UID STORE 4:5 +FLAGS.SILENT (\\Seen)");
    let line = response.lines().find(|line| line.starts_with("* 5 FETCH")).unwrap_or(&response);
    for flag in ["\\Answered", "\\Draft", "\\Deleted", "\\Flagged", "\\Seen"] {
        assert!(line.contains(flag), "{response}");
    }
    assert_eq!(response.matches("FETCH").count(), 1, "{response}");
    assert!(!test.response("NOOP").contains("FETCH"));
}

#[test]
fn own_store_does_not_hide_an_earlier_change_of_another_message() {
    let store = FakeStore::default();
    (0..3).for_each(|_| store.0.lock().append());
    let mut test = TestSession::authenticated(&store);
    test.response("SELECT INBOX");
    for command in ["UID STORE 1 +FLAGS (\\Seen)", "UID STORE 1 +FLAGS.SILENT (\\Draft)"] {
        assert!(!test.response(command).contains("* 2 FETCH"));
        store.0.lock().flag(&RangeSet::span(2, 2), Flags::FLAGGED);
        let response = test.response(command);
        assert_eq!(response.matches("* 2 FETCH").count(), 1, "{response}");
    }
}

#[test]
fn successful_command_gets_ok_even_if_sync_fails() {
    let store = FakeStore::default();
    store.0.lock().append();
    let mut test = TestSession::authenticated(&store);
    test.response("SELECT INBOX");
    store.0.lock().failing.push("Changes");
    let saved = test.response("APPEND INBOX {1+}\r\nx");
    assert!(saved.starts_with("a OK [APPENDUID 1 2]"), "{saved}");
    store.0.lock().failing.clear();
    assert!(test.response("NOOP").contains("* 2 EXISTS"), "it is told later");
    store.0.lock().removed = true;
    let (action, saved) = test.command("APPEND INBOX {1+}\r\nx");
    assert!(saved.starts_with("a OK [APPENDUID 1 3]") && saved.contains("\r\n* BYE"), "{saved}");
    assert!(matches!(action, NextAction::Close));
}

#[test]
fn fetch_succeeds_when_setting_seen_fails() {
    let store = FakeStore::default();
    store.0.lock().append();
    store.0.lock().failing.push("SetFlags");
    let mut test = TestSession::authenticated(&store);
    test.response("SELECT INBOX");
    let read = test.response("FETCH 1 BODY[]");
    assert!(read.contains("BODY[] {5}\r\nhello") && read.contains("a OK"), "{read}");
    let marked = test.response("STORE 1 +FLAGS (\\Seen)");
    assert!(marked.contains("a NO"), "{marked}");
}

#[test]
fn qresync_reports_highestmodseq_after_expunge_and_move() {
    for (enable, line, code) in [
        ("ENABLE QRESYNC", "EXPUNGE", "a OK [HIGHESTMODSEQ 4]"),
        ("ENABLE QRESYNC", "UID EXPUNGE 1", "a OK [HIGHESTMODSEQ 4]"),
        ("ENABLE QRESYNC", "UID MOVE 1 x", "a OK [HIGHESTMODSEQ 4]"),
        ("ENABLE QRESYNC", "NOOP", "a OK done"),
        ("ENABLE CONDSTORE", "EXPUNGE", "a OK done"),
    ] {
        let store = FakeStore::default();
        (0..3).for_each(|_| store.0.lock().append());
        let mut test = TestSession::authenticated(&store);
        test.response(enable);
        test.response("SELECT INBOX");
        let response = test.response(line);
        assert!(response.contains(code), "{line}: {response}");
    }
}

#[derive(Clone, Debug)]
enum Step {
    Append,
    Remove(usize),
    Flag(usize),
    Command(&'static str),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        3 => Just(Step::Append),
        3 => (0usize..12).prop_map(Step::Remove),
        1 => (0usize..12).prop_map(Step::Flag),
        4 => prop::sample::select(vec![
            "NOOP", "FETCH 1:* UID", "UID FETCH 1:* UID", "STORE 1:2 +FLAGS (\\Flagged)",
            "FETCH 2 UID", "UID SEARCH ALL", "CHECK", "UID STORE * +FLAGS.SILENT (\\Seen)",
        ]).prop_map(Step::Command),
    ]
}

/// The client's state: the UID of each sequence number, if a response has reported it.
#[derive(Default)]
struct ClientModel(Vec<Option<u32>>);

impl ClientModel {
    fn read(&mut self, text: &str, uses_seq_numbers: bool) {
        for line in text.lines() {
            let words: Vec<&str> = line.split([' ', '(', ')']).collect();
            let Some(Ok(number)) = words.get(1).map(|word| word.parse::<usize>()) else { continue };
            match words.get(2).copied() {
                Some("EXISTS") => {
                    assert!(number >= self.0.len(), "{line}: EXISTS never shrinks");
                    self.0.resize(number, None);
                }
                Some("EXPUNGE") => {
                    assert!(!uses_seq_numbers, "{line}: an EXPUNGE while the client counts");
                    self.0.remove(number - 1);
                }
                Some("FETCH") => {
                    let at = words.iter().position(|word| *word == "UID").unwrap();
                    let uid: u32 = words[at + 1].parse().unwrap();
                    let known = &mut self.0[number - 1];
                    assert!(known.is_none_or(|before| before == uid), "{line}: was {known:?}");
                    *known = Some(uid);
                }
                _ => {}
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]
    #[test]
    fn client_sequence_numbers_always_match_the_server(
        before in 0usize..10, steps in prop::collection::vec(step(), 0..40),
    ) {
        let store = FakeStore::default();
        (0..before).for_each(|_| store.0.lock().append());
        let mut test = TestSession::authenticated(&store);
        let mut client = ClientModel::default();
        client.read(&test.response("SELECT INBOX"), false);
        for step in steps {
            match step {
                Step::Append => store.0.lock().append(),
                Step::Remove(at) => store.0.lock().remove(at),
                Step::Flag(at) => {
                    let uid = store.0.lock().items.keys().nth(at).copied().unwrap_or(1);
                    store.0.lock().flag(&RangeSet::span(uid, uid), Flags::ANSWERED);
                }
                Step::Command(line) => {
                    let uses_seq_numbers = line.starts_with("FETCH") || line.starts_with("STORE");
                    let text = test.response(line);
                    prop_assert!(!text.contains("BYE"), "{}", text);
                    client.read(&text, uses_seq_numbers);
                }
            }
        }
        client.read(&test.response("NOOP"), false);
        client.read(&test.response("FETCH 1:* UID"), true);
        let uids: Vec<_> = store.0.lock().items.keys().map(|uid| Some(*uid)).collect();
        prop_assert_eq!(client.0, uids);
    }
}
