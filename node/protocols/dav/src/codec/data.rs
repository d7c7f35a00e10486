//! What a client wants to have of each object: `calendar-data` and `address-data`.

use posthouse_groupware::{Selection, filter::Span};

use super::error::Refused;
use super::filter;
use super::name::{CALDAV, CARDDAV, cal, card};
use super::xml::Element;

/// How events and tasks are handed out; by default as they are stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CalendarData {
    /// Which dates of a series.
    pub dates: Dates,
    /// Only the busy times in here, of a VFREEBUSY.
    pub busy: Option<Span>,
    /// Which parts; `None`: all.
    pub selection: Option<Selection>,
}

/// Which dates of a series are handed out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dates {
    /// The series, as it is stored.
    #[default]
    All,
    /// Each date in here as an event of its own, in UTC.
    Expanded(Span),
    /// The series, with exceptions only if they touch this.
    Limited(Span),
}

/// How cards are handed out; by default as they are stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CardData {
    /// Version of vCard: 3 or 4.
    pub version: Option<u8>,
    /// Properties, each with whether its value is left out; `None`: all.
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

/// Parts of a component that are wanted.
fn selection(component: &Element) -> Result<Selection, Refused> {
    let of = |name| component.children().filter(move |child| child.name == (CALDAV, name));
    let has = |name| of(name).next().is_some();
    // `<comp name="VTIMEZONE"/>` means all of it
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

/// A time with both ends: an endless series cannot be expanded.
fn closed(range: &Element) -> Result<Span, Refused> {
    let span = filter::span(range)?;
    match span.from > i64::MIN && span.to < i64::MAX {
        true => Ok(span),
        false => Err(Refused::Malformed("A time range needs a beginning and an end here.")),
    }
}
