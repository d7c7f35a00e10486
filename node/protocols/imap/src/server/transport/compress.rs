//! COMPRESS=DEFLATE (RFC 4978).

use bytes::BytesMut;
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress, Status};

use crate::{codec::limits::READ_CHUNK, session::ClosedError};

pub(super) struct Deflate {
    compress: Compress,
    decompress: Decompress,
    /// Input that has been read but not yet decompressed.
    pub(super) compressed: BytesMut,
    /// Whether the decompressor may still hold output.
    pub(super) has_pending_output: bool,
}

impl Deflate {
    pub(super) fn new() -> Self {
        Self {
            compress: Compress::new(Compression::default(), false),
            decompress: Decompress::new(false),
            compressed: BytesMut::new(),
            has_pending_output: false,
        }
    }

    /// Decompresses at most [`READ_CHUNK`] bytes, which bounds the effect of a decompression bomb.
    /// Returns whether any were produced.
    pub(super) fn inflate(&mut self, into: &mut BytesMut) -> Result<bool, ClosedError> {
        let mut out = [0; READ_CHUNK];
        let (before_in, before_out) = (self.decompress.total_in(), self.decompress.total_out());
        let status = self
            .decompress
            .decompress(&self.compressed, &mut out, FlushDecompress::Sync)
            .map_err(|_| ClosedError)?;
        let used = (self.decompress.total_in() - before_in) as usize;
        let produced = (self.decompress.total_out() - before_out) as usize;
        let used_now = used.min(self.compressed.len());
        bytes::Buf::advance(&mut self.compressed, used_now);
        into.extend_from_slice(out.get(..produced).unwrap_or_default());
        self.has_pending_output = produced == READ_CHUNK;
        match status {
            Status::StreamEnd => Err(ClosedError),
            // The connection is closed if the decompressor makes no progress although more than a
            // chunk of input is buffered.
            Status::BufError
                if produced == 0 && used == 0 && self.compressed.len() > READ_CHUNK =>
            {
                Err(ClosedError)
            }
            _ => Ok(produced > 0),
        }
    }

    pub(super) fn deflate(&mut self, bytes: &[u8]) -> Result<Vec<u8>, ClosedError> {
        let mut out = Vec::with_capacity(bytes.len() / 2 + 64);
        let start = self.compress.total_in();
        loop {
            let used = (self.compress.total_in() - start) as usize;
            let rest = bytes.get(used..).unwrap_or_default();
            self.compress
                .compress_vec(rest, &mut out, FlushCompress::Sync)
                .map_err(|_| ClosedError)?;
            let all = (self.compress.total_in() - start) as usize >= bytes.len();
            if all && out.len() < out.capacity() {
                return Ok(out);
            }
            out.reserve(1024);
        }
    }
}
