//! Quota methods (RFC 9425).

use serde_json::{Value, json};

use super::{get_from_records, memory_query, state_of};
use crate::{
    codec::{ChangesRequest, MethodError, Object, QueryRequest},
    server::{JmapAccount, JmapContext, MethodCall, MethodResult},
};

const PROPERTIES: [&str; 10] = [
    "id",
    "resourceType",
    "used",
    "hardLimit",
    "scope",
    "name",
    "types",
    "warnLimit",
    "softLimit",
    "description",
];

pub(super) async fn records(
    context: &JmapContext,
    account: &JmapAccount,
) -> Result<Vec<Value>, MethodError> {
    // The limits come from the directory, because the store learns of a new limit only with the
    // next message.
    let (bytes, items) = context.directory.quota(&account.owner);
    if bytes.or(items).is_none() {
        return Ok(Vec::new());
    }
    let usage = context.stores.mailbox(account.mailbox()).quota().await?.usage;
    let name = context.directory.address_of(&account.owner);
    let record = |(kind, used, limit): (&str, u64, Option<u64>)| {
        Some(json!({
            "id": kind, "resourceType": kind, "used": used, "hardLimit": limit?, "scope": "account",
            "name": name.as_deref().unwrap_or(account.owner.display_name_or_login()),
            "types": ["Email", "CalendarEvent", "ContactCard"],
            "warnLimit": null, "softLimit": null, "description": null,
        }))
    };
    let both = [("octets", usage.bytes, bytes), ("count", usage.items, items)];
    Ok(both.into_iter().filter_map(record).collect())
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    get_from_records(&arguments, &PROPERTIES, records(&call.context, &call.account).await?)
}

pub(super) async fn changes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let state = state_of(&records(&call.context, &call.account).await?);
    let mut response = ChangesRequest::parse(&arguments)?.unchanged_response(&state)?;
    response["updatedProperties"] = Value::Null;
    Ok(response)
}

fn evaluate_condition(name: &str, value: &Value, record: &Value) -> Option<bool> {
    match name {
        "name" => memory_query::contains(&record[name], value),
        "scope" | "resourceType" => Some(record[name] == *value),
        "type" => Some(memory_query::is_in_list(value, &record["types"]) == Some(true)),
        _ => None,
    }
}

pub(super) async fn query(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let all = records(&call.context, &call.account).await?;
    memory_query::run(
        &QueryRequest::parse(&arguments)?,
        evaluate_condition,
        &["name", "used"],
        &state_of(&all),
        all,
    )
}
