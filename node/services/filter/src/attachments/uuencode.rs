//! Finds files that are uuencoded within plain text. Outlook and Thunderbird show them as
//! attachments, although they are not MIME parts.

use std::ops::Range;

pub(super) struct UuencodedFile {
    pub(super) name: String,
    pub(super) content: Vec<u8>,
    /// The offsets of the file in the text, if it has its `end` line and no line is cut short.
    pub(super) intact: Option<Range<usize>>,
}

/// Returns whether a message has a line that may begin a uuencoded file.
pub fn may_be_present(message: &[u8]) -> bool {
    memchr::memmem::find(message, b"\nbegin ").is_some()
}

/// Returns each file in the text.
///
/// Prose can contain a `begin` line followed by capitals, so a file needs its `end` line or one
/// complete data line.
pub(super) fn files(text: &[u8]) -> impl Iterator<Item = UuencodedFile> {
    let lines = text.split_inclusive(|byte| *byte == b'\n').scan(0, |offset, raw| {
        let range = *offset..*offset + raw.len();
        *offset = range.end;
        let line = raw.strip_suffix(b"\n").unwrap_or(raw);
        Some((range, line.strip_suffix(b"\r").unwrap_or(line)))
    });
    let mut lines = lines.peekable();
    std::iter::from_fn(move || {
        loop {
            let (start, name) = lines.find_map(|(at, line)| Some((at.start, file_name(line)?)))?;
            let (mut content, mut has_complete_line, mut is_intact) = (Vec::new(), false, true);
            while let Some((_, line)) = lines.next_if(|(_, line)| is_data(line)) {
                has_complete_line |= is_complete(line);
                is_intact &= is_complete(line) || sextet(line, 0) == 0;
                content.extend(decode_line(line));
            }
            let end = lines.peek().filter(|(_, line)| line.trim_ascii_end() == b"end");
            if !content.is_empty() && (end.is_some() || has_complete_line) {
                let intact = end.filter(|_| is_intact).map(|(at, _)| start..at.end);
                return Some(UuencodedFile { name, content, intact });
            }
        }
    })
}

/// Parses `begin MODE NAME`.
pub(super) fn file_name(line: &[u8]) -> Option<String> {
    let rest = line.strip_prefix(b"begin ")?.trim_ascii_start();
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let name = rest[digits..].strip_prefix(b" ")?;
    Some(String::from_utf8_lossy(name.trim_ascii()).into_owned())
}

fn is_data(line: &[u8]) -> bool {
    line.iter().all(|byte| (b' '..=b'`').contains(byte))
}

/// Returns the value of a character of a data line. Trailing spaces, which stand for zero, may have
/// been removed in transit.
fn sextet(line: &[u8], at: usize) -> u32 {
    line.get(at).map_or(0, |byte| u32::from(byte - b' ') & 63)
}

/// Returns whether the line has room for the number of bytes that its first character announces.
fn is_complete(line: &[u8]) -> bool {
    let length = sextet(line, 0) as usize;
    length > 0 && line.len() > (length * 4).div_ceil(3)
}

fn decode_line(line: &[u8]) -> impl Iterator<Item = u8> {
    // The output is never longer than the input, whatever length a line claims.
    let length = (sextet(line, 0) as usize).min(line.len());
    let group =
        |index: usize| (1..=4).fold(0, |bits, at| (bits << 6) | sextet(line, index * 4 + at));
    (0..length).map(move |at| group(at / 3).to_be_bytes()[1 + at % 3])
}
