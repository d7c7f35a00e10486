//! The Raft state machine of a store. It applies commands to the database and returns their
//! responses.

mod archive;
mod delivery_dedup;
mod documents;
mod drafts;
mod emails;
mod folders;
pub(crate) mod fuzz;
mod items;
mod mailboxes;
mod moves;
mod object_versions;
mod objects;
mod quarantine;
mod quota;
mod recoverable_items;
mod renewal;
mod replay;
mod response_cache;
mod single_instance;
mod spool;
mod submissions;
mod sweep;
mod tombstones;
mod transfer;

pub(crate) use emails::has_expired_uploads;
#[cfg(test)]
pub(crate) use emails::{MAX_EVENTS, MAX_FOLDER_EVENTS};
pub(crate) use moves::export::export;
#[cfg(test)]
pub(crate) use object_versions::MAX_VERSIONS;
pub(crate) use object_versions::has_expired_versions;
pub(crate) use submissions::{held_body, submissions};
#[cfg(test)]
pub(crate) use sweep::BATCH_SIZE;
pub(crate) use sweep::is_swept;
#[cfg(test)]
pub(crate) use transfer::BATCH_SIZE as TRANSFER_BATCH_SIZE;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use posthouse_cluster::{
    AppliedPosition, Command as LogEntry, CompletenessCheck, GroupId, MachineError, SchemaVersion,
    SnapshotJob, StateMachine, Timestamp, failpoint, sqlite::Database,
};
use rusqlite::Connection;
use tokio::sync::broadcast;

use crate::{
    BodyHash, Event, FAIL_POINTS, FolderId, MailboxId, Refusal, Request, Response,
    bodylog::BodyLog,
    command::{Command, NewBody, command_kind, encode_response},
    error::{OperationError, OperationResult, into_response},
    folder_names,
    missing_bodies::MissingBodies,
    rows::{FolderRow, MailboxRow, cached, moves::missing_mailbox_refusal, signed},
    schema::{DATABASE_FILE, MIGRATIONS},
};

/// The number of prepared statements that are cached.
const STATEMENT_CACHE_SIZE: usize = 256;

pub(crate) struct StoreMachine {
    database: Database,
    bodies: BodyLog,
    missing_bodies: Arc<MissingBodies>,
    events: broadcast::Sender<Event>,
    store: GroupId,
}

/// The context in which one command is applied. Every operation validates before it writes, so that
/// a refusal has no side effects.
pub(super) struct ApplyContext<'a> {
    db: &'a Connection,
    at: Timestamp,
    /// The arrival time of delivered messages.
    received: Timestamp,
    events: &'a mut Vec<Event>,
    /// The command is a step of a mailbox move. Emails are only being relocated, so no change
    /// events are logged for them.
    is_copying: bool,
    /// The audit context, if the command is an audited move or deletion.
    audit: Option<recoverable_items::AuditContext>,
}

impl StoreMachine {
    /// Opens or creates the database in `folder`.
    pub(crate) fn open(
        folder: &Path,
        bodies: BodyLog,
        events: broadcast::Sender<Event>,
        store: GroupId,
    ) -> Result<Self, MachineError> {
        let database = Database::open(&folder.join(DATABASE_FILE), MIGRATIONS)?;
        let mut machine = Self { database, bodies, missing_bodies: Arc::default(), events, store };
        machine.initialise()?;
        machine.database.connection().set_prepared_statement_cache_capacity(STATEMENT_CACHE_SIZE);
        Ok(machine)
    }

    /// Prepares the database for its first command. This also runs after a snapshot is installed,
    /// because the snapshot may come from an older release.
    fn initialise(&mut self) -> Result<(), MachineError> {
        let db = self.database.connection();
        moves::init_folder_ids(db, self.store)?;
        spool::init_spool_ids(db, self.store)?;
        Ok(response_cache::recount(db)?)
    }

    /// Returns the tracker to which the state machine reports bodies that are missing from this
    /// disk.
    pub(crate) fn missing_bodies(&self) -> Arc<MissingBodies> {
        self.missing_bodies.clone()
    }

    /// Returns the path of the database file.
    pub(crate) fn path(&self) -> PathBuf {
        self.database.path().to_owned()
    }
}

impl StateMachine for StoreMachine {
    fn applied(&mut self) -> Result<Option<AppliedPosition>, MachineError> {
        self.database.applied()
    }

    fn apply(
        &mut self,
        batch: &[LogEntry],
        applied: &AppliedPosition,
    ) -> Result<Vec<Bytes>, MachineError> {
        let (mut events, mut staged_bodies) = (Vec::new(), Vec::new());
        let transaction = self.database.connection().transaction()?;
        let responses = batch
            .iter()
            .map(|entry| {
                apply_command(&transaction, &mut events, &mut staged_bodies, &entry.data)
                    .map(Bytes::from)
            })
            .collect::<Result<Vec<_>, _>>()?;
        Database::set_applied(&transaction, applied)?;
        failpoint::hit(FAIL_POINTS[3]);
        transaction.commit()?;
        failpoint::hit(FAIL_POINTS[4]);
        for (hash, size) in staged_bodies {
            if !self.bodies.contains(&hash) {
                self.missing_bodies.add(hash, size);
            }
        }
        events.dedup();
        for event in events {
            // Sending fails only if there are no subscribers.
            let _ = self.events.send(event);
        }
        Ok(responses)
    }

