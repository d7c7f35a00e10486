//! The method responses of a request, and result references to them (RFC 8620 §3.7).

use serde::Deserialize;
use serde_json::Value;

use super::{MethodError, Object, limits, pointer::steps};

/// The estimated memory cost of one JSON value in bytes, excluding its text.
const VALUE: usize = 32;

/// The method responses that a request has produced so far.
#[derive(Default)]
pub struct Answers {
    all: Vec<(String, Value, String)>,
    /// The estimated size of the responses in bytes.
    size: usize,
    /// The estimated number of bytes traversed and copied for result references. Each reference can
    /// double the size of the responses.
    taken: usize,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reference {
    result_of: String,
    name: String,
    path: String,
}

impl Answers {
    pub fn push(&mut self, name: String, arguments: Value, id: String) {
        self.size += size(&arguments);
        self.all.push((name, arguments, id));
    }

    /// Returns whether the responses exceed the size limit, in which case no further method is run.
    pub fn is_full(&self) -> bool {
        self.size > limits::ANSWERS
    }

    /// Returns the value of `methodResponses`.
    pub fn into_json(self) -> Value {
        let one = |(name, arguments, id): (String, Value, String)| {
            Value::Array(vec![name.into(), arguments, id.into()])
        };
        self.all.into_iter().map(one).collect()
    }

    /// Replaces each result reference in `arguments` with the value that it refers to.
    pub fn resolve(&mut self, mut arguments: Object) -> Result<Object, MethodError> {
        let names: Vec<_> =
            arguments.keys().filter(|name| name.starts_with('#')).cloned().collect();
        for name in names {
            let reference = arguments.remove(&name).unwrap_or_default();
            let name = &name[1..];
            if arguments.contains_key(name) {
                return Err(MethodError::invalid(format!("{name} is given twice")));
            }
            let reference = Reference::deserialize(reference).map_err(|_| wrong("is none"))?;
            arguments.insert(name.to_owned(), self.follow(&reference)?);
        }
        Ok(arguments)
    }

    fn follow(&mut self, reference: &Reference) -> Result<Value, MethodError> {
        let first = self.all.iter().find(|(_, _, id)| *id == reference.result_of);
        let (_, answer, _) = first
            .filter(|(name, _, _)| *name == reference.name)
            .ok_or_else(|| wrong("names no earlier answer"))?;
        let path = match reference.path.strip_prefix('/') {
            Some(path) => steps(path),
            None if reference.path.is_empty() => Vec::new(),
            None => return Err(wrong("has a path without a slash")),
        };
        find(answer, &path, &mut self.taken)
    }
}

fn find(value: &Value, path: &[String], taken: &mut usize) -> Result<Value, MethodError> {
    *taken += if path.is_empty() { size(value) } else { VALUE };
    if *taken > limits::REQUEST {
        return Err(MethodError::new("requestTooLarge", "references copy too much"));
    }
    let Some((step, rest)) = path.split_first() else { return Ok(value.clone()) };
    let within = match value {
        Value::Array(all) if step == "*" => {
            let mut found = Vec::new();
            for one in all {
                match find(one, rest, taken)? {
                    Value::Array(several) => found.extend(several),
                    single => found.push(single),
                }
            }
            return Ok(found.into());
        }
        Value::Array(all) => step.parse().ok().and_then(|index: usize| all.get(index)),
        Value::Object(object) => object.get(step),
        _ => None,
    };
    find(within.ok_or_else(|| wrong("has a path that leads nowhere"))?, rest, taken)
}

fn size(value: &Value) -> usize {
    let within = match value {
        Value::String(text) => text.len(),
        Value::Array(all) => all.iter().map(size).sum(),
        Value::Object(all) => all.iter().map(|(name, value)| name.len() + size(value)).sum(),
        _ => 0,
    };
    VALUE + within
}

fn wrong(what: &str) -> MethodError {
    MethodError::new("invalidResultReference", format!("the reference {what}"))
}
