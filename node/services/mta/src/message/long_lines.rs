//! Removes lines longer than 998 bytes (RFC 5322 §2.1.1) from submitted messages, because other
//! servers reject them. Long header fields are folded, and parts with long lines are encoded as
//! quoted-printable. Signed content is not changed.

use std::ops::Range;

use posthouse_mime::{BodyPart, Fields, MessageStructure};

/// Maximum length of a line in bytes, without its CRLF.
const MAX_LINE: usize = 998;
/// Maximum length of an encoded line (RFC 2045 §6.7, §6.8).
const MAX_ENCODED_LINE: usize = 76;

/// A byte range of a message and its replacement.
type Edit = (Range<usize>, Vec<u8>);

/// Returns the message with its long lines removed where possible. This function is CPU-intensive
/// and must not run on the async runtime.
pub fn wrap_long_lines(message: Vec<u8>) -> Vec<u8> {
    let structure = MessageStructure::parse(&message);
    let mut writer = LineWrapper { message: &message, edits: Vec::new(), parts: 0 };
    writer.part(&structure.root, true);
    if writer.parts >= MessageStructure::MAX_PARTS {
        // The parser reached its part limit, so what it reports as the last part may be several
        // parts. Re-encoding could corrupt them, so the message is left unchanged.
        return message;
    }
    let mut out = Vec::with_capacity(message.len() + message.len() / 8);
    let mut at = 0;
    for (range, bytes) in &writer.edits {
        out.extend_from_slice(message.get(at..range.start).unwrap_or_default());
        out.extend_from_slice(bytes);
        at = range.end;
    }
    out.extend_from_slice(message.get(at..).unwrap_or_default());
    out
}

/// Returns whether any line exceeds the length limit.
pub fn has_long_line(bytes: &[u8]) -> bool {
    let mut start = 0;
    let is_long = |end: usize| {
        let length = end - std::mem::replace(&mut start, end + 1);
        length > MAX_LINE + 1
    };
    memchr::memchr_iter(b'\n', bytes).chain([bytes.len() + 1]).any(is_long)
}

struct LineWrapper<'a> {
    message: &'a [u8],
    edits: Vec<Edit>,
    parts: usize,
}

impl LineWrapper<'_> {
    fn part(&mut self, part: &BodyPart, is_message: bool) {
        self.parts += 1;
        let (start, body, end) = (part.header as usize, part.body as usize, part.end as usize);
        let bytes = |range| self.message.get(range).unwrap_or_default();
        let (header, text) = (bytes(start..body), bytes(body..end));
        let is_signed = Fields::new(header).any(|field| field.is("DKIM-Signature"));
        if is_signed || (part.kind == "multipart" && part.subtype == "signed") {
            return;
        }
        let is_leaf = part.children.is_empty() && part.message.is_none();
        let encoded = match part.encoding.as_str() {
            _ if !is_leaf || !has_long_line(text) || is_composite(header) => None,
            "base64" => Some((base64(text), false)),
            "quoted-printable" => Some((insert_soft_breaks(text), false)),
            "7bit" | "8bit" | "binary" => Some((quoted_printable(text), true)),
            _ => None,
        };
        let encoding_changed = encoded.as_ref().is_some_and(|(_, is_new)| *is_new);
        if encoding_changed || has_long_line(header) {
            let charset = encoding_changed.then(|| charset(text));
            self.edits.push((start..body, rewrite_header(header, charset, is_message)));
        }
        if let Some((text, _)) = encoded {
            self.edits.push((body..end, text));
        }
        for child in &part.children {
            self.part(child, false);
        }
        if let Some(message) = &part.message {
            self.part(&message.root, true);
        }
    }
}

/// Returns whether the header declares a composite type, even if no parts were found. Such content
/// must not be encoded (RFC 2045 §6.4).
pub(crate) fn is_composite(header: &[u8]) -> bool {
    let is_one = |value: &[u8]| {
        let value = value.trim_ascii_start().to_ascii_lowercase();
        value.starts_with(b"multipart") || value.starts_with(b"message")
    };
    Fields::new(header).any(|field| field.is("Content-Type") && is_one(field.value))
}

