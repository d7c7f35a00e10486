//! The mbox format: many messages in one file, each preceded by a `From ` line (RFC 4155).
//!
//! Body lines that begin with `From ` are quoted with `>`, which is removed on reading (mboxo,
//! mboxrd). The exception is a message with a `Content-Length` that matches its actual end
//! (mboxcl2).

use std::collections::HashMap;

use bytes::{Buf, Bytes, BytesMut};
use memchr::memmem;
use posthouse_mime::{Date, Header, utc};

use super::{
    MAX_MESSAGE_SIZE,
    status_headers::{STATUS_LETTERS, StatusHeaders},
};
use crate::{
    SourceFlags, SourceItem,
    message::preamble_length,
    text::{lines, to_crlf},
};

/// The start of the separator line in files that this server exports. Exactly three lines with the
/// flags follow it, and then the unchanged message. This fixed layout keeps status fields that a
/// sender put in the message from being mistaken for flags.
const EXPORT_FROM_LINE: &str = "From export@posthouse.invalid ";
/// The number of bytes needed to decide whether a message begins at a position.
const LOOKAHEAD: usize = 1200;

/// Formats a message as an mboxrd entry.
pub fn format_message(message: &[u8], flags: &SourceFlags, received: i64) -> Vec<u8> {
    let time = utc::date_time(received).unwrap_or(utc::EPOCH).strftime("%a %b %e %T %Y");
    let letters: String = STATUS_LETTERS
        .iter()
        .filter(|(_, flag)| flags.system & flag != 0)
        .map(|(letter, _)| *letter)
        .collect();
    let (read, others) = letters.split_at(usize::from(letters.starts_with('R')));
    let keywords = flags.keywords.join(" ");
    let mut text = format!(
        "{EXPORT_FROM_LINE}{time}\nStatus: {read}O\nX-Status: {others}\nX-Keywords: {keywords}\n"
    )
    .into_bytes();
    text.reserve(message.len() + 2);
    for line in lines(message) {
        if is_from_line(line) {
            text.push(b'>');
        }
        super::push_line(&mut text, line);
    }
    if !text.ends_with(b"\n") {
        text.push(b'\n');
    }
    text.push(b'\n');
    text
}

/// Returns whether the line begins with `From `, after any number of `>`.
fn is_from_line(line: &[u8]) -> bool {
    line[line.iter().take_while(|byte| **byte == b'>').count()..].starts_with(b"From ")
}

/// Returns the offset of the first message, or `None` if `head` is not the start of an mbox file.
pub(super) fn first_message_offset(head: &[u8]) -> Option<usize> {
    let rest = head.strip_prefix(b"\xef\xbb\xbf").unwrap_or(head).trim_ascii_start();
    (rest.starts_with(b"From ") && is_separator(rest, true)).then_some(head.len() - rest.len())
}

/// Returns whether `head` begins with a Google Takeout separator line.
pub(super) fn is_gmail(head: &[u8]) -> bool {
    let rest = head.strip_prefix(b"From ").unwrap_or_default();
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    digits > 0 && rest[digits..].starts_with(b"@xxx ")
}

/// Parses the time in a separator line.
fn from_line_time(line: &[u8]) -> Option<i64> {
    let line = String::from_utf8_lossy(line.get(5..line.len().min(LOOKAHEAD))?);
    let (_, time) = line.split_once([' ', '\t']).filter(|(_, time)| time.contains(':'))?;
    Date::parse(time).map(Date::seconds)
}

/// Returns whether the `From ` line at the start of `rest` begins a message. It may instead be body
/// text, because not all programs quote such lines with `>`.
fn is_separator(rest: &[u8], after_blank: bool) -> bool {
    let mut lines = lines(&rest[..rest.len().min(LOOKAHEAD)]);
    let (line, next) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
    let name = next.iter().take_while(|byte| byte.is_ascii_graphic() && **byte != b':').count();
    let has_field = name > 0 && next.get(name) == Some(&b':');
    let is_bare = !line.get(5..).unwrap_or_default().trim_ascii().contains(&b' ');
    let has_day = posthouse_mime::fields::is_mbox_from_line(line);
    match from_line_time(line) {
        Some(_) => has_field || (after_blank && has_day),
        None => has_field && (has_day || (after_blank && is_bare)),
    }
}

