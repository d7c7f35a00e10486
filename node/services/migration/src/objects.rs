//! Imports the calendars and address books of one source. Objects are identified by UID, and local
//! changes and deletions are preserved.

mod counts;
mod folders;
mod series;
mod sync_states;

use std::collections::{HashMap, HashSet};

use futures_util::future::join_all;
use posthouse_cluster::failpoint;
use posthouse_import::{FetchResult, FolderRole, SourceError, SourceFolder, SourceItem};
use posthouse_store::{
    BodyHash, CallResult, FolderId, ObjectFolder, ObjectKind, ObjectPut, Precondition, Refusal,
};

use self::counts::{Outstanding, kind_of_folder, kind_of_object};
use crate::{
    MigrationAmount, MigrationJob,
    context::SourceRun,
    entries::{self, ParsedFile},
    ledger::{ImportedItem, ImportedObject, Ledger, LedgerRecord, ShortHash, hash, shorten},
    permissions::SharedFolder,
    retry::{RetryingSource, batches},
    target::{RemainingQuota, RunError, split_refusal, unexpected_response},
    tracker::{describe_item, display_name},
};

/// Maximum number of objects in one source item.
const MAX_OBJECTS: usize = 200_000;
/// The number of objects that are stored concurrently, so that they share disk syncs.
const WRITE_CONCURRENCY: usize = 64;

const KEPT: &str = "the item differs on the source server: the version on this server is kept";

enum Plan {
    Store(ObjectPut),
    /// The object has also been changed on this server.
    KeepLocal,
    Nothing,
}

/// The objects in a source item, or the reason why the item cannot be read.
type ParsedItem = Result<ParsedFile, String>;

/// A source folder that is being synchronised.
struct FolderSync<'a> {
    folder: &'a SourceFolder,
    folder_key: ShortHash,
    /// The folder is imported into the user's default folder of its kind.
    is_default: bool,
}

struct ObjectImporter<'a> {
    source_run: &'a SourceRun<'a>,
    ledger: &'a mut Ledger,
    local_folders: Vec<ObjectFolder>,
    /// For each local folder, the resource name and content hash by UID. They are loaded on first
    /// use.
    stored: HashMap<u64, HashMap<String, (String, BodyHash)>>,
    /// The objects that earlier runs imported, by UID, each with its local folders and its content
    /// hash in the source.
    previously_imported: HashMap<String, Vec<(u64, ShortHash)>>,
    /// The sync state of each folder that this run has listed.
    sync_states: HashMap<ShortHash, String>,
    outstanding: Outstanding,
    /// Whether the source was read completely.
    is_complete: bool,
}

/// Returns the resource name for an imported object.
fn resource_name(ident: &str, is_card: bool) -> String {
    format!("moved-{}.{}", hash(ident.as_bytes()).simple(), if is_card { "vcf" } else { "ics" })
}

