//! Reads and writes ASN.1 elements (X.690) with `asn1_rs`, by their identifier octet.
//!
//! Only low tag numbers and definite lengths are accepted. A length need not have its shortest form,
//! because Active Directory always writes four bytes.

use x509_parser::asn1_rs::{Any, FromDer, Header, Tag, ToDer};

/// The size of an identifier octet and a length of four bytes.
const MAX_HEADER_LEN: usize = 6;

/// A DER element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Element<'a> {
    pub tag: u8,
    pub content: &'a [u8],
    /// The complete encoding, including tag and length.
    pub encoded: &'a [u8],
}

pub const SEQUENCE: u8 = 0x30;
pub const SET: u8 = 0x31;
pub const OBJECT_IDENTIFIER: u8 = 0x06;
pub const OCTET_STRING: u8 = 0x04;
pub const INTEGER: u8 = 0x02;
pub const BIT_STRING: u8 = 0x03;
pub const ENUMERATED: u8 = 0x0a;
pub const GENERAL_STRING: u8 = 0x1b;

/// Returns the constructed tag `[number]`.
pub const fn context(number: u8) -> u8 {
    0xa0 | number
}

/// Returns the constructed tag `[APPLICATION number]`.
pub const fn application(number: u8) -> u8 {
    0x60 | number
}

/// Encodes an element, using the shortest form of the length.
pub fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let header = Header::new_simple(Tag::Null).with_raw_tag(Some(vec![tag].into()));
    let mut out = Vec::new();
    header.with_length(content.len().into()).write_der_raw(&mut out).expect("a vector grows");
    out.extend(content);
    out
}

/// Encodes an INTEGER.
pub fn integer(number: u32) -> Vec<u8> {
    number.to_der_vec().expect("a vector grows")
}

/// A reader over a sequence of DER elements.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    /// Reads the next element, whatever its tag.
    pub fn any(&mut self) -> Option<Element<'a>> {
        let (after, Any { header, data: content }) = Any::from_der(self.0).ok()?;
        let &[tag] = header.raw_tag()? else { return None };
        let encoded = self.0.get(..self.0.len() - after.len())?;
        if encoded.len() - content.len() > MAX_HEADER_LEN {
            return None;
        }
        self.0 = after;
        Some(Element { tag, content, encoded })
    }

    /// Returns whether the input consists entirely of valid elements, recursively, nested at most
    /// `depth` levels deep.
    pub fn is_well_formed(mut self, depth: usize) -> bool {
        while !self.0.is_empty() {
            let Some(element) = self.any() else { return false };
            let constructed = element.tag & 0x20 != 0;
            let deeper = || Reader(element.content).is_well_formed(depth - 1);
            if constructed && (depth == 0 || !deeper()) {
                return false;
            }
        }
        true
    }

    /// Reads the next element if it has this tag.
    pub fn expect(&mut self, tag: u8) -> Option<Reader<'a>> {
        let mut ahead = *self;
        let element = ahead.any().filter(|element| element.tag == tag)?;
        *self = ahead;
        Some(Reader(element.content))
    }

    /// Reads the content of `[number]` if that is the next element.
    pub fn field(&mut self, number: u8) -> Option<Reader<'a>> {
        self.expect(context(number))
    }

    /// Returns the content if the input is exactly one element with this tag.
    pub fn only(mut self, tag: u8) -> Option<&'a [u8]> {
        let content = self.expect(tag)?.0;
        self.0.is_empty().then_some(content)
    }

    /// Parses the input as exactly one signed or unsigned integer of at most 32 bits.
    pub fn integer(self) -> Option<i64> {
        let bytes = self.only(INTEGER).filter(|bytes| (1..=5).contains(&bytes.len()))?;
        Any::from_tag_and_data(Tag::Integer, bytes).as_i64().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_elements_are_rejected() {
        for bytes in [
            &b""[..],
            b"\x30",
            b"\x30\x01",
            b"\x30\x80\0\0",
            b"\x30\x81",
            b"\x30\x82\xff",
            b"\x30\x84\xff\xff\xff\xff\0",
            b"\x30\x85\0\0\0\0\x01\0",
            b"\x3f\x01\x00",
            b"\x30\x05\x01",
        ] {
            assert_eq!(Reader(bytes).any(), None, "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn shortest_forms_are_written_and_longer_lengths_are_read() {
        for (length, header) in [
            (0, &b"\xa1\0"[..]),
            (127, b"\xa1\x7f"),
            (128, b"\xa1\x81\x80"),
            (256, b"\xa1\x82\x01\0"),
        ] {
            let content = vec![7; length];
            assert_eq!(element(context(1), &content), [header, &content].concat());
        }
        assert_eq!(
            [0, 0x80, 0x800].map(integer),
            [&[2, 1, 0][..], &[2, 2, 0, 0x80], &[2, 2, 8, 0]]
        );
        assert_eq!(Reader(b"\x1b\x84\0\0\0\x01\xfc").only(GENERAL_STRING), Some(&b"\xfc"[..]));
    }

    #[test]
    fn well_formedness_check_limits_depth() {
        for (bytes, depth, well_formed) in [
            (&b""[..], 0, true),
            (b"\x02\x01\xff\x04\x02\x30\x09", 0, true),
            (b"\x30\x02\x05\x00", 0, false),
            (b"\x30\x02\x05\x00", 1, true),
            (b"\x30\x02\xa0\x00", 1, false),
            (b"\x30\x02\xa0\x00", 2, true),
            (b"\x30\x02\x05\x01\x00", 9, false),
            (b"\x30\x03\x1f\x81\x00", 9, false),
            (b"\x05\x00\x05", 9, false),
        ] {
            assert_eq!(
                Reader(bytes).is_well_formed(depth),
                well_formed,
                "{}",
                bytes.escape_ascii()
            );
        }
    }

    #[test]
    fn parses_32_bit_integers() {
        for (bytes, number) in [
            (&b"\x02\x01\x12"[..], Some(18)),
            (b"\x02\x01\xff", Some(-1)),
            (b"\x02\x02\xff\x79", Some(-135)),
            (b"\x02\x05\0\xff\xff\xff\xff", Some(0xffff_ffff)),
            (b"\x02\x00", None),
            (b"\x02\x06\0\0\0\0\0\0", None),
            (b"\x02\x01\x12\0", None),
            (b"\x04\x01\x12", None),
        ] {
            assert_eq!(Reader(bytes).integer(), number, "{}", bytes.escape_ascii());
        }
    }
}
