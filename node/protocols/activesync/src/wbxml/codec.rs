//! Encodes and decodes WBXML documents.

use bytes::{Buf, Bytes};

use super::{Content, Element, Tag};

/// Version 1.3, an unknown public identifier, UTF-8 and an empty string table.
const HEADER: [u8; 4] = [0x03, 0x01, 0x6a, 0x00];
const SWITCH_PAGE: u8 = 0x00;
const END: u8 = 0x01;
const ENTITY: u8 = 0x02;
const INLINE_STRING: u8 = 0x03;
const OPAQUE: u8 = 0xc3;
const HAS_CONTENT: u8 = 0x40;
const HAS_ATTRIBUTES: u8 = 0x80;
const TOKEN_MASK: u8 = 0x3f;
const FIRST_TAG: u8 = 0x05;

const MAX_DEPTH: usize = 32;
/// One byte encodes an element that takes fifty in memory, so the size of a body is no bound.
const MAX_ELEMENTS: usize = 100_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// The document ends too early, or uses a construct that ActiveSync does not allow.
    Malformed,
    TooDeep,
    TooManyElements,
}

/// Decodes a document. Unknown tags are kept, and the commands ignore them.
pub fn decode(input: Bytes) -> Result<Element, DecodeError> {
    let mut decoder = Decoder { input, page: 0, elements: 0 };
    decoder.header()?;
    let token = decoder.token()?;
    decoder.element(token, 1)
}

struct Decoder {
    input: Bytes,
    page: u8,
    elements: usize,
}

impl Decoder {
    fn header(&mut self) -> Result<(), DecodeError> {
        if self.byte()? > HEADER[0] {
            return Err(DecodeError::Malformed);
        }
        // The public identifier 0 is followed by an index into the string table.
        if self.integer()? == 0 {
            self.integer()?;
        }
        let _charset = self.integer()?;
        let string_table = self.integer()?;
        self.take(string_table as usize).map(drop)
    }

    fn byte(&mut self) -> Result<u8, DecodeError> {
        self.input.try_get_u8().map_err(|_| DecodeError::Malformed)
    }

    fn integer(&mut self) -> Result<u32, DecodeError> {
        let mut value = 0_u64;
        for _ in 0..5 {
            let byte = self.byte()?;
            value = value << 7 | u64::from(byte & 0x7f);
            if byte & 0x80 == 0 {
                return u32::try_from(value).map_err(|_| DecodeError::Malformed);
            }
        }
        Err(DecodeError::Malformed)
    }

    fn take(&mut self, length: usize) -> Result<Bytes, DecodeError> {
        (length <= self.input.len())
            .then(|| self.input.split_to(length))
            .ok_or(DecodeError::Malformed)
    }

    /// Returns the next token that is not a change of the code page.
    fn token(&mut self) -> Result<u8, DecodeError> {
        loop {
            match self.byte()? {
                SWITCH_PAGE => self.page = self.byte()?,
                token => return Ok(token),
            }
        }
    }

    fn element(&mut self, token: u8, depth: usize) -> Result<Element, DecodeError> {
        if token & HAS_ATTRIBUTES != 0 || token & TOKEN_MASK < FIRST_TAG {
            return Err(DecodeError::Malformed);
        }
        if depth > MAX_DEPTH {
            return Err(DecodeError::TooDeep);
        }
        self.elements += 1;
        if self.elements > MAX_ELEMENTS {
            return Err(DecodeError::TooManyElements);
        }
        let tag = Tag { page: self.page, token: token & TOKEN_MASK };
        match token & HAS_CONTENT {
            0 => Ok(tag.empty()),
            _ => Ok(Element { tag, content: self.content(depth)? }),
        }
    }

    fn content(&mut self, depth: usize) -> Result<Content, DecodeError> {
        let (mut children, mut data, mut is_opaque) = (Vec::new(), Vec::new(), false);
        loop {
            match self.token()? {
                END => break,
                INLINE_STRING => {
                    let length = self.input.iter().position(|byte| *byte == 0);
                    data.extend_from_slice(&self.take(length.ok_or(DecodeError::Malformed)?)?);
                    self.byte()?;
                }
                ENTITY => {
                    let entity = char::from_u32(self.integer()?).ok_or(DecodeError::Malformed)?;
                    data.extend_from_slice(entity.encode_utf8(&mut [0; 4]).as_bytes());
                }
                OPAQUE => {
                    let length = self.integer()?;
                    data.extend_from_slice(&self.take(length as usize)?);
                    is_opaque = true;
                }
                token => children.push(self.element(token, depth + 1)?),
            }
        }
        Ok(if !children.is_empty() || data.is_empty() && !is_opaque {
            Content::Children(children)
        } else if is_opaque {
            Content::Opaque(data.into())
        } else {
            String::from_utf8(data)
                .map_or_else(|error| Content::Raw(error.into_bytes().into()), Content::Text)
        })
    }
}

/// Encodes a document. Characters that XML does not allow are dropped from text, because one of
/// them makes a client reject the whole response.
pub fn encode(root: &Element) -> Vec<u8> {
    let mut out = Vec::with_capacity(root.size() + HEADER.len());
    out.extend(HEADER);
    write_element(root, &mut 0, &mut out);
    out
}

