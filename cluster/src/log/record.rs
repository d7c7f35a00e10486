//! The on-disk format of a log record.
//!
//! A record consists of the CRC-32 of what follows (4 bytes), the payload length (4), segment
//! number (8), kind (1), flags (1), token (6), group (8), index (8), the payload, and zero padding
//! to a multiple of 8. All numbers are little-endian. The segment number and token form the
//! [`SegmentTag`], which ensures that neither leftovers from an earlier use of the file nor a
//! payload crafted to resemble a record is accepted as one. In version 1 segments the token is
//! zero.

use bytes::Bytes;

use super::segment_tag::{SegmentTag, TOKEN_LEN};
use crate::GroupId;

pub(super) const HEADER_LEN: usize = 40;
/// Records start at multiples of this many bytes.
pub(super) const ALIGN: usize = 8;
/// The flag that says that all earlier records were on disk before this one was written. If an
/// invalid record precedes a record with this flag, the log is corrupt, because an interrupted
/// write cannot explain it.
const SYNCED_BEFORE: u8 = 1;

/// The type of a record. The discriminants are part of the disk format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum RecordKind {
    /// The entry at `index`. It replaces any entries at or after that index.
    Entry = 1,
    /// The payload is the vote.
    Vote = 2,
    /// Entries from `index` on are discarded.
    Truncate = 3,
    /// Entries before `index` are purged. The payload identifies the last purged entry.
    Purge = 4,
    /// The payload is the commit position, or empty if there is none.
    Committed = 5,
    /// A copy of a group's state, written at the start of a segment so that the state survives the
    /// removal of older segments. `index` is the index of the next entry.
    State = 6,
    /// The end of a segment. Later records are in the next segment.
    Seal = 7,
}

impl RecordKind {
    pub(super) fn from_u8(byte: u8) -> Option<Self> {
        [
            Self::Entry,
            Self::Vote,
            Self::Truncate,
            Self::Purge,
            Self::Committed,
            Self::State,
            Self::Seal,
        ]
        .into_iter()
        .find(|kind| *kind as u8 == byte)
    }
}

/// A decoded record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub kind: RecordKind,
    pub group: GroupId,
    pub index: u64,
    pub payload: Bytes,
}

/// Returns the size on disk of a record with this payload length.
pub(super) fn encoded_size(payload: usize) -> usize {
    (HEADER_LEN + payload).next_multiple_of(ALIGN)
}

/// Appends the record's bytes to `out`, whose length must be a multiple of [`ALIGN`].
pub(super) fn encode(record: &Record, tag: &SegmentTag, synced_before: bool, out: &mut Vec<u8>) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(&(record.payload.len() as u32).to_le_bytes());
    out.extend_from_slice(&tag.segment.to_le_bytes());
    out.extend_from_slice(&[record.kind as u8, u8::from(synced_before) * SYNCED_BEFORE]);
    out.extend_from_slice(&tag.token.unwrap_or_default());
    out.extend_from_slice(&record.group.0.to_le_bytes());
    out.extend_from_slice(&record.index.to_le_bytes());
    out.extend_from_slice(&record.payload);
    let crc = out.get(start + 4..).map(crc32fast::hash).unwrap_or_default();
    if let Some(field) = out.get_mut(start..start + 4) {
        field.copy_from_slice(&crc.to_le_bytes());
    }
    out.resize(out.len().next_multiple_of(ALIGN), 0);
}

/// The result of decoding a record.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DecodeResult {
    /// A record, its size in bytes, and whether all earlier records were synced before it.
    Record(Record, usize, bool),
    /// This many bytes are needed to decide whether there is a record.
    NeedMore(usize),
    /// The bytes are not a record of this segment.
    Invalid,
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}

/// Decodes a record with this tag from the start of `bytes`. `limit` is the number of bytes up to
/// the end of the file.
pub(super) fn decode(bytes: &[u8], tag: &SegmentTag, limit: usize) -> DecodeResult {
    if limit < HEADER_LEN {
        return DecodeResult::Invalid;
    }
    if bytes.len() < HEADER_LEN {
        return DecodeResult::NeedMore(HEADER_LEN);
    }
    // The cheap comparison comes first, because the search after an invalid record tries every
    // aligned offset.
    let token = bytes.get(18..18 + TOKEN_LEN);
    if u64_at(bytes, 8) != Some(tag.segment) || token != Some(&tag.token.unwrap_or_default()[..]) {
        return DecodeResult::Invalid;
    }
    let len = u32_at(bytes, 4).unwrap_or(u32::MAX) as usize;
    let whole = encoded_size(len);
    if whole > limit {
        return DecodeResult::Invalid;
    }
    let Some(body) = bytes.get(4..HEADER_LEN + len) else { return DecodeResult::NeedMore(whole) };
    if bytes.len() < whole {
        return DecodeResult::NeedMore(whole);
    }
    if u32_at(bytes, 0) != Some(crc32fast::hash(body)) {
        return DecodeResult::Invalid;
    }
    let (Some(kind), Some(flags)) =
        (bytes.get(16).copied().and_then(RecordKind::from_u8), bytes.get(17))
    else {
        return DecodeResult::Invalid;
    };
    let record = Record {
        kind,
        group: GroupId(u64_at(bytes, 24).unwrap_or_default()),
        index: u64_at(bytes, 32).unwrap_or_default(),
        payload: Bytes::copy_from_slice(
            bytes.get(HEADER_LEN..HEADER_LEN + len).unwrap_or_default(),
        ),
    };
    DecodeResult::Record(record, whole, flags & SYNCED_BEFORE != 0)
}
