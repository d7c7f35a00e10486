//! Records what a migration has imported for one user. The ledger is a list of records that are
//! stored as messages in a mailbox without an owner, so it is replicated like mail and uses none of
//! the directory's memory. See decision 28.

use std::collections::{BTreeMap, HashMap};

use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::ShareAccess;
use posthouse_store::{
    BodyHash, CallError, Flags, Folder, FolderUse, MailboxId, Message, NewItem, Quota, Refusal,
    Stores, Uid, UidSet,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use uuid::Uuid;

use crate::{
    MigrationReport,
    settings::AppliedSettings,
    target::{RunError, TargetMailbox, split_refusal, unexpected_response},
};

/// The folders that hold the records and the report. Every mailbox has these folders, so the ledger
/// need not create any.
const RECORDS_FOLDER: &str = "INBOX";
const REPORT_FOLDER: &str = "Drafts";
/// The media type is not text, so that the records are not added to the full-text index.
const HEADER: &[u8] = b"Content-Type: application/octet-stream\r\n\r\n";
/// Maximum number of records that are buffered before they are written.
const MAX_PENDING_RECORDS: usize = 2000;

/// The first half of a content hash.
pub(crate) type ShortHash = Uuid;

pub(crate) fn shorten(hash: BodyHash) -> ShortHash {
    Uuid::from_bytes(hash.0.first_chunk().copied().unwrap_or_default())
}

pub(crate) fn hash(bytes: &[u8]) -> ShortHash {
    shorten(BodyHash(*blake3::hash(bytes).as_bytes()))
}

/// A message that has been imported. Its record remains if the message is moved or deleted locally.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImportedMessage {
    #[serde(rename = "h")]
    pub hash: ShortHash,
    /// The size that the source listed.
    #[serde(rename = "s")]
    pub size: u64,
    /// The flags in the source at the last synchronisation.
    #[serde(rename = "f")]
    pub flags: Flags,
    /// The local folder id and UID.
    #[serde(rename = "p")]
    pub location: (u64, Uid),
    /// If this is false, the message already existed locally and is never modified.
    #[serde(rename = "o")]
    pub is_imported: bool,
    /// How the copy differs from the original. Every report repeats it, because each one replaces
    /// the one before.
    #[serde(rename = "c", default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<MessageChange>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MessageChange {
    KeywordsOmitted,
    Undated,
    Reencoded,
}

/// The objects that were imported from one source item.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImportedItem {
    /// The version of the item. `None` means that some objects failed, so the item is fetched
    /// again.
    pub version: Option<String>,
    pub objects: Vec<ImportedObject>,
    /// What was changed or left out, as subject and reason. Every report repeats it, because
    /// each one replaces the one before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<(String, String)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ImportedObject {
    pub ident: String,
    pub folder: u64,
    /// The hash of the object's content in the source.
    pub hash: ShortHash,
}

/// The mapping from a source folder to a local folder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FolderMapping {
    pub origin: ShortHash,
    #[serde(rename = "here")]
    pub target: u64,
    /// Whether the migration created the local folder.
    #[serde(rename = "is_made")]
    pub is_created: bool,
    /// The subscription state in the source at the last synchronisation.
    pub subscribed: bool,
    /// The shares that corresponded to the source's ACL at the last synchronisation, by grantee.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shares: BTreeMap<Uuid, ShareAccess>,
    /// The folder was excluded or skipped when the source last listed it. Its local copy is kept,
    /// even if the folder is later deleted on the source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_skipped: bool,
    /// The source's value for exactly the items that the ledger has for the folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sync_state: Option<String>,
    /// The name of a calendar or address book in the source at the last synchronisation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// An append that is about to be requested.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AppendIntent {
    #[serde(rename = "shelf")]
    pub folder_key: ShortHash,
    /// The local folder, and a lower bound for the UIDs that the append can assign.
    pub from: (u64, Uid),
    pub messages: Vec<(String, ImportedMessage)>,
}

