//! Helpers that JSCalendar and JSContact share for converting between JSON values and content
//! lines.

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
    wire::IcalWire,
};
use serde_json::{Map, Value};

use super::{Fit, Unfit, about};
use crate::{
    calendar::MAX_ATTENDEES,
    lines::{Component, Edit, Property, escaped, put_parameter},
};

/// The maximum number of entries in a map or list.
const MAX_ENTRIES: usize = MAX_ATTENDEES;
const TOO_MANY: &str = "has too many entries";

/// Returns a string value, or an empty string for null.
pub(super) fn text(value: &Value) -> Fit<&str> {
    if value.is_null() { Ok("") } else { value.as_str().ok_or("needs a text") }
}

/// Returns a string that is safe to write without escaping.
pub(super) fn uri(value: &Value) -> Fit<&str> {
    let is_plain = |uri: &&str| !uri.is_empty() && !uri.contains(char::is_control);
    value.as_str().filter(is_plain).ok_or("needs an address in one line")
}

pub(super) fn entries(value: &Value) -> Fit<Vec<(&str, &Value)>> {
    match value {
        Value::Null => Ok(Vec::new()),
        Value::Object(all) if all.len() > MAX_ENTRIES => Err(TOO_MANY),
        Value::Object(all) => Ok(all.iter().map(|(key, value)| (key.as_str(), value)).collect()),
        _ => Err("needs an object"),
    }
}

pub(super) fn list(value: &Value) -> Fit<&[Value]> {
    match value {
        Value::Null => Ok(&[]),
        Value::Array(all) if all.len() > MAX_ENTRIES => Err(TOO_MANY),
        Value::Array(all) => Ok(all),
        _ => Err("needs a list"),
    }
}

/// Returns the members of a JSON set.
pub(super) fn members(value: &Value) -> Fit<Vec<&str>> {
    Ok(entries(value)?.into_iter().filter(|(_, is)| **is == true).map(|(key, _)| key).collect())
}

pub(super) fn set_of(keys: impl IntoIterator<Item = impl Into<String>>) -> Value {
    keys.into_iter().map(|key| (key.into(), Value::Bool(true))).collect::<Map<_, _>>().into()
}

/// Sets a property of a record, unless the value is null or empty.
pub(super) fn say(record: &mut Value, name: &str, value: impl Into<Value>) {
    match value.into() {
        Value::Null => {}
        Value::String(text) if text.is_empty() => {}
        Value::Object(all) if all.is_empty() => {}
        Value::Array(all) if all.is_empty() => {}
        value => record[name] = value,
    }
}

/// Pairs of a JSON enumeration value and its iCalendar or vCard equivalent.
pub(super) type Pairs = &'static [(&'static str, &'static str)];

pub(super) fn read_word(pairs: Pairs, word: &str) -> Option<&'static str> {
    pairs.iter().find(|(_, known)| known.eq_ignore_ascii_case(word.trim())).map(|(json, _)| *json)
}

/// Returns the iCalendar or vCard equivalent of an enumeration value, or an empty string for null.
pub(super) fn write_word(pairs: Pairs, value: &Value) -> Fit<&'static str> {
    let found = pairs.iter().find(|(known, _)| value == *known).map(|(_, word)| *word);
    found.or(value.is_null().then_some("")).ok_or("has a value that is not known")
}

/// Splits a raw value at each unescaped `separator`.
pub(super) fn pieces(value: &str, between: char) -> Vec<&str> {
    let mut is_escaped = false;
    let divides = move |letter: char| {
        let divides = letter == between && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        divides
    };
    value.split(divides).collect()
}

pub(super) fn unescaped(piece: &str) -> String {
    Property(&IcalLine::text("", piece)).text().into_owned()
}

pub(super) fn set(line: &mut IcalLine<'_>, value: impl Into<String>) {
    (line.value, line.wire) = (IcalLine::text("", value.into()).value, IcalWire::default());
}

