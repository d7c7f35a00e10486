//! The Calendar class (MS-ASCAL).
//!
//! | | 14.x | 16.1 |
//! | --- | --- | --- |
//! | All-day times | Midnight in the zone of `Timezone` | Midnight in UTC, without `Timezone` |
//! | An occurrence | `ExceptionStartTime` | `InstanceId` |
//! | An element that a Change omits | Is cleared, unless it is ghosted | Is kept |
//! | Attachments | Are not shown, and are kept | `Attachments` |
//! | The UID of a new item | `UID` | Chosen by the server, from `ClientUid` |

pub(crate) mod attachments;
pub(crate) mod location;
mod parse;
mod render;

use posthouse_exchange::{
    appointment::{Appointment, AppointmentError, Attendee, Event, Response, Role, with_html},
    meeting::{respond, unwrap_uid},
    merge::is_same_text,
    note::text_to_html,
};
use posthouse_groupware::{Calendar, itip::ParticipationStatus};

pub(crate) use self::{
    parse::original_start,
    render::{Clock, busy_status, sensitivity, time_zone},
};
use super::{
    ObjectContext, ObjectEdit, StoredObject,
    text_fields::{sent_body, whole_html},
};
use crate::{
    error::{Error, Result},
    options::BodyType,
    request_line::Version,
    wbxml::{Element, tags::calendar},
};

/// Each new HTML body rewrites the event. This limits the bytes that one command rewrites.
const MAX_REWRITTEN_BYTES: usize = 64 << 20;

/// Returns the children of `ApplicationData`.
pub(crate) fn render(
    context: &ObjectContext,
    server_id: &str,
    object: &StoredObject<'_>,
) -> Result<Vec<Element>> {
    let parsed = Calendar::parse(object.content).map_err(AppointmentError::from)?;
    let event = Event::new(&parsed, context.model())?;
    if !event.has_start() {
        return Err(AppointmentError::InvalidTimes.into());
    }
    Ok(render::appointment(context, server_id, &event, object.modified))
}

/// Returns the content after the edit. An edit that changes nothing returns the same bytes.
pub(crate) fn apply(context: &ObjectContext, edit: &ObjectEdit<'_>) -> Result<Vec<u8>> {
    let content = apply_fields(context, edit)?;
    let Some(data) = edit.data else { return Ok(content) };
    let exceptions = data.child(calendar::Exceptions).map(Element::children).unwrap_or_default();
    let exceptions = exceptions.iter().filter(|one| one.flag_of(calendar::Deleted) != Some(true));
    let mut bodies = vec![(edit.instance, data)];
    bodies.extend(exceptions.filter_map(|one| Some((Some(parse::exception_id(one)?), one))));
    bodies.retain(|(_, data)| matches!(sent_body(data), Some((BodyType::Html, _))));
    if bodies.is_empty() { Ok(content) } else { with_formatting(context, content, &bodies) }
}

/// Stores the HTML bodies of a series and of occurrences, each of which is given with its id.
fn with_formatting(
    context: &ObjectContext,
    mut content: Vec<u8>,
    bodies: &[(Option<&str>, &Element)],
) -> Result<Vec<u8>> {
    let changes = formatting_changes(context, &content, bodies)?;
    if changes.len() * content.len() > MAX_REWRITTEN_BYTES {
        return Err(AppointmentError::TooManyExceptions.into());
    }
    for (occurrence, html) in changes {
        match with_html(&content, occurrence, html, context.model()) {
            // A client returns the exceptions that its change of the series has made obsolete.
            Err(AppointmentError::NoSuchOccurrence) => {}
            formatted => content = formatted?,
        }
    }
    Ok(content)
}

/// Returns the HTML that the event lacks, with the original start of its occurrence.
fn formatting_changes<'a>(
    context: &ObjectContext,
    content: &[u8],
    bodies: &[(Option<&str>, &'a Element)],
) -> Result<Vec<(Option<i64>, &'a str)>> {
    let parsed = Calendar::parse(content).map_err(AppointmentError::from)?;
    let event = Event::new(&parsed, context.model())?;
    let series = event.appointment();
    let mut changes = Vec::new();
    for (id, data) in bodies {
        let occurrence = id.map(|id| original_start(&series, id)).transpose()?;
        let plain = occurrence
            .map_or_else(|| series.details.body.clone(), |start| series.occurrence(start).body);
        let stored = event.html(occurrence).unwrap_or_else(|| text_to_html(&plain));
        let new = whole_html(data, &plain).filter(|html| !is_same_text(html, &stored));
        changes.extend(new.map(|html| (occurrence, html)));
    }
    Ok(changes)
}

fn apply_fields(context: &ObjectContext, edit: &ObjectEdit<'_>) -> Result<Vec<u8>> {
    let model = context.model();
    let Some(content) = edit.existing else {
        let data = edit.data.ok_or(Error::Malformed)?;
        let given =
            [calendar::ClientUid, calendar::UID].map(|tag| data.text_of(tag).map(str::trim));
        let uid = given.into_iter().flatten().find(|uid| !uid.is_empty()).unwrap_or(edit.new_uid);
        return Ok(parse::series(context, data, None)?.create(&unwrap_uid(uid), model)?);
    };
    let stored = Appointment::read(content, model)?;
    Ok(match (edit.instance, edit.data) {
        (Some(id), data) => parse::instance(context, id, data, stored)?.apply(content, model)?,
        (None, Some(data)) => change_series(context, content, data, stored)?,
        (None, None) => return Err(Error::Malformed),
    })
}

/// Before 16.1, a client can respond to a meeting by changing its own `AttendeeStatus` instead of
/// sending MeetingResponse. It sends the reply to the organizer itself.
fn change_series(
    context: &ObjectContext,
    content: &[u8],
    data: &Element,
    stored: Appointment,
) -> Result<Vec<u8>> {
    let model = context.model();
    let own = |all: &[Attendee]| {
        all.iter().find(|one| model.is_owner(&one.person.address)).map(|one| one.response)
    };
    let can_respond = context.version < Version::V16_1
        && stored.role == Role::Attendee
        && !stored.details.is_cancelled;
    let old = own(&stored.details.attendees).filter(|_| can_respond);
    let patch = parse::series(context, data, Some(stored))?;
    let content = patch.apply(content, model)?;
    let new = patch.details.attendees.as_deref().and_then(own);
    let response = match new.filter(|new| old.is_some_and(|old| old != *new)) {
        Some(Response::Accepted) => ParticipationStatus::Accepted,
        Some(Response::Tentative) => ParticipationStatus::Tentative,
        Some(Response::Declined) => ParticipationStatus::Declined,
        Some(Response::NotResponded) | None => return Ok(content),
    };
    Ok(respond(&content, response, None, model)?)
}

/// Returns the children of `ApplicationData` in the response to an Add (the UID in 16.1), if any.
pub(crate) fn add_response(context: &ObjectContext, content: &[u8]) -> Vec<Element> {
    let uid = || Calendar::parse(content).ok()?.uid();
    let uid = (context.version == Version::V16_1).then(uid).flatten();
    uid.map(|uid| render::uid(&uid)).into_iter().collect()
}

#[cfg(test)]
mod tests;
