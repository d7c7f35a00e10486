//! Query filters (RFC 8620 §5.5), represented as trees of single conditions.

use serde_json::Value;

use crate::codec::{MethodError, Object};

/// The maximum number of conditions and operators in one filter.
const MAX: usize = 100;

pub(super) enum Filter<C> {
    All(Vec<Self>),
    Any(Vec<Self>),
    None(Vec<Self>),
    Is(C),
}

/// Parses a condition from its name and value. Returns `None` if the condition is unsupported or
/// invalid.
type Reader<'r, C> = &'r dyn Fn(&str, &Value) -> Option<C>;

impl<C> Filter<C> {
    pub(super) fn read(
        filter: Option<&Object>,
        condition: Reader<'_, C>,
    ) -> Result<Self, MethodError> {
        filter.map_or(Ok(Self::All(Vec::new())), |filter| Self::part(filter, condition, &mut 0))
    }

    fn part(
        filter: &Object,
        condition: Reader<'_, C>,
        count: &mut usize,
    ) -> Result<Self, MethodError> {
        let unsupported = |why: String| MethodError::new("unsupportedFilter", why);
        *count += filter.len().max(1);
        if *count > MAX {
            return Err(unsupported(format!("more than {MAX} conditions")));
        }
        let Some(operator) = filter.get("operator") else {
            let one = |(name, value): (&String, &Value)| {
                condition(name, value)
                    .map(Self::Is)
                    .ok_or_else(|| unsupported(format!("{name} is not known, or not so")))
            };
            let all = filter.iter().filter(|(_, value)| !value.is_null());
            return all.map(one).collect::<Result<_, _>>().map(Self::All);
        };
        let wrong = || MethodError::invalid("an operator is AND, OR or NOT, and has conditions");
        let parts = filter.get("conditions").and_then(Value::as_array).ok_or_else(wrong)?.iter();
        let parts =
            parts.map(|part| Self::part(part.as_object().ok_or_else(wrong)?, condition, count));
        let parts = parts.collect::<Result<_, _>>()?;
        match operator.as_str() {
            Some("AND") => Ok(Self::All(parts)),
            Some("OR") => Ok(Self::Any(parts)),
            Some("NOT") => Ok(Self::None(parts)),
            _ => Err(wrong()),
        }
    }

    pub(super) fn holds(&self, is: &dyn Fn(&C) -> bool) -> bool {
        match self {
            Self::All(parts) => parts.iter().all(|part| part.holds(is)),
            Self::Any(parts) => parts.iter().any(|part| part.holds(is)),
            Self::None(parts) => !parts.iter().any(|part| part.holds(is)),
            Self::Is(condition) => is(condition),
        }
    }

    /// Returns the conditions that every result must satisfy. Callers use them to narrow the
    /// search.
    pub(super) fn needed(&self) -> Vec<&C> {
        match self {
            Self::All(parts) => parts.iter().flat_map(Self::needed).collect(),
            Self::Is(condition) => vec![condition],
            Self::Any(_) | Self::None(_) => Vec::new(),
        }
    }
}

/// Parses a condition value that is a folder id or an array of folder ids.
pub(super) fn folders(call: &crate::serve::Call, value: &Value) -> Option<Vec<String>> {
    let all = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    all.iter().map(|id| Some(call.id(id.as_str()?).to_owned())).collect()
}
