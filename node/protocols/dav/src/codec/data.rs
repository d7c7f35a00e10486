//! Parses `calendar-data` and `address-data`, which specify what a report returns of each object.

use posthouse_groupware::{ComponentSelection, filter::TimeRange};

use super::Element;
use super::error::RequestError;
use super::filter;
use super::name::{CALDAV, CARDDAV, cal, card};

/// The options for returning events and tasks. By default, they are returned as stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CalendarData {
    pub recurrence: RecurrenceMode,
    /// The range to which the periods of a VFREEBUSY are limited (`limit-freebusy-set`).
    pub free_busy_range: Option<TimeRange>,
    /// The parts to return. `None` selects the whole object.
    pub selection: Option<ComponentSelection>,
}

/// The form in which a recurring object is returned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RecurrenceMode {
    /// The object is returned as stored.
    #[default]
    Unchanged,
    /// Each instance in the range is returned as a separate component, in UTC (`expand`).
    Expanded(TimeRange),
    /// Only the overrides that affect the range are returned with the master component
    /// (`limit-recurrence-set`).
    Limited(TimeRange),
}

/// The options for returning cards. By default, they are returned as stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressData {
    /// The vCard version: 3 or 4.
    pub version: Option<u8>,
    /// The property names, each with its `novalue` flag. `None` selects all properties.
    pub properties: Option<Vec<(String, bool)>>,
}

impl CalendarData {
    pub(super) fn parse(data: &Element) -> Result<Self, RequestError> {
        if !matches!(data.attribute("content-type"), None | Some("text/calendar"))
            || !matches!(data.attribute("version"), None | Some("2.0"))
        {
            return Err(cal::SUPPORTED_CALENDAR_DATA.into());
        }
        let mut found = Self::default();
        for child in data.children() {
            match child.name.parts() {
                (CALDAV, "expand") => {
                    found.recurrence = RecurrenceMode::Expanded(parse_bounded_range(child)?)
                }
                (CALDAV, "limit-recurrence-set") => {
                    found.recurrence = RecurrenceMode::Limited(parse_bounded_range(child)?)
                }
                (CALDAV, "limit-freebusy-set") => {
                    found.free_busy_range = Some(parse_bounded_range(child)?)
                }
                (CALDAV, "comp") => found.selection = Some(parse_selection(child)?),
                _ => {}
            }
        }
        Ok(found)
    }
}

/// Parses a `CALDAV:comp` element.
fn parse_selection(component: &Element) -> Result<ComponentSelection, RequestError> {
    let children_named =
        |name| component.children().filter(move |child| child.name == (CALDAV, name));
    let has = |name| children_named(name).next().is_some();
    // An empty element, such as `<comp name="VTIMEZONE"/>`, selects the whole component.
    let is_empty = component.children().next().is_none();
    Ok(ComponentSelection {
        name: filter::name_attribute(component)?,
        properties: match is_empty || has("allprop") {
            true => None,
            false => Some(children_named("prop").map(parse_property).collect::<Result<_, _>>()?),
        },
        components: match is_empty || has("allcomp") {
            true => None,
            false => Some(children_named("comp").map(parse_selection).collect::<Result<_, _>>()?),
        },
    })
}

impl AddressData {
    pub(super) fn parse(data: &Element) -> Result<Self, RequestError> {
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
            false => Some(properties.into_iter().map(parse_property).collect::<Result<_, _>>()?),
        };
        Ok(Self { version, properties })
    }
}

fn parse_property(property: &Element) -> Result<(String, bool), RequestError> {
    Ok((filter::name_attribute(property)?, property.attribute("novalue") == Some("yes")))
}

/// Parses a time range that must have both bounds, because an unbounded recurrence set cannot be
/// expanded.
fn parse_bounded_range(range: &Element) -> Result<TimeRange, RequestError> {
    let span = filter::parse_time_range(range)?;
    match span.from > i64::MIN && span.to < i64::MAX {
        true => Ok(span),
        false => Err(RequestError::Malformed("The time range must have a start and an end.")),
    }
}
