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
#[derive(Default)]
pub(super) struct ScanResult {
    /// The records with their offsets, in file order.
    pub records: Vec<(u64, RecordHeader)>,
    /// The offsets at which corrupt data begins that was skipped.
    pub gaps: Vec<u64>,
    /// The offset of the next record to be written.
    pub end: u64,
}

/// Reads the record headers of a file. A torn tail of the last file is omitted, and the caller must
/// truncate it. Other invalid data is skipped, so that the bodies in it count as missing and are
/// fetched from another replica.
pub(super) fn scan(
    file: &dyn File,
    marker: &Marker,
    name: &str,
    last: bool,
) -> Result<ScanResult, BodyLogError> {
    let length = file.len()?;
    let (mut found, synced) = read_headers(file, marker, length)?;
    if last {
        omit_torn_tail(file, &mut found, synced)?;
    } else if found.end < length {
        // More likely than corruption, the file does not belong to this directory's secret.
        if found.records.is_empty() {
            return Err(BodyLogError::Damaged(format!("{name} contains no valid record")));
        }
        found.gaps.push(found.end);
        found.end = length;
    }
    Ok(found)
}

/// Returns all complete records, and the highest offset that any header reports as synced.
fn read_headers(file: &dyn File, marker: &Marker, length: u64) -> io::Result<(ScanResult, u64)> {
    let (mut found, mut synced) = (ScanResult::default(), 0);
    while let Some((at, header)) = next_header(file, marker, found.end, length)? {
        if at > found.end {
            found.gaps.push(found.end);
            found.end = at;
        }
        // A header cannot correctly report a synced offset beyond its own position.
        synced = synced.max(header.synced.min(at));
        if at + header.record_len() > length {
            break;
        }
        found.records.push((at, header));
        found.end += header.record_len();
    }
    Ok((found, synced))
}

/// Returns the first valid header at or after the aligned offset `from`.
fn next_header(
    file: &dyn File,
    marker: &Marker,
    from: u64,
    length: u64,
) -> io::Result<Option<(u64, RecordHeader)>> {
    // Unless the file is corrupt, the first position has a header, so that is all that is read.
    let (mut at, mut span) = (from, ALIGN as usize);
    while at < length {
        let mut buffer = vec![0; span + HEADER_LEN];
        let read = file.read_at(&mut buffer, at)?;
        let decode = |offset: usize| {
            Some((at + offset as u64, RecordHeader::decode(buffer.get(offset..read)?, marker)?))
        };
        if let Some(found) = (0..span).step_by(ALIGN as usize).find_map(decode) {
            return Ok(Some(found));
        }
        at += span as u64;
        span = (span * 8).min(CHUNK_SIZE);
    }
    Ok(None)
}

/// Ends the result at the first invalid data beyond the offset `synced`. A crash may have left that
/// part of the file partly written, so the checksums of its bodies are verified.
fn omit_torn_tail(file: &dyn File, found: &mut ScanResult, synced: u64) -> io::Result<()> {
    let mut end = found.gaps.iter().copied().find(|at| *at >= synced).unwrap_or(found.end);
    for (at, header) in &found.records {
        if (synced..end).contains(at) && !has_valid_crc(file, *at, header)? {
            end = *at;
        }
    }
    found.records.retain(|(at, _)| *at < end);
    found.gaps.retain(|at| *at < end);
    found.end = end;
    Ok(())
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
