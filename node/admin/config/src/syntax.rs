//! What can be read from a file without knowing its sections.

use std::{borrow::Cow, collections::BTreeSet, fmt};

use serde_json::{Value, json};
use toml::de::{DeTable, DeValue};

use crate::{
    MAX_FILE_BYTES,
    api::{ConfigAction, ConfigStep},
    writer::field_changes,
};

/// The size from which a file is parsed in parts. A tree takes about 30 times the size of its text.
const PART_BYTES: usize = 64 << 10;

/// Where the client finds the value of a secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SecretReference {
    /// An environment variable.
    Env(String),
    /// A file, relative to the configuration file.
    File(String),
}

impl SecretReference {
    /// Reads `{ env = "NAME" }` or `{ file = "path" }`.
    pub(crate) fn of(value: &Value) -> Option<Self> {
        let table = value.as_object().filter(|table| table.len() == 1)?;
        let (source, name) = table.iter().next()?;
        let name = name.as_str().filter(|name| (1..=4096).contains(&name.len()))?;
        let is_word = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        match source.as_str() {
            "env" if is_word => Some(Self::Env(name.to_owned())),
            "file" if !name.contains(char::is_control) => Some(Self::File(name.to_owned())),
            _ => None,
        }
    }

    pub(crate) fn to_value(&self) -> Value {
        match self {
            Self::Env(name) => json!({ "env": name }),
            Self::File(path) => json!({ "file": path }),
        }
    }
}

impl fmt::Display for SecretReference {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Env(name) => write!(out, "env:{name}"),
            Self::File(path) => write!(out, "file:{path}"),
        }
    }
}

/// Removes a byte order mark, and makes multi-line values the same on every system.
pub(crate) fn with_plain_line_ends(text: &str) -> Cow<'_, str> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if text.contains("\r\n") { text.replace("\r\n", "\n").into() } else { text.into() }
}

/// Cuts a text before lines that look like the header of a named object. If one of them is inside a
/// value, the part before it does not parse.
pub(crate) fn parts(text: &str) -> Vec<&str> {
    let (mut parts, mut start, mut end) = (Vec::new(), 0, 0);
    for line in text.split_inclusive('\n') {
        let is_header = line.starts_with('[') && !line.starts_with("[[") && line.ends_with("\"]\n");
        if is_header && end - start >= PART_BYTES {
            parts.push(&text[start..end]);
            start = end;
        }
        end += line.len();
    }
    parts.push(&text[start..]);
    parts
}

pub(crate) fn integer(value: &DeValue<'_>) -> Option<i128> {
    value.as_integer().and_then(|number| i128::from_str_radix(number.as_str(), number.radix()).ok())
}

/// Converts a value. Floats and dates, which no field has, become null.
pub(crate) fn to_json(value: &DeValue<'_>) -> Value {
    match value {
        DeValue::String(text) => text.as_ref().into(),
        DeValue::Boolean(flag) => (*flag).into(),
        DeValue::Array(all) => all.iter().map(|item| to_json(item.get_ref())).collect(),
        DeValue::Table(table) => {
            let all = table.iter();
            all.map(|(name, value)| (name.get_ref().as_ref(), to_json(value.get_ref()))).collect()
        }
        _ => integer(value)
            .and_then(serde_json::Number::from_i128)
            .map_or(Value::Null, Value::Number),
    }
}

pub(crate) fn parse(text: &str) -> Option<Value> {
    DeTable::parse(text).ok().map(|table| to_json(&DeValue::Table(table.into_inner())))
}

/// Returns the secrets that a file refers to, each once, or none if it does not parse.
pub fn secret_references(text: &str) -> Vec<SecretReference> {
    fn collect(value: &Value, found: &mut BTreeSet<SecretReference>) {
        found.extend(SecretReference::of(value));
        value.as_object().into_iter().flatten().for_each(|(_, inner)| collect(inner, found));
    }
    let of_parts = |parts: Vec<&str>| {
        let mut found = BTreeSet::new();
        for part in parts {
            collect(&parse(part)?, &mut found);
        }
        Some(Vec::from_iter(found))
    };
    if text.len() > MAX_FILE_BYTES {
        return Vec::new();
    }
    let text = with_plain_line_ends(text);
    of_parts(parts(&text)).or_else(|| of_parts(vec![&text])).unwrap_or_default()
}

/// Returns the names of which a dotted TOML key consists.
pub(crate) fn key_names(key: &str) -> Vec<String> {
    let mut names = Vec::new();
    let mut rest = parse(&format!("{key} = 0"));
    while let Some(Value::Object(table)) = rest.take() {
        if let Some((name, inner)) = table.into_iter().next() {
            names.push(name);
            rest = Some(inner);
        }
    }
    names
}

/// Returns the difference between two texts that [`Model::objects`](crate::Model::objects) returned
/// for one object.
pub fn difference(object: &str, before: Option<&str>, after: Option<&str>) -> ConfigStep {
    let names = key_names(object);
    let fields = |text: Option<&str>| {
        let file = text.and_then(parse).unwrap_or_default();
        let value = names.iter().fold(&file, |value, name| &value[name]);
        let is_table = value.is_object() && SecretReference::of(value).is_none();
        if is_table || value.is_null() { value.clone() } else { json!({ "value": value }) }
    };
    let action = match (before, after) {
        (None, Some(_)) => ConfigAction::Add,
        (Some(_), None) => ConfigAction::Remove,
        _ => ConfigAction::Change,
    };
    let fields = field_changes(&fields(before), &fields(after));
    ConfigStep { object: object.to_owned(), action, fields }
}
