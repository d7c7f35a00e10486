//! VacationResponse methods (RFC 8621 §8). The response is the web UI's out-of-office reply, which
//! is part of the Sieve script that the web UI generates.

use mail_parser::decoders::html::html_to_text;
use posthouse_filter::rules::{Away, MAX_SCRIPTS, PAGES, Stored, UserRules, forbidden, scripts};
use serde_json::{Value, json};

use super::{SINGLETON, get_among, keep, only, singleton, state_of, text_of};
use crate::{
    codec::{Object, Set, SetError, patch, read_date, utc_date},
    serve::{Answer, Call, Context, Viewer},
};

const PROPERTIES: [&str; 7] =
    ["id", "isEnabled", "fromDate", "toDate", "subject", "textBody", "htmlBody"];
const DAY: i64 = 24 * 3600;

/// Returns the rules of the web UI's script, and whether that script is active.
fn rules(all: &[Stored]) -> Option<(UserRules, bool)> {
    let script = all.iter().find(|script| script.name == PAGES)?;
    Some((UserRules::read(&script.text)?, script.active))
}

pub(super) fn record(context: &Context, viewer: &Viewer) -> Value {
    let (rules, active) = rules(&scripts(&context.directory, viewer.id().0)).unwrap_or_default();
    let Away { enabled, from, until, subject, text, .. } = rules.away;
    // Scripts evaluate dates in UTC.
    let begin = |day: &str| read_date(&format!("{}T00:00:00Z", day.trim()));
    let some = |text: String| Some(text).filter(|text| !text.is_empty());
    json!({
        "id": SINGLETON, "isEnabled": enabled && active,
        "fromDate": begin(&from).map(utc_date), "toDate": begin(&until).map(|at| utc_date(at + DAY)),
        "subject": some(subject), "textBody": some(text), "htmlBody": null,
    })
}

pub(super) async fn get(call: &mut Call, arguments: Object) -> Answer {
    get_among(&arguments, &PROPERTIES, vec![record(&call.context, &call.viewer)])
}

pub(super) async fn set(call: &mut Call, arguments: Object) -> Answer {
    let state = |call: &Call| state_of(&[record(&call.context, &call.viewer)]);
    let set = Set::read(&arguments)?;
    let mut answer = set.begin(&state(call))?;
    set.create.keys().for_each(|name| answer.created(name, Err(singleton())));
    for (id, changes) in &set.update {
        answer.updated(id, update(call, id, changes).await);
    }
    set.destroy.iter().for_each(|id| answer.destroyed(id, Err(singleton())));
    Ok(answer.end(&state(call)))
}

/// Returns the UTC date of the time in the property `name` minus `seconds_before`, or an empty
/// string if the property is not set.
fn day(wanted: &Object, name: &str, before: i64) -> Result<String, SetError> {
    match text_of(wanted, name)? {
        "" => Ok(String::new()),
        text => {
            let at = read_date(text).ok_or_else(|| SetError::invalid(name, "is no date"))?;
            Ok(utc_date(at - before).chars().take_while(|c| *c != 'T').collect())
        }
    }
}

async fn update(call: &Call, id: &str, changes: &Object) -> Result<Value, SetError> {
    if id != SINGLETON {
        return Err(SetError::not_found());
    }
    only(&PROPERTIES, changes)?;
    let (directory, owner) = (&call.context.directory, call.viewer.id());
    let mut wanted = record(&call.context, &call.viewer).as_object().cloned().unwrap_or_default();
    patch(&mut wanted, changes)?;
    let all = scripts(directory, owner.0);
    let known = rules(&all);
    let is_by_hand = |one: &&Stored| if one.name == PAGES { known.is_none() } else { one.active };
    if let Some(script) = all.iter().find(is_by_hand) {
        let text =
            format!("the script {:?} was written by hand: put the reply into it", script.name);
        return Err(SetError::forbidden(text));
    }
    if known.is_none() && all.len() >= MAX_SCRIPTS {
        return Err(SetError::new("overQuota", format!("there are {MAX_SCRIPTS} scripts already")));
    }
    let (mut rules, active) = known.unwrap_or_default();
    let enabled = wanted.get("isEnabled").and_then(Value::as_bool);
    let html = text_of(&wanted, "htmlBody")?;
    let text = match html.is_empty() || !text_of(changes, "textBody")?.is_empty() {
        true => text_of(&wanted, "textBody")?.to_owned(),
        false => html_to_text(html).trim().to_owned(),
    };
    rules.away = Away {
        enabled: enabled.ok_or_else(|| SetError::invalid("isEnabled", "is true or false"))?,
        from: day(&wanted, "fromDate", 0)?,
        until: day(&wanted, "toDate", 1)?,
        subject: text_of(&wanted, "subject")?.to_owned(),
        text,
        ..rules.away
    };
    let away = &mut rules.away;
    if !away.until.is_empty() && away.from > away.until {
        return Err(SetError::invalid("toDate", "is before fromDate"));
    }
    if away.enabled && away.text.trim().is_empty() {
        "I am away and will read your message when I am back.".clone_into(&mut away.text);
    }
    let text = rules.write().map_err(|why| SetError::invalid("textBody", why))?;
    if let Some(why) = forbidden(directory, owner, &text) {
        return Err(SetError::forbidden(why));
    }
    let script = Stored { name: PAGES.to_owned(), text, active: active || rules.away.enabled };
    keep(call, script.put(owner.0)).await?;
    let mut now = record(&call.context, &call.viewer).as_object().cloned().unwrap_or_default();
    now.retain(|name, value| wanted.get(name).unwrap_or(&Value::Null) != value);
    Ok(if now.is_empty() { Value::Null } else { now.into() })
}
