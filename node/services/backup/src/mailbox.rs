//! Reads a mailbox from its store while the mailbox is in use.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures_util::stream::{self, StreamExt};
use posthouse_cluster::{Environment, GroupId};
use posthouse_store::{
    BodyHash, Export, Exported, Folder, FolderId, FolderState, FolderUse, Item, MailEnvelope,
    MailboxId, MailboxState, Message, ModSeq, MoveStep, MovedEmail, MovedItem, ObjectRow, Position,
    Property, Refusal, Request, Response, StoreError, Stores, TrailRow, Uid, UidSet,
};

use crate::BackupError;

/// The number of bodies that are read concurrently.
const READS: usize = 8;
/// The maximum number of passes in which a mailbox must stop changing. Each pass reads only the
/// changes since the previous one.
const LOOKS: usize = 1000;
/// The retry delay and timeout for a mailbox that is being moved or whose store has no leader.
const PAUSE: Duration = Duration::from_millis(500);
const PATIENCE: Duration = Duration::from_secs(120);

/// A consistent snapshot of a mailbox, without bodies.
pub(crate) struct Index {
    pub(crate) state: MailboxState,
    /// The changes are `None` for a folder that is unchanged since the baseline.
    pub(crate) folders: Vec<(FolderState, Option<Changes>)>,
}

/// The object rows and properties of a folder.
#[derive(Default)]
pub(crate) struct Objects {
    pub(crate) rows: Vec<ObjectRow>,
    pub(crate) properties: Vec<Property>,
}

/// The changes to a folder since the baseline, or its whole content if it has no baseline.
#[derive(Default)]
pub(crate) struct Changes {
    /// The highest modseq of the baseline.
    pub(crate) since: Option<ModSeq>,
    /// New and changed items.
    pub(crate) items: BTreeMap<Uid, MovedItem>,
    /// The UIDs of all items that the folder currently contains.
    pub(crate) there: UidSet,
    /// New and changed rows, and all properties.
    pub(crate) objects: Objects,
    /// The folder's highest modseq and special use at the last read.
    seen: Option<(ModSeq, FolderUse)>,
    until: Position,
}

impl Changes {
    /// Returns an empty change set. `known` is used as the baseline only if `now` is a later state
    /// of the same folder.
    fn after(known: Option<&Folder>, now: &Folder) -> Self {
        let is_same = |known: &&Folder| {
            (known.uid_validity, known.purpose) == (now.uid_validity, now.purpose)
                && known.highest_modseq <= now.highest_modseq
        };
        let since = known.filter(is_same).map(|known| known.highest_modseq);
        let changes = Self { since, ..Self::default() };
        Self { until: changes.beginning(), ..changes }
    }

    /// Returns the position after which items are new or changed.
    pub(crate) fn beginning(&self) -> Position {
        self.since.map_or(Position::default(), |modseq| Position { modseq, uid: Uid::MAX })
    }
}

/// Reads one mailbox from whichever store holds it.
pub(crate) struct Source<'a> {
    stores: &'a Stores,
    env: &'a Environment,
    pub(crate) mailbox: MailboxId,
    /// The store of a mailbox that the directory does not track.
    store: Option<GroupId>,
    /// The number of requests sent to stores.
    pub(crate) questions: AtomicU64,
}

/// The mailbox or folder does not exist.
struct Gone;

type Asked<T> = Result<Result<T, Gone>, BackupError>;

fn unavailable(error: impl std::fmt::Display) -> BackupError {
    BackupError::Unavailable(format!("a mailbox cannot be read: {error}"))
}

impl<'a> Source<'a> {
    pub(crate) fn new(
        stores: &'a Stores,
        env: &'a Environment,
        mailbox: MailboxId,
        store: Option<GroupId>,
    ) -> Self {
        Self { stores, env, mailbox, store, questions: AtomicU64::new(0) }
    }

    /// Returns the store that is tried first.
    pub(crate) fn store(&self) -> GroupId {
        self.store.unwrap_or_else(|| self.stores.store_of(self.mailbox))
    }

