//! One mailbox as its store shows it, while it is used.

use std::{
    collections::{BTreeMap, HashSet},
    mem,
    time::Duration,
};

use futures_util::stream::{self, StreamExt, TryStreamExt};
use posthouse_cluster::GroupId;
use posthouse_store::{
    BodyHash, Export, Exported, Folder, FolderId, FolderState, MailboxId, MailboxState, Message,
    MoveStep, MovedEmail, MovedItem, ObjectRow, Position, Property, Refusal, Request, Response,
    StoreError, Uid,
};

use super::BackupError;
use crate::Parts;

/// Bodies that are read at the same time.
const READS: usize = 8;
/// How often is looked whether a mailbox has rested since it was read: each look reads only what has changed.
const LOOKS: usize = 1000;
/// A mailbox that is being moved, or whose store has no leader, is asked for again after this pause, so many times.
const PAUSE: Duration = Duration::from_millis(500);
const PATIENCE: usize = 120;

/// What is in a mailbox at one moment, without bodies.
pub(super) struct Index {
    pub(super) state: MailboxState,
    pub(super) folders: Vec<(FolderState, Vec<MovedItem>)>,
    /// What the folders have besides mail.
    pub(super) objects: Vec<(FolderId, Objects)>,
}

/// What a calendar or an address book has besides its items.
#[derive(Default)]
pub(super) struct Objects {
    pub(super) rows: Vec<ObjectRow>,
    pub(super) properties: Vec<Property>,
}

/// What is known of a folder.
#[derive(Default)]
struct Known {
    /// Its highest modseq when it was read last.
    seen: Option<u64>,
    until: Position,
    items: BTreeMap<Uid, MovedItem>,
    objects: Objects,
}

/// Asks for one mailbox, in whichever store it is.
pub(super) struct Source<'a> {
    parts: &'a Parts,
    mailbox: MailboxId,
}

/// The mailbox or the folder is not there.
struct Gone;

type Asked<T> = Result<Result<T, Gone>, BackupError>;

fn unavailable(error: impl std::fmt::Display) -> BackupError {
    BackupError::Unavailable(format!("a mailbox cannot be read: {error}"))
}

impl<'a> Source<'a> {
    pub(super) fn new(parts: &'a Parts, mailbox: MailboxId) -> Self {
        Self { parts, mailbox }
    }

    async fn ask(&self, request: Request) -> Asked<Response> {
        let mut elsewhere: Option<GroupId> = None;
        let mut reason = String::new();
        for _ in 0..PATIENCE {
            let stores = &self.parts.stores;
            let store = elsewhere.take().unwrap_or_else(|| stores.store_of(self.mailbox));
            let answer = match stores.request_in(store, request.clone()).await {
                Ok(answer) => answer,
                Err(error @ (StoreError::Unavailable(_) | StoreError::OutOfReach(_))) => {
                    reason = error.to_string();
                    self.parts.env.clock.sleep(PAUSE).await;
                    continue;
                }
                Err(error) => return Err(unavailable(error)),
            };
            match answer {
                Response::Refused(Refusal::Moved { to, .. }) if to != store => elsewhere = Some(to),
                Response::Refused(refusal) if refusal.is_passing() => {
                    reason = refusal.to_string();
                    self.parts.env.clock.sleep(PAUSE).await;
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

    /// What is in the mailbox, as it was at one moment; `None` if there is none. Reads until nothing has changed since the last look.
    pub(super) async fn index(&self) -> Result<Option<Index>, BackupError> {
        let mailbox = self.mailbox;
        let mut known: BTreeMap<FolderId, Known> = BTreeMap::new();
        for _ in 0..LOOKS {
            let found = self.export(Export::Mailbox { mailbox }).await?;
            let Ok(Exported::Mailbox { state, folders }) = found else { return Ok(None) };
            let mut rested = true;
            for folder in &folders {
                let folder = &folder.folder;
                let known = known.entry(folder.id).or_default();
                if known.seen != Some(folder.highest_modseq) {
                    rested = false;
                    if self.follow(folder.id, known).await?.is_ok()
                        && (folder.purpose.is_mail()
                            || self.read_objects(folder.id, known).await?.is_ok())
                    {
                        known.seen = Some(folder.highest_modseq);
                    }
                }
            }
            if rested {
                let mut objects = Vec::new();
                for folder in folders.iter().filter(|one| !one.folder.purpose.is_mail()) {
                    let id = folder.folder.id;
                    let known = known.get_mut(&id).map(|known| mem::take(&mut known.objects));
                    objects.push((id, known.unwrap_or_default()));
                }
                let with_items = |folder: FolderState| {
                    let items = known.remove(&folder.folder.id).unwrap_or_default().items;
                    (folder, items.into_values().collect())
                };
                let folders = folders.into_iter().map(with_items).collect();
                return Ok(Some(Index { state, folders, objects }));
            }
        }
        Err(unavailable("it changes all the time"))
    }

    /// Brings what is known of a folder up to date.
    async fn follow(&self, folder: FolderId, known: &mut Known) -> Asked<()> {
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
        Ok(Ok(()))
    }

    /// What a folder has besides its items. Removed objects are of use only to programs that will begin anew.
    async fn read_objects(&self, folder: FolderId, known: &mut Known) -> Asked<()> {
        let (mailbox, mut after) = (self.mailbox, (0, 0));
        known.objects.rows.clear();
        loop {
            let rows = match self.export(Export::Objects { mailbox, folder, after }).await? {
                Ok(Exported::Objects(rows)) => rows,
                Ok(_) => return Err(unavailable("an answer of another kind")),
                Err(gone) => return Ok(Err(gone)),
            };
            let Some(last) = rows.last() else { break };
            after = (last.modseq, last.id.0);
            let is_full = rows.len() >= MoveStep::PORTION;
            known.objects.rows.extend(rows.into_iter().filter(|row| row.uid > 0));
            if !is_full {
                break;
            }
        }
        match self.export(Export::Properties { mailbox, folder }).await? {
            Ok(Exported::Properties(properties)) => known.objects.properties = properties,
            Ok(_) => return Err(unavailable("an answer of another kind")),
            Err(gone) => return Ok(Err(gone)),
        }
        Ok(Ok(()))
    }

    /// The next emails that a folder had in this state and still has. They are too large to be part of the [`Index`].
    pub(super) async fn emails(
        &self,
        folder: &Folder,
        after: &mut Position,
    ) -> Result<Option<Vec<MovedEmail>>, BackupError> {
        if folder.exists == 0 || self.parts.stores.level() < Request::EMAILS_LEVEL {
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

    /// Bodies; those of messages that somebody has removed meanwhile are left out.
    pub(super) async fn bodies(
        &self,
        hashes: &HashSet<BodyHash>,
    ) -> Result<BTreeMap<BodyHash, Message>, BackupError> {
        let read = |body: BodyHash| async move {
            match self.ask(Request::Body { mailbox: self.mailbox, body }).await? {
                Ok(Response::Body(bytes)) => Ok(Some((body, Message(bytes)))),
                Ok(_) => Err(unavailable("an answer of another kind")),
                Err(Gone) => Ok(None),
            }
        };
        let found = stream::iter(hashes.iter().copied()).map(read).buffered(READS);
        found.try_filter_map(|one| async { Ok(one) }).try_collect().await
    }
}