/// Returns the offset of the next message. `Err` means that more input is needed, and that no
/// message begins before the offset that it contains.
fn find_separator(bytes: &[u8], is_last: bool) -> Result<usize, usize> {
    for at in memmem::find_iter(bytes, b"\nFrom ") {
        if !is_last && bytes.len() - at <= LOOKAHEAD {
            return Err(at);
        }
        let before = &bytes[..at];
        if is_separator(&bytes[at + 1..], before.ends_with(b"\n") || before.ends_with(b"\n\r")) {
            return Ok(at + 1);
        }
    }
    if is_last { Ok(bytes.len()) } else { Err(bytes.len()) }
}

/// Returns the offset at which a message ends according to its `Content-Length` field. `bytes`
/// holds the message up to the next line that looks like a separator.
fn content_length_end(bytes: &[u8]) -> Option<usize> {
    let first =
        lines(bytes).next().filter(|line| !line.starts_with(EXPORT_FROM_LINE.as_bytes()))?.len();
    let header = Header::parse(&bytes[first..]);
    let length = header.all("Content-Length").next().filter(|_| header.has_blank_line())?;
    let length: usize = std::str::from_utf8(length.value).ok()?.trim().parse().ok()?;
    (length <= MAX_MESSAGE_SIZE).then(|| first + header.bytes().len() + length)
}

/// Delimits the message at the start of `bytes`. Returns its length, whether `Content-Length`
/// determined it, and the offset of the next message. Returns `None` if more input is needed.
fn split_message(bytes: &[u8], is_last: bool) -> Option<(usize, bool, usize)> {
    let found = find_separator(bytes, is_last).ok()?;
    if let Some(end) = content_length_end(&bytes[..found]) {
        if !is_last && bytes.len() < end + 2 * LOOKAHEAD {
            return None;
        }
        if let Some(rest) = bytes.get(end..) {
            let blank =
                rest.iter().take(4).take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
            let is_line = blank > 0 || bytes[..end].ends_with(b"\n");
            let rest = &rest[blank..];
            if rest.is_empty()
                || (is_line && rest.starts_with(b"From ") && is_separator(rest, true))
            {
                return Some((end, true, end + blank));
            }
        }
    }
    let message = &bytes[..found];
    let blank = [&b"\n\n"[..], b"\n\r\n"].into_iter().find(|end| message.ends_with(end));
    Some((found - blank.map_or(0, |end| end.len() - 1), false, found))
}

/// The position of a message in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessageSpan {
    pub(super) offset: u64,
    pub(super) length: u64,
    has_content_length: bool,
}

/// Returns the status fields of an mbox entry, and the message in the form in which it is stored.
pub(super) fn message(bytes: &[u8], span: MessageSpan) -> (StatusHeaders, Bytes) {
    let first = lines(bytes).next().unwrap_or_default();
    let rest = &bytes[first.len()..];
    let (status, header, text) = match first.starts_with(EXPORT_FROM_LINE.as_bytes()) {
        true => parse_exported(rest).unwrap_or_else(|| StatusHeaders::extract(rest, false)),
        false => StatusHeaders::extract(&rest[preamble_length(rest)..], is_gmail(first)),
    };
    let mut message = header;
    match !span.has_content_length && memmem::find(text, b">From ").is_some() {
        true => lines(text).for_each(|line| {
            message.extend_from_slice(
                line.strip_prefix(b">").filter(|_| is_from_line(line)).unwrap_or(line),
            );
        }),
        false => message.extend_from_slice(text),
    }
    (status, to_crlf(message.into()))
}

