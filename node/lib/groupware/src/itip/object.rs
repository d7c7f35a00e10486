//! Builds the iCalendar objects of iTIP messages, and edits participants and overrides in stored
//! objects.

use std::borrow::Cow;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    leaf::IcalLeaf,
    line::IcalLine,
    wire::IcalWire,
};

use super::Method;
use crate::{
    calendar::Calendar,
    lines::{Component, Edit, Property, copy, put_parameter},
    people,
    timing::placed,
    when::{Clock, Reader, When, utc, written},
    zones::Zones,
};

/// The parameters that are private to a client and its server, and are removed from outgoing
/// messages.
const PRIVATE: [&str; 4] = ["SCHEDULE-AGENT", "SCHEDULE-STATUS", "SCHEDULE-FORCE-SEND", ANSWERED];
/// The parameter that records the DTSTAMP of an attendee's reply, so that an older reply that
/// arrives later is ignored.
pub(super) const ANSWERED: &str = "X-POSTHOUSE-ANSWERED";

/// The properties that identify an instance in a CANCEL or REPLY. Some clients ignore messages with
/// fewer properties.
const RECOGNISED: [&str; 13] = [
    "UID",
    "DTSTART",
    "DTEND",
    "DUE",
    "DURATION",
    "SUMMARY",
    "LOCATION",
    "ORGANIZER",
    "SEQUENCE",
    "RECURRENCE-ID",
    "RRULE",
    "COMMENT",
    // The recipient needs CLASS to hide a private message from delegates.
    "CLASS",
];

/// Builds an iTIP object from `parts` and the time zones that they need.
pub(super) fn object<'c>(
    calendar: &Calendar<'c>,
    method: Method,
    parts: Vec<IcalCst<'c>>,
    zones: &Zones,
    now: i64,
) -> Vec<u8> {
    let mut tree = IcalCst::v2();
    tree.push_line(IcalLine::text("PRODID", crate::PRODUCT));
    tree.push_line(IcalLine::text("METHOD", method.name()));
    let used: Vec<String> = (parts.iter().flat_map(|part| Component(part).properties()))
        .filter_map(|line| Some(line.parameter("TZID")?.into_owned()))
        .collect();
    for item in &calendar.tree.items {
        let IcalItem::Component(part) = item else { continue };
        let name = Component(part).text("TZID").filter(|_| Component(part).is("VTIMEZONE"));
        // Known time zones get the server's definition, because some clients send incorrect ones.
        let is_needed =
            |name: &str| used.iter().any(|used| used == name) && zones.named(name).is_none();
        if name.is_some_and(|name| is_needed(name.trim())) {
            tree.items.push(IcalItem::Component(part.clone()));
        }
    }
    tree.items.extend(parts.into_iter().map(|part| IcalItem::Component(Box::new(part))));
    zones.complete(&mut tree, now);
    tidy(&mut tree);
    tree.to_bytes()
}

/// Refolds all lines to at most 75 octets with CRLF endings, whatever the client wrote. Relays
/// reject long lines.
fn tidy(tree: &mut IcalCst<'_>) {
    let lines = tree.items.iter_mut().filter_map(|item| match item {
        IcalItem::Prop(line) => Some(line),
        _ => None,
    });
    for line in lines.chain(&mut tree.begin).chain(&mut tree.end) {
        line.wire = IcalWire::default();
        line.eol = IcalLeaf("\r\n".into());
    }
    tree.items.retain(|item| !matches!(item, IcalItem::Opaque(_)));
    for item in &mut tree.items {
        if let IcalItem::Component(part) = item {
            tidy(part);
        }
    }
}

/// Returns a component as attendees receive it, without the owner's alarms.
pub(super) fn invitation<'c>(part: &IcalCst<'c>, stamp: i64) -> IcalCst<'c> {
    let mut part = copy(part);
    part.items.retain(|item| match item {
        IcalItem::Component(inner) => !Component(inner).is("VALARM"),
        _ => true,
    });
    for line in people_lines(&mut part) {
        PRIVATE.iter().for_each(|name| put_parameter(line, name, ""));
    }
    part.put_whole("DTSTAMP", &[], &utc(stamp));
    // Without this property, Outlook treats an all-day event as a timed event from midnight to
    // midnight.
    let is_day =
        Component(&part).first("DTSTART").is_some_and(|line| line.value().trim().len() == 8);
    if is_day && Component(&part).is("VEVENT") {
        part.put("X-MICROSOFT-CDO-ALLDAYEVENT", "TRUE");
    }
    part
}

/// Reduces a component to the form used in a CANCEL or REPLY, keeping only the given attendees.
pub(super) fn recognised<'c>(part: &IcalCst<'c>, guests: &[String], stamp: i64) -> IcalCst<'c> {
    let mut part = invitation(part, stamp);
    part.items.retain(|item| match item {
        IcalItem::Prop(line) if Property(line).is("ATTENDEE") => {
            people::is_one_of(Property(line), guests)
        }
        IcalItem::Prop(line) => {
            let line = Property(line);
            line.is("DTSTAMP") || RECOGNISED.iter().any(|name| line.is(name))
        }
        _ => false,
    });
    part
}

