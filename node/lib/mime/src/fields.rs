//! Parses the header fields of a message or part (RFC 5322 §2.2), and finds the start of the body.

use std::borrow::Cow;

use crate::body_structure::declared_boundary;

/// A header field, including its continuation lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Field<'a> {
    /// The field name as written.
    pub name: &'a str,
    /// The bytes after the colon, still folded.
    pub value: &'a [u8],
    /// The whole field, including its final line ending.
    pub raw: &'a [u8],
}

impl Field<'_> {
    /// Returns whether the field has this name, ignoring case.
    pub fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }
}

/// An iterator over the fields up to the blank line. It skips lines that are not fields.
pub struct Fields<'a> {
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    /// Iterates over the bytes of a header. Use [`crate::Header::parse`] for a whole message.
    pub fn new(header: &'a [u8]) -> Self {
        Self { rest: header }
    }

    /// Returns the next line together with its continuation lines.
    fn logical_line(&mut self) -> Option<&'a [u8]> {
        let mut end = line_end(self.rest, 0);
        if is_blank(self.rest.get(..end)?) {
            return None;
        }
        let mut continues = expects_more_params(self.rest.get(..end)?);
        while continues || matches!(self.rest.get(end), Some(b' ' | b'\t')) {
            let next = line_end(self.rest, end);
            let line = self.rest.get(end..next)?;
            if is_blank(line) || (continues && !is_folded(line) && !may_be_params(line)) {
                break;
            }
            continues = continues && ends_with_semicolon(line);
            end = next;
        }
        let (line, rest) = self.rest.split_at_checked(end)?;
        self.rest = rest;
        Some(line)
    }
}

impl<'a> Iterator for Fields<'a> {
    type Item = Field<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Ok(field) = self.field_or_line()? {
                return Some(field);
            }
        }
    }
}

impl<'a> Fields<'a> {
    /// Returns the fields in order, with each line that is not a field as an `Err`.
    pub fn lines(mut self) -> impl Iterator<Item = Result<Field<'a>, &'a [u8]>> + use<'a> {
        std::iter::from_fn(move || self.field_or_line())
    }

    fn field_or_line(&mut self) -> Option<Result<Field<'a>, &'a [u8]>> {
        let raw = self.logical_line()?;
        let Some((name, colon)) = name(raw) else { return Some(Err(raw)) };
        Some(Ok(Field { name, value: raw.get(colon + 1..).unwrap_or_default(), raw }))
    }
}

/// The role of a line that is read while scanning a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LineKind {
    /// The line is part of the header.
    Header,
    /// The blank line that ends the header.
    Blank,
    /// The first line of the body, where the blank line is missing.
    Body,
}

/// Finds the end of a header, line by line.
#[derive(Default)]
pub(crate) struct HeaderScanner<'a> {
    /// The input, from the first line that has not been searched for a boundary.
    unsearched: &'a [u8],
    /// The boundary, if the header so far declares a multipart.
    boundary: Option<String>,
    /// At least one field has been seen.
    has_field: bool,
    /// The current value continues on the next line, even if that line is not indented.
    continues: bool,
}

impl<'a> HeaderScanner<'a> {
    /// Starts at the header that begins `input`.
    pub(crate) fn new(input: &'a [u8]) -> Self {
        Self { unsearched: input, ..Self::default() }
    }

    /// Classifies a line. `rest` is the input that follows it.
    pub(crate) fn next(&mut self, line: &[u8], rest: &[u8]) -> LineKind {
        if is_blank(line) {
            return LineKind::Blank;
        }
        if self.is_own_delimiter(line, rest) {
            return LineKind::Body;
        }
        if self.has_field && is_folded(line) {
            self.continues = self.continues && ends_with_semicolon(line);
            return LineKind::Header;
        }
        if name(line).is_some() {
            (self.has_field, self.continues) = (true, expects_more_params(line));
            return LineKind::Header;
        }
        self.continues = self.continues && may_be_params(line);
        let is_header = self.continues || is_mbox_from_line(line) || {
            // A wrapped but unindented value, or other stray text, belongs to the header if a
            // well-known field follows it.
            self.has_field && name(rest).is_some_and(|(name, _)| is_known_field(name))
        };
        self.continues = self.continues && ends_with_semicolon(line);
        if is_header { LineKind::Header } else { LineKind::Body }
    }

