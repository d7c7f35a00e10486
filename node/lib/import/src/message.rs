//! Finds the header and the arrival time of an imported message.

use posthouse_mime::{Date, Header, fields::is_mbox_from_line};

use crate::text::lines;

/// The line that Outlook and archiving tools write before the header.
const OUTLOOK_BANNER: &[u8] = b"Microsoft Mail Internet Headers";
/// Maximum number of lines that are skipped before the header.
const MAX_PREAMBLE_LINES: usize = 8;

/// Returns the time at which a message arrived, in seconds since the Unix epoch. The topmost
/// `Received` field takes precedence over `Date`, which depends on the sender's clock.
pub fn arrival_time(message: &[u8]) -> Option<i64> {
    let header = Header::parse(message);
    let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
    let received = first("Received").and_then(|text| Date::parse(text.rsplit_once(';')?.1));
    received.or_else(|| Date::parse(&first("Date")?)).map(Date::seconds)
}

/// Returns the length of the lines that an exporting program left before the header: Outlook's
/// banner, blank lines, and an mbox separator or the date from one. Other text is never skipped.
pub(crate) fn preamble_length(message: &[u8]) -> usize {
    let is_preamble = |line: &&[u8]| {
        line.trim_ascii().is_empty()
            || line.starts_with(OUTLOOK_BANNER)
            || is_mbox_from_line(line)
            || (line.starts_with(b" ") && Date::parse(&String::from_utf8_lossy(line)).is_some())
    };
    let preamble = lines(message).take(MAX_PREAMBLE_LINES).take_while(is_preamble);
    let length: usize = preamble.map(<[u8]>::len).sum();
    if length > 0 && looks_like_mail(&message[length..]) { length } else { 0 }
}

/// Returns whether a file that begins with `head` contains mail.
pub(crate) fn looks_like_mail(head: &[u8]) -> bool {
    let is_field = |line: &[u8]| {
        ["received:", "return-path:", "message-id:", "from:"].iter().any(|name| {
            line.get(..name.len()).is_some_and(|own| own.eq_ignore_ascii_case(name.as_bytes()))
        })
    };
    lines(head).take_while(|line| !line.trim_ascii().is_empty()).any(is_field)
}
