//! Imports the mail of one source. All folders are first compared with the ledger, and then new
//! items are fetched. The content hash may show that a new item is a message that is missing
//! elsewhere, because it was moved or renumbered, or one that already exists locally. Messages that
//! are still missing afterwards were deleted in the source.

mod append;
mod contents;
mod dry_run;
mod folders;
mod matching;
mod report;
mod sync_changes;

use std::collections::{HashMap, HashSet};

use posthouse_import::{Listing, SourceError, SourceFolder, SourceItem};
use posthouse_store::{Flags, FolderId, FolderUse, UidSet};

use crate::{
    MigrationAmount, MigrationJob,
    context::SourceRun,
    folder_names::{map_names, special_uses},
    ledger::{ImportedMessage, Ledger, ShortHash},
    permissions::SharedFolder,
    retry::{RetryingSource, batches},
    target::{RemainingQuota, RunError, empty_if_folder_is_gone},
    tracker::{describe_item, display_name},
};
pub(crate) use append::recover;
use matching::{Candidates, Matching};

/// A source folder that is being synchronised.
struct FolderSync<'a> {
    folder: &'a SourceFolder,
    folder_key: ShortHash,
    /// The local name to use if the folder has to be created.
    name: String,
    /// Whether the local folder also contains the messages of another source folder.
    is_merged: bool,
    /// The number of new messages at the time of the comparison.
    new: u64,
    /// The listing used for the comparison was complete.
    is_complete: bool,
}

/// An imported message that the source no longer lists.
struct MissingMessage {
    folder_key: ShortHash,
    key: String,
    imported: ImportedMessage,
    /// The message's folder was listed completely, or no longer exists.
    is_complete: bool,
    /// The local copy is deleted unless the message is found elsewhere.
    may_delete: bool,
}

struct MailImporter<'a> {
    source_run: &'a SourceRun<'a>,
    ledger: &'a mut Ledger,
    /// The local folders, by id.
    local_folders: HashMap<u64, posthouse_store::Folder>,
    missing: HashMap<ShortHash, Vec<MissingMessage>>,
    /// For each source folder, the keys of imported messages that were absent from its last
    /// listing.
    missed: HashMap<ShortHash, HashSet<String>>,
    /// For each source folder, the number of messages in its last listing.
    listed_counts: HashMap<ShortHash, usize>,
    /// For each local folder, the messages that did not come from this source. They are loaded on
    /// first use.
    unmatched_messages: HashMap<(u64, Matching), Candidates>,
    /// The sizes of new messages that could not be imported. A missing message of the same size is
    /// not deleted locally, because it may merely have been moved in the source.
    failed_sizes: HashSet<u64>,
    /// Whether all folders were read completely.
    is_complete: bool,
    /// The Trash and Junk folders, in which deleting everything is normal.
    trash_folders: HashSet<ShortHash>,
    quota: RemainingQuota,
}

/// Returns the item's flags, without the keywords that the store would reject.
fn store_flags(entry: &SourceItem) -> Flags {
    let is_valid = |word: &&String| {
        (1..=Flags::MAX_KEYWORD_BYTES).contains(&word.len())
            && !word.contains(|c: char| c.is_whitespace() || c.is_control())
    };
    let mut keywords: Vec<_> = entry.flags.keywords.iter().filter(is_valid).cloned().collect();
    keywords.sort_unstable();
    keywords.truncate(Flags::MAX_KEYWORDS);
    Flags { system: entry.flags.system, keywords }
}

