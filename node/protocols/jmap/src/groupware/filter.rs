//! Query filters (RFC 8620 §5.5), represented as trees of single conditions.

use serde_json::Value;

use crate::codec::{MethodError, Object};

/// The maximum number of conditions and operators in one filter.
const MAX_FILTER_NODES: usize = 100;

pub(super) enum Filter<C> {
    And(Vec<Self>),
    Or(Vec<Self>),
    Not(Vec<Self>),
    Condition(C),
}

/// Parses a condition from its name and value. Returns `None` if the condition is unsupported or
/// invalid.
type ConditionParser<'r, C> = &'r dyn Fn(&str, &Value) -> Option<C>;

impl<C> Filter<C> {
    pub(super) fn parse(
        filter: Option<&Object>,
        condition: ConditionParser<'_, C>,
    ) -> Result<Self, MethodError> {
        filter
            .map_or(Ok(Self::And(Vec::new())), |filter| Self::parse_node(filter, condition, &mut 0))
    }

    fn parse_node(
        filter: &Object,
        condition: ConditionParser<'_, C>,
        count: &mut usize,
    ) -> Result<Self, MethodError> {
        let unsupported = |reason: String| MethodError::new("unsupportedFilter", reason);
        *count += filter.len().max(1);
        if *count > MAX_FILTER_NODES {
            return Err(unsupported(format!("more than {MAX_FILTER_NODES} conditions")));
        }
        let Some(operator) = filter.get("operator") else {
            let one = |(name, value): (&String, &Value)| {
                condition(name, value).map(Self::Condition).ok_or_else(|| {
                    unsupported(format!("{name} is unknown or has an invalid value"))
                })
            };
            let all = filter.iter().filter(|(_, value)| !value.is_null());
            return all.map(one).collect::<Result<_, _>>().map(Self::And);
        };
        let invalid = || {
            MethodError::invalid_arguments(
                "operator must be AND, OR or NOT, and requires conditions",
            )
        };
        let parts = filter.get("conditions").and_then(Value::as_array).ok_or_else(invalid)?.iter();
        let parts = parts
            .map(|part| Self::parse_node(part.as_object().ok_or_else(invalid)?, condition, count));
        let parts = parts.collect::<Result<_, _>>()?;
        match operator.as_str() {
            Some("AND") => Ok(Self::And(parts)),
            Some("OR") => Ok(Self::Or(parts)),
            Some("NOT") => Ok(Self::Not(parts)),
            _ => Err(invalid()),
        }
    }

    pub(super) fn matches(&self, predicate: &dyn Fn(&C) -> bool) -> bool {
        match self {
            Self::And(parts) => parts.iter().all(|part| part.matches(predicate)),
            Self::Or(parts) => parts.iter().any(|part| part.matches(predicate)),
            Self::Not(parts) => !parts.iter().any(|part| part.matches(predicate)),
            Self::Condition(condition) => predicate(condition),
        }
    }

    /// Returns the conditions that every result must satisfy. Callers use them to narrow the
    /// search.
    pub(super) fn required_conditions(&self) -> Vec<&C> {
        match self {
            Self::And(parts) => parts.iter().flat_map(Self::required_conditions).collect(),
            Self::Condition(condition) => vec![condition],
            Self::Or(_) | Self::Not(_) => Vec::new(),
        }
    }
}

/// Parses a condition value that is a folder id or an array of folder ids.
pub(super) fn parse_folder_ids(
    call: &crate::server::MethodCall,
    value: &Value,
) -> Option<Vec<String>> {
    let all = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    all.iter().map(|id| Some(call.resolve_id(id.as_str()?).to_owned())).collect()
}
