//! Reads emails. Each request runs on one snapshot of the database.

mod changes;
mod filter;
pub(crate) mod gist;
mod lists;
pub(crate) mod moved;
mod unnumbered;

pub(crate) use filter::{Found, scope, texts_in};
pub(crate) use lists::Lists;
pub(crate) use unnumbered::{Unnumbered, unnumbered};

use std::collections::BTreeSet;

use rusqlite::{Connection, OptionalExtension};

use crate::{
    Among, AsOf, Email, EmailAnswer, EmailCounts, EmailFolder, EmailNumbers, EmailQuestion,
    EmailThread, Folder, FolderId, MailboxId, NotedFolder, Refusal, ThreadId,
    outcome::Stop,
    rows::{
        MailboxRow, body_hash, cached,
        email::{EmailRow, NotedRow},
    },
    structures,
};

/// A mailbox as one user sees it.
pub(crate) struct View<'a> {
    db: &'a Connection,
    mailbox: MailboxRow,
    among: &'a Among,
    /// The counters, or `None` if emails have never been requested.
    numbers: Option<EmailNumbers>,
    /// All mail folders.
    folders: Vec<Folder>,
    noted: Vec<NotedRow>,
    /// The folders that the user may see.
    pub(crate) seen: BTreeSet<FolderId>,
}

impl<'a> View<'a> {
    pub(crate) fn of(db: &'a Connection, id: MailboxId, among: &'a Among) -> Result<Self, Stop> {
        let mailbox = super::mailbox(db, id)?;
        let folders = super::mail_folders(db, &mailbox)?;
        let mut seen: BTreeSet<_> = folders.iter().map(|folder| folder.id).collect();
        if let Among::Only(only) = among {
            seen = only.iter().copied().filter(|id| seen.contains(id)).collect();
        }
        let (numbers, noted) =
            (EmailNumbers::load(db, mailbox.row)?, NotedRow::all(db, mailbox.row)?);
        Ok(Self { db, mailbox, among, numbers, folders, noted, seen })
    }

    /// Returns whether the mailbox has an email state to report.
    pub(crate) fn is_begun(&self) -> bool {
        self.numbers.is_some()
    }

    /// Returns whether all folder changes are recorded and all items have email ids.
    pub(crate) fn is_current(&self) -> bool {
        self.is_noted() && self.folders.iter().all(|folder| self.lacking(folder) == 0)
    }

    fn is_noted(&self) -> bool {
        self.is_begun() && NotedFolder::news(&self.folders, &self.noted, 1).is_empty()
    }

    /// Returns the number of items in a folder that have no email id.
    fn lacking(&self, folder: &Folder) -> u32 {
        let numbered = NotedRow::of(&self.noted, folder.id).map_or(0, |row| row.numbered);
        folder.exists.saturating_sub(numbered)
    }

    fn counts(&self, folder: FolderId) -> EmailCounts {
        NotedRow::of(&self.noted, folder).map(|row| row.counts).unwrap_or_default()
    }

    fn numbers(&self) -> EmailNumbers {
        self.numbers.unwrap_or_default()
    }

    fn shows(&self, email: &EmailRow) -> bool {
        email.shown_in().is_some_and(|folder| self.seen.contains(&folder))
    }

    /// Returns the visible emails of a thread.
    fn members(&self, thread: ThreadId) -> Result<Vec<EmailRow>, Stop> {
        let mut members = EmailRow::of_thread(self.db, self.mailbox.row, thread)?;
        members.retain(|email| self.shows(email));
        Ok(members)
    }

    /// Executes a read request. A structure that an older parser version produced is omitted.
    pub(crate) fn answer(
        &self,
        question: &EmailQuestion,
        lists: &Lists,
        found: &Found,
    ) -> Result<AsOf<EmailAnswer>, Stop> {
        let value = match question {
            EmailQuestion::State => EmailAnswer::State,
            EmailQuestion::Folders => {
                let seen = self.folders.iter().filter(|folder| self.seen.contains(&folder.id));
                let counted = |folder: &Folder| EmailFolder {
                    folder: folder.clone(),
                    counts: self.counts(folder.id),
                };
                EmailAnswer::Folders(seen.map(counted).collect())
            }
            EmailQuestion::Get { ids, structure } => {
                let rows =
                    few(ids)?.iter().map(|id| EmailRow::by_id(self.db, self.mailbox.row, *id));
                self.emails(rows, *structure)?
            }
            EmailQuestion::Items { folder, uids } => {
                let rows = few(uids)?.iter().map(|uid| EmailRow::of_item(self.db, *folder, *uid));
                self.emails(rows, false)?
            }
            EmailQuestion::Threads(ids) => self.threads(few(ids)?)?,
            EmailQuestion::Query(query) => EmailAnswer::Listed(lists.part(self, query, found)?),
            EmailQuestion::Changes { since, limit } => {
                EmailAnswer::Changes(self.changes(*since, *limit)?)
            }
            EmailQuestion::ThreadChanges { since, limit } => {
                EmailAnswer::ThreadChanges(self.thread_changes(*since, *limit)?)
            }
            EmailQuestion::FolderChanges { since } => {
                EmailAnswer::FolderChanges(self.folder_changes(*since)?)
            }
        };
        let is_whole =
            |folder: &Folder| !self.seen.contains(&folder.id) || self.lacking(folder) == 0;
        let complete = !found.is_partial && self.folders.iter().all(is_whole);
        let EmailNumbers { state, folders_state, .. } = self.numbers();
        Ok(AsOf { value, state, folders_state, complete })
    }

    fn emails(
        &self,
        rows: impl Iterator<Item = rusqlite::Result<Option<EmailRow>>>,
        with_structure: bool,
    ) -> Result<EmailAnswer, Stop> {
        let mut emails = Vec::new();
        for row in rows {
            let Some(row) = row?.filter(|row| self.shows(row)) else { continue };
            let stored = if with_structure { self.structure(row.item.body)? } else { Vec::new() };
            emails.push(Email {
                id: row.id,
                thread: row.thread,
                folder: row.folder,
                uid: row.item.uid,
                flags: row.item.flags(),
                size: row.item.size,
                received: row.item.received,
                body: body_hash(self.db, row.item.body)?,
                preview: row.gist(self.db)?.preview,
                has_attachment: row.has_attachment,
                structure: structures::is_current(&stored)
                    .then(|| postcard::from_bytes(&stored).ok())
                    .flatten(),
            });
        }
        Ok(EmailAnswer::Emails(emails))
    }

    fn structure(&self, body: i64) -> Result<Vec<u8>, Stop> {
        let mut statement = cached(self.db, "SELECT bytes FROM structures WHERE body = ?")?;
        Ok(statement.query_row([body], |row| row.get(0)).optional()?.unwrap_or_default())
    }

    fn threads(&self, ids: &[ThreadId]) -> Result<EmailAnswer, Stop> {
        let mut threads = Vec::new();
        for id in ids {
            let mut members = self.members(*id)?;
            members.sort_by_key(|email| (email.item.received, email.id));
            if !members.is_empty() {
                let emails = members.iter().map(|email| email.id).collect();
                threads.push(EmailThread { id: *id, emails });
            }
        }
        Ok(EmailAnswer::Threads(threads))
    }
}

fn few<T>(ids: &[T]) -> Result<&[T], Refusal> {
    match ids.len() <= Email::MAX {
        true => Ok(ids),
        false => Err(Refusal::Limit(format!("{} ids at once", Email::MAX))),
    }
}
