//! Decodes raw header bytes. They should be ASCII or UTF-8 (RFC 6532), but old clients use other
//! charsets.

use std::{borrow::Cow, cell::OnceCell};

use mail_parser::decoders::charsets::{DecoderFnc, map::charset_decoder};

use crate::fields::Fields;

/// Maximum number of header bytes that are searched for a charset name. A message may have
/// thousands of parts.
const MAX_HEADER: usize = 16 << 10;
/// The Western charsets whose declaration is ignored, because the Windows-1252 fallback is used for
/// them.
const LATIN: [&str; 4] = ["us-ascii", "iso-8859-1", "iso-8859-15", "windows-1252"];

/// Decodes the raw bytes of one header.
pub(crate) struct HeaderDecoder<'a> {
    header: &'a [u8],
    outer: &'a [u8],
    declared: OnceCell<Option<DecoderFnc>>,
}

impl<'a> HeaderDecoder<'a> {
    pub(crate) fn new(header: &'a [u8]) -> Self {
        Self::with_fallback(header, &[])
    }

    /// Creates a decoder that uses the charset of `outer` if `header` declares none.
    pub(crate) fn with_fallback(header: &'a [u8], outer: &'a [u8]) -> Self {
        Self { header, outer, declared: OnceCell::new() }
    }

    /// Decodes the bytes as UTF-8 if they are valid, then with the declared charset if that
    /// succeeds, and otherwise as Windows-1252.
    pub(crate) fn decode<'t>(&self, bytes: &'t [u8]) -> Cow<'t, str> {
        if let Ok(text) = std::str::from_utf8(bytes) {
            return Cow::Borrowed(text);
        }
        let declared = *self
            .declared
            .get_or_init(|| declared_charset(self.header).or_else(|| declared_charset(self.outer)));
        let text = declared.map(|decode| decode(bytes));
        if let Some(text) = text.filter(|text| !text.contains(char::REPLACEMENT_CHARACTER)) {
            return Cow::Owned(text);
        }
        let lossy = String::from_utf8_lossy(bytes);
        if is_mostly_valid(&lossy) { lossy } else { Cow::Owned(windows_1252(bytes)) }
    }
}

/// Returns whether valid non-ASCII characters outnumber replacement characters, as in text that was
/// truncated in the middle of a character.
pub(crate) fn is_mostly_valid(text: &str) -> bool {
    let broken = text.chars().filter(|c| *c == char::REPLACEMENT_CHARACTER).count();
    text.chars().filter(|c| !c.is_ascii()).count().saturating_sub(broken) > broken
}

fn windows_1252(bytes: &[u8]) -> String {
    decode(b"windows-1252", bytes)
        .unwrap_or_else(|| bytes.iter().map(|byte| char::from(*byte)).collect())
}

/// Decodes `bytes` with the named charset. Returns `None` if the charset is unknown.
pub(crate) fn decode(name: &[u8], bytes: &[u8]) -> Option<String> {
    charset_decoder(name).map(|decode| decode(bytes))
}

/// Returns the decoder for the first charset that Content-Type or an encoded word declares,
/// ignoring those in [`LATIN`].
fn declared_charset(header: &[u8]) -> Option<DecoderFnc> {
    let header = header.get(..MAX_HEADER).unwrap_or(header);
    let is_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_.:".contains(byte);
    Fields::new(header).find_map(|field| {
        let value = field.value;
        let from = if field.is("Content-Type") {
            let at = value.windows(8).position(|piece| piece.eq_ignore_ascii_case(b"charset="))?;
            at + 8
        } else {
            memchr::memmem::find(value, b"=?")? + 2
        };
        let rest = value.get(from..)?;
        let rest = rest.strip_prefix(b"\"").unwrap_or(rest);
        let end = rest.iter().position(|byte| !is_name(byte)).unwrap_or(rest.len());
        let name = rest.get(..end).filter(|name| !name.is_empty())?;
        let is_western = LATIN.iter().any(|latin| name.eq_ignore_ascii_case(latin.as_bytes()));
        if is_western { None } else { charset_decoder(name) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raw_header_bytes_are_decoded_with_the_likely_charset() {
        for (header, bytes, text) in [
            ("", &b"Gr\xfc\xdfe \x80"[..], "Grüße €"),
            ("", "Grüße".as_bytes(), "Grüße"),
            ("", b"Gr\xc3\xbc\xc3\x9fe aus K\xc3", "Grüße aus K\u{fffd}"),
            (
                "Content-Type: text/plain; charset=\"KOI8-R\"\r\n",
                b"\xf0\xd2\xc9\xd7\xc5\xd4",
                "Привет",
            ),
            ("Subject: =?Shift_JIS?B?gqA=?=\r\n", b"\x83\x5c\x82\xa0", "ソあ"),
            ("Content-Type: text/plain; charset=gb18030\r\n", b"\xc4\xe3", "你"),
            ("Content-Type: text/plain; charset=utf-8\r\n", b"M\xfcller", "Müller"),
            ("Content-Type: text/plain; charset=nonsense\r\n", b"M\xfcller", "Müller"),
        ] {
            assert_eq!(HeaderDecoder::new(header.as_bytes()).decode(bytes), text, "{header}");
        }
    }
}
