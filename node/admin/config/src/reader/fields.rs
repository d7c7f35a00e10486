//! Checks the values of a file against their shapes. No message quotes a value that is not a choice,
//! because it can be a secret in the wrong place.

use serde_json::{Map, Value};
use toml::de::{DeTable, DeValue};

use super::{Node, Reader, Secret};
use crate::{
    SecretReference,
    errors::{shown, suggestion},
    shape::{Form, Shape, TAG},
    syntax,
    units::size_unit,
    writer,
};

fn child_path(path: &str, name: &str) -> String {
    if path.is_empty() { writer::key(name) } else { format!("{path}.{}", writer::key(name)) }
}

impl Reader<'_> {
    /// Reads the fields of a table, except the `sections` within it. `is_whole` is set in a list,
    /// whose tables replace the stored ones.
    pub(super) fn read_fields(
        &mut self,
        shape: &Shape,
        path: &str,
        table: &DeTable<'_>,
        sections: &[&str],
        is_whole: bool,
    ) -> Map<String, Value> {
        let mut fields = Map::new();
        for (key, value) in table.iter().filter(|(key, _)| !sections.contains(&&**key.get_ref())) {
            let (name, line): (&str, _) = (key.get_ref(), self.line(key));
            let path = child_path(path, name);
            let field = match &shape.form {
                Form::Map(entry) => Some(&**entry),
                _ => shape.field(name),
            };
            let Some(field) = field else {
                let known = shape.fields().map(|(name, _)| name.as_str());
                let known = known.chain(sections.iter().copied());
                let message = format!("there is no field {}", shown(name));
                self.fail(line, &path, || (message, suggestion(name, known)));
                continue;
            };
            if let Some(value) = self.read_value(field, &path, value, is_whole) {
                fields.insert(name.to_owned(), value);
            }
            if !is_whole {
                self.entry.lines.push((path.into(), line));
            }
        }
        fields
    }

    /// Returns a valid value. A secret is recorded apart.
    pub(super) fn read_value(
        &mut self,
        shape: &Shape,
        path: &str,
        node: &Node<'_>,
        is_whole: bool,
    ) -> Option<Value> {
        let line = self.line(node);
        match (&shape.form, node.get_ref()) {
            (_, DeValue::Boolean(false)) if shape.is_unset_by_false() => Some(Value::Null),
            (Form::Secret { may_be_text }, value) => {
                self.read_secret(path, line, syntax::to_json(value), *may_be_text);
                None
            }
            (_, value @ DeValue::Table(_)) if shape.is_sensitive => {
                self.read_secret(path, line, syntax::to_json(value), false);
                None
            }
            (Form::Reference(_), DeValue::String(name)) => {
                self.entry.lines.push((format!("@{name}").into(), line));
                Some(name.as_ref().into())
            }
            (Form::List { item, max_items }, DeValue::Array(all)) => {
                if let Some(max) = max_items.filter(|max| all.len() > *max) {
                    self.fail(line, path, || {
                        (format!("the list has more than {max} entries"), None)
                    });
                }
                Some(all.iter().filter_map(|one| self.read_value(item, path, one, true)).collect())
            }
            (Form::Table(_) | Form::Map(_), DeValue::Table(table)) => {
                let required = shape.fields().filter(|(_, one)| is_whole && one.default.is_none());
                for (name, _) in required.filter(|(name, _)| !table.contains_key(name.as_str())) {
                    self.fail(line, path, || (format!("the field {name} is required"), None));
                }
                Some(self.read_fields(shape, path, table, &[], is_whole).into())
            }
            (Form::Variants(all), DeValue::Table(table)) => {
                let tag = table.get(TAG).and_then(|tag| tag.get_ref().as_str()).unwrap_or_default();
                let Some(variant) = all.get(tag) else {
                    let remedy = suggestion(tag, all.keys().map(String::as_str));
                    let message = "a known kind is required".to_owned();
                    self.fail(line, &child_path(path, TAG), || (message, remedy));
                    return None;
                };
                self.read_value(variant, path, node, is_whole)
            }
            (form, value) => {
                let mut value = syntax::to_json(value);
                let name = if path.is_empty() { self.entry.name.as_str() } else { path };
                if let (Some(unit), Value::String(size)) = (size_unit(name), &value) {
                    let Ok(bytes) = unit.parse(size) else {
                        let remedy = "Write a number of bytes, or a size such as \"5GB\".";
                        self.fail(line, path, || {
                            ("a size is expected".into(), Some(remedy.into()))
                        });
                        return None;
                    };
                    value = bytes.into();
                }
                let Some(problem) = form.problem_with(&value) else { return Some(value) };
                self.fail(line, path, || problem);
                None
            }
        }
    }

    fn read_secret(&mut self, path: &str, line: usize, value: Value, may_be_text: bool) {
        let field = if path.is_empty() { "value" } else { path }.to_owned();
        let message = match (SecretReference::of(&value), value) {
            (Some(found), _) => return self.entry.secrets.push((field, Secret::Reference(found))),
            (_, Value::String(text)) if may_be_text => {
                return self.entry.secrets.push((field, Secret::Text(text)));
            }
            (_, Value::Object(_)) => "this is not a valid reference to a secret",
            _ => "a secret must not be written in the file",
        };
        let remedy = "Write { env = \"NAME\" } or { file = \"PATH\" }.";
        self.fail(line, path, || (message.to_owned(), Some(remedy.to_owned())));
    }
}

impl Form {
    /// Returns the message and the remedy, unless `value` is a valid number, flag or text.
    pub(crate) fn problem_with(&self, value: &Value) -> Option<(String, Option<String>)> {
        let number = value.as_number().and_then(|number| number.as_i128());
        let expected = match (self, value) {
            (Self::Flag, Value::Bool(_)) => return None,
            (Self::Setting, Value::Bool(_) | Value::Number(_) | Value::String(_)) => return None,
            (Self::Integer { min, max }, _) => {
                if number.is_some_and(|number| (*min..=*max).contains(&number)) {
                    return None;
                }
                match *max >= i64::MAX.into() {
                    true => format!("a whole number of at least {min}"),
                    false => format!("a whole number from {min} to {max}"),
                }
            }
            (Self::Text { max_bytes }, Value::String(text)) => {
                let max = max_bytes.filter(|max| text.trim().len() > *max)?;
                format!("a text of at most {max} bytes")
            }
            (Self::Choice(names), Value::String(name)) => {
                let remedy = || suggestion(name, names.iter().map(String::as_str));
                let is_unknown = !names.contains(name);
                return is_unknown
                    .then(|| (format!("there is no choice {}", shown(name)), remedy()));
            }
            (Self::Flag, _) => "true or false".to_owned(),
            (Self::Setting, _) => "a text, a whole number, true or false".to_owned(),
            (Self::List { .. }, _) => "a list".to_owned(),
            (Self::Map(_) | Self::Table(_) | Self::Variants(_), _) => "a table".to_owned(),
            _ => "a text in quotes".to_owned(),
        };
        Some((format!("{expected} is expected"), None))
    }
}
