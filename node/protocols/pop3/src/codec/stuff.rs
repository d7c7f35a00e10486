//! Encodes messages as multi-line responses (RFC 1939 §3).

use super::Writer;

/// Encodes a message chunk by chunk. It doubles a dot at the start of a line and ends every line
/// with CRLF.
///
/// A bare LF becomes CRLF. Otherwise the sender of a message could forge lines, and the end of the
/// message, for a client that treats LF as a line ending.
#[derive(Debug)]
pub struct Stuffer {
    at_start: bool,
    after_return: bool,
}

impl Default for Stuffer {
    fn default() -> Self {
        Self { at_start: true, after_return: false }
    }
}

impl Stuffer {
    /// Encodes the next chunk.
    pub fn push(&mut self, mut piece: &[u8], out: &mut Writer) {
        while !piece.is_empty() {
            if self.at_start && piece.first() == Some(&b'.') {
                out.bytes(b".");
            }
            let Some(end) = memchr::memchr(b'\n', piece) else {
                out.bytes(piece);
                self.at_start = false;
                self.after_return = piece.last() == Some(&b'\r');
                return;
            };
            let (text, rest) = piece.split_at(end);
            out.bytes(text);
            let has_return = text.last().map_or(self.after_return, |last| *last == b'\r');
            out.bytes(if has_return { b"\n" } else { b"\r\n" });
            piece = rest.get(1..).unwrap_or_default();
            (self.at_start, self.after_return) = (true, false);
        }
    }

    /// Completes the last line and terminates the response.
    pub fn finish(self, out: &mut Writer) {
        if !self.at_start {
            out.bytes(if self.after_return { b"\n" } else { b"\r\n" });
        }
        out.end();
    }
}

/// Returns the header, the blank line and the first `lines` lines of the body (RFC 1939 §7).
pub fn top(message: &[u8], lines: u32) -> &[u8] {
    let mut left: Option<u32> = None;
    let mut start = 0;
    for end in memchr::memchr_iter(b'\n', message) {
        let line = message.get(start..end).unwrap_or_default();
        start = end + 1;
        left = match left {
            None if line.is_empty() || line == b"\r" => Some(lines),
            None => None,
            Some(left) => Some(left.saturating_sub(1)),
        };
        if left == Some(0) {
            return message.get(..start).unwrap_or(message);
        }
    }
    message
}
