//! A user's web UI preferences: a singleton record whose properties the client defines.

use posthouse_directory::{Change, Space};
use serde_json::{Value, json};

use super::{SINGLETON, keep, singleton, state_of};
use crate::{
    codec::{Get, MethodError, Object, Set, SetError, patch},
    serve::{Answer, Call, Context, Viewer},
};

/// The maximum size of the serialised record in bytes.
const MAX: usize = 64 << 10;

fn kept(context: &Context, viewer: &Viewer) -> Object {
    let text = context.directory.document(Space::Preferences, viewer.id().0.as_bytes());
    text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

pub(super) fn record(context: &Context, viewer: &Viewer) -> Value {
    let mut record = kept(context, viewer);
    record.insert("id".to_owned(), json!(SINGLETON));
    record.into()
}

fn state(call: &Call) -> Result<String, MethodError> {
    match call.account.is_own() {
        true => Ok(state_of(&[record(&call.context, &call.viewer)])),
        false => Err(MethodError::new("accountNotSupportedByMethod", "")),
    }
}

pub(super) async fn get(call: &mut Call, arguments: Object) -> Answer {
    Ok(Get::read(&arguments)?.answer(&state(call)?, [record(&call.context, &call.viewer)]))
}

pub(super) async fn set(call: &mut Call, arguments: Object) -> Answer {
    let set = Set::read(&arguments)?;
    let mut answer = set.begin(&state(call)?)?;
    set.create.keys().for_each(|name| answer.created(name, Err(singleton())));
    for (id, changes) in &set.update {
        answer.updated(id, update(call, id, changes).await);
    }
    set.destroy.iter().for_each(|id| answer.destroyed(id, Err(singleton())));
    Ok(answer.end(&state(call)?))
}

async fn update(call: &Call, id: &str, changes: &Object) -> Result<Value, SetError> {
    if id != SINGLETON {
        return Err(SetError::not_found());
    }
    let before = kept(&call.context, &call.viewer);
    let mut record = before.clone();
    patch(&mut record, changes)?;
    if record.remove("id").is_some_and(|id| id != SINGLETON) {
        return Err(SetError::invalid("id", "cannot be changed"));
    }
    if record == before {
        return Ok(Value::Null);
    }
    let text = Value::from(record).to_string();
    // Patches can nest the record more deeply than the JSON parser accepts.
    if text.len() > MAX || serde_json::from_str::<Value>(&text).is_err() {
        return Err(SetError::new("tooLarge", format!("preferences have at most {MAX} bytes")));
    }
    let key = call.viewer.id().0.as_bytes().to_vec();
    keep(call, Change::PutDocument { space: Space::Preferences, key, value: Some(text) }).await?;
    Ok(Value::Null)
}
