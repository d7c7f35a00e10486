//! Tests the state machine and its read path without a Raft group.

#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod compression;
mod corrupt_input;
mod deliveries;
mod documents;
mod drafts;
mod emails;
mod folders;
mod long;
mod mailbox_transfer;
mod model;
mod objects;
mod quarantine;
mod reads;
mod recoverable_items;
mod renewal;
mod response_cache;
mod scrub;
mod sort_thread;
mod submissions;
mod sweep;
mod writes;

use bytes::Bytes;
use posthouse_cluster::{
    AppliedPosition, Command as Entry, Environment, GroupId, StateMachine, Timestamp,
};
use rusqlite::Connection;
use tempfile::TempDir;
use tokio::sync::broadcast;
use uuid::Uuid;

use crate::{
    Call, Event, Flags, Folder, FolderId, Item, ItemParts, LocalRecipient, MailboxId, Message,
    NewItem, Query, Quota, RelayRecipient, Request, RequestId, Response, Uid, UidSet,
    bodylog::BodyLog,
    command::decode_response,
    error::{OperationError, into_response},
    machine::StoreMachine,
    prepare::{PrepareError, prepare},
    read::{self, ReadCaches},
    rows::FolderRow,
    store::query::read_from_database,
    stored_body::load_body,
};

pub(crate) const ADA: MailboxId = MailboxId(Uuid::from_u128(0xada));
pub(crate) const BOB: MailboxId = MailboxId(Uuid::from_u128(0xb0b));
pub(crate) const ALL: (Uid, Uid) = (1, Uid::MAX);

/// A test harness that applies commands directly to an on-disk state machine.
pub(crate) struct TestBench {
    pub machine: StoreMachine,
    pub bodies: BodyLog,
    pub events: broadcast::Receiver<Event>,
    reader: Connection,
    memory: ReadCaches,
    index: u64,
    request_count: u128,
    pub now: Timestamp,
    store: GroupId,
    pub folder: TempDir,
}

impl TestBench {
    pub(crate) fn new() -> Self {
        Self::for_store(1)
    }

    /// Creates a test bench for the store with the given group id.
    pub(crate) fn for_store(store: u64) -> Self {
        Self::open(tempfile::tempdir().unwrap(), 0, GroupId(store))
    }

    /// Creates a test bench that contains Ada's mailbox.
    pub(crate) fn with_ada() -> Self {
        let mut bench = Self::new();
        bench.request_ok(Request::CreateMailbox { mailbox: ADA, quota: Quota::default() });
        bench
    }

    fn open(folder: TempDir, request_count: u128, store: GroupId) -> Self {
        let bodies = BodyLog::open(Environment::real(), folder.path()).unwrap();
        let (sender, events) = broadcast::channel(crate::store::EVENT_CHANNEL_CAPACITY);
        let mut machine = StoreMachine::open(folder.path(), bodies.clone(), sender, store).unwrap();
        let index = machine.applied().unwrap().map_or(0, |applied| applied.index);
        let reader = Connection::open(machine.path()).unwrap();
        let (memory, now) = (ReadCaches::default(), Timestamp(1_700_000_000_000));
        Self { machine, bodies, events, reader, memory, index, request_count, now, store, folder }
    }

    /// Closes and reopens the state machine and the body log.
    pub(crate) fn restart(self) -> Self {
        let Self { machine, folder, request_count, store, .. } = self;
        drop(machine);
        Self::open(folder, request_count, store)
    }

