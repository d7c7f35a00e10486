//! Finds MIME parts that a mail client may show although the parser does not report them.
//!
//! The parser accepts a delimiter only if it fills its line. RFC 2046 §5.1.1 also allows a client
//! to compare just the beginning of the line. If a multipart has no usable boundary, a client may
//! guess one from any line that begins with `--`.

use std::ops::Range;

use posthouse_mime::{BodyPart, Field, Header};

use super::uuencode;

/// The content that follows the lines at which only a client would split a message.
#[derive(Default)]
pub(super) struct Hidden<'a> {
    /// The parts that begin with MIME header fields, each with its header.
    pub parts: Vec<&'a [u8]>,
    /// Whether the content may hold a file. Clients differ in where its parts begin and end, so
    /// inspecting [`Self::parts`] can find a file, but cannot rule one out.
    pub may_hold_file: bool,
}

/// Returns the hidden content of `message`, with up to `limit` parts.
pub(super) fn find<'a>(message: &'a [u8], root: &BodyPart, limit: usize) -> Hidden<'a> {
    let mut search = Search { message, limit, boundaries: Vec::new(), found: Hidden::default() };
    search.visit(root);
    search.found
}

struct Search<'a> {
    message: &'a [u8],
    limit: usize,
    /// The boundaries of the enclosing multiparts. An empty one matches every line.
    boundaries: Vec<String>,
    found: Hidden<'a>,
}

impl<'a> Search<'a> {
    /// Searches the body of a part, including the preamble and epilogue of a multipart.
    fn visit(&mut self, part: &BodyPart) {
        if let Some(inner) = &part.message {
            return self.visit(&inner.root);
        }
        let level = self.boundaries.len();
        let boundary = self.boundary(part);
        self.boundaries.extend(boundary);
        let mut at = part.body;
        for child in &part.children {
            self.split(at..child.header);
            self.visit(child);
            at = child.end;
        }
        self.split(at..part.end);
        self.boundaries.truncate(level);
    }

    /// Returns the boundary at which a client may split this part, if it is declared a multipart.
    fn boundary(&self, part: &BodyPart) -> Option<String> {
        if !part.children.is_empty() {
            return part.param("boundary").map(|boundary| boundary.trim_ascii_end().to_owned());
        }
        let header = Header::from_bytes(self.bytes(part.header..part.body));
        let mut types = header.all("Content-Type");
        types.any(|field| has_prefix(field.value.trim_ascii_start(), "multipart")).then(String::new)
    }

    /// Adds the parts that follow possible delimiters in this range.
    fn split(&mut self, range: Range<u32>) {
        let text = self.bytes(range);
        let (mut at, mut start) = (0, None);
        for line in lines(text) {
            if self.may_be_delimiter(line) {
                self.add(start.map(|start| &text[start..at]));
                start = Some(at + line.len());
            }
            at += line.len();
        }
        self.add(start.map(|start| &text[start..]));
    }

    fn may_be_delimiter(&self, line: &[u8]) -> bool {
        line.strip_prefix(b"--").is_some_and(|rest| {
            self.boundaries.iter().any(|boundary| rest.starts_with(boundary.as_bytes()))
        })
    }

    /// Examines the content between two possible delimiters.
    fn add(&mut self, part: Option<&'a [u8]>) {
        let Some(part) = part else { return };
        self.found.may_hold_file |= may_hold_file(part);
        let is_mime = |field: Field<'_>| has_prefix(field.name.as_bytes(), "Content-");
        if self.found.parts.len() < self.limit && Header::parse(part).fields().any(is_mime) {
            self.found.parts.push(part);
        }
    }

    fn bytes(&self, range: Range<u32>) -> &'a [u8] {
        self.message.get(range.start as usize..range.end as usize).unwrap_or_default()
    }
}

/// Returns whether a client could find a file in `text`. A file is either declared by a MIME header
/// field or uuencoded.
fn may_hold_file(text: &[u8]) -> bool {
    lines(text).any(|line| {
        has_prefix(line.trim_ascii_start(), "Content-") || uuencode::file_name(line).is_some()
    })
}

/// Splits `text` after each line ending. A client may also end a line at a bare CR.
fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.chunk_by(|byte, next| *byte != b'\n' && (*byte != b'\r' || *next == b'\n'))
}

fn has_prefix(text: &[u8], prefix: &str) -> bool {
    text.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix.as_bytes()))
}

#[cfg(test)]
mod tests {
    use crate::attachments::{
        AttachmentKind::{self, Executable, Unchecked},
        MAX_FILES, inspect,
    };

    const FILE: &str = "Content-Type: a/b; name=setup.exe\r\n\r\nx\r\n";
    const MULTIPART: &str = "Content-Type: multipart/mixed; boundary=b\r\n\r\n";

    fn worst(message: &str) -> Option<AttachmentKind> {
        inspect(message.as_bytes()).into_iter().map(|file| file.kind).max()
    }

