//! Splits client input into lines.

use bytes::{Buf, Bytes, BytesMut};

use super::limits;

/// A line exceeds the length limit, so the connection must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the line is too long")]
pub struct TooLong;

/// Client input that has not been consumed yet. The buffer remembers how far it has been scanned,
/// so that input that arrives slowly is scanned only once.
#[derive(Debug, Default)]
pub struct Input {
    buffer: BytesMut,
    seen: usize,
}

impl Input {
    /// Returns the buffer to which input is appended.
    pub fn bytes(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    pub fn held(&self) -> usize {
        self.buffer.len()
    }

    pub fn has_begun(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// Returns the next command line without its line ending, or `None` if more input is needed.
    /// With `allow_auth`, an AUTH command may carry a long initial response.
    pub fn next(&mut self, may_sign_on: bool) -> Result<Option<Bytes>, TooLong> {
        const AUTH: &[u8] = b"AUTH ";
        let is_auth = self.buffer.get(..AUTH.len()).is_some_and(|b| b.eq_ignore_ascii_case(AUTH));
        self.line(if may_sign_on && is_auth { limits::SASL_LINE } else { limits::LINE })
    }

    /// Returns the next line of at most `max` bytes, without its line ending.
    pub fn line(&mut self, max: usize) -> Result<Option<Bytes>, TooLong> {
        let rest = self.buffer.get(self.seen..).unwrap_or_default();
        let Some(end) = memchr::memchr(b'\n', rest).map(|at| self.seen + at) else {
            self.seen = self.buffer.len();
            return if self.seen > max + 1 { Err(TooLong) } else { Ok(None) };
        };
        self.seen = 0;
        let mut line = self.buffer.split_to(end);
        self.buffer.advance(1);
        if line.last() == Some(&b'\r') {
            line.truncate(end - 1);
        }
        if line.len() > max { Err(TooLong) } else { Ok(Some(line.freeze())) }
    }
}
