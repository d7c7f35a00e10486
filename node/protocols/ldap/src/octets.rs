//! Handles request values that are not valid UTF-8. Filters are decoded as strings, so each invalid
//! octet is escaped as a private-use character. This preserves `objectGUID` values and keeps the
//! names sent by legacy devices readable.

use std::borrow::Cow;

use crate::ber::{self, element};

/// The character that represents octet 0. The other octets follow it.
const FIRST: u32 = 0x10_F700;

fn to_text(octets: &[u8]) -> String {
    let mut text = String::with_capacity(octets.len());
    for chunk in octets.utf8_chunks() {
        text.push_str(chunk.valid());
        let others = chunk.invalid().iter().map(|octet| FIRST + u32::from(*octet));
        text.extend(others.filter_map(char::from_u32));
    }
    text
}

fn octet(c: char) -> Option<u8> {
    u32::from(c).checked_sub(FIRST).and_then(|octet| u8::try_from(octet).ok())
}

/// Returns the original octets of an escaped string.
pub(crate) fn of(text: &str) -> Vec<u8> {
    let mut octets = Vec::with_capacity(text.len());
    for c in text.chars() {
        match octet(c) {
            Some(octet) => octets.push(octet),
            None => octets.extend(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    octets
}

/// Interprets the escaped octets as Latin-1, which legacy telephones and scanners send.
pub(crate) fn as_text(text: &str) -> Cow<'_, str> {
    if text.is_ascii() || !text.chars().any(|c| octet(c).is_some()) {
        return Cow::Borrowed(text);
    }
    text.chars().map(|c| octet(c).map_or(c, char::from)).collect::<String>().into()
}

/// Re-encodes BER elements with all their strings escaped. The caller must already have checked the
/// nesting depth.
pub(crate) fn readable(mut elements: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(elements.len());
    while !elements.is_empty() {
        let (found, content, rest) = element(elements).ok()?;
        let content = match found.tag {
            tag if tag & 0x20 != 0 => readable(content)?.into(),
            // These tags are OCTET STRING and the context-specific strings in filters.
            0x04 | 0x80..=0x83 | 0x87 => to_text(content).into_bytes().into(),
            _ => Cow::Borrowed(content),
        };
        out.extend(ber::write(found.tag, &content));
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
        fn any_octets_come_through(octets: Vec<u8>) {
            prop_assert_eq!(of(&to_text(&octets)), octets);
        }
    }

    #[test]
    fn texts_of_old_devices_are_latin() {
        for (octets, want) in [
            (&b"M\xFCller"[..], "Müller"),
            ("Müller".as_bytes(), "Müller"),
            (b"plain", "plain"),
            (b"\xC3\xBC\xFC", "üü"),
        ] {
            assert_eq!(as_text(&to_text(octets)), want);
        }
    }
}