/// Edits the first property called `name`, creating it if necessary.
pub(super) fn edit(
    part: &mut IcalCst<'_>,
    name: &'static str,
    change: impl FnOnce(&mut IcalLine<'_>),
) {
    if Component(part).first(name).is_none() {
        part.put(name, "");
    }
    let found = part.items.iter_mut().find_map(|item| match item {
        IcalItem::Prop(line) if Property(line).is(name) => Some(line),
        _ => None,
    });
    found.map(change);
}

/// Sets the value of a property. An empty value removes the property.
pub(super) fn put(part: &mut IcalCst<'_>, name: &'static str, value: &str) {
    match value {
        "" => part.drop(name),
        value => edit(part, name, |line| set(line, value)),
    }
}

pub(super) fn read_keywords(item: Component<'_>) -> Value {
    let of = |line: Property<'_>| -> Vec<String> {
        pieces(&line.value(), ',').into_iter().map(unescaped).collect()
    };
    set_of(item.all("CATEGORIES").flat_map(of).filter(|word| !word.is_empty()))
}

pub(super) fn write_keywords(part: &mut IcalCst<'_>, new: &Value) -> Fit {
    let words: Vec<String> = members(new)?.into_iter().map(escaped).collect();
    part.drop("CATEGORIES");
    put(part, "CATEGORIES", &words.join(","));
    Ok(())
}

/// A JSON map whose entries are content lines, keyed by their position.
pub(super) struct Keyed {
    pub(super) property: &'static str,
    /// The property names. A new line gets the first one.
    pub(super) lines: &'static [&'static str],
    /// Converts a line to an entry. A line that yields `None` is not shown and stays unchanged.
    pub(super) read: fn(Property<'_>) -> Option<Value>,
    /// Updates a line from the old and the new entry.
    pub(super) write: fn(&mut IcalLine<'_>, &Value, &Value) -> Fit,
}

impl Keyed {
    fn has(&self, line: Property<'_>) -> bool {
        self.lines.iter().any(|name| line.is(name))
    }

    pub(super) fn tell(&self, item: Component<'_>, record: &mut Value) {
        let lines = item.properties().filter(|line| self.has(*line)).zip(1_u32..);
        let all = lines.filter_map(|(line, key)| Some((key.to_string(), (self.read)(line)?)));
        say(record, self.property, all.collect::<Map<_, _>>());
    }

    pub(super) fn change(
        &self,
        part: &mut IcalCst<'_>,
        old: &Value,
        new: &Value,
    ) -> Result<(), Unfit> {
        let (old, new) = (&old[self.property], &new[self.property]);
        if old == new { Ok(()) } else { about(self.property, self.rewrite(part, old, new)) }
    }

    fn rewrite(&self, part: &mut IcalCst<'_>, old: &Value, new: &Value) -> Fit {
        let (wanted, mut position, mut outcome) = (entries(new)?, 0, Ok(()));
        part.items.retain_mut(|item| match item {
            IcalItem::Prop(line) if self.has(Property(line)) => {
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
const OTHER: &str = "JSPROP";

pub(super) fn read_others(item: Component<'_>, known: &[&str], record: &mut Value) {
    for line in item.all(OTHER) {
        let name = line.parameter("JSPTR").filter(|name| is_other(name, known));
        if let Some((name, value)) = name.zip(serde_json::from_str::<Value>(&line.text()).ok()) {
            record[&*name] = value;
        }
    }
}

fn is_other(name: &str, known: &[&str]) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || ":.-_".contains(letter);
    (1..=255).contains(&name.len()) && name.chars().all(is_plain) && !known.contains(&name)
}

pub(super) fn write_others(
    part: &mut IcalCst<'_>,
    known: &[&str],
    (old, new): (&Value, &Value),
) -> Result<(), Unfit> {
    part.items.retain(|item| match item {
        IcalItem::Prop(line) if Property(line).is(OTHER) => {
            let name = Property(line).parameter("JSPTR").unwrap_or_default();
            !is_other(&name, known) || old[&*name] == new[&*name]
        }
        _ => true,
    });
    for (name, value) in about("the record", entries(new))? {
        if known.contains(&name) || value.is_null() || old[name] == *value {
            continue;
        }
        about(name, is_other(name, known).then_some(()).ok_or("is no name of a property"))?;
        let mut line = IcalLine::text(OTHER, escaped(&value.to_string()));
        put_parameter(&mut line, "JSPTR", name);
        part.push_line(line);
    }
    Ok(())
}
