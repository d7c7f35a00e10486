//! The in-memory index of one group's entries, and the cache of its recent entries.

use std::collections::VecDeque;

use bytes::Bytes;

use super::{GroupLogState, LogError};

/// The position of an entry's record on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordLocation {
    pub segment: u64,
    pub offset: u64,
    pub payload_len: usize,
}

#[derive(Debug)]
struct EntrySlot {
    /// Distinguishes this entry from an earlier one with the same index that is still being
    /// written.
    stamp: u64,
    location: Option<RecordLocation>,
    data: Option<Bytes>,
}

/// The result of looking up an entry.
pub(super) enum EntryLookup {
    Cached(Bytes),
    OnDisk(RecordLocation),
}

/// The log of one group in memory.
#[derive(Debug, Default)]
pub(super) struct GroupLog {
    first: u64,
    slots: VecDeque<EntrySlot>,
    cached_bytes: usize,
    /// Entries before this index are not cached.
    cached_from: u64,
    pub vote: Option<Bytes>,
    pub committed: Option<Bytes>,
    pub purged: Option<Bytes>,
}

impl GroupLog {
    pub(super) fn from_recovered(state: GroupLogState, locations: Vec<RecordLocation>) -> Self {
        let slots = locations
            .into_iter()
            .map(|at| EntrySlot { stamp: 0, location: Some(at), data: None })
            .collect();
        Self {
            first: state.first,
            slots,
            cached_bytes: 0,
            cached_from: state.next,
            vote: state.vote,
            committed: state.committed,
            purged: state.purged,
        }
    }

    pub(super) fn first(&self) -> u64 {
        self.first
    }

    pub(super) fn next(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    /// Returns the index after the entries that are in segments before `segment`.
    pub(super) fn first_from_segment(&self, segment: u64) -> u64 {
        let is_older = |slot: &EntrySlot| slot.location.is_some_and(|at| at.segment < segment);
        self.first + self.slots.partition_point(is_older) as u64
    }

    pub(super) fn state(&self) -> GroupLogState {
        GroupLogState {
            first: self.first,
            next: self.next(),
            vote: self.vote.clone(),
            committed: self.committed.clone(),
            purged: self.purged.clone(),
        }
    }

    pub(super) fn append(&mut self, index: u64, data: Bytes, stamp: u64) -> Result<(), LogError> {
        if self.slots.is_empty() && self.purged.is_none() && index > self.first {
            // The log may begin at a later index, as after a snapshot is installed.
            self.first = index;
            self.cached_from = index;
        }
        if index < self.first || index > self.next() {
            return Err(LogError::Gap { got: index, next: self.next() });
        }
        self.truncate(index);
        self.cached_bytes += data.len();
        self.slots.push_back(EntrySlot { stamp, location: None, data: Some(data) });
        Ok(())
    }

    pub(super) fn truncate(&mut self, next: u64) {
        while self.next() > next {
            let Some(slot) = self.slots.pop_back() else { return };
            self.cached_bytes -= slot.data.map_or(0, |data| data.len());
        }
        self.cached_from = self.cached_from.min(self.next());
    }

    pub(super) fn purge(&mut self, first: u64) {
        while self.first < first {
            if let Some(slot) = self.slots.pop_front() {
                self.cached_bytes -= slot.data.map_or(0, |data| data.len());
                self.first += 1;
            } else {
                self.first = first;
            }
        }
        self.cached_from = self.cached_from.max(self.first);
    }

    /// Records that an entry is on disk, and evicts old entries until at most `cache` bytes are
    /// cached.
    pub(super) fn mark_written(
        &mut self,
        index: u64,
        stamp: u64,
        at: RecordLocation,
        cache: usize,
    ) {
        if let Some(slot) = self.slot_mut(index)
            && slot.stamp == stamp
        {
            slot.location = Some(at);
        }
        while self.cached_bytes > cache {
            let from = self.cached_from;
            let Some(slot) = self.slot_mut(from) else { return };
            if slot.location.is_none() {
                return;
            }
            let freed = slot.data.take().map_or(0, |data| data.len());
            self.cached_bytes -= freed;
            self.cached_from += 1;
        }
    }

    pub(super) fn find(&self, index: u64) -> Option<EntryLookup> {
        let slot = self.slots.get(usize::try_from(index.checked_sub(self.first)?).ok()?)?;
        match (&slot.data, slot.location) {
            (Some(data), _) => Some(EntryLookup::Cached(data.clone())),
            (None, Some(at)) => Some(EntryLookup::OnDisk(at)),
            (None, None) => None,
        }
    }

    fn slot_mut(&mut self, index: u64) -> Option<&mut EntrySlot> {
        self.slots.get_mut(usize::try_from(index.checked_sub(self.first)?).ok()?)
    }
}
