//! Records what a migration has imported for one user. The ledger is a list of records that are
//! stored as messages in a mailbox without an owner, so it is replicated like mail and uses none of
//! the directory's memory. See decision 28.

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

/// The ledger uses folders that every mailbox has.
const NOTES: &str = "INBOX";
const REPORT: &str = "Drafts";
/// The media type is not text, so that the records are not added to the full-text index.
const HEADER: &[u8] = b"Content-Type: application/octet-stream\r\n\r\n";
/// Maximum number of records that are buffered before they are written.
const WAITING: usize = 2000;

/// The first half of a content hash.
pub(crate) type Hash = Uuid;

pub(crate) fn short(hash: BodyHash) -> Hash {
    Uuid::from_bytes(hash.0.first_chunk().copied().unwrap_or_default())
}

pub(crate) fn hash(bytes: &[u8]) -> Hash {
    short(BodyHash(*blake3::hash(bytes).as_bytes()))
}

/// A message that has been imported. Its record remains if the message is moved or deleted locally.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Brought {
    #[serde(rename = "h")]
    pub hash: Hash,
    /// The size that the source listed.
    #[serde(rename = "s")]
    pub size: u64,
    /// The flags in the source at the last synchronisation.
    #[serde(rename = "f")]
    pub flags: Flags,
    /// The local folder id and UID.
    #[serde(rename = "p")]
    pub place: (u64, Uid),
    /// If this is false, the message already existed locally and is never modified.
    #[serde(rename = "o")]
    pub is_ours: bool,
}

/// The objects that were imported from one source item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Held {
    /// The version of the item. `None` means that some objects failed, so the item is fetched
    /// again.
    pub version: Option<String>,
    pub objects: Vec<HeldObject>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeldObject {
    pub ident: String,
    pub folder: u64,
    /// The hash of the object's content in the source.
    pub hash: Hash,
}

/// The mapping from a source folder to a local folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Link {
    pub origin: Hash,
    pub here: u64,
    /// Whether the migration created the local folder.
    pub is_made: bool,
    /// The subscription state in the source at the last synchronisation.
    pub subscribed: bool,
}

/// An append that is about to be requested.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Intent {
    pub shelf: Hash,
    /// The local folder, and a lower bound for the UIDs that the append can assign.
    pub from: (u64, Uid),
    pub messages: Vec<(String, Brought)>,
}

/// One record of the ledger. The first field identifies the source folder, or the request in
/// `AppendIntent` and `Outcome`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Note {
    /// The id of the local INBOX. A different id means that the mailbox was recreated, which
    /// invalidates all earlier records.
    Mailbox(u64),
    Folder(Hash, Option<Link>),
    Message(Hash, String, Option<Brought>),
    Objects(Hash, String, Option<Held>),
    Intent(Uuid, Intent),
    /// The result of an append: the folder, and the UID of each message, or 0 if it was not stored.
    Outcome(Uuid, u64, Vec<Uid>),
}

/// What has been imported from one source folder, by item key.
#[derive(Default)]
pub(crate) struct Shelf {
    pub link: Link,
    pub messages: HashMap<String, Brought>,
    pub objects: HashMap<String, Held>,
}

/// The state that results from replaying all records.
pub(crate) struct Ledger {
    book: Book,
    pub inbox: Option<u64>,
    pub shelves: BTreeMap<Hash, Shelf>,
    /// The intents that have no outcome yet.
    pub intents: BTreeMap<Uuid, Intent>,
    /// The UID that the next batch of records receives, unless another node writes first.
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

    pub(crate) async fn ease(&mut self) -> Result<(), Fault> {
        if self.waiting.len() >= WAITING { self.write().await } else { Ok(()) }
    }

    /// Writes the pending records. If two nodes both believe that they own the run, at least one of
    /// them detects the conflict here, before it stores any mail.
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

/// The mailbox that stores the ledger records and the latest report.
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

    /// Loads the ledger, and creates its mailbox if necessary.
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

    /// Stores a report. The previous report is kept, because a reader may be fetching it at this
    /// moment.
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
