//! Scans a body log file at start-up.

use std::io;

use posthouse_cluster::env::File;

use super::{
    BodyLogError,
    record::{ALIGN, HEADER_LEN, Marker, RecordHeader},
};

/// The number of bytes per read.
const CHUNK_SIZE: usize = 1 << 20;

/// The valid contents of a file.
pub(super) struct ScanResult {
    /// The records with their offsets, in file order.
    pub records: Vec<(u64, RecordHeader)>,
    /// The offset of the next record to be written.
    pub end: u64,
}

/// Reads the record headers of a file. A torn tail of the last file is omitted, and the caller must
/// truncate it. Any other invalid data is reported as corruption.
pub(super) fn scan(
    file: &dyn File,
    marker: &Marker,
    name: &str,
    last: bool,
) -> Result<ScanResult, BodyLogError> {
    let length = file.len()?;
    let ScanResult { mut records, mut end } = read_headers(file, marker, length)?;
    if end < length && !last {
        return Err(damaged(name, end));
    }
    let mut synced = records.iter().map(|(_, header)| header.synced).max().unwrap_or(0);
    if end < length {
        synced = synced.max(latest_synced(file, marker, end, length)?);
        if end < synced {
            return Err(damaged(name, end));
        }
    }
    if last {
        // A crash may have left the bodies beyond the synced offset partly written, so their
        // checksums are verified.
        let from = records.partition_point(|(at, header)| at + header.record_len() <= synced);
        for index in from..records.len() {
            let Some((at, header)) = records.get(index).copied() else { break };
            if !has_valid_crc(file, at, &header)? {
                if at < synced {
                    return Err(damaged(name, at));
                }
                end = at;
                records.truncate(index);
                break;
            }
        }
    }
    Ok(ScanResult { records, end })
}

fn damaged(name: &str, at: u64) -> BodyLogError {
    BodyLogError::Damaged(format!(
        "{name} at {at}: invalid record before data that was already synced"
    ))
}

/// Returns the consecutive records from the start of the file, and the offset at which they end.
fn read_headers(file: &dyn File, marker: &Marker, length: u64) -> io::Result<ScanResult> {
    let mut records = Vec::new();
    let mut at = 0;
    while at < length {
        let mut bytes = [0; HEADER_LEN];
        if file.read_at(&mut bytes, at)? < HEADER_LEN {
            break;
        }
        let Some(header) = RecordHeader::decode(&bytes, marker) else { break };
        let next = at + header.record_len();
        if next > length {
            break;
        }
        records.push((at, header));
        at = next;
    }
    Ok(ScanResult { records, end: at })
}

/// Returns the highest synced offset reported by any valid header after `from`.
fn latest_synced(file: &dyn File, marker: &Marker, from: u64, length: u64) -> io::Result<u64> {
    let mut latest = 0;
    let mut at = from.next_multiple_of(ALIGN);
    let mut buffer = vec![0; CHUNK_SIZE + HEADER_LEN];
    while at < length {
        let read = file.read_at(&mut buffer, at)?;
        let bytes = buffer.get(..read).unwrap_or_default();
        for offset in (0..read.min(CHUNK_SIZE)).step_by(ALIGN as usize) {
            let rest = bytes.get(offset..).unwrap_or_default();
            if rest.starts_with(marker)
                && let Some(header) = RecordHeader::decode(rest, marker)
            {
                // A header cannot correctly report a synced offset beyond its own position, so the
                // value is capped there.
                latest = latest.max(header.synced.min(at + offset as u64));
            }
        }
        at += CHUNK_SIZE as u64;
    }
    Ok(latest)
}

/// Returns whether the body matches the checksum in its header.
fn has_valid_crc(file: &dyn File, at: u64, header: &RecordHeader) -> io::Result<bool> {
    let mut crc = crc32fast::Hasher::new();
    let mut buffer = vec![0; CHUNK_SIZE.min(header.length as usize)];
    let mut done = 0;
    while done < header.length as usize {
        let want = buffer.len().min(header.length as usize - done);
        let Some(part) = buffer.get_mut(..want) else { break };
        if file.read_at(part, at + (HEADER_LEN + done) as u64)? < want {
            return Ok(false);
        }
        crc.update(part);
        done += want;
    }
    Ok(crc.finalize() == header.crc)
}
