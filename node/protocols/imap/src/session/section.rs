//! Extracts the parts and sections of a message (RFC 9051 §6.4.5.1) as slices of its bytes.

use std::collections::HashSet;

use bytes::Bytes;
use posthouse_mime::{Fields, Header, base64, decode_quoted_printable};
use posthouse_store::{BodyPart, MessageStructure};

use crate::codec::{PartialRange, Section, SectionText};

/// Returns the part with this part number (RFC 9051 §6.4.5.1).
pub(super) fn find_part<'a>(structure: &'a MessageStructure, path: &[u32]) -> Option<&'a BodyPart> {
    let mut part = &structure.root;
    let mut is_message = true;
    for number in path {
        let inner = match &part.message {
            Some(message) if !is_message => &message.root,
            _ => part,
        };
        let addressable = is_message || part.message.is_some();
        part = if inner.children.is_empty() {
            if *number != 1 || !addressable {
                return None;
            }
            inner
        } else {
            inner.children.get(*number as usize - 1)?
        };
        is_message = false;
    }
    Some(part)
}

fn slice(message: &Bytes, from: u32, to: u32) -> Option<Bytes> {
    let (from, to) = (from as usize, to as usize);
    (from <= to && to <= message.len()).then(|| message.slice(from..to))
}

/// Returns the bytes of a section, or `None` if the message has no such part.
pub(super) fn extract(
    message: &Bytes,
    structure: Option<&MessageStructure>,
    section: &Section,
) -> Option<Bytes> {
    let (header, text) = if section.part.is_empty() {
        if section.text == SectionText::All {
            return Some(message.clone());
        }
        let end = Header::parse(message).bytes().len();
        (message.slice(..end), message.slice(end..))
    } else {
        let part = find_part(structure?, &section.part)?;
        match section.text {
            SectionText::All => return slice(message, part.body, part.end),
            SectionText::Mime => return slice(message, part.header, part.body),
            _ => {
                let root = &part.message.as_ref()?.root;
                (slice(message, root.header, root.body)?, slice(message, root.body, root.end)?)
            }
        }
    };
    Some(match &section.text {
        SectionText::HeaderFields { names, not } => filter_header_fields(&header, names, *not),
        SectionText::Text => text,
        _ => header,
    })
}

/// Returns the header fields with (or, if `not` is set, without) these names, followed by a blank
/// line.
fn filter_header_fields(header: &[u8], names: &[String], not: bool) -> Bytes {
    let names: HashSet<String> = names.iter().map(|name| name.to_ascii_lowercase()).collect();
    let mut out = Vec::new();
    for line in Fields::new(header).lines() {
        let (raw, is_named) = match line {
            Ok(field) => (field.raw, names.contains(&field.name.to_ascii_lowercase())),
            Err(line) => (line, false),
        };
        if is_named != not {
            out.extend_from_slice(raw);
        }
    }
    out.extend_from_slice(b"\r\n");
    out.into()
}

/// Returns the requested byte range of a section.
pub(super) fn apply_partial(bytes: &Bytes, partial: Option<PartialRange>) -> Bytes {
    let Some(partial) = partial else { return bytes.clone() };
    let from = (partial.offset as usize).min(bytes.len());
    let to = from.saturating_add(partial.length as usize).min(bytes.len());
    bytes.slice(from..to)
}

/// Decodes the content transfer encoding of a part (RFC 3516). Fails if the encoding is unknown.
pub(super) fn decode_part(
    message: &Bytes,
    structure: Option<&MessageStructure>,
    path: &[u32],
) -> Result<Option<Bytes>, UnknownCteError> {
    if path.is_empty() {
        return Ok(Some(message.clone()));
    }
    let Some(part) = structure.and_then(|structure| find_part(structure, path)) else {
        return Ok(None);
    };
    let Some(raw) = slice(message, part.body, part.end) else { return Ok(None) };
    match part.encoding.as_str() {
        "" | "7bit" | "8bit" | "binary" => Ok(Some(raw)),
        "base64" => Ok(Some(base64(&raw).into())),
        "quoted-printable" => Ok(Some(decode_quoted_printable(&raw).into())),
        _ => Err(UnknownCteError),
    }
}

/// The content transfer encoding of a part is not supported.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnknownCteError;

#[cfg(test)]
mod tests {
    use super::*;

