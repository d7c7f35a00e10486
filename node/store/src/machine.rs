//! The Raft state machine of a store. It applies commands to the database and returns their
//! responses.

mod answers;
mod archive;
mod bin;
mod bodies;
mod deliveries;
mod emails;
mod folders;
pub(crate) mod fuzz;
mod heir;
mod items;
mod mailboxes;
mod moving;
pub(crate) mod names;
mod objects;
mod spool;
mod submissions;
mod sweep;

pub(crate) use emails::has_old_uploads;
#[cfg(test)]
pub(crate) use emails::{MAX_EVENTS, TOLD};
#[cfg(test)]
pub(crate) use heir::PORTION as HANDED_OVER;
pub(crate) use moving::{absent, export::export};
pub(crate) use submissions::submissions;
#[cfg(test)]
pub(crate) use sweep::PORTION;
pub(crate) use sweep::is_swept;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use posthouse_cluster::{
    Applied, Command as Entry, CopyWork, GroupId, MachineError, Schema, StateMachine, Timestamp,
    failpoint, sqlite::Database,
};
use rusqlite::Connection;
use tokio::sync::broadcast;

use names::Bounds;

use crate::{
    BodyHash, Event, FAIL_POINTS, FolderId, MailboxId, Refusal, Request, Response,
    absent::Absent,
    bodylog::BodyLog,
    command::{Command, NewBody, encode_answer},
    outcome::{Outcome, Stop, settle},
    rows::{FolderRow, MailboxRow, cached, signed},
    schema::MIGRATIONS,
};

/// The number of prepared statements that are cached.
const STATEMENTS: usize = 256;
/// The name of the database file in the store's directory and in snapshots.
pub(crate) const DATABASE: &str = "store.db";

pub(crate) struct StoreMachine {
    database: Database,
    bodies: BodyLog,
    absent: Arc<Absent>,
    events: broadcast::Sender<Event>,
    store: GroupId,
}

/// The context in which one command is applied. Every operation validates before it writes, so that
/// a refusal has no side effects.
pub(super) struct Step<'a> {
    db: &'a Connection,
    at: Timestamp,
    events: &'a mut Vec<Event>,
    /// The command is a step of a mailbox move. Emails are only being relocated, so no change
    /// events are logged for them.
    is_copying: bool,
    /// The audit context, if the command is an audited move or deletion.
    acting: Option<bin::Acting>,
}

impl StoreMachine {
    /// Opens or creates the database in `folder`.
    pub(crate) fn open(
        folder: &Path,
        bodies: BodyLog,
        events: broadcast::Sender<Event>,
        store: GroupId,
    ) -> Result<Self, MachineError> {
        let database = Database::open(&folder.join(DATABASE), MIGRATIONS)?;
        let mut machine = Self { database, bodies, absent: Arc::default(), events, store };
        machine.begin()?;
        machine.database.connection().set_prepared_statement_cache_capacity(STATEMENTS);
        Ok(machine)
    }

    /// Prepares the database for its first command. This also runs after a snapshot is installed,
    /// because the snapshot may come from an older release.
    fn begin(&mut self) -> Result<(), MachineError> {
        let db = self.database.connection();
        moving::number_folders(db, self.store)?;
        spool::number(db, self.store)?;
        Ok(answers::recount(db)?)
    }

    /// Returns the tracker to which the state machine reports bodies that are missing from this
    /// disk.
    pub(crate) fn absent(&self) -> Arc<Absent> {
        self.absent.clone()
    }

    /// Returns the path of the database file.
    pub(crate) fn path(&self) -> PathBuf {
        self.database.path().to_owned()
    }
}

impl StateMachine for StoreMachine {
    fn applied(&mut self) -> Result<Option<Applied>, MachineError> {
        self.database.applied()
    }

    fn apply(&mut self, batch: &[Entry], applied: &Applied) -> Result<Vec<Bytes>, MachineError> {
        let (mut events, mut named) = (Vec::new(), Vec::new());
        let transaction = self.database.connection().transaction()?;
        let answers = batch
            .iter()
            .map(|entry| {
                answer(&transaction, &mut events, &mut named, &entry.data).map(Bytes::from)
            })
            .collect::<Result<Vec<_>, _>>()?;
        Database::set_applied(&transaction, applied)?;
        failpoint::hit(FAIL_POINTS[3]);
        transaction.commit()?;
        failpoint::hit(FAIL_POINTS[4]);
        for (hash, size) in named {
            if !self.bodies.has(&hash) {
                self.absent.add(hash, size);
            }
        }
        events.dedup();
        for event in events {
            // Sending fails only if there are no subscribers.
            let _ = self.events.send(event);
        }
        Ok(answers)
    }

