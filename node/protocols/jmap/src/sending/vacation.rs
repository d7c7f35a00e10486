//! VacationResponse methods (RFC 8621 §8). The response is the web UI's out-of-office reply, which
//! is part of the Sieve script that the web UI generates.

use posthouse_directory::Actor;
use posthouse_filter::rules::{
    MAX_SCRIPTS, OutOfOffice, OutOfOfficeError, out_of_office, set_out_of_office, user_scripts,
};
use posthouse_store::CallResult;
use serde_json::{Value, json};

use super::{
    SINGLETON, check_properties, get_from_records, settings_error, singleton_error, state_of,
    string_property,
};
use crate::{
    codec::{Object, SetError, SetRequest, apply_patch, format_utc_date, parse_date},
    server::{JmapAccount, JmapContext, MethodCall, MethodResult},
};

const PROPERTIES: [&str; 7] =
    ["id", "isEnabled", "fromDate", "toDate", "subject", "textBody", "htmlBody"];

pub(super) async fn record(context: &JmapContext, account: &JmapAccount) -> CallResult<Value> {
    Ok(to_record(out_of_office(&user_scripts(context.documents(account.owner.id)).await?)))
}

fn to_record(reply: OutOfOffice) -> Value {
    let (from, to) = reply.period();
    let OutOfOffice { enabled, subject, text, html, .. } = reply;
    let non_empty = |text: String| Some(text).filter(|text| !text.is_empty());
    json!({
        "id": SINGLETON, "isEnabled": enabled,
        "fromDate": from.map(format_utc_date), "toDate": to.map(format_utc_date),
        "subject": non_empty(subject), "textBody": non_empty(text), "htmlBody": html,
    })
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    get_from_records(&arguments, &PROPERTIES, vec![record(&call.context, &call.account).await?])
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let mut response =
        set.begin_response(&state_of(&[record(&call.context, &call.account).await?]))?;
    set.create.keys().for_each(|name| response.created(name, Err(singleton_error())));
    for (id, changes) in &set.update {
        response.updated(id, update(call, id, changes).await);
    }
    set.destroy.iter().for_each(|id| response.destroyed(id, Err(singleton_error())));
    Ok(response.finish(&state_of(&[record(&call.context, &call.account).await?])))
}

/// Returns the time in the property `name`, or `None` if the property is not set.
fn parse_time(requested: &Object, name: &str) -> Result<Option<i64>, SetError> {
    match string_property(requested, name)? {
        "" => Ok(None),
        text => parse_date(text)
            .map(Some)
            .ok_or_else(|| SetError::invalid_property(name, "the value must be a date")),
    }
}

fn set_error(error: OutOfOfficeError) -> SetError {
    match error {
        OutOfOfficeError::Forbidden(reason) => SetError::forbidden(reason),
        OutOfOfficeError::TooManyScripts => SetError::new(
            "overQuota",
            format!("the limit of {MAX_SCRIPTS} scripts has been reached"),
        ),
        OutOfOfficeError::InvalidPeriod => {
            SetError::invalid_property("toDate", "the value must be after fromDate")
        }
        OutOfOfficeError::InvalidText(reason) => SetError::invalid_property("textBody", reason),
    }
}

async fn update(call: &MethodCall, id: &str, changes: &Object) -> Result<Value, SetError> {
    if id != SINGLETON {
        return Err(SetError::not_found());
    }
    check_properties(&PROPERTIES, changes)?;
    let (directory, owner) = (&call.context.directory, call.account.owner.id);
    let scripts = user_scripts(call.context.documents(owner)).await?;
    let mut requested = to_record(out_of_office(&scripts)).as_object().cloned().unwrap_or_default();
    apply_patch(&mut requested, changes)?;
    let enabled = requested.get("isEnabled").and_then(Value::as_bool);
    // If the patch sets only the HTML version, the empty text is replaced with one derived from it.
    let is_html_only =
        !string_property(changes, "htmlBody")?.is_empty() && !changes.contains_key("textBody");
    let text = if is_html_only { "" } else { string_property(&requested, "textBody")? };
    let mut reply = OutOfOffice {
        enabled: enabled.ok_or_else(|| {
            SetError::invalid_property("isEnabled", "the value must be true or false")
        })?,
        subject: string_property(&requested, "subject")?.to_owned(),
        text: text.to_owned(),
        html: Some(string_property(&requested, "htmlBody")?.to_owned()),
        ..out_of_office(&scripts)
    };
    reply.check_html_size().map_err(|reason| SetError::invalid_property("htmlBody", reason))?;
    reply.set_period(parse_time(&requested, "fromDate")?, parse_time(&requested, "toDate")?);
    let change = set_out_of_office(directory, owner, &scripts, reply).map_err(set_error)?;
    // The rules share the reply's script, and keep their authors.
    let actor = Actor::Account(call.viewer.identity.authenticated_user().id);
    call.context.documents(owner).change(actor, change).await.map_err(settings_error)?;
    let mut now =
        record(&call.context, &call.account).await?.as_object().cloned().unwrap_or_default();
    now.retain(|name, value| requested.get(name).unwrap_or(&Value::Null) != value);
    Ok(if now.is_empty() { Value::Null } else { now.into() })
}
