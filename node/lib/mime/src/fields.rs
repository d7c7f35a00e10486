//! Header fields of a message or part (RFC 5322 §2.2), and where the text begins.

use std::borrow::Cow;

use crate::{MailAddress, addresses, charset::Charset};

/// One field with its folded lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Field<'a> {
    /// As written.
    pub name: &'a str,
    /// Behind the colon, still folded.
    pub value: &'a [u8],
    /// All its bytes, the last line end included.
    pub raw: &'a [u8],
}

impl Field<'_> {
    /// Whether it has this name, without case.
    pub fn is(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }
}

/// The header of a message.
pub struct Header<'a> {
    bytes: &'a [u8],
    has_end: bool,
    charset: Charset<'a>,
}

impl<'a> Header<'a> {
    /// Never fails: a message without a header has an empty one. What ends it is the blank line. Where that is missing, the first
    /// line that is no field begins the text, and what stands behind the last field that mail is known to have.
    pub fn of(message: &'a [u8]) -> Self {
        let mut lines = HeaderLines::default();
        let mut at = 0;
        let (length, has_end) = loop {
            let next = line_end(message, at);
            let rest = message.get(next..).unwrap_or_default();
            match lines.next(message.get(at..next).unwrap_or_default(), rest) {
                _ if at == next => break (behind_known(message), false),
                Line::Blank => break (next, true),
                Line::Text => break (at, false),
                Line::Header => at = next,
            }
        };
        let bytes = message.get(..length).unwrap_or(message);
        Self { bytes, has_end, charset: Charset::of(bytes) }
    }

    /// With these very bytes, as a part's offsets name them.
    pub fn whole(bytes: &'a [u8]) -> Self {
        Self { bytes, has_end: true, charset: Charset::of(bytes) }
    }

    /// Its bytes, the blank line included. Behind them the text begins.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Whether the blank line is there that ends it.
    pub fn has_end(&self) -> bool {
        self.has_end
    }

    /// In order.
    pub fn fields(&self) -> Fields<'a> {
        Fields { rest: self.bytes }
    }

    /// The fields in order, and as errors the lines among them that are none.
    pub fn lines(&self) -> impl Iterator<Item = Result<Field<'a>, &'a [u8]>> + use<'a> {
        self.fields().lines()
    }

    /// Number of Received fields: hops so far (RFC 5321 §6.3).
    pub fn hops(&self) -> usize {
        self.all("Received").count()
    }

    /// Fields of this name.
    pub fn all<'n>(&self, name: &'n str) -> impl Iterator<Item = Field<'a>> + use<'a, 'n> {
        self.fields().filter(move |field| field.is(name))
    }

    /// The addresses in all fields of this name, in order.
    pub fn addresses(&self, name: &str) -> impl Iterator<Item = MailAddress> {
        self.all(name).flat_map(|field| addresses(&self.text(&field), usize::MAX))
    }

    /// A value on one line, with raw bytes of old charsets as text. Encoded words are left as they are.
    pub fn text(&self, field: &Field<'_>) -> String {
        self.charset.decode(&unfold(field.value)).into_owned()
    }
}

/// Goes over the fields up to the blank line. Lines that are no field are left out.
pub struct Fields<'a> {
    rest: &'a [u8],
}

impl<'a> Fields<'a> {
    /// Of the bytes of a header; of a whole message [`Header::of`] finds them.
    pub fn of(header: &'a [u8]) -> Self {
        Self { rest: header }
    }

    /// A line with its continuation lines.
    fn logical_line(&mut self) -> Option<&'a [u8]> {
        let mut end = line_end(self.rest, 0);
        if is_blank(self.rest.get(..end)?) {
            return None;
        }
        let mut open = is_open(self.rest.get(..end)?);
        while open || matches!(self.rest.get(end), Some(b' ' | b'\t')) {
            let next = line_end(self.rest, end);
            let line = self.rest.get(end..next)?;
            if is_blank(line) || (open && !is_folded(line) && name(line).is_some()) {
                break;
            }
            open = open && ends_open(line);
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
    /// The same, and as errors the lines among them that are none.
    pub fn lines(mut self) -> impl Iterator<Item = Result<Field<'a>, &'a [u8]>> + use<'a> {
        std::iter::from_fn(move || self.field_or_line())
    }

    fn field_or_line(&mut self) -> Option<Result<Field<'a>, &'a [u8]>> {
        let raw = self.logical_line()?;
        let Some((name, colon)) = name(raw) else { return Some(Err(raw)) };
        Some(Ok(Field { name, value: raw.get(colon + 1..).unwrap_or_default(), raw }))
    }
}

/// What a line is while a header is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Line {
    /// Part of the header.
    Header,
    /// The last line of the header.
    Blank,
    /// The first line of the text: the blank line is missing.
    Text,
}

/// Finds where a header ends, line by line.
#[derive(Default)]
pub(crate) struct HeaderLines {
    /// There was a field.
    any: bool,
    /// A value goes on in the next line, although that is not folded.
    open: bool,
}

