//! Many messages in one file, each behind a line `From …` (RFC 4155).
//!
//! Lines of the text that begin so have a `>` before them, which is taken off (mboxo, mboxrd); unless the message says by
//! `Content-Length` where it ends, and does end there (mboxcl2).

use std::collections::HashMap;

use bytes::{Buf, Bytes, BytesMut};
use memchr::memmem;
use posthouse_mime::{Date, Header};
use time::{OffsetDateTime, macros::format_description};

use super::{
    MAX_MESSAGE, labels,
    marks::{LETTERS, Marks},
};
use crate::{
    Entry, Flags,
    text::{crlf, lines},
};

/// How the first line of what we write begins. Three lines with the flags follow, and then the message as it was: fields that a sender
/// has put into it are not taken for flags.
const OURS: &str = "From export@posthouse.invalid ";
/// So many bytes tell whether a message begins.
const LOOK: usize = 1200;

/// A message as a file has it.
pub fn written(message: &[u8], flags: &Flags, received: i64) -> Vec<u8> {
    let form = format_description!(
        "[weekday repr:short] [month repr:short] [day padding:space] [hour]:[minute]:[second] [year]"
    );
    let time = OffsetDateTime::from_unix_timestamp(received).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let letters: String = LETTERS
        .iter()
        .filter(|(_, flag)| flags.system & flag != 0)
        .map(|(letter, _)| *letter)
        .collect();
    let (read, others) = letters.split_at(usize::from(letters.starts_with('R')));
    let (time, keywords) = (time.format(form).unwrap_or_default(), flags.keywords.join(" "));
    let mut text =
        format!("{OURS}{time}\nStatus: {read}O\nX-Status: {others}\nX-Keywords: {keywords}\n")
            .into_bytes();
    text.reserve(message.len() + 2);
    for line in lines(message) {
        if is_from(line) {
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

/// `From `, with any number of `>` before it.
fn is_from(line: &[u8]) -> bool {
    line[line.iter().take_while(|byte| **byte == b'>').count()..].starts_with(b"From ")
}

/// Bytes before the first message, if these are the first of such a file.
pub(super) fn beginning(head: &[u8]) -> Option<usize> {
    let rest = head.strip_prefix(b"\xef\xbb\xbf").unwrap_or(head).trim_ascii_start();
    (rest.starts_with(b"From ") && begins(rest, true)).then_some(head.len() - rest.len())
}

/// Whether this is how Google Takeout begins a message.
pub(super) fn is_gmail(head: &[u8]) -> bool {
    let rest = head.strip_prefix(b"From ").unwrap_or_default();
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    digits > 0 && rest[digits..].starts_with(b"@xxx ")
}

/// The time in a line `From …`.
fn time_of(line: &[u8]) -> Option<i64> {
    let line = String::from_utf8_lossy(line.get(5..line.len().min(LOOK))?);
    let (_, time) = line.split_once([' ', '\t']).filter(|(_, time)| time.contains(':'))?;
    Date::parse(time).map(Date::seconds)
}

/// Whether a message begins at this line `From …`. Not all programs put a `>` before the others.
fn begins(rest: &[u8], after_blank: bool) -> bool {
    let mut lines = lines(&rest[..rest.len().min(LOOK)]);
    let (line, next) = (lines.next().unwrap_or_default(), lines.next().unwrap_or_default());
    let name = next.iter().take_while(|byte| byte.is_ascii_graphic() && **byte != b':').count();
    let has_field = name > 0 && next.get(name) == Some(&b':');
    let is_bare = !line.get(5..).unwrap_or_default().trim_ascii().contains(&b' ');
    let has_day = posthouse_mime::fields::is_mbox(line);
    match time_of(line) {
        Some(_) => has_field || (after_blank && has_day),
        None => has_field && (has_day || (after_blank && is_bare)),
    }
}

/// Where the next message begins. `Err`: more has to be read; none begins before this offset.
fn next(bytes: &[u8], is_last: bool) -> Result<usize, usize> {
    for at in memmem::find_iter(bytes, b"\nFrom ") {
        if !is_last && bytes.len() - at <= LOOK {
            return Err(at);
        }
        let before = &bytes[..at];
        if begins(&bytes[at + 1..], before.ends_with(b"\n") || before.ends_with(b"\n\r")) {
            return Ok(at + 1);
        }
    }
    if is_last { Ok(bytes.len()) } else { Err(bytes.len()) }
}

/// Where a message ends by its `Content-Length`. `bytes` go up to what would begin the next one without that.
fn counted(bytes: &[u8]) -> Option<usize> {
    let first = lines(bytes).next().filter(|line| !line.starts_with(OURS.as_bytes()))?.len();
    let header = Header::of(&bytes[first..]);
    let length = header.all("Content-Length").next().filter(|_| header.has_end())?;
    let length: usize = std::str::from_utf8(length.value).ok()?.trim().parse().ok()?;
    (length <= MAX_MESSAGE).then(|| first + header.bytes().len() + length)
}

/// The message at the beginning of `bytes`: its length, whether it was counted, and where the next one begins. `None`: more has to be read.
fn cut(bytes: &[u8], is_last: bool) -> Option<(usize, bool, usize)> {
    let found = next(bytes, is_last).ok()?;
    if let Some(end) = counted(&bytes[..found]) {
        if !is_last && bytes.len() < end + 2 * LOOK {
            return None;
        }
        if let Some(rest) = bytes.get(end..) {
            let blank =
                rest.iter().take(4).take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
            let is_line = blank > 0 || bytes[..end].ends_with(b"\n");
            let rest = &rest[blank..];
            if rest.is_empty() || (is_line && rest.starts_with(b"From ") && begins(rest, true)) {
                return Some((end, true, end + blank));
            }
        }
    }
    let message = &bytes[..found];
    let blank = [&b"\n\n"[..], b"\n\r\n"].into_iter().find(|end| message.ends_with(end));
    Some((found - blank.map_or(0, |end| end.len() - 1), false, found))
}

/// Where a message is in its file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) offset: u64,
    pub(super) length: u64,
    is_counted: bool,
}

/// The message in these bytes of a file, as it is stored.
pub(super) fn message(bytes: &[u8], span: Span) -> (Marks, Bytes) {
    let first = lines(bytes).next().unwrap_or_default();
    let rest = &bytes[first.len()..];
    let (marks, header, text) = match first.starts_with(OURS.as_bytes()) {
        true => ours(rest).unwrap_or_else(|| Marks::take(rest, false)),
        false => Marks::take(rest, is_gmail(first)),
    };
    let mut message = header;
    match !span.is_counted && memmem::find(text, b">From ").is_some() {
        true => lines(text).for_each(|line| {
            message.extend_from_slice(
                line.strip_prefix(b">").filter(|_| is_from(line)).unwrap_or(line),
            );
        }),
        false => message.extend_from_slice(text),
    }
    (marks, crlf(message.into()))
}

/// `None` if another program has changed the file since.
fn ours(mut rest: &[u8]) -> Option<(Marks, Vec<u8>, &[u8])> {
    let mut marks = Marks::default();
    for name in ["Status:", "X-Status:", "X-Keywords:"] {
        let line = lines(rest).next()?;
        let value = std::str::from_utf8(line).ok()?.strip_prefix(name)?;
        match name {
            "X-Keywords:" => value.split_ascii_whitespace().for_each(|word| marks.keyword(word)),
            _ => marks.letters(value),
        }
        rest = &rest[line.len()..];
    }
    Some((marks, Vec::new(), rest))
}

/// A message of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) entry: Entry,
    pub(super) span: Span,
    /// Its folders, in a file of Google Takeout.
    pub(super) folders: Vec<String>,
}

/// Finds the messages of a file that comes in pieces. It holds the message that is not whole yet, and no others.
#[derive(Default)]
pub(super) struct Scanner {
    buffer: BytesMut,
    /// Of the buffer in the file.
    offset: u64,
    /// The buffer begins within a message that is too large.
    is_skipping: bool,
    /// How often each message was there so far.
    counts: HashMap<String, u32>,
    pub(super) found: Vec<Found>,
    /// Offsets of messages that are too large.
    pub(super) too_large: Vec<u64>,
}

impl Scanner {
    /// For a file whose first message is at this offset.
    pub(super) fn at(offset: u64) -> Self {
        Self { offset, ..Self::default() }
    }

    /// Where the next piece begins, and how long it should be: what is held is looked through again with each.
    pub(super) fn wanted(&self) -> (u64, u64) {
        let held = self.buffer.len() as u64;
        (self.offset + held, held.clamp(4 << 20, 32 << 20))
    }

    pub(super) fn feed(&mut self, piece: &[u8], is_last: bool) {
        self.buffer.extend_from_slice(piece);
        while !self.buffer.is_empty() {
            if self.is_skipping {
                let found = next(&self.buffer, is_last);
                self.is_skipping = found.is_err();
                self.advance(found.unwrap_or_else(|before| before.saturating_sub(8)));
                if self.is_skipping {
                    return;
                }
                continue;
            }
            match cut(&self.buffer, is_last) {
                Some((length, is_counted, next)) => {
                    self.note(length, is_counted);
                    self.advance(next);
                }
                None if self.buffer.len() > MAX_MESSAGE + (1 << 20) => {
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

    fn note(&mut self, length: usize, is_counted: bool) {
        let span = Span { offset: self.offset, length: length as u64, is_counted };
        let bytes = &self.buffer[..length];
        let (mut marks, message) = message(bytes, span);
        if marks.is_gone || message.trim_ascii().is_empty() {
            return;
        }
        let first = lines(bytes).next().unwrap_or_default();
        let folders = if is_gmail(first) { labels::folders(&mut marks) } else { Vec::new() };
        // Thunderbird writes there when it has last written the file
        let received = time_of(first).filter(|_| !first.starts_with(b"From - "));
        let hash = super::hashed(&message);
        let count = self.counts.entry(hash.clone()).or_default();
        *count += 1;
        let (key, size) = (format!("{hash}-{count}"), message.len() as u64);
        let entry = Entry { key, version: String::new(), size, received, flags: marks.flags };
        self.found.push(Found { entry, span, folders });
    }
}
