//! Builds the iCalendar objects of iTIP messages, and edits participants and overrides in stored
//! objects.

use std::borrow::Cow;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    leaf::IcalLeaf,
    line::IcalLine,
    wire::IcalWire,
};

use super::{CalendarOwner, ItipMethod, personal::keep_private};
use crate::{
    calendar::{Calendar, MAX_COMPONENTS},
    calendar_user,
    content_line::{Component, EditProperties, Property, editable_copy, set_parameter},
    date_time::{DateTimeValue, TimeBase, TimeReader, format_date_time, format_utc},
    permitted::retain_for_attendees,
    time_zone::TimeZones,
    timing::start_and_duration,
};

/// The parameters that are private to a client and its server, and are removed from incoming
/// messages.
pub(super) const PRIVATE_PARAMETERS: [&str; 6] =
    ["SCHEDULE-AGENT", SCHEDULE_STATUS, FORCE_SEND, REPLY_STAMP, ADDED_MEMBER, RESPONSE_COMMENT];
/// The parameter that marks a group member whom the server has listed as an attendee.
pub(super) const ADDED_MEMBER: &str = "X-POSTHOUSE-ADDED";
/// The parameter that holds the note of an attendee's reply. Google Calendar uses the same name.
pub(crate) const RESPONSE_COMMENT: &str = "X-RESPONSE-COMMENT";
/// The parameter that reports the delivery of the last message (RFC 6638 §7.3).
pub(super) const SCHEDULE_STATUS: &str = "SCHEDULE-STATUS";
/// The parameter with which a client requests a message although nothing has changed (RFC 6638 §7.2).
pub(super) const FORCE_SEND: &str = "SCHEDULE-FORCE-SEND";
/// The parameter that records the DTSTAMP of an attendee's reply, so that an older reply that
/// arrives later is ignored.
pub(super) const REPLY_STAMP: &str = "X-POSTHOUSE-ANSWERED";

/// The properties that identify an instance in a CANCEL or REPLY. Some clients ignore messages with
/// fewer properties.
const IDENTIFYING_PROPERTIES: [&str; 13] = [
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
pub(super) fn build_object<'c>(
    calendar: &Calendar<'c>,
    method: ItipMethod,
    parts: Vec<IcalCst<'c>>,
    zones: &TimeZones,
    now: i64,
) -> Vec<u8> {
    let mut tree = IcalCst::v2();
    tree.push_line(IcalLine::text("PRODID", crate::PRODID));
    tree.push_line(IcalLine::text("METHOD", method.name()));
    let used: Vec<String> = (parts.iter().flat_map(|part| Component(part).properties()))
        .filter_map(|line| Some(line.parameter("TZID")?.into_owned()))
        .collect();
    for item in &calendar.tree.items {
        let IcalItem::Component(part) = item else { continue };
        let name = Component(part).text("TZID").filter(|_| Component(part).is("VTIMEZONE"));
        // Known time zones get the server's definition, because some clients send incorrect ones.
        let is_needed =
            |name: &str| used.iter().any(|used| used == name) && zones.by_name(name).is_none();
        if name.is_some_and(|name| is_needed(name.trim())) {
            tree.items.push(IcalItem::Component(part.clone()));
        }
    }
    tree.items.extend(parts.into_iter().map(|part| IcalItem::Component(Box::new(part))));
    zones.add_missing_vtimezones(&mut tree, now);
    keep_private(&mut tree, calendar);
    normalise_lines(&mut tree);
    tree.to_bytes()
}

/// Refolds all lines to at most 75 octets with CRLF endings, whatever the client wrote. Relays
/// reject long lines.
fn normalise_lines(tree: &mut IcalCst<'_>) {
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
            normalise_lines(part);
        }
    }
}

/// Returns a component as attendees receive it.
pub(super) fn request_component<'c>(part: &IcalCst<'c>, stamp: i64) -> IcalCst<'c> {
    let mut part = editable_copy(part);
    retain_for_attendees(&mut part);
    part.replace_property("DTSTAMP", &[], &format_utc(stamp));
    // Without this property, Outlook treats an all-day event as a timed event from midnight to
    // midnight.
    let is_day =
        Component(&part).property("DTSTART").is_some_and(|line| line.value().trim().len() == 8);
    if is_day && Component(&part).is("VEVENT") {
        part.set_property("X-MICROSOFT-CDO-ALLDAYEVENT", "TRUE");
    }
    part
}

