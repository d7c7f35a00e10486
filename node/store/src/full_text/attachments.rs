//! Adds the text of attachments to messages that are already indexed. No index is locked while a
//! message is read or its text is extracted. See `docs/decisions/0037-attachment-text.md`.

use std::{collections::HashSet, io};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use posthouse_smime::open_opaque;
use rusqlite::{Connection, OptionalExtension};

use super::{
    FullTextIndexes, FullTextQuery, IndexError, QueryContext, SearchField,
    database::{self, DocumentId, DocumentSet},
    document::Document,
    document_map::NOT_INDEXED,
    index::{MailboxIndex, StoreSnapshot},
};
use crate::{
    BodyHash, BodyPart, FolderId, MailboxId, MessageStructure, UidSet,
    error::OperationError,
    read::{self, text::SearchableText},
    rows::cached,
    stored_body::{StoredBody, load_body},
};

/// The maximum number of messages in a batch.
const BATCH_MESSAGES: u32 = 64;
/// A batch ends once this many bytes have been read.
const BATCH_BYTES: usize = 8 << 20;
/// The maximum number of files per message from which text is extracted.
const MAX_FILES: usize = 20;
/// The metadata key for the highest [`AttachmentExtractor::version`] that has used the index.
const EXTRACTOR_VERSION_KEY: &str = "extractor_version";

/// The table of the documents whose attachments have not been examined. Triggers maintain it, so
/// it stays correct while a release that does not know it uses the index.
const BACKLOG_TABLE: &str = "
CREATE TABLE unextracted (id INTEGER PRIMARY KEY);
INSERT INTO unextracted SELECT id FROM documents;
CREATE TRIGGER document_added AFTER INSERT ON documents
    BEGIN INSERT INTO unextracted VALUES (new.id); END;
CREATE TRIGGER document_removed AFTER DELETE ON documents
    BEGIN DELETE FROM unextracted WHERE id = old.id; END;
";

/// Extracts the text of attachments for [`crate::Stores::index_attachments`].
pub trait AttachmentExtractor: Send + Sync {
    /// Returns a number that grows when the extractor finds more text. Messages that were examined
    /// with a lower number are examined again.
    fn version(&self) -> u32;

    /// Returns whether a decoded MIME part should be passed to [`Self::extract`]. `kind` is its
    /// top-level media type.
    fn is_supported(&self, kind: &str, file: &[u8]) -> bool;

    /// Returns the text of a file, which is empty if the file is unreadable or exceeds a limit.
    /// An error means that the failure was not caused by the file, so the message is retried.
    fn extract(&self, file: Vec<u8>) -> BoxFuture<'_, io::Result<String>>;
}

/// The result of [`crate::Request::SearchAttachments`].
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct AttachmentMatches {
    pub uids: UidSet,
    /// The messages that may match, because their attachments have not been indexed yet.
    pub unexamined: UidSet,
}

/// A sequence of examined messages, of which only the last can have text to add.
pub(crate) struct AttachmentBatch {
    mailbox: MailboxId,
    /// The next batch starts below this document.
    position: DocumentId,
    examined: Vec<BodyHash>,
    /// The message that contains `files` and `signed_text`.
    message: Option<(BodyHash, Bytes)>,
    /// The text inside an opaque S/MIME signature, which the first indexing does not see.
    signed_text: String,
    pub files: Vec<Vec<u8>>,
}

impl AttachmentBatch {
    fn read_message(&mut self, message: &[u8], extractor: &dyn AttachmentExtractor) {
        let structure = MessageStructure::parse(message);
        let Some(opened) = open_opaque(message, &structure) else {
            return collect_files(message, &structure.root, extractor, &mut self.files);
        };
        let SearchableText { body, names, .. } = SearchableText::parse(&opened);
        self.signed_text = names + &body;
        collect_files(&opened, &MessageStructure::parse(&opened).root, extractor, &mut self.files);
    }
}

impl FullTextIndexes {
    /// Moves a mailbox to the front of the extraction queue, and restarts it at the most recently
    /// indexed message.
    pub(super) fn schedule_extraction(&self, mailbox: MailboxId) {
        let mut queue = self.extraction_queue.lock();
        queue.retain(|(queued, _)| *queued != mailbox);
        queue.push_front((mailbox, DocumentId::MAX));
    }

