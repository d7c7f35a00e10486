//! The database rows of emails, and of the email state of mailboxes and folders.

use rusqlite::{Connection, OptionalExtension, Row, params};

use super::{ItemRow, cached, signed, unsigned};
use crate::{
    EmailCounters, EmailCounts, EmailId, EmailSummary, Flags, Folder, FolderId, ModSeq, ThreadId,
    TrackedFolder, Uid, error::OperationError,
};

/// An email. The row includes a copy of its item, so that queries need no join.
#[derive(Clone, Debug)]
pub(crate) struct EmailRow {
    /// The item. Its [`ItemRow::modseq`] is the modseq at which the email was linked to this item,
    /// on creation or by a move.
    pub item: ItemRow,
    pub mailbox: i64,
    pub id: EmailId,
    pub thread: ThreadId,
    pub folder: FolderId,
    pub has_attachment: bool,
}

impl EmailRow {
    pub(crate) const COLUMNS: &str = "uid, modseq, flags, size, received, sent, body, keywords, \
                                      mailbox, id, thread, folder, attachment";

    pub(crate) fn read(row: &Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self {
            item: ItemRow::read(row)?,
            mailbox: row.get(8)?,
            id: EmailId(unsigned(row.get(9)?)),
            thread: ThreadId(unsigned(row.get(10)?)),
            folder: FolderId(unsigned(row.get(11)?)),
            has_attachment: row.get(12)?,
        })
    }

    /// Returns the rows that an SQL clause with two parameters selects.
    pub(crate) fn all(db: &Connection, by: &str, values: [i64; 2]) -> rusqlite::Result<Vec<Self>> {
        let sql = format!("SELECT {} FROM emails {by}", Self::COLUMNS);
        cached(db, &sql)?.query_map(values, Self::read)?.collect()
    }

    pub(crate) fn by_id(
        db: &Connection,
        mailbox: i64,
        id: EmailId,
    ) -> rusqlite::Result<Option<Self>> {
        Ok(Self::all(db, "WHERE mailbox = ? AND id = ?", [mailbox, signed(id.0)])?.pop())
    }

    pub(crate) fn by_item(
        db: &Connection,
        folder: FolderId,
        uid: Uid,
    ) -> rusqlite::Result<Option<Self>> {
        Ok(Self::all(db, "WHERE folder = ? AND uid = ?", [signed(folder.0), uid.into()])?.pop())
    }

    pub(crate) fn by_thread(
        db: &Connection,
        mailbox: i64,
        thread: ThreadId,
    ) -> rusqlite::Result<Vec<Self>> {
        let by = "INDEXED BY emails_by_thread WHERE mailbox = ? AND thread = ?";
        Self::all(db, by, [mailbox, signed(thread.0)])
    }

    /// Returns the email's folder, unless the email has \Deleted.
    pub(crate) fn visible_folder(&self) -> Option<FolderId> {
        (!self.item.has(Flags::DELETED)).then_some(self.folder)
    }

    pub(crate) fn is_unread(&self) -> bool {
        !self.item.has(Flags::SEEN | Flags::DRAFT | Flags::DELETED)
    }

    pub(crate) fn summary(&self, db: &Connection) -> Result<EmailSummary, OperationError> {
        let bytes: Vec<u8> =
            cached(db, "SELECT bytes FROM email_gists WHERE mailbox = ? AND id = ?")?
                .query_row([self.mailbox, signed(self.id.0)], |row| row.get(0))?;
        Ok(postcard::from_bytes(&bytes)?)
    }
}

impl EmailCounters {
    /// Loads the counters, or returns `None` if the mailbox's emails have never been requested.
    pub(crate) fn load(db: &Connection, mailbox: i64) -> rusqlite::Result<Option<Self>> {
        let sql = "SELECT next_id, state, horizon, folders_state, folders_horizon, logged
                   FROM email_mailboxes WHERE mailbox = ?";
        let read = |row: &Row<'_>| {
            let at = |column: usize| row.get(column).map(unsigned);
            Ok(Self {
                next_id: at(0)?,
                state: at(1)?,
                horizon: at(2)?,
                folders_state: at(3)?,
                folders_horizon: at(4)?,
                event_count: at(5)?,
            })
        };
        cached(db, sql)?.query_row([mailbox], read).optional()
    }

    pub(crate) fn save(&self, db: &Connection, mailbox: i64) -> rusqlite::Result<()> {
        cached(db, "INSERT OR REPLACE INTO email_mailboxes VALUES (?, ?, ?, ?, ?, ?, ?)")?
            .execute([
                mailbox,
                signed(self.next_id),
                signed(self.state),
                signed(self.horizon),
                signed(self.folders_state),
                signed(self.folders_horizon),
                signed(self.event_count),
            ])?;
        Ok(())
    }
}

