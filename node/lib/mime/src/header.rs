//! The header of a message, with access to the decoded values of its fields.

use crate::{
    MailAddress,
    charset::HeaderDecoder,
    decode_words,
    fields::{Field, Fields, HeaderScanner, LineKind, end_of_known_fields, line_end, unfold},
    parse_addresses,
};

/// The header of a message.
pub struct Header<'a> {
    bytes: &'a [u8],
    has_blank_line: bool,
    charset: HeaderDecoder<'a>,
}

impl<'a> Header<'a> {
    /// Finds the header of a message. This never fails: a message without a header has an empty
    /// one. The header normally ends at the blank line. If that is missing, the body begins at the
    /// first line that is not a field, or after the last well-known field.
    pub fn parse(message: &'a [u8]) -> Self {
        let mut lines = HeaderScanner::new(message);
        let mut at = 0;
        let (length, has_blank_line) = loop {
            let next = line_end(message, at);
            let rest = message.get(next..).unwrap_or_default();
            match lines.next(message.get(at..next).unwrap_or_default(), rest) {
                _ if at == next => break (end_of_known_fields(message), false),
                LineKind::Blank => break (next, true),
                LineKind::Body => break (at, false),
                LineKind::Header => at = next,
            }
        };
        let bytes = message.get(..length).unwrap_or(message);
        Self { bytes, has_blank_line, charset: HeaderDecoder::new(bytes) }
    }

    /// Treats exactly these bytes as the header, for example the range that a part's offsets give.
    pub fn from_bytes(bytes: &'a [u8]) -> Self {
        Self { bytes, has_blank_line: true, charset: HeaderDecoder::new(bytes) }
    }

    /// Returns the header's bytes, including the blank line. The body follows them.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Returns whether a blank line ends the header.
    pub fn has_blank_line(&self) -> bool {
        self.has_blank_line
    }

    /// Returns the fields in order.
    pub fn fields(&self) -> Fields<'a> {
        Fields::new(self.bytes)
    }

    /// Returns the fields in order, with each line that is not a field as an `Err`.
    pub fn lines(&self) -> impl Iterator<Item = Result<Field<'a>, &'a [u8]>> + use<'a> {
        self.fields().lines()
    }

    /// Returns the number of Received fields, which is the hop count (RFC 5321 §6.3).
    pub fn hops(&self) -> usize {
        self.all("Received").count()
    }

    /// Returns all fields with this name.
    pub fn all<'n>(&self, name: &'n str) -> impl Iterator<Item = Field<'a>> + use<'a, 'n> {
        self.fields().filter(move |field| field.is(name))
    }

    /// Returns the addresses in all fields with this name, in order.
    pub fn addresses(&self, name: &str) -> impl Iterator<Item = MailAddress> {
        self.all(name).flat_map(|field| parse_addresses(&self.text(&field), usize::MAX))
    }

    /// Returns the decoded text of the first `Subject` field.
    pub fn subject(&self) -> Option<String> {
        let field = self.all("Subject").next()?;
        Some(decode_words(&self.text(&field)).trim().to_owned())
    }

    /// Returns the unfolded value of a field, with raw bytes in legacy charsets decoded. Encoded
    /// words are left unchanged.
    pub fn text(&self, field: &Field<'_>) -> String {
        self.charset.decode(&unfold(field.value)).into_owned()
    }
}
