//! Formats header fields from client input. No input can terminate a field or inject another one.

use posthouse_mime::{
    Date, MailAddress, MessageStructure,
    compose::{format_text, single_line},
    write_addresses,
};
use serde::Deserialize;
use serde_json::Value;

use super::headers::{HeaderForm, HeaderProperty};

/// The maximum line length (RFC 5322 §2.1.1).
pub(super) const MAX_LINE_LEN: usize = 998;

#[derive(Deserialize)]
struct EmailAddress {
    name: Option<String>,
    email: String,
}

#[derive(Deserialize)]
struct EmailAddressGroup {
    name: Option<String>,
    addresses: Vec<EmailAddress>,
}

/// Formats the header fields of a property, including line endings. Returns `None` if the value is
/// invalid.
pub(crate) fn format_fields(property: HeaderProperty<'_>, value: &Value) -> Option<String> {
    let values =
        if property.all { value.as_array()?.as_slice() } else { std::slice::from_ref(value) };
    let mut text = String::new();
    for value in values {
        if value.as_array().is_some_and(Vec::is_empty) {
            continue;
        }
        let gap = if property.form == HeaderForm::Raw { "" } else { " " };
        text += &format!("{}:{gap}{}\r\n", property.field, format_value(property.form, value)?);
    }
    has_valid_lines(&text).then_some(text)
}

pub(super) fn has_valid_lines(fields: &str) -> bool {
    fields.lines().all(|line| line.len() <= MAX_LINE_LEN && !line.trim().is_empty())
}

fn format_value(form: HeaderForm, value: &Value) -> Option<String> {
    match form {
        HeaderForm::Raw => {
            let raw = value.as_str()?;
            let is_folded = raw.split("\r\n").skip(1).all(|line| line.starts_with([' ', '\t']));
            let is_plain =
                raw.split("\r\n").all(|line| !line.contains(|c: char| c.is_control() && c != '\t'));
            (is_folded && is_plain).then(|| raw.to_owned())
        }
        HeaderForm::Text => Some(format_text(value.as_str()?)),
        HeaderForm::Addresses => {
            let addresses = Vec::deserialize(value).ok()?;
            format_addresses(vec![EmailAddressGroup { name: None, addresses }])
        }
        HeaderForm::GroupedAddresses => format_addresses(Vec::deserialize(value).ok()?),
        HeaderForm::MessageIds => format_bracketed(value, "\r\n "),
        HeaderForm::Urls => format_bracketed(value, ",\r\n "),
        HeaderForm::Date => Date::parse_rfc3339(value.as_str()?)?.to_rfc5322(),
    }
}

/// Returns whether `text` can be enclosed in angle brackets.
pub(super) fn is_bracket_safe(text: &str) -> bool {
    !text.is_empty()
        && !text.contains(|c: char| c.is_control() || c.is_whitespace() || "<>".contains(c))
}

fn format_bracketed(value: &Value, separator: &str) -> Option<String> {
    let one =
        |one: &Value| one.as_str().filter(|one| is_bracket_safe(one)).map(|one| format!("<{one}>"));
    Some(value.as_array()?.iter().map(one).collect::<Option<Vec<_>>>()?.join(separator))
}

/// Formats an address list. A draft may contain incomplete addresses, but not an address that could
/// be parsed as two.
fn format_addresses(groups: Vec<EmailAddressGroup>) -> Option<String> {
    let mut list = Vec::new();
    for EmailAddressGroup { name, addresses } in groups {
        let name = name.map(|name| single_line(&name)).filter(|name| !name.is_empty());
        let is_named = name.is_some();
        list.extend(is_named.then(|| MailAddress { mailbox: name, ..MailAddress::default() }));
        for EmailAddress { name, email } in addresses {
            let (local, host) = email.rsplit_once('@').unwrap_or((&email, ""));
            let local =
                local.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(local);
            let is_forbidden = |c: char| c.is_whitespace() || "<>(),;\"\\".contains(c);
            let is_literal = host.starts_with('[') && host.ends_with(']');
            if local.is_empty()
                || email.contains(char::is_control)
                || host.contains(is_forbidden)
                || host.contains(':') && !is_literal
            {
                return None;
            }
            let name = name.map(|name| single_line(&name));
            list.push(MailAddress { name, mailbox: Some(local.into()), host: Some(host.into()) });
        }
        list.extend(is_named.then(MailAddress::default));
    }
    (list.len() <= MessageStructure::MAX_ADDRESSES).then(|| write_addresses(&list))
}