fn write_element(element: &Element, page: &mut u8, out: &mut Vec<u8>) {
    let Element { tag, content } = element;
    if tag.page != *page {
        *page = tag.page;
        out.extend([SWITCH_PAGE, tag.page]);
    }
    if matches!(content, Content::Children(children) if children.is_empty()) {
        return out.push(tag.token);
    }
    out.push(tag.token | HAS_CONTENT);
    match content {
        Content::Children(children) => {
            children.iter().for_each(|child| write_element(child, page, out));
        }
        Content::Text(text) => {
            write_string(text.split(|ch| !is_xml_char(ch)).map(str::as_bytes), out);
        }
        Content::Raw(data) => write_string(data.split(|byte| *byte == 0), out),
        Content::Opaque(data) => {
            out.push(OPAQUE);
            write_integer(data.len(), out);
            out.extend_from_slice(data);
        }
    }
    out.push(END);
}

fn is_xml_char(ch: char) -> bool {
    matches!(ch, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

fn write_string<'a>(pieces: impl Iterator<Item = &'a [u8]>, out: &mut Vec<u8>) {
    out.push(INLINE_STRING);
    pieces.for_each(|piece| out.extend_from_slice(piece));
    out.push(0);
}

fn write_integer(value: usize, out: &mut Vec<u8>) {
    let groups = (usize::BITS - value.leading_zeros()).div_ceil(7).max(1);
    for group in (0..groups).rev() {
        let more = if group > 0 { 0x80 } else { 0 };
        out.push((value >> (7 * group)) as u8 & 0x7f | more);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::wbxml::tags::{air_sync, base, email, email2, folders};

    fn decoded(body: &[u8]) -> Result<Element, DecodeError> {
        decode([&HEADER, body].concat().into())
    }

    #[test]
    fn a_request_has_the_bytes_of_the_specification() {
        let request = folders::FolderSync.of([folders::SyncKey.text(0)]);
        assert_eq!(encode(&request), b"\x03\x01\x6a\x00\x00\x07\x56\x52\x03\x30\x00\x01\x01");
    }

    #[test]
    fn tokens_after_a_gap_in_a_code_page_keep_their_numbers() {
        let tokens = [email2::MeetingMessageType, email2::IsDraft, email2::Bcc, email2::Send];
        assert_eq!(tokens.map(|tag| tag.token), [0x13, 0x15, 0x16, 0x17]);
    }

    #[test]
    fn characters_that_xml_forbids_are_dropped() {
        let encoded = encode(&email::Subject.text("a\0b\u{1}c\u{ffff}\tü😀"));
        assert_eq!(decode(encoded.into()), Ok(email::Subject.text("abc\tü😀")));
    }

    #[test]
    fn split_strings_entities_and_other_charsets_are_read() {
        let split = decoded(b"\x4b\x03a\x00\x02\x81\x7c\x03b\x00\x01");
        assert_eq!(split, Ok(air_sync::SyncKey.text("aüb")));
        let latin1 = decoded(b"\x00\x11\x4b\x03\xfc\x00\x01").unwrap();
        assert_eq!((latin1.tag, latin1.as_bytes()), (base::Data, &b"\xfc"[..]));
    }

    #[test]
    fn limits_are_enforced_before_the_end_of_the_input() {
        assert_eq!(decoded(&[0x45; MAX_DEPTH + 1]), Err(DecodeError::TooDeep));
        let wide = [&[0x45][..], &[0x07; MAX_ELEMENTS]].concat();
        assert_eq!(decoded(&wide), Err(DecodeError::TooManyElements));
        for body in
            [&b"\x45\xc3\x8f\xff\xff\xff\x7f"[..], b"\x45\x03abc", b"\x85\x01", b"\x01", b""]
        {
            assert_eq!(decoded(body), Err(DecodeError::Malformed), "{body:?}");
        }
    }

    fn tree() -> impl Strategy<Value = Element> {
        let tag =
            || (0..26_u8, FIRST_TAG..=TOKEN_MASK).prop_map(|(page, token)| Tag { page, token });
        let leaf = prop_oneof![
            (tag(), "[ -~äß😀\r\n]{0,20}").prop_map(|(tag, text)| tag.text(text)),
            (tag(), prop::collection::vec(any::<u8>(), 0..300))
                .prop_map(|(tag, data)| tag.opaque(data)),
        ];
        leaf.prop_recursive(6, 40, 5, move |inner| {
            (tag(), prop::collection::vec(inner, 0..5)).prop_map(|(tag, children)| tag.of(children))
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 200,
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn trees_survive_encoding(tree in tree()) {
            prop_assert_eq!(decode(encode(&tree).into()), Ok(tree));
        }

        #[test]
        fn truncated_documents_are_refused(tree in tree(), cut: prop::sample::Index) {
            let mut encoded = encode(&tree);
            encoded.truncate(cut.index(encoded.len()));
            prop_assert_eq!(decode(encoded.into()), Err(DecodeError::Malformed));
        }

        #[test]
        fn damaged_documents_are_refused_or_encode_again(
            tree in tree(),
            at: prop::sample::Index,
            byte: u8,
        ) {
            let mut encoded = encode(&tree);
            *at.get_mut(&mut encoded) = byte;
            if let Ok(damaged) = decode(encoded.into()) {
                prop_assert_eq!(decode(encode(&damaged).into()).map(|again| again.tag), Ok(damaged.tag));
            }
        }
    }
}
