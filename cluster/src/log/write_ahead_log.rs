//! The caller-facing side of the segmented write-ahead log.

use std::{
    io,
    path::Path,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

use super::{
    Completion, GroupLogState, LogEngine, LogError, LogOptions,
    memory::{EntryLookup, GroupLog, RecordLocation},
    record::{DecodeResult, Record, RecordKind, decode, encoded_size},
    recover::{recover, state_record},
    segment::SegmentFiles,
    shared_state::SharedLogState,
    writer::{LogWriter, WriterOp},
};
use crate::{Environment, GroupId, OpenError};

/// The segmented write-ahead log. See `docs/decisions/0001-own-segmented-log.md`.
pub(crate) struct SegmentedLog {
    shared: Arc<SharedLogState>,
    queue: UnboundedSender<WriterOp>,
    options: LogOptions,
    stamps: AtomicU64,
}

impl SegmentedLog {
    /// Opens or creates the log in `dir`, and starts its writer. Blocks.
    pub(crate) fn open(
        env: &Environment,
        dir: &Path,
        options: LogOptions,
    ) -> Result<Self, OpenError> {
        let storage = |error: io::Error| OpenError::Storage(error.to_string());
        env.disk.create_dir_all(dir).map_err(storage)?;
        let lock = env.disk.lock(dir).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => OpenError::InUse(dir.to_owned()),
            _ => storage(error),
        })?;
        let (mut segments, numbers) =
            SegmentFiles::open(env, dir, options.segment_size, options.min_free)?;
        let recovered = recover(&segments, &numbers)?;
        let current = segments.start_first(recovered.next_segment).map_err(storage)?;
        let room = segments.ensure_space().map_err(storage)?;
        let shared = Arc::new(SharedLogState {
            groups: Mutex::new(recovered.groups),
            committed: Mutex::default(),
            files: segments.files.clone(),
            tags: segments.tags.clone(),
            cache_size: options.cache_size,
            failure: OnceLock::new(),
            full: AtomicBool::new(false),
            syncs: AtomicU64::new(0),
            pinning: Mutex::default(),
            lock: Mutex::new(Some(lock)),
        });
        shared.set_full(!room);
        let (queue, ops) = unbounded_channel();
        let writer = LogWriter::new(shared.clone(), segments, current, recovered.written);
        env.spawner.worker("log-writer", Box::pin(writer.run(ops))).map_err(storage)?;
        Ok(Self { shared, queue, options, stamps: AtomicU64::new(1) })
    }

    /// Returns the number of syncs so far.
    #[cfg(test)]
    pub(crate) fn syncs(&self) -> u64 {
        self.shared.syncs.load(Ordering::Relaxed)
    }

    fn check_not_failed(&self) -> Result<(), LogError> {
        match self.shared.failure.get() {
            Some(reason) => Err(LogError::Storage(reason.clone())),
            None => Ok(()),
        }
    }

    /// Updates a group in memory and queues its records under one lock, so that changes reach the
    /// disk in the order in which they were made in memory.
    fn write(
        &self,
        group: GroupId,
        done: Completion,
        change: impl FnOnce(&mut GroupLog) -> Result<Vec<(Record, u64)>, LogError>,
    ) -> Result<(), LogError> {
        self.check_not_failed()?;
        let mut groups = self.shared.groups.lock();
        let records = change(groups.entry(group).or_default())?;
        self.queue.send(WriterOp::Write(records, done)).map_err(|_| LogError::Closed)
    }

    fn read_file(&self, group: GroupId, index: u64, at: RecordLocation) -> Result<Bytes, LogError> {
        let tag = self.shared.tags.for_segment(at.segment);
        let damaged = |what: &str| {
            let (name, offset) = (tag.file_name(), at.offset);
            LogError::Damaged(format!("{name} at offset {offset}: {what}"))
        };
        let file = self.shared.files.read().get(&at.segment).cloned();
        let file = file.ok_or_else(|| damaged("the segment is missing"))?;
        let mut bytes = vec![0; encoded_size(at.payload_len)];
        let read = file
            .read_at(&mut bytes, at.offset)
            .map_err(|error| LogError::Storage(error.to_string()))?;
        bytes.truncate(read);
        match decode(&bytes, &tag, bytes.len()) {
            DecodeResult::Record(record, _, _)
                if record.kind == RecordKind::Entry
                    && record.group == group
                    && record.index == index =>
            {
                Ok(record.payload)
            }
            _ => Err(damaged("the record cannot be read back")),
        }
    }

    fn find(&self, group: GroupId, index: u64) -> Option<EntryLookup> {
        self.shared.groups.lock().get(&group)?.find(index)
    }
}

impl LogEngine for SegmentedLog {
    fn groups(&self) -> Vec<GroupId> {
        let groups = self.shared.groups.lock();
        let stored = groups.iter().filter(|(_, log)| log.state() != GroupLogState::default());
        let mut stored: Vec<_> = stored.map(|(group, _)| *group).collect();
        stored.sort_unstable();
        stored
    }

