//! The record format of the body log: a fixed-length header, the body, and zero padding to a
//! multiple of 8 bytes.
//!
//! ```text
//! 0  marker    8 bytes, specific to the file
//! 8  synced    u64   length of the file that was durable when the record was written
//! 16 staged    u64   milliseconds since the Unix epoch
//! 24 length    u32   of the body
//! 28 crc       u32   of the body
//! 32 hash      32 bytes
//! 64 crc       u32   of the 64 bytes above
//! 68 zero      4 bytes
//! ```
//!
//! Integers are little-endian. `synced` distinguishes a torn tail, which was never acknowledged and
//! is truncated, from corruption, which is an error. The marker is derived from a per-directory
//! secret, so that headers embedded in a body are never mistaken for records.

use posthouse_cluster::Timestamp;

use crate::BodyHash;

/// The bytes with which every record of a file begins.
pub(super) type Mark = [u8; 8];
/// The marker in files written by releases that had no secret.
pub(super) const OLD_MARK: Mark = *b"PHbody1\n";
/// The length of a header in bytes.
pub(super) const HEADER: usize = 72;
/// The alignment of records in bytes.
pub(super) const ALIGN: u64 = 8;

/// A decoded record header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub synced: u64,
    pub staged: Timestamp,
    pub length: u32,
    pub crc: u32,
    pub hash: BodyHash,
}

impl Header {
    pub(super) fn of(body: &[u8], hash: BodyHash, staged: Timestamp, synced: u64) -> Self {
        let crc = crc32fast::hash(body);
        Self { synced, staged, length: u32::try_from(body.len()).unwrap_or(u32::MAX), crc, hash }
    }

    pub(super) fn encode(&self, mark: &Mark) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        let mut at = 0;
        let mut put = |field: &[u8]| {
            bytes[at..at + field.len()].copy_from_slice(field);
            at += field.len();
        };
        put(mark);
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
    pub(super) fn decode(bytes: &[u8], mark: &Mark) -> Option<Self> {
        let bytes: &[u8; HEADER] = bytes.get(..HEADER)?.try_into().ok()?;
        let sound = bytes[..8] == *mark
            && word(bytes, 64) == crc32fast::hash(&bytes[..64])
            && bytes[68..] == [0; 4];
        sound.then(|| Self {
            synced: long(bytes, 8),
            staged: Timestamp(long(bytes, 16)),
            length: word(bytes, 24),
            crc: word(bytes, 28),
            hash: BodyHash(std::array::from_fn(|at| bytes[32 + at])),
        })
    }

    /// Returns the length of the whole record, including padding.
    pub(super) fn record(&self) -> u64 {
        (HEADER as u64 + u64::from(self.length)).next_multiple_of(ALIGN)
    }
}

/// Returns the number of padding bytes after a body of this length.
pub(super) fn padding(length: usize) -> usize {
    (HEADER + length).next_multiple_of(ALIGN as usize) - HEADER - length
}

fn word(bytes: &[u8; HEADER], at: usize) -> u32 {
    u32::from_le_bytes(std::array::from_fn(|n| bytes[at + n]))
}

fn long(bytes: &[u8; HEADER], at: usize) -> u64 {
    u64::from_le_bytes(std::array::from_fn(|n| bytes[at + n]))
}
