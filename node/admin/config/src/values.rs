//! Completes, reduces, merges and compares the values of a [`Shape`].

use serde_json::{Map, Value};

use crate::{
    kind::Target,
    names::fold_domain,
    shape::{Form, Shape, TAG},
};

impl Shape {
    /// Returns the variant that `value` selects, and otherwise the shape itself.
    fn selected_by(&self, value: &Value) -> &Shape {
        match &self.form {
            Form::Variants(all) => value[TAG].as_str().and_then(|tag| all.get(tag)).unwrap_or(self),
            _ => self,
        }
    }

    /// Returns the value with all defaults, in its usual spelling, and without secrets and the
    /// fields that the shape lacks. Returns `None` if a required value is absent.
    pub(crate) fn complete(&self, value: Option<&Value>) -> Option<Value> {
        let given = value.filter(|value| self.is_nullable || !value.is_null());
        let value = given.or(self.default.as_ref())?;
        Some(match (&self.selected_by(value).form, value) {
            (Form::Secret { .. }, _) => return None,
            (Form::Table(fields), Value::Object(given)) => {
                let field = |(name, shape): (&String, &Shape)| {
                    Some((name.clone(), shape.complete(given.get(name))?))
                };
                Value::Object(fields.iter().filter_map(field).collect())
            }
            (Form::Map(entry), Value::Object(given)) => {
                let set = given.iter().filter(|(_, value)| entry.default.as_ref() != Some(value));
                Value::Object(set.map(|(name, value)| (name.clone(), value.clone())).collect())
            }
            (Form::List { item, .. }, Value::Array(given)) => {
                let mut items = given.iter().filter_map(|one| item.complete(Some(one))).collect();
                if self.is_set {
                    sort(&mut items);
                }
                Value::Array(items)
            }
            (_, Value::String(text)) if self.is_caseless => text.to_lowercase().into(),
            _ => value.clone(),
        })
    }

    /// Removes the defaults from a complete value.
    pub(crate) fn reduce(&self, value: &mut Value) {
        match (&self.selected_by(value).form, value) {
            (Form::Table(fields), Value::Object(given)) => given.retain(|name, value| {
                let Some(shape) = fields.get(name) else { return false };
                let is_default = shape.complete(None).as_ref() == Some(value);
                shape.reduce(value);
                !is_default
            }),
            (Form::List { item, .. }, Value::Array(items)) => {
                items.iter_mut().for_each(|one| item.reduce(one));
            }
            _ => {}
        }
    }

    /// Writes what `wanted` mentions into `value`. A list is replaced as a whole.
    pub(crate) fn merge(&self, value: &mut Value, wanted: &Value) {
        let is_same_variant = std::ptr::eq(self.selected_by(value), self.selected_by(wanted));
        match (&self.selected_by(wanted).form, value, wanted) {
            (Form::Table(fields), Value::Object(old), Value::Object(new)) if is_same_variant => {
                for (name, wanted) in new {
                    if let Some(shape) = fields.get(name) {
                        shape.merge(old.entry(name).or_insert(Value::Null), wanted);
                    }
                }
            }
            (Form::Map(_), Value::Object(old), Value::Object(new)) => old.extend(new.clone()),
            (_, value, _) => *value = wanted.clone(),
        }
    }

    /// Returns the dotted paths of the required fields that a table lacks.
    pub(crate) fn missing(&self, value: &Value) -> Vec<String> {
        let mut paths = Vec::new();
        for (name, shape) in self.selected_by(value).fields() {
            match value.get(name) {
                _ if matches!(shape.form, Form::Secret { .. }) => {}
                None if shape.default.is_none() => paths.push(name.clone()),
                Some(inner) if inner.is_object() => {
                    paths.extend(shape.missing(inner).iter().map(|path| format!("{name}.{path}")));
                }
                _ => {}
            }
        }
        if matches!(self.selected_by(value).form, Form::Variants(_)) {
            paths.push(TAG.to_owned());
        }
        paths
    }