    fn state(&self, group: GroupId) -> GroupLogState {
        self.shared.groups.lock().get(&group).map(GroupLog::state).unwrap_or_default()
    }

    fn append(
        &self,
        group: GroupId,
        entries: Vec<(u64, Bytes)>,
        done: Completion,
    ) -> Result<(), LogError> {
        let largest = entries.iter().map(|(_, data)| encoded_size(data.len())).max().unwrap_or(0);
        if largest as u64 > self.options.segment_size / 2 {
            return Err(LogError::TooLarge(largest));
        }
        self.write(group, done, |log| {
            let mut records = Vec::with_capacity(entries.len());
            for (index, payload) in entries {
                let stamp = self.stamps.fetch_add(1, Ordering::Relaxed);
                log.append(index, payload.clone(), stamp)?;
                records.push((Record { kind: RecordKind::Entry, group, index, payload }, stamp));
            }
            Ok(records)
        })
    }

    fn save_vote(&self, group: GroupId, vote: Bytes, done: Completion) -> Result<(), LogError> {
        self.write(group, done, |log| {
            log.vote = Some(vote.clone());
            Ok(vec![(Record { kind: RecordKind::Vote, group, index: 0, payload: vote }, 0)])
        })
    }

    fn save_committed(&self, group: GroupId, committed: Option<Bytes>) {
        let mut groups = self.shared.groups.lock();
        groups.entry(group).or_default().committed = committed.clone();
        self.shared.committed.lock().insert(group, committed.unwrap_or_default());
    }

    fn truncate(&self, group: GroupId, next: u64, done: Completion) -> Result<(), LogError> {
        self.write(group, done, |log| {
            log.truncate(next);
            // The record stores the log's actual end rather than `next`, which may lie before the
            // first entry or after the last.
            let (index, payload) = (log.next(), Bytes::new());
            Ok(vec![(Record { kind: RecordKind::Truncate, group, index, payload }, 0)])
        })
    }

    fn purge(
        &self,
        group: GroupId,
        first: u64,
        id: Bytes,
        done: Completion,
    ) -> Result<(), LogError> {
        self.write(group, done, |log| {
            if first < log.first() {
                return Ok(Vec::new());
            }
            log.purge(first);
            log.purged = Some(id.clone());
            Ok(vec![(Record { kind: RecordKind::Purge, group, index: first, payload: id }, 0)])
        })
    }

    fn forget(&self, group: GroupId, done: Completion) -> Result<(), LogError> {
        self.write(group, done, |log| {
            *log = GroupLog::default();
            self.shared.committed.lock().remove(&group);
            Ok(vec![(state_record(group, &GroupLogState::default()), 0)])
        })
    }

    fn read(
        &self,
        group: GroupId,
        from: u64,
        to: u64,
        max_bytes: usize,
    ) -> Result<Vec<Bytes>, LogError> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for index in from..to {
            let entry = match self.find(group, index) {
                None => break,
                Some(EntryLookup::Cached(data)) => data,
                Some(EntryLookup::OnDisk(at)) => match self.read_file(group, index, at) {
                    Ok(data) => data,
                    // The entry was purged between the lookup and the read, so it counts as absent.
                    Err(_) if self.find(group, index).is_none() => break,
                    Err(error) => return Err(error),
                },
            };
            bytes += entry.len();
            if bytes > max_bytes && !found.is_empty() {
                break;
            }
            found.push(entry);
        }
        Ok(found)
    }

    fn read_cached(&self, group: GroupId, from: u64, to: u64, max: usize) -> Option<Vec<Bytes>> {
        let groups = self.shared.groups.lock();
        let (mut found, mut bytes) = (Vec::new(), 0);
        for index in from..to {
            match groups.get(&group).and_then(|log| log.find(index)) {
                None => break,
                Some(EntryLookup::OnDisk(_)) => return None,
                Some(EntryLookup::Cached(data)) => {
                    bytes += data.len();
                    if bytes > max && !found.is_empty() {
                        break;
                    }
                    found.push(data);
                }
            }
        }
        Some(found)
    }

    fn failure(&self) -> Option<String> {
        self.shared.failure.get().cloned()
    }

    fn is_full(&self) -> bool {
        self.shared.full.load(Ordering::SeqCst)
    }

    fn check_space(&self) {
        let _ = self.queue.send(WriterOp::Retry);
    }

    fn pinning_groups(&self) -> Vec<GroupId> {
        self.shared.pinning.lock().clone()
    }

    fn first_recent_index(&self, group: GroupId, older: u64) -> u64 {
        let active = self.shared.files.read().keys().next_back().copied().unwrap_or(0);
        let segment = active.saturating_sub(older);
        self.shared.groups.lock().get(&group).map_or(0, |log| log.first_from_segment(segment))
    }

    fn in_flight_limit(&self) -> usize {
        (self.options.segment_size / 4) as usize
    }

    fn close(&self, done: Completion) {
        if let Err(unsent) = self.queue.send(WriterOp::Close(done))
            && let WriterOp::Close(done) = unsent.0
        {
            done(Err(LogError::Closed));
        }
    }
}
