//! The state that the callers of a log and its writer share.

use std::{
    collections::HashMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use parking_lot::Mutex;

use super::{
    LOG_TARGET,
    memory::{GroupLog, RecordLocation},
    segment::OpenSegments,
    segment_tag::SegmentTags,
};
use crate::GroupId;

/// An entry that the writer has stored, with its location.
pub(super) struct WrittenEntry {
    pub group: GroupId,
    pub index: u64,
    pub stamp: u64,
    pub at: RecordLocation,
}

/// The state that callers and the writer share.
pub(super) struct SharedLogState {
    pub groups: Mutex<HashMap<GroupId, GroupLog>>,
    /// The commit positions that are waiting for the next write.
    pub committed: Mutex<HashMap<GroupId, Bytes>>,
    pub files: OpenSegments,
    pub tags: Arc<SegmentTags>,
    pub cache_size: usize,
    pub failure: OnceLock<String>,
    pub full: AtomicBool,
    pub syncs: AtomicU64,
    pub pinning: Mutex<Vec<GroupId>>,
    pub lock: Mutex<Option<Box<dyn Send + Sync>>>,
}

impl SharedLogState {
    pub(super) fn fail(&self, reason: &str) {
        let _ = self.failure.set(reason.to_owned());
    }

    pub(super) fn set_full(&self, full: bool) {
        if self.full.swap(full, Ordering::SeqCst) != full {
            if full {
                tracing::warn!(target: "warning", "disk full: the Raft log rejects new proposals");
            } else {
                tracing::info!(target: LOG_TARGET,
                    "disk space is available again: the Raft log accepts proposals");
            }
        }
        metrics::gauge!("posthouse_log_full").set(f64::from(u8::from(full)));
    }

    pub(super) fn take_committed(&self) -> Vec<(GroupId, Bytes)> {
        let mut positions: Vec<_> = self.committed.lock().drain().collect();
        positions.sort_unstable_by_key(|(group, _)| *group);
        positions
    }

    pub(super) fn has_committed(&self) -> bool {
        !self.committed.lock().is_empty()
    }

    pub(super) fn set_pinning(&self, groups: Vec<GroupId>) {
        *self.pinning.lock() = groups;
    }

    pub(super) fn mark_written(&self, entries: &[WrittenEntry]) {
        let mut groups = self.groups.lock();
        for WrittenEntry { group, index, stamp, at } in entries {
            if let Some(log) = groups.get_mut(group) {
                log.mark_written(*index, *stamp, *at, self.cache_size);
            }
        }
        metrics::counter!("posthouse_log_entries_total").increment(entries.len() as u64);
        metrics::counter!("posthouse_log_syncs_total").increment(1);
    }

    pub(super) fn release_lock(&self) {
        self.lock.lock().take();
    }
}
