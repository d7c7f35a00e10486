//! Who organises, and who is invited.

use std::borrow::Cow;

use crate::lines::{Component, Property};

/// The mail address that a line names, in small letters; `None` if there is none in it.
///
/// Programs write `MAILTO:`, escaped characters, angle brackets, or something of their own with the address beside it.
pub fn address(line: Property<'_>) -> Option<String> {
    let value = line.value();
    let beside = || line.parameter("EMAIL").and_then(|text| plain(&text));
    let own = match value.trim().get(..7) {
        Some(scheme) if scheme.eq_ignore_ascii_case("mailto:") => value.trim().get(7..),
        _ => Some(value.trim()),
    };
    own.and_then(plain).or_else(beside)
}

/// An address without what may stand around it; `None` if it is none, or has something in it that would break the header of a mail.
fn plain(text: &str) -> Option<String> {
    let text = text.split('?').next().unwrap_or_default();
    let text = decoded(text);
    let text = text.trim().trim_start_matches('<').trim_end_matches('>').trim().to_lowercase();
    let (user, domain) = text.rsplit_once('@')?;
    let is_odd = |letter: char| {
        letter.is_whitespace() || letter.is_control() || "<>,;:\"()[]\\/".contains(letter)
    };
    let is_address = !user.is_empty() && !domain.is_empty() && !text.contains(is_odd);
    (is_address && text.len() <= 320).then_some(text)
}

/// A text without `%40` and the like.
fn decoded(text: &str) -> Cow<'_, str> {
    if !text.contains('%') {
        return Cow::Borrowed(text);
    }
    let (mut bytes, mut rest) = (Vec::new(), text.as_bytes());
    while let Some((first, more)) = rest.split_first() {
        let code = more.get(..2).filter(|_| *first == b'%');
        let code = code.and_then(|code| std::str::from_utf8(code).ok());
        let code = code.and_then(|code| u8::from_str_radix(code, 16).ok());
        bytes.push(code.unwrap_or(*first));
        rest = if code.is_some() { more.get(2..).unwrap_or_default() } else { more };
    }
    Cow::Owned(String::from_utf8_lossy(&bytes).into_owned())
}

/// Whether a line names one of these addresses, which are written in small letters.
pub(crate) fn is_one_of(line: Property<'_>, addresses: &[String]) -> bool {
    address(line).is_some_and(|address| addresses.contains(&address))
}

/// Who organises an item.
pub(crate) fn organizer(item: Component<'_>) -> Option<String> {
    item.first("ORGANIZER").and_then(address)
}

/// The line of the guest with one of these addresses.
pub(crate) fn guest<'c>(item: Component<'c>, addresses: &[String]) -> Option<Property<'c>> {
    item.all("ATTENDEE").find(|line| is_one_of(*line, addresses))
}

/// What somebody is called, or else the address.
pub(crate) fn name(line: Property<'_>) -> String {
    let name = line.parameter("CN").map(|name| name.trim().to_owned());
    name.filter(|name| !name.is_empty()).or_else(|| address(line)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calendar::Calendar;

    #[test]
    fn addresses_are_found_as_programs_write_them() {
        for (line, expected) in [
            ("ORGANIZER:mailto:anna@example.org", Some("anna@example.org")),
            ("ORGANIZER;CN=\"Berg, Anna\":MAILTO:Anna@Example.org", Some("anna@example.org")),
            ("ORGANIZER:mailto:%22anna%22%40example.org", None),
            ("ORGANIZER:mailto:anna%40example.org?subject=x", Some("anna@example.org")),
            ("ORGANIZER:anna@example.org", Some("anna@example.org")),
            ("ORGANIZER:mailto:<anna@example.org>", Some("anna@example.org")),
            ("ORGANIZER;EMAIL=anna@example.org:urn:uuid:1", Some("anna@example.org")),
            ("ORGANIZER:mailto:a%0D%0Abcc:b@example.org", None),
            ("ORGANIZER:/principals/1/", None),
            ("ORGANIZER:mailto:ä%", None),
            ("ORGANIZER:invalid:nomail", None),
        ] {
            let text =
                format!("BEGIN:VCALENDAR\nBEGIN:VEVENT\n{line}\nEND:VEVENT\nEND:VCALENDAR\n");
            let calendar = Calendar::parse(text.as_bytes()).unwrap();
            let item = calendar.items().next().unwrap();
            assert_eq!(organizer(item).as_deref(), expected, "{line}");
        }
    }
}