    fn command_kind(&self, command: &[u8]) -> String {
        command_kind(command)
    }

    fn completeness_check(&self) -> CompletenessCheck {
        let missing_bodies = self.missing_bodies();
        Box::new(move || missing_bodies.is_complete())
    }

    fn schema(&self) -> SchemaVersion {
        self.database.schema()
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.database.checkpoint()
    }

    /// Takes a snapshot of the database only. The receiver fetches the referenced bodies from the
    /// other replicas (`crate::missing_bodies`).
    fn snapshot(&mut self, into: &Path) -> Result<SnapshotJob, MachineError> {
        self.database.snapshot(&into.join(DATABASE_FILE))
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        self.database.install(&from.join(DATABASE_FILE))?;
        self.initialise()?;
        self.missing_bodies.request_scan();
        let _ = self.events.send(Event::Missed);
        Ok(())
    }
}

/// Applies one command and returns its encoded response.
fn apply_command(
    db: &Connection,
    events: &mut Vec<Event>,
    staged_bodies: &mut Vec<(BodyHash, u32)>,
    data: &[u8],
) -> Result<Vec<u8>, MachineError> {
    let encode = |response: &Response| {
        encode_response(response).map_err(|error| MachineError::Corrupt(error.to_string()))
    };
    let command = match Command::decode(data) {
        Ok(command) => command,
        Err(error) => {
            tracing::error!(target: "error", %error, "cannot decode a command in the Raft log");
            return encode(&Response::Refused(Refusal::Limit(error.to_string())));
        }
    };
    let id = command.call.id;
    if let Some(cached_response) = response_cache::lookup(db, id)? {
        return Ok(cached_response);
    }
    let staged = command.bodies.iter().filter(|body| body.inline.is_none());
    staged_bodies.extend(staged.map(|body| (body.hash, body.size)));
    let is_copying = matches!(command.call.request, Request::Moving(_));
    let at = command.call.at;
    let mut step = ApplyContext { db, at, received: at, events, is_copying, audit: None };
    let owner = response_cache::owner(&command.call.request);
    let response = into_response(step.dispatch(command.call.request, command.bodies))?;
    failpoint::after_command(db, || command_kind(data))?;
    let encoded = encode(&response)?;
    if !matches!(&response, Response::Refused(refusal) if refusal.is_transient()) {
        response_cache::insert(db, id, owner, &encoded)?;
    }
    Ok(encoded)
}