    /// Returns whether the line is a delimiter of the multipart that this header declares. It would
    /// otherwise pass as stray text before the fields of the first part, and hide that part.
    fn is_own_delimiter(&mut self, line: &[u8], rest: &[u8]) -> bool {
        let Some(delimiter) = line.strip_prefix(b"--") else { return false };
        if self.boundary.is_none() {
            let length = self.unsearched.len().saturating_sub(line.len() + rest.len());
            let (lines, unsearched) = self.unsearched.split_at(length);
            (self.boundary, self.unsearched) = (declared_boundary(lines), unsearched);
        }
        let boundary = self.boundary.as_deref().map(str::as_bytes);
        boundary.is_some_and(|boundary| delimiter.trim_ascii_end() == boundary)
    }
}

/// Returns the offset after the last well-known field. If a header has no blank line, the body
/// begins there.
pub(crate) fn end_of_known_fields(header: &[u8]) -> usize {
    let mut fields = Fields::new(header);
    let mut end = 0;
    while let Some(field) = fields.next() {
        if is_known_field(field.name) {
            end = header.len() - fields.rest.len();
        }
    }
    end
}

/// Returns whether the field name is common in headers and unlikely in body text. This matters only
/// if the blank line is missing.
fn is_known_field(name: &str) -> bool {
    const NAMES: [&str; 33] = [
        "Return-Path",
        "Delivered-To",
        "Received",
        "From",
        "Sender",
        "Reply-To",
        "To",
        "Cc",
        "Bcc",
        "Subject",
        "Date",
        "Message-ID",
        "In-Reply-To",
        "References",
        "MIME-Version",
        "User-Agent",
        "Importance",
        "Priority",
        "Precedence",
        "Auto-Submitted",
        "Organization",
        "Thread-Topic",
        "Thread-Index",
        "Disposition-Notification-To",
        "Return-Receipt-To",
        "Errors-To",
        "Envelope-To",
        "Received-SPF",
        "Authentication-Results",
        "DKIM-Signature",
        "DomainKey-Signature",
        "Autocrypt",
        "Feedback-ID",
    ];
    const PREFIXES: [&str; 6] = ["Content-", "X-", "Resent-", "List-", "ARC-", "MS-"];
    let starts =
        |start: &&str| name.get(..start.len()).is_some_and(|s| s.eq_ignore_ascii_case(start));
    NAMES.iter().any(|known| known.eq_ignore_ascii_case(name)) || PREFIXES.iter().any(starts)
}

/// Returns the name of a field and the offset of its colon. The name consists of printable ASCII,
/// and spaces may precede the colon (RFC 5322 §4.5). URLs and times of day look similar and are
/// excluded.
pub(crate) fn name(line: &[u8]) -> Option<(&str, usize)> {
    let ends = |byte: &u8| {
        let special =
            matches!(byte, b':' | b'=' | b'"' | b'@' | b'<' | b'>' | b'(' | b')' | b',' | b';');
        special || !byte.is_ascii_graphic()
    };
    let end = line.iter().position(ends)?;
    let gap = line.get(end..)?.iter().position(|byte| !matches!(byte, b' ' | b'\t'))?;
    let colon = end + gap;
    let name = std::str::from_utf8(line.get(..end)?).ok()?;
    let value = line.get(colon + 1..)?;
    let is_time = name.bytes().all(|byte| byte.is_ascii_digit())
        && value.first().is_some_and(u8::is_ascii_digit);
    let is_field =
        line.get(colon) == Some(&b':') && !name.is_empty() && !is_time && !value.starts_with(b"//");
    is_field.then_some((name, colon))
}

/// Returns whether the line is an mbox separator such as
/// `From anna@example.net Mon Nov  2 10:00:00 2026`, optionally quoted with `>`.
pub fn is_mbox_from_line(line: &[u8]) -> bool {
    const DAYS: [&[u8]; 7] = [b" Mon ", b" Tue ", b" Wed ", b" Thu ", b" Fri ", b" Sat ", b" Sun "];
    let line = line.strip_prefix(b">").unwrap_or(line);
    let line = line.get(..200).unwrap_or(line);
    let has_time = |rest: &[u8]| rest.iter().filter(|byte| **byte == b':').count() >= 1;
    line.starts_with(b"From ")
        && DAYS.iter().any(|day| {
            memchr::memmem::find(line, day)
                .is_some_and(|at| has_time(line.get(at..).unwrap_or_default()))
        })
}