/// Reduces a component to the form used in a CANCEL or REPLY, keeping only the given attendees.
pub(super) fn minimal_component<'c>(
    part: &IcalCst<'c>,
    attendees: &[String],
    stamp: i64,
) -> IcalCst<'c> {
    let mut part = request_component(part, stamp);
    part.items.retain(|item| match item {
        IcalItem::Prop(line) if Property(line).is("ATTENDEE") => {
            calendar_user::has_any_address(Property(line), attendees)
        }
        IcalItem::Prop(line) => {
            let line = Property(line);
            line.is("DTSTAMP") || IDENTIFYING_PROPERTIES.iter().any(|name| line.is(name))
        }
        _ => false,
    });
    part
}

/// The format of the master component's DTSTART. RECURRENCE-ID and EXDATE must use the same format,
/// or some clients do not find the instance.
pub(crate) struct DateTimeFormat {
    pub(crate) start: DateTimeValue,
    zone: Option<String>,
    /// Whether the series consists of whole days, including days that are written as midnight in a
    /// time zone, as Exchange does.
    is_all_day: bool,
}

impl DateTimeFormat {
    pub(crate) fn new(master: Component<'_>, reader: &TimeReader<'_>) -> Option<Self> {
        let zone = master.property("DTSTART").and_then(|line| line.parameter("TZID"));
        let start = reader.time(master, "DTSTART")?;
        let is_all_day = start_and_duration(master, reader).is_some_and(|(start, _)| start.is_date);
        Some(Self { start, zone: zone.map(Cow::into_owned), is_all_day })
    }

    /// Converts the recurrence ID `id`, a UTC instant, to the local time that identifies the
    /// instance in this series.
    pub(super) fn local(&self, id: i64, zones: &TimeZones) -> i64 {
        if self.is_all_day {
            zones.default_zone().to_local(id)
        } else {
            self.start.base.to_local(id, zones)
        }
    }

    /// Builds a property whose value is a local time in the master component's time zone.
    pub(crate) fn line(&self, name: &'static str, local: i64) -> IcalLine<'static> {
        let is_utc = self.start.base == TimeBase::Utc;
        let value = format_date_time(local, self.start.is_date) + if is_utc { "Z" } else { "" };
        let mut line = IcalLine::text(name, value);
        match (&self.zone, self.start.is_date) {
            (_, true) => set_parameter(&mut line, "VALUE", "DATE"),
            (Some(zone), false) => set_parameter(&mut line, "TZID", zone),
            (None, false) => {}
        }
        line
    }
}

/// Adds an EXDATE to the master component for each recurrence ID.
pub(super) fn add_exdates(
    calendar: &Calendar<'_>,
    part: &mut IcalCst<'_>,
    ids: impl Iterator<Item = i64>,
    zones: &TimeZones,
) {
    let reader = TimeReader::new(calendar, zones);
    let Some(form) = DateTimeFormat::new(Component(part), &reader) else { return };
    for id in ids {
        part.push_line(form.line("EXDATE", form.local(id, zones)));
    }
}

/// Removes the times for which `is_removed` returns true from all properties called `name`, such as
/// EXDATE.
pub(super) fn remove_times(
    part: &mut IcalCst<'_>,
    name: &str,
    reader: &TimeReader<'_>,
    is_removed: impl Fn(&DateTimeValue) -> bool,
) {
    part.items.retain_mut(|item| {
        let IcalItem::Prop(line) = item else { return true };
        if !Property(line).is(name) {
            return true;
        }
        let (value, mut single) = (Property(line).value().into_owned(), line.clone());
        let with_value = |text: &str| IcalLine::text("", text.to_owned()).value;
        single.value = with_value("");
        let is_kept = |text: &&str| {
            let mut single = single.clone();
            single.value = with_value(text);
            !reader.times(Property(&single)).iter().any(|(when, _)| is_removed(when))
        };
        let kept: Vec<&str> = value.split(',').filter(is_kept).collect();
        line.value = with_value(&kept.join(","));
        !kept.is_empty()
    });
}

/// Appends an override, unless the object is full. Returns whether the override was added.
pub(super) fn push_override<'c>(calendar: &mut Calendar<'c>, part: IcalCst<'c>) -> bool {
    let has_room = calendar.tree.items.len() < MAX_COMPONENTS;
    if has_room {
        calendar.tree.items.push(IcalItem::Component(Box::new(part)));
    }
    has_room
}

/// Removes the components at `indexes`.
pub(crate) fn remove_components(calendar: &mut Calendar<'_>, indexes: &[usize]) {
    let mut at = 0;
    calendar.tree.items.retain(|_| {
        at += 1;
        !indexes.contains(&(at - 1))
    });
}

