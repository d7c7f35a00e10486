//! The recorded changes. They are stored in batches, under the number of the first change.

use std::{sync::Arc, time::Duration};

use posthouse_accounts::account::actor_name;
use posthouse_cluster::Timestamp;
use posthouse_config::{
    api::ConfigStep,
    history::{ConfigChange, ConfigHistory, ConfigSide},
};
use posthouse_directory::{Actor, Change, Directory, DocumentSpace};
use serde::{Deserialize, Serialize};

use super::{blocking, parts, shorten::shorten};
use crate::Problem;

pub(super) const SPACE: DocumentSpace = DocumentSpace::ConfigHistory;
const PREFIX: &str = "changes/";
const RETENTION: Duration = Duration::from_hours(400 * 24);
const MAX_BATCHES: usize = 5_000;
/// Every node has the directory's documents in memory.
const MAX_STORED_BYTES: usize = 8 << 20;
/// A larger object is replaced by its hash, which still shows that it has changed.
const MAX_OBJECT_BYTES: usize = 1 << 20;
const HASH_COMMENT: &str = "# Too large to store: ";

/// The changes that were recorded together.
#[derive(Serialize, Deserialize)]
pub struct Batch {
    pub(super) recorded: Timestamp,
    pub(super) records: Vec<Record>,
}

/// The change of one object, whose states are configuration files.
#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) object: String,
    pub(super) before: Option<String>,
    pub(super) after: Option<String>,
    pub(super) at: Timestamp,
    pub(super) actor: Option<Actor>,
}

/// Returns the text under which the state of an object is stored.
pub(super) fn stored_state(text: String) -> String {
    match text.len() <= MAX_OBJECT_BYTES {
        true => text,
        false => format!("{HASH_COMMENT}{}\n", blake3::hash(text.as_bytes()).to_hex()),
    }
}

impl Record {
    fn is_restorable(&self) -> bool {
        self.before.iter().chain(&self.after).all(|text| !text.starts_with(HASH_COMMENT))
    }

    pub(super) fn step(&self) -> ConfigStep {
        let [before, after] = [&self.before, &self.after]
            .map(|state| state.as_deref().map(|text| if self.is_restorable() { text } else { "" }));
        posthouse_config::difference(&self.object, before, after)
    }

    /// Returns the file of one state, which is empty if the object was absent.
    pub(crate) fn state(&self, side: ConfigSide) -> Option<String> {
        let state = match side {
            ConfigSide::Before => &self.before,
            ConfigSide::After => &self.after,
        };
        self.is_restorable().then(|| state.clone().unwrap_or_default())
    }

    fn view(&self, directory: &Directory, id: u64) -> ConfigChange {
        let (mut step, restorable) = (self.step(), self.is_restorable());
        let shortened = shorten(&mut step) || !restorable;
        let who = self.actor.as_ref().map(|actor| actor_name(directory, actor));
        ConfigChange { id, at: self.at.0, who, step, shortened, restorable }
    }
}

struct StoredBatch {
    first_id: u64,
    documents: Vec<(Vec<u8>, Arc<str>)>,
}

impl StoredBatch {
    fn decode(&self) -> Option<Batch> {
        parts::decode(&self.documents)
    }

    fn size(&self) -> usize {
        self.documents.iter().map(|(_, text)| text.len()).sum()
    }
}

/// Returns all batches, oldest first.
fn stored_batches(directory: &Directory) -> Vec<StoredBatch> {
    let mut batches: Vec<StoredBatch> = Vec::new();
    for (key, text) in directory.documents(SPACE, PREFIX.as_bytes()) {
        let number = str::from_utf8(&key).ok().and_then(|key| key.split('/').nth(1));
        let first_id = number.and_then(|number| number.parse().ok()).unwrap_or(0);
        match batches.last_mut() {
            Some(last) if last.first_id == first_id => last.documents.push((key, text)),
            _ => batches.push(StoredBatch { first_id, documents: vec![(key, text)] }),
        }
    }
    batches
}

/// Returns the number of the last stored change, or 0.
pub(super) fn last_id(directory: &Directory) -> u64 {
    stored_batches(directory).last().map_or(0, |last| {
        last.first_id
            + last.decode().map_or(0, |batch| batch.records.len().saturating_sub(1)) as u64
    })
}

/// Returns the changes that store a batch.
pub(super) fn append(
    directory: &Directory,
    first_id: u64,
    batch: &Batch,
) -> Result<Vec<Change>, Problem> {
    let prefix = format!("{PREFIX}{first_id:020}/");
    Ok(parts::replace(directory, SPACE, &prefix, parts::encode(batch)?))
}

