//! The length-prefixed records of a backup.

use bytes::Bytes;
use posthouse_cluster::{Timestamp, binary};
use posthouse_store::{
    AuditLogRow, DocumentRow, FolderId, FolderState, MailboxId, MailboxState, Message, MovedEmail,
    MovedItem, ObjectRow, Property, Store,
};
use serde::{Deserialize, Serialize};

use crate::BackupError;

/// The maximum size of a record in bytes: the largest message plus its metadata.
pub(super) const MAX_RECORD: usize = Store::MAX_MESSAGE + (16 << 20);
/// The maximum size of the bodies in one record. A larger body gets a record of its own.
pub(super) const MAX_BATCH_BYTES: u64 = 4 << 20;
/// The maximum number of body hashes kept for deduplication across mailboxes. Each takes 48 bytes.
pub(super) const MAX_DEDUP_HASHES: usize = 1_000_000;

/// The metadata at the start of a backup.
#[derive(Clone, Serialize, Deserialize)]
pub struct BackupHeader {
    /// The version of the server that created the backup.
    pub version: String,
    /// The primary domain.
    pub domain: String,
    /// The host name of the node that created the backup. The restoring node adopts it.
    pub host: String,
    /// The site of the node that created the backup.
    pub site: String,
    /// The time at which the backup started.
    pub at: Timestamp,
    /// The key that encrypts the secrets in the directory.
    pub vault_key: Vec<u8>,
    /// The node's client-facing TLS certificates, as file names and contents.
    pub certificates: Vec<(String, Vec<u8>)>,
}

impl std::fmt::Debug for BackupHeader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Start")
            .field("program", &self.version)
            .field("domain", &self.domain)
            .field("host", &self.host)
            .field("at", &self.at)
            .finish_non_exhaustive()
    }
}

/// The amount of data in a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupTotals {
    pub mailboxes: u64,
    pub messages: u64,
    /// The total size of the messages, counting every copy of a deduplicated message.
    pub bytes: u64,
}

impl BackupTotals {
    /// Counts a mailbox whose items have been added since `before`. A migration's ledger is not mail.
    pub(super) fn end_mailbox(&mut self, id: MailboxId, before: Self) {
        *self = if id.is_migration_state() {
            before
        } else {
            Self { mailboxes: self.mailboxes + 1, ..*self }
        };
    }
}

/// A record of a backup. The variant index is stored in the file, so new variants must be added at
/// the end.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum BackupRecord {
    /// The first record.
    Header(BackupHeader),
    /// The next chunk of the directory database.
    Directory(Bytes),
    /// The start of a mailbox. The items of its folders follow.
    Mailbox { id: MailboxId, state: MailboxState, folders: Vec<FolderState> },
    /// Items of a folder, with the bodies that no earlier record contains.
    Items { folder: FolderId, items: Vec<MovedItem>, messages: Vec<Message> },
    /// The end of a complete mailbox.
    MailboxEnd,
    /// The last record.
    End(BackupTotals),
    /// The properties of a calendar or address book.
    Properties { folder: FolderId, properties: Vec<Property> },
    /// The metadata of events, contacts and other objects in a calendar or address book.
    Objects { folder: FolderId, objects: Vec<ObjectRow> },
    /// The email ids and thread ids of items in a mail folder.
    Emails { folder: FolderId, emails: Vec<MovedEmail> },
    /// Rows of the mailbox audit log.
    AuditLog(Vec<AuditLogRow>),
    /// Documents of the mailbox. A later one replaces an earlier one with the same key.
    Documents(Vec<DocumentRow>),
}

impl BackupRecord {
    /// Encodes the record with its length prefix.
    pub(super) fn encode(&self) -> Result<Vec<u8>, BackupError> {
        let mut bytes = binary::encode_after(vec![0; 4], self)
            .map_err(|error| BackupError::Storage(error.to_string()))?;
        let length = u32::try_from(bytes.len() - 4).unwrap_or(u32::MAX);
        bytes[..4].copy_from_slice(&length.to_be_bytes());
        Ok(bytes)
    }
}
