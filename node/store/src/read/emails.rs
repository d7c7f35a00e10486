//! Reads emails. Each request runs on one snapshot of the database.

mod changes;
pub(crate) mod export;
mod filter;
mod private;
mod query_cache;
mod query_changes;
pub(crate) mod summary;
mod unassigned;

pub(crate) use filter::{TextMatches, narrow_folders, text_conditions};
pub(crate) use query_cache::QueryCache;
pub(crate) use unassigned::{UnassignedItems, next_unassigned};

use std::collections::BTreeSet;

use rusqlite::{Connection, OptionalExtension};

use crate::{
    Email, EmailCounters, EmailCounts, EmailFolder, EmailId, EmailRequest, EmailResponse,
    EmailThread, EmailWithImportance, Folder, FolderId, FolderScope, MailboxId, ModSeq, Refusal,
    ThreadId, TrackedFolder, WithState,
    error::OperationError,
    rows::{
        MailboxRow, body_hash, cached,
        email::{EmailRow, TrackedFolderRow},
    },
    stored_structure,
};

/// A mailbox as one user sees it.
pub(crate) struct MailboxView<'a> {
    db: &'a Connection,
    mailbox: MailboxRow,
    folder_scope: &'a FolderScope,
    /// The counters, or `None` if emails have never been requested.
    counters: Option<EmailCounters>,
    /// All mail folders.
    folders: Vec<Folder>,
    tracked: Vec<TrackedFolderRow>,
    /// The folders that the user may see.
    pub(crate) visible: BTreeSet<FolderId>,
    /// The private emails in those folders, if the user may not see them.
    hidden: Option<BTreeSet<EmailId>>,
    /// The modseqs at which events have hidden some of them. The change log does not record that.
    hidden_at: BTreeSet<ModSeq>,
}

impl<'a> MailboxView<'a> {
    pub(crate) fn load(
        db: &'a Connection,
        id: MailboxId,
        folder_scope: &'a FolderScope,
    ) -> Result<Self, OperationError> {
        let mailbox = super::mailbox(db, id)?;
        let folders = super::mail_folders(db, &mailbox)?;
        let mut visible: BTreeSet<_> = folders.iter().map(|folder| folder.id).collect();
        if let FolderScope::Only(only) = folder_scope {
            visible = only.iter().copied().filter(|id| visible.contains(id)).collect();
        }
        let (counters, tracked) =
            (EmailCounters::load(db, mailbox.row)?, TrackedFolderRow::all(db, mailbox.row)?);
        let (hidden, hidden_at) = (None, BTreeSet::new());
        Ok(Self {
            db,
            mailbox,
            folder_scope,
            counters,
            folders,
            tracked,
            visible,
            hidden,
            hidden_at,
        })
    }

    /// Returns whether the mailbox has an email state to report.
    pub(crate) fn is_initialised(&self) -> bool {
        self.counters.is_some()
    }

    /// Returns whether all folder changes are recorded and all items have email ids.
    pub(crate) fn is_current(&self) -> bool {
        self.folders_are_tracked()
            && self.folders.iter().all(|folder| self.unassigned_count(folder) == 0)
    }

    fn folders_are_tracked(&self) -> bool {
        self.is_initialised() && TrackedFolder::changes(&self.folders, &self.tracked, 1).is_empty()
    }

    /// Returns the number of items in a folder that have no email id.
    fn unassigned_count(&self, folder: &Folder) -> u32 {
        let assigned =
            TrackedFolderRow::find(&self.tracked, folder.id).map_or(0, |row| row.assigned);
        folder.exists.saturating_sub(assigned)
    }

    fn counts(&self, folder: FolderId) -> EmailCounts {
        TrackedFolderRow::find(&self.tracked, folder).map(|row| row.counts).unwrap_or_default()
    }

    fn counters(&self) -> EmailCounters {
        self.counters.unwrap_or_default()
    }

    fn is_visible(&self, email: &EmailRow) -> bool {
        email.visible_folder().is_some_and(|folder| self.visible.contains(&folder))
            && !self.is_hidden(email.id)
    }

    fn is_hidden(&self, id: EmailId) -> bool {
        self.hidden.as_ref().is_some_and(|hidden| hidden.contains(&id))
    }

    /// Returns the visible emails of a thread.
    fn thread_emails(&self, thread: ThreadId) -> Result<Vec<EmailRow>, OperationError> {
        let mut members = EmailRow::by_thread(self.db, self.mailbox.row, thread)?;
        members.retain(|email| self.is_visible(email));
        Ok(members)
    }

