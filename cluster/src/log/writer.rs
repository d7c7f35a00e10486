//! The single writer of a log. It batches queued operations and syncs once per batch.

use std::{
    collections::{HashMap, VecDeque},
    io,
    sync::{Arc, atomic::Ordering},
};

use tokio::sync::mpsc::UnboundedReceiver;

use super::{
    Completion, GroupLogState, LOG_TARGET, LogError,
    memory::RecordLocation,
    record::{self, Record, RecordKind},
    recover::{DurableGroup, state_record},
    segment::{ActiveSegment, SegmentFiles, is_no_space},
    shared_state::{SharedLogState, WrittenEntry},
};
use crate::{
    GroupId, failpoint,
    sim::injected_bug::{self, InjectedBug},
};

/// The maximum size of a batch, unless a single record is larger.
const MAX_BATCH_BYTES: usize = 4 << 20;
const MAX_OPS_PER_RECEIVE: usize = 1024;
/// When this many older segments are in use, the groups whose entries keep the oldest segment from
/// being reused are asked to checkpoint.
const PINNING_THRESHOLD: u64 = 6;

/// An operation for the writer.
pub(super) enum WriterOp {
    /// Records, and the callback to run when all of them are on disk.
    Write(Vec<(Record, u64)>, Completion),
    /// Checks the free space and retries writes that did not fit.
    Retry,
    /// Writes all earlier operations, seals the segment and exits.
    Close(Completion),
}

struct QueuedRecord {
    record: Record,
    stamp: u64,
    done: Option<Completion>,
}

/// The records that go to disk in one write.
struct WriteBatch {
    bytes: Vec<u8>,
    entries: Vec<WrittenEntry>,
    records: Vec<Record>,
    done: Vec<Completion>,
}

pub(super) struct LogWriter {
    pub shared: Arc<SharedLogState>,
    pub segments: SegmentFiles,
    pub current: ActiveSegment,
    pub written: HashMap<GroupId, DurableGroup>,
    pub synced: bool,
    pending: VecDeque<QueuedRecord>,
    batch: Option<WriteBatch>,
}

impl LogWriter {
    pub(super) fn new(
        shared: Arc<SharedLogState>,
        segments: SegmentFiles,
        current: ActiveSegment,
        written: HashMap<GroupId, DurableGroup>,
    ) -> Self {
        let (pending, batch) = (VecDeque::new(), None);
        Self { shared, segments, current, written, synced: true, pending, batch }
    }

    /// Runs until the log is closed or dropped.
    pub(super) async fn run(mut self, mut queue: UnboundedReceiver<WriterOp>) {
        let mut ops = Vec::new();
        while queue.recv_many(&mut ops, MAX_OPS_PER_RECEIVE).await > 0 {
            let mut close = None;
            for op in ops.drain(..) {
                match op {
                    WriterOp::Write(records, done) => self.enqueue(records, done),
                    WriterOp::Retry => self.recheck_space(),
                    WriterOp::Close(done) => close = Some(done),
                }
            }
            self.write_pending();
            if let Some(done) = close {
                queue.close();
                let outcome = self.close();
                self.shared.release_lock();
                return done(outcome);
            }
        }
        self.shared.release_lock();
    }

    fn enqueue(&mut self, records: Vec<(Record, u64)>, done: Completion) {
        if let Some(reason) = self.shared.failure.get() {
            return done(Err(LogError::Storage(reason.clone())));
        }
        let mut done = Some(done);
        let last = records.len().saturating_sub(1);
        for (position, (record, stamp)) in records.into_iter().enumerate() {
            let done = if position == last { done.take() } else { None };
            self.pending.push_back(QueuedRecord { record, stamp, done });
        }
        if let Some(done) = done {
            done(Ok(()));
        }
    }

    fn write_pending(&mut self) {
        while self.batch.is_some() || !self.pending.is_empty() {
            let outcome = self.write_batch();
            match outcome {
                Ok(()) => {}
                // Nothing has been acknowledged yet, so the write is retried when space may be
                // available.
                Err(error) if is_no_space(&error) => return self.shared.set_full(true),
                Err(error) => return self.fail(&error),
            }
        }
    }

