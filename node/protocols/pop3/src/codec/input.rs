//! Lines out of a stream.

use bytes::{Buf, Bytes, BytesMut};

use super::limits;

/// A line is longer than allowed. The connection cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the line is too long")]
pub struct TooLong;

/// What a client has sent and nobody has used yet. Remembers how far it has looked, so that bytes that trickle in are
/// looked at once.
#[derive(Debug, Default)]
pub struct Input {
    buffer: BytesMut,
    seen: usize,
}

impl Input {
    /// Where bytes are appended.
    pub fn bytes(&mut self) -> &mut BytesMut {
        &mut self.buffer
    }

    /// Bytes that are held.
    pub fn held(&self) -> usize {
        self.buffer.len()
    }

    /// Whether there is anything unused.
    pub fn has_begun(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// The next command line without its end; `None` if more bytes are needed. `may_sign_on`: AUTH may bring a long
    /// first message.
    pub fn next(&mut self, may_sign_on: bool) -> Result<Option<Bytes>, TooLong> {
        const AUTH: &[u8] = b"AUTH ";
        let is_auth = self.buffer.get(..AUTH.len()).is_some_and(|b| b.eq_ignore_ascii_case(AUTH));
        self.line(if may_sign_on && is_auth { limits::SASL_LINE } else { limits::LINE })
    }

    /// The next line of at most `max` bytes, without its end.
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
