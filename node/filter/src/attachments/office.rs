//! Macros and passwords in Office files: by where they are kept, not by words.

use std::{
    io::{Cursor, Read},
    path::Path,
};

use super::{Kind, Look, MAX_FILES, within};

/// Most entries of a file that are looked at.
const MAX_ENTRIES: usize = 10_000;
/// The streams of an Outlook message that hold an attachment's content and its long file name
/// (MS-OXMSG §2.2.2: PidTagAttachDataBinary and PidTagAttachLongFilename).
const ATTACHMENT_DATA: &str = "__substg1.0_37010102";
const ATTACHMENT_NAME: &str = "__substg1.0_3707001F";
const ATTACHMENT_NAME_8BIT: &str = "__substg1.0_3707001E";

/// Whether a document since 2007 has such a part. Anybody can put one into another archive, so the rest is looked at like any file.
pub(super) fn is_part(name: &str) -> bool {
    const FOLDERS: &[&str] =
        &["_rels/", "customxml/", "docprops/", "ppt/", "visio/", "word/", "xl/"];
    let name = name.to_ascii_lowercase();
    name == "[content_types].xml" || FOLDERS.iter().any(|folder| name.starts_with(folder))
}

/// What a part of a file since 2007 says (ECMA-376 part 2).
pub(super) fn part(name: &str) -> Kind {
    let last = name.rsplit('/').next().unwrap_or(name).to_ascii_lowercase();
    match last.as_str() {
        "vbaproject.bin" | "vbadata.xml" => Kind::Macros,
        _ if name.to_ascii_lowercase().contains("/macrosheets/") => Kind::Macros,
        _ => Kind::Other,
    }
}

/// A compound file (MS-CFB): Office before 2007, or a newer one with a password (MS-OFFCRYPTO §2.3.4).
/// The attachments of an Outlook message are checked like any other file.
pub(super) fn compound(look: &mut Look, name: &str, bytes: &[u8], depth: usize) -> Kind {
    let Ok(mut file) = cfb::CompoundFile::open(Cursor::new(bytes)) else { return Kind::Unchecked };
    let mut worst = Kind::Other;
    let mut attachments = Vec::new();
    for (index, entry) in file.walk().enumerate() {
        if index >= MAX_ENTRIES || attachments.len() > MAX_FILES {
            worst = worst.max(Kind::Unchecked);
            break;
        }
        if entry.name().eq_ignore_ascii_case(ATTACHMENT_DATA) {
            attachments.push(entry.path().to_owned());
        }
        worst = worst.max(match entry.name() {
            "EncryptedPackage" | "EncryptionInfo" => Kind::Encrypted,
            // MS-OVBA §2.2.1: the storage of a project
            "VBA" | "_VBA_PROJECT_CUR" | "_VBA_PROJECT"
                if entry.path().components().count() > 1 =>
            {
                Kind::Macros
            }
            _ => Kind::Other,
        });
    }
    for path in attachments {
        let mut read = |path: &Path| {
            let mut content = Vec::new();
            let limit = look.bytes.min(bytes.len() as u64) + 1;
            file.open_stream(path).ok()?.take(limit).read_to_end(&mut content).ok()?;
            look.afford(content.len()).map(|()| content)
        };
        let wide = read(&path.with_file_name(ATTACHMENT_NAME)).map(|name| {
            let units = name.as_chunks::<2>().0.iter().map(|unit| u16::from_le_bytes(*unit));
            String::from_utf16_lossy(&units.collect::<Vec<_>>())
        });
        let inner = wide.or_else(|| {
            let name = read(&path.with_file_name(ATTACHMENT_NAME_8BIT))?;
            Some(String::from_utf8_lossy(&name).into_owned())
        });
        let Some(content) = read(&path) else { return worst.max(Kind::Unchecked) };
        look.file(&within(name, &inner.unwrap_or_default()), &content, Kind::Other, depth + 1);
    }
    worst
}
