//! The working hours of an account, as a singleton record.

use posthouse_calendar::WorkingHoursError;
use posthouse_groupware::working_hours::WorkingHours;
use serde_json::{Value, json};

use super::{SINGLETON, check_properties, get_from_records, singleton_error, state_of};
use crate::{
    codec::{MethodError, Object, SetError, SetRequest, apply_patch},
    server::{JmapAccount, JmapContext, MethodCall, MethodResult},
};

const HOURS: &str = "hours";

pub(super) async fn record(
    context: &JmapContext,
    account: &JmapAccount,
) -> Result<Value, MethodError> {
    let hours = context.calendar_service.working_hours(account.owner.id).await?;
    Ok(json!({ "id": SINGLETON, HOURS: hours }))
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    get_from_records(&arguments, &["id", HOURS], vec![record(&call.context, &call.account).await?])
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let before = record(&call.context, &call.account).await?;
    let mut response = set.begin_response(&state_of(std::slice::from_ref(&before)))?;
    set.create.keys().for_each(|name| response.created(name, Err(singleton_error())));
    for (id, changes) in &set.update {
        let result = match id == SINGLETON {
            true => update(call, &before, changes).await.map(|()| Value::Null),
            false => Err(SetError::not_found()),
        };
        response.updated(id, result);
    }
    set.destroy.iter().for_each(|id| response.destroyed(id, Err(singleton_error())));
    Ok(response.finish(&state_of(&[record(&call.context, &call.account).await?])))
}

async fn update(call: &MethodCall, before: &Value, changes: &Object) -> Result<(), SetError> {
    let mut record = before.as_object().cloned().unwrap_or_default();
    apply_patch(&mut record, changes)?;
    record.retain(|name, value| name != "id" || value != SINGLETON);
    check_properties(&[HOURS], &record)?;
    let hours: Option<WorkingHours> = serde_json::from_value(record.remove(HOURS).into())
        .map_err(|error| SetError::invalid_property(HOURS, error.to_string()))?;
    let service = &call.context.calendar_service;
    let stored = service.set_working_hours(call.viewer.id(), call.account.owner.id, hours).await;
    stored.map_err(|error| match error {
        WorkingHoursError::Invalid(reason) => SetError::invalid_property(HOURS, reason.to_string()),
        WorkingHoursError::Calendar(error) => error.into(),
    })
}
