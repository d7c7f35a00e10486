//! The Calendar class (MS-ASCAL).
//!
//! | | 14.x | 16.1 |
//! | --- | --- | --- |
//! | All-day times | Midnight in the zone of `Timezone` | Midnight in UTC, without `Timezone` |
//! | An occurrence | `ExceptionStartTime` | `InstanceId` |
//! | An element that a Change omits | Is cleared, unless it is ghosted | Is kept |
//! | The UID of a new item | `UID` | Chosen by the server, from `ClientUid` |

mod parse;
mod render;

use posthouse_exchange::{
    appointment::{Appointment, AppointmentError, Context},
    meeting::unwrap_uid,
};
use posthouse_groupware::Calendar;

pub(crate) use self::{
    parse::original_start,
    render::{Clock, busy_status, location, sensitivity, time_zone},
};
use super::{ObjectContext, ObjectEdit, StoredObject};
use crate::{
    error::{Error, Result},
    request_line::Version,
    wbxml::{Element, tags::calendar},
};

impl From<AppointmentError> for Error {
    fn from(error: AppointmentError) -> Self {
        match error {
            AppointmentError::ReadOnlyRecurrence | AppointmentError::NotInvited => Self::Denied,
            // `NoSuchItem` would make the client discard the whole series.
            _ => Self::conversion(error),
        }
    }
}

pub(crate) fn model_context(context: &ObjectContext) -> Context<'_> {
    let ObjectContext { zones, now, owner_addresses, owner_name, .. } = context;
    Context { zones, now: *now, owner_addresses, owner_name }
}

/// Returns the children of `ApplicationData`.
pub(crate) fn render(context: &ObjectContext, object: &StoredObject<'_>) -> Result<Vec<Element>> {
    let appointment = Appointment::read(object.content, model_context(context))?;
    Ok(render::appointment(context, &appointment, object.modified))
}

/// Returns the content after the edit. An edit that changes nothing returns the same bytes.
pub(crate) fn apply(context: &ObjectContext, edit: &ObjectEdit<'_>) -> Result<Vec<u8>> {
    let model = model_context(context);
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
        (None, Some(data)) => parse::series(context, data, Some(stored))?.apply(content, model)?,
        (None, None) => return Err(Error::Malformed),
    })
}

/// Returns the children of `ApplicationData` in the response to an Add (the UID in 16.1), if any.
pub(crate) fn add_response(context: &ObjectContext, content: &[u8]) -> Vec<Element> {
    let uid = || Calendar::parse(content).ok()?.uid();
    let uid = (context.version == Version::V16_1).then(uid).flatten();
    uid.map(|uid| render::uid(&uid)).into_iter().collect()
}

#[cfg(test)]
mod tests;
