//! Recognises private messages, which are hidden from other users of their mailbox.

use crate::{BodyPart, Header, MessageStructure, tnef::Tnef};

/// The field that marks a scheduling message as private, if only the recipient's calendar says that
/// its event is private.
pub const PRIVATE_EVENT_FIELD: &str = "X-Posthouse-Private";
/// The maximum number of events for which a message is a scheduling message.
const MAX_EVENTS: usize = 8;
/// The beginnings of common media types whose content cannot make a message private.
const ORDINARY_TYPES: [&str; 8] = [
    "text/plain",
    "text/html",
    "image/png",
    "image/jpeg",
    "image/gif",
    "application/pdf",
    "application/zip",
    "application/vnd.openxmlformats",
];
/// The common multiparts. A part of these that has no Content-Type field is text.
const ORDINARY_MULTIPARTS: [&str; 3] =
    ["multipart/alternative", "multipart/mixed", "multipart/related"];

/// Returns whether the header marks a message as private. As in Exchange, the sensitivities
/// `Personal` and `Company-Confidential` (RFC 2156 §5.3.4) do not.
pub fn has_private_header(message: &[u8]) -> bool {
    let header = Header::parse(message);
    let mut values = header.all("Sensitivity").map(|field| header.text(&field));
    values.any(|value| value.to_ascii_lowercase().contains("private"))
        || header.all(PRIVATE_EVENT_FIELD).next().is_some()
}

/// Returns whether [`is_private`] depends on more than the header of a message with this root part.
pub fn may_have_private_part(part: &BodyPart) -> bool {
    is_calendar(part)
        || is_tnef(part)
        || is_returned_header(part)
        || part.message.is_some()
        || part.children.iter().any(may_have_private_part)
}

/// Returns whether [`is_private`] may depend on more than the header. This is a byte search, which is
/// much faster than parsing the message, but also finds fields that are only quoted.
pub fn may_have_private_body(message: &[u8]) -> bool {
    let header = Header::parse(message);
    if header.all("Content-Type").all(|field| begins_with_any(field.value, &ORDINARY_TYPES)) {
        return false;
    }
    // Base64 has no colons, so attachments are skipped quickly.
    memchr::memchr_iter(b':', message).any(|colon| {
        let (before, value) = (&message[..colon], &message[colon + 1..]);
        ends_with_content_type(before)
            && !begins_with_any(value, &ORDINARY_TYPES)
            && !begins_with_any(value, &ORDINARY_MULTIPARTS)
    })
}

/// The name must begin a line, because DKIM signatures list it too.
fn ends_with_content_type(text: &[u8]) -> bool {
    text.trim_ascii_end().split_last_chunk::<12>().is_some_and(|(before, name)| {
        name.eq_ignore_ascii_case(b"Content-Type")
            && matches!(before.last(), None | Some(b'\r' | b'\n'))
    })
}

fn begins_with_any(value: &[u8], types: &[&str]) -> bool {
    let value = value.trim_ascii_start();
    types.iter().any(|one| {
        value.get(..one.len()).is_some_and(|start| start.eq_ignore_ascii_case(one.as_bytes()))
    })
}

/// Returns whether a message is marked as private, or contains a private event or message. The
/// latter covers the bounce of a private message.
pub fn is_private(message: &[u8]) -> bool {
    has_private_header(message) || has_private_part(&MessageStructure::parse(message).root, message)
}

fn has_private_part(part: &BodyPart, message: &[u8]) -> bool {
    if is_calendar(part) {
        return has_private_class(&part.content(message));
    }
    if is_tnef(part) {
        return Tnef::parse(&part.content(message)).is_some_and(|tnef| tnef.has_private_item());
    }
    let has_header = part.message.is_some() || is_returned_header(part);
    let attached = part.message.iter().map(|attached| &attached.root);
    (has_header && has_private_header(&part.content(message)))
        || attached.chain(&part.children).any(|inner| has_private_part(inner, message))
}

/// Returns the UIDs in the calendar parts of a message, including those of attached messages. The
/// message reveals these events, so it must be hidden once one of them becomes private.
pub fn event_uids(message: &[u8]) -> Vec<String> {
    let mut uids = Vec::new();
    add_event_uids(&MessageStructure::parse(message).root, message, &mut uids);
    uids
}

