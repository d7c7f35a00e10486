//! Detects file types by their magic bytes.

use posthouse_mime::Header;

use super::{AttachmentKind, pdf};

/// A file format that contains other files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Container {
    Zip,
    Gzip,
    Tar,
    /// A compound file (MS-CFB): an Office file from before 2007, an Outlook message or an
    /// installer.
    Compound,
    /// `winmail.dat` (MS-OXTNEF).
    Tnef,
    /// A MIME message: an `.eml` file, or a message/rfc822 part with a transfer encoding.
    Message,
    /// An archive format that cannot be unpacked.
    Unsupported,
}

/// The magic bytes of executables, and of files that are mounted or launched like one.
const EXECUTABLE_SIGNATURES: &[&[u8]] = &[
    b"\x7fELF",
    b"\xfe\xed\xfa\xce",
    b"\xfe\xed\xfa\xcf",
    b"\xce\xfa\xed\xfe",
    b"\xcf\xfa\xed\xfe",
    b"\xca\xfe\xba\xbe",
    // A Windows shortcut (MS-SHLLINK §2.1).
    b"L\0\0\0\x01\x14\x02\0\0\0\0\0\xc0\0\0\0",
    // A OneNote file (MS-ONESTORE §2.3.1).
    b"\xe4\x52\x5c\x7b\x8c\xd8\xa7\x4d",
    b"conectix",
    b"vhdxfile",
    b"ITSF\x03\0\0\0",
];

pub(super) fn classify(bytes: &[u8]) -> AttachmentKind {
    let begins = |start: &&[u8]| bytes.starts_with(start);
    // This is the first volume descriptor of an ISO 9660 image (ECMA-119 §8).
    let is_disk = bytes.get(0x8001..0x8006) == Some(b"CD001");
    // Text may begin with the same two letters as a Windows executable, and AMR audio begins with
    // `#!AMR`, so these short signatures do not suffice.
    let is_windows_executable = bytes.starts_with(b"MZ") && !begins_with_text(bytes);
    let interpreter = bytes.strip_prefix(b"#!").map(<[u8]>::trim_ascii_start);
    let is_script = interpreter.is_some_and(|path| path.starts_with(b"/"));
    if EXECUTABLE_SIGNATURES.iter().any(begins) || is_disk || is_windows_executable || is_script {
        return AttachmentKind::Executable;
    }
    let text = bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes).trim_ascii_start();
    let start = text.get(..64).unwrap_or(text).to_ascii_lowercase();
    match &*start {
        start
            if [&b"<!doctype html"[..], b"<html", b"<script"]
                .iter()
                .any(|s| start.starts_with(s)) =>
        {
            AttachmentKind::Html
        }
        _ if pdf::needs_password(bytes) => AttachmentKind::Encrypted,
        _ => AttachmentKind::Other,
    }
}

/// Returns whether the first 64 bytes, the size of an MS-DOS header, have no control characters
/// other than whitespace.
fn begins_with_text(bytes: &[u8]) -> bool {
    bytes.iter().take(64).all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace())
}

/// Returns whether the extension is that of a document, image or archive and the content has that
/// format.
pub(super) fn matches_extension(bytes: &[u8], extension: &str) -> bool {
    let container = || detect_container(bytes);
    match extension {
        // macOS stores the metadata of a file in an AppleDouble file with the same extensions.
        _ if bytes.starts_with(b"\0\x05\x16\x07") => true,
        "pdf" => bytes.starts_with(b"%PDF-"),
        "rtf" => bytes.starts_with(b"{\\rtf"),
        "png" => bytes.starts_with(b"\x89PNG"),
        "jpg" | "jpeg" => bytes.starts_with(b"\xff\xd8\xff"),
        "gif" => bytes.starts_with(b"GIF8"),
        "webp" => bytes.starts_with(b"RIFF"),
        "docx" | "xlsx" | "pptx" | "odt" | "ods" | "odp" | "odg" | "epub" | "pages" | "zip" => {
            container() == Some(Container::Zip)
        }
        "doc" | "xls" | "ppt" | "msg" => container() == Some(Container::Compound),
        "txt" | "csv" | "log" | "md" | "json" | "ics" | "vcf" | "eml" | "svg" => {
            begins_with_text(bytes)
        }
        _ => false,
    }
}

/// Returns the media type of the documents and images that mail clients display.
pub(super) fn media_type(bytes: &[u8]) -> Option<&'static str> {
    Some(match bytes {
        [b'%', b'P', b'D', b'F', b'-', ..] => "application/pdf",
        [0xff, 0xd8, 0xff, ..] => "image/jpeg",
        [0x89, b'P', b'N', b'G', ..] => "image/png",
        [b'G', b'I', b'F', b'8', ..] => "image/gif",
        _ => return None,
    })
}

pub(super) fn detect_container(bytes: &[u8]) -> Option<Container> {
    Some(match bytes {
        [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] => Container::Zip,
        [0x1f, 0x8b, ..] => Container::Gzip,
        [0xd0, 0xcf, 0x11, 0xe0, 0xa1, 0xb1, 0x1a, 0xe1, ..] => Container::Compound,
        [0x78, 0x9f, 0x3e, 0x22, ..] => Container::Tnef,
        [b'R', b'a', b'r', b'!', 0x1a, ..]
        | [b'7', b'z', 0xbc, 0xaf, 0x27, 0x1c, ..]
        | [b'M', b'S', b'C', b'F', 0, ..]
        | [0xfd, b'7', b'z', b'X', b'Z', ..]
        | [b'B', b'Z', b'h', b'1'..=b'9', ..]
        | [0x28, 0xb5, 0x2f, 0xfd, ..] => Container::Unsupported,
        _ if bytes.get(257..262) == Some(b"ustar") => Container::Tar,
        _ if is_mime_message(bytes) => Container::Message,
        _ => return None,
    })
}

fn is_mime_message(bytes: &[u8]) -> bool {
    let mut fields = Header::parse(bytes).fields();
    fields.any(|field| field.is("Content-Type") || field.is("Content-Disposition"))
}