pub(crate) async fn import(
    source_run: &SourceRun<'_>,
    source: &mut RetryingSource,
    ledger: &mut Ledger,
    folders: &[SourceFolder],
) -> Result<(), RunError> {
    if folders.is_empty() {
        return Ok(());
    }
    let run = source_run.run;
    let local_folders = run.target.mail_folders().await?;
    let by_use =
        local_folders.iter().rev().map(|folder| (folder.purpose, folder.name.clone())).collect();
    let mut importer = MailImporter::new(source_run, ledger, local_folders).await?;
    let mut all = Vec::new();
    let (names, mut uses) = (map_names(folders, &by_use), HashMap::<String, usize>::new());
    names.iter().for_each(|mapped| *uses.entry(mapped.name.clone()).or_default() += 1);
    let skipped =
        importer.ledger.folders.iter().filter(|(_, it)| source_run.is_skipped(&it.mapping));
    let skipped: Vec<ShortHash> = skipped.map(|(key, _)| *key).collect();
    // The local copy of a skipped folder stays, so a folder that was merged with it remains merged.
    for local in skipped.iter().filter_map(|key| importer.mapped_folder(*key)) {
        *uses.entry(local.name.clone()).or_default() += 1;
    }
    for ((folder, mapped), purpose) in folders.iter().zip(names).zip(special_uses(folders)) {
        if mapped.is_adjusted {
            let reason = format!(
                "the name is not valid on this server, so the folder was renamed to {}",
                mapped.name
            );
            run.tracker.report_warning(&display_name(folder), "the folder name", &reason);
        }
        let mut sync = FolderSync {
            folder,
            folder_key: source_run.folder_key(folder),
            is_merged: uses[&mapped.name] > 1,
            name: mapped.name,
            new: 0,
            is_complete: false,
        };
        if matches!(purpose, Some(FolderUse::Trash | FolderUse::Junk)) {
            importer.trash_folders.insert(sync.folder_key);
        }
        let compared = importer.compare(source, &mut sync).await;
        importer.report_folder_error(folder, compared)?;
        all.push(sync);
    }
    let listed = all.iter().map(|sync| sync.folder_key).chain(skipped).collect();
    importer.mark_missing_folders(&listed);
    // A message that was moved while the folders were being listed may be in none of the listings.
    // If messages are missing in the final run, all folders are therefore listed again.
    let needs_relisting = run.is_final && !importer.missing.is_empty();
    for sync in &all {
        // A folder with missing messages is listed again, so that nothing is deleted on the
        // evidence of a single listing.
        let has_missing = run.syncs_changes
            && importer.missed.get(&sync.folder_key).is_some_and(|it| !it.is_empty());
        if sync.new == 0 && !needs_relisting && !has_missing {
            continue;
        }
        let done = match run.job {
            MigrationJob::Survey => Ok(()),
            MigrationJob::DryRun => importer.dry_run(source, sync).await,
            MigrationJob::Copy => importer.copy(source, sync).await,
        };
        importer.report_folder_error(sync.folder, done)?;
    }
    importer.report_counts();
    if run.job == MigrationJob::Copy && run.syncs_changes && importer.is_complete {
        importer.remove_missing().await?;
        importer.remove_folders(&listed).await?;
    }
    Ok(())
}

impl<'a> MailImporter<'a> {
    async fn new(
        source_run: &'a SourceRun<'a>,
        ledger: &'a mut Ledger,
        local_folders: Vec<posthouse_store::Folder>,
    ) -> Result<Self, RunError> {
        Ok(Self {
            source_run,
            ledger,
            local_folders: local_folders.into_iter().map(|folder| (folder.id.0, folder)).collect(),
            missing: HashMap::new(),
            missed: HashMap::new(),
            listed_counts: HashMap::new(),
            unmatched_messages: HashMap::new(),
            failed_sizes: HashSet::new(),
            is_complete: source_run.is_complete,
            trash_folders: HashSet::new(),
            quota: source_run.run.target.remaining_quota().await?,
        })
    }

    /// Reports an error that affects only one folder, so that the import continues. Other errors
    /// are returned.
    fn report_folder_error(
        &mut self,
        folder: &SourceFolder,
        result: Result<(), RunError>,
    ) -> Result<(), RunError> {
        let reason = match result {
            Err(RunError::Source(SourceError::FolderUnreadable(reason))) => reason,
            Err(RunError::Refused(refusal)) => format!("this server rejected it: {refusal}"),
            other => return other,
        };
        self.is_complete = false;
        self.source_run.run.tracker.report_missing(&display_name(folder), "the folder", &reason);
        Ok(())
    }

    fn imported_message(
        &self,
        folder_key: ShortHash,
        entry: &SourceItem,
    ) -> Option<&ImportedMessage> {
        self.ledger.folders.get(&folder_key)?.messages.get(&entry.key)
    }

