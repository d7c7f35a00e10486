//! A user's web UI preferences: a singleton record whose properties the client defines.

use posthouse_directory::{Document, DocumentKey, Preferences};
use posthouse_documents::{ConditionalWrite, MailboxDocuments};
use posthouse_store::{CallResult, ModSeq};
use serde_json::{Value, json};

use super::{SINGLETON, settings_error, shared_labels, singleton_error, state_of};
use crate::{
    codec::{GetRequest, MethodError, Object, SetError, SetRequest, apply_patch},
    server::{JmapAccount, JmapContext, MethodCall, MethodResult},
};

/// The maximum size of the serialised record in bytes.
const MAX_JSON_SIZE: usize = 64 << 10;
/// How often a change is tried while others overtake it.
const MAX_ATTEMPTS: usize = 8;

/// Returns the preferences and their version.
async fn load(documents: MailboxDocuments<'_>) -> CallResult<(Object, ModSeq)> {
    let stored = documents.load(Preferences::SPACE).await?;
    let version = stored.iter().next().map_or(0, |(_, document)| document.version);
    // The defaults replace unreadable preferences, so that the user can save them again.
    let Preferences(record) = stored.get(documents.owner()).ok().flatten().unwrap_or_default();
    Ok((record, version))
}

/// Returns `None` if the account has no preferences that the viewer may read.
pub(super) async fn record(
    context: &JmapContext,
    account: &JmapAccount,
) -> Result<Option<Value>, MethodError> {
    if !account.is_own() {
        return shared_labels::record(context, account).await;
    }
    let (mut record, _) = load(context.documents(account.owner.id)).await?;
    record.insert("id".to_owned(), json!(SINGLETON));
    Ok(Some(record.into()))
}

async fn records(call: &MethodCall) -> Result<[Value; 1], MethodError> {
    let record = record(&call.context, &call.account).await?;
    Ok([record.ok_or_else(|| MethodError::new("accountNotSupportedByMethod", ""))?])
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let get = GetRequest::parse(&arguments)?;
    let records = records(call).await?;
    Ok(get.response(&state_of(&records), records))
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    // The version is read before the state, so that a change after the comparison stops the write.
    let required = match set.if_in_state {
        Some(_) => Some(load(call.context.documents(call.account.owner.id)).await?.1),
        None => None,
    };
    let mut response = set.begin_response(&state_of(&records(call).await?))?;
    set.create.keys().for_each(|name| response.created(name, Err(singleton_error())));
    for (id, changes) in &set.update {
        response.updated(id, update(call, id, changes, required).await);
    }
    set.destroy.iter().for_each(|id| response.destroyed(id, Err(singleton_error())));
    Ok(response.finish(&state_of(&records(call).await?)))
}

async fn update(
    call: &MethodCall,
    id: &str,
    changes: &Object,
    required: Option<ModSeq>,
) -> Result<Value, SetError> {
    if id != SINGLETON {
        return Err(SetError::not_found());
    }
    if !call.account.is_own() {
        shared_labels::check_patch(call, changes).await?;
    }
    for _ in 0..MAX_ATTEMPTS {
        if try_update(call, changes, required).await? {
            return Ok(Value::Null);
        }
    }
    Err(SetError::new("serverUnavailable", "the preferences are being changed elsewhere"))
}

/// Returns false if another change came first. A delegate's labels and the owner's other
/// preferences share one document, and neither must overwrite the other.
async fn try_update(
    call: &MethodCall,
    changes: &Object,
    required: Option<ModSeq>,
) -> Result<bool, SetError> {
    let documents = call.context.documents(call.account.owner.id);
    let (before, version) = load(documents).await?;
    if required.is_some_and(|required| required != version) {
        return Err(SetError::new(
            "stateMismatch",
            "the preferences were changed by another request",
        ));
    }
    let mut record = before.clone();
    apply_patch(&mut record, changes)?;
    if record.remove("id").is_some_and(|id| id != SINGLETON) {
        return Err(SetError::invalid_property("id", "the property cannot be changed"));
    }
    if record == before {
        return Ok(true);
    }
    let value = Some(serialise(record)?);
    let space = Preferences::SPACE;
    let key = documents.owner().encode();
    let write = ConditionalWrite { space, key, version, value, expires: None };
    documents.write_if(write).await.map_err(settings_error)
}

fn serialise(record: Object) -> Result<String, SetError> {
    let text = Value::from(record).to_string();
    // The result is parsed again, because patches can nest the record more deeply than the JSON
    // parser accepts, which would make the stored preferences unreadable.
    if text.len() > MAX_JSON_SIZE || serde_json::from_str::<Value>(&text).is_err() {
        return Err(SetError::new(
            "tooLarge",
            format!("the preferences exceed the limit of {MAX_JSON_SIZE} bytes"),
        ));
    }
    Ok(text)
}