/// A tracked folder with the counters derived from its emails.
#[derive(Clone, Debug)]
pub(crate) struct TrackedFolderRow {
    pub tracked: TrackedFolder,
    pub counts: EmailCounts,
    /// The number of items that have email ids, including those with \Deleted.
    pub assigned: u32,
    /// The inclusive UID range in which all items have email ids, which therefore need not be
    /// scanned.
    pub span: (Uid, Uid),
}

impl TrackedFolderRow {
    /// Returns the rows of a mailbox, sorted by folder id.
    pub(crate) fn all(db: &Connection, mailbox: i64) -> rusqlite::Result<Vec<Self>> {
        let sql = "SELECT folder, label, born, named, counted, gone, emails, unread, threads,
                          unread_threads, numbered, low, high
                   FROM email_folders WHERE mailbox = ? ORDER BY folder";
        let read = |row: &Row<'_>| {
            let at = |column: usize| row.get(column).map(unsigned);
            Ok(Self {
                tracked: TrackedFolder {
                    folder: FolderId(at(0)?),
                    label: row.get(1)?,
                    created: at(2)?,
                    relabelled: at(3)?,
                    counts_changed: at(4)?,
                    deleted: at(5)?,
                },
                counts: EmailCounts {
                    emails: row.get(6)?,
                    unread: row.get(7)?,
                    threads: row.get(8)?,
                    unread_threads: row.get(9)?,
                },
                assigned: row.get(10)?,
                span: (row.get(11)?, row.get(12)?),
            })
        };
        cached(db, sql)?.query_map([mailbox], read)?.collect()
    }

    /// Finds a folder in the result of [`Self::all`].
    pub(crate) fn find(all: &[Self], folder: FolderId) -> Option<&Self> {
        all.get(all.binary_search_by_key(&folder, |row| row.tracked.folder).ok()?)
    }
}

impl TrackedFolder {
    pub(crate) fn save(&self, db: &Connection, mailbox: i64) -> rusqlite::Result<()> {
        let sql = "INSERT INTO email_folders (mailbox, folder, label, born, named, counted, gone)
                   VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7) ON CONFLICT (mailbox, folder)
                   DO UPDATE SET label = ?3, born = ?4, named = ?5, counted = ?6, gone = ?7";
        let [created, relabelled, counts_changed, deleted] =
            [self.created, self.relabelled, self.counts_changed, self.deleted].map(signed);
        let folder = signed(self.folder.0);
        cached(db, sql)?.execute(params![
            mailbox,
            folder,
            self.label,
            created,
            relabelled,
            counts_changed,
            deleted
        ])?;
        Ok(())
    }

    /// Compares the tracked state with the current mail folders, and returns the entries that must
    /// be updated at the modseq `now`.
    pub(crate) fn changes(
        folders: &[Folder],
        tracked: &[TrackedFolderRow],
        now: ModSeq,
    ) -> Vec<Self> {
        let mut news = Vec::new();
        for folder in folders {
            let purpose = super::purpose_number(folder.purpose);
            let label = format!("{purpose} {} {}", u8::from(folder.subscribed), folder.name);
            let known = TrackedFolderRow::find(tracked, folder.id).map(|row| &row.tracked);
            if known.is_none_or(|known| known.label != label) {
                let (created, counts_changed) =
                    known.map_or((now, 0), |known| (known.created, known.counts_changed));
                news.push(Self {
                    folder: folder.id,
                    label,
                    created,
                    relabelled: now,
                    counts_changed,
                    deleted: 0,
                });
            }
        }
        let present: std::collections::BTreeSet<_> = folders.iter().map(|one| one.id).collect();
        let is_deleted = |row: &&TrackedFolderRow| {
            row.tracked.deleted == 0 && !present.contains(&row.tracked.folder)
        };
        let deleted = tracked.iter().filter(is_deleted);
        news.extend(deleted.map(|row| Self { label: String::new(), deleted: now, ..row.tracked }));
        news
    }
}
