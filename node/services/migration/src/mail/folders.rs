//! Maps source mail folders to local folders.

use std::collections::HashSet;

use posthouse_store::{CallError, Folder, FolderUse, Refusal};

use super::{FolderSync, MailImporter};
use crate::{
    ledger::{FolderMapping, LedgerRecord, ShortHash},
    target::{RunError, split_refusal},
};

impl MailImporter<'_> {
    /// Returns the local folder to which a source folder is mapped, even if it has been renamed.
    /// Returns `None` if it was deleted locally.
    pub(super) fn mapped_folder(&self, folder_key: ShortHash) -> Option<&Folder> {
        self.local_folders.get(&self.ledger.folders.get(&folder_key)?.mapping.target)
    }

    /// Creates the local folder for a source folder that is seen for the first time, even an empty
    /// one, and synchronises its subscription.
    pub(super) async fn sync_folder(&mut self, sync: &FolderSync<'_>) -> Result<(), RunError> {
        let Some(mapping) = self.ledger.folders.get(&sync.folder_key).map(|it| it.mapping.clone())
        else {
            return self.target_folder(sync).await.map(drop);
        };
        let subscribed = sync.folder.subscribed;
        if mapping.subscribed != subscribed && self.source_run.run.syncs_changes {
            if let Some(local) = self.mapped_folder(sync.folder_key).filter(|_| mapping.is_created)
            {
                self.subscribe(local, subscribed).await?;
            }
            self.ledger.record(LedgerRecord::Folder(
                sync.folder_key,
                Some(FolderMapping { subscribed, ..mapping }),
            ));
        }
        Ok(())
    }

    async fn subscribe(&self, folder: &Folder, subscribed: bool) -> Result<(), RunError> {
        if folder.subscribed != subscribed {
            self.source_run.run.target.client().subscribe(&folder.name, subscribed).await?;
        }
        Ok(())
    }

    /// Returns the local folder for new messages. A folder that was deleted locally is recreated
    /// only when there are such messages.
    pub(super) async fn target_folder(
        &mut self,
        sync: &FolderSync<'_>,
    ) -> Result<Folder, RunError> {
        if let Some(local) = self.mapped_folder(sync.folder_key) {
            return Ok(local.clone());
        }
        let client = self.source_run.run.target.client();
        let subscribed = sync.folder.subscribed;
        let found = client.folder(&sync.name).await;
        let is_created = matches!(found, Err(CallError::Refused(Refusal::NoSuchFolder)));
        let local = match is_created {
            true => client.create_folder(&sync.name, FolderUse::None).await?,
            false => found?,
        };
        if is_created || subscribed {
            self.subscribe(&local, subscribed).await?;
        }
        let mapping = FolderMapping {
            origin: self.source_run.origin,
            target: local.id.0,
            is_created,
            subscribed,
            ..FolderMapping::default()
        };
        self.ledger.record(LedgerRecord::Folder(sync.folder_key, Some(mapping)));
        self.local_folders.insert(local.id.0, local.clone());
        Ok(local)
    }

    /// Deletes the local folders that the migration created for source folders that no longer
    /// exist, provided that they are empty.
    pub(super) async fn remove_folders(
        &mut self,
        listed: &HashSet<ShortHash>,
    ) -> Result<(), RunError> {
        let (source_run, target) = (self.source_run, &self.source_run.run.target);
        let mut gone = Vec::new();
        for (id, state) in &self.ledger.folders {
            let is_empty = state.messages.is_empty() && state.objects.is_empty();
            let is_own = state.mapping.origin == source_run.origin
                && self.local_folders.contains_key(&state.mapping.target);
            if is_empty && is_own && !listed.contains(id) {
                gone.push((*id, state.mapping.clone()));
            }
        }
        if gone.is_empty() {
            return Ok(());
        }
        let states = self.ledger.folders.iter().filter(|(id, _)| listed.contains(id));
        let used: HashSet<u64> = states.map(|(_, state)| state.mapping.target).collect();
        let created: HashSet<u64> =
            gone.iter().filter(|it| it.1.is_created).map(|it| it.1.target).collect();
        // Children are deleted before their parents.
        for local in target.mail_folders().await?.into_iter().rev() {
            if created.contains(&local.id.0)
                && !used.contains(&local.id.0)
                && local.exists == 0
                && split_refusal(target.client().remove_empty_folder(local.id).await)?.is_ok()
            {
                split_refusal(self.subscribe(&local, false).await)?.ok();
                source_run.run.tracker.add_synced(1);
            }
        }
        gone.into_iter().for_each(|(id, _)| self.ledger.record(LedgerRecord::Folder(id, None)));
        Ok(())
    }
}
