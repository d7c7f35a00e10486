//! The documents that a team inbox has once: its signature and its revision.

use posthouse_directory::{AccountId, Change, Directory, Document, DocumentSpace};
use posthouse_documents::MailboxDocuments;
use posthouse_store::{CallResult, MailboxId, ModSeq, SharedMailboxAuditEntry, Stores};
use serde::{Deserialize, Serialize};

use super::{Presence, Result, TeamInbox, key};
use crate::shared_store;

/// A document that is written with every note and author. Its version tells clients that one of
/// these has changed, without a read of their whole spaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {}

impl Document for Revision {
    const SPACE: DocumentSpace = DocumentSpace::TeamSetting;
    type Key = Vec<u8>;
}

impl Revision {
    pub(super) fn advance(documents: MailboxDocuments<'_>) -> Change {
        Change::put(key(documents.owner(), &[b"revision"]), &Self {})
    }
}

/// The signature of the members who have none of their own for the mailbox's addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TeamSignature {
    pub text: String,
    pub html: String,
}

impl Document for TeamSignature {
    const SPACE: DocumentSpace = DocumentSpace::TeamSetting;
    type Key = Vec<u8>;
}

impl TeamSignature {
    fn key(owner: AccountId) -> Vec<u8> {
        key(owner, &[b"signature"])
    }

    /// Reads the signature of a shared mailbox. The caller checks that the user may send from it.
    pub async fn load(
        directory: &Directory,
        stores: &Stores,
        owner: AccountId,
    ) -> CallResult<Option<Self>> {
        let stores = shared_store(stores, MailboxId(owner.0));
        MailboxDocuments::new(directory, &stores, owner).get(Self::key(owner)).await
    }
}

impl TeamInbox<'_> {
    pub async fn signature(&self) -> Result<TeamSignature> {
        let stored = TeamSignature::load(self.directory, &self.stores, self.view.owner.id).await?;
        Ok(stored.unwrap_or_default())
    }

    /// Stores the signature. An empty one is removed.
    pub async fn set_signature(&self, signature: &TeamSignature) -> Result<()> {
        let change = Change::put_unless_default(TeamSignature::key(self.view.owner.id), signature);
        self.documents().change(self.actor(), change).await?;
        let what = "Changed the team signature".to_owned();
        self.writer().record(SharedMailboxAuditEntry { what, ..Default::default() }).await;
        Ok(())
    }

    /// Returns numbers that change whenever a note, an author or a presence mark does.
    pub async fn versions(&self) -> Result<Vec<ModSeq>> {
        let mut versions = Vec::new();
        for space in [Revision::SPACE, Presence::SPACE] {
            let documents = self.documents().load(space).await?;
            versions.extend(documents.iter().map(|(_, stored)| stored.version));
        }
        Ok(versions)
    }
}
