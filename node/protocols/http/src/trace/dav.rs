//! Outlines the XML bodies of DAV.

use posthouse_auth::allowed_word;
use posthouse_net::xml::Element;

use super::Outline;

/// The namespaces whose element names are shown. A client can store any XML in its own properties.
const NAMESPACES: &str = "DAV: urn:ietf:params:xml:ns:caldav urn:ietf:params:xml:ns:carddav \
    http://calendarserver.org/ns/ http://apple.com/ns/ical/";
/// The values of the attribute `name` that are shown.
const COMPONENTS: &str = "EMAIL FN UID VALARM VCALENDAR VEVENT VFREEBUSY VJOURNAL VTIMEZONE VTODO";

pub(super) fn write_body(out: &mut Outline<'_>, bytes: &[u8]) {
    match Element::parse(bytes) {
        Ok(root) => write_element(out, 0, &root),
        Err(_) => out.line(0, "(not XML)"),
    }
}

fn write_element(out: &mut Outline<'_>, depth: usize, element: &Element) {
    if out.is_full() {
        return;
    }
    let (namespace, name) = element.name.parts();
    if allowed_word(NAMESPACES, namespace).is_none() {
        let name = out.pseudonym(name);
        return out.line(depth, &name);
    }
    let text = element.text();
    let value = match (name, text.trim()) {
        (_, "") => out.word(COMPONENTS, element.attribute("name").unwrap_or_default()),
        ("href", href) => out.path(href),
        ("getctag" | "getetag" | "schedule-tag" | "sync-token", tag) => out.pseudonym(tag),
        ("status", line) => status_code(line).unwrap_or_default().to_string(),
        (_, text) => format!("({} bytes)", text.len()),
    };
    out.line(depth, &format!("{name} {value}"));
    for child in element.children() {
        write_element(out, depth + 1, child);
    }
}

fn status_code(line: &str) -> Option<u16> {
    line.strip_prefix("HTTP/1.1 ")?.get(..3)?.parse().ok()
}
