//! Converts between the details of an appointment and the record of one component.

use std::collections::HashMap;

use posthouse_groupware::{
    Instance, TimeZones,
    free_busy::{BusyType, busy_type},
    js::format_local_time,
};
use serde_json::{Map, Value, json};

use super::{
    Attendee, AttendeeKind, BusyStatus, Context, Details, DetailsPatch, Person, Response,
    Sensitivity, Times, attachments, place,
};
use crate::{
    merge::{
        categories, clean, importance, is_same_text, set_categories, set_importance, set_text, text,
    },
    recurrence::{DAY, date_of, midnight},
};

/// A property that JSCalendar does not map, with its value.
pub(super) type Extension = (&'static str, &'static str);

const ORGANIZER: &str = "organizerCalendarAddress";
const BUSY_STATUS: &str = "X-MICROSOFT-CDO-BUSYSTATUS";
const INTENDED_STATUS: &str = "X-MICROSOFT-CDO-INTENDEDSTATUS";
const WORKING_ELSEWHERE: &str = "WORKINGELSEWHERE";
const PERSONAL: &str = "X-POSTHOUSE-PERSONAL";
const RESPONSES: [(Response, &str); 4] = [
    (Response::NotResponded, "needs-action"),
    (Response::Tentative, "tentative"),
    (Response::Accepted, "accepted"),
    (Response::Declined, "declined"),
];
const SENSITIVITIES: [(Sensitivity, &str); 3] = [
    (Sensitivity::Normal, "public"),
    (Sensitivity::Private, "private"),
    (Sensitivity::Confidential, "secret"),
];

fn from_name<T: Copy + Default>(names: &[(T, &str)], name: &Value) -> T {
    names.iter().find(|(_, known)| name == known).map(|(value, _)| *value).unwrap_or_default()
}

fn to_name<T: PartialEq>(names: &[(T, &str)], value: T) -> Value {
    json!(names.iter().find(|(known, _)| *known == value).map(|(_, name)| *name))
}

fn entries(map: &Value) -> impl Iterator<Item = (&String, &Value)> {
    map.as_object().into_iter().flat_map(Map::iter)
}

pub(super) fn times(instance: &Instance<'_>, context: Context<'_>) -> Times {
    let time = |instant: i64| match instance.all_day {
        true => midnight(date_of(context.zones.default_zone().to_local(instant))),
        false => instant,
    };
    Times { start: time(instance.start), end: time(instance.end), is_all_day: instance.all_day }
}

pub(super) fn read(record: &Value, instance: &Instance<'_>, context: Context<'_>) -> Details {
    let attendees: Vec<Attendee> = attendees(record).map(|(_, attendee)| attendee).collect();
    let own = attendees.iter().find(|one| context.is_owner(&one.person.address));
    Details {
        times: times(instance, context),
        subject: text(&record["title"]).to_owned(),
        location: text(&record["locations"]["1"]["name"]).to_owned(),
        place: place::read(record),
        body: text(&record["description"]).to_owned(),
        attachments: attachments::read(record),
        categories: categories(record),
        sensitivity: from_name(&SENSITIVITIES, &record["privacy"]),
        is_personal: instance.component.has_value(PERSONAL, "TRUE"),
        is_working_elsewhere: instance.component.has_value(BUSY_STATUS, WORKING_ELSEWHERE),
        busy_status: match busy_type(instance, context.owner_addresses) {
            None => BusyStatus::Free,
            Some(BusyType::Tentative) => BusyStatus::Tentative,
            Some(BusyType::Busy) => BusyStatus::Busy,
            Some(BusyType::Unavailable) => BusyStatus::OutOfOffice,
        },
        reminder: reminder(record, Side::Before).map(|(_, minutes)| minutes),
        late_reminder: reminder(record, Side::After).map(|(_, minutes)| minutes),
        importance: importance(record),
        response: own.map(|one| one.response).unwrap_or_default(),
        attendees,
        is_cancelled: instance.is_cancelled(),
    }
}

/// The position of a reminder in relation to the start. One at the start counts as before it.
#[derive(Clone, Copy)]
enum Side {
    Before,
    After,
}

