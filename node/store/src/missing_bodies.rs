//! Tracks message bodies that the database references but that are missing from this node's disk.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::BodyHash;

/// The missing bodies and the fetch statistics. Shared by the state machine, which reports missing
/// bodies, and the task that fetches them.
#[derive(Default)]
pub(crate) struct MissingBodies {
    state: Mutex<TrackerState>,
    changed: Notify,
}

#[derive(Default)]
struct TrackerState {
    /// The missing bodies with their sizes in bytes. In a hash table, each batch would have to skip
    /// the slots that the earlier batches have emptied.
    missing: BTreeMap<BodyHash, u32>,
    /// The sum of the sizes in `missing`.
    missing_bytes: u64,
    scan: ScanState,
    fetched: BodyTotals,
}

/// Whether the database has been compared with the disk since it was opened or replaced.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum ScanState {
    #[default]
    Due,
    Running,
    Done,
}

/// A number of bodies and their total size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BodyTotals {
    pub bodies: u64,
    pub bytes: u64,
}

impl MissingBodies {
    /// Records a missing body.
    pub(crate) fn add(&self, hash: BodyHash, size: u32) {
        let mut state = self.state.lock();
        let replaced = state.missing.insert(hash, size).unwrap_or(0);
        state.missing_bytes = state.missing_bytes + u64::from(size) - u64::from(replaced);
        self.changed.notify_one();
    }

    /// Schedules a full scan. After the database has been replaced, any body may be missing.
    pub(crate) fn request_scan(&self) {
        self.state.lock().scan = ScanState::Due;
        self.changed.notify_one();
    }

    /// Starts a scan if one is due, and returns whether the caller must run it.
    pub(crate) fn begin_scan(&self) -> bool {
        let mut state = self.state.lock();
        let due = state.scan == ScanState::Due;
        if due {
            state.scan = ScanState::Running;
        }
        due
    }

    /// Marks the scan as complete. The caller has added all bodies that it found missing.
    pub(crate) fn end_scan(&self) {
        let mut state = self.state.lock();
        if state.scan == ScanState::Running {
            state.scan = ScanState::Done;
        }
    }

    /// Removes a body that was fetched or, if `was_fetched` is false, need not be fetched.
    pub(crate) fn remove(&self, hash: &BodyHash, was_fetched: bool) {
        let mut state = self.state.lock();
        let Some(size) = state.missing.remove(hash) else { return };
        state.missing_bytes -= u64::from(size);
        if was_fetched {
            state.fetched.bodies += 1;
            state.fetched.bytes += u64::from(size);
        }
    }

    /// Returns up to `limit` missing bodies.
    pub(crate) fn batch(&self, limit: usize) -> Vec<(BodyHash, u32)> {
        self.state.lock().missing.iter().take(limit).map(|(hash, size)| (*hash, *size)).collect()
    }

    /// Returns whether a scan has completed and no body is missing.
    pub(crate) fn is_complete(&self) -> bool {
        let state = self.state.lock();
        state.scan == ScanState::Done && state.missing.is_empty()
    }

    /// Returns the totals of the missing bodies and of the bodies fetched so far.
    pub(crate) fn progress(&self) -> (BodyTotals, BodyTotals) {
        let state = self.state.lock();
        (
            BodyTotals { bodies: state.missing.len() as u64, bytes: state.missing_bytes },
            state.fetched,
        )
    }

    /// Waits until there may be new work for the fetch task.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_count_each_body_once() {
        let tracker = MissingBodies::default();
        let [a, b, c] = [1, 2, 3].map(|byte| BodyHash([byte; 32]));
        for (hash, size) in [(a, 0), (a, 10), (b, 200), (c, 3000), (c, 3000)] {
            tracker.add(hash, size);
        }
        for (hash, was_fetched) in [(a, true), (a, true), (b, false)] {
            tracker.remove(&hash, was_fetched);
        }
        let one = |bytes| BodyTotals { bodies: 1, bytes };
        assert_eq!(tracker.progress(), (one(3000), one(10)));
    }
}
