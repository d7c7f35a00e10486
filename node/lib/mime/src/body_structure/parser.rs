//! A single-pass MIME parser. The work is linear in the length of the message. The depth and number
//! of parts are bounded, and content beyond the bounds is treated as opaque.

use super::header_values::{HeaderValues, TextBudget};
use crate::{
    BodyPart, MessageStructure,
    fields::{HeaderScanner, LineKind, end_of_known_fields, line_end},
};

/// Parses a whole message, and returns whether the result describes every part.
pub(super) fn parse_structure(bytes: &[u8]) -> (MessageStructure, bool) {
    let mut parser = MimeParser {
        bytes,
        at: 0,
        line: 0,
        parts: 0,
        budget: TextBudget::default(),
        outer: &[],
        boundaries: Vec::new(),
        is_complete: true,
    };
    let (structure, _) = parser.parse_message(1);
    (structure, parser.is_complete)
}

struct MimeParser<'a> {
    bytes: &'a [u8],
    /// The offset of the next line.
    at: usize,
    /// The number of the next line.
    line: u32,
    parts: usize,
    budget: TextBudget,
    /// The top-level header.
    outer: &'a [u8],
    /// The boundaries of the enclosing multiparts, outermost first.
    boundaries: Vec<Vec<u8>>,
    /// Whether every part so far has been parsed, including its type, name and encoding.
    is_complete: bool,
}

/// The end of a part.
#[derive(Clone, Copy)]
struct PartEnd {
    /// The offset after the part's last byte.
    at: usize,
    /// The number of the line that ends the part.
    line: u32,
    /// The nesting level of the multipart whose delimiter ends the part, or `None` at the end of
    /// the message.
    level: Option<usize>,
    /// The delimiter is a close delimiter.
    close: bool,
}

/// The position of a part's header.
struct HeaderSpan {
    start: usize,
    body: usize,
    line: u32,
    /// The end of the part, if the part ended inside its header.
    end: Option<PartEnd>,
}

