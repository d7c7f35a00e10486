//! Detects file types by their magic bytes.

use posthouse_mime::Header;

use super::AttachmentKind;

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
    b"MZ",
    b"\x7fELF",
    b"#!",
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
    if EXECUTABLE_SIGNATURES.iter().any(begins) || is_disk {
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
        _ if is_encrypted_pdf(bytes) => AttachmentKind::Encrypted,
        _ => AttachmentKind::Other,
    }
}

/// Returns whether the file is a PDF with a password or usage restrictions. Such a file has an
/// `/Encrypt` entry in its last trailer.
fn is_encrypted_pdf(bytes: &[u8]) -> bool {
    let end = bytes.get(bytes.len().saturating_sub(2_048)..).unwrap_or(bytes);
    bytes.starts_with(b"%PDF-") && end.windows(8).any(|at| at == b"/Encrypt")
}

pub(super) fn detect_container(bytes: &[u8]) -> Option<Container> {
    Some(match bytes {
        [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] => Container::Zip,
        [0x1f, 0x8b, ..] => Container::Gzip,
        [0xd0, 0xcf, 0x11, 0xe0, 0xa1, 0xb1, 0x1a, 0xe1, ..] => Container::Compound,
        [0x78, 0x9f, 0x3e, 0x22, ..] => Container::Tnef,
        [b'R', b'a', b'r', b'!', 0x1a, ..]
        | [b'7', b'z', 0xbc, 0xaf, 0x27, 0x1c, ..]
        | [b'M', b'S', b'C', b'F', ..]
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
