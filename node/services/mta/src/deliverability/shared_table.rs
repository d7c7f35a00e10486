//! A value for each destination that all nodes share.
//!
//! A change takes effect on this node at once, and is written to the directory in the background.
//! No delivery therefore waits for a quorum, and a node without one still has its own values. If two
//! nodes change a value concurrently, the later write wins, and the next reply corrects it.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::Directory;
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::Notify;

use super::{Destination, shared_entries};

/// The number of values at which no further hosts are added. Providers and relay hosts always are.
const MAX_VALUES: usize = 1_000;
/// Each round of at most `MAX_WRITES` writes is followed by this interval.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
const MAX_WRITES: usize = 8;

#[derive(Clone, PartialEq, Eq)]
struct Unwritten {
    /// The JSON, or `None` for a removal.
    value: Option<Vec<u8>>,
    expires: Timestamp,
}

pub(super) struct SharedTable {
    directory: Directory,
    space: &'static str,
    unwritten: Mutex<HashMap<Destination, Unwritten>>,
    changed: Notify,
}

fn key(destination: &Destination) -> Vec<u8> {
    blake3::hash(&serde_json::to_vec(destination).unwrap_or_default()).as_bytes().to_vec()
}

impl SharedTable {
    pub(super) fn new(directory: Directory, space: &'static str) -> Self {
        Self { directory, space, unwritten: Mutex::default(), changed: Notify::new() }
    }

    pub(super) fn now(&self) -> Timestamp {
        self.directory.environment().clock.now()
    }

    pub(super) fn is_empty(&self) -> bool {
        let is_written = self.unwritten.lock().is_empty();
        is_written && self.directory.ephemerals(self.space).is_empty()
    }

    pub(super) fn get<T: DeserializeOwned>(&self, destination: &Destination) -> Option<T> {
        let own = self.unwritten.lock().get(destination).cloned();
        match own.filter(|own| own.expires > self.now()) {
            Some(own) => serde_json::from_slice(&own.value?).ok(),
            None => shared_entries::get(&self.directory, self.space, &key(destination)),
        }
    }

    /// Stores a value, or removes it for `None`. A removal must not expire before the value.
    pub(super) fn put<T: Serialize>(
        &self,
        destination: &Destination,
        value: Option<&T>,
        expires: Timestamp,
    ) {
        let stored = self.directory.ephemerals(self.space).len();
        let is_stored = self.directory.ephemeral(self.space, &key(destination)).is_some();
        let mut unwritten = self.unwritten.lock();
        let is_new = !is_stored && !unwritten.contains_key(destination);
        let is_full = stored + unwritten.len() >= MAX_VALUES;
        if is_new && is_full && matches!(destination, Destination::Host(_)) {
            return;
        }
        let value = value.and_then(|value| serde_json::to_vec(value).ok());
        unwritten.insert(destination.clone(), Unwritten { value, expires });
        self.changed.notify_one();
    }

    /// Writes the changes to the directory for as long as this future is polled. It never
    /// completes.
    pub(super) async fn share(&self) {
        loop {
            let round = self.next_round();
            if round.is_empty() {
                self.changed.notified().await;
                continue;
            }
            for (destination, change) in round {
                if !self.write(&destination, change.clone()).await {
                    break;
                }
                self.unwritten.lock().retain(|to, latest| *to != destination || *latest != change);
            }
            tokio::time::sleep(WRITE_INTERVAL).await;
        }
    }

    /// Returns the next changes to write, with those of providers first.
    fn next_round(&self) -> Vec<(Destination, Unwritten)> {
        let now = self.now();
        let mut unwritten = self.unwritten.lock();
        unwritten.retain(|_, change| change.expires > now);
        let mut all: Vec<_> = unwritten.iter().collect();
        all.sort_by_key(|(destination, _)| matches!(destination, Destination::Host(_)));
        all.into_iter().take(MAX_WRITES).map(|(to, change)| (to.clone(), change.clone())).collect()
    }

    /// Returns whether the directory has the change.
    async fn write(&self, destination: &Destination, change: Unwritten) -> bool {
        let (key, Unwritten { value, expires }) = (key(destination), change);
        shared_entries::put(&self.directory, self.space, key, value, expires).await.is_ok()
    }
}
