//! Messages as answers of many lines (RFC 1939 §3).

use super::Writer;

/// Carries a message over in pieces: a dot before a line's dot, CRLF at the end of every line.
///
/// A line feed without carriage return gets one: a client that takes it for the end of a line would otherwise see lines,
/// and an end of the message, that its sender chose.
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
    /// The next piece.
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

    /// The end of the message.
    pub fn finish(self, out: &mut Writer) {
        if !self.at_start {
            out.bytes(if self.after_return { b"\n" } else { b"\r\n" });
        }
        out.end();
    }
}

/// Header, empty line and the first `lines` lines of the body (RFC 1939 §7).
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
