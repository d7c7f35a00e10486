//! `PushSubscription/get` and `PushSubscription/set` (RFC 8620 §7.2). Subscriptions belong to a
//! credential rather than to an account, so these methods have no `accountId` and no state.

use posthouse_cluster::Timestamp;
use posthouse_push::{Endpoint, PushError, Subscriber, Subscription, SubscriptionOptions};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::{
    codec::{
        GetRequest, MethodError, Object, SetError, SetRequest, apply_patch, format_utc_date,
        parse_date,
    },
    sending::check_properties,
    server::{JmapAccount, MethodCall, MethodResult},
};

const READABLE: &[&str] = &[
    "id",
    "deviceClientId",
    "verificationCode",
    "expires",
    "types",
    "includeDetails",
    "timeZone",
    "mailAccountIds",
];
const UPDATABLE: &[&str] =
    &["verificationCode", "expires", "types", "includeDetails", "timeZone", "mailAccountIds"];
const IMMUTABLE: &[&str] = &["deviceClientId", "url", "keys"];
/// The properties of `urn:posthouse:jmap`, which are returned only when requested by name.
const EXTENSIONS: &[&str] = &["includeDetails", "timeZone", "mailAccountIds"];

pub(super) fn format_id(id: Uuid) -> String {
    format!("p{}", id.simple())
}

fn parse_id(call: &MethodCall, id: &str) -> Result<Uuid, SetError> {
    let id = call.resolve_id(id);
    let parsed = id.strip_prefix('p').and_then(|digits| Uuid::try_parse(digits).ok());
    parsed.filter(|parsed| format_id(*parsed) == id).ok_or_else(SetError::not_found)
}

fn subscriber(call: &MethodCall) -> Subscriber {
    let viewer = &call.viewer;
    Subscriber {
        identity: viewer.identity.clone(),
        address: viewer.client,
        session: viewer.session,
    }
}

fn format_time(time: Timestamp) -> String {
    format_utc_date(time.seconds() as i64)
}

fn record(id: Uuid, subscription: &Subscription) -> Object {
    let options = &subscription.options;
    let code = subscription.is_verified.then_some(&subscription.verification_code);
    let accounts =
        Vec::from_iter(options.mail_accounts.iter().copied().map(JmapAccount::format_id));
    let properties = [
        ("id", json!(format_id(id))),
        ("deviceClientId", json!(subscription.device_client_id)),
        ("verificationCode", json!(code)),
        ("expires", json!(format_time(options.expires))),
        ("types", json!(options.types)),
        ("includeDetails", json!(options.include_details)),
        ("timeZone", json!(options.time_zone)),
        ("mailAccountIds", json!(accounts)),
    ];
    properties.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn without(mut object: Value, names: &[&str]) -> Value {
    if let Some(all) = object.as_object_mut() {
        all.retain(|name, _| !names.contains(&name.as_str()));
    }
    object
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let get = GetRequest::parse(&arguments)?;
    if get.properties.iter().flatten().any(|name| name == "url" || name == "keys") {
        return Err(MethodError::new("forbidden", "the URL and the keys are never returned"));
    }
    get.check_properties(READABLE)?;
    let hidden: &[&str] = if get.properties.is_some() { &[] } else { EXTENSIONS };
    let all = call.context.push_service.list(&subscriber(call)).await?;
    let records = all.iter().map(|(id, one)| without(Value::Object(record(*id, one)), hidden));
    Ok(without(get.response("", records), &["state"]))
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let set = SetRequest::parse(&arguments)?;
    let mut response = set.begin_response("")?;
    for (name, submitted) in &set.create {
        let outcome = create(call, submitted).await;
        if let Some(id) = outcome.as_ref().ok().and_then(|created| created["id"].as_str()) {
            call.created_ids.insert(name.clone(), id.to_owned());
        }
        response.created(name, outcome);
    }
    for (id, patch) in &set.update {
        response.updated(id, update(call, id, patch).await);
    }
    for id in &set.destroy {
        response.destroyed(id, destroy(call, id).await);
    }
    Ok(without(response.finish(""), &["oldState", "newState"]))
}

async fn create(call: &MethodCall, submitted: &Object) -> Result<Value, SetError> {
    check_properties(&[UPDATABLE, IMMUTABLE].concat(), submitted)?;
    if property::<String>(submitted, "verificationCode")?.is_some() {
        return Err(SetError::invalid_property("verificationCode", "the value must be null"));
    }
    let client_id: String = property(submitted, "deviceClientId")?.unwrap_or_default();
    let url: String = property(submitted, "url")?.unwrap_or_default();
    let endpoint = Endpoint { url, keys: property(submitted, "keys")? };
    let (subscriber, options) = (subscriber(call), parse_options(submitted)?);
    let service = &call.context.push_service;
    let (id, expires) = service.create(&subscriber, client_id, endpoint, options).await?;
    Ok(json!({ "id": format_id(id), "expires": format_time(expires) }))
}

async fn update(call: &MethodCall, id: &str, patch: &Object) -> Result<Value, SetError> {
    let (subscriber, id) = (subscriber(call), parse_id(call, id)?);
    let service = &call.context.push_service;
    let mut patched = record(id, &service.find(&subscriber, id).await?);
    check_properties(UPDATABLE, patch)?;
    apply_patch(&mut patched, patch)?;
    let (options, code) = (parse_options(&patched)?, property(&patched, "verificationCode")?);
    let requested = options.expires;
    let expires = service.update(&subscriber, id, options, code).await?;
    Ok(if expires == requested { Value::Null } else { json!({ "expires": format_time(expires) }) })
}

async fn destroy(call: &MethodCall, id: &str) -> Result<(), SetError> {
    let (subscriber, id) = (subscriber(call), parse_id(call, id)?);
    Ok(call.context.push_service.destroy(&subscriber, id).await?)
}

fn parse_options(record: &Object) -> Result<SubscriptionOptions, SetError> {
    let expires = match property::<String>(record, "expires")? {
        None => u64::MAX,
        Some(text) => {
            let invalid = || SetError::invalid_property("expires", "the value must be a UTCDate");
            parse_date(&text).ok_or_else(invalid)?.max(0).unsigned_abs().saturating_mul(1000)
        }
    };
    let accounts: Vec<String> = property(record, "mailAccountIds")?.unwrap_or_default();
    let accounts: Option<_> = accounts.iter().map(|id| JmapAccount::parse_id(id)).collect();
    let invalid = || SetError::invalid_property("mailAccountIds", "an account id is invalid");
    Ok(SubscriptionOptions {
        types: property(record, "types")?,
        expires: Timestamp(expires),
        include_details: property(record, "includeDetails")?.unwrap_or(false),
        time_zone: property(record, "timeZone")?,
        mail_accounts: accounts.ok_or_else(invalid)?,
    })
}

/// Returns a property, or `None` if it is absent or null.
fn property<T: DeserializeOwned>(record: &Object, name: &str) -> Result<Option<T>, SetError> {
    serde_json::from_value(record.get(name).cloned().unwrap_or_default())
        .map_err(|_| SetError::invalid_property(name, "the value has the wrong type"))
}

impl From<PushError> for SetError {
    fn from(error: PushError) -> Self {
        match error {
            PushError::Disabled => Self::forbidden(error.to_string()),
            PushError::NotFound => Self::not_found(),
            PushError::TooMany => Self::new("overQuota", error.to_string()),
            PushError::Invalid(name, reason) => Self::invalid_property(name, reason),
            PushError::Directory(_) | PushError::Store(_) => {
                Self::new("serverUnavailable", error.to_string())
            }
        }
    }
}
