//! Session tests without I/O, using an in-memory folder and a vector for output.

use std::collections::BTreeMap;

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_store::{BodyHash, Flags, Folder, FolderId, FolderUse, Item, Refusal, UidSet};

use super::*;
use crate::codec::parse;

/// A store with an INBOX, which the tests modify as another client would.
struct Fake {
    state: Mutex<State>,
    can_remove: bool,
}

struct State {
    folder: u64,
    uid_validity: u32,
    /// The content and system flags of each message, by UID.
    items: BTreeMap<u32, (String, u8)>,
    is_down: bool,
    /// The modifying requests received, each as the first word of its `Debug` output.
    changes: Vec<String>,
    /// The available memory in bytes.
    room: u32,
}

impl Fake {
    fn with(texts: &[&str]) -> Self {
        let items = texts.iter().zip(1..).map(|(text, uid)| (uid * 2, ((*text).to_owned(), 0)));
        let state = State {
            folder: 7,
            uid_validity: 9,
            items: items.collect(),
            is_down: false,
            changes: vec![],
            room: 1_000_000,
        };
        Self { state: Mutex::new(state), can_remove: true }
    }

    fn uids(&self) -> Vec<u32> {
        self.state.lock().items.keys().copied().collect()
    }
}

impl State {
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

    fn answer(&mut self, request: Request) -> Response {
        let at = match &request {
            Request::Items { folder, .. }
            | Request::Remove { folder, .. }
            | Request::SetFlags { folder, .. }
            | Request::Expunge { folder, .. } => Some(*folder),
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
            Request::SetFlags { uids, flags, .. } => {
                let chosen = self.items.iter_mut().filter(|(uid, _)| uids.contains(**uid));
                chosen.for_each(|(_, item)| item.1 |= flags.system);
                Response::Flagged { changed: vec![], conflicting: UidSet::default() }
            }
            Request::Remove { uids, .. } => {
                self.items.retain(|uid, _| !uids.contains(*uid));
                Response::Expunged { uids, modseq: 2 }
            }
            Request::Expunge { uids: Some(uids), .. } => {
                self.items.retain(|uid, item| !uids.contains(*uid) || item.1 & Flags::DELETED == 0);
                Response::Expunged { uids, modseq: 2 }
            }
            _ => Response::Done,
        }
    }
}

impl Port for &Fake {
    type Room = ();

    async fn call(&self, request: Request) -> Result<Response, StoreError> {
        let mut state = self.state.lock();
        match state.is_down {
            true => Err(StoreError::Unavailable("no leader".into())),
            false => Ok(state.answer(request)),
        }
    }

    async fn room(&self, bytes: u32) -> Option<()> {
        (bytes <= self.state.lock().room).then_some(())
    }

    fn can_remove(&self) -> bool {
        self.can_remove
    }
}

fn wait<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

struct Lab<'a> {
    session: Session<&'a Fake>,
    out: Out<Vec<u8>>,
    is_closed: bool,
}

impl<'a> Lab<'a> {
    fn new(fake: &'a Fake) -> Self {
        let mut session = Session::new(fake);
        session.capabilities = Capabilities { tls: true, mechanisms: vec!["GSSAPI", "PLAIN"] };
        Self { session, out: Out::new(vec![]), is_closed: false }
    }

    fn open(fake: &'a Fake) -> Self {
        let mut lab = Self::new(fake);
        let mailbox = MailboxId(uuid::Uuid::from_u128(1));
        wait(lab.session.open(mailbox, &mut lab.out)).unwrap();
        lab
    }

    /// Executes a command and returns all output since it was last taken.
    fn say(&mut self, line: &str) -> String {
        let Ok(command) = parse(line.as_bytes()) else { panic!("{line}") };
        let flow = wait(self.session.run(command, &mut self.out)).unwrap();
        self.is_closed = matches!(flow, Flow::Close);
        self.take()
    }

    fn flow(&mut self, line: &str) -> Flow {
        let Ok(command) = parse(line.as_bytes()) else { panic!("{line}") };
        wait(self.session.run(command, &mut self.out)).unwrap()
    }

    fn take(&mut self) -> String {
        wait(self.out.flush()).unwrap();
        String::from_utf8_lossy(&std::mem::take(&mut self.out.wire)).into_owned()
    }
}