/// Creates an override for one instance from the master component. Returns `None` if the master
/// component has no DTSTART.
pub(crate) fn create_override<'c>(
    calendar: &Calendar<'_>,
    master: &IcalCst<'c>,
    id: i64,
    zones: &TimeZones,
) -> Option<IcalCst<'c>> {
    let reader = TimeReader::new(calendar, zones);
    let form = DateTimeFormat::new(Component(master), &reader)?;
    let start = &form.start;
    let local = form.local(id, zones);
    let end = reader.time(Component(master), "DTEND").map(|end| match form.is_all_day {
        true => local + end.local - start.local,
        false => start.base.to_local(id + reader.to_utc(&end) - reader.to_utc(start), zones),
    });
    let mut part = editable_copy(master);
    let times = ["RRULE", "RDATE", "EXDATE", "EXRULE", "DTSTART", "DTEND"];
    times.iter().for_each(|name| part.remove_property(name));
    part.push_line(form.line("RECURRENCE-ID", local)).push_line(form.line("DTSTART", local));
    if let Some(end) = end {
        part.push_line(form.line("DTEND", end));
    }
    Some(part)
}

/// Copies ORGANIZER and ATTENDEE from the master component to an override that lacks them, because
/// every message must name its participants.
pub(crate) fn inherit_participants<'c>(
    mut part: IcalCst<'c>,
    master: Option<&IcalCst<'c>>,
) -> IcalCst<'c> {
    for name in ["ORGANIZER", "ATTENDEE"] {
        if Component(&part).property(name).is_some() {
            continue;
        }
        for item in master.into_iter().flat_map(|master| &master.items) {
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
pub(super) fn participant_lines<'t, 'c>(
    part: &'t mut IcalCst<'c>,
) -> impl Iterator<Item = &'t mut IcalLine<'c>> + use<'t, 'c> {
    part.items.iter_mut().filter_map(|item| match item {
        IcalItem::Prop(line) if Property(line).is("ATTENDEE") || Property(line).is("ORGANIZER") => {
            Some(line)
        }
        _ => None,
    })
}

/// Returns the ATTENDEE lines, each with its address.
pub(super) fn attendee_lines<'t, 'c>(
    part: &'t mut IcalCst<'c>,
) -> impl Iterator<Item = (String, &'t mut IcalLine<'c>)> + use<'t, 'c> {
    let lines = participant_lines(part).filter(|line| Property(line).is("ATTENDEE"));
    lines.filter_map(|line| Some((calendar_user::email_address(Property(line))?, line)))
}

/// Returns the components of an object, including time zones.
pub(crate) fn components_mut<'t, 'c>(
    tree: &'t mut IcalCst<'c>,
) -> impl Iterator<Item = &'t mut IcalCst<'c>> + use<'t, 'c> {
    tree.items.iter_mut().filter_map(|item| match item {
        IcalItem::Component(part) => Some(&mut **part),
        _ => None,
    })
}

/// Records whether a reply is outstanding, unless the organizer has asked for none.
pub(super) fn set_reply_outstanding(line: &mut IcalLine<'_>, is_outstanding: bool) {
    if !Property(line).has_parameter("RSVP", "FALSE") {
        set_parameter(line, "RSVP", if is_outstanding { "TRUE" } else { "" });
    }
}

/// Copies an attendee's reply, and the record of its delivery, from `source`.
pub(super) fn copy_reply(line: &mut IcalLine<'_>, source: Property<'_>) {
    for name in ["PARTSTAT", "RSVP", SCHEDULE_STATUS, REPLY_STAMP, RESPONSE_COMMENT] {
        set_parameter(line, name, &source.parameter(name).unwrap_or_default());
    }
}

/// Removes [`FORCE_SEND`], which must not be stored. Returns whether it was present.
pub(super) fn remove_force_send(calendar: &mut Calendar<'_>) -> bool {
    let mut was_present = false;
    for line in components_mut(&mut calendar.tree).flat_map(participant_lines) {
        was_present |= Property(line).parameter(FORCE_SEND).is_some();
        set_parameter(line, FORCE_SEND, "");
    }
    was_present
}

/// Returns the component at `index`.
pub(crate) fn component_at<'t, 'c>(
    tree: &'t mut IcalCst<'c>,
    index: usize,
) -> Option<&'t mut IcalCst<'c>> {
    match tree.items.get_mut(index) {
        Some(IcalItem::Component(part)) => Some(part),
        _ => None,
    }
}

/// Sets the owner's participation status.
pub(super) fn set_partstat(part: &mut IcalCst<'_>, partstat: &str, owner: CalendarOwner<'_>) {
    for line in participant_lines(part) {
        let attendee = Property(line);
        if attendee.is("ATTENDEE") && calendar_user::has_any_address(attendee, owner.addresses) {
            set_parameter(line, "PARTSTAT", partstat);
        }
    }
}
