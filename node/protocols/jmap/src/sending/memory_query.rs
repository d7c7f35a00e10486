//! Implements `/query` for types whose records are all in memory.

use std::cmp::Ordering;

use serde_json::Value;

use crate::{
    codec::{MethodError, Object, QueryRequest},
    server::MethodResult,
};

/// The maximum number of operators and conditions in a filter.
const MAX_FILTER_NODES: usize = 100;

/// Evaluates a condition, given its name and value, against a record. Returns `None` if the
/// condition is unsupported.
pub(super) type ConditionEvaluator = fn(&str, &Value, &Value) -> Option<bool>;

/// Returns whether a property is a string that contains `text`, ignoring case.
pub(super) fn contains(property: &Value, text: &Value) -> Option<bool> {
    let text = text.as_str()?.to_lowercase();
    Some(property.as_str().is_some_and(|whole| whole.to_lowercase().contains(&text)))
}

/// Returns whether `list` contains the value of a property.
pub(super) fn is_in_list(property: &Value, list: &Value) -> Option<bool> {
    Some(list.as_array()?.contains(property))
}

/// Rejects an unsupported sort, or a filter that is too large or unsupported, even if there are no
/// records to evaluate.
pub(super) fn validate(
    query: &QueryRequest,
    condition: ConditionEvaluator,
    sort_properties: &[&str],
) -> Result<(), MethodError> {
    if let Some(key) =
        query.sort.iter().find(|key| !sort_properties.contains(&key.property.as_str()))
    {
        return Err(MethodError::new("unsupportedSort", key.property.clone()));
    }
    let holds = |filter| evaluate(filter, condition, &Value::Null, &mut { MAX_FILTER_NODES });
    match query.filter.as_ref().map(holds) {
        Some(None) => Err(MethodError::new("unsupportedFilter", "")),
        _ => Ok(()),
    }
}

/// Returns whether a record matches the filter of a validated query.
pub(super) fn matches_filter(
    query: &QueryRequest,
    condition: ConditionEvaluator,
    record: &Value,
) -> bool {
    let holds = |filter| evaluate(filter, condition, record, &mut { MAX_FILTER_NODES });
    query.filter.as_ref().is_none_or(|filter| holds(filter) == Some(true))
}

fn evaluate(
    filter: &Object,
    condition: ConditionEvaluator,
    record: &Value,
    remaining: &mut usize,
) -> Option<bool> {
    *remaining = remaining.checked_sub(1)?;
    let Some(operator) = filter.get("operator") else {
        let mut given = filter.iter().filter(|(_, value)| !value.is_null());
        return given
            .try_fold(true, |all, (name, value)| Some(condition(name, value, record)? && all));
    };
    let parts = filter.get("conditions")?.as_array()?;
    let mut match_count = 0;
    for part in parts {
        match_count += usize::from(evaluate(part.as_object()?, condition, record, remaining)?);
    }
    match operator.as_str()? {
        "AND" => Some(match_count == parts.len()),
        "OR" => Some(match_count > 0),
        "NOT" => Some(match_count == 0),
        _ => None,
    }
}

/// Filters, sorts and paginates the records. The sort is stable.
pub(super) fn run(
    query: &QueryRequest,
    condition: ConditionEvaluator,
    sort_properties: &[&str],
    state: &str,
    mut records: Vec<Value>,
) -> MethodResult {
    validate(query, condition, sort_properties)?;
    records.retain(|record| matches_filter(query, condition, record));
    records.sort_by(|one, other| {
        let mut keys = query.sort.iter().map(|key| {
            let order = compare(&one[&key.property], &other[&key.property]);
            if key.is_ascending() { order } else { order.reverse() }
        });
        keys.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    });
    let ids = records.iter().filter_map(|record| record["id"].as_str().map(str::to_owned));
    query.window.paginate(state, &ids.collect::<Vec<_>>())
}

fn compare(one: &Value, other: &Value) -> Ordering {
    let key =
        |value: &Value| (value.as_bool(), value.as_u64(), value.as_str().map(str::to_lowercase));
    key(one).cmp(&key(other))
}
