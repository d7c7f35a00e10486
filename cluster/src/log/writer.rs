//! The single writer of a log. It batches queued operations and syncs once per batch.

use std::{
    collections::{HashMap, VecDeque},
    io,
    sync::{Arc, atomic::Ordering},
};

use tokio::sync::mpsc::UnboundedReceiver;

use super::{
    Done, GroupState, LogError,
    engine::{Shared, TARGET},
    memory::Location,
    record::{self, Kind, Record},
    recover::{Written, head},
    segment::{Current, Segments, is_no_space},
};
use crate::{
    GroupId, failpoint,
    sim::plant::{self, Plant},
};

/// The maximum size of a batch, unless a single record is larger.
const BATCH: usize = 4 << 20;
const TAKE: usize = 1024;
/// The number of older segments in use at which the groups that pin the oldest are asked to
/// checkpoint.
const MANY_SEGMENTS: u64 = 6;

/// An operation for the writer.
pub(super) enum Op {
    /// Records, and the callback to run when all of them are on disk.
    Write(Vec<(Record, u64)>, Done),
    /// Checks the free space and retries writes that did not fit.
    Retry,
    /// Writes all earlier operations, seals the segment and exits.
    Close(Done),
}

struct Queued {
    record: Record,
    stamp: u64,
    done: Option<Done>,
}

/// The records that go to disk in one write.
struct Batch {
    bytes: Vec<u8>,
    entries: Vec<(GroupId, u64, u64, Location)>,
    records: Vec<Record>,
    done: Vec<Done>,
}

pub(super) struct Writer {
    pub shared: Arc<Shared>,
    pub segments: Segments,
    pub current: Current,
    pub written: HashMap<GroupId, Written>,
    pub synced: bool,
    pending: VecDeque<Queued>,
    batch: Option<Batch>,
}

impl Writer {
    pub(super) fn new(
        shared: Arc<Shared>,
        segments: Segments,
        current: Current,
        written: HashMap<GroupId, Written>,
    ) -> Self {
        let (pending, batch) = (VecDeque::new(), None);
        Self { shared, segments, current, written, synced: true, pending, batch }
    }