fn add_event_uids(part: &BodyPart, message: &[u8], uids: &mut Vec<String>) {
    if is_calendar(part) {
        let text = unfold(&part.content(message));
        for value in values_of(&text, "UID") {
            let uid = value.replace("\\,", ",").replace("\\;", ";").replace("\\\\", "\\");
            if uids.len() < MAX_EVENTS && !uids.contains(&uid) {
                uids.push(uid);
            }
        }
    }
    let attached = part.message.iter().map(|attached| &attached.root);
    attached.chain(&part.children).for_each(|inner| add_event_uids(inner, message, uids));
}

fn is_calendar(part: &BodyPart) -> bool {
    matches!(
        (&*part.kind, &*part.subtype),
        ("text", "calendar" | "x-vcalendar") | ("application", "ics")
    ) || (part.subtype == "octet-stream"
        && part.file_name().is_some_and(|name| name.to_ascii_lowercase().ends_with(".ics")))
}

/// Returns whether a part may be `winmail.dat`, which gateways rename to `ATT00001.dat` or similar.
fn is_tnef(part: &BodyPart) -> bool {
    matches!((&*part.kind, &*part.subtype), ("application", "ms-tnef" | "vnd.ms-tnef"))
        || (part.subtype == "octet-stream"
            && part.file_name().is_some_and(|name| name.to_ascii_lowercase().ends_with(".dat")))
}

fn is_returned_header(part: &BodyPart) -> bool {
    matches!(&*part.subtype, "rfc822-headers" | "global-headers")
}

/// Looks only at single lines, so that a calendar that cannot be parsed stays private.
fn has_private_class(calendar: &[u8]) -> bool {
    let unfolded = unfold(calendar).to_ascii_uppercase();
    unfolded.lines().filter_map(|line| line.strip_prefix("CLASS")).any(|rest| {
        let value = rest.rsplit(':').next().unwrap_or_default().trim();
        rest.starts_with([':', ';']) && matches!(value, "PRIVATE" | "CONFIDENTIAL")
    })
}

fn unfold(calendar: &[u8]) -> String {
    String::from_utf8_lossy(calendar).replace('\r', "").replace("\n ", "").replace("\n\t", "")
}

