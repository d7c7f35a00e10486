//! The record format of the body log: a fixed-length header, the body, and zero padding to a
//! multiple of 8 bytes.
//!
//! ```text
//! 0  marker    8 bytes, specific to the file
//! 8  synced    u64   length of the file that was durable when the record was written
//! 16 staged    u64   milliseconds since the Unix epoch
//! 24 length    u32   of the body as it is stored
//! 28 crc       u32   of the body as it is stored
//! 32 hash      32 bytes, of the uncompressed body
//! 64 crc       u32   of the 64 bytes above
//! 68 zero      4 bytes
//! ```
//!
//! Integers are little-endian. `synced` distinguishes a torn tail, which was never acknowledged and
//! is truncated, from corruption, which is skipped. The marker is derived from a per-directory
//! secret, so that headers embedded in a body are never mistaken for records.

use posthouse_cluster::Timestamp;

use crate::BodyHash;

/// The bytes with which every record of a file begins.
pub(super) type Marker = [u8; 8];
/// The marker in files written by releases that had no secret.
pub(super) const LEGACY_MARKER: Marker = *b"PHbody1\n";
/// The length of a header in bytes.
pub(super) const HEADER_LEN: usize = 72;
/// The alignment of records in bytes.
pub(super) const ALIGN: u64 = 8;

/// A decoded record header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordHeader {
    pub synced: u64,
    pub staged: Timestamp,
    pub length: u32,
    pub crc: u32,
    pub hash: BodyHash,
}

impl RecordHeader {
    pub(super) fn new(body: &[u8], hash: BodyHash, staged: Timestamp, synced: u64) -> Self {
        let crc = crc32fast::hash(body);
        Self { synced, staged, length: u32::try_from(body.len()).unwrap_or(u32::MAX), crc, hash }
    }

    pub(super) fn encode(&self, marker: &Marker) -> [u8; HEADER_LEN] {
        let mut bytes = [0; HEADER_LEN];
        let mut at = 0;
        let mut put = |field: &[u8]| {
            bytes[at..at + field.len()].copy_from_slice(field);
            at += field.len();
        };
        put(marker);
        put(&self.synced.to_le_bytes());
        put(&self.staged.0.to_le_bytes());
        put(&self.length.to_le_bytes());
        put(&self.crc.to_le_bytes());
        put(&self.hash.0);
        let crc = crc32fast::hash(&bytes[..64]);
        bytes[64..68].copy_from_slice(&crc.to_le_bytes());
        bytes
    }

    /// Decodes a header. Returns `None` unless the bytes begin with a complete, valid header that
    /// has this marker.
    pub(super) fn decode(bytes: &[u8], marker: &Marker) -> Option<Self> {
        let bytes: &[u8; HEADER_LEN] = bytes.get(..HEADER_LEN)?.try_into().ok()?;
        let is_valid = bytes[..8] == *marker
            && read_u32(bytes, 64) == crc32fast::hash(&bytes[..64])
            && bytes[68..] == [0; 4];
        is_valid.then(|| Self {
            synced: read_u64(bytes, 8),
            staged: Timestamp(read_u64(bytes, 16)),
            length: read_u32(bytes, 24),
            crc: read_u32(bytes, 28),
            hash: BodyHash(std::array::from_fn(|at| bytes[32 + at])),
        })
    }

    /// Returns the length of the whole record, including padding.
    pub(super) fn record_len(&self) -> u64 {
        record_len(self.length)
    }
}

/// Returns the length of the record for a body of this stored length.
pub(super) fn record_len(length: u32) -> u64 {
    (HEADER_LEN as u64 + u64::from(length)).next_multiple_of(ALIGN)
}

/// Returns the number of padding bytes after a body of this length.
pub(super) fn padding(length: usize) -> usize {
    (HEADER_LEN + length).next_multiple_of(ALIGN as usize) - HEADER_LEN - length
}

fn read_u32(bytes: &[u8; HEADER_LEN], at: usize) -> u32 {
    u32::from_le_bytes(std::array::from_fn(|n| bytes[at + n]))
}

fn read_u64(bytes: &[u8; HEADER_LEN], at: usize) -> u64 {
    u64::from_le_bytes(std::array::from_fn(|n| bytes[at + n]))
}