    fn schema(&self) -> Schema {
        self.database.schema()
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.database.checkpoint()
    }

    /// Takes a snapshot of the database only. The receiver fetches the referenced bodies from the
    /// other replicas (`crate::missing_bodies`).
    fn snapshot(&mut self, into: &Path) -> Result<CopyWork, MachineError> {
        self.database.snapshot(&into.join(DATABASE))
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.database.install(&from.join(DATABASE))?;
        self.begin()?;
        self.absent.look_again();
        let _ = self.events.send(Event::Missed);
        Ok(())
    }
}

/// Applies one command and returns its encoded response.
fn answer(
    db: &Connection,
    events: &mut Vec<Event>,
    named: &mut Vec<(BodyHash, u32)>,
    data: &[u8],
) -> Result<Vec<u8>, MachineError> {
    let encode = |response: &Response| {
        encode_answer(response).map_err(|error| MachineError::Corrupt(error.to_string()))
    };
    let command = match Command::decode(data) {
        Ok(command) => command,
        Err(error) => {
            tracing::error!(target: "error", %error, "a command in the log cannot be read");
            return encode(&Response::Refused(Refusal::Limit(error.to_string())));
        }
    };
    let id = command.call.id;
    if let Some(first) = answers::remembered(db, id)? {
        return Ok(first);
    }
    let staged = command.bodies.iter().filter(|body| body.inline.is_none());
    named.extend(staged.map(|body| (body.hash, body.size)));
    let is_copying = matches!(command.call.request, Request::Moving(_));
    let mut step = Step { db, at: command.call.at, events, is_copying, acting: None };
    let owner = answers::owner(&command.call.request);
    let response = settle(step.run(command.call.request, command.bodies))?;
    let encoded = encode(&response)?;
    if !matches!(&response, Response::Refused(refusal) if refusal.is_passing()) {
        answers::remember(db, id, owner, &encoded)?;
    }
    Ok(encoded)
}

