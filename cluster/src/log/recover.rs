//! Log recovery. It truncates a torn tail, which is an interrupted write at the end of the last
//! segment, and fails on any corruption before that.

use std::{
    collections::{BTreeMap, HashMap},
    io,
    sync::Arc,
};

use bytes::Bytes;

use super::{
    GroupLogState,
    memory::{GroupLog, RecordLocation},
    record::{ALIGN, DecodeResult, HEADER_LEN, Record, RecordKind, decode},
    segment::SegmentFiles,
    segment_tag::SegmentTag,
};
use crate::{GroupId, OpenError, env::File};

/// The result of recovery.
#[derive(Default)]
pub(super) struct RecoveredLog {
    pub groups: HashMap<GroupId, GroupLog>,
    /// For each group, its state and its last index in each segment that holds its entries.
    pub written: HashMap<GroupId, DurableGroup>,
    /// The number of the next segment.
    pub next_segment: u64,
}

/// The state of a group as recorded in the segments.
#[derive(Clone, Debug, Default)]
pub(super) struct DurableGroup {
    pub state: GroupLogState,
    /// Pairs of a segment and the group's last index in it, in ascending order.
    pub runs: Vec<(u64, u64)>,
}

impl DurableGroup {
    /// Moves the start of an empty log to `index`. A log may begin at any index, as after a
    /// snapshot is installed.
    fn begin_at(&mut self, index: u64) {
        let state = &mut self.state;
        if state.next == state.first && state.purged.is_none() && index > state.first {
            (state.first, state.next) = (index, index);
        }
    }

    /// Records that entry `index` is stored in `segment`.
    pub(super) fn add_entry(&mut self, index: u64, segment: u64) {
        self.begin_at(index);
        self.truncate(index);
        self.state.next = index + 1;
        match self.runs.last_mut() {
            Some((last, end)) if *last == segment => *end = index,
            _ => self.runs.push((segment, index)),
        }
    }

    pub(super) fn truncate(&mut self, next: u64) {
        while let Some((_, end)) = self.runs.last_mut() {
            if *end < next {
                break;
            }
            // The segment may still hold entries before `next`, so its run is shortened instead of
            // removed. Keeping a segment slightly too long is harmless.
            if next > self.state.first {
                *end = next - 1;
                let end = *end;
                let before = self.runs.len().checked_sub(2).and_then(|i| self.runs.get(i));
                if before.is_some_and(|(_, earlier)| *earlier >= end) {
                    self.runs.pop();
                    continue;
                }
                break;
            }
            self.runs.pop();
        }
        self.state.next = next;
    }

    pub(super) fn purge(&mut self, first: u64, id: Bytes) {
        self.runs.retain(|(_, end)| *end >= first);
        self.state.first = first;
        self.state.next = self.state.next.max(first);
        self.state.purged = Some(id);
    }

    /// Returns the oldest segment that holds entries of the group.
    pub(super) fn oldest_segment(&self) -> Option<u64> {
        self.runs.first().map(|(segment, _)| *segment)
    }
}

/// A group's state at the head of a segment. The byte strings are opaque to the log.
#[derive(serde::Serialize, serde::Deserialize)]
struct StateRecord {
    first: u64,
    vote: Option<Bytes>,
    committed: Option<Bytes>,
    purged: Option<Bytes>,
}

/// Builds the record that repeats `state` at the head of a segment.
pub(super) fn state_record(group: GroupId, state: &GroupLogState) -> Record {
    let stored = StateRecord {
        first: state.first,
        vote: state.vote.clone(),
        committed: state.committed.clone(),
        purged: state.purged.clone(),
    };
    let payload = postcard::to_vec(&stored).unwrap_or_default().into();
    Record { kind: RecordKind::State, group, index: state.next, payload }
}

fn damaged(tag: &SegmentTag, offset: u64, what: &str) -> OpenError {
    OpenError::Damaged(format!("{} at offset {offset}: {what}", tag.file_name()))
}

fn storage(error: io::Error) -> OpenError {
    OpenError::Storage(error.to_string())
}

