//! The order in which users have arranged the mail folders of a mailbox.

use std::collections::BTreeMap;

use posthouse_directory::{Actor, Change, Document, DocumentKey, DocumentSpace};
use posthouse_documents::MailboxDocuments;
use posthouse_store::{CallResult, FolderId, ModSeq};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The place of a folder among its siblings.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct FolderPosition {
    /// A folder with a lower number comes first.
    pub sort_order: u32,
}

impl Document for FolderPosition {
    const SPACE: DocumentSpace = DocumentSpace::FolderPosition;
    type Key = (Uuid, Uuid);
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    sort_order: u32,
    version: ModSeq,
}

/// The stored positions of a mailbox. They can include those of deleted folders.
#[derive(Clone, Debug, Default)]
pub struct FolderOrder(BTreeMap<FolderId, Entry>);

impl FolderOrder {
    pub async fn load(documents: MailboxDocuments<'_>) -> CallResult<Self> {
        let stored = documents.load(FolderPosition::SPACE).await?;
        let entries = stored.iter().filter_map(|(key, document)| {
            let (owner, folder) = <(Uuid, Uuid) as DocumentKey>::decode(key)?;
            let FolderPosition { sort_order } =
                stored.get::<FolderPosition>((owner, folder)).ok()??;
            Some((
                FolderId(folder.as_u64_pair().1),
                Entry { sort_order, version: document.version },
            ))
        });
        Ok(Self(entries.collect()))
    }

    /// Returns the sort order of a folder, if a user has chosen one.
    pub fn get(&self, folder: FolderId) -> Option<u32> {
        self.0.get(&folder).map(|entry| entry.sort_order)
    }

    /// Returns a number that grows with every change, or 0 if there has been none.
    pub fn version(&self) -> ModSeq {
        self.0.values().map(|entry| entry.version).max().unwrap_or(0)
    }

    /// Returns the folders whose sort order was set after a [`Self::version`].
    pub fn changed_since(&self, version: ModSeq) -> Vec<FolderId> {
        self.0.iter().filter(|(_, entry)| entry.version > version).map(|(id, _)| *id).collect()
    }

    /// Stores the sort order of a folder, and forgets the folders that are not among `existing`,
    /// which must have been read after this order. The caller checks the rights.
    pub async fn set(
        &self,
        documents: MailboxDocuments<'_>,
        actor: Actor,
        folder: FolderId,
        sort_order: u32,
        existing: &[FolderId],
    ) -> CallResult<()> {
        let key = |id: FolderId| (documents.owner().0, Uuid::from_u64_pair(0, id.0));
        let mut changes = vec![Change::put(key(folder), &FolderPosition { sort_order })];
        for id in self.0.keys().filter(|id| **id != folder && !existing.contains(id)) {
            changes.push(Change::remove::<FolderPosition>(key(*id)));
        }
        documents.change(actor, Change::All(changes)).await
    }
}
