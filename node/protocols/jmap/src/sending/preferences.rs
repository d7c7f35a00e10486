//! A user's web UI preferences: a singleton record whose properties the client defines.

use posthouse_directory::{Change, DocumentSpace, Preferences};
use posthouse_store::CallResult;
use serde_json::{Value, json};

use super::{SINGLETON, change_settings, singleton_error, state_of};
use crate::{
    codec::{GetRequest, MethodError, Object, SetError, SetRequest, apply_patch},
    server::{JmapContext, MethodCall, MethodResult, Viewer},
};

/// The maximum size of the serialised record in bytes.
const MAX_JSON_SIZE: usize = 64 << 10;

async fn load(context: &JmapContext, viewer: &Viewer) -> CallResult<Object> {
    // The defaults replace unreadable preferences, so that the user can save them again.
    Ok(context.documents(viewer.id()).get::<Preferences>(viewer.id()).await?.unwrap_or_default().0)
}

pub(super) async fn record(context: &JmapContext, viewer: &Viewer) -> CallResult<Value> {
    let mut record = load(context, viewer).await?;
    record.insert("id".to_owned(), json!(SINGLETON));
    Ok(record.into())
}

async fn own_record(call: &MethodCall) -> Result<[Value; 1], MethodError> {
    match call.account.is_own() {
        true => Ok([record(&call.context, &call.viewer).await?]),
        false => Err(MethodError::new("accountNotSupportedByMethod", "")),
    }
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let get = GetRequest::parse(&arguments)?;
    let records = own_record(call).await?;
    Ok(get.response(&state_of(&records), records))
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let mut response = set.begin_response(&state_of(&own_record(call).await?))?;
    set.create.keys().for_each(|name| response.created(name, Err(singleton_error())));
    for (id, changes) in &set.update {
        response.updated(id, update(call, id, changes).await);
    }
    set.destroy.iter().for_each(|id| response.destroyed(id, Err(singleton_error())));
    Ok(response.finish(&state_of(&own_record(call).await?)))
}

async fn update(call: &MethodCall, id: &str, changes: &Object) -> Result<Value, SetError> {
    if id != SINGLETON {
        return Err(SetError::not_found());
    }
    let before = load(&call.context, &call.viewer).await?;
    let mut record = before.clone();
    apply_patch(&mut record, changes)?;
    if record.remove("id").is_some_and(|id| id != SINGLETON) {
        return Err(SetError::invalid_property("id", "the property cannot be changed"));
    }
    if record == before {
        return Ok(Value::Null);
    }
    let text = Value::from(record).to_string();
    // The result is parsed again, because patches can nest the record more deeply than the JSON
    // parser accepts, which would make the stored preferences unreadable.
    if text.len() > MAX_JSON_SIZE || serde_json::from_str::<Value>(&text).is_err() {
        return Err(SetError::new(
            "tooLarge",
            format!("the preferences exceed the limit of {MAX_JSON_SIZE} bytes"),
        ));
    }
    let key = call.viewer.id().0.as_bytes().to_vec();
    change_settings(
        call,
        Change::PutDocument { space: DocumentSpace::Preferences, key, value: Some(text) },
    )
    .await?;
    Ok(Value::Null)
}
