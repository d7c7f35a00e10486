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
    note::is_rendering_of,
};
use posthouse_groupware::{Calendar, itip::ParticipationStatus};

pub(crate) use self::{
    parse::original_start,
    render::{Clock, busy_status, sensitivity, time_zone},
};
use super::{ObjectContext, ObjectEdit, StoredObject, text_fields::sent_body};
use crate::{
    error::{Error, Result},
    options::BodyType,
    request_line::Version,
    wbxml::{Element, tags::calendar},
};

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
    let Some((BodyType::Html, html)) = edit.data.and_then(sent_body) else { return Ok(content) };
    let changed = Appointment::read(&content, context.model())?;
    let occurrence = edit.instance.map(|id| original_start(&changed, id)).transpose()?;
    let plain = occurrence
        .map_or_else(|| changed.details.body.clone(), |start| changed.occurrence(start).body);
    // The formatting of a truncated description would hide the rest from other clients.
    Ok(match is_rendering_of(html, &plain) {
        true => with_html(&content, occurrence, html, context.model())?,
        false => content,
    })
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
