//! Folder properties. The store keeps each one as DAV clients send it: an XML element, keyed by its
//! name.

use posthouse_store::ObjectFolder;
use quick_xml::escape::{escape, unescape};

/// A namespace and a local name.
pub type Name = (&'static str, &'static str);

const CALDAV: &str = "urn:ietf:params:xml:ns:caldav";
const APPLE: &str = "http://apple.com/ns/ical/";

/// The colour, as `#rrggbb` or `#rrggbbaa`.
pub const COLOR: Name = (APPLE, "calendar-color");
/// The sort position of the calendar.
pub const ORDER: Name = (APPLE, "calendar-order");
/// The value `0` hides the calendar's events.
pub const VISIBLE: Name = ("http://owncloud.org/ns", "calendar-enabled");
/// The description of a calendar.
pub const DESCRIPTION: Name = (CALDAV, "calendar-description");
pub const BOOK_DESCRIPTION: Name = ("urn:ietf:params:xml:ns:carddav", "addressbook-description");
/// The calendar's time zone, by name.
pub const ZONE_NAME: Name = (CALDAV, "calendar-timezone-id");
/// The calendar's time zone, as a VTIMEZONE definition.
pub const ZONE: Name = (CALDAV, "calendar-timezone");
/// Whether the calendar's events count towards the owner's busy time.
pub const TRANSPARENCY: Name = (CALDAV, "schedule-calendar-transp");

/// Returns the key under which the store keeps a property.
pub fn key((space, name): Name) -> String {
    format!("{{{space}}}{name}")
}

/// Returns the text of a property that has no child elements.
pub fn text(folder: &ObjectFolder, name: Name) -> Option<String> {
    let (inner, _) = folder.property(&key(name))?.rsplit_once("</")?;
    Some(unescape(inner.split_once('>')?.1).ok()?.into_owned())
}

/// Builds the XML element for a text property.
pub fn written((space, name): Name, text: &str) -> String {
    let is_allowed = |letter: &char| {
        matches!(letter, '\n' | '\t')
            || !letter.is_control() && !"\u{fffe}\u{ffff}".contains(*letter)
    };
    let text: String = text.chars().filter(is_allowed).collect();
    format!("<{name} xmlns=\"{space}\">{}</{name}>", escape(text))
}

/// Returns whether a calendar is excluded from free/busy time.
pub fn is_transparent(folder: &ObjectFolder) -> bool {
    folder.property(&key(TRANSPARENCY)).is_some_and(|xml| xml.contains("transparent"))
}

/// Returns the property value that excludes a calendar from free/busy time.
pub fn transparent() -> String {
    format!("<{0} xmlns=\"{CALDAV}\"><transparent/></{0}>", TRANSPARENCY.1)
}
