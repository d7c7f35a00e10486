//! Folder properties. The store keeps each one as DAV clients send it: an XML element, keyed by its
//! name.

use posthouse_groupware::ics_file::CalendarProperties;
use posthouse_net::xml::Element;
use posthouse_store::{FolderUse, ObjectFolder, Property};
use quick_xml::escape::escape;

/// A namespace and a local name.
pub type PropertyName = (&'static str, &'static str);

const CALDAV: &str = "urn:ietf:params:xml:ns:caldav";
const APPLE: &str = "http://apple.com/ns/ical/";

/// The colour, as `#rrggbb` or `#rrggbbaa`.
pub const COLOR: PropertyName = (APPLE, "calendar-color");
/// The sort position of the calendar.
pub const ORDER: PropertyName = (APPLE, "calendar-order");
/// The value `0` hides the calendar's events.
pub const VISIBLE: PropertyName = ("http://owncloud.org/ns", "calendar-enabled");
/// The description of a calendar.
pub const DESCRIPTION: PropertyName = (CALDAV, "calendar-description");
pub const ADDRESS_BOOK_DESCRIPTION: PropertyName =
    ("urn:ietf:params:xml:ns:carddav", "addressbook-description");
/// The calendar's time zone, by name.
pub const TIME_ZONE_ID: PropertyName = (CALDAV, "calendar-timezone-id");
/// The calendar's time zone, as a VTIMEZONE definition.
pub const TIME_ZONE: PropertyName = (CALDAV, "calendar-timezone");
/// Whether the calendar's events count towards the owner's busy time.
pub const TRANSPARENCY: PropertyName = (CALDAV, "schedule-calendar-transp");

/// The properties that each viewer sets separately, even one who manages the folder.
const PER_USER: [PropertyName; 6] = [
    COLOR,
    ORDER,
    VISIBLE,
    TRANSPARENCY,
    (CALDAV, "default-alarm-vevent-date"),
    (CALDAV, "default-alarm-vevent-datetime"),
];

pub(crate) fn is_per_user(property: &Property) -> bool {
    PER_USER.iter().any(|name| key(*name) == property.name)
}

/// Returns the removal of the other time zone property if `changes` set or remove only one of the
/// two. Both describe the same setting (RFC 7809 §3.1.5), so a stale one must not remain.
pub(crate) fn stale_time_zone(changes: &[Property]) -> Option<Property> {
    let is_changed = |name: PropertyName| changes.iter().any(|change| change.name == key(name));
    let stale = match (is_changed(TIME_ZONE), is_changed(TIME_ZONE_ID)) {
        (true, false) => TIME_ZONE_ID,
        (false, true) => TIME_ZONE,
        _ => return None,
    };
    Some(Property { viewer: None, name: key(stale), value: None })
}

/// Returns the property for a folder's display name.
pub fn display_name(name: &str) -> Property {
    Property { viewer: None, name: Property::NAME.to_owned(), value: Some(name.to_owned()) }
}

/// Returns the key under which the store keeps a property.
pub fn key((namespace, name): PropertyName) -> String {
    format!("{{{namespace}}}{name}")
}

/// Returns the text of a property that has no child elements. An empty-element tag counts as unset.
pub fn text(folder: &ObjectFolder, name: PropertyName) -> Option<String> {
    let xml = folder.property(&key(name)).filter(|xml| !xml.ends_with("/>"))?;
    Some(Element::parse_lenient(xml).ok()?.text().into_owned())
}

/// Builds the XML element for a text property.
pub fn to_xml((namespace, name): PropertyName, text: &str) -> String {
    let is_allowed = |ch: &char| {
        matches!(ch, '\n' | '\t') || !ch.is_control() && !"\u{fffe}\u{ffff}".contains(*ch)
    };
    let text: String = text.chars().filter(is_allowed).collect();
    format!("<{name} xmlns=\"{namespace}\">{}</{name}>", escape(text))
}

/// Returns the properties that the export of a calendar declares.
pub fn for_export(folder: &ObjectFolder) -> CalendarProperties {
    CalendarProperties {
        name: Some(folder.property(Property::NAME).unwrap_or(&folder.slug).to_owned()),
        colour: text(folder, COLOR),
        description: text(folder, DESCRIPTION),
    }
}

/// Returns the imported colour and description as properties of `folder`. Those that the folder
/// already has are omitted, and so are values that exceed the store's limit.
pub fn from_import(folder: &ObjectFolder, imported: &CalendarProperties) -> Vec<Property> {
    let values = match folder.purpose {
        FolderUse::Contacts => vec![(ADDRESS_BOOK_DESCRIPTION, &imported.description)],
        _ => vec![(COLOR, &imported.colour), (DESCRIPTION, &imported.description)],
    };
    let property = |(name, value): (PropertyName, &Option<String>)| {
        let (stored_name, xml) = (key(name), to_xml(name, value.as_deref()?));
        (text(folder, name).is_none() && stored_name.len() + xml.len() <= Property::MAX_BYTES)
            .then_some(Property { viewer: None, name: stored_name, value: Some(xml) })
    };
    values.into_iter().filter_map(property).collect()
}

/// Returns whether a calendar is excluded from free/busy time.
pub fn is_transparent(folder: &ObjectFolder) -> bool {
    folder.is_managed()
        || folder.property(&key(TRANSPARENCY)).is_some_and(|xml| xml.contains("transparent"))
}

/// Returns the property value that excludes a calendar from free/busy time.
pub fn transparent_xml() -> String {
    format!("<{0} xmlns=\"{CALDAV}\"><transparent/></{0}>", TRANSPARENCY.1)
}