fn charset(text: &[u8]) -> &'static str {
    match std::str::from_utf8(text) {
        Ok(text) if text.is_ascii() => "us-ascii",
        Ok(_) => "utf-8",
        Err(_) => "windows-1252",
    }
}

/// Returns the header with its long lines folded. If `charset` is given, the result also declares a
/// quoted-printable body.
fn rewrite_header(header: &[u8], charset: Option<&str>, is_message: bool) -> Vec<u8> {
    let has = |name: &str| Fields::new(header).any(|field| field.is(name));
    let mut out = Vec::with_capacity(header.len() + 256);
    for line in Fields::new(header).lines() {
        let raw = match line {
            Ok(field) if charset.is_some() && field.is("Content-Transfer-Encoding") => continue,
            Ok(field) => field.raw,
            Err(line) => line,
        };
        raw.split_inclusive(|byte| *byte == b'\n').for_each(|line| fold(line, &mut out));
    }
    if let Some(charset) = charset {
        if is_message && !has("MIME-Version") {
            out.extend_from_slice(b"MIME-Version: 1.0\r\n");
        }
        if !has("Content-Type") {
            out.extend_from_slice(
                format!("Content-Type: text/plain; charset={charset}\r\n").as_bytes(),
            );
        }
        out.extend_from_slice(b"Content-Transfer-Encoding: quoted-printable\r\n");
    }
    out.extend_from_slice(b"\r\n");
    out
}

/// Folds a header line before white space or after a comma. A line that has neither stays long.
fn fold(mut line: &[u8], out: &mut Vec<u8>) {
    while line.len() > MAX_LINE + 2 {
        let window = line.get(..MAX_LINE - 10).unwrap_or(line);
        let text =
            |at: &usize| window.get(..*at).is_some_and(|start| !start.trim_ascii().is_empty());
        let gap = window.iter().rposition(|byte| matches!(byte, b' ' | b'\t')).filter(text);
        let comma = || window.iter().rposition(|byte| *byte == b',').map(|at| at + 1);
        let Some((piece, rest)) = gap.or_else(comma).and_then(|at| line.split_at_checked(at))
        else {
            break;
        };
        out.extend_from_slice(piece);
        out.extend_from_slice(if gap.is_some() { b"\r\n" } else { b"\r\n " });
        line = rest;
    }
    out.extend_from_slice(line);
}

/// Encodes `text` as quoted-printable (RFC 2045 §6.7).
pub(crate) fn quoted_printable(text: &[u8]) -> Vec<u8> {
    let digit = |value: u8| if value < 10 { b'0' + value } else { b'A' + value - 10 };
    let mut out = Vec::with_capacity(text.len() + text.len() / 8);
    for line in text.split_inclusive(|byte| *byte == b'\n') {
        let (line, end) = match line {
            [line @ .., b'\r', b'\n'] => (line, &b"\r\n"[..]),
            line => (line, &b""[..]),
        };
        let mut length = 0;
        for (at, byte) in line.iter().enumerate() {
            let is_last = at + 1 == line.len();
            let plain = matches!(byte, b'!'..=b'<' | b'>'..=b'~')
                || (matches!(byte, b' ' | b'\t') && !is_last);
            let size = if plain { 1 } else { 3 };
            if length + size >= MAX_ENCODED_LINE {
                out.extend_from_slice(b"=\r\n");
                length = 0;
            }
            length += size;
            if plain {
                out.push(*byte);
            } else {
                out.extend([b'=', digit(byte >> 4), digit(byte & 15)]);
            }
        }
        out.extend_from_slice(end);
    }
    out
}