/// Returns the key and the minutes of the first alert that Exchange can express.
fn reminder(record: &Value, side: Side) -> Option<(String, u32)> {
    entries(&record["alerts"]).find_map(|(key, alert)| {
        let offset: jiff::Span = alert["trigger"]["offset"].as_str()?.parse().ok()?;
        let hours = i64::from(offset.get_days()) * 24 + i64::from(offset.get_hours());
        let after = hours * 60 + offset.get_minutes();
        let minutes = match side {
            Side::Before => u32::try_from(-after).ok()?,
            Side::After => u32::try_from(after).ok().filter(|minutes| *minutes > 0)?,
        };
        let is_reminder = alert["action"] == "display" && alert["trigger"]["relativeTo"] == "start";
        is_reminder.then(|| (key.clone(), minutes))
    })
}

fn person(participant: &Value) -> Option<Person> {
    let address = participant["calendarAddress"].as_str()?.strip_prefix("mailto:")?.to_owned();
    Some(Person { name: text(&participant["name"]).to_owned(), address })
}

pub(super) fn organizer(record: &Value) -> Option<Person> {
    let (_, found) =
        entries(&record["participants"]).find(|(_, one)| one["roles"]["owner"] == true)?;
    Some(
        person(found)
            .unwrap_or_else(|| Person { name: text(&found["name"]).into(), ..Person::default() }),
    )
}

/// Returns the attendees who have an email address, with their keys.
pub(super) fn attendees(record: &Value) -> impl Iterator<Item = (&String, Attendee)> {
    let others = entries(&record["participants"]).filter(|(_, one)| one["roles"]["owner"] != true);
    others.filter_map(|(key, one)| {
        let kind = match text(&one["kind"]) {
            "location" | "resource" => AttendeeKind::Resource,
            _ if one["roles"]["required"] == true || one["roles"]["chair"] == true => {
                AttendeeKind::Required
            }
            _ => AttendeeKind::Optional,
        };
        let response = from_name(&RESPONSES, &one["participationStatus"]);
        Some((key, Attendee { person: person(one)?, kind: Some(kind), response }))
    })
}

/// Writes the times to a record, in the zone that the record names.
pub(super) fn write_times(record: &mut Value, times: Times, zones: &TimeZones) {
    let length = times.end - times.start;
    let (start, duration) = if times.is_all_day {
        record["timeZone"] = Value::Null;
        (times.start, format!("P{}D", (length / DAY).max(1)))
    } else {
        let zone = record["timeZone"].as_str().and_then(|name| zones.by_name(name));
        (
            zone.as_deref().unwrap_or(zones.default_zone()).to_local(times.start),
            format!("PT{length}S"),
        )
    };
    record["start"] = format_local_time(start).into();
    record["duration"] = duration.into();
    record["showWithoutTime"] = json!(times.is_all_day.then_some(true));
}

/// Writes those properties of `patch` to `record` that differ from `old`, except for the times, the
/// attendees and the attachments. Returns the extensions that must be set as well.
pub(super) fn merge(record: &mut Value, old: &Details, patch: &DetailsPatch) -> Vec<Extension> {
    set_text(record, "title", patch.subject.as_deref());
    set_text(record, "description", patch.body.as_deref());
    if let Some(name) = patch.location.as_deref().filter(|name| !is_same_text(name, &old.location))
    {
        record["locations"] = json!({ "1": { "name": clean(name) } });
    }
    if let Some(new) = &patch.place {
        place::write(record, new);
    }
    if let Some(new) = &patch.categories {
        set_categories(record, new);
    }
    if let Some(new) = patch.sensitivity.filter(|new| *new != old.sensitivity) {
        record["privacy"] = to_name(&SENSITIVITIES, new);
    }
    if let Some(new) = patch.reminder.filter(|new| *new != old.reminder) {
        write_reminder(record, Side::Before, new);
    }
    if let Some(new) = patch.late_reminder.filter(|new| *new != old.late_reminder) {
        write_reminder(record, Side::After, new);
    }
    set_importance(record, patch.importance);
    let personal = patch.is_personal.filter(|new| *new != old.is_personal);
    let personal = personal.map(|new| (PERSONAL, if new { "TRUE" } else { "" }));
    personal.into_iter().chain(merge_busy_status(record, old, patch)).collect()
}