/// Parses a fetched item into objects. A calendar object that a server stores as a single resource
/// keeps its exact bytes.
fn parse_item(fetched: FetchResult, is_cards: bool, is_server: bool) -> ParsedItem {
    let text = match fetched {
        FetchResult::Bytes(text) => text,
        FetchResult::Gone => return Err("the source listed the item but did not return it".into()),
        FetchResult::Unreadable(reason) => return Err(reason),
    };
    let single = (is_server && !is_cards).then(|| entries::parse_single_object(text.to_vec()));
    let found = match single {
        Some(Ok(entry)) => Ok(ParsedFile { objects: vec![Ok(entry)], ..ParsedFile::default() }),
        _ if is_cards => entries::parse_contacts(&text, MAX_OBJECTS),
        _ => entries::parse_calendar(&text, MAX_OBJECTS),
    };
    found.map_err(|error| error.to_string())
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
    let (run, mut previously_imported) = (source_run.run, HashMap::<_, Vec<_>>::new());
    let states =
        ledger.folders.values().filter(|it| !source_run.other_sources.contains(&it.mapping.origin));
    for it in states.flat_map(|state| state.objects.values()).flat_map(|item| &item.objects) {
        previously_imported.entry(it.ident.clone()).or_default().push((it.folder, it.hash));
    }
    // Public folders have no default ones: each has its own name and permissions.
    let is_public = run.owner().is_some_and(|owner| owner.is_public());
    let local_folders = match is_public {
        true => run.target.client().object_folders(None).await?,
        false => run.target.client().object_folders_with_defaults(None).await?,
    };
    let (stored, is_complete) = (HashMap::new(), source_run.is_complete);
    let mut importer = ObjectImporter {
        source_run,
        ledger,
        local_folders,
        stored,
        previously_imported,
        sync_states: HashMap::new(),
        outstanding: Outstanding::default(),
        is_complete,
    };
    let (mut listed, mut superseded) = (HashMap::new(), Vec::new());
    for (folder, is_default) in
        folders.iter().zip(folders::default_folders(folders, source_run.is_server))
    {
        let is_default = !is_public && source.is_default_folder(folder).unwrap_or(is_default);
        let sync = FolderSync { folder, folder_key: source_run.folder_key(folder), is_default };
        let reason = match importer.import_folder(source, &sync, &mut superseded).await {
            Ok(keys) => {
                importer.report_counts(&sync, &keys);
                listed.insert(sync.folder_key, keys);
                continue;
            }
            Err(RunError::Source(SourceError::FolderUnreadable(reason))) => reason,
            Err(RunError::Refused(refusal)) => format!("this server rejected it: {refusal}"),
            Err(other) => return Err(other),
        };
        importer.is_complete = false;
        importer.outstanding = Outstanding::default();
        run.tracker.report_missing(&display_name(folder), "the folder", &reason);
    }
    if run.job == MigrationJob::Copy && run.syncs_changes && importer.is_complete {
        importer.remove_missing(&listed, superseded).await?;
    }
    listed.iter().for_each(|(folder_key, keys)| importer.record_sync_state(*folder_key, keys));
    importer.sync_permissions(source, folders).await;
    Ok(())
}