    fn write_batch(&mut self) -> io::Result<()> {
        if self.batch.is_none() {
            self.build_batch()?;
        }
        let Some(batch) = &self.batch else { return Ok(()) };
        let zeros = self.current.zeros_after(batch.bytes.len() as u64);
        failpoint::hit(failpoint::LOG_BEFORE_WRITE);
        if zeros > 0 {
            let padded = [batch.bytes.as_slice(), &vec![0; zeros as usize]].concat();
            self.current.file.write_at(&padded, self.current.tail)?;
        } else {
            self.current.file.write_at(&batch.bytes, self.current.tail)?;
        }
        failpoint::hit(failpoint::LOG_AFTER_WRITE);
        self.sync()?;
        let Some(batch) = self.batch.take() else { return Ok(()) };
        self.current.tail += batch.bytes.len() as u64;
        self.current.filled = self.current.filled.max(self.current.tail + zeros);
        self.complete_batch(batch);
        self.release_segments()
    }

    /// Syncs the active segment. A failed sync must never be retried: the kernel may have dropped
    /// the unwritten pages and would then report success.
    fn sync(&mut self) -> io::Result<()> {
        if injected_bug::is_active(InjectedBug::NoSync) {
            return Ok(());
        }
        self.current.file.sync_data().map_err(|error| io::Error::other(error.to_string()))?;
        self.shared.syncs.fetch_add(1, Ordering::Relaxed);
        failpoint::hit(failpoint::LOG_AFTER_SYNC);
        Ok(())
    }

    fn build_batch(&mut self) -> io::Result<()> {
        let first = self
            .pending
            .front()
            .map_or(0, |queued| record::encoded_size(queued.record.payload.len()));
        self.roll_over_if_needed(first)?;
        let mut batch = WriteBatch {
            bytes: Vec::new(),
            entries: Vec::new(),
            records: Vec::new(),
            done: Vec::new(),
        };
        if self.current.tail == 0 {
            for (group, written) in sorted(&self.written) {
                self.add_to_batch(&mut batch, state_record(group, &written.state), 0);
            }
        }
        for (group, payload) in self.shared.take_committed() {
            let record = Record { kind: RecordKind::Committed, group, index: 0, payload };
            self.add_to_batch(&mut batch, record, 0);
        }
        let limit = MAX_BATCH_BYTES.min(self.segments.size() as usize / 4);
        while let Some(queued) = self.pending.front() {
            let size = record::encoded_size(queued.record.payload.len());
            let full =
                batch.bytes.len() + size > limit || !self.current.fits(batch.bytes.len() + size);
            if full && !batch.records.is_empty() {
                break;
            }
            let Some(queued) = self.pending.pop_front() else { break };
            self.add_to_batch(&mut batch, queued.record, queued.stamp);
            batch.done.extend(queued.done);
        }
        self.batch = Some(batch);
        Ok(())
    }

    fn add_to_batch(&self, batch: &mut WriteBatch, record: Record, stamp: u64) {
        let offset = self.current.tail + batch.bytes.len() as u64;
        let first = batch.bytes.is_empty();
        record::encode(&record, &self.current.tag, first && self.synced, &mut batch.bytes);
        if record.kind == RecordKind::Entry {
            let payload_len = record.payload.len();
            let at = RecordLocation { segment: self.current.tag.segment, offset, payload_len };
            batch.entries.push(WrittenEntry {
                group: record.group,
                index: record.index,
                stamp,
                at,
            });
        }
        // An entry's payload is dropped here, because it is already in `bytes` and only the entry's
        // index is needed after the write.
        let payload =
            if record.kind == RecordKind::Entry { Default::default() } else { record.payload };
        batch.records.push(Record { payload, ..record });
    }

    /// Starts the next segment if a record of `size` bytes does not fit into the active one.
    fn roll_over_if_needed(&mut self, size: usize) -> io::Result<()> {
        // This reserves room for the commit positions of all groups, which precede the record.
        let extra = self.written.len() * 128;
        let whole = self.current.size >= self.segments.size();
        if self.current.fits(size + extra) || (whole && self.current.tail == 0) {
            return Ok(());
        }
        self.seal()?;
        self.current = self.segments.start(self.current.tag.segment + 1)?;
        self.ensure_space()
    }

