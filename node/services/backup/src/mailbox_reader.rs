//! Reads a mailbox from its store while the mailbox is in use.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures_util::{
    future::BoxFuture,
    stream::{self, StreamExt},
};
use posthouse_cluster::{Environment, GroupId};
use posthouse_store::{
    AuditLogRow, BodyHash, CallError, CallResult, DocumentRow, Folder, FolderId, FolderState,
    FolderUse, Item, MailEnvelope, MailboxId, MailboxState, Message, ModSeq, MoveStep, MovedEmail,
    MovedItem, ObjectRow, Property, Refusal, Request, Response, StoreClient, StoreError,
    StoreTransport, Stores, SyncPosition, Uid, UidSet,
};

use crate::BackupError;

/// The number of bodies that are read concurrently from a store that this node leads. Such reads
/// are CPU-bound, and more of them would occupy the reader threads and processors that clients need.
const CONCURRENT_LOCAL_READS: usize = 2;
/// The number of concurrent reads from any other store, which hides the network latency.
const CONCURRENT_REMOTE_READS: usize = 8;
/// The maximum number of read passes for a snapshot of a mailbox that keeps changing. Each pass
/// reads only the changes since the previous one.
const MAX_SNAPSHOT_PASSES: usize = 1000;
/// How often a mailbox is read whose items change before their bodies have been saved.
pub(crate) const MAX_SNAPSHOTS: usize = 10;
/// The retry delay and timeout for a mailbox that is being moved or whose store has no leader.
const RETRY_DELAY: Duration = Duration::from_millis(500);
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// A consistent snapshot of a mailbox, without bodies.
pub(crate) struct MailboxSnapshot {
    pub(crate) state: MailboxState,
    /// The changes are `None` for a folder that is unchanged since the baseline.
    pub(crate) folders: Vec<(FolderState, Option<FolderChanges>)>,
}

/// The object rows and properties of a folder.
#[derive(Default)]
pub(crate) struct FolderObjects {
    pub(crate) rows: Vec<ObjectRow>,
    pub(crate) properties: Vec<Property>,
}

/// The changes to a folder since the baseline, or its whole content if it has no baseline.
#[derive(Default)]
pub(crate) struct FolderChanges {
    /// The highest modseq of the baseline.
    pub(crate) since: Option<ModSeq>,
    /// New and changed items.
    pub(crate) items: BTreeMap<Uid, MovedItem>,
    /// The UIDs of all items that the folder currently contains.
    pub(crate) existing: UidSet,
    /// New and changed rows, and all properties.
    pub(crate) objects: FolderObjects,
    /// The folder's highest modseq and special use at the last read.
    seen: Option<(ModSeq, FolderUse)>,
    until: SyncPosition,
}

impl FolderChanges {
    /// Returns an empty change set. `known` is the folder as of an earlier backup. It is used as
    /// the baseline only if `now` is a later state of the same folder.
    fn from_baseline(known: Option<&Folder>, now: &Folder) -> Self {
        let is_same = |known: &&Folder| {
            (known.uid_validity, known.purpose) == (now.uid_validity, now.purpose)
                && known.highest_modseq <= now.highest_modseq
        };
        let since = known.filter(is_same).map(|known| known.highest_modseq);
        let changes = Self { since, ..Self::default() };
        Self { until: changes.start_position(), ..changes }
    }

    /// Returns the position after which items are new or changed.
    pub(crate) fn start_position(&self) -> SyncPosition {
        self.since.map_or(SyncPosition::default(), |modseq| SyncPosition { modseq, uid: Uid::MAX })
    }
}

/// Reads one mailbox from whichever store holds it.
pub(crate) struct MailboxReader<'a> {
    stores: &'a Stores,
    env: &'a Environment,
    pub(crate) mailbox: MailboxId,
    /// The store that holds the mailbox, if the directory does not track its location. This is the
    /// case for archive volumes.
    store: Option<GroupId>,
    /// The number of requests sent to stores.
    pub(crate) requests: AtomicU64,
}

/// The mailbox or folder does not exist.
struct NotFound;

type ReadResult<T> = Result<Result<T, NotFound>, BackupError>;

fn unavailable(error: impl std::fmt::Display) -> BackupError {
    BackupError::Unavailable(format!("a mailbox cannot be read: {error}"))
}

/// Separates data that was deleted during the backup from errors.
fn classify<T>(result: CallResult<T>) -> ReadResult<T> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(CallError::Refused(
            Refusal::NoSuchMailbox(_) | Refusal::NoSuchFolder | Refusal::NotFound,
        )) => Ok(Err(NotFound)),
        Err(CallError::Failed(error @ (StoreError::Storage(_) | StoreError::Damaged(_)))) => {
            Err(BackupError::storage(error))
        }
        Err(error) => Err(unavailable(error)),
    }
}

impl StoreTransport for MailboxReader<'_> {
    fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, StoreError>> {
        Box::pin(self.send_with_retries(request))
    }
}

