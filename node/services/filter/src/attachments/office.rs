//! Detects macros and encryption in Office files from their structure, not by searching their
//! content.

mod legacy;

use std::{
    io::{Cursor, Read},
    path::Path,
};

use super::{AttachmentKind, Inspector, MAX_FILES, nested_name};

/// Maximum number of entries that are inspected in one compound file.
const MAX_ENTRIES: usize = 10_000;
/// The streams of an Outlook message that hold an attachment's content and its long file name
/// (MS-OXMSG §2.2.2: PidTagAttachDataBinary and PidTagAttachLongFilename).
const ATTACHMENT_DATA: &str = "__substg1.0_37010102";
const ATTACHMENT_NAME: &str = "__substg1.0_3707001F";
const ATTACHMENT_NAME_8BIT: &str = "__substg1.0_3707001E";
/// The stream that holds the data of an embedded OLE 1.0 object (MS-OLEDS §2.3.6), such as a file that was dragged into a document.
const OLE_NATIVE: &str = "\u{1}Ole10Native";
/// The stream that holds an embedded document in the format of Office 2007.
const OLE_PACKAGE: &str = "Package";

/// Returns whether the name is that of a standard part of an Office Open XML document. Any archive
/// can contain such parts, so all other entries, and embedded objects, are inspected like ordinary
/// files.
pub(super) fn is_ooxml_part(name: &str) -> bool {
    const FOLDERS: &[&str] =
        &["_rels/", "customxml/", "docprops/", "ppt/", "visio/", "word/", "xl/"];
    let name = name.to_ascii_lowercase();
    let is_in_folder = FOLDERS.iter().any(|folder| name.starts_with(folder));
    name == "[content_types].xml" || (is_in_folder && !name.contains("/embeddings/"))
}

/// Returns the name under which a part of a document is inspected. Charts may keep their data in an
/// .xlsb workbook, whose extension alone would count as macros.
pub(super) fn object_name(part: &str) -> &str {
    part.strip_suffix(".xlsb").filter(|_| part.contains("/embeddings/")).unwrap_or(part)
}

/// Returns whether the name is that of an OpenDocument file, or of an EPUB file, which uses the same
/// packaging.
pub(super) fn has_open_document_extension(name: &str) -> bool {
    const EXTENSIONS: &[&str] = &["epub", "odg", "odp", "ods", "odt", "otg", "otp", "ots", "ott"];
    name.rsplit_once('.').is_some_and(|(_, last)| EXTENSIONS.contains(&&*last.to_ascii_lowercase()))
}

/// Classifies a part of an Office Open XML document by its name (ECMA-376 part 2).
pub(super) fn classify_part(name: &str) -> AttachmentKind {
    let last = name.rsplit('/').next().unwrap_or(name).to_ascii_lowercase();
    match last.as_str() {
        "vbaproject.bin" | "vbadata.xml" => AttachmentKind::Macros,
        _ if name.to_ascii_lowercase().contains("/macrosheets/") => AttachmentKind::Macros,
        _ => AttachmentKind::Other,
    }
}

/// Inspects a compound file (MS-CFB): an Office file from before 2007, or a newer one with a
/// password (MS-OFFCRYPTO §2.3.4). Embedded objects and the attachments of an Outlook message are
/// checked like any other file.
pub(super) fn inspect_compound(
    inspector: &mut Inspector,
    name: &str,
    bytes: &[u8],
    depth: usize,
) -> AttachmentKind {
    let Ok(mut file) = cfb::CompoundFile::open(Cursor::new(bytes)) else {
        return AttachmentKind::Unchecked;
    };
    let mut worst = AttachmentKind::Other;
    let (mut attachments, mut documents) = (Vec::new(), Vec::new());
    for (index, entry) in file.walk().enumerate() {
        if index >= MAX_ENTRIES || attachments.len() > MAX_FILES {
            worst = worst.max(AttachmentKind::Unchecked);
            break;
        }
        let streams = [ATTACHMENT_DATA, OLE_NATIVE, OLE_PACKAGE];
        if entry.is_stream() && streams.iter().any(|name| entry.name().eq_ignore_ascii_case(name)) {
            attachments.push(entry.path().to_owned());
        }
        let document = legacy::Stream::from_name(entry.name()).filter(|_| entry.is_stream());
        documents.extend(document.map(|stream| (stream, entry.path().to_owned())));
        worst = worst.max(match entry.name() {
            "EncryptedPackage" | "EncryptionInfo" => AttachmentKind::Encrypted,
            // This is the storage of a VBA project (MS-OVBA §2.2.1).
            "VBA" | "_VBA_PROJECT_CUR" | "_VBA_PROJECT"
                if entry.path().components().count() > 1 =>
            {
                AttachmentKind::Macros
            }
            _ => AttachmentKind::Other,
        });
    }
    let mut read_stream = |inspector: &mut Inspector, path: &Path| {
        let mut content = Vec::new();
        let limit = inspector.bytes_left.min(bytes.len() as u64) + 1;
        file.open_stream(path).ok()?.take(limit).read_to_end(&mut content).ok()?;
        inspector.charge(content.len()).map(|()| content)
    };
    for (stream, path) in documents {
        worst = worst.max(match read_stream(inspector, &path) {
            Some(content) => stream.inspect(inspector, name, &content, depth),
            None => AttachmentKind::Unchecked,
        });
    }
    for path in attachments {
        let mut read = |path: &Path| read_stream(inspector, path);
        let wide = read(&path.with_file_name(ATTACHMENT_NAME)).map(|name| {
            let units = name.as_chunks::<2>().0.iter().map(|unit| u16::from_le_bytes(*unit));
            String::from_utf16_lossy(&units.collect::<Vec<_>>())
        });
        let inner = wide.or_else(|| {
            let name = read(&path.with_file_name(ATTACHMENT_NAME_8BIT))?;
            Some(String::from_utf8_lossy(&name).into_owned())
        });
        let Some(content) = read(&path) else { return worst.max(AttachmentKind::Unchecked) };
        let is_native = path.file_name().is_some_and(|last| last.eq_ignore_ascii_case(OLE_NATIVE));
        let packaged = is_native.then(|| packaged_file(&content)).flatten();
        let (inner, content) = packaged.unwrap_or((inner.unwrap_or_default(), &content));
        inspector.inspect_file(
            &nested_name(name, &inner),
            content,
            AttachmentKind::Other,
            depth + 1,
        );
    }
    worst
}

/// The name and content of a file in an object of the Windows Packager. Other OLE 1.0 objects, such as bitmaps, yield `None`.
fn packaged_file(stream: &[u8]) -> Option<(String, &[u8])> {
    fn string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
        let end = bytes.iter().position(|byte| *byte == 0)?;
        Some((&bytes[..end], &bytes[end + 1..]))
    }
    // The stream begins with its size and the number 2.
    let (_label, rest) = string(stream.get(4..)?.strip_prefix(&[2, 0])?)?;
    let (_source_path, rest) = string(rest)?;
    // Windows extracts the file under the name in this path. The 8 skipped bytes hold the object
    // type and the length of the path.
    let (path, rest) = string(rest.get(8..)?)?;
    let (size, rest) = rest.split_first_chunk()?;
    let content = rest.get(..u32::from_le_bytes(*size) as usize).unwrap_or(rest);
    let name = path.rsplit(|byte| *byte == b'\\').next()?;
    Some((String::from_utf8_lossy(name).into_owned(), content))
}
