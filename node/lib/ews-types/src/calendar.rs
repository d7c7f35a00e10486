//! Reads the properties of a calendar item as a patch of the item model.

use std::collections::HashSet;

use posthouse_exchange::{
    appointment::{
        Appointment, AppointmentPatch, Attendee, AttendeeKind, BusyStatus, Details, DetailsPatch,
        Person, Response, Role, Sensitivity, Times,
    },
    message::{Importance, html_to_text},
    note::is_rendering_of,
    recurrence::{date_of, midnight},
    time_zone::TimeZoneRule,
};
use posthouse_groupware::MAX_ATTENDEES;

use crate::{
    edit::Edit,
    error::{ParseError, Result},
    recurrence,
    time_zones::Zone,
    times::RequestZones,
    xml::{Element, ElementExt},
};

/// The minutes of a reminder for which the client states none.
pub const DEFAULT_REMINDER: i32 = 15;
pub const ATTENDEE_LISTS: [(AttendeeKind, &str); 3] = [
    (AttendeeKind::Required, "RequiredAttendees"),
    (AttendeeKind::Optional, "OptionalAttendees"),
    (AttendeeKind::Resource, "Resources"),
];
pub const BUSY_STATUSES: [(BusyStatus, &str); 4] = [
    (BusyStatus::Free, "Free"),
    (BusyStatus::Tentative, "Tentative"),
    (BusyStatus::Busy, "Busy"),
    (BusyStatus::OutOfOffice, "OOF"),
];
pub const SENSITIVITIES: [(Sensitivity, &str); 3] = [
    (Sensitivity::Normal, "Normal"),
    (Sensitivity::Private, "Private"),
    (Sensitivity::Confidential, "Confidential"),
];
pub const IMPORTANCES: [(Importance, &str); 3] =
    [(Importance::Low, "Low"), (Importance::Normal, "Normal"), (Importance::High, "High")];
pub const RESPONSES: [(Response, &str); 4] = [
    (Response::NotResponded, "NoResponseReceived"),
    (Response::Tentative, "Tentative"),
    (Response::Accepted, "Accept"),
    (Response::Declined, "Decline"),
];
/// The bits of `AppointmentState`.
pub const IS_MEETING: u8 = 1;
pub const IS_RECEIVED: u8 = 2;
pub const IS_CANCELLED: u8 = 4;

pub const NOT_ORGANIZER: ParseError = ParseError::of(
    "ErrorCalendarIsNotOrganizer",
    "Only the organizer of the meeting can make this change.",
);

/// Returns the patch for an item, or for a new one if `old` is `None`. The caller adds the
/// attachments.
pub fn patch(
    edit: &Edit<'_>,
    zones: &RequestZones,
    old: Option<&Appointment>,
    now: i64,
) -> Result<AppointmentPatch> {
    let mut times = zones.times(edit, old.map(|old| old.details.times))?;
    let recurrence = edit.value("Recurrence").map(recurrence::parse).transpose()?;
    let mut zone = if old.is_some() { zones.start.clone() } else { zones.stated().cloned() };
    if let Some((_, first)) = recurrence {
        let stored = old.map(|old| Zone::Custom(old.time_zone.clone()));
        let is_on_first = |zone: &Zone| date_of(zone.to_local(times.start)) == first;
        // A client that states no zone gives the dates of its pattern in UTC.
        if zone.is_none() && old.is_none() && !is_on_first(zones.stated_or_calendar()) {
            zone = Some(Zone::Custom(TimeZoneRule::utc()));
        }
        let own = zone.as_ref().or(stored.as_ref()).unwrap_or(zones.stated_or_calendar());
        times = moved_to_date(times, midnight(first), own);
    }
    let from = if recurrence.is_some() || old.is_some_and(|old| old.recurrence.is_some()) {
        times.start.max(now)
    } else {
        times.start
    };
    Ok(AppointmentPatch {
        details: details(edit, times, old)?,
        time_zone: zone.map(|zone| rule_of(&zone, from)),
        recurrence: edit.field("Recurrence").map(|_| recurrence.map(|(pattern, _)| pattern)),
        is_response_requested: flag(edit, "IsResponseRequested")?,
        organizer: edit.value("Organizer").map(person),
        ..AppointmentPatch::default()
    })
}

/// Returns the rule under its IANA name, which selects one of the zones that share it.
fn rule_of(zone: &Zone, from: i64) -> TimeZoneRule {
    match zone {
        Zone::Known(zones) => {
            TimeZoneRule { name: zones.default_zone().display_name(), ..zone.rule(from) }
        }
        Zone::Custom(rule) => rule.clone(),
    }
}

/// A series begins on the `StartDate` of its range, at the item's time of day.
fn moved_to_date(times: Times, date: i64, zone: &Zone) -> Times {
    let local = zone.to_local(times.start);
    match date - midnight(date_of(local)) {
        _ if times.is_all_day => times.moved_to(date),
        0 => times,
        distance => times.moved_to(zone.to_utc(local + distance)),
    }
}

fn flag(edit: &Edit<'_>, name: &str) -> Result<Option<bool>> {
    edit.field(name).map(|one| one.value.map_or(Ok(false), Element::bool_value)).transpose()
}

