//! Reads calendar user addresses from ORGANIZER and ATTENDEE properties.

use percent_encoding::percent_decode_str;

use crate::content_line::{Component, Property};

/// Returns the email address of a property in lower case, or `None` if it has none.
///
/// Clients write `MAILTO:`, percent-encoding, angle brackets, or a proprietary URI with the address
/// in the EMAIL parameter.
pub fn email_address(line: Property<'_>) -> Option<String> {
    let value = line.value();
    let email_parameter = || line.parameter("EMAIL").and_then(|text| parse_address(&text));
    let own = match value.trim().get(..7) {
        Some(scheme) if scheme.eq_ignore_ascii_case("mailto:") => value.trim().get(7..),
        _ => Some(value.trim()),
    };
    own.and_then(parse_address).or_else(email_parameter)
}

/// Extracts a bare address. Returns `None` if the text is not an address, or contains a character
/// that would break an email header.
fn parse_address(text: &str) -> Option<String> {
    let text = text.split('?').next().unwrap_or_default();
    let text = percent_decode_str(text).decode_utf8_lossy();
    let text = text.trim().trim_start_matches('<').trim_end_matches('>').trim().to_lowercase();
    let (user, domain) = text.rsplit_once('@')?;
    let is_forbidden =
        |ch: char| ch.is_whitespace() || ch.is_control() || "<>,;:\"()[]\\/".contains(ch);
    let is_address = !user.is_empty() && !domain.is_empty() && !text.contains(is_forbidden);
    (is_address && text.len() <= 320).then_some(text)
}

/// Returns whether a property has one of `addresses`, which must be in lower case.
pub(crate) fn has_any_address(line: Property<'_>, addresses: &[String]) -> bool {
    email_address(line).is_some_and(|address| addresses.contains(&address))
}

/// Returns the address of a component's organizer.
pub(crate) fn organizer(item: Component<'_>) -> Option<String> {
    item.property("ORGANIZER").and_then(email_address)
}

/// Returns the ATTENDEE property that has one of `addresses`. A client may add a second property to
/// carry its reply, so a property with a reply is preferred.
pub(crate) fn find_attendee<'c>(item: Component<'c>, addresses: &[String]) -> Option<Property<'c>> {
    let own = item.properties_named("ATTENDEE").filter(|line| has_any_address(*line, addresses));
    own.min_by_key(|line| partstat(*line) == NEEDS_ACTION)
}

/// The PARTSTAT of an attendee who has not replied.
pub(crate) const NEEDS_ACTION: &str = "NEEDS-ACTION";

/// Returns the PARTSTAT of an attendee in upper case.
pub(crate) fn partstat(line: Property<'_>) -> String {
    let status = line.parameter("PARTSTAT").map(|status| status.trim().to_ascii_uppercase());
    status.filter(|status| !status.is_empty()).unwrap_or_else(|| NEEDS_ACTION.into())
}

/// Returns the CN parameter, or else the address.
pub(crate) fn display_name(line: Property<'_>) -> String {
    let name = line.parameter("CN").map(|name| name.trim().to_owned());
    name.filter(|name| !name.is_empty()).or_else(|| email_address(line)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calendar::Calendar;

    #[test]
    fn client_address_variants_are_parsed() {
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
