//! Reads the streams of Office 97–2003 files, whose encryption, macro sheets and embedded objects
//! do not show in the directory of the compound file.

use std::io::Read;

use flate2::read::ZlibDecoder;
use memchr::memmem;

use crate::attachments::{
    AttachmentKind, Inspector,
    archive::unpacked_limit,
    magic::{Container, detect_container},
};

/// The bit `fEncrypted` in the flags of a Word document (MS-DOC §2.5.2).
const WORD_ENCRYPTED: u16 = 0x0100;
/// The types of Excel records (MS-XLS §2.3).
const END_OF_SUBSTREAM: u16 = 0x000A;
const FILE_PASS: u16 = 0x002F;
const BOUND_SHEET: u16 = 0x0085;
/// The sheet type of Excel 4.0 macros (MS-XLS §2.4.28).
const MACRO_SHEET: u8 = 1;
/// The `headerToken` of an encrypted presentation (MS-PPT §2.3.2).
const POWERPOINT_ENCRYPTED: [u8; 4] = 0xF3D1_C4DF_u32.to_le_bytes();
/// The beginnings of the records that hold an object or a VBA project (MS-PPT §2.10.34, §2.10.40).
const PLAIN_STORAGE: &[u8; 4] = b"\x00\x00\x11\x10";
const COMPRESSED_STORAGE: &[u8; 4] = b"\x10\x00\x11\x10";
/// The size of the header of a PowerPoint record, which ends with the length of its data.
const RECORD_HEADER: usize = 8;

/// A stream that this module reads.
#[derive(Clone, Copy)]
pub(super) enum Stream {
    Word,
    Excel,
    PowerPointUser,
    PowerPoint,
}

impl Stream {
    pub(super) fn from_name(name: &str) -> Option<Self> {
        match name.to_ascii_lowercase().as_str() {
            "worddocument" => Some(Self::Word),
            "workbook" | "book" => Some(Self::Excel),
            "current user" => Some(Self::PowerPointUser),
            "powerpoint document" => Some(Self::PowerPoint),
            _ => None,
        }
    }

