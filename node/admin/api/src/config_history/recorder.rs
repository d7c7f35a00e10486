//! Compares the configuration with its last recorded state, and stores the differences.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use axum::http::StatusCode;
use posthouse_directory::{Change, Directory, Feature};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::{
    authors::Authors,
    blocking, last_audit_sequence,
    log::{self, Batch, Record, SPACE},
    parts, write_result,
};
use crate::{
    HttpContext, Problem,
    configuration::{Operations, model},
};

const HEAD_KEY: &[u8] = b"head";
/// The recorded state is divided by a hash of the keys, so that a change rewrites little of it.
const SHARD_COUNT: u8 = 64;
/// A command ends with the shard that takes it beyond this size, before compression.
const COMMAND_BYTES: usize = 1 << 20;

/// Lets a second recording on this node wait, and then find nothing to do.
static RECORDING: Mutex<()> = Mutex::const_new(());

/// The files of objects, by their keys.
type Objects = BTreeMap<String, String>;

/// How far the history has got. Every command of a recording replaces it, on the condition that no
/// other recording has done so.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Head {
    revision: u64,
    /// The last audit entry whose changes are recorded, or `None` until the baseline is complete.
    audit_sequence: Option<u64>,
    /// The release that has recorded the state. Another one may export the same state differently.
    version: String,
    /// The number of the last change.
    last_id: u64,
}

/// Returns the head and its text. Without a readable one, a new baseline is recorded.
fn read_head(directory: &Directory) -> (Head, Option<String>) {
    let text = directory.document(SPACE, HEAD_KEY).map(|text| text.to_string());
    (text.as_deref().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default(), text)
}

pub(super) fn is_supported(directory: &Directory) -> bool {
    directory.supports(Feature::ConfigHistory)
}

/// Returns whether the changes up to this audit entry are recorded.
pub(super) fn has_reached(directory: &Directory, audit_sequence: u64) -> bool {
    read_head(directory).0.audit_sequence >= Some(audit_sequence)
}

/// Returns whether the release with this version has recorded the state.
pub(super) fn is_of_release(directory: &Directory, version: &str) -> bool {
    read_head(directory).0.version == version
}

/// A part of the state that differs from what is recorded.
struct Shard {
    number: u8,
    /// The recorded objects, or `None` for a baseline.
    old: Option<Objects>,
    new: Objects,
}

fn shard_prefix(number: u8) -> String {
    format!("state/{number:02}/")
}

impl Shard {
    fn changed_keys(&self) -> BTreeSet<String> {
        let Some(old) = &self.old else { return BTreeSet::new() };
        let keys = old.keys().chain(self.new.keys());
        keys.filter(|key| old.get(*key) != self.new.get(*key)).cloned().collect()
    }

    fn has_removal(&self) -> bool {
        self.old.iter().flat_map(Objects::keys).any(|key| !self.new.contains_key(key))
    }

    /// Withdraws the changes that a second reading does not show. Returns whether all remain.
    fn confirm(&mut self, second: &Objects) -> bool {
        let mut doubtful = self.changed_keys();
        doubtful.retain(|key| second.get(key) != self.new.get(key));
        for key in &doubtful {
            match self.old.as_ref().and_then(|old| old.get(key)) {
                Some(text) => self.new.insert(key.clone(), text.clone()),
                None => self.new.remove(key),
            };
        }
        doubtful.is_empty()
    }
}

/// Returns the shards that differ from `objects`.
fn compare(directory: &Directory, objects: Objects, is_baseline: bool) -> Vec<Shard> {
    let mut present = vec![Objects::new(); usize::from(SHARD_COUNT)];
    for (key, text) in objects {
        let number = blake3::hash(key.as_bytes()).as_bytes()[0] % SHARD_COUNT;
        present[usize::from(number)].insert(key, text);
    }
    let differing = (0..SHARD_COUNT).zip(present).filter_map(|(number, new)| {
        let documents = directory.documents(SPACE, shard_prefix(number).as_bytes());
        let old: Option<Objects> =
            if documents.is_empty() { Some(Objects::new()) } else { parts::decode(&documents) };
        let differs = old.as_ref() != Some(&new);
        differs.then(|| Shard { number, old: old.filter(|_| !is_baseline), new })
    });
    differing.collect()
}

/// Turns the shards of a recording into commands of limited size.
struct Writer {
    directory: Directory,
    authors: Authors,
    /// The head, and its text, after the commands so far.
    head: (Head, Option<String>),
    commands: Vec<Change>,
    writes: Vec<Change>,
    records: Vec<Record>,
    size: usize,
}

impl Writer {
    fn add(&mut self, shard: Shard) -> Result<(), Problem> {
        let at = self.directory.environment().clock.now();
        for object in shard.changed_keys() {
            let before = shard.old.as_ref().and_then(|old| old.get(&object)).cloned();
            let after = shard.new.get(&object).cloned();
            self.size += before.iter().chain(&after).map(String::len).sum::<usize>();
            let mut record = Record { object, before, after, at, actor: None };
            if let Some((actor, at)) = self.authors.of(&record.step()) {
                (record.actor, record.at) = (Some(actor), at);
            }
            self.records.push(record);
        }
        self.size += shard.new.values().map(String::len).sum::<usize>();
        let state = if shard.new.is_empty() { Vec::new() } else { parts::encode(&shard.new)? };
        let prefix = shard_prefix(shard.number);
        self.writes.extend(parts::replace(&self.directory, SPACE, &prefix, state));
        if self.size > COMMAND_BYTES {
            self.end_command(self.head.0.clone())?;
        }
        Ok(())
    }

