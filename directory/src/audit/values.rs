//! Compares two JSON values, and formats what differs without revealing secrets.
//!
//! Booleans, numbers and the ids of known objects are shown. Text is shown only if its field is
//! declared as public, so a new field is hidden by default. Byte arrays are never shown.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use uuid::Uuid;

use super::{AuditDetails, AuditObject, Difference, ValueChange, fields};

/// The maximum length of a value or of a list entry, in characters.
const MAX_VALUE_CHARS: usize = 200;
/// The maximum number of named entries in a list.
const MAX_LIST_ITEMS: usize = 10;
/// The size in bytes after which a list names no further entry.
const MAX_LIST_BYTES: usize = 600;

/// Returns the name of an account, domain or source.
pub(crate) type NameOf<'a> = &'a dyn Fn(Uuid) -> Option<String>;

/// The values of a record by their paths. Objects are expanded, and empty values are left out.
type Leaves<'a> = BTreeMap<Vec<&'a str>, &'a Value>;

/// Collects the changes of one record.
pub(super) struct Comparison<'a> {
    name_of: NameOf<'a>,
    /// The fields whose text is shown, including that of nested fields.
    public: &'a [&'a str],
    pub(super) details: AuditDetails,
}

impl<'a> Comparison<'a> {
    pub(super) fn new(name_of: NameOf<'a>, public: &'a [&'a str]) -> Self {
        Self { name_of, public, details: AuditDetails::default() }
    }

    /// Compares all fields of two documents.
    pub(super) fn documents(&mut self, old: &Value, new: &Value) {
        let [old, new] = [old, new].map(|document| {
            let mut leaves = Leaves::new();
            collect_leaves(document, Vec::new(), &mut leaves);
            leaves
        });
        for path in BTreeSet::from_iter(old.keys().chain(new.keys())) {
            let [old, new] = [&old, &new].map(|all| all.get(path).copied().unwrap_or(&Value::Null));
            // A document that is a single value has no field name.
            let path = if path.is_empty() { &["value"] } else { path.as_slice() };
            let is_public = path.iter().any(|name| self.public.contains(name));
            let is_time = path.last().is_some_and(|name| fields::TIMES.contains(name));
            match is_time && (old.is_u64() || new.is_u64()) {
                true => self.field(&fields::label(path), &time(old), &time(new), true),
                false => self.field(&fields::label(path), old, new, is_public),
            }
        }
    }

    /// Compares one field.
    pub(super) fn field(&mut self, field: &str, old: &Value, new: &Value, is_public: bool) {
        if old == new || (is_empty(old) && is_empty(new)) {
            return;
        }
        let difference = match old.is_array() || new.is_array() {
            true => self.lists(old, new, is_public),
            false => self.replacement(old, new, is_public),
        };
        let difference = difference.unwrap_or(Difference::Hidden);
        self.details.changes.push(ValueChange { field: field.to_owned(), difference });
    }

    fn replacement(&self, old: &Value, new: &Value, is_public: bool) -> Option<Difference> {
        let old = shortened(&self.format(old, is_public)?);
        let new = shortened(&self.format(new, is_public)?);
        (old != new).then_some(Difference::Replaced { old, new })
    }

    fn lists(&mut self, old: &Value, new: &Value, is_public: bool) -> Option<Difference> {
        if is_bytes(old) || is_bytes(new) {
            return None;
        }
        let added = missing_from(old, new);
        let removed = missing_from(new, old);
        if added.is_empty() && removed.is_empty() {
            // Only the order has changed.
            return self.replacement(old, new, is_public);
        }
        let added = self.format_list(&added, is_public)?;
        let removed = self.format_list(&removed, is_public)?;
        (added != removed).then_some(Difference::Edited { added, removed })
    }

    /// Names the first entries and counts the rest. Named accounts become objects of the entry.
    fn format_list(&mut self, items: &[&Value], is_public: bool) -> Option<String> {
        let mut shown: Vec<String> = Vec::new();
        for item in items.iter().take(MAX_LIST_ITEMS) {
            if shown.iter().map(String::len).sum::<usize>() > MAX_LIST_BYTES {
                break;
            }
            shown.push(shortened(&self.format(item, is_public)?));
            let object = item.as_str().and_then(|text| self.object(text));
            self.details.objects.extend(object);
        }
        Some(match items.len() - shown.len() {
            0 => shown.join(", "),
            rest => format!("{} and {rest} more", shown.join(", ")),
        })
    }

    fn object(&self, text: &str) -> Option<AuditObject> {
        let id = Uuid::try_parse(text).ok()?;
        Some(AuditObject { name: (self.name_of)(id)?, id: Some(id) })
    }

    /// Returns `None` if the value must not be shown.
    fn format(&self, value: &Value, is_public: bool) -> Option<String> {
        match value {
            Value::Null => Some(String::new()),
            Value::Bool(is_set) => Some(if *is_set { "yes" } else { "no" }.to_owned()),
            Value::Number(number) => Some(number.to_string()),
            Value::String(text) => {
                let name = self.object(text).map(|object| object.name);
                name.or_else(|| is_public.then(|| text.clone()))
            }
            Value::Array(_) if is_bytes(value) => None,
            Value::Array(items) => {
                let items = items.iter().take(MAX_VALUE_CHARS);
                let items: Option<Vec<_>> =
                    items.map(|item| self.format(item, is_public)).collect();
                Some(items?.join(", "))
            }
            Value::Object(members) => {
                let members = members.iter().filter(|(_, member)| !is_empty(member));
                let members = BTreeMap::from_iter(members).into_iter();
                let shown = members.filter_map(|(name, member)| {
                    let is_public = is_public || self.public.contains(&name.as_str());
                    Some(format!("{}: {}", fields::label(&[name]), self.format(member, is_public)?))
                });
                Some(format!("{{{}}}", Vec::from_iter(shown).join(", ")))
            }
        }
    }
}

fn collect_leaves<'a>(value: &'a Value, path: Vec<&'a str>, leaves: &mut Leaves<'a>) {
    match value {
        Value::Object(members) => {
            for (name, member) in members {
                collect_leaves(member, [path.as_slice(), &[name.as_str()]].concat(), leaves);
            }
        }
        _ if is_empty(value) => {}
        _ => drop(leaves.insert(path, value)),
    }
}

/// Returns the entries of the list `other` that `list` lacks.
fn missing_from<'a>(list: &Value, other: &'a Value) -> Vec<&'a Value> {
    let present = BTreeSet::from_iter(entries(list).iter().map(Value::to_string));
    entries(other).iter().filter(|item| !present.contains(&item.to_string())).collect()
}

fn entries(value: &Value) -> &[Value] {
    match value {
        Value::Array(items) => items,
        Value::Null => &[],
        single => std::slice::from_ref(single),
    }
}

fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_str() == Some("") || value.as_array().is_some_and(Vec::is_empty)
}

fn is_bytes(value: &Value) -> bool {
    value.as_array().and_then(|items| items.first()).is_some_and(Value::is_number)
}

/// Converts milliseconds since the Unix epoch to a time in UTC.
pub(super) fn time(milliseconds: &Value) -> Value {
    let seconds = milliseconds.as_i64().map(|milliseconds| milliseconds / 1_000);
    let time = seconds.and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
    time.map(|time| time.to_string()).into()
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(MAX_VALUE_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