    /// Returns the class that the stream gives the file `name`, and inspects the objects in it.
    pub(super) fn inspect(
        self,
        inspector: &mut Inspector,
        name: &str,
        content: &[u8],
        depth: usize,
    ) -> AttachmentKind {
        match self {
            Self::Word if u16_at(content, 10).is_some_and(|flags| flags & WORD_ENCRYPTED != 0) => {
                AttachmentKind::Encrypted
            }
            Self::PowerPointUser if content.get(12..16) == Some(&POWERPOINT_ENCRYPTED[..]) => {
                AttachmentKind::Encrypted
            }
            Self::Word | Self::PowerPointUser => AttachmentKind::Other,
            Self::Excel => classify_workbook(content),
            Self::PowerPoint => inspect_presentation(inspector, name, content, depth),
        }
    }
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// Reads the records that describe the whole workbook.
fn classify_workbook(stream: &[u8]) -> AttachmentKind {
    let mut at = 0;
    while let Some((kind, length)) = u16_at(stream, at).zip(u16_at(stream, at + 2)) {
        match kind {
            END_OF_SUBSTREAM => break,
            FILE_PASS => return AttachmentKind::Encrypted,
            BOUND_SHEET if stream.get(at + 9) == Some(&MACRO_SHEET) => {
                return AttachmentKind::Macros;
            }
            _ => at += 4 + usize::from(length),
        }
    }
    AttachmentKind::Other
}

/// PowerPoint finds a record by its offset, which may point into another record. The whole stream
/// is therefore searched. Other data can resemble a record, so a storage counts as damaged only in
/// the regular chain of records.
fn inspect_presentation(
    inspector: &mut Inspector,
    name: &str,
    stream: &[u8],
    depth: usize,
) -> AttachmentKind {
    let mut worst = AttachmentKind::Other;
    for start in [PLAIN_STORAGE, COMPRESSED_STORAGE] {
        let next = |at: &usize| Some(at + RECORD_HEADER + record_data(stream, *at)?.len());
        let mut chain = std::iter::successors(Some(0), next).peekable();
        for at in memmem::find_iter(stream, start) {
            let Some(record) = record_data(stream, at) else { continue };
            let unpacked = (start == COMPRESSED_STORAGE).then(|| decompress(record));
            let size = unpacked.as_ref().map_or(0, Vec::len);
            if inspector.charge(size).is_none() || !inspector.count_file() {
                return AttachmentKind::Unchecked;
            }
            let storage = unpacked.as_deref().unwrap_or(record);
            while chain.next_if(|regular| *regular < at).is_some() {}
            if detect_container(storage) == Some(Container::Compound) {
                inspector.inspect_file(name, storage, AttachmentKind::Other, depth + 1);
            } else if chain.peek() == Some(&at) {
                worst = AttachmentKind::Unchecked;
            }
        }
    }
    worst
}

/// Returns the data of the record at an offset, or `None` if its length does not fit the stream.
fn record_data(stream: &[u8], at: usize) -> Option<&[u8]> {
    let (length, rest) = stream.get(at + 4..)?.split_first_chunk()?;
    rest.get(..u32::from_le_bytes(*length) as usize)
}

/// Returns the storage in a compressed record, or nothing if it is damaged or too large. The record
/// states the size, so the end of the zlib stream is not needed.
fn decompress(record: &[u8]) -> Vec<u8> {
    let Some((size, compressed)) = record.split_first_chunk() else { return Vec::new() };
    let size = u64::from(u32::from_le_bytes(*size));
    let mut storage = Vec::new();
    if size <= unpacked_limit(compressed.len() as u64) {
        // A storage that ends early fails as a compound file.
        let _ = ZlibDecoder::new(compressed).take(size).read_to_end(&mut storage);
    }
    storage
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::{Compression, write::ZlibEncoder};

    use super::*;
    use crate::{
        attachments::tests::{classify_attachment, compound},
        fuzz::mutated,
    };

    const WORKBOOK_START: &[u8] = b"\x09\x08\x04\x00\x00\x06\x05\x00";

    fn record(start: &[u8], data: &[u8]) -> Vec<u8> {
        [start, &(data.len() as u32).to_le_bytes(), data].concat()
    }

    fn compressed(storage: &[u8]) -> Vec<u8> {
        let size = (storage.len() as u32).to_le_bytes().to_vec();
        let mut encoder = ZlibEncoder::new(size, Compression::default());
        encoder.write_all(storage).unwrap();
        record(COMPRESSED_STORAGE, &encoder.finish().unwrap())
    }

    fn worst(stream: &str, content: &[u8]) -> Option<AttachmentKind> {
        let files = classify_attachment("file.doc", &compound(stream, content));
        files.into_iter().map(|(_, kind)| kind).max()
    }

    #[test]
    fn encryption_macro_sheets_and_objects_are_found() {
        use AttachmentKind::{Encrypted, Executable, Macros, Unchecked};
        let word = |flags: &[u8]| [&b"\xec\xa5\xc1\0\0\0\x09\x04\0\0"[..], flags].concat();
        let excel = |record: &[u8]| [WORKBOOK_START, record].concat();
        let user = |token: &[u8]| [&b"\0\0\xf6\x0f\x14\0\0\0\x14\0\0\0"[..], token].concat();
        let program = compound("/\u{1}Ole10Native", b"MZ\x90\0");
        let slides = "/PowerPoint Document";
        for (case, stream, content, want) in [
            ("plain text", "/WordDocument", word(b"\xf0\x12"), None),
            ("locked text", "/WordDocument", word(b"\xf0\x13"), Some(Encrypted)),
            ("a worksheet", "/Workbook", excel(b"\x85\0\x06\0\0\0\0\0\0\0"), None),
            ("a macro sheet", "/Workbook", excel(b"\x85\0\x06\0\0\0\0\0\x02\x01"), Some(Macros)),
            ("a locked workbook", "/WORKBOOK", excel(b"\x2f\0\x02\0\x01\0"), Some(Encrypted)),
            ("plain slides", "/Current User", user(b"\x5f\xc0\x91\xe3"), None),
            ("locked slides", "/Current User", user(b"\xdf\xc4\xd1\xf3"), Some(Encrypted)),
            ("a chart", slides, compressed(&compound("/Workbook", WORKBOOK_START)), None),
            ("a program", slides, record(PLAIN_STORAGE, &program), Some(Executable)),
            ("a compressed program", slides, compressed(&program), Some(Executable)),
            ("a hidden one", slides, record(b"\0\0\0\0", &compressed(&program)), Some(Executable)),
            ("a VBA project", slides, compressed(&compound("/VBA", b"x")), Some(Macros)),
            ("similar numbers", slides, record(b"\0\0\0\0", &record(PLAIN_STORAGE, b"")), None),
            ("a damaged object", slides, record(COMPRESSED_STORAGE, b"nonsense"), Some(Unchecked)),
        ] {
            assert_eq!(worst(stream, &content), want, "{case}");
        }
    }

    #[test]
    fn mutated_streams_are_never_taken_for_programs() {
        let workbook = [WORKBOOK_START, b"\x85\0\x06\0\0\0\0\0\0\0\x0a\0\0\0"].concat();
        let slides = compressed(&compound("/Workbook", &workbook));
        for (stream, seed) in [("/Workbook", &workbook), ("/PowerPoint Document", &slides)] {
            for content in mutated(seed, 200) {
                assert!(worst(stream, &content) < Some(AttachmentKind::Executable), "{content:?}");
            }
        }
    }
}
