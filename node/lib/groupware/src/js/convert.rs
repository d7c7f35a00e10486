//! Helpers that JSCalendar and JSContact share for converting between JSON values and content
//! lines.

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};
use serde_json::{Map, Value};

use super::{PropertyError, ValueResult, in_property};
pub(super) use crate::content_line::replace_value as set_value;
use crate::{
    calendar::MAX_ATTENDEES,
    content_line::{
        Component, EditProperties, Property, escape_text, set_parameter, split_unescaped,
        unescape_text,
    },
};

/// The maximum number of entries in a map or list.
const MAX_ENTRIES: usize = MAX_ATTENDEES;
const TOO_MANY: &str = "has too many entries";

/// Returns a string value, or an empty string for null.
pub(super) fn text(value: &Value) -> ValueResult<&str> {
    if value.is_null() { Ok("") } else { value.as_str().ok_or("must be a string") }
}

/// Returns a string that is safe to write without escaping.
pub(super) fn uri(value: &Value) -> ValueResult<&str> {
    let is_plain = |uri: &&str| !uri.is_empty() && !uri.contains(char::is_control);
    value.as_str().filter(is_plain).ok_or("must be an address on a single line")
}

pub(super) fn entries(value: &Value) -> ValueResult<Vec<(&str, &Value)>> {
    match value {
        Value::Null => Ok(Vec::new()),
        Value::Object(all) if all.len() > MAX_ENTRIES => Err(TOO_MANY),
        Value::Object(all) => Ok(all.iter().map(|(key, value)| (key.as_str(), value)).collect()),
        _ => Err("must be an object"),
    }
}

pub(super) fn list(value: &Value) -> ValueResult<&[Value]> {
    match value {
        Value::Null => Ok(&[]),
        Value::Array(all) if all.len() > MAX_ENTRIES => Err(TOO_MANY),
        Value::Array(all) => Ok(all),
        _ => Err("must be an array"),
    }
}

/// Returns the members of a JSON set.
pub(super) fn set_keys(value: &Value) -> ValueResult<Vec<&str>> {
    Ok(entries(value)?.into_iter().filter(|(_, is)| **is == true).map(|(key, _)| key).collect())
}

pub(super) fn to_set(keys: impl IntoIterator<Item = impl Into<String>>) -> Value {
    keys.into_iter().map(|key| (key.into(), Value::Bool(true))).collect::<Map<_, _>>().into()
}

/// Sets a property of a record, unless the value is null or empty.
pub(super) fn set_non_empty(record: &mut Value, name: &str, value: impl Into<Value>) {
    match value.into() {
        Value::Null => {}
        Value::String(text) if text.is_empty() => {}
        Value::Object(all) if all.is_empty() => {}
        Value::Array(all) if all.is_empty() => {}
        value => record[name] = value,
    }
}

/// Pairs of a JSON enumeration value and its iCalendar or vCard equivalent.
pub(super) type EnumMapping = &'static [(&'static str, &'static str)];

pub(super) fn read_enum(mapping: EnumMapping, word: &str) -> Option<&'static str> {
    mapping
        .iter()
        .find(|(_, mapped)| mapped.eq_ignore_ascii_case(word.trim()))
        .map(|(json, _)| *json)
}

/// Returns the iCalendar or vCard equivalent of an enumeration value, or an empty string for null.
pub(super) fn write_enum(mapping: EnumMapping, value: &Value) -> ValueResult<&'static str> {
    let found = mapping.iter().find(|(mapped, _)| value == *mapped).map(|(_, word)| *word);
    found.or(value.is_null().then_some("")).ok_or("has an unknown value")
}

/// Edits the first property called `name`, creating it if necessary.
pub(super) fn edit_property(
    part: &mut IcalCst<'_>,
    name: &'static str,
    change: impl FnOnce(&mut IcalLine<'_>),
) {
    if Component(part).property(name).is_none() {
        part.set_property(name, "");
    }
    let found = part.items.iter_mut().find_map(|item| match item {
        IcalItem::Prop(line) if Property(line).is(name) => Some(line),
        _ => None,
    });
    found.map(change);
}

/// Sets the value of a property. An empty value removes the property.
pub(super) fn set_or_remove(part: &mut IcalCst<'_>, name: &'static str, value: &str) {
    match value {
        "" => part.remove_property(name),
        value => edit_property(part, name, |line| set_value(line, value)),
    }
}

pub(super) fn read_keywords(item: Component<'_>) -> Value {
    let split = |line: Property<'_>| -> Vec<String> {
        split_unescaped(&line.value(), ',').map(unescape_text).collect()
    };
    to_set(item.properties_named("CATEGORIES").flat_map(split).filter(|word| !word.is_empty()))
}

pub(super) fn write_keywords(part: &mut IcalCst<'_>, new: &Value) -> ValueResult {
    let words: Vec<String> = set_keys(new)?.into_iter().map(escape_text).collect();
    part.remove_property("CATEGORIES");
    set_or_remove(part, "CATEGORIES", &words.join(","));
    Ok(())
}