impl Step<'_> {
    fn run(&mut self, request: Request, bodies: Vec<NewBody>) -> Outcome {
        use Request::*;
        match request {
            CreateMailbox { mailbox, quota } => self.create_mailbox(mailbox, quota, 1),
            BeginMailbox { mailbox, quota } => self.begin_mailbox(mailbox, quota),
            RemoveMailbox { mailbox } => self.remove_mailbox(mailbox),
            DiscardMailbox { mailbox } => self.discard_mailbox(mailbox),
            CreateFolder { mailbox, name, purpose } => {
                self.create_folder(mailbox, &name, purpose, Bounds::OLD)
            }
            RenameFolder { mailbox, from, to } => {
                self.rename_folder(mailbox, &from, &to, Bounds::OLD)
            }
            ChangeFolder { mailbox, change } => self.change_folder(mailbox, change),
            RemoveFolder { mailbox, name } => {
                self.remove_folder(mailbox, &name, Self::erase_folder)
            }
            DiscardFolder { mailbox, name } => self.remove_folder(mailbox, &name, Self::throw_away),
            Sweep => self.sweep(),
            HandOver { mailbox, to, under } => self.hand_over(mailbox, to, &under),
            Subscribe { mailbox, name, subscribed } => self.subscribe(mailbox, &name, subscribed),
            Append { mailbox, folder, messages } => {
                self.append(mailbox, &folder, messages, &bodies)
            }
            SetFlags { mailbox, folder, uids, change, flags, unchanged_since } => {
                self.set_flags(mailbox, folder, &uids, change, &flags, unchanged_since)
            }
            Copy { mailbox, folder, uids, to } => {
                self.copy(mailbox, folder, &uids, &to, Self::check_size)
            }
            CopyWithin { mailbox, folder, uids, to } => {
                self.copy(mailbox, folder, &uids, &to, Self::check_copies)
            }
            Move { mailbox, folder, uids, to } => self.move_items(mailbox, folder, &uids, &to),
            Expunge { mailbox, folder, uids } => self
                .remove(mailbox, folder, |step, folder| step.select_deleted(folder, uids.as_ref())),
            Remove { mailbox, folder, uids } => {
                self.remove(mailbox, folder, |step, folder| step.select(folder, &uids))
            }
            Deliver { envelope, local, relay, message: _ } => {
                self.deliver(None, envelope, spool::to_inboxes(&local), relay, &bodies)
            }
            DeliverOnce { delivery, envelope, local, relay, message: _ } => {
                self.deliver(Some(delivery), envelope, spool::to_inboxes(&local), relay, &bodies)
            }
            DeliverTo { delivery, envelope, local, relay, message: _ } => {
                self.deliver(Some(delivery), envelope, spool::placed(local)?, relay, &bodies)
            }
            SpoolUpdate { id, outcomes, due, report } => {
                self.spool_update(id, outcomes, due, report.map(|report| *report), &bodies)
            }
            ChangeSubmission(change) => self.change_submission(change, &bodies),
            SpoolRetry { id } => self.spool_retry(id),
            SpoolRemove { id } => self.spool_remove(id),
            ChangeObjects { mailbox, change } => self.change_objects(mailbox, change, &bodies),
            ChangeEmails { mailbox, change } => self.change_emails(mailbox, change, &bodies),
            Act { by, keep, request } => self.act((*by, keep), *request, bodies),
            ChangeBin { mailbox, change } => self.change_bin(mailbox, change),
            Moving(step) => self.move_step(step, &bodies),
            Archived { request, filings } => self.run_archived(*request, filings, bodies),
            ChangeArchive(change) => self.change_archive(change, &bodies),
            Folders { .. }
            | Folder { .. }
            | Uids { .. }
            | Items { .. }
            | Changes { .. }
            | Body { .. }
            | Search { .. }
            | Keywords { .. }
            | Request::Quota { .. }
            | Spool { .. }
            | SpoolBody { .. }
            | Submissions(_)
            | Archive(_)
            | Request::Export(_)
            | Bin { .. }
            | Marks { .. }
            | Sort { .. }
            | Thread { .. }
            | Request::Emails { .. }
            | ObjectFolders { .. }
            | Objects { .. }
            | ObjectChanges { .. } => {
                Err(Refusal::Limit("a reading request in the log".into()).into())
            }
        }
    }

    /// Loads a mailbox for writing. Frozen mailboxes and, outside moves, archive volumes are
    /// refused.
    fn mailbox(&self, id: MailboxId) -> Result<MailboxRow, Stop> {
        match MailboxRow::load(self.db, id)? {
            Some(_) if id.is_archive() && !self.is_copying => {
                Err(Refusal::NoSuchMailbox(id).into())
            }
            Some(mailbox) if mailbox.frozen => Err(Refusal::Moving(id).into()),
            Some(mailbox) => Ok(mailbox),
            None => Err(moving::absent(self.db, id)?.into()),
        }
    }

    /// Loads a mail folder.
    fn folder(&self, mailbox: &MailboxRow, id: FolderId) -> Result<FolderRow, Stop> {
        let found = self.any_folder(mailbox, id)?;
        Ok(Some(found).filter(|row| row.folder.purpose.is_mail()).ok_or(Refusal::NoSuchFolder)?)
    }

    fn any_folder(&self, mailbox: &MailboxRow, id: FolderId) -> Result<FolderRow, Stop> {
        Ok(FolderRow::by_id(self.db, mailbox, id)?.ok_or(Refusal::NoSuchFolder)?)
    }

    fn folder_named(&self, mailbox: &MailboxRow, name: &str) -> Result<FolderRow, Stop> {
        let name = names::normal(name).ok_or(Refusal::NoSuchFolder)?;
        Ok(FolderRow::by_name(self.db, mailbox, &name)?.ok_or(Refusal::NoSuchFolder)?)
    }

    fn changed(&mut self, mailbox: &MailboxRow, folder: &FolderRow) {
        self.events.push(Event::Folder {
            mailbox: mailbox.id,
            folder: folder.folder.id,
            modseq: folder.folder.highest_modseq,
        });
    }

    /// Increments a monotonic counter and returns its new value.
    fn next(&self, counter: &str) -> Result<u64, Stop> {
        let value: i64 = cached(
            self.db,
            "INSERT INTO counters (name, value) VALUES (?, 1)
             ON CONFLICT (name) DO UPDATE SET value = value + 1 RETURNING value",
        )?
        .query_row([counter], |row| row.get(0))?;
        Ok(crate::rows::unsigned(value))
    }
}

/// Returns the body of a command that carries exactly one message.
fn only(bodies: &[NewBody]) -> Result<&NewBody, Stop> {
    bodies.first().ok_or_else(|| Refusal::Limit("a message is missing".into()).into())
}

/// Returns the folder's row id for use in SQL.
fn row(folder: &FolderRow) -> i64 {
    signed(folder.folder.id.0)
}