/// Returns the values of a property whose parameters contain no colon.
fn values_of<'t>(unfolded: &'t str, property: &'t str) -> impl Iterator<Item = &'t str> {
    unfolded.lines().filter_map(move |line| {
        let (head, value) = line.split_once(':')?;
        head.split(';').next()?.eq_ignore_ascii_case(property).then_some(value.trim())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tnef::testing;

    fn with_part(media_type: &str, content: &str) -> String {
        format!(
            "Content-Type: multipart/mixed; boundary=b\n\n--b\n\ntext\n--b\n\
             Content-Type: {media_type}\n\n{content}\n--b--\n"
        )
    }

    #[test]
    fn events_are_identified_in_calendar_parts_only() {
        for (message, expected) in [
            (with_part("text/calendar", "uid;x=1:urn:A\\,\n b\nUID:urn:A\\,b"), &["urn:A,b"][..]),
            (with_part("message/rfc822", "Content-Type: text/calendar\n\nUID:1"), &["1"]),
            (with_part("text/calendar", "X-UID:1\nSUMMARY:UID:2"), &[]),
            (with_part("text/plain", "UID:1"), &[]),
        ] {
            assert_eq!(event_uids(message.replace('\n', "\r\n").as_bytes()), expected, "{message}");
        }
    }

    #[test]
    fn only_an_unusual_part_requires_parsing() {
        let signed = "DKIM-Signature: h=from:content-type:to;\n content-type:date\n";
        for (message, expected) in [
            ("Subject: x\n\nContent-Type: text/calendar".to_owned(), false),
            (with_part("Text/HTML", "text/calendar"), false),
            (signed.to_owned() + &with_part("\n application/pdf", "x"), false),
            (with_part("text/plain\ncontent-TYPE : text/calendar", "x"), true),
            (with_part("multipart/digest; boundary=c", "x"), true),
            (with_part("unknown; name=a.ics", "x"), true),
            ("Content-Type: application/ms-tnef\n\nx".to_owned(), true),
        ] {
            let bytes = message.replace('\n', "\r\n").into_bytes();
            assert_eq!(may_have_private_body(&bytes), expected, "{message}");
        }
    }

    #[test]
    fn winmail_dat_makes_a_message_private() {
        let header = b"Content-Type: application/ms-tnef\r\n\r\n";
        let sensitivity = |value: u8| vec![3, 0, 0x36, 0, value, 0, 0, 0];
        let private = |value: u8| {
            [vec![0x0b, 0, 0, 0x80], vec![0; 20], vec![0x06, 0x85, 0, 0, value, 0, 0, 0]].concat()
        };
        for (property, expected) in [
            (sensitivity(1), false),
            (sensitivity(2), true),
            (sensitivity(3), false),
            (private(0), false),
            (private(1), true),
        ] {
            let stream = testing::stream(&[testing::message(&[property])]);
            let message = [header.as_slice(), stream.as_slice()].concat();
            assert!(may_have_private_part(&MessageStructure::parse(&message).root));
            assert_eq!(is_private(&message), expected, "{stream:?}");
            // Unpacking must keep the file that states the privacy.
            assert_eq!(Tnef::parse(&stream).unwrap().has_only_attachments_and_body(), !expected);
        }
    }

    #[test]
    fn private_item_in_renamed_winmail_dat_makes_a_message_private() {
        let header = b"Content-Type: application/octet-stream; name=ATT00001.DAT\r\n\r\n";
        for (sensitivity, expected) in [(0, false), (2, true)] {
            let item =
                testing::item("x", &[testing::message(&[testing::integer(0x36, sensitivity)])]);
            let message = [header.as_slice(), &testing::stream(&[item])].concat();
            assert!(may_have_private_part(&MessageStructure::parse(&message).root));
            assert_eq!(is_private(&message), expected);
        }
    }

    #[test]
    fn header_event_or_attached_message_makes_a_message_private() {
        let base64 = "application/ics\nContent-Transfer-Encoding: base64";
        for (message, expected) in [
            ("Sensitivity: Private\n\nx".to_owned(), true),
            ("Subject: x\nsensitivity:\n private (Outlook)\n\nx".to_owned(), true),
            ("X-Posthouse-Private: event\n\nx".to_owned(), true),
            ("Sensitivity: Personal\n\nx".to_owned(), false),
            ("Sensitivity: Company-Confidential\n\nx".to_owned(), false),
            ("Subject: Private\n\nSensitivity: Private\nCLASS:PRIVATE".to_owned(), false),
            (with_part("text/calendar", "UID:1\nCLASS:PRIVATE"), true),
            (with_part("Text/Calendar", "class;x=\"a:b\":Confi\n dential"), true),
            (with_part("text/x-vcalendar", "CLASS:PRIVATE"), true),
            (with_part("application/octet-stream; name=a.ICS", "CLASS:PRIVATE"), true),
            (with_part("application/octet-stream; name=a.txt", "CLASS:PRIVATE"), false),
            (with_part(base64, "Q0xBU1M6UFJJVkFURQ=="), true),
            (with_part("text/calendar", "CLASS:PUBLIC\nSUMMARY:a\n CLASS:PRIVATE"), false),
            (with_part("text/rfc822-headers", "Subject: x\nSensitivity: Private\n\n"), true),
            (with_part("message/rfc822", "Subject: x\nSensitivity: Private\n\nx"), true),
            (with_part("message/rfc822", "Content-Type: text/calendar\n\nCLASS:PRIVATE"), true),
            (with_part("message/rfc822", "Subject: x\n\nx"), false),
        ] {
            let bytes = message.replace('\n', "\r\n").into_bytes();
            assert_eq!(is_private(&bytes), expected, "{message}");
            if !may_have_private_part(&MessageStructure::parse(&bytes).root)
                || !may_have_private_body(&bytes)
            {
                assert_eq!(has_private_header(&bytes), expected, "{message}");
            }
        }
    }
}
