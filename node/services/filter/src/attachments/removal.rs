//! Replaces MIME parts with a notice. All other bytes of the message stay as they are.

use std::ops::Range;

use posthouse_mime::{
    Header,
    compose::{MimeWriter, TransferEncoding},
};

const NOTICE_FILE_NAME: &str = "attachment-removed.txt";

/// A MIME part that is to be removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removal {
    /// The offsets of the part, including its header.
    pub part: Range<usize>,
    /// The sentence that tells the recipient what was removed and why.
    pub notice: String,
}

/// Returns the message with each of the parts replaced by its notice.
pub fn remove(message: &[u8], removals: &[Removal]) -> Vec<u8> {
    let mut removals: Vec<&Removal> = removals.iter().collect();
    removals.sort_by_key(|removal| removal.part.start);
    let (mut result, mut copied) = (Vec::new(), 0);
    for Removal { part, notice } in removals {
        // A part inside one that has been removed already is skipped.
        let Some(before) = message.get(copied..part.start) else { continue };
        result.extend_from_slice(before);
        result.extend(notice_part(message.get(part.clone()).unwrap_or_default(), notice));
        copied = part.end;
    }
    result.extend_from_slice(message.get(copied..).unwrap_or_default());
    result
}

/// Builds the replacement of a part. The fields that do not describe its content are kept, because
/// the part may be a whole message.
fn notice_part(part: &[u8], notice: &str) -> Vec<u8> {
    let mut result = Vec::new();
    for field in Header::parse(part).fields() {
        if !field.name.to_ascii_lowercase().starts_with("content-") {
            result.extend_from_slice(field.raw);
            result.extend_from_slice(if field.raw.ends_with(b"\n") { b"" } else { b"\r\n" });
        }
    }
    // The notice quotes a file name that the sender chose. In base64, no line of it can be mistaken
    // for a boundary.
    let text = format!("{notice}\r\nIf you need the file, contact your administrator.\r\n");
    result.extend(
        MimeWriter::new()
            .parameter_field("Content-Type", "text/plain", &[("charset", "utf-8")])
            .parameter_field("Content-Disposition", "inline", &[("filename", NOTICE_FILE_NAME)])
            .body(TransferEncoding::Base64, text.as_bytes()),
    );
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::attachments::inspect_all;

    /// Removes the parts that contain a file with one of these names.
    fn without(message: &str, names: &[&str]) -> String {
        let mut files = inspect_all(message.as_bytes());
        files.retain(|file| names.contains(&file.name.as_str()));
        assert_eq!(files.len(), names.len());
        let removal = |part| Removal { part, notice: "Removed.".into() };
        let removals: Vec<_> = files.into_iter().map(|file| removal(file.part.unwrap())).collect();
        String::from_utf8(remove(message.as_bytes(), &removals)).unwrap()
    }

    fn notice() -> String {
        String::from_utf8(notice_part(b"", "Removed.")).unwrap()
    }

    #[test]
    fn all_other_parts_stay_byte_identical() {
        let file = "Content-Type: a/b; name=a.exe\r\nContent-ID: <1>\r\n\r\nMZ";
        let attached = format!("Content-Type: message/rfc822; name=m.eml\r\n\r\nTo: c\r\n{file}");
        let message = |first: &str, second: &str| {
            format!(
                "Content-Type: multipart/mixed; boundary=b\r\n\r\npreamble\r\n--b\r\n\r\ntext  \r\n\
                 --b\r\n{first}\r\n--b \r\nContent-Type: a/b; name=kept\r\n\r\nx\r\n\
                 --b\r\n{second}\r\n--b--\r\nepilogue"
            )
        };
        let original = message(&file.replace("a.exe", "b.exe"), &attached);
        assert_eq!(without(&original, &["b.exe"]), message(&notice(), &attached));
        assert_eq!(without(&original, &["a.exe", "b.exe", "m.eml"]), message(&notice(), &notice()));
    }

    #[test]
    fn message_that_is_a_single_file_keeps_its_other_fields() {
        let message = "From: a@x.test\r\nContent-Type: a/b; name=a.exe\r\nSubject: s\r\n\r\nMZ\r\n";
        let expected = format!("From: a@x.test\r\nSubject: s\r\n{}", notice());
        assert_eq!(without(message, &["a.exe"]), expected);
    }
}