    async fn ask(&self, request: Request) -> Asked<Response> {
        let mut elsewhere: Option<GroupId> = None;
        let (mut reason, began) = (String::new(), self.env.clock.monotonic());
        while self.env.clock.monotonic() < began + PATIENCE {
            let store = elsewhere.take().unwrap_or_else(|| self.store());
            self.questions.fetch_add(1, Ordering::Relaxed);
            let answer = match self.stores.request_in(store, request.clone()).await {
                Ok(answer) => answer,
                Err(error @ (StoreError::Unavailable(_) | StoreError::OutOfReach(_))) => {
                    reason = error.to_string();
                    self.env.clock.sleep(PAUSE).await;
                    continue;
                }
                Err(error) => return Err(BackupError::storage(error)),
            };
            match answer {
                Response::Refused(Refusal::Moved { to, .. }) if to != store => elsewhere = Some(to),
                Response::Refused(refusal) if refusal.is_passing() => {
                    reason = refusal.to_string();
                    self.env.clock.sleep(PAUSE).await;
                }
                Response::Refused(
                    Refusal::NoSuchMailbox(_) | Refusal::NoSuchFolder | Refusal::NotFound,
                ) => return Ok(Err(Gone)),
                Response::Refused(refusal) => return Err(unavailable(refusal)),
                answer => return Ok(Ok(answer)),
            }
        }
        Err(unavailable(reason))
    }

    async fn export(&self, what: Export) -> Asked<Exported> {
        Ok(match self.ask(Request::Export(what)).await? {
            Ok(Response::Exported(exported)) => Ok(exported),
            Ok(_) => return Err(unavailable("an answer of another kind")),
            Err(gone) => Err(gone),
        })
    }

    /// Returns the mailbox's counters and folders, or `None` if the mailbox does not exist.
    pub(crate) async fn outline(
        &self,
    ) -> Result<Option<(MailboxState, Vec<FolderState>)>, BackupError> {
        match self.export(Export::Mailbox { mailbox: self.mailbox }).await? {
            Ok(Exported::Mailbox { state, folders }) => Ok(Some((state, folders))),
            Ok(_) => Err(unavailable("an answer of another kind")),
            Err(Gone) => Ok(None),
        }
    }

    /// Returns a consistent snapshot of the changes relative to the `known` folders, or `None` if
    /// the mailbox does not exist. Reading repeats until a pass finds no further changes.
    pub(crate) async fn index(
        &self,
        known: &HashMap<FolderId, Folder>,
    ) -> Result<Option<Index>, BackupError> {
        let mut read: BTreeMap<FolderId, Changes> = BTreeMap::new();
        for _ in 0..LOOKS {
            let Some((state, folders)) = self.outline().await? else { return Ok(None) };
            let mut rested = true;
            for FolderState { folder, .. } in &folders {
                let (id, now) = (folder.id, (folder.highest_modseq, folder.purpose));
                if known.get(&id) == Some(folder) && !read.contains_key(&id) {
                    continue;
                }
                let changes =
                    read.entry(id).or_insert_with(|| Changes::after(known.get(&id), folder));
                if changes.seen.is_some_and(|seen| seen.1 != now.1) {
                    *changes = Changes::default();
                }
                if changes.seen != Some(now) {
                    rested = false;
                    if self.follow(id, changes).await?.is_ok()
                        && self.read_objects(folder, changes).await?.is_ok()
                    {
                        changes.seen = Some(now);
                    }
                }
            }
            if rested {
                let with_changes = |folder: FolderState| {
                    let changes = read.remove(&folder.folder.id);
                    (folder, changes)
                };
                let folders = folders.into_iter().map(with_changes).collect();
                return Ok(Some(Index { state, folders }));
            }
        }
        Err(unavailable("it changes all the time"))
    }

    /// Reads the items of a folder that changed since the last pass.
    async fn follow(&self, folder: FolderId, known: &mut Changes) -> Asked<()> {
        let mailbox = self.mailbox;
        loop {
            let after = known.until;
            let items = match self.export(Export::Items { mailbox, folder, after }).await? {
                Ok(Exported::Items(items)) => items,
                Ok(_) => return Err(unavailable("an answer of another kind")),
                Err(gone) => return Ok(Err(gone)),
            };
            let Some(last) = items.last() else { break };
            known.until = Position { modseq: last.modseq, uid: last.uid };
            let is_full = items.len() >= MoveStep::PORTION;
            known.items.extend(items.into_iter().map(|item| (item.uid, item)));
            if !is_full {
                break;
            }
        }
        let there = match self.ask(Request::Uids { mailbox, folder }).await? {
            Ok(Response::Uids { uids, .. }) => uids,
            Ok(_) => return Err(unavailable("an answer of another kind")),
            Err(gone) => return Ok(Err(gone)),
        };
        known.items.retain(|uid, _| there.contains(*uid));
        known.there = there;
        Ok(Ok(()))
    }

