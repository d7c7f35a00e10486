//! Writes and reads the settings in a mailbox.

use futures_util::future::BoxFuture;
use posthouse_directory::{AccountId, Change, DocumentKey, DocumentSpace};
use posthouse_documents::{MailboxDocuments, is_mailbox_space};
use posthouse_filter::rules::{StoredScript, user_scripts};

use crate::{TestNode, actor};

impl TestNode {
    pub fn documents(&self, owner: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.directory, &self.stores, owner)
    }

    /// Returns the account whose mailbox holds all that a change writes, if there is one.
    pub(crate) fn mailbox_of(&self, change: &Change) -> Option<AccountId> {
        match change {
            Change::PutDocument { space, key, .. } if is_mailbox_space(*space) => {
                let owner = AccountId::decode(key.get(..16)?)?;
                self.directory.store_of(owner).map(|_| owner)
            }
            Change::All(changes) => {
                let owner = self.mailbox_of(changes.first()?)?;
                changes.iter().all(|one| self.mailbox_of(one) == Some(owner)).then_some(owner)
            }
            _ => None,
        }
    }

    pub fn change_documents(&self, owner: AccountId, change: Change) -> BoxFuture<'_, ()> {
        Box::pin(async move { self.documents(owner).change(actor(), change).await.unwrap() })
    }

    /// Returns the JSON texts of a space in key order.
    pub fn document_texts(
        &self,
        owner: AccountId,
        space: DocumentSpace,
    ) -> BoxFuture<'_, Vec<String>> {
        Box::pin(async move {
            let stored = self.documents(owner).load(space).await.unwrap();
            stored.iter().map(|(_, document)| document.text.to_string()).collect()
        })
    }

    pub fn scripts(&self, owner: AccountId) -> BoxFuture<'_, Vec<StoredScript>> {
        Box::pin(async move { user_scripts(self.documents(owner)).await.unwrap() })
    }

    pub fn active_script(&self, owner: AccountId) -> BoxFuture<'_, Option<StoredScript>> {
        Box::pin(async move { self.scripts(owner).await.into_iter().find(|script| script.active) })
    }
}
