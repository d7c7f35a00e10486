//! Parses `calendar-data` and `address-data`, which specify what a report returns of each object.

use posthouse_groupware::{Selection, filter::Span};

use super::error::Refused;
use super::filter;
use super::name::{CALDAV, CARDDAV, cal, card};
use super::xml::Element;

/// The options for returning events and tasks. By default, they are returned as stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CalendarData {
    pub dates: Dates,
    /// The range to which the periods of a VFREEBUSY are limited (`limit-freebusy-set`).
    pub busy: Option<Span>,
    /// The parts to return. `None` selects the whole object.
    pub selection: Option<Selection>,
}

/// The form in which a recurring object is returned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dates {
    /// The object is returned as stored.
    #[default]
    All,
    /// Each instance in the range is returned as a separate component, in UTC (`expand`).
    Expanded(Span),
    /// Only the overrides that affect the range are returned with the master component
    /// (`limit-recurrence-set`).
    Limited(Span),
}

/// The options for returning cards. By default, they are returned as stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CardData {
    /// The vCard version: 3 or 4.
    pub version: Option<u8>,
    /// The property names, each with its `novalue` flag. `None` selects all properties.
    pub properties: Option<Vec<(String, bool)>>,
}

impl CalendarData {
    pub(super) fn parse(data: &Element) -> Result<Self, Refused> {
        if !matches!(data.attribute("content-type"), None | Some("text/calendar"))
            || !matches!(data.attribute("version"), None | Some("2.0"))
        {
            return Err(cal::SUPPORTED_CALENDAR_DATA.into());
        }
        let mut found = Self::default();
        for child in data.children() {
            match child.name.parts() {
                (CALDAV, "expand") => found.dates = Dates::Expanded(closed(child)?),
                (CALDAV, "limit-recurrence-set") => found.dates = Dates::Limited(closed(child)?),
                (CALDAV, "limit-freebusy-set") => found.busy = Some(closed(child)?),
                (CALDAV, "comp") => found.selection = Some(selection(child)?),
                _ => {}
            }
        }
        Ok(found)
    }
}

/// Parses a `CALDAV:comp` element.
fn selection(component: &Element) -> Result<Selection, Refused> {
    let of = |name| component.children().filter(move |child| child.name == (CALDAV, name));
    let has = |name| of(name).next().is_some();
    // An empty element, such as `<comp name="VTIMEZONE"/>`, selects the whole component.
    let whole = component.children().next().is_none();
    Ok(Selection {
        name: filter::name(component)?,
        properties: match whole || has("allprop") {
            true => None,
            false => Some(of("prop").map(property).collect::<Result<_, _>>()?),
        },
        components: match whole || has("allcomp") {
            true => None,
            false => Some(of("comp").map(selection).collect::<Result<_, _>>()?),
        },
    })
}

impl CardData {
    pub(super) fn parse(data: &Element) -> Result<Self, Refused> {
        let unsupported = || Err(card::SUPPORTED_ADDRESS_DATA.into());
        if !matches!(data.attribute("content-type"), None | Some("text/vcard")) {
            return unsupported();
        }
        let version = match data.attribute("version") {
            None => None,
            Some("3.0") => Some(3),
            Some("4.0") => Some(4),
            Some(_) => return unsupported(),
        };
        let properties: Vec<_> =
            data.children().filter(|one| one.name == (CARDDAV, "prop")).collect();
        let properties = match properties.is_empty() || data.child((CARDDAV, "allprop")).is_some() {
            true => None,
            false => Some(properties.into_iter().map(property).collect::<Result<_, _>>()?),
        };
        Ok(Self { version, properties })
    }
}

fn property(property: &Element) -> Result<(String, bool), Refused> {
    Ok((filter::name(property)?, property.attribute("novalue") == Some("yes")))
}

/// Parses a time range that must have both bounds, because an unbounded recurrence set cannot be
/// expanded.
fn closed(range: &Element) -> Result<Span, Refused> {
    let span = filter::span(range)?;
    match span.from > i64::MIN && span.to < i64::MAX {
        true => Ok(span),
        false => Err(Refused::Malformed("A time range needs a beginning and an end here.")),
    }
}
