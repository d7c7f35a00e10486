//! Avoids listing a calendar or an address book in which nothing has changed. The ledger has a sync
//! state for a folder only while its records equal the items for which that state stands.

use std::collections::HashSet;

use posthouse_import::{Listing, SourceItem};

use super::{FolderSync, ObjectImporter};
use crate::{
    MigrationJob,
    ledger::{FolderMapping, LedgerRecord, ShortHash},
    retry::RetryingSource,
    target::RunError,
};

impl ObjectImporter<'_> {
    /// Returns the items of a folder, from the ledger if the source confirms that it is current.
    pub(super) async fn list(
        &mut self,
        source: &mut RetryingSource,
        sync: &FolderSync<'_>,
    ) -> Result<Listing<SourceItem>, RunError> {
        if let Some(state) = self.ledger.folders.get(&sync.folder_key)
            && let Some(sync_state) = &state.mapping.sync_state
            && source.is_unchanged(sync.folder, sync_state).await
        {
            let recorded = state.objects.iter().map(|(key, item)| SourceItem {
                key: key.clone(),
                version: item.version.clone().unwrap_or_default(),
                ..SourceItem::default()
            });
            let mut items: Vec<_> = recorded.collect();
            // The order of the report's remarks must not vary between runs.
            items.sort_by(|a, b| a.key.cmp(&b.key));
            return Ok(items.into());
        }
        self.set_sync_state(sync.folder_key, None);
        let listing = source.list(sync.folder).await?;
        self.sync_states.extend(source.sync_state().map(|state| (sync.folder_key, state)));
        Ok(listing)
    }

    /// Records the sync state of a folder if exactly the listed items have been imported.
    pub(super) fn record_sync_state(&mut self, folder_key: ShortHash, listed: &HashSet<String>) {
        let is_current = self.ledger.folders.get(&folder_key).is_some_and(|state| {
            state.objects.len() == listed.len()
                && state
                    .objects
                    .iter()
                    .all(|(key, it)| it.version.is_some() && listed.contains(key))
        });
        if let Some(sync_state) = self.sync_states.remove(&folder_key).filter(|_| is_current) {
            self.set_sync_state(folder_key, Some(sync_state));
        }
    }

    fn set_sync_state(&mut self, folder_key: ShortHash, sync_state: Option<String>) {
        let mapping = self.ledger.folders.get(&folder_key).map(|state| &state.mapping);
        if self.source_run.run.job == MigrationJob::Copy
            && let Some(mapping) = mapping.filter(|it| it.sync_state != sync_state)
        {
            let mapping = FolderMapping { sync_state, ..mapping.clone() };
            self.ledger.record(LedgerRecord::Folder(folder_key, Some(mapping)));
        }
    }
}