/// One record of the ledger. In `Folder`, `Message` and `Objects`, the first field identifies the
/// source folder. In `AppendIntent` and `Outcome`, it is the id of the append request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum LedgerRecord {
    /// The id of the local INBOX. A different id means that the mailbox was recreated, which
    /// invalidates all earlier records.
    Mailbox(u64),
    Folder(ShortHash, Option<FolderMapping>),
    Message(ShortHash, String, Option<ImportedMessage>),
    Objects(ShortHash, String, Option<ImportedItem>),
    #[serde(rename = "Intent")]
    AppendIntent(Uuid, AppendIntent),
    /// The result of an append: the folder, and the UID of each message, or 0 if it was not stored.
    Outcome(Uuid, u64, Vec<Uid>),
    /// The settings that have been applied from the source with this id.
    Settings(ShortHash, AppliedSettings),
}

/// What has been imported from one source folder, by item key.
#[derive(Default)]
pub(crate) struct FolderState {
    pub mapping: FolderMapping,
    pub messages: HashMap<String, ImportedMessage>,
    pub objects: HashMap<String, ImportedItem>,
}

/// The state that results from replaying all records.
pub(crate) struct Ledger {
    store: LedgerStore,
    pub inbox: Option<u64>,
    pub folders: BTreeMap<ShortHash, FolderState>,
    /// The intents that have no outcome yet.
    pub intents: BTreeMap<Uuid, AppendIntent>,
    /// The applied settings by source.
    pub settings: BTreeMap<ShortHash, AppliedSettings>,
    /// The UID that the next batch of records receives, unless another node writes first.
    next_uid: Uid,
    pending: Vec<LedgerRecord>,
}

impl Ledger {
    pub(crate) fn record(&mut self, note: LedgerRecord) {
        self.pending.push(note.clone());
        self.apply(note);
    }

    fn apply(&mut self, note: LedgerRecord) {
        fn set<T>(map: &mut HashMap<String, T>, key: String, value: Option<T>) {
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
        }
        let folders = &mut self.folders;
        match note {
            LedgerRecord::Mailbox(inbox) if self.inbox == Some(inbox) => {}
            LedgerRecord::Mailbox(inbox) => {
                self.inbox = Some(inbox);
                folders.clear();
                self.intents.clear();
                self.settings.clear();
            }
            LedgerRecord::Settings(origin, applied) => drop(self.settings.insert(origin, applied)),
            LedgerRecord::Folder(id, Some(mapping)) => {
                folders.entry(id).or_default().mapping = mapping
            }
            LedgerRecord::Folder(id, None) => drop(folders.remove(&id)),
            LedgerRecord::Message(id, key, it) => {
                set(&mut folders.entry(id).or_default().messages, key, it)
            }
            LedgerRecord::Objects(id, key, it) => {
                set(&mut folders.entry(id).or_default().objects, key, it)
            }
            LedgerRecord::AppendIntent(request, intent) => {
                drop(self.intents.insert(request, intent))
            }
            LedgerRecord::Outcome(request, folder, uids) => {
                let Some(intent) = self.intents.remove(&request) else { return };
                let appended = intent.messages.into_iter().zip(uids).filter(|(_, uid)| *uid > 0);
                let appended = appended.map(|((key, it), uid)| {
                    (key, ImportedMessage { location: (folder, uid), ..it })
                });
                folders.entry(intent.folder_key).or_default().messages.extend(appended);
            }
        }
    }

    pub(crate) async fn flush_if_full(&mut self) -> Result<(), RunError> {
        if self.pending.len() >= MAX_PENDING_RECORDS { self.flush().await } else { Ok(()) }
    }

    /// Writes the pending records. If two nodes both believe that they own the run, at least one of
    /// them detects the conflict here, before it stores any mail.
    pub(crate) async fn flush(&mut self) -> Result<(), RunError> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let message = to_message(&std::mem::take(&mut self.pending));
        if self.store.append(RECORDS_FOLDER, message).await? != self.next_uid {
            return Err(RunError::Interrupted(
                "another node has migrated data for this user in the meantime".into(),
            ));
        }
        self.next_uid += 1;
        Ok(())
    }
}

fn to_message(value: &impl Serialize) -> Vec<u8> {
    [HEADER, &serde_json::to_vec(value).unwrap_or_default()].concat()
}

