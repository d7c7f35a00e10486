//! Moves the documents of mailboxes from the directory to their stores. The store adopts a document
//! before the directory releases it, and both steps can be repeated, so a crash loses nothing.
//!
//! A job does this for all mailboxes. A read that comes first makes the store adopt what it needs,
//! which takes no quorum of the directory.

use std::collections::BTreeSet;

use posthouse_cluster::GroupId;
use posthouse_directory::{Actor, Change, Directory, DocumentKey, DocumentSpace};
use posthouse_store::{CallError, CallResult, DocumentChange, DocumentKeys, DocumentRow, Stores};

use crate::{
    DocumentSet, MailboxDocuments, directory_error,
    read::{or_none, owner_of},
    spaces::SPACES,
};

/// The size at which a command for a store ends.
const BATCH_BYTES: u64 = 1 << 20;
/// The number of documents that the directory releases in one command.
const RELEASE_BATCH: usize = 1000;

/// Migrates the documents of all mailboxes, and returns their number. A mailbox or store that fails
/// does not hold up the others, and the last error is returned.
pub async fn migrate(directory: &Directory, stores: &Stores) -> CallResult<usize> {
    let mut count = 0;
    let mut failure = None;
    let mut failed_stores = BTreeSet::new();
    for space in SPACES.iter().map(|rules| rules.space) {
        let mut adopted = Vec::new();
        for documents in unmigrated(directory, stores, space) {
            let store = stores.store_of(documents.mailbox());
            if failed_stores.contains(&store) {
                continue;
            }
            match documents.adopt(space).await {
                Ok(keys) => adopted.extend(keys),
                Err(error) => {
                    if matches!(error, CallError::Failed(_)) {
                        failed_stores.insert(store);
                    }
                    failure = Some(error);
                }
            }
            if adopted.len() >= RELEASE_BATCH {
                count += release(directory, space, std::mem::take(&mut adopted)).await?;
            }
        }
        count += release(directory, space, adopted).await?;
    }
    failure.map_or(Ok(count), Err)
}

/// Returns the mailboxes of which the directory still has documents in a space.
fn unmigrated<'a>(
    directory: &'a Directory,
    stores: &'a Stores,
    space: DocumentSpace,
) -> Vec<MailboxDocuments<'a>> {
    let all = directory.documents(space, &[]).into_iter();
    let owners = BTreeSet::from_iter(all.filter_map(|(key, _)| owner_of(&key))).into_iter();
    let documents = owners.map(|owner| MailboxDocuments::new(directory, stores, owner));
    documents.filter(|documents| documents.has_mailbox()).collect()
}

/// Works like [`MailboxDocuments::prepare_read`] for all mailboxes in a store.
pub(crate) async fn prepare_store(
    directory: &Directory,
    stores: &Stores,
    store: GroupId,
    space: DocumentSpace,
) -> CallResult<()> {
    for documents in unmigrated(directory, stores, space) {
        if stores.store_of(documents.mailbox()) == store {
            documents.prepare_read(space, &documents.all_keys()).await?;
        }
    }
    Ok(())
}

async fn release(
    directory: &Directory,
    space: DocumentSpace,
    keys: Vec<Vec<u8>>,
) -> CallResult<usize> {
    for batch in keys.chunks(RELEASE_BATCH) {
        let actor = Actor::System("migration of mailbox settings".to_owned());
        let change = Change::ReleaseDocuments { space, keys: batch.to_vec() };
        directory.change(actor, change).await.map_err(directory_error)?;
    }
    Ok(keys.len())
}

impl MailboxDocuments<'_> {
    pub(crate) fn is_migrated(self, space: DocumentSpace) -> bool {
        self.directory.documents(space, &self.owner.encode()).is_empty()
    }

    /// Makes the store adopt a space if it lacks one of the selected documents.
    pub(crate) async fn prepare_read(
        self,
        space: DocumentSpace,
        keys: &DocumentKeys,
    ) -> CallResult<()> {
        let waiting = DocumentSet::from_directory(self.directory, space, keys);
        if waiting.is_empty() {
            return Ok(());
        }
        let rows = self.rows(space, keys).await?;
        let adopted = BTreeSet::from_iter(rows.into_iter().map(|row| row.key));
        if waiting.iter().any(|(key, _)| !adopted.contains(key)) {
            or_none(self.adopt(space).await)?;
        }
        Ok(())
    }

    /// Copies a space from the directory to the store, and returns the keys.
    async fn adopt(self, space: DocumentSpace) -> CallResult<Vec<Vec<u8>>> {
        // References are updated as of this time, so it must not be later than the read.
        let read_at = self.directory.environment().clock.now();
        let all = self.directory.documents(space, &self.owner.encode());
        let mut rest = all.iter().peekable();
        while rest.peek().is_some() {
            let mut documents = Vec::new();
            let mut bytes = 0;
            while let Some((key, text)) = rest.next_if(|_| bytes < BATCH_BYTES) {
                bytes += DocumentRow::OVERHEAD + text.len() as u64;
                documents.push((key.clone(), text.to_string()));
            }
            let space = space.key().to_owned();
            self.send(DocumentChange::Adopt { space, documents, read_at }).await?;
        }
        Ok(all.into_iter().map(|(key, _)| key).collect())
    }
}
