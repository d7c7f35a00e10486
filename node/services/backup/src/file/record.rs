//! What is in a backup: records, each with its length before it.

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_store::{
    FolderId, FolderState, MailboxId, MailboxState, Message, MovedEmail, MovedItem, ObjectRow,
    Property, Store, TrailRow,
};
use serde::{Deserialize, Serialize};

use crate::BackupError;

/// Most bytes of a record: the largest message, and what goes along.
pub(super) const MAX_RECORD: usize = Store::MAX_MESSAGE + (16 << 20);

/// What a backup says of itself before anything else.
#[derive(Clone, Serialize, Deserialize)]
pub struct Start {
    /// Version of the program that made it.
    pub program: String,
    /// The primary domain.
    pub domain: String,
    /// Host name of the node that made it; the one that restores it takes it over.
    pub host: String,
    /// Site of that node.
    pub site: String,
    /// When it was begun.
    pub at: Timestamp,
    /// The key that secrets in the directory are sealed with.
    pub vault_key: Vec<u8>,
    /// Certificates of that node for clients: names and contents.
    pub certificates: Vec<(String, Vec<u8>)>,
}

impl std::fmt::Debug for Start {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Start")
            .field("program", &self.program)
            .field("domain", &self.domain)
            .field("host", &self.host)
            .field("at", &self.at)
            .finish_non_exhaustive()
    }
}

/// What a backup has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// Mailboxes.
    pub mailboxes: u64,
    /// Messages in them.
    pub messages: u64,
    /// Bytes of those, each counted where it lies.
    pub bytes: u64,
}

/// One record. The order is the number in the file: new ones come last.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Record {
    /// Comes first.
    Start(Start),
    /// A part of the directory's file, in order.
    Directory(Bytes),
    /// A mailbox; its folders' items follow.
    Mailbox { id: MailboxId, state: MailboxState, folders: Vec<FolderState> },
    /// Items of a folder, with the bodies that no record before had.
    Items { folder: FolderId, items: Vec<MovedItem>, messages: Vec<Message> },
    /// All of the mailbox was there.
    MailboxEnd,
    /// Comes last.
    End(Contents),
    /// What is said of a calendar or an address book.
    Properties { folder: FolderId, properties: Vec<Property> },
    /// What is known of the items of one: events, contacts and the like.
    Objects { folder: FolderId, objects: Vec<ObjectRow> },
    /// Ids and threads of items of a folder of mail.
    Emails { folder: FolderId, emails: Vec<MovedEmail> },
    /// Who moved and deleted in the mailbox.
    Trail(Vec<TrailRow>),
}

impl Record {
    /// With its length.
    pub(super) fn encode(&self) -> Result<Vec<u8>, BackupError> {
        let mut bytes = postcard::to_extend(self, vec![0; 4])
            .map_err(|error| BackupError::Storage(error.to_string()))?;
        let length = u32::try_from(bytes.len() - 4).unwrap_or(u32::MAX);
        bytes[..4].copy_from_slice(&length.to_be_bytes());
        Ok(bytes)
    }
}
