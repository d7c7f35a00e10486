//! Applies request bodies to the attributes of a resource (RFC 7644 §3.5.2).
//!
//! POST and PUT add their body to an empty resource, so that all methods accept the same input.
//! The result has the names and types of the schema. Unknown attributes are ignored, because an
//! error would also block a deactivation in the same request.

use std::collections::HashSet;

use serde_json::{Map, Value, json};

use crate::{
    error::{Result, ScimError},
    filter::{Step, parse_path},
    schema::{Attribute, ResourceType, Type},
};

/// The maximum number of operations in one PATCH request.
pub(crate) const MAX_OPERATIONS: usize = 1_000;
/// The maximum length of a string, in bytes. The directory has the same limit.
const MAX_STRING_LEN: usize = 1_024;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Op {
    Add,
    Replace,
    Remove,
}

/// Returns the attributes in the body of a POST or PUT request.
pub(crate) fn from_body(kind: ResourceType, body: &Value) -> Result<Value> {
    let mut resource = json!({});
    apply(Op::Add, kind.definition().attributes, &mut resource, &[], body)?;
    prune(&mut resource);
    Ok(resource)
}

/// Returns the attributes after the operations in the body of a PATCH request.
pub(crate) fn patch(kind: ResourceType, mut resource: Value, body: &Value) -> Result<Value> {
    let operations = field(body, "Operations").as_array();
    let operations = operations.filter(|all| (1..=MAX_OPERATIONS).contains(&all.len()));
    let message = format!("Operations must be a list of 1 to {MAX_OPERATIONS} operations.");
    for operation in operations.ok_or_else(|| ScimError::bad_request("invalidSyntax", message))? {
        apply_operation(kind.definition().attributes, &mut resource, operation)?;
    }
    prune(&mut resource);
    let key = kind.definition().key;
    if resource[key].is_null() {
        return Err(ScimError::bad_request("mutability", format!("{key} cannot be removed.")));
    }
    Ok(resource)
}

/// Applies one PATCH operation to these attributes. After an error, `resource` is incomplete.
pub(crate) fn apply_operation(
    attributes: &[Attribute],
    resource: &mut Value,
    operation: &Value,
) -> Result<()> {
    let op = match field(operation, "op").as_str().map(str::to_ascii_lowercase).as_deref() {
        Some("add") => Op::Add,
        Some("replace") => Op::Replace,
        Some("remove") => Op::Remove,
        _ => {
            return Err(ScimError::bad_request(
                "invalidSyntax",
                "op must be add, replace or remove.",
            ));
        }
    };
    let path = match field(operation, "path") {
        Value::String(path) => parse_path(path)?,
        Value::Null if op != Op::Remove => Vec::new(),
        _ => return Err(ScimError::bad_request("noTarget", "The operation requires a path.")),
    };
    apply(op, attributes, resource, &path, field(operation, "value"))
}

/// Returns a member of a JSON object, ignoring the case of its name (RFC 7643 §2.1).
pub(crate) fn field<'a>(object: &'a Value, name: &str) -> &'a Value {
    let mut fields = object.as_object().into_iter().flatten();
    fields.find(|(key, _)| key.eq_ignore_ascii_case(name)).map_or(&Value::Null, |(_, value)| value)
}

/// Applies an operation to `target`, which is a complex value with these attributes, or null.
fn apply(
    op: Op,
    attributes: &[Attribute],
    target: &mut Value,
    path: &[Step],
    value: &Value,
) -> Result<()> {
    let Some((step, rest)) = path.split_first() else {
        // Entra ID uses whole paths as keys, such as `name.givenName`.
        for (key, value) in complex_value(value, attributes)? {
            apply(op, attributes, target, &parse_path(&key)?, &value)?;
        }
        return Ok(());
    };
    let known = attributes.iter().find(|attribute| attribute.0.eq_ignore_ascii_case(&step.name));
    let Some(&Attribute(name, kind)) = known else {
        tracing::debug!(target: "debug", attribute = step.name, "SCIM: ignored an attribute");
        return Ok(());
    };
    let (slot, clears) = (&mut target[name], op == Op::Remove || value.is_null());
    match kind {
        Type::List(attributes) => {
            let mut items = if let Value::Array(items) = slot.take() { items } else { Vec::new() };
            let primary = items.iter().find(|item| item["primary"] == true).cloned();
            match step.filter.0.is_empty() && rest.is_empty() {
                true => apply_to_list(op, attributes, &mut items, value)?,
                false => apply_to_matches(op, attributes, &mut items, (step, rest), value)?,
            }
            // A new primary value replaces the previous one.
            if items.iter().any(|item| item["primary"] == true && Some(item) != primary.as_ref()) {
                let previous = items.iter_mut().filter(|item| Some(&**item) == primary.as_ref());
                previous.for_each(|item| item["primary"] = false.into());
            }
            *slot = items.into();
        }
        _ if clears && rest.is_empty() => *slot = Value::Null,
        Type::Complex(attributes) => apply(op, attributes, slot, rest, value)?,
        _ if !rest.is_empty() => {
            return Err(ScimError::bad_request("invalidPath", format!("{name} is not complex.")));
        }
        Type::Boolean => *slot = boolean(name, value)?.into(),
        Type::String | Type::Reference => *slot = string(name, value)?.into(),
    }
    Ok(())
}

