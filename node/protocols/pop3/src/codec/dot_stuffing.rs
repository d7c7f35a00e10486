//! Encodes messages as multi-line responses (RFC 1939 §3).

use super::ResponseWriter;

/// Encodes a message chunk by chunk. It doubles a dot at the start of a line and ends every line
/// with CRLF.
///
/// A bare LF becomes CRLF. Otherwise the sender of a message could forge lines, and the end of the
/// message, for a client that treats LF as a line ending.
#[derive(Debug)]
pub struct DotStuffer {
    at_line_start: bool,
    after_cr: bool,
}

impl Default for DotStuffer {
    fn default() -> Self {
        Self { at_line_start: true, after_cr: false }
    }
}

impl DotStuffer {
    /// Encodes the next chunk.
    pub fn push(&mut self, mut chunk: &[u8], out: &mut ResponseWriter) {
        while !chunk.is_empty() {
            if self.at_line_start && chunk.first() == Some(&b'.') {
                out.bytes(b".");
            }
            let Some(end) = memchr::memchr(b'\n', chunk) else {
                out.bytes(chunk);
                self.at_line_start = false;
                self.after_cr = chunk.last() == Some(&b'\r');
                return;
            };
            let (text, rest) = chunk.split_at(end);
            out.bytes(text);
            let has_cr = text.last().map_or(self.after_cr, |last| *last == b'\r');
            out.bytes(if has_cr { b"\n" } else { b"\r\n" });
            chunk = rest.get(1..).unwrap_or_default();
            (self.at_line_start, self.after_cr) = (true, false);
        }
    }

    /// Completes the last line and terminates the response.
    pub fn finish(self, out: &mut ResponseWriter) {
        if !self.at_line_start {
            out.bytes(if self.after_cr { b"\n" } else { b"\r\n" });
        }
        out.end_multiline();
    }
}

/// Returns the header, the blank line and the first `lines` lines of the body (RFC 1939 §7).
pub fn top(message: &[u8], lines: u32) -> &[u8] {
    let mut remaining: Option<u32> = None;
    let mut start = 0;
    for end in memchr::memchr_iter(b'\n', message) {
        let line = message.get(start..end).unwrap_or_default();
        start = end + 1;
        remaining = match remaining {
            None if line.is_empty() || line == b"\r" => Some(lines),
            None => None,
            Some(remaining) => Some(remaining.saturating_sub(1)),
        };
        if remaining == Some(0) {
            return message.get(..start).unwrap_or(message);
        }
    }
    message
}
