//! Compares the request that creates an object with the view of an existing one.

use posthouse_directory::name;
use serde_json::Value;

use super::kinds::Kind;

/// The fields that only direct the creation, or that no view returns. A user's password is the
/// first one: the user changes it, and a comparison would let an administrator test guesses.
const NOT_COMPARED: &[&str] = &[
    "changed",
    "colour",
    "default_site",
    "force",
    "must_change_password",
    "password",
    "passwords",
    "take_over",
    "template",
    "valid_days",
];

/// The ends of the names of the fields in which case matters.
const CASE_SENSITIVE: &[&str] = &["description", "display_name", "given_name", "surname", "path"];

/// Returns the dotted names of the fields in which a request differs from an object.
pub(super) fn differences(kind: &Kind, wanted: &Value, object: &Value) -> Vec<String> {
    let defaults = kind.account_defaults.map(|defaults| defaults()).unwrap_or_default();
    let mut comparison = Comparison { kind, object, found: Vec::new() };
    comparison.add("", wanted, object, &defaults);
    // An omitted field asks for the empty value, such as a rule for all services.
    let omitted = kind.exact.iter().filter(|field| {
        let pointer = format!("/{}", field.replace('.', "/"));
        wanted.pointer(&pointer).is_none() && object.pointer(&pointer).is_some_and(is_set)
    });
    comparison.found.extend(omitted.map(|field| (*field).to_owned()));
    comparison.found
}

fn is_set(value: &Value) -> bool {
    !is_empty(value) && *value != false && *value != "none"
}

/// Returns whether a request and an object have the same value in a field of their key.
pub(super) fn is_same_key(wanted: &Value, stored: &Value) -> bool {
    // A legal hold on all mail has no address.
    wanted.is_null() || (wanted == "*" && stored.is_null()) || is_same(wanted, stored, "")
}

struct Comparison<'a> {
    kind: &'a Kind,
    object: &'a Value,
    found: Vec<String>,
}

impl Comparison<'_> {
    fn add(&mut self, field: &str, wanted: &Value, stored: &Value, default: &Value) {
        if NOT_COMPARED.contains(&field) || self.kind.secrets.contains(&field) {
            return;
        }
        if let Value::Object(fields) = wanted {
            for (name, inner) in fields {
                let path = if field.is_empty() { name.clone() } else { format!("{field}.{name}") };
                self.add(&path, inner, &stored[name], &default[name]);
            }
            return;
        }
        let is_stated =
            self.kind.exact.contains(&field) || !(is_empty(wanted) || wanted == default);
        if is_stated && !self.matches(field, wanted, stored) {
            self.found.push(field.to_owned());
        }
    }

    fn matches(&self, field: &str, wanted: &Value, stored: &Value) -> bool {
        let domain = self.object["domain_name"].as_str().unwrap_or_default();
        let is_account = self.kind.account_defaults.is_some();
        match (field, wanted, stored) {
            ("address", ..) => is_same_key(wanted, stored),
            // A domain becomes the primary one later.
            ("primary", Value::Bool(false), _) => true,
            ("primary_address", ..) => is_same(wanted, &self.object["mail"], domain),
            // Templates and renames add addresses.
            ("addresses", Value::Array(all), Value::Array(stored)) if is_account => {
                let known = || stored.iter().chain([&self.object["mail"]]);
                all.iter().all(|one| known().any(|other| is_same(one, other, domain)))
            }
            (_, Value::String(one), Value::String(other))
                if CASE_SENSITIVE.iter().any(|end| field.ends_with(end)) =>
            {
                one.trim() == other.trim()
            }
            _ => is_same(wanted, stored, domain),
        }
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => false,
    }
}

/// Compares two values as the server does. An address in `domain` may lack it, lists have no order,
/// and a view describes a member that a request only names.
fn is_same(wanted: &Value, stored: &Value, domain: &str) -> bool {
    let same = |one: &Value, other: &Value| is_same(one, other, domain);
    match (wanted, stored) {
        (Value::String(one), Value::String(other)) => {
            name::is_same(local_form(one, domain), local_form(other, domain))
        }
        (Value::String(_), Value::Object(_)) => {
            ["id", "mail", "name"].iter().any(|field| same(wanted, &stored[*field]))
        }
        (Value::Array(all), Value::Array(others)) => {
            all.iter().all(|one| others.iter().any(|other| same(one, other)))
                && others.iter().all(|other| all.iter().any(|one| same(one, other)))
        }
        (Value::Object(fields), Value::Object(_)) => {
            fields.iter().all(|(name, one)| one.is_null() || same(one, &stored[name]))
        }
        // A limit of 0 is stored as none.
        (Value::Number(limit), Value::Null) => limit.as_u64() == Some(0),
        (Value::Bool(false), Value::Null) => true,
        _ => wanted == stored || (is_empty(wanted) && is_empty(stored)),
    }
}

fn local_form<'a>(address: &'a str, domain: &str) -> &'a str {
    match address.rsplit_once('@') {
        Some((local, host)) if name::is_same(host, domain) => local,
        _ => address,
    }
}