/// Returns whether the line is a Content field that ends with `;`. Its parameters then continue on
/// the next line, whether or not that line is indented.
fn expects_more_params(line: &[u8]) -> bool {
    line.get(..8).is_some_and(|start| start.eq_ignore_ascii_case(b"content-"))
        && ends_with_semicolon(line)
}

/// Returns whether a line that is not indented can continue a list of parameters. A line that
/// resembles a delimiter cannot, so the search for a boundary never stops within a field.
fn may_be_params(line: &[u8]) -> bool {
    name(line).is_none() && !line.starts_with(b"--")
}

fn ends_with_semicolon(line: &[u8]) -> bool {
    line.trim_ascii_end().ends_with(b";")
}

fn is_folded(line: &[u8]) -> bool {
    matches!(line.first(), Some(b' ' | b'\t'))
}

/// Returns the offset after the line that begins at `from`.
pub(crate) fn line_end(bytes: &[u8], from: usize) -> usize {
    let rest = bytes.get(from..).unwrap_or_default();
    memchr::memchr(b'\n', rest).map_or(bytes.len(), |at| from + at + 1)
}

/// Returns whether the line, including its line ending, is the blank line that ends a header.
pub(crate) fn is_blank(line: &[u8]) -> bool {
    matches!(line, b"" | b"\n" | b"\r\n")
}