/// The format of the master component's DTSTART. RECURRENCE-ID and EXDATE must use the same format,
/// or some clients do not find the instance.
pub(crate) struct Form {
    pub(crate) start: When,
    zone: Option<String>,
    /// The series consists of whole days, even if it writes them as midnights of a time zone, as Exchange does.
    is_all_day: bool,
}

impl Form {
    pub(crate) fn new(series: Component<'_>, reader: &Reader<'_>) -> Option<Self> {
        let zone = series.first("DTSTART").and_then(|line| line.parameter("TZID"));
        let start = reader.time(series, "DTSTART")?;
        let is_all_day = placed(series, reader).is_some_and(|(start, _)| start.day);
        Some(Self { start, zone: zone.map(Cow::into_owned), is_all_day })
    }

    /// Returns the local time with which the series denotes the instance that has the recurrence ID `id`.
    pub(super) fn local(&self, id: i64, zones: &Zones) -> i64 {
        if self.is_all_day { zones.home().local(id) } else { self.start.clock.local(id, zones) }
    }

    /// Builds a property whose value is a local time in the master component's time zone.
    pub(crate) fn line(&self, name: &'static str, local: i64) -> IcalLine<'static> {
        let is_utc = self.start.clock == Clock::Utc;
        let value = written(local, self.start.day) + if is_utc { "Z" } else { "" };
        let mut line = IcalLine::text(name, value);
        match (&self.zone, self.start.day) {
            (_, true) => put_parameter(&mut line, "VALUE", "DATE"),
            (Some(zone), false) => put_parameter(&mut line, "TZID", zone),
            (None, false) => {}
        }
        line
    }
}

/// Adds an EXDATE to the master component for each recurrence ID.
pub(super) fn exclude(
    calendar: &Calendar<'_>,
    part: &mut IcalCst<'_>,
    ids: impl Iterator<Item = i64>,
    zones: &Zones,
) {
    let reader = Reader::new(calendar, zones);
    let Some(form) = Form::new(Component(part), &reader) else { return };
    for id in ids {
        part.push_line(form.line("EXDATE", form.local(id, zones)));
    }
}

/// Creates an override for one instance from the master component. Returns `None` if the master
/// component has no DTSTART.
pub(super) fn exception<'c>(
    calendar: &Calendar<'_>,
    series: &IcalCst<'c>,
    id: i64,
    zones: &Zones,
) -> Option<IcalCst<'c>> {
    let reader = Reader::new(calendar, zones);
    let form = Form::new(Component(series), &reader)?;
    let start = &form.start;
    let local = form.local(id, zones);
    let end = reader.time(Component(series), "DTEND").map(|end| match form.is_all_day {
        true => local + end.local - start.local,
        false => start.clock.local(id + reader.moment(&end) - reader.moment(start), zones),
    });
    let mut part = copy(series);
    let times = ["RRULE", "RDATE", "EXDATE", "EXRULE", "DTSTART", "DTEND"];
    times.iter().for_each(|name| part.drop(name));
    part.push_line(form.line("RECURRENCE-ID", local)).push_line(form.line("DTSTART", local));
    if let Some(end) = end {
        part.push_line(form.line("DTEND", end));
    }
    Some(part)
}

/// Copies ORGANIZER and ATTENDEE from the master component to an override that lacks them, because
/// every message must name its participants.
pub(crate) fn with_people<'c>(mut part: IcalCst<'c>, series: Option<&IcalCst<'c>>) -> IcalCst<'c> {
    for name in ["ORGANIZER", "ATTENDEE"] {
        if Component(&part).first(name).is_some() {
            continue;
        }
        for item in series.into_iter().flat_map(|series| &series.items) {
            if let IcalItem::Prop(line) = item
                && Property(line).is(name)
            {
                part.push_line(line.clone());
            }
        }
    }
    part
}

/// Returns the ORGANIZER and ATTENDEE lines.
pub(super) fn people_lines<'t, 'c>(
    part: &'t mut IcalCst<'c>,
) -> impl Iterator<Item = &'t mut IcalLine<'c>> + use<'t, 'c> {
    part.items.iter_mut().filter_map(|item| match item {
        IcalItem::Prop(line) if Property(line).is("ATTENDEE") || Property(line).is("ORGANIZER") => {
            Some(line)
        }
        _ => None,
    })
}

/// Returns the component at `index`.
pub(crate) fn part_at<'t, 'c>(tree: &'t mut IcalCst<'c>, at: usize) -> Option<&'t mut IcalCst<'c>> {
    match tree.items.get_mut(at) {
        Some(IcalItem::Component(part)) => Some(part),
        _ => None,
    }
}
