//! Finds the calendar data in an invitation.

use mail_parser::{MessageParser, MimeHeaders, PartType};
use memchr::memmem;

/// Returns whether the message may have a calendar part. This is a quick test that does not parse
/// the message.
pub fn may_have_calendar(message: &[u8]) -> bool {
    let has = |word: &str| memmem::find_iter(message, word).next().is_some();
    ["text/calendar", "Text/Calendar", "TEXT/CALENDAR", "text/Calendar", "application/ics"]
        .into_iter()
        .any(has)
}

/// Returns the first calendar part, whatever its disposition. Outlook sends it as an alternative to
/// the text, and other clients as an attachment.
pub fn calendar_part(message: &[u8]) -> Option<String> {
    let parsed = MessageParser::new().parse(message)?;
    let find_part = |kind: &str, subtype: &str| {
        parsed.parts.iter().find(|part| part.is_content_type(kind, subtype))
    };
    let part = find_part("text", "calendar").or_else(|| find_part("application", "ics"))?;
    Some(match &part.body {
        PartType::Text(text) | PartType::Html(text) => text.clone().into_owned(),
        PartType::Binary(bytes) | PartType::InlineBinary(bytes) => {
            String::from_utf8_lossy(bytes).into_owned()
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calendar_part_is_found_inline_and_as_attachment() {
        let event = "BEGIN:VCALENDAR\r\nEND:VCALENDAR\r\n";
        let alternative = format!(
            "Content-Type: multipart/alternative; boundary=b\r\n\r\n--b\r\n\r\ncome\r\n--b\r\n\
             Content-Type: Text/Calendar; method=REQUEST\r\n\r\n{event}\r\n--b--\r\n"
        );
        let file = "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\ncome\r\n--b\r\n\
             Content-Type: application/ics\r\nContent-Disposition: attachment\r\n\
             Content-Transfer-Encoding: base64\r\n\r\nQkVHSU46VkNBTEVOREFS\r\n--b--\r\n"
            .to_owned();
        for (message, begins) in
            [(alternative, "BEGIN:VCALENDAR\r\nEND"), (file, "BEGIN:VCALENDAR")]
        {
            assert!(may_have_calendar(message.as_bytes()));
            assert!(calendar_part(message.as_bytes()).unwrap().starts_with(begins), "{message}");
        }
        let plain = b"Subject: x\r\n\r\ntext/calendar is a type\r\n";
        assert_eq!((may_have_calendar(plain), calendar_part(plain)), (true, None));
        assert!(!may_have_calendar(b"Subject: x\r\n\r\nhello\r\n"));
    }
}