/// A JSON map whose entries are content lines, keyed by their position.
pub(super) struct MapProperty {
    pub(super) property: &'static str,
    /// The property names. A new line gets the first one.
    pub(super) lines: &'static [&'static str],
    /// Converts a line to an entry. A line that yields `None` is not shown and stays unchanged.
    pub(super) read: fn(Property<'_>) -> Option<Value>,
    /// Updates a line from the old and the new entry.
    pub(super) write: fn(&mut IcalLine<'_>, &Value, &Value) -> ValueResult,
}

impl MapProperty {
    fn maps(&self, line: Property<'_>) -> bool {
        self.lines.iter().any(|name| line.is(name))
    }

    pub(super) fn read_into(&self, item: Component<'_>, record: &mut Value) {
        let lines = item.properties().filter(|line| self.maps(*line)).zip(1_u32..);
        let all = lines.filter_map(|(line, key)| Some((key.to_string(), (self.read)(line)?)));
        set_non_empty(record, self.property, all.collect::<Map<_, _>>());
    }

    pub(super) fn update(
        &self,
        part: &mut IcalCst<'_>,
        old: &Value,
        new: &Value,
    ) -> Result<(), PropertyError> {
        let (old, new) = (&old[self.property], &new[self.property]);
        if old == new { Ok(()) } else { in_property(self.property, self.rewrite(part, old, new)) }
    }

    fn rewrite(&self, part: &mut IcalCst<'_>, old: &Value, new: &Value) -> ValueResult {
        let (wanted, mut position, mut outcome) = (entries(new)?, 0, Ok(()));
        part.items.retain_mut(|item| match item {
            IcalItem::Prop(line) if self.maps(Property(line)) => {
                position += 1;
                let (old, new) = (&old[position.to_string()], &new[position.to_string()]);
                if !old.is_null() && !new.is_null() && old != new {
                    outcome = outcome.and((self.write)(line, old, new));
                }
                old.is_null() || !new.is_null()
            }
            _ => true,
        });
        for (_, new) in
            wanted.into_iter().filter(|(key, new)| old[*key].is_null() && !new.is_null())
        {
            let mut line = IcalLine::text(self.lines.first().copied().unwrap_or_default(), "");
            (self.write)(&mut line, &Value::Null, new)?;
            part.push_line(line);
        }
        outcome
    }
}

/// The property that stores unmapped JSON properties (RFC 9555 §3.2.1).
const JSPROP: &str = "JSPROP";

pub(super) fn read_jsprops(item: Component<'_>, mapped: &[&str], record: &mut Value) {
    for line in item.properties_named(JSPROP) {
        let name = line.parameter("JSPTR").filter(|name| is_unmapped(name, mapped));
        if let Some((name, value)) = name.zip(serde_json::from_str::<Value>(&line.text()).ok()) {
            record[&*name] = value;
        }
    }
}

fn is_unmapped(name: &str, mapped: &[&str]) -> bool {
    let is_plain = |ch: char| ch.is_ascii_alphanumeric() || ":.-_".contains(ch);
    (1..=255).contains(&name.len()) && name.chars().all(is_plain) && !mapped.contains(&name)
}

pub(super) fn write_jsprops(
    part: &mut IcalCst<'_>,
    mapped: &[&str],
    (old, new): (&Value, &Value),
) -> Result<(), PropertyError> {
    part.items.retain(|item| match item {
        IcalItem::Prop(line) if Property(line).is(JSPROP) => {
            let name = Property(line).parameter("JSPTR").unwrap_or_default();
            !is_unmapped(&name, mapped) || old[&*name] == new[&*name]
        }
        _ => true,
    });
    for (name, value) in in_property("the record", entries(new))? {
        if mapped.contains(&name) || value.is_null() || old[name] == *value {
            continue;
        }
        in_property(
            name,
            is_unmapped(name, mapped).then_some(()).ok_or("is not a valid property name"),
        )?;
        push_jsprop(part, name, value);
    }
    Ok(())
}

fn push_jsprop(part: &mut IcalCst<'_>, name: &str, value: &Value) {
    let mut line = IcalLine::text(JSPROP, escape_text(&value.to_string()));
    set_parameter(&mut line, "JSPTR", name);
    part.push_line(line);
}

fn is_jsprop(line: Property<'_>, name: &str) -> bool {
    line.is(JSPROP) && line.has_parameter("JSPTR", name)
}

/// Reads the value of a mapped property that iCalendar could not express.
pub(super) fn read_jsprop(item: Component<'_>, name: &str) -> Option<Value> {
    serde_json::from_str(&item.properties().find(|line| is_jsprop(*line, name))?.text()).ok()
}

/// Sets or removes the value that [`read_jsprop`] reads.
pub(super) fn set_jsprop(part: &mut IcalCst<'_>, name: &str, value: Option<&Value>) {
    part.items
        .retain(|item| !matches!(item, IcalItem::Prop(line) if is_jsprop(Property(line), name)));
    if let Some(value) = value {
        push_jsprop(part, name, value);
    }
}