    /// Returns the messages of a folder whose attachments contain the words of `text`.
    pub(crate) fn match_attachments(
        &self,
        context: QueryContext,
        folder: FolderId,
        text: String,
    ) -> Result<AttachmentMatches, OperationError> {
        let expression =
            FullTextQuery { field: SearchField::Body, text }.attachment_expression()?;
        let matches = self.query(context, |index, source| {
            index.list_items(
                source,
                &[read::folder(source.db, source.mailbox.id, folder)?],
                true,
            )?;
            create_backlog(index)?;
            let (db, mut matches) = (&index.db, AttachmentMatches::default());
            let mut found = DocumentSet::new(db, false)?;
            if !expression.is_empty() {
                found.add_matching(db, &expression)?;
            }
            let mut backlog = cached(db, "SELECT id FROM unextracted")?;
            let backlog: HashSet<DocumentId> =
                backlog.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
            for &(uid, id) in index.map.items(folder) {
                if id != NOT_INDEXED && found.contains(id) {
                    matches.uids.push(uid);
                } else if id == NOT_INDEXED || backlog.contains(&id) {
                    matches.unexamined.push(uid);
                }
            }
            Ok(matches)
        })?;
        self.schedule_extraction(context.mailbox);
        Ok(matches)
    }

    /// Returns whether a mailbox is queued for extraction. This function does not block.
    pub(crate) fn has_extraction_work(&self) -> bool {
        !self.extraction_queue.lock().is_empty()
    }

    /// Takes the next mailbox from the queue and reads a batch of its messages. Returns `None` if
    /// that mailbox has no more messages to examine.
    pub(crate) fn next_attachments(
        &self,
        extractor: &dyn AttachmentExtractor,
    ) -> Result<Option<AttachmentBatch>, OperationError> {
        let Some((mailbox, position)) = self.extraction_queue.lock().pop_front() else {
            return Ok(None);
        };
        let backlog = self.with_backlog(mailbox, |db, source| {
            refill_backlog(db, extractor.version())?;
            list_backlog(db, source, position)
        })?;
        let (examined, files, mut size) = (Vec::new(), Vec::new(), 0);
        let (message, signed_text) = (None, String::new());
        let mut batch =
            AttachmentBatch { mailbox, position, examined, message, signed_text, files };
        for (id, stored) in backlog {
            batch.position = id;
            // A deleted or unreadable message stays in the backlog, because it may be restored.
            let Some(stored) = stored else { continue };
            let hash = stored.hash();
            let Ok(message) = load_body(&self.bodies, stored) else { continue };
            batch.read_message(&message, extractor);
            batch.examined.push(hash);
            size += message.len();
            let has_text = !batch.files.is_empty() || !batch.signed_text.is_empty();
            batch.message = has_text.then_some((hash, message));
            if batch.message.is_some() || size >= BATCH_BYTES {
                break;
            }
        }
        Ok((batch.position < position).then_some(batch))
    }

    /// Indexes the texts of a batch's files, removes its messages from the backlog, and queues the
    /// mailbox for its next batch.
    pub(crate) fn finish_attachments(
        &self,
        batch: AttachmentBatch,
        mut texts: Vec<String>,
    ) -> Result<(), OperationError> {
        texts.push(batch.signed_text);
        // The shortest texts come first, so that one long file does not displace the others.
        texts.sort_by_key(String::len);
        let text = texts.join("\n");
        let update = batch.message.filter(|_| !text.trim().is_empty()).map(|(hash, message)| {
            let mut document = Document::parse(&message, &mut HashSet::new());
            document.add_attachment_text(&text);
            (hash, document)
        });
        // Messages are identified by hash, because a document id may have been reused by now.
        self.with_backlog(batch.mailbox, |db, _| {
            let transaction = db.unchecked_transaction()?;
            let sql =
                "DELETE FROM unextracted WHERE id = (SELECT id FROM documents WHERE hash = ?)";
            for hash in &batch.examined {
                cached(db, sql)?.execute([&hash.0])?;
            }
            if let Some((hash, document)) = &update {
                database::replace_terms(db, hash, document)?;
            }
            Ok(transaction.commit()?)
        })?;
        let mut queue = self.extraction_queue.lock();
        if queue.iter().all(|(queued, _)| *queued != batch.mailbox) {
            queue.push_back((batch.mailbox, batch.position));
        }
        Ok(())
    }

