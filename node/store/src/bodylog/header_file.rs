//! Header files, which spare start-up one disk read per body.
//!
//! The header file of a complete log file is the concatenation of its record headers. It is only a
//! cache and is never synced: each header has a checksum and the log file's marker, and together
//! they must account for the log file's length. Otherwise the log file is scanned.

use std::path::{Path, PathBuf};

use posthouse_cluster::env::{Disk, OpenMode};

use super::{
    BodyLogError, LogFile,
    record::{HEADER_LEN, RecordHeader},
    scan::{ScanResult, scan},
};

pub(super) const EXTENSION: &str = "headers";

/// Returns the path of the header file of a log file.
pub(super) fn path_for(log_file: &Path) -> PathBuf {
    log_file.with_extension(EXTENSION)
}

/// Returns the records of a log file that is no longer appended to, and writes its header file if
/// that is missing or invalid.
pub(super) fn records(disk: &dyn Disk, file: &LogFile) -> Result<ScanResult, BodyLogError> {
    let path = path_for(&file.path);
    if let Some(found) = read(disk, &path, file) {
        return Ok(found);
    }
    let found = scan(&*file.handle, &file.marker, &file.name(), false)?;
    if !found.gaps.is_empty() {
        return Ok(found);
    }
    let bytes: Vec<u8> =
        found.records.iter().flat_map(|(_, header)| header.encode(&file.marker)).collect();
    let written = disk.open(&path, OpenMode::Create).and_then(|handle| {
        handle.set_len(0)?;
        handle.write_at(&bytes, 0)
    });
    if let Err(error) = written {
        tracing::debug!(target: "debug", %error, "cannot write a header file of the body log");
    }
    Ok(found)
}

fn read(disk: &dyn Disk, path: &Path, file: &LogFile) -> Option<ScanResult> {
    let handle = disk.open(path, OpenMode::Read).ok()?;
    let mut bytes = vec![0; handle.len().ok().filter(|length| *length <= file.length)? as usize];
    handle.read_at(&mut bytes, 0).ok()?;
    let mut found = ScanResult::default();
    for header in bytes.chunks(HEADER_LEN) {
        let header = RecordHeader::decode(header, &file.marker)?;
        found.records.push((found.end, header));
        found.end += header.record_len();
    }
    (found.end == file.length).then_some(found)
}
