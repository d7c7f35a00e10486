//! Inspects the files inside ZIP, gzip and tar archives.

use std::io::{Cursor, Read};

use ::zip::ZipArchive;

use super::{Attachment, AttachmentKind, Inspector, file_names, nested_name, office};

/// Maximum size of an unpacked file, and maximum compression ratio.
const MAX_FILE_SIZE: u64 = 64 << 20;
const MAX_RATIO: u64 = 200;

/// Inspects every file in a ZIP archive. Returns the class of the archive itself.
pub(super) fn inspect_zip(
    inspector: &mut Inspector,
    name: &str,
    bytes: &[u8],
    depth: usize,
) -> AttachmentKind {
    let Ok(mut archive) = ZipArchive::new(Cursor::new(bytes)) else {
        return AttachmentKind::Unchecked;
    };
    let mut worst = AttachmentKind::Other;
    let is_office = archive.file_names_raw().any(|name| name == b"[Content_Types].xml");
    let is_document = office::has_open_document_extension(name)
        && archive.file_names_raw().any(|name| name == b"mimetype");
    for index in 0..archive.len() {
        if std::time::Instant::now() > inspector.deadline || index > super::MAX_FILES {
            return worst.max(AttachmentKind::Unchecked);
        }
        let Ok(mut file) = archive.by_index_raw(index) else {
            worst = worst.max(AttachmentKind::Unchecked);
            continue;
        };
        let inner = String::from_utf8_lossy(file.name_raw()).into_owned();
        if is_office
            && office::is_ooxml_part(&inner)
            && file_names::classify(&inner) != AttachmentKind::Executable
        {
            worst = worst.max(office::classify_part(&inner));
            continue;
        }
        if inner.ends_with('/') {
            continue;
        }
        if file.encrypted() {
            // File names are readable even if the content is encrypted.
            inspector.record(&nested_name(name, &inner), file_names::classify(&inner));
            worst = worst.max(AttachmentKind::Encrypted);
            continue;
        }
        let _ = file.read(&mut []);
        drop(file);
        let unpacked = archive.by_index(index).ok().and_then(|file| {
            let limit = unpacked_limit(file.compressed_size());
            read_limited(file, limit)
        });
        let recorded = inspector.files.len();
        let own_name = if is_office { office::object_name(&inner) } else { inner.as_str() };
        match unpacked.filter(|bytes| inspector.charge(bytes.len()).is_some()) {
            Some(bytes) => inspector.inspect_file(
                &nested_name(name, own_name),
                &bytes,
                AttachmentKind::Other,
                depth + 1,
            ),
            None => worst = worst.max(AttachmentKind::Unchecked).max(file_names::classify(&inner)),
        }
        if is_document {
            // No browser opens the pictures and chapters of a document.
            let is_html = |file: &mut Attachment| file.kind == AttachmentKind::Html;
            inspector.files.extract_if(recorded.., is_html).for_each(drop);
        }
    }
    worst
}

/// Inspects the single file in a gzip stream. Its name is that of the stream without the extension.
pub(super) fn inspect_gzip(
    inspector: &mut Inspector,
    name: &str,
    bytes: &[u8],
    depth: usize,
) -> AttachmentKind {
    let limit = unpacked_limit(bytes.len() as u64);
    let unpacked = read_limited(flate2::read::MultiGzDecoder::new(bytes), limit);
    let Some(unpacked) = unpacked.filter(|bytes| inspector.charge(bytes.len()).is_some()) else {
        return AttachmentKind::Unchecked;
    };
    let inner = name.strip_suffix(".gz").or_else(|| name.strip_suffix(".tgz")).unwrap_or(name);
    inspector.inspect_file(inner, &unpacked, AttachmentKind::Other, depth + 1);
    AttachmentKind::Other
}

/// Inspects every file in a tar archive (POSIX.1-2017, pax, *ustar Interchange Format*).
pub(super) fn inspect_tar(
    inspector: &mut Inspector,
    name: &str,
    bytes: &[u8],
    depth: usize,
) -> AttachmentKind {
    const BLOCK: usize = 512;
    let (mut at, mut long_name) = (0, None);
    while let Some(header) =
        bytes.get(at..at + BLOCK).filter(|header| header.iter().any(|b| *b != 0))
    {
        let text = |range: std::ops::Range<usize>| {
            let field = header.get(range).unwrap_or_default();
            let end = field.iter().position(|byte| *byte == 0).unwrap_or(field.len());
            String::from_utf8_lossy(field.get(..end).unwrap_or_default()).trim().to_owned()
        };
        let Ok(size) = usize::from_str_radix(&text(124..136), 8) else {
            return AttachmentKind::Unchecked;
        };
        let start = at + BLOCK;
        let Some(file) = start.checked_add(size).and_then(|end| bytes.get(start..end)) else {
            return AttachmentKind::Unchecked;
        };
        match header.get(156) {
            // GNU tar and pax store a long name in an entry before the file.
            Some(b'L') => long_name = Some(String::from_utf8_lossy(file).into_owned()),
            Some(b'x') => {
                let records = String::from_utf8_lossy(file);
                let path = records.lines().find_map(|record| record.split_once(" path="));
                long_name = path.map(|(_, path)| path.to_owned());
            }
            // Links, devices, directories and global headers have no content.
            Some(b'1'..=b'6' | b'g' | b'K') => long_name = None,
            _ => {
                let inner = long_name.take().unwrap_or_else(|| text(0..100));
                inspector.inspect_file(
                    &nested_name(name, &inner),
                    file,
                    AttachmentKind::Other,
                    depth + 1,
                );
            }
        }
        at = start + size.next_multiple_of(BLOCK);
    }
    AttachmentKind::Other
}

/// Returns the largest size to which data of this compressed size is unpacked.
pub(super) fn unpacked_limit(compressed: u64) -> u64 {
    MAX_FILE_SIZE.min(compressed.saturating_mul(MAX_RATIO).max(1 << 20))
}

/// Reads the whole file. Returns `None` if it is unreadable or longer than `limit` bytes.
fn read_limited(file: impl Read, limit: u64) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(limit + 1).read_to_end(&mut bytes).ok()?;
    (bytes.len() as u64 <= limit).then_some(bytes)
}
