//! `SieveScript/set` and `SieveScript/validate`, which read the script from a blob.

use posthouse_directory::Change;
use posthouse_filter::rules::{
    MAX_SCRIPT_SIZE, MAX_SCRIPTS, SieveScript, StoredScript, policy_violation, user_scripts,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{ScriptDocument, load_scripts, state};
use crate::{
    codec::{MethodError, Object, SetError, SetRequest, SetResponse, parse_arguments},
    mail::{MailAccount, blobs},
    sending::{change_scripts, check_properties, string_property},
    server::{MethodCall, MethodResult},
};

/// Reads a blob and returns its text if it is a valid script that the viewer is allowed to use.
async fn read_valid_script(call: &MethodCall, blob: &str) -> Result<String, SetError> {
    let bytes = blobs::read(&MailAccount::from_call(call).await?, call.resolve_id(blob)).await?;
    let bytes =
        bytes.ok_or_else(|| SetError::new("blobNotFound", "").with("notFound", json!([blob])))?;
    if bytes.len() > MAX_SCRIPT_SIZE {
        return Err(SetError::new(
            "tooLarge",
            format!("the script exceeds the limit of {MAX_SCRIPT_SIZE} bytes"),
        ));
    }
    let invalid = |reason: String| SetError::new("invalidSieve", reason);
    let text = String::from_utf8(bytes.to_vec())
        .map_err(|_| invalid("the script is not valid UTF-8".into()))?;
    SieveScript::compile(&text).map_err(invalid)?;
    let scripts = user_scripts(call.context.documents(call.account.owner.id)).await?;
    let allowed = call.account.check_forwards(&call.context.directory, &scripts, &text);
    allowed.map_err(|error| invalid(error.to_string()))?;
    match policy_violation(&call.context.directory, call.account.owner.id, &scripts, &text) {
        Some(reason) => Err(invalid(reason)),
        None => Ok(text),
    }
}

pub(crate) async fn validate(call: &mut MethodCall, arguments: Object) -> MethodResult {
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct ValidateRequest {
        blob_id: String,
    }
    let ValidateRequest { blob_id } = parse_arguments(&arguments)?;
    Ok(json!({ "error": read_valid_script(call, &blob_id).await.err().map(|error| error.0) }))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ActivationArguments {
    on_success_activate_script: Option<String>,
    on_success_deactivate_script: Option<bool>,
}

pub(crate) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let access = call.account.check_script_access();
    access.map_err(|error| MethodError::new("forbidden", error.to_string()))?;
    let (set, activation): (_, ActivationArguments) =
        (SetRequest::parse(&arguments)?, parse_arguments(&arguments)?);
    let mut response = set.begin_response(&state(call).await?)?;
    let (mut created, mut updated, mut has_failed) = (Vec::new(), Vec::new(), false);
    for (name, new) in &set.create {
        let outcome = save_script(call, None, new).await;
        if let Some(id) = outcome.as_ref().ok().and_then(|record| record["id"].as_str()) {
            call.created_ids.insert(name.clone(), id.to_owned());
        }
        has_failed |= outcome.is_err();
        created.push((name, outcome));
    }
    for (id, changes) in &set.update {
        let outcome = save_script(call, Some(call.resolve_id(id)), changes).await;
        has_failed |= outcome.is_err();
        updated.push((call.resolve_id(id).to_owned(), outcome));
    }
    for id in &set.destroy {
        let outcome = destroy(call, call.resolve_id(id)).await;
        has_failed |= outcome.is_err();
        response.destroyed(id, outcome);
    }
    let toggled = if has_failed {
        Vec::new()
    } else {
        let all = load_scripts(&call.context, &call.account).await?;
        apply_activation(call, all, &activation, &mut response).await
    };
    for (id, is_active) in toggled {
        let created_results = created.iter_mut().map(|one| &mut one.1);
        let results = created_results.chain(updated.iter_mut().map(|one| &mut one.1));
        match results.flatten().find(|record| record["id"] == id) {
            Some(record) => record["isActive"] = json!(is_active),
            None => updated.push((id, Ok(json!({ "isActive": is_active })))),
        }
    }
    created.into_iter().for_each(|(name, outcome)| response.created(name, outcome));
    updated.into_iter().for_each(|(id, outcome)| response.updated(&id, outcome));
    Ok(response.finish(&state(call).await?))
}

/// Activates and deactivates scripts atomically. Returns the id and the new `isActive` value of
/// each script that changed.
async fn apply_activation(
    call: &MethodCall,
    mut all: Vec<ScriptDocument>,
    activation: &ActivationArguments,
    response: &mut SetResponse,
) -> Vec<(String, bool)> {
    let next = activation.on_success_activate_script.as_deref().map(|id| call.resolve_id(id));
    let next = next.filter(|id| all.iter().any(|one| one.id == *id));
    if next.is_none() && activation.on_success_deactivate_script != Some(true) {
        return Vec::new();
    }
    all.retain(|one| one.script.active != (Some(one.id.as_str()) == next));
    all.iter_mut().for_each(|one| one.script.active = !one.script.active);
    match change_scripts(call, Change::All(all.iter().map(|one| one.put(&call.account)).collect()))
        .await
    {
        Ok(()) => all.into_iter().map(|one| (one.id, one.script.active)).collect(),
        Err(error) => {
            all.iter().for_each(|one| response.updated(&one.id, Err(error.clone())));
            Vec::new()
        }
    }
}

/// Creates a script, or updates the script with the given id.
async fn save_script(
    call: &MethodCall,
    id: Option<&str>,
    given: &Object,
) -> Result<Value, SetError> {
    let (all, owner) = (load_scripts(&call.context, &call.account).await?, call.account.owner.id);
    let before = id.map(|id| all.iter().find(|one| one.id == id).ok_or_else(SetError::not_found));
    let before = before.transpose()?;
    if before.is_none() && all.len() >= MAX_SCRIPTS {
        return Err(SetError::new(
            "overQuota",
            format!("the limit of {MAX_SCRIPTS} scripts has been reached"),
        ));
    }
    let id = format!("r{:032x}", call.context.env.random.u128());
    let mut new = before.cloned().unwrap_or(ScriptDocument { script: StoredScript::default(), id });
    let (record, mut given) = (new.record(), given.clone());
    given.retain(|name, value| {
        before.is_none() && name == "name" || record.get(name) != Some(value)
    });
    check_properties(&["name", "blobId"], &given)?;
    match string_property(&given, "name")? {
        "" if before.is_none() => new.script.name = format!("Script {}", &new.id[1..9]),
        "" => {}
        name if StoredScript::is_valid_name(name) => name.clone_into(&mut new.script.name),
        _ => return Err(SetError::invalid_property("name", "invalid script name")),
    }
    if let Some(other) =
        all.iter().find(|one| one.script.name == new.script.name && one.id != new.id)
    {
        return Err(SetError::new("alreadyExists", "").with("existingId", json!(other.id)));
    }
    match string_property(&given, "blobId")? {
        "" if before.is_none() => {
            return Err(SetError::invalid_property("blobId", "the property is required"));
        }
        "" => {}
        blob => new.script.text = read_valid_script(call, blob).await?,
    }
    let renamed = before.filter(|one| one.script.name != new.script.name);
    let changes = renamed.map(|one| one.script.remove(owner.0)).into_iter();
    change_scripts(call, Change::All(changes.chain([new.put(&call.account)]).collect())).await?;
    if new.script.text.to_ascii_lowercase().contains("redirect") {
        let address = call.viewer.client;
        let actor = &call.viewer.identity.authenticated_user().name;
        tracing::info!(target: "security", account = ?owner.0, %actor, %address, "new mail rule forwards mail");
    }
    Ok(new.record())
}

async fn destroy(call: &MethodCall, id: &str) -> Result<(), SetError> {
    let all = load_scripts(&call.context, &call.account).await?;
    match all.iter().find(|one| one.id == id).ok_or_else(SetError::not_found)? {
        one if one.script.active => {
            Err(SetError::new("sieveIsActive", "the active script cannot be deleted"))
        }
        one => change_scripts(call, one.script.remove(call.account.owner.id.0)).await,
    }
}
