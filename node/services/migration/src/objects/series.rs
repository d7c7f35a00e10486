//! Merges a series with the overridden occurrences that a source keeps in items of their own. A
//! calendar can store only one object per UID (RFC 4791 §4.1).
//!
//! The ledger records the merged object for each of its items. Whenever one of them is added,
//! changed or removed, the others are fetched again.

use std::collections::{BTreeMap, HashMap, HashSet};

use posthouse_groupware::Calendar;
use posthouse_import::SourceItem;
use posthouse_store::ObjectMetadata;

use super::{FolderSync, ObjectImporter, ParsedItem};
use crate::{
    entries::{self, ParsedFile, ParsedObject},
    ledger::ImportedObject,
    retry::{RetryingSource, batches},
    target::{RunError, unexpected_response},
    tracker::display_name,
};

/// The size of the held items at which they are stored before the folder has been read to its end.
/// The next run merges a series that this separates.
const MAX_HELD_BYTES: usize = 64 << 20;

type FetchedItem = (SourceItem, ParsedItem);

/// The items of a folder that contain a series or an occurrence. They are stored last, because the
/// parts of a series can be in different batches.
#[derive(Default)]
pub(super) struct HeldSeries {
    items: Vec<FetchedItem>,
    bytes: usize,
    /// The items that need not be fetched, unless a new item adds to one of their series.
    unchanged: Vec<SourceItem>,
}

fn objects(item: &ParsedItem) -> impl Iterator<Item = &ParsedObject> {
    item.iter().flat_map(|file| file.objects.iter().flatten())
}

fn is_part_of_series(object: &ParsedObject) -> bool {
    const NAME: &[u8] = b"\nRECURRENCE-ID";
    object.metadata.flags & ObjectMetadata::RECURRING != 0
        || object.text.windows(NAME.len()).any(|text| text.eq_ignore_ascii_case(NAME))
}

fn has_master(object: &ParsedObject) -> bool {
    Calendar::parse(&object.text).is_ok_and(|calendar| {
        calendar
            .items()
            .any(|item| item.text("UID").is_some() && item.text("RECURRENCE-ID").is_none())
    })
}

impl HeldSeries {
    /// Holds the items with a part of a series, and returns the others.
    pub(super) fn hold(&mut self, mut fetched: Vec<FetchedItem>) -> Vec<FetchedItem> {
        for item in fetched.extract_if(.., |(_, item)| objects(item).any(is_part_of_series)) {
            self.bytes += objects(&item.1).map(|object| object.text.len()).sum::<usize>();
            self.items.push(item);
        }
        fetched
    }

    pub(super) fn is_full(&self) -> bool {
        self.bytes > MAX_HELD_BYTES
    }
}

/// Returns a file with one object that consists of the parts, unless they are different events.
fn merge_parts(parts: &[&ParsedObject]) -> Option<ParsedFile> {
    let (masters, overrides): (Vec<&ParsedObject>, Vec<_>) =
        parts.iter().copied().partition(|part| has_master(part));
    if masters.len() > 1 {
        return None;
    }
    let texts = masters.iter().chain(&overrides).map(|part| part.text.trim_ascii());
    let text: Vec<u8> = texts.flat_map(|text| text.iter().chain(b"\r\n")).copied().collect();
    entries::parse_calendar(&text, 1).ok()
}

/// Replaces each part of a series with the whole series.
fn merge(items: &mut [FetchedItem]) {
    // The result must not depend on the order in which the items were fetched.
    items.sort_by(|a, b| a.0.key.cmp(&b.0.key));
    let mut parts = BTreeMap::<&str, Vec<&ParsedObject>>::new();
    for object in items.iter().flat_map(|(_, item)| objects(item)) {
        parts.entry(&object.metadata.ident).or_default().push(object);
    }
    let mut merged: HashMap<String, ParsedFile> = parts
        .into_iter()
        .filter(|(_, parts)| parts.len() > 1)
        .filter_map(|(uid, parts)| Some((uid.to_owned(), merge_parts(&parts)?)))
        .collect();
    for file in items.iter_mut().filter_map(|(_, item)| item.as_mut().ok()) {
        for object in file.objects.iter_mut().flatten() {
            let Some(series) = merged.get_mut(&object.metadata.ident) else { continue };
            if let [Ok(whole)] = series.objects.as_slice() {
                object.clone_from(whole);
                file.warnings.append(&mut series.warnings);
            }
        }
    }
}

impl ObjectImporter<'_> {
    fn contains_any(&self, sync: &FolderSync<'_>, item: &SourceItem, uids: &HashSet<&str>) -> bool {
        self.imported_item(sync.folder_key, item)
            .is_some_and(|item| item.objects.iter().any(|it| uids.contains(it.ident.as_str())))
    }

    /// Reduces `listed` to the items that must be fetched: those that are new or changed, and those
    /// that share a UID with an item that has changed or disappeared.
    pub(super) fn select_items(
        &self,
        sync: &FolderSync<'_>,
        listed: &mut Vec<SourceItem>,
        is_listing_complete: bool,
    ) -> HeldSeries {
        let versions: HashMap<_, _> = listed.iter().map(|it| (&it.key, &it.version)).collect();
        let imported = self.ledger.folders.get(&sync.folder_key).into_iter();
        let outdated = imported.flat_map(|state| &state.objects).filter(|(key, item)| {
            versions.get(key).map_or(is_listing_complete, |now| item.version.as_ref() != Some(*now))
        });
        let uids =
            outdated.flat_map(|(_, item)| &item.objects).map(|it| it.ident.as_str()).collect();
        let unchanged = listed.extract_if(.., |item| {
            let imported = self.imported_item(sync.folder_key, item);
            imported.is_some_and(|it| it.version.as_ref() == Some(&item.version))
                && !self.contains_any(sync, item, &uids)
        });
        HeldSeries { unchanged: unchanged.collect(), ..HeldSeries::default() }
    }

    /// Reports again what the source changed in the items that this run does not fetch.
    pub(super) fn repeat_notes(&self, sync: &FolderSync<'_>, series: &HeldSeries) {
        let folder = display_name(sync.folder);
        let items =
            series.unchanged.iter().filter_map(|it| self.imported_item(sync.folder_key, it));
        for (subject, reason) in items.flat_map(|item| &item.notes) {
            self.source_run.run.tracker.report_warning(&folder, subject, reason);
        }
    }

    /// Stores the held items, merged with each other and with the unchanged parts of their series.
    pub(super) async fn store_series(
        &mut self,
        source: &mut RetryingSource,
        sync: &FolderSync<'_>,
        series: &mut HeldSeries,
        superseded: &mut Vec<ImportedObject>,
    ) -> Result<(), RunError> {
        let mut items = std::mem::take(&mut series.items);
        series.bytes = 0;
        if items.is_empty() {
            return Ok(());
        }
        // An unchanged item can bring further series with it.
        loop {
            let held = items.iter().flat_map(|(_, item)| objects(item));
            let uids = held.map(|object| object.metadata.ident.as_str()).collect();
            let related: Vec<_> =
                series.unchanged.extract_if(.., |it| self.contains_any(sync, it, &uids)).collect();
            if related.is_empty() {
                break;
            }
            for batch in batches(&related) {
                items.extend(self.fetch_parsed(source, sync.folder, batch).await?);
            }
        }
        let merging = tokio::task::spawn_blocking(move || {
            merge(&mut items);
            items
        });
        let items = merging.await.or_else(|_| unexpected_response())?;
        self.store(source, sync, items, superseded).await?;
        self.ledger.flush().await?;
        Ok(())
    }
}
