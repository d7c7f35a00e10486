//! Writes the documents of a mailbox.

use std::collections::{BTreeMap, HashSet};

use posthouse_cluster::Timestamp;
use rusqlite::params;

use super::{ApplyContext, OperationError, OperationResult};
use crate::{
    DocumentChange, DocumentEdit, DocumentRow, Event, MailboxId, ModSeq, Refusal, Response,
    read::documents as read,
    rows::{MailboxRow, cached, signed},
};

type Result<T> = std::result::Result<T, OperationError>;

fn check_size(key: &[u8], value: Option<&str>) -> Result<()> {
    let fits = (1..=DocumentRow::MAX_KEY_LEN).contains(&key.len())
        && value.is_none_or(|value| value.len() <= DocumentRow::MAX_VALUE_LEN);
    match fits {
        true => Ok(()),
        false => Err(Refusal::Limit("256 KiB in a document".into()).into()),
    }
}

impl ApplyContext<'_> {
    /// Applies [`crate::Request::ChangeDocuments`].
    pub(super) fn change_documents(
        &mut self,
        id: MailboxId,
        change: DocumentChange,
    ) -> OperationResult {
        let mut mailbox = self.mailbox(id)?;
        let notify = change.notifies();
        // Whether a space overflows is known only after all edits, which a refusal must undo.
        self.db.execute_batch("SAVEPOINT documents")?;
        let applied = match change {
            DocumentChange::Edit { edits, purge_before, .. } => {
                self.edit_documents(&mut mailbox, edits, purge_before)
            }
            DocumentChange::Adopt { space, documents, read_at } => {
                self.adopt_documents(&mut mailbox, &space, documents, read_at)
            }
            DocumentChange::Clear { spaces } => self.clear_documents(&mut mailbox, &spaces),
        };
        if let Err(error) = applied {
            self.db.execute_batch("ROLLBACK TO documents; RELEASE documents")?;
            return Err(error);
        }
        self.db.execute_batch("RELEASE documents")?;
        if notify {
            self.events.push(Event::Documents { mailbox: id });
        }
        mailbox.save(self.db)?;
        Ok(Response::Done)
    }

    fn edit_documents(
        &self,
        mailbox: &mut MailboxRow,
        edits: Vec<DocumentEdit>,
        purge_before: Option<Timestamp>,
    ) -> Result<()> {
        // A space that is over its capacity, as after an adoption, may still shrink.
        let mut limits = BTreeMap::new();
        for edit in &edits {
            let used = read::usage(self.db, mailbox, &edit.space)?;
            limits.insert(edit.space.clone(), used.max(edit.capacity));
        }
        for edit in edits {
            self.edit_document(mailbox, edit)?;
        }
        for (space, limit) in limits {
            if let Some(time) = purge_before {
                let sql = "DELETE FROM documents WHERE mailbox = ? AND space = ? AND expires < ?";
                cached(self.db, sql)?.execute(params![mailbox.row, space, signed(time.0)])?;
            }
            if read::usage(self.db, mailbox, &space)? > limit {
                return Err(Refusal::DocumentsFull(space).into());
            }
        }
        Ok(())
    }

    fn edit_document(&self, mailbox: &mut MailboxRow, edit: DocumentEdit) -> Result<()> {
        let DocumentEdit { space, key, value, expires, if_version, .. } = edit;
        check_size(&key, value.as_deref())?;
        let (version, had_predecessor) =
            read::state(self.db, mailbox, &space, &key)?.unwrap_or_default();
        if if_version.is_some_and(|expected| expected != version) {
            return Err(Refusal::PreconditionFailed.into());
        }
        let has_predecessor = edit.has_predecessor || had_predecessor;
        // A removal also advances the modseq, by which moves and backups notice it.
        mailbox.modseq += 1;
        if value.is_none() && !has_predecessor {
            let sql = "DELETE FROM documents WHERE mailbox = ? AND space = ? AND key = ?";
            cached(self.db, sql)?.execute(params![mailbox.row, space, key])?;
            return Ok(());
        }
        let version = mailbox.modseq;
        let written = self.at;
        let row = DocumentRow { space, key, value, version, written, expires, has_predecessor };
        self.put_document(mailbox, &row)
    }

    fn adopt_documents(
        &self,
        mailbox: &mut MailboxRow,
        space: &str,
        documents: Vec<(Vec<u8>, String)>,
        read_at: Timestamp,
    ) -> Result<()> {
        for (key, value) in documents {
            check_size(&key, Some(&value))?;
            mailbox.modseq += 1;
            let sql = "INSERT INTO documents
                       (mailbox, space, key, version, written, has_predecessor, value)
                       VALUES (?1, ?2, ?3, ?4, ?5, 1, ?6)
                       ON CONFLICT (mailbox, space, key)
                       DO UPDATE SET version = ?4, has_predecessor = 1 WHERE NOT has_predecessor";
            let version = signed(mailbox.modseq);
            let values = params![mailbox.row, space, key, version, signed(read_at.0), value];
            cached(self.db, sql)?.execute(values)?;
        }
        Ok(())
    }

    fn clear_documents(&self, mailbox: &mut MailboxRow, spaces: &[String]) -> Result<()> {
        mailbox.modseq += 1;
        for space in spaces {
            cached(self.db, "DELETE FROM documents WHERE mailbox = ? AND space = ?")?
                .execute(params![mailbox.row, space])?;
        }
        Ok(())
    }

    pub(super) fn put_document(&self, mailbox: &MailboxRow, row: &DocumentRow) -> Result<()> {
        let sql = "INSERT INTO documents
                   (mailbox, space, key, version, written, expires, has_predecessor, value)
                   VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
                   ON CONFLICT (mailbox, space, key) DO UPDATE
                   SET version = ?4, written = ?5, expires = ?6, has_predecessor = ?7, value = ?8";
        cached(self.db, sql)?.execute(params![
            mailbox.row,
            row.space,
            row.key,
            signed(row.version),
            signed(row.written.0),
            row.expires.map(|time| signed(time.0)),
            row.has_predecessor,
            row.value
        ])?;
        Ok(())
    }

    /// Applies [`crate::MoveChunk::RetainDocuments`].
    pub(super) fn retain_documents(&self, mailbox: &MailboxRow, kept: &[ModSeq]) -> Result<()> {
        let kept: HashSet<_> = kept.iter().collect();
        for version in read::versions(self.db, mailbox)? {
            if !kept.contains(&version) {
                cached(self.db, "DELETE FROM documents WHERE mailbox = ? AND version = ?")?
                    .execute([mailbox.row, signed(version)])?;
            }
        }
        Ok(())
    }
}
