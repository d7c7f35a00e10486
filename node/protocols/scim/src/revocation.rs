//! Extracts the part of a refused request that takes access away: the deactivation of a user, or
//! the removal of group members.
//!
//! RFC 7644 §3.5.2 makes a request atomic. However, a client repeats a refused request unchanged,
//! so the access would remain until somebody reads the client's log.

use std::{collections::HashSet, slice};

use serde_json::{Value, json};

use crate::{
    mapping::{items, text},
    patch::{MAX_OPERATIONS, apply_operation, field},
    schema::ResourceType,
};

/// Returns `before` with only the revocations of a PUT or PATCH request, or `None` if it has none.
pub(crate) fn revoke(
    kind: ResourceType,
    method: &str,
    body: &Value,
    before: &Value,
) -> Option<Value> {
    let name = match kind {
        ResourceType::User => "active",
        ResourceType::Group => "members",
    };
    let attribute = kind.definition().attributes.iter().find(|attribute| attribute.0 == name)?;
    let replacement = json!([{"op": "replace", "value": body}]);
    let operations = if method == "PUT" { &replacement } else { field(body, "Operations") };
    let mut requested = json!({ name: before[name] });
    for operation in items(operations).take(MAX_OPERATIONS) {
        let mut changed = requested.clone();
        if apply_operation(slice::from_ref(attribute), &mut changed, operation).is_ok() {
            requested = changed;
        }
    }
    let mut after = before.clone();
    after[name] = match kind {
        ResourceType::User => (requested[name] == false).then_some(Value::Bool(false))?,
        ResourceType::Group => remaining_members(&before[name], &requested[name]),
    };
    (after != *before).then_some(after)
}

fn remaining_members(before: &Value, requested: &Value) -> Value {
    let id = |member: &Value| text(&member["value"]).to_lowercase();
    let requested: HashSet<_> = items(requested).map(id).collect();
    items(before).filter(|member| requested.contains(&id(member))).cloned().collect()
}
