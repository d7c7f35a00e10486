//! Tracks message bodies that the database references but that are missing from this node's disk.

use std::collections::HashMap;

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
    /// The missing bodies with their sizes in bytes.
    missing: HashMap<BodyHash, u32>,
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
        self.state.lock().missing.insert(hash, size);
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
        if let Some(size) = state.missing.remove(hash)
            && was_fetched
        {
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
        let bytes = state.missing.values().map(|size| u64::from(*size)).sum();
        (BodyTotals { bodies: state.missing.len() as u64, bytes }, state.fetched)
    }

    /// Waits until there may be new work for the fetch task.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}