impl ApplyContext<'_> {
    fn dispatch(&mut self, request: Request, bodies: Vec<NewBody>) -> OperationResult {
        use Request::*;
        match request {
            BeginMailbox { mailbox, quota } => self.begin_mailbox(mailbox, quota),
            DiscardMailbox { mailbox } => self.discard_mailbox(mailbox),
            ChangeFolder { mailbox, change } => self.change_folder(mailbox, change),
            Sweep => self.sweep(),
            RenewSyncState(scope) => self.renew_sync_state(scope),
            TransferMailbox { mailbox, to, under } => self.transfer_mailbox(mailbox, to, &under),
            Subscribe { mailbox, name, subscribed } => self.subscribe(mailbox, &name, subscribed),
            Append { mailbox, folder, messages } => {
                self.append(mailbox, &folder, messages, &bodies)
            }
            ReplaceDraft { mailbox, folder, uid, draft } => {
                self.replace_draft(mailbox, folder, uid, draft, &bodies)
            }
            SetFlags { mailbox, folder, uids, change, flags, unchanged_since } => {
                self.set_flags(mailbox, folder, &uids, change, &flags, unchanged_since)
            }
            CopyWithin { mailbox, folder, uids, to } => {
                self.copy(mailbox, folder, &uids, &to, Self::check_copy_quota)
            }
            Move { mailbox, folder, uids, to } => self.move_items(mailbox, folder, &uids, &to),
            Expunge { mailbox, folder, uids } => self
                .remove(mailbox, folder, |step, folder| step.select_deleted(folder, uids.as_ref())),
            Remove { mailbox, folder, uids } => {
                self.remove(mailbox, folder, |step, folder| step.select(folder, &uids))
            }
            DeliverOnce { delivery, envelope, local, relay, message: _ } => {
                self.deliver(Some(delivery), envelope, spool::to_inboxes(&local), relay, &bodies)
            }
            DeliverTo { delivery, envelope, local, relay, message: _ } => {
                self.deliver(Some(delivery), envelope, spool::to_folders(local)?, relay, &bodies)
            }
            DeliverRepeatable { delivery, envelope, local, relay, message: _ } => self
                .deliver_repeatable(delivery, envelope, spool::to_folders(local)?, relay, &bodies),
            SpoolUpdate { id, outcomes, due, dsn } => {
                self.spool_update(id, outcomes, due, dsn.map(|dsn| *dsn), &bodies)
            }
            ChangeDocuments { mailbox, change } => self.change_documents(mailbox, change),
            ChangeSubmission(change) => self.change_submission(change, &bodies),
            SpoolRetry { id } => self.spool_retry(id),
            SpoolRemove { id } => self.spool_remove(id),
            ChangeObjects { mailbox, change } => self.change_objects(mailbox, change, &bodies),
            ChangeEmails { mailbox, change } => self.change_emails(mailbox, change, &bodies),
            Audited { by, retention, request } => {
                self.run_audited((*by, retention), *request, bodies)
            }
            AfterCopies { folders, request } => self.run_after_copies(&folders, *request, bodies),
            Backdated { received, request } => {
                self.received = received.min(self.at);
                self.dispatch(*request, bodies)
            }
            Preserving { request } => self.dispatch(*request, bodies),
            ChangeRecoverable { mailbox, change } => {
                self.change_recoverable(mailbox, change, &bodies)
            }
            ChangeQuarantine(change) => self.change_quarantine(change, &bodies),
            SpoolBatches { delivery, envelope, relay, message: _ } => {
                self.spool_batches(delivery, &envelope, &relay, &bodies)
            }
            Moving(step) => self.move_step(step, &bodies),
            Archived { request, captures } => self.run_archived(*request, captures, bodies),
            ChangeArchive(change) => self.change_archive(change, &bodies),
            CreateMailbox { .. }
            | RemoveMailbox { .. }
            | CreateFolder { .. }
            | RenameFolder { .. }
            | RemoveFolder { .. }
            | DiscardFolder { .. }
            | Copy { .. }
            | Deliver { .. } => self.replay(request, &bodies),
            Folders { .. }
            | Folder { .. }
            | Uids { .. }
            | Items { .. }
            | Changes { .. }
            | Body { .. }
            | Header { .. }
            | Bodies { .. }
            | Search { .. }
            | Keywords { .. }
            | SearchAttachments { .. }
            | EditedDrafts { .. }
            | Documents(_)
            | Request::Quota { .. }
            | Spool { .. }
            | SpoolBody { .. }
            | Submissions(_)
            | Archive(_)
            | Request::Export(_)
            | Recoverable { .. }
            | Quarantine(_)
            | FetchFlags { .. }
            | Sort { .. }
            | Thread { .. }
            | Request::Emails { .. }
            | Request::WithoutPrivate { .. }
            | ObjectFolders { .. }
            | Objects { .. }
            | ObjectChanges { .. } => {
                Err(Refusal::Limit("a reading request in the log".into()).into())
            }
        }
    }

    /// Loads a mailbox for writing. Frozen mailboxes and, outside moves, archive volumes are
    /// refused.
    fn mailbox(&self, id: MailboxId) -> Result<MailboxRow, OperationError> {
        match MailboxRow::load(self.db, id)? {
            Some(_) if id.is_archive() && !self.is_copying => {
                Err(Refusal::NoSuchMailbox(id).into())
            }
            Some(mailbox) if mailbox.frozen => Err(Refusal::Moving(id).into()),
            Some(mailbox) => Ok(mailbox),
            None => Err(missing_mailbox_refusal(self.db, id)?.into()),
        }
    }

    /// Loads a mail folder.
    fn folder(&self, mailbox: &MailboxRow, id: FolderId) -> Result<FolderRow, OperationError> {
        let found = self.any_folder(mailbox, id)?;
        Ok(Some(found).filter(|row| row.folder.purpose.is_mail()).ok_or(Refusal::NoSuchFolder)?)
    }

    fn any_folder(&self, mailbox: &MailboxRow, id: FolderId) -> Result<FolderRow, OperationError> {
        Ok(FolderRow::by_id(self.db, mailbox, id)?.ok_or(Refusal::NoSuchFolder)?)
    }

    fn folder_named(&self, mailbox: &MailboxRow, name: &str) -> Result<FolderRow, OperationError> {
        let name = folder_names::normalise(name).ok_or(Refusal::NoSuchFolder)?;
        Ok(FolderRow::by_name(self.db, mailbox, &name)?.ok_or(Refusal::NoSuchFolder)?)
    }

    fn notify_folder_changed(&mut self, mailbox: &MailboxRow, folder: &FolderRow) {
        self.events.push(Event::Folder {
            mailbox: mailbox.id,
            folder: folder.folder.id,
            modseq: folder.folder.highest_modseq,
        });
    }

    /// Increments a monotonic counter and returns its new value.
    fn next_counter(&self, counter: &str) -> Result<u64, OperationError> {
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
fn single_body(bodies: &[NewBody]) -> Result<&NewBody, OperationError> {
    bodies.first().ok_or_else(|| Refusal::Limit("a message is missing".into()).into())
}

/// Returns the folder's row id for use in SQL.
fn row(folder: &FolderRow) -> i64 {
    signed(folder.folder.id.0)
}
