//! Removes the internal header fields and Bcc from messages that a user forwards as attachments.

use std::ops::Range;

use memchr::memmem;
use posthouse_filter::auth_results::{INTERNAL_PREFIX, strip_fields, strip_internal};
use posthouse_mime::{
    BodyPart, Header, MessageStructure, base64,
    compose::{MimeWriter, TransferEncoding},
    decode_quoted_printable,
};

/// How many encoded messages within each other are decoded. Each level is held in memory.
const MAX_ENCODED_DEPTH: usize = 5;

/// Bytes that replace a range of the message.
type Replacement = (Range<usize>, Vec<u8>);
/// Returns a message or its header without certain fields, or `None` if it has none of them.
type Strip = fn(&[u8]) -> Option<Vec<u8>>;

/// Returns whether [`strip_attached_bcc`] may change the message. This is much cheaper than parsing.
pub(crate) fn may_have_attached_message(message: &[u8]) -> bool {
    let has_word = |at: usize, word: &[u8]| {
        message.get(at..at + word.len()).is_some_and(|text| text.eq_ignore_ascii_case(word))
    };
    // Base64 has neither of these characters, so the search passes over attachments quickly.
    memchr::memchr2_iter(b':', b'.', message).any(|at| {
        let blanks = message[at + 1..].iter().take_while(|byte| byte.is_ascii_whitespace()).count();
        has_word(at, b".eml") || has_word(at + 1 + blanks, b"message/")
    })
}

/// Like [`strip_attached`], for the fields that name blind copy recipients. A sent message has them.
pub(crate) fn strip_attached_bcc(message: &[u8]) -> Option<Vec<u8>> {
    strip_at_depth(
        message,
        (|text| strip_fields(text, |one| one.is("Bcc") || one.is("Resent-Bcc")), 0),
    )
}

/// Returns whether [`strip_attached`] may change the message. This is much cheaper than parsing.
pub(crate) fn may_have_attached_fields(message: &[u8]) -> bool {
    let body = memmem::find(message, b"\r\n\r\n").map(|start| &message[start..]);
    let has_prefix = |body| memmem::find(body, INTERNAL_PREFIX.as_bytes()).is_some();
    // The case of a letter in the name of the encoding is arbitrary.
    let is_base64 = |at: usize| {
        let name = at.checked_sub(4).and_then(|start| message.get(start..at));
        name.is_some_and(|name| name.eq_ignore_ascii_case(b"base"))
    };
    body.is_some_and(has_prefix) || memmem::find_iter(message, b"64").any(is_base64)
}

/// Returns the message without the internal fields of its attached messages, or `None` if it needs
/// no change. Content that a signature covers stays as it is. This function is CPU-intensive.
pub(crate) fn strip_attached(message: &[u8]) -> Option<Vec<u8>> {
    strip_at_depth(message, (strip_internal, 0))
}

fn strip_at_depth(message: &[u8], task: (Strip, usize)) -> Option<Vec<u8>> {
    let mut replacements = Vec::new();
    find_replacements(message, &MessageStructure::parse(message).root, task, &mut replacements);
    if replacements.is_empty() {
        return None;
    }
    let (mut stripped, mut copied) = (Vec::new(), 0);
    for (range, bytes) in replacements {
        stripped.extend_from_slice(message.get(copied..range.start)?);
        stripped.extend(bytes);
        copied = range.end;
    }
    Some([&stripped, message.get(copied..)?].concat())
}

fn find_replacements(
    message: &[u8],
    part: &BodyPart,
    task: (Strip, usize),
    found: &mut Vec<Replacement>,
) {
    let (strip, depth) = task;
    let header = Header::parse(message.get(header_of(part)).unwrap_or_default());
    let is_signed = header.all("DKIM-Signature").next().is_some()
        || (part.kind == "multipart" && part.subtype == "signed");
    if is_signed {
        return;
    }
    if let Some(attached) = &part.message {
        let header = header_of(&attached.root);
        let kept = message.get(header.clone()).and_then(strip);
        found.extend(kept.map(|kept| (header, kept)));
        find_replacements(message, &attached.root, task, found);
    } else if part.children.is_empty()
        && depth < MAX_ENCODED_DEPTH
        && is_message_file(part, &header)
    {
        let body = part.body as usize..part.end as usize;
        let kept = message.get(body.clone()).and_then(|raw| strip_file(raw, &part.encoding, task));
        found.extend(kept.map(|kept| (body, kept)));
    }
    for child in &part.children {
        find_replacements(message, child, task, found);
    }
}

