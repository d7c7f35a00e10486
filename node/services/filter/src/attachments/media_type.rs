//! Determines the media type of a file that is unpacked from `winmail.dat` or from uuencoded text.

use posthouse_mime::tnef::TnefAttachment;

use super::{file_names, magic};

pub(super) const UNKNOWN: &str = "application/octet-stream";

/// Returns the declared type of a file. Outlook rarely declares one, so the name and then the
/// content decide otherwise.
pub(super) fn of<'f>(file: &'f TnefAttachment<'_>) -> Option<&'f str> {
    let content = file.content.unwrap_or_default();
    let declared = file.media_type.as_deref().filter(|kind| is_specific(kind));
    // A guess must not put the file into a class that the attachment policy has not seen.
    let is_harmless = |guess: &&str| {
        let (kind, subtype) = guess.split_once('/').unwrap_or_default();
        file_names::classify_media_type(kind, subtype)
            <= file_names::classify_with_content(&file.name, content)
    };
    let by_name = || mime_guess::from_path(&file.name).first_raw().filter(|kind| is_specific(kind));
    declared.or_else(|| by_name().filter(is_harmless)).or_else(|| magic::media_type(content))
}

/// Composite types are excluded, because they cannot be encoded in base64 (RFC 2045 §6.4).
fn is_specific(kind: &str) -> bool {
    kind != UNKNOWN && !kind.starts_with("multipart/") && !kind.starts_with("message/")
}
