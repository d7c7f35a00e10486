//! VacationResponse methods (RFC 8621 §8). The response is the web UI's out-of-office reply, which
//! is part of the Sieve script that the web UI generates.

use mail_parser::decoders::html::html_to_text;
use posthouse_filter::rules::{
    MAX_SCRIPTS, OutOfOffice, StoredScript, UserRules, WEB_UI_SCRIPT, policy_violation, scripts,
};
use serde_json::{Value, json};

use super::{
    SINGLETON, change_directory, check_properties, get_from_records, singleton_error, state_of,
    string_property,
};
use crate::{
    codec::{Object, SetError, SetRequest, apply_patch, format_utc_date, parse_date},
    server::{JmapContext, MethodCall, MethodResult, Viewer},
};

const PROPERTIES: [&str; 7] =
    ["id", "isEnabled", "fromDate", "toDate", "subject", "textBody", "htmlBody"];
const SECONDS_PER_DAY: i64 = 24 * 3600;

/// Returns the rules of the web UI's script, and whether that script is active.
fn web_ui_rules(all: &[StoredScript]) -> Option<(UserRules, bool)> {
    let script = all.iter().find(|script| script.name == WEB_UI_SCRIPT)?;
    Some((UserRules::from_script(&script.text)?, script.active))
}

pub(super) fn record(context: &JmapContext, viewer: &Viewer) -> Value {
    let (rules, active) =
        web_ui_rules(&scripts(&context.directory, viewer.id().0)).unwrap_or_default();
    let OutOfOffice { enabled, from, until, subject, text, .. } = rules.away;
    // The Sieve script evaluates dates in UTC, so each day starts at midnight UTC.
    let start_of_day = |day: &str| parse_date(&format!("{}T00:00:00Z", day.trim()));
    let non_empty = |text: String| Some(text).filter(|text| !text.is_empty());
    json!({
        "id": SINGLETON, "isEnabled": enabled && active,
        "fromDate": start_of_day(&from).map(format_utc_date), "toDate": start_of_day(&until).map(|at| format_utc_date(at + SECONDS_PER_DAY)),
        "subject": non_empty(subject), "textBody": non_empty(text), "htmlBody": null,
    })
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    get_from_records(&arguments, &PROPERTIES, vec![record(&call.context, &call.viewer)])
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let state = |call: &MethodCall| state_of(&[record(&call.context, &call.viewer)]);
    let set = SetRequest::parse(&arguments)?;
    let mut response = set.begin_response(&state(call))?;
    set.create.keys().for_each(|name| response.created(name, Err(singleton_error())));
    for (id, changes) in &set.update {
        response.updated(id, update(call, id, changes).await);
    }
    set.destroy.iter().for_each(|id| response.destroyed(id, Err(singleton_error())));
    Ok(response.finish(&state(call)))
}

/// Returns the UTC date of the time in the property `name` minus `seconds_before`, or an empty
/// string if the property is not set.
fn parse_day(requested: &Object, name: &str, seconds_before: i64) -> Result<String, SetError> {
    match string_property(requested, name)? {
        "" => Ok(String::new()),
        text => {
            let at = parse_date(text)
                .ok_or_else(|| SetError::invalid_property(name, "the value must be a date"))?;
            Ok(format_utc_date(at - seconds_before).chars().take_while(|c| *c != 'T').collect())
        }
    }
}

async fn update(call: &MethodCall, id: &str, changes: &Object) -> Result<Value, SetError> {
    if id != SINGLETON {
        return Err(SetError::not_found());
    }
    check_properties(&PROPERTIES, changes)?;
    let (directory, owner) = (&call.context.directory, call.viewer.id());
    let mut requested =
        record(&call.context, &call.viewer).as_object().cloned().unwrap_or_default();
    apply_patch(&mut requested, changes)?;
    let all = scripts(directory, owner.0);
    let known = web_ui_rules(&all);
    let is_handwritten =
        |one: &&StoredScript| if one.name == WEB_UI_SCRIPT { known.is_none() } else { one.active };
    if let Some(script) = all.iter().find(is_handwritten) {
        let text = format!(
            "the script {:?} was edited manually: add the out-of-office reply to that script",
            script.name
        );
        return Err(SetError::forbidden(text));
    }
    if known.is_none() && all.len() >= MAX_SCRIPTS {
        return Err(SetError::new(
            "overQuota",
            format!("the limit of {MAX_SCRIPTS} scripts has been reached"),
        ));
    }
    let (mut rules, active) = known.unwrap_or_default();
    let enabled = requested.get("isEnabled").and_then(Value::as_bool);
    let html = string_property(&requested, "htmlBody")?;
    let text = match html.is_empty() || !string_property(changes, "textBody")?.is_empty() {
        true => string_property(&requested, "textBody")?.to_owned(),
        false => html_to_text(html).trim().to_owned(),
    };
    rules.away = OutOfOffice {
        enabled: enabled.ok_or_else(|| {
            SetError::invalid_property("isEnabled", "the value must be true or false")
        })?,
        from: parse_day(&requested, "fromDate", 0)?,
        until: parse_day(&requested, "toDate", 1)?,
        subject: string_property(&requested, "subject")?.to_owned(),
        text,
        ..rules.away
    };
    let away = &mut rules.away;
    if !away.until.is_empty() && away.from > away.until {
        return Err(SetError::invalid_property("toDate", "the value is before fromDate"));
    }
    if away.enabled && away.text.trim().is_empty() {
        "I am away and will read your message when I am back.".clone_into(&mut away.text);
    }
    let text =
        rules.to_script().map_err(|reason| SetError::invalid_property("textBody", reason))?;
    if let Some(reason) = policy_violation(directory, owner, &text) {
        return Err(SetError::forbidden(reason));
    }
    let script =
        StoredScript { name: WEB_UI_SCRIPT.to_owned(), text, active: active || rules.away.enabled };
    change_directory(call, script.put(owner.0)).await?;
    let mut now = record(&call.context, &call.viewer).as_object().cloned().unwrap_or_default();
    now.retain(|name, value| requested.get(name).unwrap_or(&Value::Null) != value);
    Ok(if now.is_empty() { Value::Null } else { now.into() })
}
