//! The properties of an event that JSCalendar does not map: the formatted description, the zone of
//! an all-day event, and the reason for a cancellation.

use posthouse_groupware::{Calendar, Component, TimeZones, escape_text};

use super::{AppointmentError, Context, Event, Role};
use crate::{
    formatted_notes::is_current,
    merge::{clean, is_same_text, replace_lines},
    note::text_to_html,
};

type Result<T> = std::result::Result<T, AppointmentError>;

const HTML: &str = "X-ALT-DESC";
const DAY_ZONE: &str = "X-POSTHOUSE-TIME-ZONE";

impl Event<'_> {
    /// Returns the formatted description of the event or of an occurrence, unless a client has since
    /// changed only the plain text.
    pub fn html(&self, occurrence: Option<i64>) -> Option<String> {
        let component = self.component(occurrence);
        let plain = component.text("DESCRIPTION").unwrap_or_default();
        component.text(HTML).map(String::from).filter(|html| is_current(html, &plain))
    }

    /// Returns the zone in which the author of an all-day event has placed its days. The days of an
    /// attendee are not those of the organizer.
    pub fn day_zone(&self) -> Option<TimeZones> {
        let name = self.entry.base_component().text(DAY_ZONE)?;
        let zones = self.context.zones;
        let applies = self.is_all_day() && self.role() != Role::Attendee;
        zones.by_name(&name).filter(|_| applies).and_then(|_| zones.with_default(&name))
    }

    fn component(&self, occurrence: Option<i64>) -> Component<'_> {
        let instance = occurrence.and_then(|start| self.entry.instance(self.key(start)));
        instance.map_or(self.entry.base_component(), |one| one.instance.component)
    }
}

/// Returns an event with the formatted form of its description. An attendee cannot change it.
pub fn with_html(
    content: &[u8],
    occurrence: Option<i64>,
    html: &str,
    context: Context<'_>,
) -> Result<Vec<u8>> {
    let calendar = Calendar::parse(content)?;
    let event = Event::new(&calendar, context)?;
    let plain = event.component(occurrence).text("DESCRIPTION").unwrap_or_default();
    let old = event.html(occurrence).unwrap_or_else(|| text_to_html(&plain));
    if is_same_text(&old, html) || event.role() == Role::Attendee {
        return Ok(content.to_vec());
    }
    with_line(&event, occurrence, &format!("{HTML};FMTTYPE=text/html"), html)
}

/// Returns an all-day event with the IANA name of its [zone](Event::day_zone).
pub fn with_day_zone(content: &[u8], zone: &str, context: Context<'_>) -> Result<Vec<u8>> {
    let calendar = Calendar::parse(content)?;
    with_line(&Event::new(&calendar, context)?, None, DAY_ZONE, zone)
}

/// Returns a meeting with a comment, which a later cancellation of it or of the occurrence carries.
pub fn with_cancellation_reason(
    content: &[u8],
    occurrence: Option<i64>,
    reason: &str,
    context: Context<'_>,
) -> Result<Vec<u8>> {
    let calendar = Calendar::parse(content)?;
    with_line(&Event::new(&calendar, context)?, occurrence, "COMMENT", reason)
}

/// Sets a text property. `head` is its name with any parameters.
fn with_line(
    event: &Event<'_>,
    occurrence: Option<i64>,
    head: &str,
    value: &str,
) -> Result<Vec<u8>> {
    let (entry, context) = (&event.entry, event.context);
    // An occurrence needs a component of its own.
    let content = match occurrence.map(|start| entry.instance(event.key(start))) {
        Some(Some(one)) => entry.update_instance(one, &entry.instance_to_json(one), context.now)?,
        Some(None) => return Err(AppointmentError::NoSuchOccurrence),
        None => event.calendar.to_bytes(),
    };
    let calendar = Calendar::parse(&content)?;
    let event = Event::new(&calendar, context)?;
    let id = event.component(occurrence).text("RECURRENCE-ID");
    let mut components = calendar.items().filter(|item| item.is("VEVENT"));
    let index = components.position(|item| item.text("RECURRENCE-ID") == id);
    let start = index.and_then(|index| component_starts(&content).nth(index));
    let (before, rest) = content.split_at(start.ok_or(AppointmentError::InvalidObject)?);
    let line = format!("{head}:{}", escape_text(&clean(value)));
    Ok([before, &replace_lines(rest, "VEVENT", head.split(';').next(), &[line])].concat())
}

fn component_starts(content: &[u8]) -> impl Iterator<Item = usize> {
    let mut end = 0;
    content.split_inclusive(|byte| *byte == b'\n').filter_map(move |line| {
        end += line.len();
        line.trim_ascii_end().eq_ignore_ascii_case(b"BEGIN:VEVENT").then(|| end - line.len())
    })
}
