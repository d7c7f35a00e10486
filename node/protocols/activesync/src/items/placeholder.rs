//! What a device gets in place of an item that cannot be converted.

use posthouse_mime::utc;
use posthouse_store::{Object, ObjectKind};

use crate::wbxml::Element;

const TITLE: &str = "This item cannot be shown on this device";
const HINT: &str = "Open it in webmail.";
const DAY: i64 = 86_400;

pub(crate) fn message() -> Vec<u8> {
    format!("Subject: {TITLE}\r\n\r\n{HINT}\r\n").into_bytes()
}

/// Returns an object of the same kind. An event is on the day on which the real one begins.
pub(crate) fn object(object: &Object) -> Vec<u8> {
    let (facts, id) = (&object.row.facts, object.row.id.0);
    let start = if facts.first == i64::MIN {
        object.changed.seconds().cast_signed()
    } else {
        facts.first + DAY
    };
    let day = utc::format(start, "%Y%m%d").unwrap_or_default();
    let (component, lines) = match facts.kind {
        ObjectKind::Event => {
            ("VEVENT", format!("DTSTART;VALUE=DATE:{day}\r\nTRANSP:TRANSPARENT\r\n"))
        }
        ObjectKind::Task => ("VTODO", String::new()),
        ObjectKind::Note => ("VJOURNAL", String::new()),
        ObjectKind::Contact | ObjectKind::Group => {
            let lines = format!("VERSION:3.0\r\nFN:{TITLE}\r\nN:{TITLE};;;;\r\nNOTE:{HINT}");
            return format!("BEGIN:VCARD\r\n{lines}\r\nEND:VCARD\r\n").into_bytes();
        }
    };
    let text = format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:{component}\r\nUID:placeholder-{id}\r\n{lines}\
         SUMMARY:{TITLE}\r\nDESCRIPTION:{HINT}\r\nEND:{component}\r\nEND:VCALENDAR\r\n"
    );
    text.into_bytes()
}

/// Returns whether an upload is an edited placeholder, whose values must not replace the real ones.
pub(crate) fn is_edited(data: &Element) -> bool {
    data.children().iter().any(|child| child.as_text() == TITLE)
}
