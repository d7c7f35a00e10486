//! Extracts the iCalendar text of a message.

use posthouse_mime::{BodyPart, MessageStructure};

use crate::content_line::join_split_characters;

/// Returns the text of the first calendar part of a message.
///
/// Lines must be unfolded before they are decoded (RFC 5545 §3.1), so a part that cannot be decoded
/// as it is gets decoded again from its bytes.
pub fn calendar_text(message: &[u8]) -> Option<String> {
    let text = posthouse_mime::calendar_part(message)?;
    if !text.contains(char::REPLACEMENT_CHARACTER) {
        return Some(text);
    }
    let root = MessageStructure::parse(message).root;
    let part = find(&root, ("text", "calendar")).or_else(|| find(&root, ("application", "ics")));
    let bytes = part.map(|part| part.content(message));
    // Two MIME parsers are involved, and they must agree on the part.
    let bytes = bytes.filter(|bytes| String::from_utf8_lossy(bytes).trim() == text.trim());
    let Some(bytes) = bytes else { return Some(text) };
    Some(String::from_utf8_lossy(&join_split_characters(&bytes)).into_owned())
}

fn find<'p>(part: &'p BodyPart, media_type: (&str, &str)) -> Option<&'p BodyPart> {
    if (part.kind.as_str(), part.subtype.as_str()) == media_type {
        return Some(part);
    }
    part.children.iter().find_map(|child| find(child, media_type))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn character_that_is_split_by_a_fold_is_joined_in_every_transfer_encoding() {
        for (encoding, body) in [
            ("8bit", &b"SUMMARY:K\xc3\r\n \xb6ln\r\n"[..]),
            ("quoted-printable", b"SUMMARY:K=C3\r\n =B6ln\r\n"),
            ("base64", b"U1VNTUFSWTpLww0KILZsbg0K\r\n"),
        ] {
            for kind in ["text/calendar; charset=utf-8", "text/calendar", "application/ics"] {
                let head = format!(
                    "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\ncome\r\n--b\r\n\
                     Content-Type: {kind}\r\nContent-Transfer-Encoding: {encoding}\r\n\r\n"
                );
                let message = [head.as_bytes(), body, b"\r\n--b--\r\n"].concat();
                assert_eq!(calendar_text(&message).unwrap().trim(), "SUMMARY:Köln", "{head}");
            }
        }
    }
}