/// Clients attach a saved message like any other file: encoded, and often without its media type.
fn is_message_file(part: &BodyPart, header: &Header<'_>) -> bool {
    // The structure reports an encoded message as opaque data, so only the header has its type.
    let is_message_type = |text: String| {
        let text = text.trim_start().to_ascii_lowercase();
        text.starts_with("message/rfc822") || text.starts_with("message/global")
    };
    header.all("Content-Type").any(|field| is_message_type(header.text(&field)))
        || part.file_name().is_some_and(|name| name.to_ascii_lowercase().ends_with(".eml"))
}

/// Returns the body of a part that holds a message, stripped and in the same transfer encoding.
fn strip_file(raw: &[u8], encoding: &str, (strip, depth): (Strip, usize)) -> Option<Vec<u8>> {
    let (decoded, encoding) = match encoding {
        "base64" => (base64(raw), TransferEncoding::Base64),
        "quoted-printable" => (decode_quoted_printable(raw), TransferEncoding::QuotedPrintable),
        _ => (raw.to_vec(), TransferEncoding::EightBit),
    };
    let own = strip(&decoded);
    let stripped =
        strip_at_depth(own.as_deref().unwrap_or(&decoded), (strip, depth + 1)).or(own)?;
    let part = MimeWriter::new().body(encoding, &stripped);
    let (_, body) = part.split_at_checked(memmem::find(&part, b"\r\n\r\n")? + 4)?;
    Some(body.to_vec())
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

    #[test]
    fn attached_messages_and_message_files_lose_bcc() {
        let sent = |bcc: &str| format!("{RATING}{bcc}Subject: Offer\r\n\r\nBcc: quoted\r\n");
        for (media_type, encoding) in [
            ("Message/RFC822", TransferEncoding::EightBit),
            ("message/global", TransferEncoding::Base64),
            ("application/octet-stream; name=Offer.EML", TransferEncoding::Base64),
        ] {
            let build = |bcc: &str| {
                let part = MimeWriter::new().field("Content-Type", media_type);
                let part = part.body(encoding, sent(bcc).as_bytes());
                multipart("mixed", str::from_utf8(&part).unwrap()).into_bytes()
            };
            let message = build("BCC: a@x.test,\r\n b@x.test\r\nResent-Bcc: c@x.test\r\n");
            assert!(may_have_attached_message(&message), "{media_type}");
            assert_eq!(strip_attached_bcc(&message), Some(build("")), "{media_type}");
        }
        assert!(!may_have_attached_message(sent("").as_bytes()));
    }

    #[test]
    fn encoded_message_files_lose_internal_fields_too() {
        const FILE: &str = "application/octet-stream; name=\"Offer.EML\"";
        let encode = |media_type: &str, encoding, content: &str| {
            let part = MimeWriter::new().field("Content-Type", media_type);
            String::from_utf8(part.body(encoding, content.as_bytes())).unwrap()
        };
        for encoding in [
            TransferEncoding::Base64,
            TransferEncoding::QuotedPrintable,
            TransferEncoding::EightBit,
        ] {
            for (media_type, is_message) in
                [("message/rfc822", true), (FILE, true), ("text/plain; name=header.txt", false)]
            {
                let build = |field: &str| {
                    let offer = format!("{field}Subject: Offer\r\n\r\nPrices\r\n");
                    let forward = format!("{field}{}", encode(FILE, encoding, &offer));
                    multipart("mixed", &encode(media_type, encoding, &forward))
                };
                let message = build(RATING);
                assert!(may_have_attached_fields(message.as_bytes()));
                let expected = is_message.then(|| build("").into_bytes());
                assert_eq!(strip_attached(message.as_bytes()), expected, "{message}");
            }
        }
    }
}