    fn seal(&mut self) -> io::Result<()> {
        let (group, payload) = (GroupId(0), Default::default());
        let record = Record { kind: RecordKind::Seal, group, index: 0, payload };
        let mut bytes = Vec::new();
        record::encode(&record, &self.current.tag, self.synced, &mut bytes);
        self.current.file.write_at(&bytes, self.current.tail)?;
        self.sync()
    }

    /// Updates the durable state after a sync, and runs the batch's callbacks.
    fn complete_batch(&mut self, batch: WriteBatch) {
        for record in batch.records {
            if record.kind == RecordKind::State
                && record == state_record(record.group, &GroupLogState::default())
            {
                // An empty state record removes the group. The state records at the start of a
                // segment, in contrast, describe existing groups.
                self.written.remove(&record.group);
                continue;
            }
            let written = self.written.entry(record.group).or_default();
            match record.kind {
                RecordKind::Entry => written.add_entry(record.index, self.current.tag.segment),
                RecordKind::Vote => written.state.vote = Some(record.payload),
                RecordKind::Truncate => written.truncate(record.index),
                RecordKind::Purge => written.purge(record.index, record.payload),
                RecordKind::Committed => {
                    written.state.committed = Some(record.payload).filter(|p| !p.is_empty());
                }
                RecordKind::State | RecordKind::Seal => {}
            }
        }
        self.shared.mark_written(&batch.entries);
        for done in batch.done {
            done(Ok(()));
        }
    }

    /// Releases the segments that no group needs.
    fn release_segments(&mut self) -> io::Result<()> {
        let current = self.current.tag.segment;
        let keep =
            self.written.values().filter_map(DurableGroup::oldest_segment).min().unwrap_or(current);
        let oldest = self.segments.files.read().keys().next().copied().unwrap_or(current);
        // Nothing is released while the active segment is empty, because until its first write the
        // groups' states exist only in an older segment.
        if keep > oldest && self.current.tail > 0 {
            self.segments.release_before(keep.min(current))?;
        }
        let mut pinning = Vec::new();
        if current - keep.min(current) >= PINNING_THRESHOLD {
            let pins =
                self.written.iter().filter(|(_, written)| written.oldest_segment() == Some(keep));
            pinning.extend(pins.map(|(group, _)| *group));
        }
        self.shared.set_pinning(pinning);
        Ok(())
    }

    fn ensure_space(&mut self) -> io::Result<()> {
        let room = self.segments.ensure_space()?;
        self.shared.set_full(!room);
        Ok(())
    }

    fn recheck_space(&mut self) {
        if let Err(error) = self.ensure_space() {
            tracing::warn!(target: "warning", %error,
                "cannot check the free disk space for the Raft log");
        }
    }

    fn fail(&mut self, error: &io::Error) {
        let reason = error.to_string();
        tracing::error!(target: LOG_TARGET, %error,
            "the Raft log failed and no longer acknowledges writes");
        self.shared.fail(&reason);
        let waiting = self.batch.take().map(|batch| batch.done).unwrap_or_default();
        let queued = self.pending.drain(..).filter_map(|queued| queued.done);
        for done in waiting.into_iter().chain(queued) {
            done(Err(LogError::Storage(reason.clone())));
        }
    }

    fn close(&mut self) -> Result<(), LogError> {
        if let Some(reason) = self.shared.failure.get() {
            return Err(LogError::Storage(reason.clone()));
        }
        let positions = self.shared.has_committed();
        let written = if positions { self.write_batch() } else { Ok(()) };
        if self.batch.is_some() || !self.pending.is_empty() {
            let full = io::Error::from(io::ErrorKind::StorageFull);
            self.fail(&full);
            return Err(LogError::Storage(full.to_string()));
        }
        written.and_then(|()| self.seal()).map_err(|error| {
            self.fail(&error);
            LogError::Storage(error.to_string())
        })
    }
}

fn sorted(written: &HashMap<GroupId, DurableGroup>) -> Vec<(GroupId, &DurableGroup)> {
    let mut groups: Vec<_> = written.iter().map(|(group, written)| (*group, written)).collect();
    groups.sort_unstable_by_key(|(group, _)| *group);
    groups
}