    /// Runs `work` on an index database, after creating its backlog if necessary. An index that was
    /// closed is closed again, so that it does not displace the indexes that users are searching.
    fn with_backlog<T>(
        &self,
        mailbox: MailboxId,
        work: impl Fn(&Connection, &StoreSnapshot<'_>) -> Result<T, IndexError>,
    ) -> Result<T, OperationError> {
        let was_open = self.slots.lock().iter().any(|slot| slot.mailbox == mailbox);
        let result = self.with_index(mailbox, None, |index, source| {
            create_backlog(index)?;
            work(&index.db, source)
        });
        let mut slots = self.slots.lock();
        let opened = slots.iter().position(|slot| {
            !was_open && slot.mailbox == mailbox && slot.last_queried.is_none() && slot.is_unused()
        });
        let closed = opened.map(|at| slots.remove(at));
        // Closing writes to disk, so it happens after the lock is released.
        drop(slots);
        drop(closed);
        result
    }
}

fn create_backlog(index: &mut MailboxIndex) -> rusqlite::Result<()> {
    if cached(&index.db, "SELECT 1 FROM sqlite_schema WHERE name = 'unextracted'")?.exists([])? {
        return Ok(());
    }
    let transaction = index.db.transaction()?;
    transaction.execute_batch(BACKLOG_TABLE)?;
    transaction.commit()
}

/// Puts all documents back into the backlog if an older extractor has examined them. Their terms
/// stay searchable until they are replaced.
fn refill_backlog(db: &Connection, version: u32) -> rusqlite::Result<()> {
    if database::metadata(db, EXTRACTOR_VERSION_KEY)? >= i64::from(version) {
        return Ok(());
    }
    let transaction = db.unchecked_transaction()?;
    db.execute("INSERT OR IGNORE INTO unextracted SELECT id FROM documents", [])?;
    database::set_metadata(db, EXTRACTOR_VERSION_KEY, version.into())?;
    transaction.commit()
}

/// Returns the next documents below `position`, each with its body if the store still has it.
fn list_backlog(
    db: &Connection,
    source: &StoreSnapshot<'_>,
    position: DocumentId,
) -> Result<Vec<(DocumentId, Option<StoredBody>)>, IndexError> {
    let sql = "SELECT u.id, d.hash FROM unextracted u JOIN documents d ON d.id = u.id
               WHERE u.id < ? ORDER BY u.id DESC LIMIT ?";
    let documents: Vec<(DocumentId, [u8; 32])> = cached(db, sql)?
        .query_map([position, BATCH_MESSAGES], |row| Ok((row.get(0)?, row.get(1)?)))?
        .collect::<Result<_, _>>()?;
    documents.into_iter().map(|(id, hash)| Ok((id, find_body(source.db, &hash)?))).collect()
}

fn find_body(store: &Connection, hash: &[u8; 32]) -> Result<Option<StoredBody>, OperationError> {
    let body: Option<i64> = cached(store, "SELECT id FROM bodies WHERE hash = ?")?
        .query_row([hash], |row| row.get(0))
        .optional()?;
    body.map(|body| read::stored_body(store, body)).transpose()
}

/// Appends the supported files of a part, including those of attached messages. The recursion depth
/// is bounded by [`MessageStructure::MAX_DEPTH`].
fn collect_files(
    message: &[u8],
    part: &BodyPart,
    extractor: &dyn AttachmentExtractor,
    files: &mut Vec<Vec<u8>>,
) {
    for child in part.children.iter().chain(part.message.iter().map(|inner| &inner.root)) {
        collect_files(message, child, extractor, files);
    }
    if part.children.is_empty() && part.message.is_none() && files.len() < MAX_FILES {
        let content = part.content(message);
        if extractor.is_supported(&part.kind, &content) {
            files.push(content.into_owned());
        }
    }
}