/// Returns the changes that remove the batches beyond the limits.
pub(super) fn expire(directory: &Directory) -> Vec<Change> {
    // A restored cluster erases nothing by age before it is taken over.
    let now = match directory.is_on_standby() {
        true => Timestamp(0),
        false => directory.clock_status().expiry_time_for(RETENTION),
    };
    let mut batches = stored_batches(directory);
    batches.truncate(count_expired(&batches, now));
    let documents = batches.into_iter().flat_map(|batch| batch.documents);
    documents.map(|(key, _)| Change::PutDocument { space: SPACE, key, value: None }).collect()
}

fn count_expired(batches: &[StoredBatch], now: Timestamp) -> usize {
    let mut size: usize = batches.iter().map(StoredBatch::size).sum();
    for (index, batch) in batches.iter().enumerate() {
        let fits = batches.len() - index <= MAX_BATCHES && size <= MAX_STORED_BYTES;
        if fits && batch.decode().is_some_and(|batch| now.since(batch.recorded) <= RETENTION) {
            return index;
        }
        size -= batch.size();
    }
    batches.len()
}

/// Returns the change that has this number.
pub(crate) async fn find(directory: &Directory, id: u64) -> Result<Option<Record>, Problem> {
    let stored = stored_batches(directory).into_iter().rfind(|batch| batch.first_id <= id);
    let Some(stored) = stored else { return Ok(None) };
    let Ok(index) = usize::try_from(id - stored.first_id) else { return Ok(None) };
    blocking(move || Ok(stored.decode().and_then(|batch| batch.records.into_iter().nth(index))))
        .await
}

/// Returns up to `limit` changes below the number `before`, of the objects whose keys contain `text`.
pub(crate) async fn page(
    directory: Directory,
    text: String,
    before: u64,
    limit: usize,
) -> Result<ConfigHistory, Problem> {
    blocking(move || {
        let text = text.to_lowercase();
        let batches = stored_batches(&directory).into_iter().rev();
        let records = batches.filter(|stored| stored.first_id < before).flat_map(|stored| {
            let records = stored.decode().map(|batch| batch.records).unwrap_or_default();
            let numbered = records.into_iter().enumerate().rev();
            numbered.map(move |(index, record)| (stored.first_id + index as u64, record))
        });
        let mut matches = records
            .filter(|(id, record)| *id < before && record.object.to_lowercase().contains(&text));
        let page = matches.by_ref().take(limit);
        let changes = Vec::from_iter(page.map(|(id, record)| record.view(&directory, id)));
        let next = matches.next().and(changes.last()).map(|last| last.id);
        Ok(ConfigHistory { changes, next, warning: None })
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 86_400_000;

    /// Returns a batch of that day. The padding is white space, which JSON ignores.
    fn batch(day: u64, padding: usize) -> StoredBatch {
        let batch = Batch { recorded: Timestamp(day * DAY), records: Vec::new() };
        let text = parts::encode(&batch).unwrap().concat() + &" ".repeat(padding);
        StoredBatch { first_id: 0, documents: vec![(Vec::new(), text.into())] }
    }

    #[test]
    fn oldest_batches_expire_by_age_number_and_size() {
        let copies = |count, padding| {
            let documents = batch(0, padding).documents;
            let copy = |first_id| StoredBatch { first_id, documents: documents.clone() };
            Vec::from_iter((0..count).map(copy))
        };
        for (batches, today, expected) in [
            (vec![batch(0, 0), batch(100, 0)], 400, 0),
            (vec![batch(0, 0), batch(100, 0)], 401, 1),
            (vec![batch(0, 0), batch(100, 0)], 600, 2),
            (copies(MAX_BATCHES as u64 + 2, 0), 0, 2),
            (copies(10, 1 << 20), 0, 3),
        ] {
            assert_eq!(count_expired(&batches, Timestamp(today * DAY)), expected);
        }
    }

    #[test]
    fn change_of_a_very_large_object_is_noticed_but_not_restorable() {
        let state = |letter: &str| Some(stored_state(letter.repeat(MAX_OBJECT_BYTES + 1)));
        let (before, after) = (state("a"), state("b"));
        assert!(before != after && before.as_ref().is_some_and(|text| text.len() < 100));
        let record =
            Record { object: "relay".into(), before, after, at: Timestamp(0), actor: None };
        assert_eq!(record.state(ConfigSide::Before), None);
    }
}