    /// Runs until the log is closed or dropped.
    pub(super) async fn run(mut self, mut queue: UnboundedReceiver<Op>) {
        let mut ops = Vec::new();
        while queue.recv_many(&mut ops, TAKE).await > 0 {
            let mut close = None;
            for op in ops.drain(..) {
                match op {
                    Op::Write(records, done) => self.accept(records, done),
                    Op::Retry => self.look_for_space(),
                    Op::Close(done) => close = Some(done),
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

    fn accept(&mut self, records: Vec<(Record, u64)>, done: Done) {
        if let Some(reason) = self.shared.failed.get() {
            return done(Err(LogError::Storage(reason.clone())));
        }
        let mut done = Some(done);
        let last = records.len().saturating_sub(1);
        for (position, (record, stamp)) in records.into_iter().enumerate() {
            let done = if position == last { done.take() } else { None };
            self.pending.push_back(Queued { record, stamp, done });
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
            let mut padded = batch.bytes.clone();
            padded.resize(padded.len() + zeros as usize, 0);
            self.current.file.write_at(&padded, self.current.tail)?;
        } else {
            self.current.file.write_at(&batch.bytes, self.current.tail)?;
        }
        failpoint::hit(failpoint::LOG_AFTER_WRITE);
        self.sync()?;
        let Some(batch) = self.batch.take() else { return Ok(()) };
        self.current.tail += batch.bytes.len() as u64;
        self.current.filled = self.current.filled.max(self.current.tail + zeros);
        self.committed(batch);
        self.after_sync()
    }

    /// Syncs the active segment. A failed sync must never be retried: the kernel may have dropped
    /// the unwritten pages and would then report success.
    fn sync(&mut self) -> io::Result<()> {
        if plant::is(Plant::NoSync) {
            return Ok(());
        }
        self.current.file.sync_data().map_err(|error| io::Error::other(error.to_string()))?;
        self.shared.syncs.fetch_add(1, Ordering::Relaxed);
        failpoint::hit(failpoint::LOG_AFTER_SYNC);
        Ok(())
    }

    fn build_batch(&mut self) -> io::Result<()> {
        let first =
            self.pending.front().map_or(0, |queued| record::size(queued.record.payload.len()));
        self.roll_for(first)?;
        let mut batch =
            Batch { bytes: Vec::new(), entries: Vec::new(), records: Vec::new(), done: Vec::new() };
        if self.current.tail == 0 {
            for (group, written) in sorted(&self.written) {
                self.put(&mut batch, head(group, &written.state), 0);
            }
        }
        for (group, payload) in self.shared.take_committed() {
            let record = Record { kind: Kind::Committed, group, index: 0, payload };
            self.put(&mut batch, record, 0);
        }
        let limit = BATCH.min(self.segments.size() as usize / 4);
        while let Some(queued) = self.pending.front() {
            let size = record::size(queued.record.payload.len());
            let full =
                batch.bytes.len() + size > limit || !self.current.fits(batch.bytes.len() + size);
            if full && !batch.records.is_empty() {
                break;
            }
            let Some(queued) = self.pending.pop_front() else { break };
            self.put(&mut batch, queued.record, queued.stamp);
            batch.done.extend(queued.done);
        }
        self.batch = Some(batch);
        Ok(())
    }

    fn put(&self, batch: &mut Batch, record: Record, stamp: u64) {
        let offset = self.current.tail + batch.bytes.len() as u64;
        let first = batch.bytes.is_empty();
        record::encode(&record, &self.current.mark, first && self.synced, &mut batch.bytes);
        if record.kind == Kind::Entry {
            let payload = record.payload.len();
            let at = Location { segment: self.current.mark.segment, offset, payload };
            batch.entries.push((record.group, record.index, stamp, at));
        }
        // The payload is already in `bytes`, and only an entry's index is needed later.
        let payload = if record.kind == Kind::Entry { Default::default() } else { record.payload };
        batch.records.push(Record { payload, ..record });
    }

    /// Starts the next segment if a record of `size` bytes does not fit into the active one.
    fn roll_for(&mut self, size: usize) -> io::Result<()> {
        // This reserves room for the commit positions of all groups, which precede the record.
        let extra = self.written.len() * 128;
        let whole = self.current.size >= self.segments.size();
        if self.current.fits(size + extra) || (whole && self.current.tail == 0) {
            return Ok(());
        }
        self.seal()?;
        self.current = self.segments.start(self.current.mark.segment + 1)?;
        self.make_room()
    }

    fn seal(&mut self) -> io::Result<()> {
        let (group, payload) = (GroupId(0), Default::default());
        let record = Record { kind: Kind::Seal, group, index: 0, payload };
        let mut bytes = Vec::new();
        record::encode(&record, &self.current.mark, self.synced, &mut bytes);
        self.current.file.write_at(&bytes, self.current.tail)?;
        self.sync()
    }

    /// Updates the durable state after a sync, and runs the batch's callbacks.
    fn committed(&mut self, batch: Batch) {
        for record in batch.records {
            if record.kind == Kind::State && record == head(record.group, &GroupState::default()) {
                // A state record at the head of a segment describes an existing group. An empty one
                // elsewhere removes a group.
                self.written.remove(&record.group);
                continue;
            }
            let written = self.written.entry(record.group).or_default();
            match record.kind {
                Kind::Entry => written.entry(record.index, self.current.mark.segment),
                Kind::Vote => written.state.vote = Some(record.payload),
                Kind::Truncate => written.truncate(record.index),
                Kind::Purge => written.purge(record.index, record.payload),
                Kind::Committed => {
                    written.state.committed = Some(record.payload).filter(|p| !p.is_empty());
                }
                Kind::State | Kind::Seal => {}
            }
        }
        self.shared.written(&batch.entries);
        for done in batch.done {
            done(Ok(()));
        }
    }

    /// Releases the segments that no group needs.
    fn after_sync(&mut self) -> io::Result<()> {
        let current = self.current.mark.segment;
        let keep = self.written.values().filter_map(Written::pin).min().unwrap_or(current);
        let oldest = self.segments.files.read().keys().next().copied().unwrap_or(current);
        // An older segment holds the groups' states until the head of the active segment has been
        // written.
        if keep > oldest && self.current.tail > 0 {
            self.segments.release_before(keep.min(current))?;
        }
        let mut pinning = Vec::new();
        if current - keep.min(current) >= MANY_SEGMENTS {
            let pins = self.written.iter().filter(|(_, written)| written.pin() == Some(keep));
            pinning.extend(pins.map(|(group, _)| *group));
        }
        self.shared.set_pinning(pinning);
        Ok(())
    }

    fn make_room(&mut self) -> io::Result<()> {
        let room = self.segments.make_room()?;
        self.shared.set_full(!room);
        Ok(())
    }

    fn look_for_space(&mut self) {
        if let Err(error) = self.make_room() {
            tracing::warn!(target: "warning", %error, "cannot see whether the log has space");
        }
    }

    fn fail(&mut self, error: &io::Error) {
        let reason = error.to_string();
        tracing::error!(target: TARGET, %error, "the log failed and acknowledges nothing more");
        self.shared.fail(&reason);
        let waiting = self.batch.take().map(|batch| batch.done).unwrap_or_default();
        let queued = self.pending.drain(..).filter_map(|queued| queued.done);
        for done in waiting.into_iter().chain(queued) {
            done(Err(LogError::Storage(reason.clone())));
        }
    }

    fn close(&mut self) -> Result<(), LogError> {
        if let Some(reason) = self.shared.failed.get() {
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

fn sorted(written: &HashMap<GroupId, Written>) -> Vec<(GroupId, &Written)> {
    let mut groups: Vec<_> = written.iter().map(|(group, written)| (*group, written)).collect();
    groups.sort_unstable_by_key(|(group, _)| *group);
    groups
}