    /// Reads the object rows and properties of a folder. Tombstones are skipped because clients
    /// resynchronise after a restore.
    async fn read_objects(&self, folder: &Folder, known: &mut Changes) -> Asked<()> {
        let (mailbox, is_mail, folder) = (self.mailbox, folder.purpose.is_mail(), folder.id);
        // The properties of mail folders record when their items entered the folder.
        if is_mail && self.stores.level() < Request::BIN_LEVEL {
            return Ok(Ok(()));
        }
        let mut after = known.since.map_or((0, 0), |since| (since, u64::MAX));
        known.objects.rows.clear();
        let mut has_more = !is_mail;
        while has_more {
            let rows = match self.export(Export::Objects { mailbox, folder, after }).await? {
                Ok(Exported::Objects(rows)) => rows,
                Ok(_) => return Err(unavailable("an answer of another kind")),
                Err(gone) => return Ok(Err(gone)),
            };
            let Some(last) = rows.last() else { break };
            after = (last.modseq, last.id.0);
            has_more = rows.len() >= MoveStep::PORTION;
            known.objects.rows.extend(rows.into_iter().filter(|row| row.uid > 0));
        }
        match self.export(Export::Properties { mailbox, folder }).await? {
            Ok(Exported::Properties(properties)) => known.objects.properties = properties,
            Ok(_) => return Err(unavailable("an answer of another kind")),
            Err(gone) => return Ok(Err(gone)),
        }
        Ok(Ok(()))
    }

    /// Returns the next batch of email records that the folder had in the given state and still
    /// has. They are too large to be part of the [`MailboxSnapshot`].
    pub(crate) async fn emails(
        &self,
        folder: &Folder,
        after: &mut Position,
    ) -> Result<Option<Vec<MovedEmail>>, BackupError> {
        if folder.exists == 0 || self.stores.level() < Request::EMAILS_LEVEL {
            return Ok(None);
        }
        let (mailbox, upto) = (self.mailbox, folder.highest_modseq);
        let what = Export::Emails { mailbox, folder: folder.id, after: *after, upto };
        let emails = match self.export(what).await? {
            Ok(Exported::Emails(emails)) => emails,
            Ok(_) => return Err(unavailable("an answer of another kind")),
            Err(Gone) => return Ok(None),
        };
        let Some(last) = emails.last() else { return Ok(None) };
        *after = Position { modseq: last.modseq, uid: last.uid };
        Ok(Some(emails))
    }

    /// Returns the next rows of the mailbox audit log. `until` records the end of the log at the
    /// first call, so a busy mailbox cannot prolong the backup indefinitely.
    pub(crate) async fn trail(
        &self,
        after: &mut u64,
        until: &mut Option<u64>,
    ) -> Result<Option<Vec<TrailRow>>, BackupError> {
        if self.stores.level() < Request::BIN_LEVEL || until.is_some_and(|until| *after >= until) {
            return Ok(None);
        }
        match self.export(Export::Trail { mailbox: self.mailbox, after: *after }).await? {
            Ok(Exported::Trail { rows, last }) => {
                until.get_or_insert(last);
                *after = rows.last().map_or(*after, |row| row.number);
                Ok((!rows.is_empty()).then_some(rows))
            }
            Ok(_) => Err(unavailable("an answer of another kind")),
            Err(Gone) => Ok(None),
        }
    }

    /// Returns the envelopes of the given messages, omitting those that were deleted or cannot be
    /// read.
    pub(crate) async fn envelopes(
        &self,
        folder: FolderId,
        uids: UidSet,
    ) -> HashMap<Uid, MailEnvelope> {
        let (mailbox, parts) = (self.mailbox, posthouse_store::Parts { structure: true });
        let request = Request::Items { mailbox, folder, uids, parts, changed_since: 0 };
        let Ok(Ok(Response::Items { items, .. })) = self.ask(request).await else {
            return HashMap::new();
        };
        // A serialised structure starts with its envelope.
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
            (body, self.ask(Request::Body { mailbox: self.mailbox, body }).await)
        };
        let mut answers = stream::iter(hashes.clone()).map(read).buffered(READS);
        let (mut found, mut damaged) = (BTreeMap::new(), None);
        while let Some((body, answer)) = answers.next().await {
            match answer {
                Ok(Ok(Response::Body(bytes))) => drop(found.insert(body, Message(bytes))),
                Ok(Ok(_)) => return Err(unavailable("an answer of another kind")),
                Ok(Err(Gone)) => {}
                Err(error @ BackupError::Storage(_)) => damaged = Some(error),
                Err(error) => return Err(error),
            }
        }
        Ok((found, damaged))
    }
}
