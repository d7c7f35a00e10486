//! Applies changes in the source to messages that have already been imported. Each step is
//! idempotent, so it is recorded in the ledger after it has been applied.

use std::collections::{BTreeMap, HashMap};

use posthouse_import::SourceItem;
use posthouse_store::{FlagChange, Flags, FolderId, Uid, UidSet};

use super::{FolderSync, MailImporter, Matching, MissingMessage, store_flags};
use crate::{
    context::SMALL_DELETION_LIMIT,
    ledger::{ImportedMessage, LedgerRecord, ShortHash, shorten},
    target::{RunError, empty_if_folder_is_gone},
};

/// Maximum number of messages in one store request.
const BATCH_SIZE: usize = 1000;

/// Returns the flags that `one` has and `other` lacks.
fn flags_difference(one: &Flags, other: &Flags) -> (u8, Vec<String>) {
    let is_new = |word: &&String| !other.keywords.iter().any(|it| it.eq_ignore_ascii_case(word));
    (one.system & !other.system, one.keywords.iter().filter(is_new).cloned().collect())
}

impl MailImporter<'_> {
    /// Applies flag changes from the source. Only the difference is applied, so that local flag
    /// changes are preserved.
    pub(super) async fn sync_flags<'e>(
        &mut self,
        folder_key: ShortHash,
        entries: impl IntoIterator<Item = &'e SourceItem>,
    ) -> Result<(), RunError> {
        let (run, mut records) = (self.source_run.run, Vec::new());
        let mut changes = BTreeMap::<_, Vec<Uid>>::new();
        for entry in entries {
            let Some(before) = self.imported_message(folder_key, entry).filter(|it| it.is_imported)
            else {
                continue;
            };
            let (now, (folder, uid)) = (store_flags(entry), before.location);
            if now == before.flags {
                continue;
            }
            for (adds, which) in [
                (false, flags_difference(&before.flags, &now)),
                (true, flags_difference(&now, &before.flags)),
            ] {
                if which != (0, Vec::new()) && self.local_folders.contains_key(&folder) {
                    changes.entry((adds, folder, which)).or_default().push(uid);
                }
            }
            let imported = ImportedMessage { flags: now, ..before.clone() };
            records.push(LedgerRecord::Message(folder_key, entry.key.clone(), Some(imported)));
        }
        for ((adds, folder, (system, keywords)), uids) in changes {
            for uids in uids.chunks(BATCH_SIZE) {
                let uids = UidSet::from_uids(uids.iter().copied());
                let change = if adds { FlagChange::Add } else { FlagChange::Remove };
                let flags = Flags { system, keywords: keywords.clone() };
                let call =
                    run.target.client().set_flags(FolderId(folder), uids, change, flags, None);
                run.throttle.run(0, call).await?;
            }
        }
        run.tracker.add_synced(records.len());
        for record in records {
            self.ledger.record(record);
            self.ledger.flush_if_full().await?;
        }
        Ok(())
    }

    /// Removes and returns a missing message with this content hash, preferably one from the same
    /// folder.
    pub(super) fn take_missing(
        &mut self,
        folder_key: ShortHash,
        hash: ShortHash,
    ) -> Option<MissingMessage> {
        let all = self.missing.get_mut(&hash)?;
        let same = all.iter().rposition(|missing| missing.folder_key == folder_key);
        let found = all.swap_remove(same.or_else(|| all.iter().rposition(|it| it.is_complete))?);
        if all.is_empty() {
            self.missing.remove(&hash);
        }
        Some(found)
    }

    /// Handles messages that have a new key in the source. They are also moved locally, unless they
    /// were already moved or deleted locally.
    pub(super) async fn sync_moves(
        &mut self,
        sync: &FolderSync<'_>,
        mut moved: Vec<(&SourceItem, MissingMessage)>,
    ) -> Result<(), RunError> {
        let run = self.source_run.run;
        let should_move = |it: &MissingMessage| {
            run.syncs_changes && it.imported.is_imported && it.folder_key != sync.folder_key
        };
        let mut from = BTreeMap::<u64, Vec<Uid>>::new();
        for (_, missing) in moved.iter().filter(|(_, missing)| should_move(missing)) {
            from.entry(missing.imported.location.0).or_default().push(missing.imported.location.1);
        }
        let mut locations = HashMap::new();
        for (folder, uids) in from {
            let target = self.target_folder(sync).await?;
            if folder == target.id.0 || !self.local_folders.contains_key(&folder) {
                continue;
            }
            // The target's messages are loaded before the move, or the moved messages would be
            // mistaken for messages from another source.
            self.unmatched_messages(target.id.0, Matching::of(sync.folder)).await?;
            let uids = UidSet::from_uids(uids);
            let call = run.target.client().move_items(FolderId(folder), uids, &target.name);
            let uids = run.throttle.run(0, call).await?.uids;
            run.tracker.add_synced(uids.len());
            locations
                .extend(uids.into_iter().map(|(old, new)| ((folder, old), (target.id.0, new))));
        }
        for (entry, missing) in &mut moved {
            let target = self
                .mapped_folder(sync.folder_key)
                .map(|local| local.id.0)
                .filter(|_| should_move(missing));
            let imported = &mut missing.imported;
            if let Some(location) = locations.get(&imported.location) {
                imported.location = *location;
            } else if let Some(target) = target.filter(|target| *target != imported.location.0) {
                // An earlier run may have moved the message and ended before it could record that.
                let uid = self
                    .unmatched_messages(target, Matching::Content)
                    .await?
                    .get_mut(&imported.hash)
                    .and_then(Vec::pop);
                imported.location = uid.map_or(imported.location, |(uid, _)| (target, uid));
            }
            self.ledger.record(LedgerRecord::Message(
                missing.folder_key,
                missing.key.clone(),
                None,
            ));
            self.ledger.record(LedgerRecord::Message(
                sync.folder_key,
                entry.key.clone(),
                Some(imported.clone()),
            ));
        }
        if run.syncs_changes {
            let entries: Vec<&SourceItem> = moved.iter().map(|(entry, _)| *entry).collect();
            self.sync_flags(sync.folder_key, entries).await?;
        }
        Ok(())
    }

    /// Excludes from deletion the folders that have lost all their messages. Such a folder may be
    /// temporarily unavailable on the source server, and after the final run nothing would import
    /// it again.
    fn protect_emptied_folders(&self, gone: &mut Vec<MissingMessage>) {
        let mut emptied = BTreeMap::<ShortHash, usize>::new();
        gone.iter().for_each(|missing| *emptied.entry(missing.folder_key).or_default() += 1);
        emptied.retain(|folder_key, count| {
            let had = self.ledger.folders.get(folder_key).map(|it| it.messages.len());
            *count > SMALL_DELETION_LIMIT
                && had == Some(*count)
                && !self.trash_folders.contains(folder_key)
        });
        for (folder_key, count) in &emptied {
            let folder = self.mapped_folder(*folder_key).map_or("", |local| &local.name);
            let reason = "they were deleted on the source server but are kept here: the final \
                run never empties a folder";
            self.source_run.run.tracker.report_warning(
                folder,
                &format!("all {count} messages"),
                reason,
            );
        }
        gone.retain(|missing| !emptied.contains_key(&missing.folder_key));
    }

    /// Deletes the local copies of the messages that were not found in any source folder.
    pub(super) async fn remove_missing(&mut self) -> Result<(), RunError> {
        let (source_run, run) = (self.source_run, self.source_run.run);
        let mut gone: Vec<_> = std::mem::take(&mut self.missing).into_values().flatten().collect();
        gone.retain(|missing| {
            missing.may_delete && !self.failed_sizes.contains(&missing.imported.size)
        });
        let states = self.ledger.folders.iter();
        let kept = states.filter(|(id, it)| {
            it.mapping.origin == source_run.origin
                && !it.mapping.is_skipped
                && !self.trash_folders.contains(id)
        });
        let total = kept.map(|(_, state)| state.messages.len()).sum();
        let count =
            gone.iter().filter(|missing| !self.trash_folders.contains(&missing.folder_key)).count();
        if source_run.is_mass_deletion(count, total, "messages") {
            return Ok(());
        }
        if run.is_final {
            self.protect_emptied_folders(&mut gone);
        }
        gone.sort_unstable_by_key(|missing| missing.imported.location);
        let folders = gone.chunk_by(|a, b| a.imported.location.0 == b.imported.location.0);
        for batch in folders.flat_map(|all| all.chunks(BATCH_SIZE)).collect::<Vec<_>>() {
            let local = batch.iter().map(|it| &it.imported).filter(|it| it.is_imported);
            let hashes: HashMap<Uid, ShortHash> =
                local.map(|it| (it.location.1, it.hash)).collect();
            let folder = batch.first().map(|missing| FolderId(missing.imported.location.0));
            if let Some(folder) = folder.filter(|folder| self.local_folders.contains_key(&folder.0))
            {
                // The hash is verified, so that no other message is deleted, whatever has happened
                // to the mailbox.
                let mut items =
                    run.target.items(folder, &UidSet::from_uids(hashes.keys().copied())).await?;
                items.retain(|item| hashes.get(&item.uid) == Some(&shorten(item.body)));
                let uids = UidSet::from_uids(items.iter().map(|item| item.uid));
                let call = run.target.client().remove_items(folder, uids);
                let removed = run.throttle.run(0, call).await.map(|_| items.len());
                run.tracker.add_synced(empty_if_folder_is_gone(removed)?);
            }
            for missing in batch {
                self.ledger.record(LedgerRecord::Message(
                    missing.folder_key,
                    missing.key.clone(),
                    None,
                ));
            }
            self.ledger.flush_if_full().await?;
        }
        Ok(())
    }
}