/// Parses an entry that this server exported. Returns `None` if another program has since modified
/// it.
fn parse_exported(mut rest: &[u8]) -> Option<(StatusHeaders, Vec<u8>, &[u8])> {
    let mut status = StatusHeaders::default();
    for name in ["Status:", "X-Status:", "X-Keywords:"] {
        let line = lines(rest).next()?;
        let value = std::str::from_utf8(line).ok()?.strip_prefix(name)?;
        match name {
            "X-Keywords:" => {
                value.split_ascii_whitespace().for_each(|word| status.flags.add_keyword(word))
            }
            _ => status.apply_letters(value),
        }
        rest = &rest[line.len()..];
    }
    Some((status, Vec::new(), rest))
}

/// A message that was found in an mbox file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MboxMessage {
    pub(super) entry: SourceItem,
    pub(super) span: MessageSpan,
    /// The value of `X-Gmail-Labels`, if the message comes from Google Takeout.
    pub(super) labels: Option<String>,
    /// The folders to which `gmail_labels::apply` has mapped the labels.
    pub(super) folders: Vec<String>,
}

/// Finds the messages in a file that is read in chunks. Only the current incomplete message is
/// buffered.
#[derive(Default)]
pub(super) struct MboxScanner {
    buffer: BytesMut,
    /// The file offset of the buffer.
    offset: u64,
    /// The buffer begins inside a message that is too large.
    is_skipping: bool,
    /// The number of occurrences of each message so far, by content hash.
    counts: HashMap<String, u32>,
    pub(super) found: Vec<MboxMessage>,
    /// The offsets of the messages that are too large.
    pub(super) too_large: Vec<u64>,
}

impl MboxScanner {
    /// Creates a scanner for a file whose first message is at this offset.
    pub(super) fn starting_at(offset: u64) -> Self {
        Self { offset, ..Self::default() }
    }

    /// Returns the offset and length of the next chunk to read. The length grows with the buffer,
    /// because the buffer is searched again after each chunk.
    pub(super) fn next_range(&self) -> (u64, u64) {
        let buffered = self.buffer.len() as u64;
        (self.offset + buffered, buffered.clamp(4 << 20, 32 << 20))
    }

    pub(super) fn feed(&mut self, chunk: &[u8], is_last: bool) {
        self.buffer.extend_from_slice(chunk);
        while !self.buffer.is_empty() {
            if self.is_skipping {
                let found = find_separator(&self.buffer, is_last);
                self.is_skipping = found.is_err();
                self.advance(found.unwrap_or_else(|before| before.saturating_sub(8)));
                if self.is_skipping {
                    return;
                }
                continue;
            }
            match split_message(&self.buffer, is_last) {
                Some((length, has_content_length, next)) => {
                    self.record(length, has_content_length);
                    self.advance(next);
                }
                None if self.buffer.len() > MAX_MESSAGE_SIZE + (1 << 20) => {
                    self.too_large.push(self.offset);
                    self.is_skipping = true;
                }
                None => return,
            }
        }
    }

    fn advance(&mut self, length: usize) {
        self.buffer.advance(length);
        self.offset += length as u64;
    }

    fn record(&mut self, length: usize, has_content_length: bool) {
        let span = MessageSpan { offset: self.offset, length: length as u64, has_content_length };
        let bytes = &self.buffer[..length];
        let (status, message) = message(bytes, span);
        if status.is_expunged || message.trim_ascii().is_empty() {
            return;
        }
        let first = lines(bytes).next().unwrap_or_default();
        let labels = is_gmail(first).then(|| status.labels.unwrap_or_default());
        // Thunderbird's separator lines (`From - `) hold the time when the file was last written,
        // so that time is not used as the arrival time.
        let received = from_line_time(first).filter(|_| !first.starts_with(b"From - "));
        let hash = super::content_hash(&message);
        let count = self.counts.entry(hash.clone()).or_default();
        *count += 1;
        let (key, size) = (format!("{hash}-{count}"), message.len() as u64);
        let entry = SourceItem { key, version: String::new(), size, received, flags: status.flags };
        self.found.push(MboxMessage { entry, span, labels, folders: Vec::new() });
    }
}