fn merge_busy_status(record: &mut Value, old: &Details, patch: &DetailsPatch) -> Vec<Extension> {
    let is_refined = patch.is_working_elsewhere.is_some_and(|new| new != old.is_working_elsewhere);
    let Some(status) = patch.busy_status.filter(|new| *new != old.busy_status || is_refined) else {
        return Vec::new();
    };
    record["freeBusyStatus"] = json!(if status == BusyStatus::Free { "free" } else { "busy" });
    let name = match status {
        BusyStatus::Tentative => "TENTATIVE",
        BusyStatus::OutOfOffice => "OOF",
        BusyStatus::Free if patch.is_working_elsewhere == Some(true) => WORKING_ELSEWHERE,
        BusyStatus::Free | BusyStatus::Busy => "",
    };
    // Invitations are marked as tentative too, so for an accepted meeting that mark alone means busy.
    let intended = if status == BusyStatus::Tentative { name } else { "" };
    let intended = (!old.attendees.is_empty()).then_some((INTENDED_STATUS, intended));
    [(BUSY_STATUS, name)].into_iter().chain(intended).collect()
}

fn write_reminder(record: &mut Value, side: Side, minutes: Option<u32>) {
    let (new_key, sign) = match side {
        Side::Before => ("new", "-"),
        Side::After => ("late", ""),
    };
    let key = reminder(record, side).map_or_else(|| new_key.to_owned(), |(key, _)| key);
    record["alerts"][key] = json!(minutes.map(|minutes| json!({
        "action": "display",
        "trigger": { "offset": format!("{sign}PT{minutes}M"), "relativeTo": "start" },
    })));
}

/// The properties of a meeting that apply to the attendees whom a patch adds.
pub(super) struct Invitation {
    pub(super) organizer: Person,
    pub(super) is_response_requested: bool,
    /// Whether the responses in the patch count. Only an attendee can respond to the owner.
    pub(super) keeps_responses: bool,
}

/// Adds and removes attendees so that the record lists `wanted`. The names and responses of those
/// who remain are kept.
pub(super) fn merge_attendees(record: &mut Value, wanted: &[Attendee], invitation: &Invitation) {
    let normalise = |person: &Person| person.address.trim().to_lowercase();
    let mut added: HashMap<String, &Attendee> =
        wanted.iter().map(|one| (normalise(&one.person), one)).collect();
    let known: Vec<_> = attendees(record).map(|(key, one)| (key.clone(), one)).collect();
    for (key, old) in known {
        match added.remove(&normalise(&old.person)) {
            None => record["participants"][key] = Value::Null,
            Some(new) => match new.kind {
                Some(kind) if new.kind != old.kind => {
                    write_kind(&mut record["participants"][key], kind)
                }
                _ => {}
            },
        }
    }
    // Clients list the organizer, and names that they could not resolve to an address.
    let organizer = format!("mailto:{}", normalise(&invitation.organizer));
    added.retain(|address, _| address.contains('@') && format!("mailto:{address}") != organizer);
    if !added.is_empty() && record[ORGANIZER] != organizer {
        let mut one = participant(&invitation.organizer, Response::Accepted);
        one["roles"] = json!({ "owner": true, "chair": true });
        record["participants"]["organizer"] = one;
        if let Some(all) = record["participants"].as_object_mut() {
            all.retain(|key, one| key == "organizer" || one["roles"]["owner"] != true);
        }
        record[ORGANIZER] = organizer.into();
    }
    for (address, new) in added {
        let response =
            if invitation.keeps_responses { new.response } else { Response::NotResponded };
        let mut one = participant(&new.person, response);
        one["expectReply"] = invitation.is_response_requested.into();
        write_kind(&mut one, new.kind.unwrap_or(AttendeeKind::Required));
        record["participants"][address] = one;
    }
}

/// Sets whether the present attendees are asked to respond.
pub(super) fn request_responses(record: &mut Value, is_requested: bool) {
    let keys: Vec<_> = attendees(record).map(|(key, _)| key.clone()).collect();
    for key in keys {
        record["participants"][key]["expectReply"] = is_requested.into();
    }
}

fn participant(person: &Person, response: Response) -> Value {
    json!({
        "calendarAddress": format!("mailto:{}", person.address.trim()),
        "name": if person.name == person.address { "" } else { &person.name },
        "participationStatus": to_name(&RESPONSES, response),
    })
}

pub(super) fn write_response(participant: &mut Value, response: Response) {
    participant["participationStatus"] = to_name(&RESPONSES, response);
}

fn write_kind(participant: &mut Value, kind: AttendeeKind) {
    let role = if kind == AttendeeKind::Optional { "optional" } else { "required" };
    participant["roles"] = json!({ role: true });
    participant["kind"] = json!((kind == AttendeeKind::Resource).then_some("resource"));
}
