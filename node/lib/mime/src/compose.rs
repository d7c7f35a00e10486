//! Composes messages from header fields, bodies and parts.
//!
//! The field writers are those of `mail-builder`. Its `MessageBuilder` is not
//! used, because it reads the clock for Date, Message-ID and boundaries, and by default encodes
//! `message/*` parts, which RFC 2046 §5.2.1 forbids. Here the output depends only on the input.

use mail_builder::headers::{Header, content_type::ContentType, raw::Raw};

use crate::{address::format_phrase, encode_words};

/// The preferred line length, excluding the field name.
const FOLD_WIDTH: usize = 66;

/// A Content-Transfer-Encoding (RFC 2045 §6.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferEncoding {
    SevenBit,
    EightBit,
    QuotedPrintable,
    Base64,
}

impl TransferEncoding {
    /// Returns the narrowest encoding that leaves `body` unchanged.
    pub fn identity(body: &[u8]) -> Self {
        if body.is_ascii() { Self::SevenBit } else { Self::EightBit }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::SevenBit => "7bit",
            Self::EightBit => "8bit",
            Self::QuotedPrintable => "quoted-printable",
            Self::Base64 => "base64",
        }
    }
}

/// Writes a message or a body part. Header fields are written in the order of the calls. The final
/// call adds the body and returns the finished bytes.
#[derive(Debug, Default)]
#[must_use]
pub struct MimeWriter(Vec<u8>);

impl MimeWriter {
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a field whose value already has the syntax of that field. A line break in the value
    /// becomes a fold or a space, so the value cannot start another field.
    pub fn field(self, name: &str, value: &str) -> Self {
        let is_forbidden = |c: char| c.is_control() && !matches!(c, '\r' | '\n' | '\t');
        self.write_field(name, &Raw::new(value.replace(is_forbidden, " ")))
    }

    /// Adds an unstructured field with arbitrary text.
    pub fn text_field(self, name: &str, text: &str) -> Self {
        self.field(name, &format_text(text))
    }

    /// Adds a field such as Content-Type. `value` must be a token or a media type. The values of
    /// the parameters are arbitrary text.
    pub fn parameter_field(self, name: &str, value: &str, parameters: &[(&str, &str)]) -> Self {
        let mut field = ContentType::new(value);
        field.attributes.extend(parameters.iter().map(|&(key, text)| (key.into(), text.into())));
        self.write_field(name, &field)
    }

    /// Adds complete fields with their line endings. The caller must have validated them.
    pub fn formatted_fields(mut self, fields: &str) -> Self {
        self.0.extend_from_slice(fields.as_bytes());
        self
    }

    fn write_field(mut self, name: &str, value: &impl Header) -> Self {
        self.0.extend(name.bytes().chain(*b": "));
        value.write_header(&mut self.0, name.len() + 2);
        self
    }

    /// Adds the Content-Transfer-Encoding field and the body in that encoding.
    pub fn body(self, encoding: TransferEncoding, body: &[u8]) -> Vec<u8> {
        let writer = self.field("Content-Transfer-Encoding", encoding.name());
        let encoded = match encoding {
            TransferEncoding::SevenBit | TransferEncoding::EightBit => {
                return writer.verbatim_body(body);
            }
            TransferEncoding::QuotedPrintable => encodify::qp::BODY.encode(body),
            TransferEncoding::Base64 => encodify::base64::MIME.encode(body),
        };
        writer.verbatim_body(encoded.as_bytes())
    }

    /// Adds the body unchanged and without a Content-Transfer-Encoding field.
    pub fn verbatim_body(mut self, body: &[u8]) -> Vec<u8> {
        self.0.extend_from_slice(b"\r\n");
        self.0.extend_from_slice(body);
        self.0
    }

    /// Adds a Content-Type field with `media_type` and `boundary`, and then the parts.
    pub fn multipart(
        self,
        media_type: &str,
        boundary: &str,
        parts: impl IntoIterator<Item = Vec<u8>>,
    ) -> Vec<u8> {
        self.field("Content-Type", &format!("{media_type}; boundary=\"{boundary}\""))
            .parts(boundary, parts)
    }

    /// Adds the parts after a Content-Type field that names `boundary`. The boundary must not occur
    /// in the parts.
    pub fn parts(self, boundary: &str, parts: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
        let mut out = self.verbatim_body(&[]);
        for part in parts {
            out.extend(format!("--{boundary}\r\n").bytes());
            out.extend(part);
            out.extend(b"\r\n");
        }
        out.extend(format!("--{boundary}--\r\n").bytes());
        out
    }
}