/// The mailbox that stores the ledger records and the latest report.
#[derive(Clone)]
pub(crate) struct LedgerStore(TargetMailbox);

impl LedgerStore {
    pub(crate) fn new(stores: Stores, store: GroupId, key: &[u8]) -> Self {
        Self(TargetMailbox { stores, mailbox: MailboxId::migration_state(key), store: Some(store) })
    }

    async fn folder(&self, name: &str) -> Result<Option<Folder>, RunError> {
        match self.0.client().folder(name).await {
            Err(CallError::Refused(Refusal::NoSuchMailbox(_) | Refusal::NoSuchFolder)) => Ok(None),
            result => Ok(Some(result?)),
        }
    }

    async fn append(&self, folder: &str, message: Vec<u8>) -> Result<Uid, RunError> {
        let message = Message(message.into());
        let messages = vec![NewItem { message, flags: Flags::default(), received: Timestamp(0) }];
        match split_refusal(self.0.client().append(folder, messages).await)? {
            Ok(appended) => appended.uids.first().copied().map_or_else(unexpected_response, Ok),
            Err(reason) => {
                Err(RunError::Interrupted(format!("the migration state cannot be saved: {reason}")))
            }
        }
    }

    async fn read<T: DeserializeOwned>(&self, body: BodyHash) -> Result<T, RunError> {
        let bytes = self.0.client().body(body).await?;
        serde_json::from_slice(bytes.get(HEADER.len()..).unwrap_or_default()).map_err(|error| {
            RunError::Interrupted(format!("the migration state cannot be read: {error}"))
        })
    }

    /// Loads the ledger, and creates its mailbox if necessary.
    pub(crate) async fn open(&self) -> Result<Ledger, RunError> {
        if self.folder(RECORDS_FOLDER).await?.is_none() {
            self.0.client().create(Quota::default()).await?;
        }
        let folder = self.folder(RECORDS_FOLDER).await?.filter(|it| it.purpose == FolderUse::Inbox);
        let Some(Folder { id, uid_next: next_uid, .. }) = folder else {
            return unexpected_response();
        };
        let (inbox, folders, intents, settings, pending) = Default::default();
        let mut ledger =
            Ledger { store: self.clone(), inbox, folders, intents, settings, next_uid, pending };
        for item in self.0.items(id, &UidSet(vec![(1, next_uid)])).await? {
            self.read::<Vec<LedgerRecord>>(item.body)
                .await?
                .into_iter()
                .for_each(|it| ledger.apply(it));
        }
        Ok(ledger)
    }

    async fn reports(&self) -> Result<Option<(Folder, Vec<posthouse_store::Item>)>, RunError> {
        let Some(folder) = self.folder(REPORT_FOLDER).await? else { return Ok(None) };
        let items = self.0.items(folder.id, &UidSet(vec![(1, Uid::MAX)])).await?;
        Ok(Some((folder, items)))
    }

    pub(crate) async fn report(&self) -> Result<MigrationReport, String> {
        let read = async {
            match self.reports().await?.and_then(|(_, mut items)| items.pop()) {
                Some(last) => self.read(last.body).await,
                None => Ok(MigrationReport::default()),
            }
        };
        read.await.map_err(|error| error.to_string())
    }

    /// Stores a report. The previous report is kept, because a reader may be fetching it at this
    /// moment.
    pub(crate) async fn put_report(&self, report: &MigrationReport) -> Result<(), RunError> {
        let Some((folder, mut before)) = self.reports().await? else { return Ok(()) };
        let message = to_message(report);
        if before.pop().is_some_and(|last| shorten(last.body) == hash(&message)) {
            return Ok(());
        }
        self.append(REPORT_FOLDER, message).await?;
        if !before.is_empty() {
            let uids = UidSet::from_uids(before.iter().map(|item| item.uid));
            self.0.client().remove_items(folder.id, uids).await?;
        }
        Ok(())
    }

    pub(crate) async fn delete(&self) -> Result<(), String> {
        match self.0.client().remove_mailbox().await {
            Ok(()) | Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => Ok(()),
            Err(error) => Err(error.to_string()),
        }
    }
}
