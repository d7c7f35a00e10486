//! Normalises the calendar parts that readpst generates for a meeting message. They contain the
//! current time, a random file name, the version of readpst and the item's position in the file.

use bytes::Bytes;
use memchr::memmem;

use super::pst::normalize_object;

/// The beginning of a generated calendar. In readpst's output, ` v` and its version follow.
const CALENDAR_START: &str = "\r\n\r\nBEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:LibPST";
const CALENDAR_END: &[u8] = b"\r\nEND:VCALENDAR\r\n";
const FILE_NAME: &str = "invite.ics";

/// Returns whether a message contains a calendar from readpst, normalised or not.
pub fn is_meeting(message: &[u8]) -> bool {
    memmem::find(message, CALENDAR_START.as_bytes()).is_some()
}

/// Returns the message in a form that is the same in every run. Its lines must end with CRLF. Other
/// messages, and those that are already normalised, are returned unchanged.
pub fn normalize(message: Bytes) -> Bytes {
    let mut normalized = Vec::new();
    let mut rest = &message[..];
    while let Some([before, properties, after]) = split_at_calendar(rest) {
        normalized.extend_from_slice(with_fixed_file_name(before).as_deref().unwrap_or(before));
        normalized.extend_from_slice(CALENDAR_START.as_bytes());
        normalized.extend_from_slice(b"\r\n");
        normalized.extend_from_slice(&normalize_object(properties));
        rest = after;
    }
    if normalized.is_empty() {
        return message;
    }
    normalized.extend_from_slice(rest);
    normalized.into()
}

/// Returns the text before the first generated calendar, its lines after PRODID, and the rest.
fn split_at_calendar(text: &[u8]) -> Option<[&[u8]; 3]> {
    let marker = format!("{CALENDAR_START} v");
    let (before, calendar) = text.split_at(memmem::find(text, marker.as_bytes())?);
    let version = &calendar[marker.len()..];
    let rest = &version[memmem::find(version, b"\r\n")?..];
    let (properties, after) = rest.split_at(memmem::find(rest, CALENDAR_END)? + CALENDAR_END.len());
    Some([before, properties, after])
}

/// Replaces the file name if the text ends with the header of readpst's attachment.
fn with_fixed_file_name(text: &[u8]) -> Option<Vec<u8>> {
    let fields = |name: &str| {
        format!("name=\"{name}\"\r\nContent-Disposition: attachment; filename=\"{name}\"")
    };
    let name = str::from_utf8(text.rsplit(|byte| *byte == b'"').nth(1)?).ok()?;
    let start = text.strip_suffix(fields(name).as_bytes())?;
    Some([start, fields(FILE_NAME).as_bytes()].concat())
}
