//! Formats header fields from client input. No input can terminate a field or inject another one.

use posthouse_mime::{MailAddress, Structure, encode_words, write_addresses};
use serde::Deserialize;
use serde_json::Value;
use time::{
    OffsetDateTime,
    format_description::well_known::{Rfc2822, Rfc3339},
};

use super::fields::{Form, Named};

/// The maximum line length (RFC 5322 §2.1.1).
pub(super) const MAX_LINE: usize = 998;
/// The preferred line length, excluding the field name.
const LINE: usize = 66;

#[derive(Deserialize)]
struct Person {
    name: Option<String>,
    email: String,
}

#[derive(Deserialize)]
struct Group {
    name: Option<String>,
    addresses: Vec<Person>,
}

/// Formats the header fields of a property, including line endings. Returns `None` if the value is
/// invalid.
pub(crate) fn fields(named: Named<'_>, value: &Value) -> Option<String> {
    let values = if named.all { value.as_array()?.as_slice() } else { std::slice::from_ref(value) };
    let mut text = String::new();
    for value in values {
        if value.as_array().is_some_and(Vec::is_empty) {
            continue;
        }
        let gap = if named.form == Form::Raw { "" } else { " " };
        text += &format!("{}:{gap}{}\r\n", named.field, written(named.form, value)?);
    }
    is_whole(&text).then_some(text)
}

pub(super) fn is_whole(fields: &str) -> bool {
    fields.lines().all(|line| line.len() <= MAX_LINE && !line.trim().is_empty())
}

fn written(form: Form, value: &Value) -> Option<String> {
    match form {
        Form::Raw => {
            let raw = value.as_str()?;
            let is_folded = raw.split("\r\n").skip(1).all(|line| line.starts_with([' ', '\t']));
            let is_plain =
                raw.split("\r\n").all(|line| !line.contains(|c: char| c.is_control() && c != '\t'));
            (is_folded && is_plain).then(|| raw.to_owned())
        }
        Form::Text => Some(text(value.as_str()?)),
        Form::Addresses => {
            let addresses = Vec::deserialize(value).ok()?;
            people(vec![Group { name: None, addresses }])
        }
        Form::GroupedAddresses => people(Vec::deserialize(value).ok()?),
        Form::MessageIds => bracketed(value, "\r\n "),
        Form::Urls => bracketed(value, ",\r\n "),
        Form::Date => OffsetDateTime::parse(value.as_str()?, &Rfc3339).ok()?.format(&Rfc2822).ok(),
    }
}

pub(super) fn one_line(text: &str) -> String {
    text.replace("\r\n", " ").replace(char::is_control, " ").trim().to_owned()
}

fn text(value: &str) -> String {
    let value = one_line(value);
    if !value.is_ascii() || value.contains("=?") || value.split(' ').any(|word| word.len() > 700) {
        return encode_words(&value);
    }
    let (mut text, mut line) = (String::new(), 0);
    for (place, word) in value.split(' ').enumerate() {
        if line + word.len() > LINE && place > 0 && !word.is_empty() {
            text += "\r\n";
            line = 0;
        }
        text.extend([if place > 0 { " " } else { "" }, word]);
        line += word.len() + 1;
    }
    text
}

/// Returns whether `text` can be enclosed in angle brackets.
pub(super) fn is_word(text: &str) -> bool {
    !text.is_empty()
        && !text.contains(|c: char| c.is_control() || c.is_whitespace() || "<>".contains(c))
}

fn bracketed(value: &Value, between: &str) -> Option<String> {
    let one = |one: &Value| one.as_str().filter(|one| is_word(one)).map(|one| format!("<{one}>"));
    Some(value.as_array()?.iter().map(one).collect::<Option<Vec<_>>>()?.join(between))
}

/// Formats an address list. A draft may contain incomplete addresses, but not an address that could
/// be parsed as two.
fn people(groups: Vec<Group>) -> Option<String> {
    let mut list = Vec::new();
    for Group { name, addresses } in groups {
        let name = name.map(|name| one_line(&name)).filter(|name| !name.is_empty());
        let is_named = name.is_some();
        list.extend(is_named.then(|| MailAddress { mailbox: name, ..MailAddress::default() }));
        for Person { name, email } in addresses {
            let (local, host) = email.rsplit_once('@').unwrap_or((&email, ""));
            let local =
                local.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(local);
            let is_odd = |c: char| c.is_whitespace() || "<>(),;\"\\".contains(c);
            let is_literal = host.starts_with('[') && host.ends_with(']');
            if local.is_empty()
                || email.contains(char::is_control)
                || host.contains(is_odd)
                || host.contains(':') && !is_literal
            {
                return None;
            }
            let name = name.map(|name| one_line(&name));
            list.push(MailAddress { name, mailbox: Some(local.into()), host: Some(host.into()) });
        }
        list.extend(is_named.then(MailAddress::default));
    }
    (list.len() <= Structure::MAX_ADDRESSES).then(|| write_addresses(&list))
}
