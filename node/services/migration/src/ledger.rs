//! What a move has brought for one person. It is a list of notes, kept as messages of a mailbox that belongs to nobody: so it is replicated
//! like mail, and takes no memory of the directory. See decision 28.

use std::collections::{BTreeMap, HashMap};

use posthouse_cluster::{GroupId, Timestamp};
use posthouse_store::{
    BodyHash, Flags, Folder, FolderUse, MailboxId, Message, NewItem, Quota, Request, Response,
    Stores, Uid, UidSet,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use crate::{
    Report,
    here::{Fault, Here, refusal, wrong},
};

/// Folders that every mailbox has.
const NOTES: &str = "INBOX";
const REPORT: &str = "Drafts";
/// No text, so that nobody looks for words in it.
const HEADER: &[u8] = b"Content-Type: application/octet-stream\r\n\r\n";
/// So many notes wait at most.
const WAITING: usize = 2000;

/// Half of the hash of some bytes.
pub(crate) type Hash = Uuid;

pub(crate) fn short(hash: BodyHash) -> Hash {
    Uuid::from_bytes(hash.0.first_chunk().copied().unwrap_or_default())
}

pub(crate) fn hash(bytes: &[u8]) -> Hash {
    short(BodyHash(*blake3::hash(bytes).as_bytes()))
}

/// A message that has come. It stays noted when it is moved or deleted here.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Brought {
    #[serde(rename = "h")]
    pub hash: Hash,
    /// As it was listed there.
    #[serde(rename = "s")]
    pub size: u64,
    /// There, when they were last followed.
    #[serde(rename = "f")]
    pub flags: Flags,
    /// Folder and uid here.
    #[serde(rename = "p")]
    pub place: (u64, Uid),
    /// Otherwise it was here already, and is left alone.
    #[serde(rename = "o")]
    pub is_ours: bool,
}

/// The objects of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Held {
    /// `None`: some did not come, so it is read again.
    pub version: Option<String>,
    pub objects: Vec<HeldObject>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeldObject {
    pub ident: String,
    pub folder: u64,
    /// Of its bytes there.
    pub hash: Hash,
}

/// Where a folder of the other side went.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Link {
    pub origin: Hash,
    pub here: u64,
    /// By the move.
    pub is_made: bool,
    /// There, when that was last followed.
    pub subscribed: bool,
}

/// An append that is about to be asked for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Intent {
    pub shelf: Hash,
    /// The folder here, and a uid below all that the append can get.
    pub from: (u64, Uid),
    pub messages: Vec<(String, Brought)>,
}

/// The first field names a folder there; of the last two, the request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Note {
    /// The INBOX here. With another one the mailbox has begun anew, and nothing that was noted holds.
    Mailbox(u64),
    Folder(Hash, Option<Link>),
    Message(Hash, String, Option<Brought>),
    Objects(Hash, String, Option<Held>),
    Intent(Uuid, Intent),
    /// The folder, and for each message its uid, or 0 if it did not come.
    Outcome(Uuid, u64, Vec<Uid>),
}

/// What came of one folder there, by the keys of its entries.
#[derive(Default)]
pub(crate) struct Shelf {
    pub link: Link,
    pub messages: HashMap<String, Brought>,
    pub objects: HashMap<String, Held>,
}

/// All notes, read.
pub(crate) struct Ledger {
    book: Book,
    pub inbox: Option<u64>,
    pub shelves: BTreeMap<Hash, Shelf>,
    /// Those without an outcome.
    pub intents: BTreeMap<Uuid, Intent>,
    /// The uid that our next notes get, unless somebody else writes.
    next: Uid,
    waiting: Vec<Note>,
}

impl Ledger {
    pub(crate) fn note(&mut self, note: Note) {
        self.waiting.push(note.clone());
        self.apply(note);
    }

    fn apply(&mut self, note: Note) {
        fn set<T>(map: &mut HashMap<String, T>, key: String, value: Option<T>) {
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
        }
        let shelves = &mut self.shelves;
        match note {
            Note::Mailbox(inbox) if self.inbox == Some(inbox) => {}
            Note::Mailbox(inbox) => {
                self.inbox = Some(inbox);
                shelves.clear();
                self.intents.clear();
            }
            Note::Folder(id, Some(link)) => shelves.entry(id).or_default().link = link,
            Note::Folder(id, None) => drop(shelves.remove(&id)),
            Note::Message(id, key, it) => {
                set(&mut shelves.entry(id).or_default().messages, key, it)
            }
            Note::Objects(id, key, it) => set(&mut shelves.entry(id).or_default().objects, key, it),
            Note::Intent(request, intent) => drop(self.intents.insert(request, intent)),
            Note::Outcome(request, folder, uids) => {
                let Some(intent) = self.intents.remove(&request) else { return };
                let came = intent.messages.into_iter().zip(uids).filter(|(_, uid)| *uid > 0);
                let came =
                    came.map(|((key, it), uid)| (key, Brought { place: (folder, uid), ..it }));
                shelves.entry(intent.shelf).or_default().messages.extend(came);
            }
        }
    }