/// Inserts soft line breaks into quoted-printable text that lacks them.
fn insert_soft_breaks(text: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(text.len() + text.len() / 16);
    for mut line in text.split_inclusive(|byte| *byte == b'\n') {
        while line.len() > MAX_LINE + 2 {
            // The break must not split an escape such as `=3D`.
            let at = match line.get(..MAX_ENCODED_LINE - 1) {
                Some([.., b'=']) => MAX_ENCODED_LINE - 2,
                Some([.., b'=', _]) => MAX_ENCODED_LINE - 3,
                _ => MAX_ENCODED_LINE - 1,
            };
            let Some((piece, rest)) = line.split_at_checked(at) else { break };
            out.extend_from_slice(piece);
            out.extend_from_slice(b"=\r\n");
            line = rest;
        }
        out.extend_from_slice(line);
    }
    out
}

/// Rewraps base64 text into lines of the standard length.
fn base64(text: &[u8]) -> Vec<u8> {
    let letters: Vec<u8> =
        text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let mut out = Vec::with_capacity(letters.len() + letters.len() / 32);
    for line in letters.chunks(MAX_ENCODED_LINE) {
        out.extend_from_slice(line);
        out.extend_from_slice(b"\r\n");
    }
    if !text.ends_with(b"\n") {
        out.truncate(out.len().saturating_sub(2));
    }
    out
}

#[cfg(test)]
mod tests {
    use mail_parser::{MessageParser, MimeHeaders};

    use super::*;

    fn longest(message: &[u8]) -> usize {
        message.split(|byte| *byte == b'\n').map(<[u8]>::len).max().unwrap()
    }

    #[test]
    fn only_parts_with_long_lines_are_re_encoded() {
        let long = format!("Grüße = {} \r\nshort\r\n", "wort ".repeat(400));
        let picture = "QUJD".repeat(1000);
        let message = format!(
            "To: {}\r\nSubject: x\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nas it is \r\n--b\r\n\
             Content-Type: text/html; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\n{long}\r\n--b\r\n\
             Content-Type: image/png\r\nContent-Transfer-Encoding: base64\r\n\r\n{picture}\r\n--b--\r\n",
            "somebody@example.test,".repeat(100)
        );
        let short = wrap_long_lines(message.clone().into_bytes());
        assert!(longest(&short) <= MAX_LINE + 1, "{}", String::from_utf8_lossy(&short));
        let (before, after) = (
            MessageParser::default().parse(&message).unwrap(),
            MessageParser::default().parse(&short).unwrap(),
        );
        assert_eq!(before.parts.len(), after.parts.len());
        for (before, after) in before.parts.iter().zip(&after.parts).skip(1) {
            assert_eq!(before.contents(), after.contents());
            assert_eq!(before.content_type(), after.content_type());
        }
        assert_eq!(before.to(), after.to());
        assert!(String::from_utf8_lossy(&short).contains("\r\n\r\nas it is \r\n--b\r\n"));
    }

    #[test]
    fn re_encoded_plain_message_gets_mime_fields() {
        let text = format!("{}ä\r\n", "x".repeat(2000));
        let short = wrap_long_lines(format!("Subject: x\r\n\r\n{text}").into_bytes());
        let parsed = MessageParser::default().parse(&short).unwrap();
        assert_eq!(parsed.body_text(0).unwrap(), text);
        assert!(String::from_utf8_lossy(&short).starts_with(
            "Subject: x\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n"
        ));
    }

    #[test]
    fn signed_or_short_messages_are_unchanged() {
        let long = "x".repeat(2000);
        for message in [
            format!("DKIM-Signature: x\r\n\r\n{long}\r\n"),
            format!(
                "Content-Type: multipart/signed; boundary=b\r\n\r\n--b\r\n\r\n{long}\r\n--b\r\n\r\nx\r\n--b--\r\n"
            ),
            format!("Content-Type: multipart/mixed\r\n\r\n--b\r\n\r\n{long}\r\n"),
            format!("Subject: x\r\n\r\n{}\r\n", "x".repeat(998)),
        ] {
            assert_eq!(wrap_long_lines(message.clone().into_bytes()), message.as_bytes());
        }
    }
}