    /// Lists a folder, counts its messages, records the missing ones and synchronises flags.
    async fn compare(
        &mut self,
        source: &mut RetryingSource,
        sync: &mut FolderSync<'_>,
    ) -> Result<(), RunError> {
        let (run, folder) = (self.source_run.run, sync.folder);
        let listing = source.list(folder).await?;
        run.tracker.report_problems(&display_name(folder), &listing.problems);
        run.tracker.report_notes(&display_name(folder), &source.notes());
        let is_complete = listing.problems.is_empty();
        self.is_complete &= is_complete;
        let new = listing
            .items
            .iter()
            .filter(|entry| self.imported_message(sync.folder_key, entry).is_none());
        let new = MigrationAmount::from_items(folder, new);
        (sync.new, sync.is_complete) = (new.messages, is_complete);
        let name = self.mapped_folder(sync.folder_key).map_or(&sync.name, |local| &local.name);
        run.tracker.add_folder(
            folder,
            name,
            MigrationAmount::from_items(folder, &listing.items),
            new,
        );
        let keys: HashSet<&str> = listing.items.iter().map(|entry| entry.key.as_str()).collect();
        self.mark_missing(sync.folder_key, &keys, is_complete, is_complete);
        self.listed_counts.insert(sync.folder_key, keys.len());
        self.repeat_changes(sync, &listing.items);
        if run.job == MigrationJob::Copy {
            self.sync_folder(sync).await?;
            if run.syncs_changes {
                self.sync_flags(sync.folder_key, &listing.items).await?;
            }
        }
        let shared = SharedFolder {
            folder,
            folder_key: sync.folder_key,
            is_merged: sync.is_merged,
            exists_locally: self.mapped_folder(sync.folder_key).is_some(),
        };
        run.tracker.for_settings(shared.sync_permissions(run, source, self.ledger)).await;
        Ok(())
    }

    /// Marks imported messages as missing if the folder's listing lacks them, and removes the mark
    /// from those that the listing contains again.
    fn mark_missing(
        &mut self,
        folder_key: ShortHash,
        listed_keys: &HashSet<&str>,
        is_complete: bool,
        may_delete: bool,
    ) {
        let missed = self.missed.entry(folder_key).or_default();
        if missed.extract_if(|key| listed_keys.contains(key.as_str())).count() > 0 {
            self.missing.retain(|_, all| {
                all.retain(|it| it.folder_key != folder_key || missed.contains(&it.key));
                !all.is_empty()
            });
        }
        let all = self
            .ledger
            .folders
            .get(&folder_key)
            .into_iter()
            .flat_map(|folder_key| &folder_key.messages);
        for (key, imported) in all.filter(|(key, _)| !listed_keys.contains(key.as_str())) {
            if !missed.insert(key.clone()) {
                continue;
            }
            let missing = MissingMessage {
                folder_key,
                key: key.clone(),
                imported: imported.clone(),
                is_complete,
                may_delete,
            };
            self.missing.entry(imported.hash).or_default().push(missing);
        }
    }

    fn mark_missing_folders(&mut self, listed: &HashSet<ShortHash>) {
        let source_run = self.source_run;
        let states = self.ledger.folders.iter().map(|(id, key)| (*id, key.mapping.origin));
        let gone = states
            .filter(|(id, of)| !listed.contains(id) && !source_run.other_sources.contains(of));
        for (key, origin) in gone.collect::<Vec<_>>() {
            let may_delete = origin == source_run.origin && source_run.is_server;
            self.mark_missing(key, &HashSet::new(), source_run.is_complete, may_delete);
        }
    }