impl HeaderLines {
    /// `rest` is what follows the line.
    pub(crate) fn next(&mut self, line: &[u8], rest: &[u8]) -> Line {
        if is_blank(line) {
            return Line::Blank;
        }
        if self.any && is_folded(line) {
            self.open = self.open && ends_open(line);
            return Line::Header;
        }
        if name(line).is_some() {
            (self.any, self.open) = (true, is_open(line));
            return Line::Header;
        }
        let goes_on = self.open || is_mbox(line) || {
            // a field that was cut without folding, or some remark: no text, if the fields of a mail go on behind it
            self.any && name(rest).is_some_and(|(name, _)| is_known(name))
        };
        self.open = self.open && ends_open(line);
        if goes_on { Line::Header } else { Line::Text }
    }
}

/// Where the text begins in a header that nothing ends: behind the last field that mail is known to have.
pub(crate) fn behind_known(header: &[u8]) -> usize {
    let mut fields = Fields::of(header);
    let mut end = 0;
    while let Some(field) = fields.next() {
        if is_known(field.name) {
            end = header.len() - fields.rest.len();
        }
    }
    end
}

/// Fields that somebody writes into a header and hardly into a text. Only looked at where a blank line is missing.
fn is_known(name: &str) -> bool {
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
    const STARTS: [&str; 6] = ["Content-", "X-", "Resent-", "List-", "ARC-", "MS-"];
    let starts =
        |start: &&str| name.get(..start.len()).is_some_and(|s| s.eq_ignore_ascii_case(start));
    NAMES.iter().any(|known| known.eq_ignore_ascii_case(name)) || STARTS.iter().any(starts)
}

/// Name of a field and where its colon is: printable ASCII but colon, up to a colon that spaces may precede (RFC 5322 §4.5). An
/// address of the web and a time of day look alike, and are none.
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
    let is_field = line.get(colon) == Some(&b':')
        && name.bytes().any(|byte| !byte.is_ascii_digit())
        && !line.get(colon + 1..)?.starts_with(b"//");
    is_field.then_some((name, colon))
}

/// The line that mbox files have before a message: `From anna@example.net Mon Nov  2 10:00:00 2026`, also quoted.
pub fn is_mbox(line: &[u8]) -> bool {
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

/// Whether a Content field goes on in the next line, folded or not: parameters are still to come.
fn is_open(line: &[u8]) -> bool {
    line.get(..8).is_some_and(|start| start.eq_ignore_ascii_case(b"content-")) && ends_open(line)
}

fn ends_open(line: &[u8]) -> bool {
    line.trim_ascii_end().ends_with(b";")
}

fn is_folded(line: &[u8]) -> bool {
    matches!(line.first(), Some(b' ' | b'\t'))
}

/// Offset behind the line that begins at `from`.
pub(crate) fn line_end(bytes: &[u8], from: usize) -> usize {
    let rest = bytes.get(from..).unwrap_or_default();
    memchr::memchr(b'\n', rest).map_or(bytes.len(), |at| from + at + 1)
}

/// Whether a line, with its end, is the one that ends a header.
pub(crate) fn is_blank(line: &[u8]) -> bool {
    matches!(line, b"" | b"\n" | b"\r\n")
}

/// A field's value on one line, without what could end a line elsewhere.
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
    use super::*;

    #[test]
    fn fields_end_at_the_blank_line_and_unfold() {
        let header = b"From: a@b\r\nnonsense\r\nSubject : one\r\n  two\r\n\tthree\r\n: x\r\n\r\nTo: body\r\n";
        let fields: Vec<_> = Fields::of(header)
            .map(|field| (field.name, String::from_utf8(unfold(field.value).into()).unwrap()))
            .collect();
        assert_eq!(fields, [("From", "a@b".into()), ("Subject", "one  two\tthree".into())]);
    }

    #[test]
    fn the_text_begins_where_the_fields_end() {
        // message, names of fields, text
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
            ("Subject: x\r\n \r\ntext\r\n", &["Subject"], "text\r\n"),
            (" folded first\r\nTo: a@x\r\n\r\n", &[], " folded first\r\nTo: a@x\r\n\r\n"),
            // a line that was cut without folding
            ("Subject: a long\r\nstory\r\nTo: a@x\r\n\r\ntext", &["Subject", "To"], "text"),
            ("Content-Type: a/b;\r\nboundary=c;\r\nname=d\r\n\r\ntext", &["Content-Type"], "text"),
            // lines of mbox files
            ("From a@x Mon Nov  2 10:00:00 2026\r\nTo: a@x\r\n\r\ntext", &["To"], "text"),
            (
                "Received: x\r\n>From a@x Mon Nov  2 10:00:00 2026\r\nTo: a@x\r\n\r\ntext",
                &["Received", "To"],
                "text",
            ),
            ("From Monday on the tank is empty\r\n", &[], "From Monday on the tank is empty\r\n"),
            ("To: a@x\n\ntext\n", &["To"], "text\n"),
        ] {
            let header = Header::of(message.as_bytes());
            let found: Vec<&str> = header.fields().map(|field| field.name).collect();
            assert_eq!(
                (&found[..], &message[header.bytes().len()..]),
                (names, text),
                "{message:?}"
            );
            assert_eq!(
                header.has_end(),
                header.bytes().ends_with(b"\n\r\n")
                    || header.bytes().ends_with(b"\n\n")
                    || header.bytes() == b"\r\n",
                "{message:?}"
            );
        }
    }

    #[test]
    fn values_are_text_whatever_their_charset() {
        let header = Header::of(b"Subject: Gr\xfc\xdfe\r\n aus K\xf6ln\r\n\r\n");
        let field = header.all("subject").next().unwrap();
        assert_eq!(header.text(&field), "Grüße aus Köln");
    }
}