impl<'a> MailboxReader<'a> {
    pub(crate) fn new(
        stores: &'a Stores,
        env: &'a Environment,
        mailbox: MailboxId,
        store: Option<GroupId>,
    ) -> Self {
        Self { stores, env, mailbox, store, requests: AtomicU64::new(0) }
    }

    /// Returns the store that is tried first.
    pub(crate) fn store(&self) -> GroupId {
        self.store.unwrap_or_else(|| self.stores.store_of(self.mailbox))
    }

    fn client(&self) -> StoreClient<'_> {
        StoreClient::new(self)
    }

    /// Follows the mailbox to another store, and waits for a move or an election to end.
    async fn send_with_retries(&self, request: Request) -> Result<Response, StoreError> {
        let deadline = self.env.clock.monotonic() + RETRY_TIMEOUT;
        let mut redirect: Option<GroupId> = None;
        loop {
            let store = redirect.take().unwrap_or_else(|| self.store());
            self.requests.fetch_add(1, Ordering::Relaxed);
            let result = self.stores.request_in(store, request.clone()).await;
            match &result {
                Ok(Response::Refused(Refusal::Moved { to, .. })) if *to != store => {
                    redirect = Some(*to)
                }
                Ok(Response::Refused(refusal)) if refusal.is_transient() => {}
                Err(StoreError::Unavailable(_) | StoreError::Unreachable(_)) => {}
                _ => return result,
            }
            if redirect.is_none() {
                self.env.clock.sleep(RETRY_DELAY).await;
            }
            if self.env.clock.monotonic() >= deadline {
                return result;
            }
        }
    }

    /// Returns the mailbox's counters and folders, or `None` if the mailbox does not exist.
    pub(crate) async fn read_folders(
        &self,
    ) -> Result<Option<(MailboxState, Vec<FolderState>)>, BackupError> {
        Ok(classify(self.client().export_mailbox(self.mailbox).await)?.ok())
    }

    /// Returns a consistent snapshot of the changes relative to the `known` folders, or `None` if
    /// the mailbox does not exist. Reading repeats until a pass finds no further changes.
    pub(crate) async fn snapshot(
        &self,
        known: &HashMap<FolderId, Folder>,
    ) -> Result<Option<MailboxSnapshot>, BackupError> {
        let mut read: BTreeMap<FolderId, FolderChanges> = BTreeMap::new();
        for _ in 0..MAX_SNAPSHOT_PASSES {
            let Some((state, folders)) = self.read_folders().await? else { return Ok(None) };
            let mut is_stable = true;
            for FolderState { folder, .. } in &folders {
                let (id, now) = (folder.id, (folder.highest_modseq, folder.purpose));
                if known.get(&id) == Some(folder) && !read.contains_key(&id) {
                    continue;
                }
                let changes = read
                    .entry(id)
                    .or_insert_with(|| FolderChanges::from_baseline(known.get(&id), folder));
                if changes.seen.is_some_and(|seen| seen.1 != now.1) {
                    *changes = FolderChanges::default();
                }
                if changes.seen != Some(now) {
                    is_stable = false;
                    if self.read_items(id, changes).await?.is_ok()
                        && self.read_objects(folder, changes).await?.is_ok()
                    {
                        changes.seen = Some(now);
                    }
                }
            }
            if is_stable {
                let with_changes = |folder: FolderState| {
                    let changes = read.remove(&folder.folder.id);
                    (folder, changes)
                };
                let folders = folders.into_iter().map(with_changes).collect();
                return Ok(Some(MailboxSnapshot { state, folders }));
            }
        }
        Err(unavailable("it kept changing while it was being read"))
    }

    /// Reads the items of a folder that changed since the last pass.
    async fn read_items(&self, folder: FolderId, known: &mut FolderChanges) -> ReadResult<()> {
        let mailbox = self.mailbox;
        loop {
            let items = self.client().export_items(mailbox, folder, known.until).await;
            let Ok(items) = classify(items)? else { return Ok(Err(NotFound)) };
            let Some(last) = items.last() else { break };
            known.until = SyncPosition { modseq: last.modseq, uid: last.uid };
            let is_full = items.len() >= MoveStep::CHUNK_SIZE;
            known.items.extend(items.into_iter().map(|item| (item.uid, item)));
            if !is_full {
                break;
            }
        }
        let existing = self.client().mailbox(mailbox).uids(folder).await;
        let Ok(existing) = classify(existing)? else { return Ok(Err(NotFound)) };
        known.items.retain(|uid, _| existing.uids.contains(*uid));
        known.existing = existing.uids;
        Ok(Ok(()))
    }

    /// Reads the object rows and properties of a folder. Tombstones are skipped because clients
    /// resynchronise after a restore.
    async fn read_objects(&self, folder: &Folder, known: &mut FolderChanges) -> ReadResult<()> {
        let (mailbox, is_mail, folder) = (self.mailbox, folder.purpose.is_mail(), folder.id);
        // Mail folders have no object rows, but their properties record when items entered the
        // folder.
        let mut after = known.since.map_or((0, 0), |since| (since, u64::MAX));
        known.objects.rows.clear();
        let mut has_more = !is_mail;
        while has_more {
            let rows = self.client().export_objects(mailbox, folder, after).await;
            let Ok(rows) = classify(rows)? else { return Ok(Err(NotFound)) };
            let Some(last) = rows.last() else { break };
            after = (last.modseq, last.id.0);
            has_more = rows.len() >= MoveStep::CHUNK_SIZE;
            known.objects.rows.extend(rows.into_iter().filter(|row| row.uid > 0));
        }
        let properties = self.client().export_properties(mailbox, folder).await;
        let Ok(properties) = classify(properties)? else { return Ok(Err(NotFound)) };
        known.objects.properties = properties;
        Ok(Ok(()))
    }

    /// Returns the next batch of email records that the folder had in the given state and still
    /// has. They are too large to be part of the [`MailboxSnapshot`].
    pub(crate) async fn next_emails(
        &self,
        folder: &Folder,
        after: &mut SyncPosition,
    ) -> Result<Option<Vec<MovedEmail>>, BackupError> {
        if folder.exists == 0 {
            return Ok(None);
        }
        let (mailbox, upto) = (self.mailbox, folder.highest_modseq);
        let emails = self.client().export_emails(mailbox, folder.id, *after, upto).await;
        let Ok(emails) = classify(emails)? else { return Ok(None) };
        let Some(last) = emails.last() else { return Ok(None) };
        *after = SyncPosition { modseq: last.modseq, uid: last.uid };
        Ok(Some(emails))
    }

    /// Returns the next rows of the mailbox audit log. `until` records the end of the log at the
    /// first call, so a busy mailbox cannot prolong the backup indefinitely.
    pub(crate) async fn next_audit_rows(
        &self,
        after: &mut u64,
        until: &mut Option<u64>,
    ) -> Result<Option<Vec<AuditLogRow>>, BackupError> {
        if until.is_some_and(|until| *after >= until) {
            return Ok(None);
        }
        match classify(self.client().export_audit_log(self.mailbox, *after).await)? {
            Ok((rows, last)) => {
                until.get_or_insert(last);
                *after = rows.last().map_or(*after, |row| row.number);
                Ok((!rows.is_empty()).then_some(rows))
            }
            Err(NotFound) => Ok(None),
        }
    }

    /// Returns the next documents in the order of their versions. `after` starts at 0, and becomes
    /// `None` at the end.
    pub(crate) async fn next_documents(
        &self,
        after: &mut Option<ModSeq>,
    ) -> Result<Option<Vec<DocumentRow>>, BackupError> {
        let Some(start) = *after else { return Ok(None) };
        let page = self.client().export_documents(self.mailbox, start).await;
        let Ok(page) = classify(page)? else { return Ok(None) };
        *after = page.rows.last().filter(|_| page.more).map(|row| row.version);
        Ok((!page.rows.is_empty()).then_some(page.rows))
    }

    /// Returns the envelopes of the given messages, omitting those that were deleted or cannot be
    /// read.
    pub(crate) async fn envelopes(
        &self,
        folder: FolderId,
        uids: UidSet,
    ) -> HashMap<Uid, MailEnvelope> {
        let (mailbox, parts) = (self.mailbox, posthouse_store::ItemParts { structure: true });
        let Ok(items) = self.client().mailbox(mailbox).items(folder, uids, parts).await else {
            return HashMap::new();
        };
        // A serialised message structure starts with its envelope, so the envelope can be decoded
        // without the rest.
        let envelope = |item: Item| Some((item.uid, postcard::from_bytes(&item.structure?).ok()?));
        items.into_iter().filter_map(envelope).collect()
    }

    /// Reads bodies, omitting those of deleted messages. Bodies that are damaged in the store are
    /// also omitted, and an error is returned alongside the result.
    pub(crate) async fn bodies(
        &self,
        hashes: &HashSet<BodyHash>,
    ) -> Result<(BTreeMap<BodyHash, Message>, Option<BackupError>), BackupError> {
        let read = |body: BodyHash| async move {
            (body, classify(self.client().mailbox(self.mailbox).body(body).await))
        };
        let is_local = self.stores.store(self.store()).is_some_and(|store| store.leads());
        let concurrency = if is_local { CONCURRENT_LOCAL_READS } else { CONCURRENT_REMOTE_READS };
        let mut responses = stream::iter(hashes.clone()).map(read).buffered(concurrency);
        let (mut found, mut damaged) = (BTreeMap::new(), None);
        while let Some((body, response)) = responses.next().await {
            match response {
                Ok(Ok(bytes)) => drop(found.insert(body, Message(bytes))),
                Ok(Err(NotFound)) => {}
                Err(error @ BackupError::Storage(_)) => damaged = Some(error),
                Err(error) => return Err(error),
            }
        }
        Ok((found, damaged))
    }
}
