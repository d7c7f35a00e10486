//! Removes the internal header fields from messages that a user forwards as attachments.

use std::ops::Range;

use memchr::memmem;
use posthouse_filter::auth_results::{INTERNAL_PREFIX, strip_internal};
use posthouse_mime::{BodyPart, Header, MessageStructure};

/// Returns whether [`strip_attached`] may change the message. This is much cheaper than parsing.
pub(crate) fn may_have_attached_fields(message: &[u8]) -> bool {
    let body = memmem::find(message, b"\r\n\r\n").map(|start| &message[start..]);
    body.is_some_and(|body| memmem::find(body, INTERNAL_PREFIX.as_bytes()).is_some())
}

/// Returns the message without the internal fields of its attached messages, or `None` if it needs
/// no change. Content that a signature covers stays as it is. This function is CPU-intensive.
pub(crate) fn strip_attached(message: &[u8]) -> Option<Vec<u8>> {
    let mut headers = Vec::new();
    find_attached_headers(message, &MessageStructure::parse(message).root, &mut headers);
    let (mut stripped, mut copied) = (Vec::new(), 0);
    for header in headers {
        let Some(kept) = strip_internal(message.get(header.clone())?) else { continue };
        stripped.extend_from_slice(message.get(copied..header.start)?);
        stripped.extend(kept);
        copied = header.end;
    }
    (copied > 0).then(|| [&stripped, &message[copied..]].concat())
}

fn find_attached_headers(message: &[u8], part: &BodyPart, found: &mut Vec<Range<usize>>) {
    let header = Header::parse(message.get(header_of(part)).unwrap_or_default());
    let is_signed = header.all("DKIM-Signature").next().is_some()
        || (part.kind == "multipart" && part.subtype == "signed");
    if is_signed {
        return;
    }
    if let Some(attached) = &part.message {
        found.push(header_of(&attached.root));
        find_attached_headers(message, &attached.root, found);
    }
    for child in &part.children {
        find_attached_headers(message, child, found);
    }
}

fn header_of(part: &BodyPart) -> Range<usize> {
    part.header as usize..part.body as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATING: &str = "X-Posthouse-Rating: junk, 6.0\r\n";
    const DKIM: &str = "DKIM-Signature: v=1\r\n";

    fn attached(message: &str) -> String {
        format!("Content-Type: message/rfc822\r\n\r\n{message}")
    }

    fn multipart(subtype: &str, part: &str) -> String {
        format!(
            "Content-Type: multipart/{subtype}; boundary=b\r\n\r\n\
             --b\r\n{part}\r\n--b\r\n{part}\r\n--b--\r\n"
        )
    }

    #[test]
    fn attached_messages_lose_internal_fields_unless_a_signature_covers_them() {
        // `@` marks the fields that are removed.
        let offer = |field: &str| attached(&format!("{field}Subject: Offer\r\n\r\n{RATING}"));
        for template in [
            offer("@"),
            multipart("mixed", &offer("@")),
            attached(&format!("@{}", offer("@"))),
            attached(&format!("@{DKIM}{}", offer(RATING))),
            multipart("signed", &offer(RATING)),
            format!("{DKIM}{}", offer(RATING)),
            offer(""),
        ] {
            let message = template.replace('@', RATING);
            let expected = template.contains('@').then(|| template.replace('@', "").into_bytes());
            assert!(may_have_attached_fields(message.as_bytes()));
            assert_eq!(strip_attached(message.as_bytes()), expected, "{template}");
        }
        assert!(!may_have_attached_fields(format!("{RATING}\r\ntext").as_bytes()));
    }
}
