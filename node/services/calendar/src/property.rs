//! What is said of folders. The store has it as programs send it by DAV: an element of XML under its name.

use posthouse_store::ObjectFolder;
use quick_xml::escape::{escape, unescape};

/// Namespace and name.
pub type Name = (&'static str, &'static str);

const CALDAV: &str = "urn:ietf:params:xml:ns:caldav";
const APPLE: &str = "http://apple.com/ns/ical/";

/// `#rrggbb`, perhaps with two more digits.
pub const COLOR: Name = (APPLE, "calendar-color");
/// Its place in a list.
pub const ORDER: Name = (APPLE, "calendar-order");
/// `0`: its events are not shown for now.
pub const VISIBLE: Name = ("http://owncloud.org/ns", "calendar-enabled");
/// Of a calendar.
pub const DESCRIPTION: Name = (CALDAV, "calendar-description");
/// Of an address book.
pub const BOOK_DESCRIPTION: Name = ("urn:ietf:params:xml:ns:carddav", "addressbook-description");
/// Its zone by name.
pub const ZONE_NAME: Name = (CALDAV, "calendar-timezone-id");
/// Its zone by definition.
pub const ZONE: Name = (CALDAV, "calendar-timezone");
/// Whether its events keep the owner busy.
pub const TRANSPARENCY: Name = (CALDAV, "schedule-calendar-transp");

/// What the store calls it.
pub fn key((space, name): Name) -> String {
    format!("{{{space}}}{name}")
}

/// The text of one that has no elements in it.
pub fn text(folder: &ObjectFolder, name: Name) -> Option<String> {
    let (inner, _) = folder.property(&key(name))?.rsplit_once("</")?;
    Some(unescape(inner.split_once('>')?.1).ok()?.into_owned())
}

/// The other way.
pub fn written((space, name): Name, text: &str) -> String {
    let is_allowed = |letter: &char| {
        matches!(letter, '\n' | '\t')
            || !letter.is_control() && !"\u{fffe}\u{ffff}".contains(*letter)
    };
    let text: String = text.chars().filter(is_allowed).collect();
    format!("<{name} xmlns=\"{space}\">{}</{name}>", escape(text))
}

/// Whether a calendar says that its events keep nobody busy.
pub fn is_transparent(folder: &ObjectFolder) -> bool {
    folder.property(&key(TRANSPARENCY)).is_some_and(|xml| xml.contains("transparent"))
}

/// The value that says so.
pub fn transparent() -> String {
    format!("<{0} xmlns=\"{CALDAV}\"><transparent/></{0}>", TRANSPARENCY.1)
}