impl MimeParser<'_> {
    /// Parses a message whose header begins at the current position.
    fn parse_message(&mut self, depth: usize) -> (MessageStructure, PartEnd) {
        let start = self.at;
        let (root, end, body) = self.parse_part(depth, false);
        let header = self.bytes.get(start..body).unwrap_or_default();
        let envelope = HeaderValues::new(header, self.outer, &mut self.budget).envelope();
        (MessageStructure { envelope, root }, end)
    }

    /// Parses a part whose header begins at the current position. Returns the part, its end and the
    /// offset of its body.
    fn parse_part(&mut self, depth: usize, in_digest: bool) -> (BodyPart, PartEnd, usize) {
        self.parts += 1;
        let header = self.parse_header();
        let mut part = self.describe(&header, in_digest);
        let boundary = part.param("boundary").map(String::into_bytes);
        let may_nest = depth < MessageStructure::MAX_DEPTH && header.end.is_none();
        let is_multipart = part.kind == "multipart" && boundary.is_some();
        let mut end = match (part.kind.as_str(), part.subtype.as_str(), boundary) {
            ("multipart", _, Some(boundary)) if may_nest && !boundary.is_empty() => {
                let digest = part.subtype == "digest";
                self.parse_multipart(&mut part, &boundary, depth, digest)
            }
            ("message", "rfc822" | "global", _) if may_nest && is_identity(&part.encoding) => {
                let (message, end) = self.parse_message(depth + 1);
                part.message = Some(Box::new(message));
                end
            }
            _ => header.end.unwrap_or_else(|| self.skip_to_delimiter()),
        };
        if part.message.is_none() && part.children.is_empty() {
            let is_too_deep =
                depth >= MessageStructure::MAX_DEPTH && (is_multipart || part.kind == "message");
            // RFC 2045 §6.4 forbids a transfer encoding on a multipart, but a client may decode it
            // and find parts that this parser has not seen, so the result is marked incomplete.
            let is_encoded = is_multipart && !is_identity(&part.encoding) && end.at > header.body;
            self.is_complete &= !is_too_deep && !is_encoded;
            make_opaque(&mut part);
        }
        // If the body is empty, the line ending before the delimiter is the header's blank line.
        // The end is clamped so that it does not precede the start of the body.
        end.at = end.at.max(header.body);
        part.end = offset(end.at);
        part.lines = end.line.saturating_sub(header.line);
        if end.level.is_some()
            && self
                .bytes
                .get(header.body..end.at)
                .is_some_and(|b| b.is_empty() || b.ends_with(b"\n"))
        {
            // The line ending before a delimiter belongs to the delimiter.
            part.lines = part.lines.saturating_sub(1);
        }
        (part, end, header.body)
    }

    fn parse_multipart(
        &mut self,
        part: &mut BodyPart,
        boundary: &[u8],
        depth: usize,
        digest: bool,
    ) -> PartEnd {
        let level = self.boundaries.len();
        // Trailing whitespace is not part of a boundary (RFC 2046 §5.1.1).
        self.boundaries.push(boundary.trim_ascii_end().to_vec());
        let mut end = self.skip_to_delimiter();
        while end.level == Some(level) && !end.close {
            if self.parts < MessageStructure::MAX_PARTS {
                let (child, child_end, _) = self.parse_part(depth + 1, digest);
                part.children.push(child);
                end = child_end;
            } else {
                self.is_complete = false;
                end = self.skip_to_delimiter();
                if let Some(last) = part.children.last_mut() {
                    last.end = offset(end.at);
                }
            }
        }
        self.boundaries.truncate(level);
        // The epilogue belongs to the multipart.
        if end.level == Some(level) { self.skip_to_delimiter() } else { end }
    }

    /// Advances to the next delimiter of any enclosing multipart, or to the end of the message.
    fn skip_to_delimiter(&mut self) -> PartEnd {
        while self.at < self.bytes.len() {
            if let Some(end) = self.next_line() {
                return end;
            }
        }
        PartEnd { at: self.bytes.len(), line: self.line, level: None, close: false }
    }

    /// Reads one line, and returns the end of the part if the line is a delimiter.
    fn next_line(&mut self) -> Option<PartEnd> {
        let start = self.at;
        let next = line_end(self.bytes, start);
        let line = self.bytes.get(start..next)?;
        let (number, found) = (self.line, self.delimiter(line));
        self.at = next;
        self.line = self.line.saturating_add(1);
        let (level, close) = found?;
        let at = match self.bytes.get(..start)? {
            [.., b'\r', b'\n'] => start - 2,
            [.., b'\n'] => start - 1,
            _ => start,
        };
        Some(PartEnd { at, line: number, level: Some(level), close })
    }

    fn delimiter(&self, line: &[u8]) -> Option<(usize, bool)> {
        let line = line.strip_prefix(b"--")?.trim_ascii_end();
        let unclosed = line.strip_suffix(b"--");
        self.boundaries.iter().enumerate().rev().find_map(|(level, boundary)| {
            let boundary = boundary.as_slice();
            (line == boundary)
                .then_some((level, false))
                .or_else(|| (unclosed == Some(boundary)).then_some((level, true)))
        })
    }

    fn parse_header(&mut self) -> HeaderSpan {
        let (start, first) = (self.at, self.line);
        let mut lines = HeaderScanner::new(self.bytes.get(start..).unwrap_or_default());
        while self.at < self.bytes.len() {
            let (at, number) = (self.at, self.line);
            if let Some(end) = self.next_line() {
                // A delimiter ended the part before any blank line.
                let start = start.min(end.at);
                return self.rewind_to_body(start, end.at, first).unwrap_or(HeaderSpan {
                    start,
                    body: end.at,
                    line: end.line,
                    end: Some(end),
                });
            }
            let line = self.bytes.get(at..self.at).unwrap_or_default();
            match lines.next(line, self.bytes.get(self.at..).unwrap_or_default()) {
                LineKind::Header => {}
                LineKind::Blank => {
                    return HeaderSpan { start, body: self.at, line: self.line, end: None };
                }
                LineKind::Body => {
                    (self.at, self.line) = (at, number);
                    return HeaderSpan { start, body: at, line: number, end: None };
                }
            }
        }
        let whole = HeaderSpan { start, body: self.at, line: self.line, end: None };
        self.rewind_to_body(start, self.at, first).unwrap_or(whole)
    }

    /// Handles a header without a terminating blank line: moves the position back to the text after
    /// the last well-known field, which becomes the body. Returns `None` if there is no such text.
    fn rewind_to_body(&mut self, start: usize, end: usize, line: u32) -> Option<HeaderSpan> {
        let header = self.bytes.get(start..end)?;
        let length = end_of_known_fields(header);
        if length == header.len() {
            return None;
        }
        let lines = memchr::memchr_iter(b'\n', header.get(..length)?).count();
        self.at = start + length;
        self.line = line.saturating_add(u32::try_from(lines).unwrap_or(u32::MAX));
        Some(HeaderSpan { start, body: self.at, line: self.line, end: None })
    }

    fn describe(&mut self, header: &HeaderSpan, in_digest: bool) -> BodyPart {
        let (kind, subtype) = if in_digest { ("message", "rfc822") } else { ("text", "plain") };
        let mut part = BodyPart {
            kind: kind.into(),
            subtype: subtype.into(),
            encoding: "7bit".into(),
            header: offset(header.start),
            body: offset(header.body),
            ..BodyPart::default()
        };
        let bytes = self.bytes.get(header.start..header.body).unwrap_or_default();
        if self.parts == 1 {
            self.outer = bytes;
        }
        self.is_complete &=
            HeaderValues::new(bytes, self.outer, &mut self.budget).fill_part(&mut part);
        part
    }
}

fn is_identity(encoding: &str) -> bool {
    !matches!(encoding, "base64" | "quoted-printable")
}

/// Changes the type of a multipart or message part that has no parsed children, so that clients do
/// not expect any.
fn make_opaque(part: &mut BodyPart) {
    if part.kind == "multipart" {
        (part.kind, part.subtype) = ("text".into(), "plain".into());
        part.params.clear();
    } else if part.kind == "message" && matches!(part.subtype.as_str(), "rfc822" | "global") {
        (part.kind, part.subtype) = ("application".into(), "octet-stream".into());
    }
}

/// Converts an offset to `u32`. Messages are far smaller than 4 GiB, which is the limit of a store.
fn offset(at: usize) -> u32 {
    u32::try_from(at).unwrap_or(u32::MAX)
}