    /// Executes a read request. A structure that an older parser version produced is omitted.
    pub(crate) fn execute(
        &self,
        request: &EmailRequest,
        cache: &QueryCache,
        text_matches: &TextMatches,
    ) -> Result<WithState<EmailResponse>, OperationError> {
        let value = match request {
            EmailRequest::State => EmailResponse::State,
            EmailRequest::Folders => {
                let visible =
                    self.folders.iter().filter(|folder| self.visible.contains(&folder.id));
                let counted = |folder: &Folder| EmailFolder {
                    folder: folder.clone(),
                    counts: self.counts(folder.id),
                };
                EmailResponse::Folders(visible.map(counted).collect())
            }
            EmailRequest::Get { ids, structure } => {
                without_importance(self.emails_by_id(ids, *structure)?)
            }
            EmailRequest::GetWithImportance(ids) => {
                EmailResponse::EmailsWithImportance(self.emails_by_id(ids, true)?)
            }
            EmailRequest::Items { folder, uids } => {
                let rows = check_id_limit(uids)?
                    .iter()
                    .map(|uid| EmailRow::by_item(self.db, *folder, *uid));
                without_importance(self.emails(rows, false)?)
            }
            EmailRequest::Threads(ids) => self.threads(check_id_limit(ids)?)?,
            EmailRequest::Query(query) => {
                EmailResponse::Query(cache.page(self, query, text_matches)?)
            }
            EmailRequest::Changes { since, limit } => {
                EmailResponse::Changes(self.changes(*since, *limit)?)
            }
            EmailRequest::ThreadChanges { since, limit } => {
                EmailResponse::ThreadChanges(self.thread_changes(*since, *limit)?)
            }
            EmailRequest::FolderChanges { since } => {
                EmailResponse::FolderChanges(self.folder_changes(*since)?)
            }
            EmailRequest::QueryChanges { query, since, up_to } => {
                EmailResponse::QueryChanges(self.query_changes(cache, query, *since, *up_to)?)
            }
        };
        let is_complete = |folder: &Folder| {
            !self.visible.contains(&folder.id) || self.unassigned_count(folder) == 0
        };
        let complete = !text_matches.is_partial && self.folders.iter().all(is_complete);
        let EmailCounters { state, folders_state, .. } = self.counters();
        Ok(WithState { value, state, folders_state, complete })
    }

    fn emails_by_id(
        &self,
        ids: &[EmailId],
        with_structure: bool,
    ) -> Result<Vec<EmailWithImportance>, OperationError> {
        let row = |id: &EmailId| EmailRow::by_id(self.db, self.mailbox.row, *id);
        self.emails(check_id_limit(ids)?.iter().map(row), with_structure)
    }

    fn emails(
        &self,
        rows: impl Iterator<Item = rusqlite::Result<Option<EmailRow>>>,
        with_structure: bool,
    ) -> Result<Vec<EmailWithImportance>, OperationError> {
        let mut emails = Vec::new();
        for row in rows {
            let Some(row) = row?.filter(|row| self.is_visible(row)) else { continue };
            let stored = if with_structure { self.structure(row.item.body)? } else { Vec::new() };
            let (structure, importance) = stored_structure::decode(&stored).unzip();
            let email = Email {
                id: row.id,
                thread: row.thread,
                folder: row.folder,
                uid: row.item.uid,
                flags: row.item.flags(),
                size: row.item.size,
                received: row.item.received,
                body: body_hash(self.db, row.item.body)?,
                preview: row.summary(self.db)?.preview,
                has_attachment: row.has_attachment,
                structure,
            };
            emails.push(EmailWithImportance { email, importance: importance.flatten() });
        }
        Ok(emails)
    }

    fn structure(&self, body: i64) -> Result<Vec<u8>, OperationError> {
        let mut statement = cached(self.db, "SELECT bytes FROM structures WHERE body = ?")?;
        Ok(statement.query_row([body], |row| row.get(0)).optional()?.unwrap_or_default())
    }

    fn threads(&self, ids: &[ThreadId]) -> Result<EmailResponse, OperationError> {
        let mut threads = Vec::new();
        for id in ids {
            let mut members = self.thread_emails(*id)?;
            members.sort_by_key(|email| (email.item.received, email.id));
            if !members.is_empty() {
                let emails = members.iter().map(|email| email.id).collect();
                threads.push(EmailThread { id: *id, emails });
            }
        }
        Ok(EmailResponse::Threads(threads))
    }
}

fn without_importance(emails: Vec<EmailWithImportance>) -> EmailResponse {
    EmailResponse::Emails(emails.into_iter().map(|one| one.email).collect())
}

fn check_id_limit<T>(ids: &[T]) -> Result<&[T], Refusal> {
    match ids.len() <= Email::MAX_PER_REQUEST {
        true => Ok(ids),
        false => Err(Refusal::Limit(format!("{} ids at once", Email::MAX_PER_REQUEST))),
    }
}
