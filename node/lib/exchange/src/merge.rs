//! Helpers with which contacts, tasks and notes merge a client's values into stored objects.

use posthouse_groupware::{InvalidObjectError, fold_lines, js::PropertyError};
use serde_json::{Map, Value, json};

use crate::{appointment::Sensitivity, message::Importance};

/// The reason why a contact, a task or a note cannot be read or changed. It contains no user's text.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum MergeError {
    #[error("the stored object is not valid")]
    InvalidObject,
    #[error(transparent)]
    Property(#[from] PropertyError),
}

impl From<InvalidObjectError> for MergeError {
    fn from(_: InvalidObjectError) -> Self {
        Self::InvalidObject
    }
}

/// Returns a string value, or an empty string for any other value.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Removes the characters that a content line cannot hold, and writes each line break as LF.
pub(crate) fn clean(text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    text.replace(|ch: char| ch.is_control() && !matches!(ch, '\n' | '\t'), "")
}

/// Returns whether two texts differ only as clients alter them without the user's doing: in their
/// line endings, in surrounding white space, and in characters that XML lacks.
pub fn is_same_text(one: &str, other: &str) -> bool {
    let plain = |text: &str| clean(text).replace(['\u{fffe}', '\u{ffff}'], "");
    one == other || plain(one).trim() == plain(other).trim()
}

/// Sets a text property of a record, unless the client has only returned its value.
pub(crate) fn set_text(record: &mut Value, name: &str, value: Option<&str>) {
    if let Some(value) = value.filter(|value| !is_same_text(text(&record[name]), value)) {
        record[name] = clean(value).into();
    }
}

pub(crate) fn categories(record: &Value) -> Vec<String> {
    record["keywords"].as_object().into_iter().flat_map(Map::keys).cloned().collect()
}

/// Sets the categories of a record, unless the client has only returned them in another order.
pub(crate) fn set_categories(record: &mut Value, new: &[String]) {
    let to_set = |all: &[String]| -> Map<String, Value> {
        let names = all.iter().map(|name| clean(name).trim().to_owned());
        names.filter(|name| !name.is_empty()).map(|name| (name, true.into())).collect()
    };
    if to_set(new) != to_set(&categories(record)) {
        record["keywords"] = to_set(new).into();
    }
}

pub(crate) fn sensitivity(record: &Value) -> Sensitivity {
    match text(&record["privacy"]) {
        "private" => Sensitivity::Private,
        "secret" => Sensitivity::Confidential,
        _ => Sensitivity::Normal,
    }
}

pub(crate) fn set_sensitivity(record: &mut Value, new: Option<Sensitivity>) {
    if let Some(new) = new.filter(|new| *new != sensitivity(record)) {
        record["privacy"] = Value::from(match new {
            Sensitivity::Normal => "public",
            Sensitivity::Confidential => "secret",
            Sensitivity::Private => "private",
        });
    }
}

pub(crate) fn importance(record: &Value) -> Importance {
    match record["priority"].as_u64() {
        Some(1..=4) => Importance::High,
        Some(6..=9) => Importance::Low,
        _ => Importance::Normal,
    }
}

pub(crate) fn set_importance(record: &mut Value, new: Option<Importance>) {
    if let Some(new) = new.filter(|new| *new != importance(record)) {
        record["priority"] = match new {
            Importance::High => json!(1),
            Importance::Normal => Value::Null,
            Importance::Low => json!(9),
        };
    }
}

/// Returns an iCalendar object or a vCard that differs from its earlier versions only in a mark.
/// Clients then read the item again, including what is stored beside the object.
pub fn with_change_mark(content: &[u8], mark: u64) -> Vec<u8> {
    const NAME: &str = "X-POSTHOUSE-PROPERTIES-CHANGED";
    let component = if is_card(content) { "VCARD" } else { "VCALENDAR" };
    replace_lines(content, component, Some(NAME), &[format!("{NAME}:{mark}")])
}

pub(crate) fn is_card(content: &[u8]) -> bool {
    let begin = content.trim_ascii_start().get(.."BEGIN:VCARD".len());
    begin.is_some_and(|begin| begin.eq_ignore_ascii_case(b"BEGIN:VCARD"))
}

/// Replaces the first property called `name` in the first `component` with `new` content lines, or
/// adds them if there is no such property. This serves the properties that JSContact and JSCalendar
/// do not map. All other lines keep their bytes.
pub(crate) fn replace_lines(
    content: &[u8],
    component: &str,
    name: Option<&str>,
    new: &[String],
) -> Vec<u8> {
    let mut lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
    let begin = format!("BEGIN:{component}");
    let is_begin = |line: &&[u8]| line.trim_ascii_end().eq_ignore_ascii_case(begin.as_bytes());
    let is_named = |line: &[u8], name: &str| {
        let head = line.split(|byte| matches!(byte, b':' | b';')).next().unwrap_or_default();
        let own = head.rsplit(|byte| *byte == b'.').next().unwrap_or_default();
        !is_continuation(line) && own.eq_ignore_ascii_case(name.as_bytes())
    };
    let first = lines.iter().position(is_begin).unwrap_or(0) + 1;
    let mut rest = lines.iter().copied().enumerate().skip(first);
    let stops = [name, Some("BEGIN"), Some("END")];
    let stop = rest.find(|(_, line)| stops.iter().flatten().any(|name| is_named(line, name)));
    let Some((at, line)) = stop else { return content.to_vec() };
    let replaced = match name.is_some_and(|name| is_named(line, name)) {
        true => 1 + rest.take_while(|(_, line)| is_continuation(line)).count(),
        false => 0,
    };
    let uses_crlf = lines.first().is_some_and(|line| line.ends_with(b"\r\n"));
    let folded = if uses_crlf { fold_lines(new) } else { fold_lines(new).replace('\r', "") };
    lines.splice(at..at + replaced, [folded.as_bytes()]);
    lines.concat()
}

fn is_continuation(line: &[u8]) -> bool {
    matches!(line.first(), Some(b' ' | b'\t'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_property_of_the_component_is_replaced() {
        let text = "BEGIN:VCALENDAR\nX-A:outer\nBEGIN:VTODO\nNOTE:a\n b.X-A:c\nitem1.x-a;P=1:old\n er\n\
                    BEGIN:VALARM\nX-B:inner\nEND:VALARM\nEND:VTODO\nEND:VCALENDAR\n";
        let replace = |name, line: &str| {
            String::from_utf8(replace_lines(text.as_bytes(), "VTODO", Some(name), &[line.into()]))
                .unwrap()
        };
        assert_eq!(replace("X-A", "X-A:new"), text.replace("item1.x-a;P=1:old\n er", "X-A:new"));
        assert_eq!(
            replace("X-B", "X-B:new"),
            text.replace("BEGIN:VALARM", "X-B:new\nBEGIN:VALARM")
        );
    }
}
