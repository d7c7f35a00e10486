//! The record of what has been sent.
//!
//! Entries are replicated as ephemeral directory entries. Until that has succeeded, for example
//! while there is no quorum, they are kept in memory and in a local file. If two nodes have written
//! the same key, the later entry wins.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, Directory};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

/// The ephemeral space of the directory that holds the entries.
pub(crate) const SPACE: &str = "alert";
/// The lifetime of an entry. Reminders renew the entries of lasting problems.
const ENTRY_TTL: Duration = Duration::from_secs(30 * 24 * 3600);

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Entry {
    written: Timestamp,
    value: Value,
}

type Entries = BTreeMap<String, Entry>;

pub(crate) struct Ledger {
    directory: Directory,
    path: PathBuf,
    /// The entries that have not been replicated yet.
    pending: Mutex<Entries>,
    /// The content of the file. The lock also serialises calls of [`Self::flush`].
    saved: tokio::sync::Mutex<Entries>,
}

impl Ledger {
    /// Loads the pending entries. A missing or damaged file can only cause duplicate alerts.
    pub(crate) fn open(directory: Directory, path: PathBuf) -> Self {
        let bytes = std::fs::read(&path).unwrap_or_default();
        let pending: Entries = serde_json::from_slice(&bytes).unwrap_or_default();
        Self { directory, path, saved: pending.clone().into(), pending: pending.into() }
    }

    /// Returns the values whose keys start with `prefix`.
    pub(crate) fn values<T: DeserializeOwned>(&self, prefix: &str) -> Vec<T> {
        let entries = self.entries(prefix).into_values();
        entries.filter_map(|entry| serde_json::from_value(entry.value).ok()).collect()
    }

    pub(crate) fn put(&self, key: String, value: &impl Serialize) {
        // The new entry must win even if the node that wrote the previous one has a faster clock.
        let previous = self.entries(&key).get(&key).map_or(0, |entry| entry.written.0);
        let written = self.directory.environment().clock.now().max(Timestamp(previous + 1));
        self.pending.lock().insert(key, Entry { written, value: json!(value) });
    }

    pub(crate) fn has_pending(&self) -> bool {
        !self.pending.lock().is_empty()
    }

    /// Replicates the pending entries if possible, and saves the remaining ones in the file.
    pub(crate) async fn flush(&self) {
        let mut saved = self.saved.lock().await;
        let pending = self.pending.lock().clone();
        if self.directory.has_quorum() && self.replicate(&pending).await {
            self.pending.lock().retain(|key, entry| pending.get(key) != Some(entry));
        }
        let remaining = self.pending.lock().clone();
        if remaining != *saved {
            let result = match remaining.is_empty() {
                true => tokio::fs::remove_file(&self.path).await,
                false => tokio::fs::write(&self.path, json!(remaining).to_string()).await,
            };
            if let Err(error) = result {
                tracing::warn!(target: "warning", path = %self.path.display(),
                    "cannot save the record of sent alerts, so a restart may repeat them: {error}");
            }
            *saved = remaining;
        }
    }

    async fn replicate(&self, entries: &Entries) -> bool {
        let replicated = self.replicated("");
        let changes: Vec<Change> = entries
            .iter()
            .filter(|(key, entry)| replicated.get(*key).is_none_or(|it| it.written < entry.written))
            .map(|(key, entry)| put(key, Some(json!(entry)), entry.written.after(ENTRY_TTL)))
            .collect();
        changes.is_empty() || self.directory.change(actor(), Change::All(changes)).await.is_ok()
    }

    fn entries(&self, prefix: &str) -> Entries {
        // The pending entries are read first, so that a concurrent flush cannot hide one.
        let pending = self.pending.lock().clone();
        let mut all = self.replicated(prefix);
        for (key, entry) in pending.into_iter().filter(|(key, _)| key.starts_with(prefix)) {
            if all.get(&key).is_none_or(|other| other.written < entry.written) {
                all.insert(key, entry);
            }
        }
        all
    }

    fn replicated(&self, prefix: &str) -> Entries {
        let all = self.directory.ephemerals(SPACE).into_iter();
        all.filter(|(key, _)| key.starts_with(prefix.as_bytes()))
            .filter_map(|(key, value)| {
                Some((String::from_utf8(key).ok()?, serde_json::from_slice(&value).ok()?))
            })
            .collect()
    }
}

/// Returns the change that writes or removes an entry of [`SPACE`].
pub(crate) fn put(key: &str, value: Option<Value>, expires: Timestamp) -> Change {
    Change::PutEphemeral {
        space: SPACE.to_owned(),
        key: key.as_bytes().to_vec(),
        value: value.map(|value| value.to_string().into_bytes()),
        expires,
        only_new: false,
    }
}

pub(crate) fn actor() -> Actor {
    Actor::System("alerts".into())
}