/// Unfolds a field value. CR and LF are removed and NUL becomes a space, so that nothing can end a
/// line when the value is reused.
pub fn unfold(value: &[u8]) -> Cow<'_, [u8]> {
    let value = value.trim_ascii();
    if !value.iter().any(|byte| matches!(byte, b'\r' | b'\n' | 0)) {
        return Cow::Borrowed(value);
    }
    let line = value.iter().filter(|byte| !matches!(byte, b'\r' | b'\n'));
    let line: Vec<u8> = line.map(|byte| if *byte == 0 { b' ' } else { *byte }).collect();
    Cow::Owned(line)
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, sample::select};

    use super::*;
    use crate::{Header, MessageStructure};

    #[test]
    fn fields_end_at_the_blank_line_and_unfold() {
        let header = b"From: a@b\r\nnonsense\r\nSubject : one\r\n  two\r\n\tthree\r\n: x\r\n\r\nTo: body\r\n";
        let fields: Vec<_> = Fields::new(header)
            .map(|field| (field.name, String::from_utf8(unfold(field.value).into()).unwrap()))
            .collect();
        assert_eq!(fields, [("From", "a@b".into()), ("Subject", "one  two\tthree".into())]);
    }

    #[test]
    fn body_begins_where_the_header_fields_end() {
        // Each case is the message, the field names and the body.
        for (message, names, text) in [
            ("A: 1\r\nB: 2\r\n\r\nbody", &["A", "B"][..], "body"),
            ("A: 1\r\n 2\r\n\t3\r\nB:\r\n\r\n", &["A", "B"], ""),
            ("", &[], ""),
            ("\r\nTo: a@x\r\n", &[], "To: a@x\r\n"),
            ("To: a@x\r\nSubject: x\r\n", &["To", "Subject"], ""),
            ("Tank is empty", &[], "Tank is empty"),
            ("Tank is empty\r\n\r\nreally\r\n", &[], "Tank is empty\r\n\r\nreally\r\n"),
            (
                "Subject: x\r\nTank is empty\r\nLevel: 2 %\r\n\r\nreally",
                &["Subject"],
                "Tank is empty\r\nLevel: 2 %\r\n\r\nreally",
            ),
            ("Subject: x\r\nTank: empty\r\n", &["Subject"], "Tank: empty\r\n"),
            (
                "Subject: x\r\nhttps://example.net/tank\r\n\r\n",
                &["Subject"],
                "https://example.net/tank\r\n\r\n",
            ),
            ("Subject: x\r\n12:30 empty\r\n", &["Subject"], "12:30 empty\r\n"),
            ("Subject: x\r\n1: milk\r\n2: eggs\r\n", &["Subject"], "1: milk\r\n2: eggs\r\n"),
            // A name may consist of digits (RFC 5322 §3.6.8).
            ("A: 1\r\n09: x\r\n10: y\r\nTo: a@x\r\n\r\ntext", &["A", "09", "10", "To"], "text"),
            ("1:\r\n2:x\r\nTo: a@x\r\n\r\ntext", &["1", "2", "To"], "text"),
            ("Subject: x\r\n \r\ntext\r\n", &["Subject"], "text\r\n"),
            (" folded first\r\nTo: a@x\r\n\r\n", &[], " folded first\r\nTo: a@x\r\n\r\n"),
            // A line was wrapped without indentation.
            ("Subject: a long\r\nstory\r\nTo: a@x\r\n\r\ntext", &["Subject", "To"], "text"),
            ("Content-Type: a/b;\r\n--c;\r\nname=d\r\n", &["Content-Type"], "--c;\r\nname=d\r\n"),
            ("Content-Type: a/b;\r\nboundary=c;\r\nname=d\r\n\r\ntext", &["Content-Type"], "text"),
            // Only the header's own delimiter begins the body.
            (
                "Content-Type: multipart/mixed; boundary=b\r\n--c\r\nTo: a@x\r\n--b\r\nX-A: 1\r\n\r\n",
                &["Content-Type", "To"],
                "--b\r\nX-A: 1\r\n\r\n",
            ),
            // These messages contain mbox separator lines.
            ("From a@x Mon Nov  2 10:00:00 2026\r\nTo: a@x\r\n\r\ntext", &["To"], "text"),
            (
                "Received: x\r\n>From a@x Mon Nov  2 10:00:00 2026\r\nTo: a@x\r\n\r\ntext",
                &["Received", "To"],
                "text",
            ),
            ("From Monday on the tank is empty\r\n", &[], "From Monday on the tank is empty\r\n"),
            ("To: a@x\n\ntext\n", &["To"], "text\n"),
        ] {
            let header = Header::parse(message.as_bytes());
            let found: Vec<&str> = header.fields().map(|field| field.name).collect();
            assert_eq!(
                (&found[..], &message[header.bytes().len()..]),
                (names, text),
                "{message:?}"
            );
            assert_eq!(
                header.has_blank_line(),
                header.bytes().ends_with(b"\n\r\n")
                    || header.bytes().ends_with(b"\n\n")
                    || header.bytes() == b"\r\n",
                "{message:?}"
            );
        }
    }

    #[test]
    fn first_part_is_found_without_the_blank_line_before_it() {
        for (params, boundary) in
            [("boundary=b", "b"), ("boundary=b;", "b"), ("boundary=\"a:b\"", "a:b")]
        {
            let message = format!(
                "Content-Type: multipart/mixed; {params}\r\n--{boundary}\r\n\
                 Content-Type: a/b; name=a.exe\r\n\r\nMZ\r\n--{boundary}--\r\n"
            );
            let parts = MessageStructure::parse(message.as_bytes()).root.children;
            let names: Vec<_> = parts.iter().filter_map(|part| part.file_name()).collect();
            assert_eq!(names, ["a.exe"], "{message:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 4000,
            ..ProptestConfig::default()
        })]

        #[test]
        fn header_of_a_multipart_never_contains_its_first_part(
            lines in vec(select(&[
                "Content-Type: multipart/mixed;",
                "Content-Type: multipart/mixed; boundary=b",
                "Content-Type: text/plain;",
                "boundary=b",
                " boundary=b;",
                "--x;",
                "--x; boundary=b",
                "--x:",
                "To: a@x",
                "text",
            ][..]), 1..5)
        ) {
            let part = "--b\r\nContent-Type: a/b; name=a.exe\r\n\r\nMZ\r\n--b--\r\n";
            let message = format!("{}\r\n{part}", lines.join("\r\n"));
            let header = Header::parse(message.as_bytes()).bytes();
            if declared_boundary(header).as_deref() == Some("b") {
                let parts = MessageStructure::parse(message.as_bytes()).root.children;
                let names: Vec<_> = parts.iter().filter_map(|part| part.file_name()).collect();
                prop_assert_eq!(names, ["a.exe"], "{:?}", message);
            }
        }
    }

    #[test]
    fn padded_boundary_is_found_after_many_similar_lines() {
        let (padding, lines) = (" ".repeat(60_000), "--a:\r\n".repeat(100_000));
        let message = format!(
            "Content-Type: multipart/mixed; boundary=\"b{padding}\"\r\n{lines}--b\r\n\r\n{lines}--b--"
        );
        assert_eq!(MessageStructure::parse(message.as_bytes()).root.children.len(), 1);
    }

    #[test]
    fn raw_8bit_values_are_decoded() {
        let header = Header::parse(b"Subject: Gr\xfc\xdfe\r\n aus K\xf6ln\r\n\r\n");
        let field = header.all("subject").next().unwrap();
        assert_eq!(header.text(&field), "Grüße aus Köln");
    }
}