/// Formats a mailbox as `name <address>`. The name is arbitrary text and may be empty.
pub fn format_mailbox(name: &str, address: &str) -> String {
    let name = single_line(name);
    // A name that looks like an encoded word is encoded here to preserve it literally, because
    // `format_phrase` would decode it.
    let phrase = if name.contains("=?") { encode_words(&name) } else { format_phrase(&name) };
    if phrase.is_empty() { format!("<{address}>") } else { format!("{phrase} <{address}>") }
}

/// Replaces line breaks and other control characters with spaces, and trims the result.
pub fn single_line(text: &str) -> String {
    text.replace("\r\n", " ").replace(char::is_control, " ").trim().to_owned()
}

/// Formats text as the folded value of an unstructured field such as Subject. The text becomes
/// encoded words (RFC 2047) if a reader would not otherwise get it back unchanged.
pub fn format_text(value: &str) -> String {
    let value = single_line(value);
    // A word and the spaces before it must fit into a line of 998 bytes.
    let is_unfoldable =
        value.split(' ').any(|word| word.len() > 700) || value.contains(&" ".repeat(200));
    if !value.is_ascii() || value.contains("=?") || is_unfoldable {
        return encode_words(&value);
    }
    let (mut text, mut line) = (String::new(), 0);
    for (index, word) in value.split(' ').enumerate() {
        if line + word.len() > FOLD_WIDTH && index > 0 && !word.is_empty() {
            // The fold precedes all the spaces, because those at the end of a line are dropped.
            let end = text.trim_end_matches(' ').len();
            line = text.len() - end;
            text.insert_str(end, "\r\n");
        }
        text.extend([if index > 0 { " " } else { "" }, word]);
        line += word.len() + 1;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Header, decode_words};

    #[test]
    fn values_cannot_inject_fields() {
        for text in ["x\r\nBcc: y", "x\nBcc: y", "x\rBcc: y", "x\r\n\r\nbody", "\r\n \r\nx\0\r\n"] {
            let message = MimeWriter::new()
                .field("A", text)
                .text_field("B", text)
                .field("C", &format_mailbox(text, text))
                .parameter_field("D", "attachment", &[("filename", text)])
                .verbatim_body(b"end");
            let names: Vec<_> = Header::parse(&message).fields().map(|field| field.name).collect();
            assert_eq!(names, ["A", "B", "C", "D"], "{text:?}");
            let message = String::from_utf8_lossy(&message);
            assert_eq!(message.split_once("\r\n\r\n").unwrap().1, "end");
            assert!(!message.replace("\r\n", "").contains(char::is_control), "{message:?}");
        }
    }

    #[test]
    fn text_fields_round_trip_in_ascii() {
        let (words, word) = (["word"; 300].join(" "), "x".repeat(1000));
        let (spaced, gap) = (["word"; 300].join("   "), format!("{}  b", "a".repeat(70)));
        for text in ["Grüße", "=?utf-8?Q?a?=", &words, &word, &spaced, &gap] {
            let message = MimeWriter::new().text_field("Subject", text).verbatim_body(b"");
            assert!(message.is_ascii());
            assert!(message.split(|byte| *byte == b'\n').all(|line| line.len() < 100));
            let header = Header::parse(&message);
            let value = header.text(&header.fields().next().unwrap());
            assert_eq!(decode_words(&value).trim(), text);
        }
    }

    #[test]
    fn parts_keep_their_bytes_and_requested_encoding() {
        let part = |kind| MimeWriter::new().field("Content-Type", kind);
        let original = "Subject: ü \r\n\r\nx".as_bytes();
        let parts = [
            part("text/plain").body(TransferEncoding::Base64, b"hi"),
            part("message/rfc822").body(TransferEncoding::identity(original), original),
        ];
        assert_eq!(
            String::from_utf8(MimeWriter::new().multipart("multipart/mixed", "b", parts)).unwrap(),
            "Content-Type: multipart/mixed; boundary=\"b\"\r\n\r\n\
             --b\r\nContent-Type: text/plain\r\nContent-Transfer-Encoding: base64\r\n\r\naGk=\r\n\r\n\
             --b\r\nContent-Type: message/rfc822\r\nContent-Transfer-Encoding: 8bit\r\n\r\n\
             Subject: ü \r\n\r\nx\r\n--b--\r\n"
        );
    }
}