    fn part(kind: &str, body: u32, end: u32, children: Vec<BodyPart>) -> BodyPart {
        BodyPart { kind: kind.into(), header: body, body, end, children, ..BodyPart::default() }
    }

    #[test]
    fn part_numbers_of_rfc9051_section_6_4_5_1() {
        let inner = MessageStructure {
            root: part(
                "multipart",
                30,
                50,
                vec![part("text", 31, 40, vec![]), part("x", 41, 50, vec![])],
            ),
            ..MessageStructure::default()
        };
        let single_part =
            MessageStructure { root: part("text", 60, 70, vec![]), ..MessageStructure::default() };
        let mut message = part("message", 25, 50, vec![]);
        message.message = Some(Box::new(inner));
        let mut simple = part("message", 55, 70, vec![]);
        simple.message = Some(Box::new(single_part));
        let root = part("multipart", 10, 80, vec![part("text", 11, 20, vec![]), message, simple]);
        let mixed = MessageStructure { root, ..MessageStructure::default() };
        let plain =
            MessageStructure { root: part("text", 5, 9, vec![]), ..MessageStructure::default() };
        for (structure, path, body) in [
            (&mixed, &[][..], Some(10)),
            (&mixed, &[1], Some(11)),
            (&mixed, &[1, 1], None),
            (&mixed, &[2], Some(25)),
            (&mixed, &[2, 1], Some(31)),
            (&mixed, &[2, 2], Some(41)),
            (&mixed, &[2, 3], None),
            (&mixed, &[3, 1], Some(60)),
            (&mixed, &[3, 2], None),
            (&mixed, &[3, 1, 1], None),
            (&mixed, &[4], None),
            (&plain, &[1], Some(5)),
            (&plain, &[2], None),
            (&plain, &[1, 1], None),
        ] {
            assert_eq!(find_part(structure, path).map(|part| part.body), body, "{path:?}");
        }
    }

    #[test]
    fn header_fields_keep_folded_lines_and_the_blank_line() {
        let message = Bytes::from_static(b"A: 1\r\n 2\r\nB: 3\r\na: 4\r\n\r\nA: body\r\n");
        for (names, not, expected) in [
            (&["a"][..], false, "A: 1\r\n 2\r\na: 4\r\n\r\n"),
            (&["a"], true, "B: 3\r\n\r\n"),
            (&["x"], false, "\r\n"),
        ] {
            let names = names.iter().map(|name| (*name).to_owned()).collect();
            let text = SectionText::HeaderFields { names, not };
            let section = Section { part: vec![], text };
            assert_eq!(extract(&message, None, &section).unwrap(), expected);
        }
    }

    #[test]
    fn text_section_equals_part_1_of_a_single_part_message() {
        for (message, header) in [
            ("Subject: x\r\n\r\ntext\r\n", "Subject: x\r\n\r\n"),
            ("Subject: x\r\ntext\r\n\r\nmore\r\n", "Subject: x\r\n"),
            ("Subject: x\r\nTank: empty\r\n", "Subject: x\r\n"),
            ("only text\r\n", ""),
            ("\r\nonly text\r\n", "\r\n"),
            ("Subject: x\r\n", "Subject: x\r\n"),
        ] {
            let structure = MessageStructure::parse(message.as_bytes());
            let message = Bytes::from_static(message.as_bytes());
            let fetch = |part: &[u32], text| {
                let section = Section { part: part.to_vec(), text };
                extract(&message, Some(&structure), &section).unwrap()
            };
            let text = message.slice(header.len()..);
            assert_eq!(fetch(&[], SectionText::Header), header);
            assert_eq!(
                (fetch(&[], SectionText::Text), fetch(&[1], SectionText::All)),
                (text.clone(), text)
            );
        }
    }

    #[test]
    fn transfer_encodings_are_decoded() {
        for (raw, out) in [("aGVs\r\nbG8=\r\n", "hello"), ("aGk=", "hi"), ("", ""), ("!!", "")] {
            assert_eq!(base64(raw.as_bytes()), out.as_bytes(), "{raw:?}");
        }
        for (raw, out) in [
            ("a=3Db=\r\nc  \r\n", "a=bc\r\n"),
            ("=C3=BC", "\u{fc}"),
            ("100=%\n", "100=%\n"),
            ("=", ""),
        ] {
            assert_eq!(decode_quoted_printable(raw.as_bytes()), out.as_bytes(), "{raw:?}");
        }
    }
}