impl ObjectImporter<'_> {
    fn imported_item(&self, folder_key: ShortHash, entry: &SourceItem) -> Option<&ImportedItem> {
        self.ledger.folders.get(&folder_key)?.objects.get(&entry.key)
    }

    /// Converts the sharees of each folder to shares. This follows the import, because the objects
    /// show which local folders were filled from several source folders.
    async fn sync_permissions(&mut self, source: &mut RetryingSource, folders: &[SourceFolder]) {
        let (source_run, run) = (self.source_run, self.source_run.run);
        let mut filled_from = HashMap::<u64, HashSet<ShortHash>>::new();
        let states = self.ledger.folders.iter();
        for (key, state) in states.filter(|(_, it)| it.mapping.origin == source_run.origin) {
            for object in state.objects.values().flat_map(|item| &item.objects) {
                filled_from.entry(object.folder).or_default().insert(*key);
            }
        }
        for folder in folders {
            let folder_key = source_run.folder_key(folder);
            let target = self.ledger.folders.get(&folder_key).map(|it| it.mapping.target);
            let mut sources = target.and_then(|id| filled_from.get(&id)).into_iter().flatten();
            let is_merged = sources.any(|key| *key != folder_key);
            let exists_locally = self.local_folders.iter().any(|it| Some(it.id.0) == target);
            let shared = SharedFolder { folder, folder_key, is_merged, exists_locally };
            run.tracker.for_settings(shared.sync_permissions(run, source, self.ledger)).await;
            let Some(state) = self.ledger.folders.get(&folder_key) else { continue };
            let mut objects = state.objects.values().flat_map(|item| &item.objects);
            if !state.mapping.shares.is_empty() && objects.any(|it| Some(it.folder) != target) {
                let reason = "they are stored in a separate folder, to which the permissions were \
                    not applied: share it manually if appropriate";
                run.tracker.report_missing(&display_name(folder), "the tasks or notes", reason);
            }
        }
    }

    /// Imports one folder and returns the keys of its items. Objects that changed items no longer
    /// contain are added to `superseded`.
    async fn import_folder(
        &mut self,
        source: &mut RetryingSource,
        sync: &FolderSync<'_>,
        superseded: &mut Vec<ImportedObject>,
    ) -> Result<HashSet<String>, RunError> {
        let (run, folder) = (self.source_run.run, sync.folder);
        let listing = self.list(source, sync).await?;
        run.tracker.report_problems(&display_name(folder), &listing.problems);
        // The notes of a server describe its list of folders, and have been reported with it.
        if !self.source_run.is_server {
            run.tracker.report_notes(&display_name(folder), &source.notes());
        }
        self.is_complete &= listing.problems.is_empty();
        let is_listing_complete = listing.problems.is_empty();
        let (mut entries, name) = (listing.items, self.local_name(sync));
        let keys = entries.iter().map(|entry| entry.key.clone()).collect();
        let found = MigrationAmount::from_items(folder, &entries);
        let mut series = self.select_items(sync, &mut entries, is_listing_complete);
        self.repeat_notes(sync, &series);
        run.tracker.add_folder(folder, &name, found, MigrationAmount::from_items(folder, &entries));
        if run.job == MigrationJob::Copy && !self.ledger.folders.contains_key(&sync.folder_key) {
            self.target_folder(sync, None).await?;
        }
        if run.job == MigrationJob::Copy && run.syncs_changes {
            self.follow_name(sync).await?;
        }
        if run.job == MigrationJob::Survey {
            let unknown =
                entries.iter().filter(|it| self.imported_item(sync.folder_key, it).is_none());
            (0..unknown.count())
                .for_each(|_| self.outstanding.add_other(kind_of_folder(folder.role)));
            return Ok(keys);
        }
        for batch in batches(&entries) {
            let single = series.hold(self.fetch_parsed(source, folder, batch).await?);
            self.store(source, sync, single, superseded).await?;
            if series.is_full() {
                self.store_series(source, sync, &mut series, superseded).await?;
            }
            run.tracker.add_processed(folder, batch);
            self.ledger.flush().await?;
        }
        self.store_series(source, sync, &mut series, superseded).await?;
        Ok(keys)
    }

    async fn fetch_parsed(
        &self,
        source: &mut RetryingSource,
        folder: &SourceFolder,
        batch: &[SourceItem],
    ) -> Result<Vec<(SourceItem, ParsedItem)>, RunError> {
        let fetched = source.fetch(folder, batch, &[]).await?;
        let is_cards = folder.role == FolderRole::Contacts;
        let is_server = self.source_run.is_server;
        let reading =
            move || fetched.into_iter().map(|it| parse_item(it, is_cards, is_server)).collect();
        let all: Vec<_> =
            tokio::task::spawn_blocking(reading).await.or_else(|_| unexpected_response())?;
        Ok(batch.iter().cloned().zip(all).collect())
    }

    async fn store(
        &mut self,
        source: &mut RetryingSource,
        sync: &FolderSync<'_>,
        all: Vec<(SourceItem, ParsedItem)>,
        superseded: &mut Vec<ImportedObject>,
    ) -> Result<(), RunError> {
        let (run, folder) = (self.source_run.run, display_name(sync.folder));
        let mut items = Vec::new();
        // Each change lists the positions of the items that contain its object.
        let mut changes: Vec<(Vec<usize>, _, _, _)> = Vec::new();
        let mut planned = HashMap::<_, usize>::new();
        for (entry, found) in all {
            let ParsedFile { objects, warnings, .. } = found.unwrap_or_else(|reason| ParsedFile {
                objects: vec![Err((String::new(), reason))],
                ..ParsedFile::default()
            });
            let notes = source.take_conversion_notes(&entry.key).into_iter();
            let notes = notes.map(|note| (note.subject, note.reason));
            let notes: Vec<_> =
                notes.chain(warnings.into_iter().map(|it| (it.subject, it.reason))).collect();
            for (subject, reason) in &notes {
                run.tracker.report_warning(&folder, subject, reason);
            }
            let mut item =
                ImportedItem { version: Some(entry.version.clone()), objects: Vec::new(), notes };
            for found in objects {
                match found {
                    Err((label, reason)) => {
                        let what = format!("{label} {}", describe_item(sync.folder, &entry));
                        run.tracker.report_missing(&folder, what.trim(), &reason);
                        item.version = None;
                        self.outstanding.add_other(kind_of_folder(sync.folder.role));
                    }
                    Ok(object) if run.job != MigrationJob::Copy => {
                        self.outstanding.add_read(&object)
                    }
                    Ok(object) => {
                        let (record, label) =
                            (self.ledger_record(sync, &object).await?, object.label.clone());
                        if let Some(&at) = planned.get(&record.hash) {
                            changes[at].0.push(items.len());
                            continue;
                        }
                        let kind = kind_of_object(&object);
                        match self.plan_change(&record, object).await? {
                            Plan::Store(change) => {
                                planned.insert(record.hash, changes.len());
                                changes.push((vec![items.len()], record, (label, kind), change));
                            }
                            Plan::KeepLocal => {
                                run.tracker.report_warning(&folder, &label, KEPT);
                                item.notes.push((label, KEPT.to_owned()));
                                item.objects.push(record);
                            }
                            Plan::Nothing => item.objects.push(record),
                        }
                    }
                }
            }
            items.push((entry, item));
        }
        while !changes.is_empty() {
            let batch: Vec<_> =
                changes.drain(changes.len().saturating_sub(WRITE_CONCURRENCY)..).collect();
            let client = run.target.client();
            let (about, requests): (Vec<_>, Vec<_>) = batch
                .into_iter()
                .map(|(at, record, label, put)| ((at, record, label), client.put_object(put)))
                .unzip();
            for ((positions, record, (label, kind)), response) in
                about.into_iter().zip(self.apply_changes(requests).await?)
            {
                let reason = match response {
                    None => {
                        run.tracker.progress.lock().imported.objects += 1;
                        positions.iter().for_each(|at| items[*at].1.objects.push(record.clone()));
                        continue;
                    }
                    Some(Refusal::OverQuota(_)) => RemainingQuota::FULL_MESSAGE.to_owned(),
                    Some(Refusal::PreconditionFailed | Refusal::UidConflict(_)) => {
                        "another item has the same UID".into()
                    }
                    Some(other) => other.to_string(),
                };
                run.tracker.report_missing(&folder, &label, &reason);
                self.outstanding.add_other(kind);
                positions.iter().for_each(|at| items[*at].1.version = None);
            }
        }
        if !planned.is_empty() {
            failpoint::hit("migration-objects-stored");
        }
        for (entry, item) in items.into_iter().filter(|_| run.job == MigrationJob::Copy) {
            self.record_item(sync, &entry, item, superseded);
        }
        Ok(())
    }

    /// Records an item in the ledger, and adds the objects that it no longer has to `superseded`.
    fn record_item(
        &mut self,
        sync: &FolderSync<'_>,
        entry: &SourceItem,
        mut item: ImportedItem,
        superseded: &mut Vec<ImportedObject>,
    ) {
        let old = self
            .imported_item(sync.folder_key, entry)
            .map(|it| it.objects.clone())
            .unwrap_or_default();
        let now: HashSet<_> = item.objects.iter().map(|it| (it.folder, it.ident.clone())).collect();
        let old = old.into_iter().filter(|it| !now.contains(&(it.folder, it.ident.clone())));
        // Objects of an item that could not be imported completely are not treated as deleted.
        if item.version.is_some() {
            superseded.extend(old)
        } else {
            item.objects.extend(old)
        }
        if self.imported_item(sync.folder_key, entry) != Some(&item) {
            self.ledger.record(LedgerRecord::Objects(
                sync.folder_key,
                entry.key.clone(),
                Some(item),
            ));
        }
    }

    /// Applies the changes concurrently, and returns the refusal, if any, for each.
    async fn apply_changes<T>(
        &self,
        calls: Vec<impl Future<Output = CallResult<T>>>,
    ) -> Result<Vec<Option<Refusal>>, RunError> {
        let responses = self.source_run.run.throttle.run(0, join_all(calls)).await;
        responses.into_iter().map(|response| Ok(split_refusal(response)?.err())).collect()
    }

    async fn ledger_record(
        &mut self,
        sync: &FolderSync<'_>,
        object: &entries::ParsedObject,
    ) -> Result<ImportedObject, RunError> {
        let (ident, hash) = (object.metadata.ident.clone(), shorten(object.hash));
        // A calendar that was deleted locally is not recreated for objects that it already
        // contained.
        let mapped = self.ledger.folders.get(&sync.folder_key).map(|state| state.mapping.target);
        let is_gone = |folder: &u64| self.local_folders.iter().all(|local| local.id.0 != *folder);
        let had = |folder: &u64| {
            self.previously_imported
                .get(&ident)
                .is_some_and(|all| all.iter().any(|it| it.0 == *folder))
        };
        let folder = match mapped.filter(is_gone).filter(had) {
            Some(folder) => folder,
            None => self.target_folder(sync, Some(object.metadata.kind)).await?,
        };
        Ok(ImportedObject { ident, folder, hash })
    }

    /// Decides what happens to an object that is new or has changed in the source.
    async fn plan_change(
        &mut self,
        record: &ImportedObject,
        object: entries::ParsedObject,
    ) -> Result<Plan, RunError> {
        let (run, folder) = (self.source_run.run, FolderId(record.folder));
        let previously_imported =
            self.previously_imported.get(&record.ident).cloned().unwrap_or_default();
        // There are several hashes if the object was merged from several items.
        let in_folder = previously_imported.iter().filter(|it| it.0 == record.folder);
        let hashes: HashSet<ShortHash> = in_folder.map(|it| it.1).collect();
        let Some((name, body)) =
            self.stored_objects(record.folder).await?.get(&record.ident).cloned()
        else {
            for (folder, _) in previously_imported {
                if !self.stored_objects(folder).await?.contains_key(&record.ident) {
                    // The object was deleted or moved locally.
                    return Ok(Plan::Nothing);
                }
            }
            let is_card = matches!(object.metadata.kind, ObjectKind::Contact | ObjectKind::Group);
            return Ok(Plan::Store(object.into_put(
                folder,
                resource_name(&record.ident, is_card),
                Precondition::NotExists,
            )));
        };
        if body == object.hash || hashes == HashSet::from([record.hash]) {
            return Ok(Plan::Nothing);
        }
        let is_untouched = hashes.contains(&shorten(body));
        if run.syncs_changes && (is_untouched || self.is_newer(record, &object).await?) {
            return Ok(Plan::Store(object.into_put(folder, name, Precondition::Body(body))));
        }
        Ok(Plan::KeepLocal)
    }

    async fn remove_missing(
        &mut self,
        listed: &HashMap<ShortHash, HashSet<String>>,
        mut gone: Vec<ImportedObject>,
    ) -> Result<(), RunError> {
        let (source_run, mut records, mut retained) = (self.source_run, Vec::new(), HashSet::new());
        let mut skipped = HashSet::new();
        for (id, state) in &self.ledger.folders {
            for (key, item) in &state.objects {
                let is_listed =
                    listed.get(id).map_or(!source_run.is_server, |keys| keys.contains(key));
                if source_run.is_skipped(&state.mapping) {
                    skipped.extend(item.objects.iter().map(|it| (it.folder, it.ident.clone())));
                } else if is_listed || state.mapping.origin != source_run.origin {
                    retained.extend(item.objects.iter().map(|it| (it.folder, it.ident.clone())));
                } else {
                    gone.extend(item.objects.iter().cloned());
                    records.push(LedgerRecord::Objects(*id, key.clone(), None));
                }
            }
        }
        gone.retain(|it| {
            let key = (it.folder, it.ident.clone());
            !retained.contains(&key) && !skipped.contains(&key)
        });
        if source_run.is_mass_deletion(
            gone.len(),
            gone.len() + retained.len(),
            "events and contacts",
        ) {
            return Ok(());
        }
        let mut changes = Vec::new();
        for it in gone {
            let stored = self.stored_objects(it.folder).await?.get(&it.ident).cloned();
            let is_imported = |name: &str| {
                [true, false].iter().any(|card| resource_name(&it.ident, *card) == name)
            };
            if let Some((name, body)) =
                stored.filter(|(name, body)| shorten(*body) == it.hash && is_imported(name))
            {
                changes.push((FolderId(it.folder), name, Precondition::Body(body)));
            }
        }
        let client = source_run.run.target.client();
        for batch in changes.chunks(WRITE_CONCURRENCY) {
            let mut calls = Vec::new();
            for (folder, name, precondition) in batch {
                calls.push(client.remove_object(*folder, name, *precondition, Vec::new()));
            }
            let responses = self.apply_changes(calls).await?;
            source_run
                .run
                .tracker
                .add_synced(responses.iter().filter(|refusal| refusal.is_none()).count());
        }
        records.into_iter().for_each(|record| self.ledger.record(record));
        Ok(())
    }
}