fn details(edit: &Edit<'_>, times: Times, old: Option<&Appointment>) -> Result<DetailsPatch> {
    let enhanced = edit.field("EnhancedLocation");
    let enhanced = enhanced.map(|one| one.value.and_then(|value| value.text_of("DisplayName")));
    let categories = edit.field("Categories").map(|change| {
        let kept = old.filter(|_| change.appends).map(|old| old.details.categories.clone());
        let sent = change.value.into_iter().flat_map(Element::children);
        kept.into_iter().flatten().chain(sent.map(|one| one.text().into_owned())).collect()
    });
    let sensitivities = [SENSITIVITIES.as_slice(), &[(Sensitivity::Private, "Personal")]].concat();
    let statuses = [BUSY_STATUSES.as_slice(), &[(BusyStatus::Free, "WorkingElsewhere")]].concat();
    let reminders = reminders(edit, old)?;
    let is = |name, value| edit.text(name).map(|text| text.trim() == value);
    Ok(DetailsPatch {
        times: Some(times),
        subject: edit.text("Subject"),
        location: edit.text("Location").or(enhanced.map(Option::unwrap_or_default)),
        body: body(edit, old.map_or("", |old| &old.details.body)),
        categories,
        sensitivity: edit.text("Sensitivity").map(|name| value_of(&sensitivities, &name)),
        busy_status: edit.text("LegacyFreeBusyStatus").map(|name| value_of(&statuses, &name)),
        is_personal: is("Sensitivity", "Personal"),
        is_working_elsewhere: is("LegacyFreeBusyStatus", "WorkingElsewhere"),
        reminder: reminders.reminder,
        late_reminder: reminders.late_reminder,
        importance: edit.text("Importance").map(|name| value_of(&IMPORTANCES, &name)),
        attendees: attendees(edit, old)?,
        ..DetailsPatch::default()
    })
}

/// Returns the value with this name, or the default for an unknown name.
pub fn value_of<T: Copy + Default>(names: &[(T, &str)], name: &str) -> T {
    names.iter().find(|(_, own)| *own == name.trim()).map(|(value, _)| *value).unwrap_or_default()
}

/// Returns a `Body` as plain text. HTML that only renders the stored text leaves that as it is.
pub fn body_text(body: &Element, stored: &str) -> String {
    match (body.attribute_named("BodyType"), body.text()) {
        (Some("HTML"), html) if is_rendering_of(&html, stored) => stored.to_owned(),
        (Some("HTML"), html) => html_to_text(&html),
        (_, text) => text.into_owned(),
    }
}

fn body(edit: &Edit<'_>, stored: &str) -> Option<String> {
    let change = edit.field("Body")?;
    let text = change.value.map(|body| body_text(body, stored)).unwrap_or_default();
    Some(if change.appends { format!("{stored}{text}") } else { text })
}

/// Returns the minutes before the start, which are negative for a reminder after it.
pub fn reminder_minutes(details: &Details) -> Option<i32> {
    let signed = |minutes: u32| i32::try_from(minutes).unwrap_or(i32::MAX);
    details.reminder.map(signed).or(details.late_reminder.map(|minutes| -signed(minutes)))
}

/// Returns a patch with only the reminders. A late one is hidden behind one before the start.
fn reminders(edit: &Edit<'_>, old: Option<&Appointment>) -> Result<DetailsPatch> {
    let sent = edit.value("ReminderMinutesBeforeStart").map(Element::value::<i32>).transpose()?;
    let stored = old.and_then(|old| reminder_minutes(&old.details));
    let is_set = flag(edit, "ReminderIsSet")?.or(sent.map(|_| old.is_none() || stored.is_some()));
    let new = is_set.map(|is_set| is_set.then_some(sent.or(stored).unwrap_or(DEFAULT_REMINDER)));
    let (reminder, late_reminder) = match new.filter(|new| *new != stored) {
        None => (None, None),
        Some(None) => (Some(None), Some(None)),
        Some(Some(minutes @ ..0)) => (Some(None), Some(Some(minutes.unsigned_abs()))),
        Some(Some(minutes)) => {
            let was_late = stored.is_some_and(i32::is_negative);
            (Some(Some(minutes.unsigned_abs())), was_late.then_some(None))
        }
    };
    Ok(DetailsPatch { reminder, late_reminder, ..DetailsPatch::default() })
}

/// Reads an element that contains a `Mailbox`.
pub fn person(element: &Element) -> Person {
    let text = |name| element.child_named("Mailbox").and_then(|mailbox| mailbox.text_of(name));
    Person {
        name: text("Name").unwrap_or_default(),
        address: text("EmailAddress").unwrap_or_default(),
    }
}

/// Returns all attendees if the edit names one of their three lists. The other lists are kept.
fn attendees(edit: &Edit<'_>, old: Option<&Appointment>) -> Result<Option<Vec<Attendee>>> {
    let stored = old.map(|old| old.details.attendees.as_slice()).unwrap_or_default();
    let mut all = None;
    for change in &edit.fields {
        let Some((kind, _)) = ATTENDEE_LISTS.iter().find(|(_, name)| *name == change.name) else {
            continue;
        };
        let (all, kind) = (all.get_or_insert_with(|| stored.to_vec()), Some(*kind));
        all.retain(|one| change.appends || one.kind != kind);
        let sent = change.value.into_iter().flat_map(Element::children).map(person);
        all.extend(sent.map(|person| Attendee { person, kind, response: Response::NotResponded }));
        if all.len() > MAX_ATTENDEES {
            let text = format!("A meeting can have at most {MAX_ATTENDEES} attendees.");
            return Err(ParseError::new("ErrorInvalidRecipients", text));
        }
    }
    let known = stored.iter().map(|one| &one.person).chain(old.map(|old| &old.organizer));
    let known: HashSet<String> = known.map(|one| one.address.to_lowercase()).collect();
    let added = all.iter().flatten().map(|one| one.person.address.to_lowercase());
    for address in added.filter(|address| !known.contains(address)) {
        if old.is_some_and(|old| old.role == Role::Attendee) {
            return Err(NOT_ORGANIZER);
        }
        if !address.contains('@') {
            return Err(ParseError::of(
                "ErrorInvalidRecipients",
                "An attendee has no email address.",
            ));
        }
    }
    Ok(all)
}