    /// Ends the current command, which stores `head`. There is none if nothing would change.
    fn end_command(&mut self, mut head: Head) -> Result<(), Problem> {
        if self.writes.is_empty() && head == self.head.0 {
            return Ok(());
        }
        let mut records = std::mem::take(&mut self.records);
        if !records.is_empty() {
            records.sort_by(|one, other| (one.at, &one.object).cmp(&(other.at, &other.object)));
            let first_id = head.last_id + 1;
            head.last_id += records.len() as u64;
            let batch = Batch { recorded: self.directory.clock_status().stamp(), records };
            self.writes.extend(log::append(&self.directory, first_id, &batch)?);
        }
        head.revision += 1;
        let text = serde_json::to_string(&head).map_err(|it| Problem::internal(&it.to_string()))?;
        let (_, expected) = std::mem::replace(&mut self.head, (head, Some(text.clone())));
        let mut changes = vec![
            Change::IfDocument { space: SPACE, key: HEAD_KEY.to_vec(), value: expected },
            Change::PutDocument { space: SPACE, key: HEAD_KEY.to_vec(), value: Some(text) },
        ];
        changes.append(&mut self.writes);
        self.commands.push(Change::All(changes));
        self.size = 0;
        Ok(())
    }
}

/// Records the changes since the last recording, if the audit log has grown since.
pub(crate) async fn record(context: &Arc<HttpContext>) -> Result<(), Problem> {
    let directory = &context.directory;
    let _only_one = RECORDING.lock().await;
    if !is_supported(directory) {
        let message = "the history begins when all nodes run this release";
        return Err(Problem::new(StatusCode::CONFLICT, "level_too_low", message));
    }
    let audit_sequence = last_audit_sequence(directory).await?;
    if has_reached(directory, audit_sequence) {
        return Ok(());
    }
    crate::api::check_writable(context)?;
    record_up_to(context, audit_sequence).await
}

/// Works like [`record`], but also finds the changes that have no audit entry.
pub(super) async fn record_unconditionally(context: &Arc<HttpContext>) -> Result<(), Problem> {
    let _only_one = RECORDING.lock().await;
    let audit_sequence = last_audit_sequence(&context.directory).await?;
    record_up_to(context, audit_sequence).await
}

async fn read_objects(context: &Arc<HttpContext>) -> Result<Objects, Problem> {
    let objects = model().objects(&Operations::for_system(context.clone())).await?;
    Ok(objects.into_iter().map(|(key, text)| (key, log::stored_state(text))).collect())
}

async fn record_up_to(context: &Arc<HttpContext>, audit_sequence: u64) -> Result<(), Problem> {
    let directory = context.directory.clone();
    directory.catch_up().await?;
    // The head is read before the objects, so that an older reading never replaces a newer one.
    let (mut head, text) = read_head(&directory);
    let (objects, is_baseline) = (read_objects(context).await?, head.audit_sequence.is_none());
    let recorded = directory.clone();
    let mut shards = blocking(move || Ok(compare(&recorded, objects, is_baseline))).await?;
    let (mut is_complete, mut authors) = (true, Authors::default());
    if let Some(previous) = head.audit_sequence.filter(|_| !shards.is_empty()) {
        let has_removal = shards.iter().any(Shard::has_removal);
        // A list omits the objects that cannot be decoded.
        if has_removal && let Some(unreadable) = directory.unreadable_documents().pop() {
            return Err(unreadable.into());
        }
        // A list is read in pages, and skips an object if another one is removed meanwhile.
        let is_disturbed = last_audit_sequence(&directory).await? != audit_sequence;
        if is_disturbed || has_removal {
            let second = read_objects(context).await?;
            for shard in &mut shards {
                is_complete &= shard.confirm(&second);
            }
        }
        if head.version == context.version {
            let last = last_audit_sequence(&directory).await?;
            authors = Authors::read(&directory, previous, last).await?;
        }
    }
    let version = context.version.clone();
    let commands = blocking(move || {
        if is_baseline {
            head.last_id = log::last_id(&directory);
        }
        let (commands, writes, records) = (Vec::new(), Vec::new(), Vec::new());
        let mut writer =
            Writer { directory, authors, head: (head, text), commands, writes, records, size: 0 };
        shards.into_iter().try_for_each(|shard| writer.add(shard))?;
        let mut last = writer.head.0.clone();
        if is_complete {
            last.audit_sequence = last.audit_sequence.max(Some(audit_sequence));
            last.version = version;
        }
        writer.end_command(last)?;
        Ok(writer.commands)
    });
    commit(&context.directory, commands.await?).await
}

async fn commit(directory: &Directory, commands: Vec<Change>) -> Result<(), Problem> {
    for command in commands {
        if !write_result(directory, command).await? {
            return Ok(());
        }
    }
    let recorded = directory.clone();
    let removals = blocking(move || Ok(log::expire(&recorded))).await?;
    if !removals.is_empty() {
        write_result(directory, Change::All(removals)).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn objects(all: &[(&str, &str)]) -> Objects {
        all.iter().map(|&(key, text)| (key.to_owned(), text.to_owned())).collect()
    }

    #[test]
    fn only_changes_that_two_readings_show_are_recorded() {
        let old = objects(&[("skipped", "1"), ("removed", "1"), ("changed", "1"), ("busy", "1")]);
        let new = objects(&[("changed", "2"), ("busy", "2"), ("added", "1"), ("brief", "1")]);
        let second = objects(&[("skipped", "1"), ("changed", "2"), ("busy", "3"), ("added", "1")]);
        let mut shard = Shard { number: 0, old: Some(old), new };
        assert!(shard.has_removal() && !shard.confirm(&second));
        assert_eq!(Vec::from_iter(shard.changed_keys()), ["added", "changed", "removed"]);
        assert!(shard.confirm(&second));
    }
}