    /// Replaces each reference by the result of `convert`.
    pub(crate) fn convert_references(
        &self,
        value: &mut Value,
        convert: &mut dyn FnMut(Target, &str) -> String,
    ) {
        match (&self.selected_by(value).form, value) {
            (Form::Reference(target), Value::String(text)) => *text = convert(*target, text),
            (Form::Table(fields), Value::Object(given)) => {
                let tests_group = given.get(TAG).is_some_and(|tag| tag == "group");
                for (name, value) in given {
                    let is_pattern = |shape: &&Shape| {
                        matches!(shape.form, Form::Reference(Target::GroupOfRule)) && !tests_group
                    };
                    if let Some(shape) = fields.get(name).filter(|shape| !is_pattern(shape)) {
                        shape.convert_references(value, convert);
                    }
                }
            }
            (Form::List { item, .. }, Value::Array(items)) => {
                items.iter_mut().for_each(|one| item.convert_references(one, convert));
                if self.is_set {
                    sort(items);
                }
            }
            _ => {}
        }
    }
}

/// Sorts numbers or texts, and removes duplicates.
pub(crate) fn sort(items: &mut Vec<Value>) {
    items.sort_by(|a, b| (a.as_i64(), a.as_str()).cmp(&(b.as_i64(), b.as_str())));
    items.dedup();
}

/// Returns whether the server would store `wanted` as `stored`, because it trims text and writes
/// the domain of an address in lower case.
pub(crate) fn is_stored_as(wanted: &Value, stored: &Value) -> bool {
    is_spelling_of(wanted, stored, false)
}

/// A space at the edge of a rule's text can be meant. The final line break of a paragraph is not.
fn is_spelling_of(wanted: &Value, stored: &Value, is_in_rule: bool) -> bool {
    match (wanted, stored) {
        (Value::String(wanted), Value::String(stored)) => {
            let may_trim = !is_in_rule || wanted.contains('\n');
            let address =
                wanted.trim().rsplit_once('@').filter(|_| !is_in_rule && !stored.contains(' '));
            let address = address.map(|(local, domain)| format!("{local}@{}", fold_domain(domain)));
            wanted == stored
                || (may_trim && wanted.trim() == stored)
                || address.as_ref() == Some(stored)
        }
        (Value::Array(wanted), Value::Array(stored)) => {
            let is_same = |(a, b): (&Value, _)| is_spelling_of(a, b, is_in_rule || a.is_object());
            wanted.len() == stored.len() && wanted.iter().zip(stored).all(is_same)
        }
        (Value::Object(wanted), Value::Object(stored)) => {
            let is_same =
                |(name, a)| stored.get(name).is_some_and(|b| is_spelling_of(a, b, is_in_rule));
            wanted.len() == stored.len() && wanted.iter().all(is_same)
        }
        _ => wanted == stored,
    }
}

/// Returns the value at a dotted path, or null.
pub(crate) fn at<'a>(value: &'a Value, path: &str) -> &'a Value {
    path.split('.').fold(value, |value, name| &value[name])
}

/// Sets the value at a dotted path, and creates the tables that lead to it.
pub(crate) fn set_at(value: &mut Value, path: &str, new: Value) {
    let place = path.split('.').fold(value, |value, name| {
        if !value.is_object() {
            *value = Value::Object(Map::new());
        }
        &mut value[name]
    });
    *place = new;
}

/// Returns the fields of a table in the order of their names.
pub(crate) fn entries(value: &Value) -> Vec<(&String, &Value)> {
    let mut all: Vec<_> = value.as_object().into_iter().flatten().collect();
    all.sort_by_key(|(name, _)| *name);
    all
}

/// Returns the items of a list, and none for any other value.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], |items| items)
}

/// Returns a text, and the empty text for any other value.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// A table as JSON text, which takes a tenth of the memory of its tree.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct Packed(Box<str>);

impl Packed {
    pub(crate) fn new(mut value: Value) -> Self {
        value.sort_all_objects();
        Self(value.to_string().into())
    }

    pub(crate) fn unpack(&self) -> Value {
        serde_json::from_str(&self.0).unwrap_or_else(|_| Value::Object(Map::new()))
    }

    pub(crate) fn is_empty(&self) -> bool {
        matches!(&*self.0, "" | "{}")
    }

    /// Returns whether one of the values is this id.
    pub(crate) fn has_id(&self, id: &str) -> bool {
        id.len() == 36 && !id.contains('@') && self.0.contains(&format!("\"{id}\""))
    }
}
