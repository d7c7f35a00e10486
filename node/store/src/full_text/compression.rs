//! Compresses the blobs of an index database.

use std::io;

use rusqlite::{Error, Result};

/// The fastest regular level, because blobs are rewritten often and read by every search.
const ZSTD_LEVEL: i32 = 1;
/// A frame that declares a larger size is corrupt.
const MAX_BYTES: u64 = 1 << 30;

pub(super) fn compress(data: &[u8]) -> Result<Vec<u8>> {
    zstd::bulk::compress(data, ZSTD_LEVEL).map_err(blob_error)
}

pub(super) fn decompress(frame: &[u8]) -> Result<Vec<u8>> {
    let size = zstd::zstd_safe::get_frame_content_size(frame).ok().flatten();
    let size = size.filter(|size| *size <= MAX_BYTES).ok_or(io::ErrorKind::InvalidData.into());
    size.and_then(|size| zstd::bulk::decompress(frame, size as usize)).map_err(blob_error)
}

/// Converts an error in a blob into one that causes the index to be rebuilt.
pub(super) fn blob_error(error: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::FromSqlConversionFailure(0, rusqlite::types::Type::Blob, Box::new(error))
}
