//! Re-encodes MIME parts that contain NUL bytes, for clients that cannot handle them.
//!
//! IMAP sends NUL only to clients that request BINARY (RFC 3516). It is not allowed in an ordinary
//! literal, and clients truncate the message there. Such a part is therefore stored in base64.
//! Every client, including POP3 clients, then receives the whole part, sizes match the data sent,
//! and BINARY returns exactly the original bytes.

use std::ops::Range;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use posthouse_mime::fields::Fields;

use crate::{BodyPart, MessageStructure};

/// The number of bytes that encode to a line of 76 characters (RFC 2045 §6.8).
const BASE64_LINE_BYTES: usize = 57;

/// The text that replaces a range of the message.
struct Replacement {
    at: Range<usize>,
    text: Vec<u8>,
}

/// Returns the message with all parts that contain NUL bytes in base64, except for parts that are
/// already encoded.
pub(super) fn encode_nul_parts(message: Bytes) -> Bytes {
    if !message.contains(&0) {
        return message;
    }
    let mut edits = Vec::new();
    walk(&message, &MessageStructure::parse(&message).root, true, &mut edits);
    let mut out = Vec::with_capacity(message.len() / 2 * 3);
    let mut from = 0;
    for edit in edits {
        out.extend_from_slice(message.get(from..edit.at.start).unwrap_or_default());
        out.extend_from_slice(&edit.text);
        from = edit.at.end;
    }
    out.extend_from_slice(message.get(from..).unwrap_or_default());
    out.into()
}

/// Collects the replacements for a part and its descendants, in message order.
fn walk(message: &[u8], part: &BodyPart, is_message: bool, edits: &mut Vec<Replacement>) {
    if let Some(inner) = &part.message {
        return walk(message, &inner.root, true, edits);
    }
    if !part.children.is_empty() {
        return part.children.iter().for_each(|child| walk(message, child, false, edits));
    }
    let (header, body, end) = (part.header as usize, part.body as usize, part.end as usize);
    let Some(bytes) = message.get(body..end).filter(|bytes| bytes.contains(&0)) else { return };
    if !matches!(part.encoding.as_str(), "" | "7bit" | "8bit" | "binary") {
        return;
    }
    let fields = message.get(header..body).unwrap_or_default();
    edits.extend(base64_header_edits(fields, header, is_message));
    let lines: Vec<String> =
        bytes.chunks(BASE64_LINE_BYTES).map(|line| STANDARD.encode(line)).collect();
    edits.push(Replacement { at: body..end, text: lines.join("\r\n").into_bytes() });
}

/// Returns the replacements that declare base64 in the header of a part.
fn base64_header_edits(header: &[u8], at: usize, is_message: bool) -> Vec<Replacement> {
    let find = |name| Fields::new(header).find(|field| field.is(name));
    let mut new = String::new();
    if is_message && find("MIME-Version").is_none() {
        new.push_str("MIME-Version: 1.0\r\n");
    }
    let known = find("Content-Transfer-Encoding").map(|field| {
        let from = at + (field.value.as_ptr().addr() - header.as_ptr().addr());
        Replacement { at: from..from + field.value.len(), text: b" base64\r\n".to_vec() }
    });
    if known.is_none() {
        new.push_str("Content-Transfer-Encoding: base64\r\n");
    }
    if header.is_empty() {
        new.push_str("\r\n");
    }
    std::iter::once(Replacement { at: at..at, text: new.into_bytes() }).chain(known).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &str) -> Bytes {
        Bytes::from(text.replace('\n', "\r\n"))
    }

    #[test]
    fn only_parts_with_nul_are_encoded() {
        for (input, stored) in [
            ("Subject: x\n\nno NUL\n", "Subject: x\n\nno NUL\n"),
            (
                "Subject: x\n\na\0b",
                "MIME-Version: 1.0\nContent-Transfer-Encoding: base64\nSubject: x\n\nYQBi",
            ),
            (
                "Mime-version: 1.0\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\ntext\n--b\n\
                 Content-Type: x/y\ncontent-transfer-encoding:\n binary\nContent-ID: <1>\n\na\0b\n--b--\n",
                "Mime-version: 1.0\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\ntext\n--b\n\
                 Content-Type: x/y\ncontent-transfer-encoding: base64\nContent-ID: <1>\n\nYQBi\n--b--\n",
            ),
            (
                "MIME-Version: 1.0\nContent-Type: message/rfc822\n\nMIME-Version: 1.0\n\n\0",
                "MIME-Version: 1.0\nContent-Type: message/rfc822\n\n\
                 Content-Transfer-Encoding: base64\nMIME-Version: 1.0\n\nAA==",
            ),
            // A part that is already encoded cannot be encoded again.
            (
                "Content-Transfer-Encoding: base64\n\nYQ\0Bi\n",
                "Content-Transfer-Encoding: base64\n\nYQ\0Bi\n",
            ),
        ] {
            let out = encode_nul_parts(lines(input));
            assert_eq!(out, lines(stored), "{}", String::from_utf8_lossy(&out));
        }
    }

    #[test]
    fn arbitrary_bytes_survive_encoding() {
        let bytes: Vec<u8> = (0..1000u32).map(|n| (n * 7 % 256) as u8).collect();
        let message = [b"Content-Type: x/y\r\n\r\n", &bytes[..]].concat();
        let out = encode_nul_parts(message.into());
        assert!(!out.contains(&0) && out.split(|byte| *byte == b'\n').all(|line| line.len() < 78));
        let body = out.windows(4).position(|end| end == b"\r\n\r\n").unwrap() + 4;
        let text: Vec<u8> =
            out[body..].iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
        assert_eq!(STANDARD.decode(text).unwrap(), bytes);
    }
}
