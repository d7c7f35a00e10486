//! Writes TOML, in one stable form.

use std::fmt::Write;

use serde_json::Value;

use crate::{
    api::ConfigFieldChange,
    syntax::SecretReference,
    values::{entries, items},
};

/// The width from which a list has one item on each line.
const MAX_WIDTH: usize = 100;

pub(crate) fn key(name: &str) -> String {
    let is_bare = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-');
    if !name.is_empty() && name.bytes().all(is_bare) { name.to_owned() } else { quoted(name) }
}

/// Returns a text on one line, which is also safe to print on a terminal.
pub(crate) fn quoted(text: &str) -> String {
    let mut out = String::from('"');
    text.chars().for_each(|c| push_escaped(&mut out, c));
    out + "\""
}

fn push_escaped(out: &mut String, c: char) {
    let reorders = matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}');
    match c {
        '"' => out.push_str("\\\""),
        '\\' => out.push_str("\\\\"),
        '\n' => out.push_str("\\n"),
        '\r' => out.push_str("\\r"),
        '\t' => out.push_str("\\t"),
        _ if c.is_control() || reorders => _ = write!(out, "\\u{:04X}", u32::from(c)),
        _ => out.push(c),
    }
}

fn paragraph(text: &str) -> String {
    let mut out = String::from("\"\"\"\n");
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match (c, chars.peek()) {
            ('\n' | '\t', _) => out.push(c),
            ('"', Some(next)) if *next != '"' => out.push(c),
            _ => push_escaped(&mut out, c),
        }
    }
    out + "\"\"\""
}

/// Returns a value on one line.
pub(crate) fn inline(value: &Value) -> String {
    let join = |parts: Vec<String>| parts.join(", ");
    match value {
        Value::Null => "false".to_owned(),
        Value::String(text) => quoted(text),
        Value::Array(all) => format!("[{}]", join(all.iter().map(inline).collect())),
        Value::Object(fields) if !fields.is_empty() => {
            let field = |(name, value): (&String, _)| format!("{} = {}", key(name), inline(value));
            format!("{{ {} }}", join(entries(value).into_iter().map(field).collect()))
        }
        _ => value.to_string(),
    }
}

/// Writes a line such as `name = value`, or several for a long value.
pub(crate) fn push_field(out: &mut String, name: &str, value: &Value) {
    let text = match (value, inline(value)) {
        (Value::String(text), _) if text.contains('\n') => paragraph(text),
        (Value::Array(all), line) if name.len() + line.len() + 3 > MAX_WIDTH => {
            let lines = all.iter().map(|item| format!("    {},\n", inline(item)));
            format!("[\n{}]", lines.collect::<String>())
        }
        (_, line) => line,
    };
    _ = writeln!(out, "{name} = {text}");
}

/// Returns the values of a table and its inner tables by their dotted keys.
pub(crate) fn leaves(table: &Value) -> Vec<(String, &Value)> {
    let mut all = Vec::new();
    for (name, value) in entries(table) {
        let inner = if SecretReference::of(value).is_some() { Vec::new() } else { leaves(value) };
        if inner.is_empty() {
            all.push((key(name), value));
        }
        all.extend(inner.into_iter().map(|(path, value)| (format!("{}.{path}", key(name)), value)));
    }
    all
}

/// Writes an object. Each table of a list, such as a rule, gets a header of its own.
pub(crate) fn push_table(out: &mut String, object: &str, fields: &Value) {
    _ = writeln!(out, "[{object}]");
    let has_tables =
        |(_, value): &(String, &Value)| items(value).first().is_some_and(Value::is_object);
    let (lists, others): (Vec<_>, Vec<_>) = leaves(fields).into_iter().partition(has_tables);
    others.iter().for_each(|(name, value)| push_field(out, name, value));
    for (name, list) in lists {
        for table in items(list) {
            _ = writeln!(out, "\n[[{object}.{name}]]");
            leaves(table).iter().for_each(|(name, value)| push_field(out, name, value));
        }
    }
}

/// Returns the fields in which two tables differ.
pub(crate) fn field_changes(before: &Value, after: &Value) -> Vec<ConfigFieldChange> {
    let mut sides = std::collections::BTreeMap::<String, [Option<String>; 2]>::new();
    for (side, table) in [before, after].into_iter().enumerate() {
        for (name, value) in leaves(table) {
            sides.entry(name).or_default()[side] = Some(inline(value));
        }
    }
    let different = sides.into_iter().filter(|(_, [before, after])| before != after);
    different.map(|(field, [before, after])| ConfigFieldChange { field, before, after }).collect()
}
