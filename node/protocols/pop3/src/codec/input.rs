//! Splits client input into lines.

use bytes::{Buf, Bytes, BytesMut};

use super::limits;

/// A line exceeds the length limit, so the connection must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the line is too long")]
pub struct LineTooLongError;

/// Client input that has not been consumed yet. The buffer remembers how far it has been scanned,
/// so that input that arrives slowly is scanned only once.
#[derive(Debug, Default)]
pub struct LineBuffer {
    buffer: BytesMut,
    scanned: usize,
}

impl LineBuffer {
    /// Returns the buffer to which input is appended.
    pub fn buffer_mut(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    pub fn has_pending_input(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// Returns the next command line without its line ending, or `None` if more input is needed.
    /// With `allow_auth`, an AUTH command may carry a long initial response.
    pub fn next_command(&mut self, allow_auth: bool) -> Result<Option<Bytes>, LineTooLongError> {
        const AUTH: &[u8] = b"AUTH ";
        let is_auth = self.buffer.get(..AUTH.len()).is_some_and(|b| b.eq_ignore_ascii_case(AUTH));
        self.read_line(if allow_auth && is_auth { limits::MAX_SASL_LINE } else { limits::MAX_LINE })
    }

    /// Returns the next line of at most `max` bytes, without its line ending.
    pub fn read_line(&mut self, max: usize) -> Result<Option<Bytes>, LineTooLongError> {
        let rest = self.buffer.get(self.scanned..).unwrap_or_default();
        let Some(end) = memchr::memchr(b'\n', rest).map(|at| self.scanned + at) else {
            self.scanned = self.buffer.len();
            return if self.scanned > max + 1 { Err(LineTooLongError) } else { Ok(None) };
        };
        self.scanned = 0;
        let mut line = self.buffer.split_to(end);
        self.buffer.advance(1);
        if line.last() == Some(&b'\r') {
            line.truncate(end - 1);
        }
        if line.len() > max { Err(LineTooLongError) } else { Ok(Some(line.freeze())) }
    }
}