#[test]
fn a_session_as_in_the_examples_of_rfc_1939() {
    let fake = Fake::with(&["a: 1\r\n\r\n.one\r\n", "a: 2\r\n\r\nx\r\ny\r\n", "a: 3\r\n"]);
    let mut lab = Lab::open(&fake);
    assert_eq!(lab.take(), "+OK 3 messages (34 octets)\r\n");
    for (line, answer) in [
        ("STAT", "+OK 3 34\r\n"),
        ("LIST", "+OK 3 messages (34 octets)\r\n1 14\r\n2 14\r\n3 6\r\n.\r\n"),
        ("LIST 2", "+OK 2 14\r\n"),
        ("UIDL 2", "+OK 2 0000000900000004\r\n"),
        ("LIST 4", "-ERR no such message\r\n"),
        ("LIST 0", "-ERR no such message\r\n"),
        ("RETR 1", "+OK 14 octets\r\na: 1\r\n\r\n..one\r\n.\r\n"),
        ("TOP 2 1", "+OK 11 octets\r\na: 2\r\n\r\nx\r\n.\r\n"),
        ("TOP 2 0", "+OK 8 octets\r\na: 2\r\n\r\n.\r\n"),
        ("DELE 2", "+OK message 2 goes with QUIT\r\n"),
        ("DELE 2", "-ERR no such message\r\n"),
        ("RETR 2", "-ERR no such message\r\n"),
        ("STAT", "+OK 2 20\r\n"),
        ("UIDL", "+OK 2 messages (20 octets)\r\n1 0000000900000002\r\n3 0000000900000006\r\n.\r\n"),
        ("RSET", "+OK 3 messages (34 octets)\r\n"),
        ("NOOP", "+OK nothing done\r\n"),
        ("USER anna", "-ERR not after sign-on\r\n"),
        ("AUTH PLAIN", "-ERR not after sign-on\r\n"),
        ("STLS", "-ERR not after sign-on\r\n"),
        ("DELE 3", "+OK message 3 goes with QUIT\r\n"),
    ] {
        assert_eq!(lab.say(line), answer, "{line}");
    }
    assert_eq!(fake.uids(), [2, 4, 6], "nothing is deleted before QUIT");
    assert_eq!(lab.say("QUIT"), "+OK 1 messages deleted, good bye\r\n");
    assert!(lab.is_closed);
    assert_eq!(fake.uids(), [2, 4]);
    assert_eq!(fake.state.lock().changes, ["Remove"], "one step");
}

#[test]
fn a_connection_that_ends_without_quit_deletes_nothing() {
    let fake = Fake::with(&["one", "two"]);
    let mut lab = Lab::open(&fake);
    lab.say("DELE 1");
    drop(lab);
    assert_eq!(fake.uids(), [2, 4]);
    assert!(fake.state.lock().changes.is_empty());
}

#[test]
fn before_sign_on_nothing_is_shown_and_without_tls_no_password_is_read() {
    let fake = Fake::with(&["one"]);
    let mut lab = Lab::new(&fake);
    for line in ["STAT", "LIST", "UIDL 1", "RETR 1", "TOP 1 1", "DELE 1", "RSET", "NOOP"] {
        assert_eq!(lab.say(line), "-ERR sign on first\r\n", "{line}");
    }
    assert_eq!(lab.say("PASS x"), "-ERR USER comes first\r\n");
    assert_eq!(lab.say("AUTH"), "+OK mechanisms follow\r\nGSSAPI\r\nPLAIN\r\n.\r\n");
    assert_eq!(lab.say("STLS"), "-ERR already under TLS\r\n");
    assert_eq!(lab.say("USER anna"), "+OK and the password\r\n");
    let Flow::SignOn(SignOn::Password { user, password }) = lab.flow("PASS  a b ") else {
        panic!("no sign-on")
    };
    assert_eq!((user.as_str(), password.as_str()), ("anna", " a b "));
    // Each USER command is valid for only one PASS.
    assert_eq!(lab.say("PASS x"), "-ERR USER comes first\r\n");

    lab.session.capabilities.tls = false;
    for line in ["USER anna", "PASS secret"] {
        assert_eq!(lab.say(line), "-ERR begin TLS first\r\n", "{line}");
    }
    assert!(matches!(lab.flow("STLS"), Flow::StartTls));
    assert_eq!(lab.say("QUIT"), "+OK begin TLS\r\n+OK good bye\r\n");
}

