//! Octets in requests that are no text in UTF-8. Filters are read as texts, so each of these octets travels in them as a
//! character for private use: an `objectGUID` comes through whole, and names of old devices can still be read.

use std::borrow::Cow;

use crate::ber::{self, element};

/// The character that stands for octet 0; the others follow.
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

/// The octets that a text of a request stands for.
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

/// A text as who sent it means it: what is not UTF-8 is Latin-1, which telephones and scanners of the days before send.
pub(crate) fn as_text(text: &str) -> Cow<'_, str> {
    if text.is_ascii() || !text.chars().any(|c| octet(c).is_some()) {
        return Cow::Borrowed(text);
    }
    text.chars().map(|c| octet(c).map_or(c, char::from)).collect::<String>().into()
}

/// Elements of BER with all that should be text as text. Their nesting has been looked at before.
pub(crate) fn readable(mut elements: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(elements.len());
    while !elements.is_empty() {
        let (found, content, rest) = element(elements).ok()?;
        let content = match found.tag {
            tag if tag & 0x20 != 0 => readable(content)?.into(),
            // OCTET STRING, and those with tags of their own in filters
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