/// Replays all segments, then truncates the last one to its valid records and syncs it.
pub(super) fn recover(segments: &SegmentFiles, numbers: &[u64]) -> Result<RecoveredLog, OpenError> {
    let mut replay = Replay::default();
    for (position, &number) in numbers.iter().enumerate() {
        let expected = numbers.first().map_or(number, |first| first + position as u64);
        if number != expected {
            let name = segments.tags.for_segment(expected).file_name();
            return Err(OpenError::Damaged(format!("{name} is missing")));
        }
        let file = segments.open_segment(number).map_err(storage)?;
        let last = position + 1 == numbers.len();
        let tail = replay.replay_segment(&file, &segments.tags.for_segment(number), last)?;
        if let Some(tail) = tail {
            file.set_len(tail).map_err(storage)?;
            // The segment is synced because the replayed data may so far exist only in the page
            // cache.
            file.sync_data().map_err(storage)?;
        }
    }
    replay.finish(numbers.last().map_or(1, |last| last + 1))
}

#[derive(Default)]
struct Replay {
    groups: HashMap<GroupId, DurableGroup>,
    entries: HashMap<GroupId, BTreeMap<u64, RecordLocation>>,
}

impl Replay {
    /// Replays one segment. Returns the offset at which to truncate it if it is the last one and is
    /// not sealed.
    fn replay_segment(
        &mut self,
        file: &Arc<dyn File>,
        tag: &SegmentTag,
        last: bool,
    ) -> Result<Option<u64>, OpenError> {
        let mut reader = RecordReader::new(file.clone(), *tag).map_err(storage)?;
        loop {
            let at = reader.offset;
            match reader.next().map_err(storage)? {
                Some((record, _)) if record.kind == RecordKind::Seal => {
                    if last {
                        file.sync_data().map_err(storage)?;
                    }
                    return Ok(None);
                }
                Some((record, _)) => self.replay_record(record, tag, at)?,
                None if !last && at == reader.len => return Ok(None),
                None if !last => return Err(damaged(tag, at, "bad record in a closed segment")),
                None => {
                    if let Some(later) = reader.synced_record_after(at).map_err(storage)? {
                        let what = format!("bad record before the synced record at {later}");
                        return Err(damaged(tag, at, &what));
                    }
                    return Ok(Some(at));
                }
            }
        }
    }

    fn replay_record(
        &mut self,
        record: Record,
        tag: &SegmentTag,
        offset: u64,
    ) -> Result<(), OpenError> {
        let Record { kind, group, index, payload } = record;
        let segment = tag.segment;
        if index == u64::MAX {
            return Err(damaged(tag, offset, "invalid index"));
        }
        let written = self.groups.entry(group).or_default();
        let (first, next) = (written.state.first, written.state.next);
        let entries = self.entries.entry(group).or_default();
        match kind {
            RecordKind::Entry => {
                written.begin_at(index);
                if index > written.state.next || index < written.state.first {
                    return Err(damaged(tag, offset, "entry is out of sequence"));
                }
                entries.split_off(&index);
                entries
                    .insert(index, RecordLocation { segment, offset, payload_len: payload.len() });
                written.add_entry(index, segment);
            }
            RecordKind::Truncate if index < first || index > next => {
                return Err(damaged(tag, offset, "truncation at an index that has no entry"));
            }
            RecordKind::Truncate => {
                entries.split_off(&index);
                written.truncate(index);
            }
            RecordKind::Purge if index < first => {
                return Err(damaged(
                    tag,
                    offset,
                    "purge index is lower than that of an earlier purge",
                ));
            }
            RecordKind::Purge => {
                *entries = entries.split_off(&index);
                written.purge(index, payload);
            }
            RecordKind::Vote => written.state.vote = Some(payload),
            RecordKind::Committed => {
                written.state.committed = Some(payload).filter(|payload| !payload.is_empty());
            }
            RecordKind::State => {
                let stored: StateRecord = postcard::from_bytes(&payload)
                    .map_err(|_| damaged(tag, offset, "unreadable group state"))?;
                if stored.first > index {
                    return Err(damaged(tag, offset, "invalid group state"));
                }
                entries.split_off(&index);
                *entries = entries.split_off(&stored.first);
                written.runs.retain(|(_, end)| *end >= stored.first && stored.first < index);
                let (first, next) = (stored.first, index);
                let (vote, committed, purged) = (stored.vote, stored.committed, stored.purged);
                written.state = GroupLogState { first, next, vote, committed, purged };
            }
            RecordKind::Seal => {}
        }
        Ok(())
    }