    /// Returns the new items of a folder, except those that are too large. The folder is listed
    /// again, and may have changed since the comparison.
    async fn list_new(
        &mut self,
        source: &mut RetryingSource,
        sync: &FolderSync<'_>,
    ) -> Result<Vec<SourceItem>, RunError> {
        let Listing { items: mut entries, problems } = source.list(sync.folder).await?;
        let keys: HashSet<&str> = entries.iter().map(|entry| entry.key.as_str()).collect();
        self.mark_missing(sync.folder_key, &keys, problems.is_empty(), false);
        self.listed_counts.insert(sync.folder_key, keys.len());
        entries.retain(|entry| self.imported_message(sync.folder_key, entry).is_none());
        let (tracker, folder) = (&self.source_run.run.tracker, display_name(sync.folder));
        let fewer = sync.new.saturating_sub(entries.len() as u64);
        if sync.is_complete && !problems.is_empty() {
            tracker.report_problems(&folder, &problems);
        } else if fewer > 0 {
            let reason = "they disappeared from the source server's listing: they may have been \
                deleted in the meantime";
            tracker.report_missing(&folder, &format!("{fewer} messages"), reason);
        }
        self.is_complete &= problems.is_empty() && fewer == 0;
        let limit = self.source_run.run.max_message_size;
        for entry in entries.extract_if(.., |entry| entry.size > limit) {
            let reason = format!(
                "the message exceeds the size limit of {limit} bytes: increase \
                 smtp.max_message_bytes"
            );
            self.fail(sync, &entry, &reason);
            self.source_run.run.tracker.add_processed(sync.folder, &[entry]);
        }
        Ok(entries)
    }

    fn fail(&mut self, sync: &FolderSync<'_>, entry: &SourceItem, reason: &str) {
        self.failed_sizes.insert(entry.size);
        self.source_run.run.tracker.report_missing(
            &display_name(sync.folder),
            &describe_item(sync.folder, entry),
            reason,
        );
    }

    /// Copies the new messages of a folder. Each batch is fetched while the previous one is being
    /// stored.
    async fn copy(
        &mut self,
        source: &mut RetryingSource,
        sync: &FolderSync<'_>,
    ) -> Result<(), RunError> {
        let mut entries = self.list_new(source, sync).await?;
        self.quota = self.source_run.run.target.remaining_quota().await?;
        let target = self.mapped_folder(sync.folder_key).map(|local| local.id.0);
        if self.missing.is_empty()
            && (target.is_none()
                || self
                    .unmatched_messages(target.unwrap_or(0), Matching::of(sync.folder))
                    .await?
                    .is_empty())
        {
            // None of the items can already exist locally, so those that exceed the quota are not
            // fetched.
            let mut quota = self.quota;
            for entry in entries.extract_if(.., |entry| !quota.reserve(entry.size)) {
                self.fail(sync, &entry, RemainingQuota::FULL_MESSAGE);
                self.source_run.run.tracker.add_processed(sync.folder, &[entry]);
            }
        }
        let batches = batches(&entries);
        let mut fetched = None;
        for index in 0..=batches.len() {
            let fetch = async {
                let Some(batch) = batches.get(index) else { return Ok(None) };
                let next = batches.get(index + 1).copied().unwrap_or_default();
                source.fetch(sync.folder, batch, next).await.map(|results| Some((*batch, results)))
            };
            let store = async {
                let Some((batch, results)) = fetched.take() else { return Ok(()) };
                self.store(sync, batch, results).await
            };
            let (next, stored) = tokio::join!(fetch, store);
            stored?;
            fetched = next?;
        }
        Ok(())
    }

    async fn unmatched_messages(
        &mut self,
        folder: u64,
        matching: Matching,
    ) -> Result<&mut Candidates, RunError> {
        if !self.unmatched_messages.contains_key(&(folder, matching)) {
            let (source_run, id) = (self.source_run, FolderId(folder));
            let mut uids = source_run.run.target.uids(id).await?;
            if !uids.is_empty() {
                let states = self.ledger.folders.values();
                let states = states
                    .filter(|state| !source_run.other_sources.contains(&state.mapping.origin));
                let locations =
                    states.flat_map(|state| state.messages.values()).map(|it| it.location);
                let own =
                    locations.filter(|location| location.0 == folder).map(|location| location.1);
                uids = uids.minus(&UidSet::from_uids(own));
            }
            let mut found = Candidates::new();
            let items = source_run.run.target.client().items(id, uids, matching.parts()).await;
            let mut items = empty_if_folder_is_gone(items)?;
            // The smallest copy is preferred, so that a larger one remains for a message that needs it.
            items.sort_by_key(|item| item.size);
            for item in items.into_iter().rev() {
                found.entry(matching.key_of_item(&item)).or_default().push((item.uid, item.body));
            }
            self.unmatched_messages.insert((folder, matching), found);
        }
        Ok(self.unmatched_messages.entry((folder, matching)).or_default())
    }
}