    fn messages_with_hidden_file() -> Vec<String> {
        let without_boundary = "Content-Type: Multipart/Mixed\r\n";
        let inner = "Content-Type: multipart/mixed; boundary=c\r\n\r\n";
        vec![
            format!("{MULTIPART}--b x\r\n{FILE}--b--\r\n"),
            format!("{MULTIPART}--b x\r\n{FILE}--b\r\n\r\ntext\r\n--b--\r\n"),
            format!("{MULTIPART}--b\r\n\r\ntext\r\n--bx\r\n{FILE}--b--\r\n"),
            format!("{MULTIPART}--b\r\n\r\ntext\r\n--b--\r\n--b\r\n{FILE}"),
            format!("{MULTIPART}--b\r\n{inner}--c\r\n\r\ntext\r\n--b x\r\n{FILE}--c--\r\n--b--"),
            format!("{MULTIPART}--b\r\n\r\ntext\r\n--b x\r\n{inner}--c\r\n{FILE}--c--\r\n--b--"),
            format!("Content-Type: message/rfc822\r\n\r\n{MULTIPART}--b x\r\n{FILE}"),
            format!("{MULTIPART}--c\r\n{FILE}--c--\r\n"),
            format!("{without_boundary}\r\n--b\r\n{FILE}--b--\r\n"),
            format!("{without_boundary}--x; boundary=b\r\n\r\n--b\r\n{FILE}--b--\r\n"),
        ]
    }

    #[test]
    fn file_after_an_inexact_delimiter_is_classified_and_cannot_be_removed() {
        for message in messages_with_hidden_file() {
            let files = inspect(message.as_bytes());
            let files: Vec<_> =
                files.iter().map(|file| (file.name.as_str(), file.kind, &file.part)).collect();
            assert_eq!(files.last(), Some(&("setup.exe", Executable, &None)), "{message}");
            assert_eq!(worst(&message.replace(".exe", ".txt")), Some(Unchecked), "{message}");
        }
    }

    #[test]
    fn hidden_content_that_clients_may_split_differently_is_unchecked() {
        let digest = MULTIPART.replace("mixed", "digest");
        let text = "--b\r\n\r\ntext\r\n";
        let uuencoded = "begin 644 setup.exe\r\n#35H`\r\n`\r\nend\r\n";
        let base64 = "Content-Type: a/b\r\nContent-Transfer-Encoding: base64\r\n\r\n";
        for message in [
            format!("{MULTIPART}{text}--b x\r\njunk\r\n\r\n{FILE}--b--\r\n"),
            format!("{digest}{text}--b x\r\n\r\n{FILE}--b--\r\n"),
            format!("{MULTIPART}{text}--b--\r\n--b\r\n\r\n{uuencoded}"),
            format!("{MULTIPART}{text}--b--\r\n{uuencoded}"),
            format!("{MULTIPART}{text}--b x\r\n{base64}--b==\r\nTVqQAA==\r\n--b--\r\n"),
            format!("{MULTIPART}{text}text\r--b\rContent-Type: a/b\r\rx\r\n--b--\r\n"),
        ] {
            assert_eq!(worst(&message), Some(Unchecked), "{message}");
        }
    }

    #[test]
    fn hidden_plain_text_is_harmless() {
        let footer = "-- \r\nTo leave the list,\r\nbegin by writing to its owner.\r\n";
        for message in [
            format!("{MULTIPART}--b\r\n\r\ntext\r\n--b--\r\n{footer}"),
            format!("{MULTIPART}--b\r\n\r\ntext\r\n--b--\r\n\r\n--b--{footer}"),
            format!("{MULTIPART}A gateway has removed the parts.\r\n{footer}"),
        ] {
            assert_eq!(worst(&message), None, "{message}");
        }
    }

    #[test]
    fn quoted_mime_source_is_text() {
        assert_eq!(worst(&format!("Subject: x\r\n\r\n{MULTIPART}--b\r\n{FILE}--b--\r\n")), None);
        assert_eq!(worst(&format!("{MULTIPART}--b\r\n\r\ntext\r\n--c\r\n{FILE}--b--\r\n")), None);
    }

    #[test]
    fn hidden_parts_beyond_the_limits_are_unchecked() {
        let after_texts = |count| {
            let texts = "--b x\r\nContent-Type: text/plain\r\n\r\n".repeat(count);
            format!("{MULTIPART}{texts}--b x\r\n{FILE}")
        };
        assert_eq!(worst(&after_texts(MAX_FILES - 1)), Some(Executable));
        assert_eq!(worst(&after_texts(MAX_FILES)), Some(Unchecked));
        let hide = |inner: String, level: usize| {
            format!(
                "Content-Type: multipart/mixed; boundary=b{level}\r\n\r\n\
                 --b{level}\r\n\r\ntext\r\n--b{level} x\r\n{inner}"
            )
        };
        assert_eq!(worst(&(0..5).fold(FILE.to_owned(), hide)), Some(Executable));
        assert_eq!(worst(&(0..6).fold(FILE.to_owned(), hide)), Some(Unchecked));
    }

    #[test]
    fn hidden_parts_never_overlap_and_make_the_message_unchecked() {
        for seed in messages_with_hidden_file() {
            for message in crate::fuzz::mutated(seed.as_bytes(), 300) {
                let root = posthouse_mime::MessageStructure::parse(&message).root;
                let super::Hidden { parts, may_hold_file } =
                    super::find(&message, &root, MAX_FILES);
                assert!(may_hold_file || parts.is_empty(), "{}", message.escape_ascii());
                let is_ordered =
                    parts.is_sorted_by(|one, next| one.as_ptr_range().end < next.as_ptr());
                assert!(is_ordered, "{}", message.escape_ascii());
            }
        }
    }
}