#[test]
fn a_name_that_came_before_tls_or_another_sign_on_is_forgotten() {
    let fake = Fake::with(&[]);
    for line in ["STLS", "AUTH PLAIN"] {
        let mut lab = Lab::new(&fake);
        lab.say("USER anna");
        lab.session.capabilities.tls = line != "STLS";
        lab.flow(line);
        lab.session.capabilities.tls = true;
        lab.take();
        assert_eq!(lab.say("PASS x"), "-ERR USER comes first\r\n", "{line}");
    }
}

#[test]
fn capabilities_follow_the_state_of_the_connection() {
    let fake = Fake::with(&[]);
    let mut lab = Lab::new(&fake);
    let tls = lab.say("CAPA");
    lab.session.capabilities = Capabilities { tls: false, mechanisms: vec![] };
    let clear = lab.say("CAPA");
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
fn numbers_stay_with_their_messages_while_others_change_the_folder() {
    let fake = Fake::with(&["one\r\n", "two\r\n", "three\r\n"]);
    let mut lab = Lab::open(&fake);
    lab.take();
    {
        let mut state = fake.state.lock();
        state.items.remove(&2);
        state.items.insert(50, ("new\r\n".into(), 0));
        // The mailbox has moved to another store.
        state.folder = 8;
    }
    assert_eq!(lab.say("STAT"), "+OK 3 17\r\n");
    assert_eq!(lab.say("RETR 1"), "-ERR the message is gone\r\n");
    assert_eq!(lab.say("RETR 2"), "+OK 5 octets\r\ntwo\r\n.\r\n");
    lab.say("DELE 1");
    lab.say("DELE 2");
    assert_eq!(lab.say("QUIT"), "+OK 2 messages deleted, good bye\r\n");
    assert_eq!(fake.uids(), [6, 50]);
}

#[test]
fn a_folder_with_other_uids_is_not_taken_for_the_one_that_was_shown() {
    let fake = Fake::with(&["one\r\n"]);
    let mut lab = Lab::open(&fake);
    lab.take();
    {
        let mut state = fake.state.lock();
        (state.folder, state.uid_validity) = (8, 10);
    }
    lab.say("DELE 1");
    assert_eq!(lab.say("RETR 1"), "-ERR no such message\r\n");
    assert!(lab.say("QUIT").starts_with("-ERR"));
    assert_eq!(fake.uids(), [2]);
}

#[test]
fn messages_marked_as_deleted_elsewhere_are_not_shown() {
    let fake = Fake::with(&["one", "two", "three"]);
    fake.state.lock().items.get_mut(&4).unwrap().1 = Flags::DELETED | Flags::SEEN;
    let mut lab = Lab::open(&fake);
    lab.take();
    assert_eq!(lab.say("LIST"), "+OK 2 messages (8 octets)\r\n1 3\r\n2 5\r\n.\r\n");
    lab.say("DELE 1");
    lab.say("QUIT");
    assert_eq!(fake.uids(), [4, 6], "and are not deleted by POP3 either");
}

#[test]
fn in_a_cluster_with_older_nodes_messages_are_marked_and_then_expunged() {
    let mut fake = Fake::with(&["one", "two"]);
    fake.can_remove = false;
    let mut lab = Lab::open(&fake);
    lab.say("DELE 1");
    lab.say("QUIT");
    assert_eq!(fake.uids(), [4]);
    assert_eq!(fake.state.lock().changes, ["SetFlags", "Expunge"]);
}

#[test]
fn a_store_that_does_not_answer_and_a_full_memory_are_temporary() {
    let fake = Fake::with(&["one", "two"]);
    let mut lab = Lab::open(&fake);
    lab.take();
    fake.state.lock().room = 2;
    assert!(lab.say("RETR 1").starts_with("-ERR [SYS/TEMP]"));
    fake.state.lock().is_down = true;
    fake.state.lock().room = 100;
    assert!(lab.say("RETR 1").starts_with("-ERR [SYS/TEMP]"));
    lab.say("DELE 1");
    let answer = lab.say("QUIT");
    assert!(answer.starts_with("-ERR [SYS/TEMP]") && lab.is_closed, "{answer}");
    let mut late = Lab::new(&fake);
    let mailbox = MailboxId(uuid::Uuid::from_u128(1));
    let opened = wait(late.session.open(mailbox, &mut late.out));
    assert!(matches!(opened, Err(Fail::Refused(Some(Code::SysTemp), _))), "{opened:?}");
    assert!(late.session.maildrop.is_none());
}