    /// Copies the current database for [`TestBench::roll_back`].
    pub(crate) fn copy_database(&self) -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        let to = folder.path().join("copy.db");
        self.reader.execute("VACUUM INTO ?", [to.to_str().unwrap()]).unwrap();
        folder
    }

    /// Restarts from a copy of the database, like a replica that lacks the last log entries.
    pub(crate) fn roll_back(self, copy: &TempDir) -> Self {
        let path = self.machine.path();
        let Self { machine, reader, folder, request_count, store, .. } = self;
        drop((machine, reader));
        for suffix in ["-wal", "-shm"] {
            let _ = std::fs::remove_file(format!("{}{suffix}", path.display()));
        }
        std::fs::copy(copy.path().join("copy.db"), path).unwrap();
        Self::open(folder, request_count, store)
    }

    pub(crate) fn request(&mut self, request: Request) -> Response {
        self.request_count += 1;
        // Cached responses move with a mailbox. The request id includes the store id so that the
        // target store does not mistake them for responses to its own requests.
        let id = RequestId(u128::from(self.store.0) << 96 | self.request_count);
        self.call(Call { id, at: self.now, request })
    }

    pub(crate) fn call(&mut self, call: Call) -> Response {
        if !call.request.is_write() {
            return self.read(call.request);
        }
        let prepared = match prepare(call) {
            Ok(prepared) => prepared,
            Err(PrepareError::Refused(refusal)) => return Response::Refused(refusal),
            Err(PrepareError::Encoding(text)) => panic!("{text}"),
        };
        for (hash, body) in prepared.staged {
            // The body is staged on a separate thread because the test may be running inside an
            // async runtime.
            let bodies = &self.bodies;
            std::thread::scope(|scope| scope.spawn(|| bodies.stage(hash, body)).join())
                .unwrap()
                .unwrap();
        }
        self.apply(vec![prepared.command]).remove(0)
    }

    /// Applies encoded commands as one batch.
    pub(crate) fn apply(&mut self, commands: Vec<Bytes>) -> Vec<Response> {
        let batch: Vec<_> = commands
            .into_iter()
            .map(|data| {
                self.index += 1;
                Entry { index: self.index, data }
            })
            .collect();
        let applied = AppliedPosition { index: self.index, opaque: Vec::new() };
        let responses = self.machine.apply(&batch, &applied).unwrap();
        responses.iter().map(|response| decode_response(response).unwrap()).collect()
    }

    fn read(&mut self, request: Request) -> Response {
        let db = &self.reader;
        let stored = match request {
            Request::Body { mailbox, body } => read::body(db, mailbox, body),
            Request::SpoolBody { id } => read::spool_body(db, id),
            Request::Search { mailbox, folder, query } => {
                return self.search(mailbox, folder, &query);
            }
            Request::Objects { mailbox, folder, selector, after, content } => {
                let found = read::objects(db, (mailbox, folder), &selector, &after, content);
                let response = found.map(|(found, more)| {
                    let objects = found.into_iter().map(|(mut object, body)| {
                        object.content = body.map(|body| load_body(&self.bodies, body).unwrap());
                        object
                    });
                    Response::Objects { objects: objects.collect(), more }
                });
                return into_response(response).unwrap();
            }
            order @ (Request::Sort { .. } | Request::Thread { .. }) => {
                return self.sort_or_thread(order);
            }
            other => return into_response(read_from_database(db, &self.memory, other)).unwrap(),
        };
        let response =
            stored.map(|stored| Response::Body(load_body(&self.bodies, stored).unwrap()));
        into_response(response).unwrap()
    }

    fn search(&self, mailbox: MailboxId, folder: FolderId, query: &Query) -> Response {
        let search = || {
            let query = &read::prepare_query(query)?;
            let folder = read::folder(&self.reader, mailbox, folder)?;
            let read::Candidates { mut found, undecided } = self.find_candidates(&folder, query)?;
            for uid in undecided {
                let (item, stored) = read::load_undecided(&self.reader, &folder, uid)?.unwrap();
                let message = load_body(&self.bodies, stored).unwrap();
                if read::matches_message(query, &item, &message, &Default::default()) {
                    found.push((item.uid, item.modseq));
                }
            }
            let modseq = found.iter().map(|(_, modseq)| *modseq).max().unwrap_or(0);
            let uids = UidSet::from_uids(found.into_iter().map(|(uid, _)| uid));
            Ok(Response::Found { uids, modseq })
        };
        into_response(search()).unwrap()
    }

    fn text_columns(
        &self,
        folder: &FolderRow,
        texts: Vec<read::header_cache::CachedField>,
    ) -> Result<read::FolderHeaders, OperationError> {
        let texts = self.memory.headers.columns(folder.folder.id, texts);
        while !texts.fill(&self.reader, &self.bodies, folder)? {}
        Ok(texts)
    }

    fn find_candidates(
        &self,
        folder: &FolderRow,
        query: &Query,
    ) -> Result<read::Candidates, OperationError> {
        let texts = self.text_columns(folder, read::fields_for_query(query))?;
        read::candidates(
            &self.reader,
            folder,
            query,
            &mut texts.lock(),
            (&self.memory, &Default::default()),
        )
    }

    /// Returns the candidates that a search finds without reading message bodies.
    pub(crate) fn candidates(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        query: &Query,
    ) -> read::Candidates {
        let folder = read::folder(&self.reader, mailbox, folder).unwrap();
        self.find_candidates(&folder, &read::prepare_query(query).unwrap()).unwrap()
    }

    fn sort_or_thread(&self, request: Request) -> Response {
        let run = || match request {
            Request::Sort { mailbox, folder, uids, keys } => {
                let folder = read::folder(&self.reader, mailbox, folder)?;
                let texts = self.text_columns(&folder, read::sort_fields(&keys))?;
                read::sorted(&self.reader, &folder, &uids, &keys, &mut texts.lock())
                    .map(Response::Sorted)
            }
            Request::Thread { mailbox, folder, uids, algorithm } => {
                let folder = read::folder(&self.reader, mailbox, folder)?;
                let texts = self.text_columns(&folder, read::fields_for_threading(algorithm))?;
                read::threaded(&self.reader, &folder, &uids, algorithm, &mut texts.lock())
                    .map(Response::Threads)
            }
            other => panic!("{other:?}"),
        };
        into_response(run()).unwrap()
    }

    pub(crate) fn request_ok(&mut self, request: Request) {
        let response = self.request(request);
        assert!(!matches!(response, Response::Refused(_)), "{response:?}");
    }

    pub(crate) fn folder(&mut self, mailbox: MailboxId, name: &str) -> Folder {
        match self.request(Request::Folder { mailbox, name: name.into() }) {
            Response::Folder(folder) => folder,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn append(
        &mut self,
        mailbox: MailboxId,
        folder: &str,
        messages: &[&str],
    ) -> Vec<Uid> {
        let messages = messages.iter().map(|text| new_item(text.as_bytes(), 0, &[])).collect();
        match self.request(Request::Append { mailbox, folder: folder.into(), messages }) {
            Response::Appended { uids, .. } => uids,
            other => panic!("{other:?}"),
        }
    }

    /// Appends `count` small messages.
    pub(crate) fn append_many(&mut self, mailbox: MailboxId, folder: &str, count: usize) {
        for texts in vec!["Subject: y\r\n\r\n"; count].chunks(1000) {
            self.append(mailbox, folder, texts);
        }
    }

    pub(crate) fn items(&mut self, mailbox: MailboxId, folder: FolderId) -> Vec<Item> {
        let uids = UidSet(vec![ALL]);
        let parts = ItemParts::default();
        match self.request(Request::Items { mailbox, folder, uids, parts, changed_since: 0 }) {
            Response::Items { items, more: false } => items,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn uids(&mut self, mailbox: MailboxId, folder: FolderId) -> Vec<Uid> {
        match self.request(Request::Uids { mailbox, folder }) {
            Response::Uids { uids, .. } => uids.iter().collect(),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn row_count(&self, table: &str) -> i64 {
        self.reader
            .query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get(0))
            .unwrap()
    }

    pub(crate) fn reader(&self) -> &Connection {
        &self.reader
    }
}

pub(crate) fn new_item(message: &[u8], system: u8, keywords: &[&str]) -> NewItem {
    NewItem {
        message: Message(Bytes::copy_from_slice(message)),
        flags: flags(system, keywords),
        received: Timestamp(1_700_000_000_000),
    }
}

pub(crate) fn flags(system: u8, keywords: &[&str]) -> Flags {
    Flags { system, keywords: keywords.iter().map(|word| word.to_string()).collect() }
}

pub(crate) fn uid_set(uids: &[Uid]) -> UidSet {
    UidSet::from_uids(uids.iter().copied())
}

pub(crate) fn envelope(sender: &str) -> crate::Envelope {
    crate::Envelope {
        sender: sender.into(),
        envelope_id: None,
        return_full: false,
        eight_bit: false,
        utf8: false,
    }
}

pub(crate) fn local(mailbox: MailboxId) -> LocalRecipient {
    LocalRecipient { mailbox, address: "someone@example.test".into() }
}

pub(crate) fn relay(address: &str) -> RelayRecipient {
    RelayRecipient::new(address.into(), None, 6)
}

pub(crate) fn deliver(
    local: Vec<LocalRecipient>,
    relay: Vec<RelayRecipient>,
    text: &str,
) -> Request {
    let message = Message(Bytes::copy_from_slice(text.as_bytes()));
    Request::Deliver { envelope: envelope("from@example.test"), local, relay, message }
}