    fn finish(mut self, next_segment: u64) -> Result<RecoveredLog, OpenError> {
        let mut groups = HashMap::new();
        for (id, written) in &self.groups {
            let entries = self.entries.remove(id).unwrap_or_default();
            let state = &written.state;
            let mut locations = Vec::with_capacity(entries.len());
            for index in state.first..state.next {
                let Some(at) = entries.get(&index) else {
                    let what = format!("entry {index} of group {} is missing", id.0);
                    return Err(OpenError::Damaged(what));
                };
                locations.push(*at);
            }
            groups.insert(*id, GroupLog::from_recovered(state.clone(), locations));
        }
        Ok(RecoveredLog { groups, written: self.groups, next_segment })
    }
}

/// A buffered, sequential reader of a segment's records.
pub(super) struct RecordReader {
    file: Arc<dyn File>,
    tag: SegmentTag,
    len: u64,
    offset: u64,
    buffer: Vec<u8>,
    buffer_offset: u64,
}

const READ_BLOCK_SIZE: usize = 256 << 10;

/// Returns whether all bytes are zero. Comparing slices is fast even in debug builds.
fn is_zero(bytes: &[u8]) -> bool {
    const ZEROS: [u8; 4096] = [0; 4096];
    bytes.chunks(ZEROS.len()).all(|chunk| ZEROS.get(..chunk.len()) == Some(chunk))
}

impl RecordReader {
    pub(super) fn new(file: Arc<dyn File>, tag: SegmentTag) -> io::Result<Self> {
        let len = file.len()?;
        Ok(Self { file, tag, len, offset: 0, buffer: Vec::new(), buffer_offset: 0 })
    }

    /// Reads the record at the current offset and advances past it. Returns `None` if there is no
    /// valid record.
    pub(super) fn next(&mut self) -> io::Result<Option<(Record, bool)>> {
        let mut need = HEADER_LEN;
        loop {
            let limit = usize::try_from(self.len - self.offset).unwrap_or(usize::MAX);
            self.fill(self.offset, need.min(limit))?;
            let from = (self.offset - self.buffer_offset) as usize;
            match decode(self.buffer.get(from..).unwrap_or_default(), &self.tag, limit) {
                DecodeResult::Record(record, size, synced) => {
                    self.offset += size as u64;
                    return Ok(Some((record, synced)));
                }
                DecodeResult::NeedMore(more) if more > need => need = more,
                DecodeResult::NeedMore(_) | DecodeResult::Invalid => return Ok(None),
            }
        }
    }

    /// Buffers `need` bytes starting at `offset`, or up to the end of the file.
    fn fill(&mut self, offset: u64, need: usize) -> io::Result<()> {
        let end = self.buffer_offset + self.buffer.len() as u64;
        if offset >= self.buffer_offset && offset + need as u64 <= end {
            return Ok(());
        }
        let size = need.max(READ_BLOCK_SIZE);
        if self.buffer.len() != size {
            // In debug builds, `resize` writes one byte at a time.
            self.buffer = vec![0; size];
        }
        self.buffer_offset = offset;
        let read = self.file.read_at(&mut self.buffer, offset)?;
        self.buffer.truncate(read);
        Ok(())
    }

    /// Returns the offset of a valid record after `bad` whose flag says that all earlier records
    /// were synced.
    fn synced_record_after(&mut self, bad: u64) -> io::Result<Option<u64>> {
        let mut offset = bad + ALIGN as u64;
        while offset + HEADER_LEN as u64 <= self.len {
            self.fill(offset, HEADER_LEN)?;
            let from = (offset - self.buffer_offset) as usize;
            if from == 0 && self.buffer.len() >= READ_BLOCK_SIZE && is_zero(&self.buffer) {
                offset += (READ_BLOCK_SIZE - HEADER_LEN) as u64 / ALIGN as u64 * ALIGN as u64;
                continue;
            }
            // Most data after the tail is zeros or stale, and is skipped without decoding.
            let number = self.buffer.get(from + 8..from + 16);
            if number == Some(&self.tag.segment.to_le_bytes()[..]) {
                self.offset = offset;
                if let Some((_, true)) = self.next()? {
                    return Ok(Some(offset));
                }
            }
            offset += ALIGN as u64;
        }
        Ok(None)
    }
}
