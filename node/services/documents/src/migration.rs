//! Moves the documents of mailboxes from the directory to their stores. The store adopts a document
//! before the directory releases it, and both steps can be repeated, so a crash loses nothing.

use std::collections::BTreeSet;

use posthouse_directory::{Actor, Change, Directory, DocumentKey, DocumentSpace};
use posthouse_store::{CallError, CallResult, DocumentChange, DocumentRow, Stores};

use crate::{MailboxDocuments, directory_error, read::owner_of, spaces::SPACES};

/// The size at which a batch ends.
const BATCH_BYTES: u64 = 1 << 20;

/// Migrates the documents of all mailboxes, and returns their number. A mailbox or store that fails
/// does not hold up the others, and the last error is returned.
pub async fn migrate(directory: &Directory, stores: &Stores) -> CallResult<usize> {
    let mut count = 0;
    let mut failure = None;
    let mut failed_stores = BTreeSet::new();
    for space in SPACES.iter().map(|rules| rules.space) {
        let all = directory.documents(space, &[]);
        for owner in BTreeSet::from_iter(all.iter().filter_map(|(key, _)| owner_of(key))) {
            let documents = MailboxDocuments::new(directory, stores, owner);
            let store = stores.store_of(documents.mailbox());
            if !documents.is_in_store() || failed_stores.contains(&store) {
                continue;
            }
            match documents.migrate_space(space).await {
                Ok(migrated) => count += migrated,
                Err(error) => {
                    if matches!(error, CallError::Failed(_)) {
                        failed_stores.insert(store);
                    }
                    failure = Some(error);
                }
            }
        }
    }
    failure.map_or(Ok(count), Err)
}

impl MailboxDocuments<'_> {
    async fn migrate_space(self, space: DocumentSpace) -> CallResult<usize> {
        let mut count = 0;
        loop {
            // References are updated as of this time, so it must not be later than the read.
            let read_at = self.directory.environment().clock.now();
            let documents = self.next_batch(space);
            if documents.is_empty() {
                return Ok(count);
            }
            count += documents.len();
            let keys = documents.iter().map(|(key, _)| key.clone()).collect();
            let name = space.key().to_owned();
            self.send(DocumentChange::Adopt { space: name, documents, read_at }).await?;
            let actor = Actor::System("migration of mailbox settings".to_owned());
            let release = Change::ReleaseDocuments { space, keys };
            self.directory.change(actor, release).await.map_err(directory_error)?;
        }
    }

    fn next_batch(self, space: DocumentSpace) -> Vec<(Vec<u8>, String)> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (key, text) in self.directory.documents(space, &self.owner.encode()) {
            if bytes >= BATCH_BYTES {
                break;
            }
            bytes += DocumentRow::OVERHEAD + text.len() as u64;
            batch.push((key, text.to_string()));
        }
        batch
    }
}