    /// Writes if many notes wait.
    pub(crate) async fn ease(&mut self) -> Result<(), Fault> {
        if self.waiting.len() >= WAITING { self.write().await } else { Ok(()) }
    }

    /// Writes the notes that wait. Of two nodes that both think that the work is theirs, at least one learns it here, before it stores mail.
    pub(crate) async fn write(&mut self) -> Result<(), Fault> {
        if self.waiting.is_empty() {
            return Ok(());
        }
        let message = sealed(&std::mem::take(&mut self.waiting));
        if self.book.append(NOTES, message).await? != self.next {
            return Err(Fault::Interrupted("another node has worked for this person".into()));
        }
        self.next += 1;
        Ok(())
    }
}

fn sealed(value: &impl Serialize) -> Vec<u8> {
    [HEADER, &serde_json::to_vec(value).unwrap_or_default()].concat()
}

/// The mailbox with the notes and the last report.
#[derive(Clone)]
pub(crate) struct Book(Here);

impl Book {
    pub(crate) fn new(stores: Stores, store: GroupId, of: &[u8]) -> Self {
        Self(Here { stores, mailbox: MailboxId::ledger(of), store: Some(store) })
    }

    async fn folder(&self, name: &str) -> Result<Option<Folder>, Fault> {
        let request = Request::Folder { mailbox: self.0.mailbox, name: name.to_owned() };
        match refusal(self.0.ask(request).await)? {
            Ok(Response::Folder(folder)) => Ok(Some(folder)),
            Ok(_) => wrong(),
            Err(_) => Ok(None),
        }
    }

    async fn append(&self, folder: &str, message: Vec<u8>) -> Result<Uid, Fault> {
        let message = Message(message.into());
        let messages = vec![NewItem { message, flags: Flags::default(), received: Timestamp(0) }];
        let request = Request::Append { mailbox: self.0.mailbox, folder: folder.into(), messages };
        match refusal(self.0.ask(request).await)? {
            Ok(Response::Appended { uids, .. }) => uids.first().copied().map_or_else(wrong, Ok),
            Ok(_) => wrong(),
            Err(why) => Err(Fault::Interrupted(format!("nothing can be noted: {why}"))),
        }
    }

    async fn read<T: DeserializeOwned>(&self, body: BodyHash) -> Result<T, Fault> {
        let request = Request::Body { mailbox: self.0.mailbox, body };
        let Response::Body(bytes) = self.0.ask(request).await? else { return wrong() };
        serde_json::from_slice(bytes.get(HEADER.len()..).unwrap_or_default())
            .map_err(|error| Fault::Interrupted(format!("a note cannot be read: {error}")))
    }

    /// Makes it if it is not there.
    pub(crate) async fn open(&self) -> Result<Ledger, Fault> {
        if self.folder(NOTES).await?.is_none() {
            let (mailbox, quota) = (self.0.mailbox, Quota::default());
            self.0.ask(Request::CreateMailbox { mailbox, quota }).await?;
        }
        let folder = self.folder(NOTES).await?.filter(|it| it.purpose == FolderUse::Inbox);
        let Some(Folder { id, uid_next: next, .. }) = folder else { return wrong() };
        let (inbox, shelves, intents, waiting) = Default::default();
        let mut ledger = Ledger { book: self.clone(), inbox, shelves, intents, next, waiting };
        for item in self.0.items(id, &UidSet(vec![(1, next)])).await? {
            self.read::<Vec<Note>>(item.body).await?.into_iter().for_each(|it| ledger.apply(it));
        }
        Ok(ledger)
    }

    async fn reports(&self) -> Result<Option<(Folder, Vec<posthouse_store::Item>)>, Fault> {
        let Some(folder) = self.folder(REPORT).await? else { return Ok(None) };
        let items = self.0.items(folder.id, &UidSet(vec![(1, Uid::MAX)])).await?;
        Ok(Some((folder, items)))
    }

    pub(crate) async fn report(&self) -> Result<Report, String> {
        let read = async {
            match self.reports().await?.and_then(|(_, mut items)| items.pop()) {
                Some(last) => self.read(last.body).await,
                None => Ok(Report::default()),
            }
        };
        read.await.map_err(|fault| fault.to_string())
    }

    /// The one before stays, for whoever reads it at this moment.
    pub(crate) async fn put_report(&self, report: &Report) -> Result<(), Fault> {
        let Some((folder, mut before)) = self.reports().await? else { return Ok(()) };
        let message = sealed(report);
        if before.pop().is_some_and(|last| short(last.body) == hash(&message)) {
            return Ok(());
        }
        self.append(REPORT, message).await?;
        if !before.is_empty() {
            let uids = UidSet::from_uids(before.iter().map(|item| item.uid));
            self.0
                .ask(Request::Remove { mailbox: self.0.mailbox, folder: folder.id, uids })
                .await?;
        }
        Ok(())
    }

    pub(crate) async fn discard(&self) -> Result<(), String> {
        let removed = self.0.ask(Request::RemoveMailbox { mailbox: self.0.mailbox }).await;
        refusal(removed).map(drop).map_err(|fault| fault.to_string())
    }
}
