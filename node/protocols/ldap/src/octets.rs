//! Handles request values that are not valid UTF-8. Filters are decoded as strings, so each invalid
//! octet is escaped as a private-use character. This preserves `objectGUID` values and keeps the
//! names sent by legacy devices readable.

use std::borrow::Cow;

use crate::ber::{self, split_element};

/// The private-use code point that represents octet 0. Octet `n` is escaped as this value plus `n`.
const ESCAPE_BASE: u32 = 0x10_F700;

fn escape(octets: &[u8]) -> String {
    let mut text = String::with_capacity(octets.len());
    for chunk in octets.utf8_chunks() {
        text.push_str(chunk.valid());
        let others = chunk.invalid().iter().map(|octet| ESCAPE_BASE + u32::from(*octet));
        text.extend(others.filter_map(char::from_u32));
    }
    text
}

fn escaped_octet(c: char) -> Option<u8> {
    u32::from(c).checked_sub(ESCAPE_BASE).and_then(|octet| u8::try_from(octet).ok())
}

/// Returns the original octets of an escaped string.
pub(crate) fn unescape(text: &str) -> Vec<u8> {
    let mut octets = Vec::with_capacity(text.len());
    for c in text.chars() {
        match escaped_octet(c) {
            Some(octet) => octets.push(octet),
            None => octets.extend(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    octets
}

/// Interprets the escaped octets as Latin-1, which legacy telephones and scanners send.
pub(crate) fn latin1_fallback(text: &str) -> Cow<'_, str> {
    if text.is_ascii() || !text.chars().any(|c| escaped_octet(c).is_some()) {
        return Cow::Borrowed(text);
    }
    text.chars().map(|c| escaped_octet(c).map_or(c, char::from)).collect::<String>().into()
}

/// Re-encodes BER elements with all their strings escaped. The caller must already have checked the
/// nesting depth.
pub(crate) fn escape_strings(mut elements: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(elements.len());
    while !elements.is_empty() {
        let (found, content, rest) = split_element(elements).ok()?;
        let content = match found.tag {
            tag if tag & 0x20 != 0 => escape_strings(content)?.into(),
            // These tags are OCTET STRING and the context-specific strings in filters.
            0x04 | 0x80..=0x83 | 0x87 => escape(content).into_bytes().into(),
            _ => Cow::Borrowed(content),
        };
        out.extend(ber::encode(found.tag, &content));
        elements = rest;
    }
    Some(out)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn arbitrary_octets_round_trip(octets: Vec<u8>) {
            prop_assert_eq!(unescape(&escape(&octets)), octets);
        }
    }

    #[test]
    fn invalid_utf8_is_decoded_as_latin1() {
        for (octets, want) in [
            (&b"M\xFCller"[..], "Müller"),
            ("Müller".as_bytes(), "Müller"),
            (b"plain", "plain"),
            (b"\xC3\xBC\xFC", "üü"),
        ] {
            assert_eq!(latin1_fallback(&escape(octets)), want);
        }
    }
}