/// Applies an operation to a multi-valued attribute as a whole.
fn apply_to_list(
    op: Op,
    attributes: &[Attribute],
    items: &mut Vec<Value>,
    value: &Value,
) -> Result<()> {
    if op == Op::Replace || (op == Op::Remove && value.is_null()) {
        items.clear();
    }
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    let mut given = Vec::new();
    for value in values.iter().filter(|value| !value.is_null()) {
        let mut item = json!({});
        apply(Op::Add, attributes, &mut item, &[], value)?;
        given.push(item);
    }
    if op == Op::Remove {
        // Entra ID lists the members to remove in the value instead of the path.
        let key = |item: &Value| item["value"].as_str().map(str::to_lowercase);
        let removed: HashSet<_> = given.iter().map(key).collect();
        items.retain(|item| !removed.contains(&key(item)));
    } else {
        items.append(&mut given);
    }
    Ok(())
}

/// Applies an operation to the values of a multi-valued attribute that match the step's filter.
fn apply_to_matches(
    op: Op,
    attributes: &[Attribute],
    items: &mut Vec<Value>,
    (step, rest): (&Step, &[Step]),
    value: &Value,
) -> Result<()> {
    let clears = op == Op::Remove || value.is_null();
    if clears && rest.is_empty() {
        items.retain(|item| !step.filter.matches(item));
    } else if !clears && !items.iter().any(|item| step.filter.matches(item)) {
        // Entra ID expects `emails[type eq "work"].value` to create the work address.
        let mut item = json!({});
        for condition in &step.filter.0 {
            apply(Op::Add, attributes, &mut item, &condition.path, &json!(condition.value))?;
        }
        items.push(item);
    }
    let mut matches = items.iter_mut().filter(|item| step.filter.matches(item));
    matches.try_for_each(|item| apply(op, attributes, item, rest, value))
}

/// Returns the members of a complex value. Entra ID sends `manager` as a string or as a list.
fn complex_value(value: &Value, attributes: &[Attribute]) -> Result<Map<String, Value>> {
    match value {
        Value::Object(members) => Ok(members.clone()),
        Value::Array(items) if items.len() == 1 => complex_value(&items[0], attributes),
        Value::String(_) if attributes.iter().any(|attribute| attribute.0 == "value") => {
            Ok(Map::from_iter([("value".to_owned(), value.clone())]))
        }
        _ => Err(ScimError::invalid_value("A complex value must be a JSON object.")),
    }
}

/// Reads a Boolean value. Entra ID also sends the strings `"True"` and `"False"`.
fn boolean(name: &str, value: &Value) -> Result<bool> {
    let flag = value.as_bool().or_else(|| value.as_str()?.to_ascii_lowercase().parse().ok());
    flag.ok_or_else(|| ScimError::invalid_value(format!("{name} must be true or false.")))
}

fn string<'a>(name: &str, value: &'a Value) -> Result<&'a str> {
    value.as_str().filter(|text| text.len() <= MAX_STRING_LEN).ok_or_else(|| {
        let detail = format!("{name} must be a string of at most {MAX_STRING_LEN} bytes.");
        ScimError::invalid_value(detail)
    })
}

/// Removes duplicates and unassigned values (RFC 7643 §2.5). Returns whether anything remains.
pub(crate) fn prune(value: &mut Value) -> bool {
    match value {
        Value::Object(members) => {
            members.retain(|_, member| prune(member));
            !members.is_empty()
        }
        Value::Array(items) => {
            let mut seen = HashSet::new();
            items.retain_mut(|item| prune(item) && seen.insert(item.clone()));
            !items.is_empty()
        }
        _ => !value.is_null(),
    }
}
