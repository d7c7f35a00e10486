//! The method responses of a request, and result references to them (RFC 8620 §3.7).

use serde::Deserialize;
use serde_json::Value;

use super::{MethodError, Object, limits, pointer::parse_pointer};

/// The estimated memory cost of one JSON value in bytes, excluding its text.
const VALUE_OVERHEAD: usize = 32;

/// The method responses that a request has produced so far.
#[derive(Default)]
pub struct MethodResponses {
    responses: Vec<(String, Value, String)>,
    /// The estimated size of the responses in bytes.
    size: usize,
    /// The estimated number of bytes traversed and copied for result references. It is tracked
    /// because each reference can double the size of the responses.
    referenced_bytes: usize,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ResultReference {
    result_of: String,
    name: String,
    path: String,
}

impl MethodResponses {
    pub fn push(&mut self, name: String, arguments: Value, id: String) {
        self.size += estimate_size(&arguments);
        self.responses.push((name, arguments, id));
    }

    /// Returns whether the responses exceed the size limit, in which case no further method is run.
    pub fn is_full(&self) -> bool {
        self.size > limits::MAX_RESPONSE_SIZE
    }

    /// Returns the value of `methodResponses`.
    pub fn into_json(self) -> Value {
        let one = |(name, arguments, id): (String, Value, String)| {
            Value::Array(vec![name.into(), arguments, id.into()])
        };
        self.responses.into_iter().map(one).collect()
    }

    /// Replaces each result reference in `arguments` with the value that it refers to.
    pub fn resolve(&mut self, mut arguments: Object) -> Result<Object, MethodError> {
        let names: Vec<_> =
            arguments.keys().filter(|name| name.starts_with('#')).cloned().collect();
        for name in names {
            let reference = arguments.remove(&name).unwrap_or_default();
            let name = &name[1..];
            if arguments.contains_key(name) {
                return Err(MethodError::invalid_arguments(format!("{name} is specified twice")));
            }
            let reference = ResultReference::deserialize(reference)
                .map_err(|_| invalid_reference("is not a valid ResultReference"))?;
            arguments.insert(name.to_owned(), self.resolve_reference(&reference)?);
        }
        Ok(arguments)
    }

    fn resolve_reference(&mut self, reference: &ResultReference) -> Result<Value, MethodError> {
        let first = self.responses.iter().find(|(_, _, id)| *id == reference.result_of);
        let (_, response, _) = first
            .filter(|(name, _, _)| *name == reference.name)
            .ok_or_else(|| invalid_reference("does not match an earlier response"))?;
        let path = match reference.path.strip_prefix('/') {
            Some(path) => parse_pointer(path),
            None if reference.path.is_empty() => Vec::new(),
            None => return Err(invalid_reference("has a path that does not start with a slash")),
        };
        evaluate_pointer(response, &path, &mut self.referenced_bytes)
    }
}

fn evaluate_pointer(
    value: &Value,
    path: &[String],
    referenced_bytes: &mut usize,
) -> Result<Value, MethodError> {
    *referenced_bytes += if path.is_empty() { estimate_size(value) } else { VALUE_OVERHEAD };
    if *referenced_bytes > limits::MAX_SIZE_REQUEST {
        return Err(MethodError::new(
            "requestTooLarge",
            "the result references copy too much data",
        ));
    }
    let Some((segment, rest)) = path.split_first() else { return Ok(value.clone()) };
    let child = match value {
        Value::Array(all) if segment == "*" => {
            let mut found = Vec::new();
            for one in all {
                match evaluate_pointer(one, rest, referenced_bytes)? {
                    Value::Array(several) => found.extend(several),
                    single => found.push(single),
                }
            }
            return Ok(found.into());
        }
        Value::Array(all) => segment.parse().ok().and_then(|index: usize| all.get(index)),
        Value::Object(object) => object.get(segment),
        _ => None,
    };
    evaluate_pointer(
        child.ok_or_else(|| invalid_reference("has a path that does not resolve"))?,
        rest,
        referenced_bytes,
    )
}

fn estimate_size(value: &Value) -> usize {
    let within = match value {
        Value::String(text) => text.len(),
        Value::Array(all) => all.iter().map(estimate_size).sum(),
        Value::Object(all) => {
            all.iter().map(|(name, value)| name.len() + estimate_size(value)).sum()
        }
        _ => 0,
    };
    VALUE_OVERHEAD + within
}

fn invalid_reference(what: &str) -> MethodError {
    MethodError::new("invalidResultReference", format!("the reference {what}"))
}
