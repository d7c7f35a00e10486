//! Bridges the differences between what an operation returns and what its write accepts.

use serde_json::{Map, Value, json};

use crate::{
    kind::Context,
    names::fold_domain,
    values::{items, sort, text},
};

pub(crate) const BLOCK_LIST_SETTINGS: [&str; 2] = ["filter.dnsbl", "filter.uribl"];

/// The length from which a part of a URL is taken for an access key, as in the server log.
const MIN_KEY_CHARS: usize = 24;

/// Returns the ids of a list of objects.
pub(crate) fn ids(objects: &Value) -> Value {
    items(objects).iter().map(|one| one["id"].clone()).collect()
}

/// Moves the fields of an inner table to the outer one.
pub(crate) fn hoist(view: &mut Value, table: &str) {
    if let Some(outer) = view.as_object_mut()
        && let Some(Value::Object(inner)) = outer.remove(table)
    {
        outer.extend(inner);
    }
}

pub(super) fn setting(view: &mut Value) {
    let notes = ["default", "kind", "choices", "min", "max"];
    view["notes"] = notes.iter().map(|name| (*name, view[name].clone())).collect();
}

pub(super) fn omit_default_setting(fields: &mut Value, context: &Context<'_>) {
    if let ("hosts", Some(list)) = (text(&context.notes["kind"]), fields["value"].as_str()) {
        let names = list.split(',').map(|name| name.strip_suffix('.').unwrap_or(name));
        fields["value"] = Vec::from_iter(names).join(",").into();
    }
    if fields["value"] == context.notes["default"] {
        fields["value"] = Value::Null;
    }
}

/// Returns the name of a block list without its access key, which is an additional first label.
fn public_zone(zone: &str) -> &str {
    let labels = if zone.ends_with(".dq.spamhaus.net") { 4 } else { 3 };
    let has_key = zone.split('.').count() > labels;
    zone.split_once('.').filter(|_| has_key).map_or(zone, |(_, name)| name)
}

fn is_url_with_secret(word: &str) -> bool {
    let is_key = |part: &str| {
        part.len() >= MIN_KEY_CHARS && part.bytes().all(|byte| byte.is_ascii_alphanumeric())
    };
    let url = word.split_once("://").map(|(_, url)| url);
    url.is_some_and(|url| url.contains(['@', '?']) || url.split('/').any(is_key))
}

/// Returns whether a value of a setting contains an access key or credentials.
pub(crate) fn is_secret_setting(name: &str, value: &Value) -> bool {
    let has_key = |word| BLOCK_LIST_SETTINGS.contains(&name) && public_zone(word) != word;
    text(value).split([',', ' ', '\t', '\n']).any(|word| is_url_with_secret(word) || has_key(word))
}

/// Returns whether a text is a token, such as a UUID, or a URL with credentials.
pub(crate) fn is_token(text: &str) -> bool {
    let is_hexadecimal = text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    (is_hexadecimal && text.len() >= MIN_KEY_CHARS) || is_url_with_secret(text)
}

pub(super) fn block_list(view: &mut Value) {
    view["name"] = public_zone(text(&view["zone"])).into();
    view["description"] = text(&view["description"]).into();
}

pub(super) fn spam_filter(view: &mut Value) {
    let changed =
        items(&view["rules"]).iter().filter(|rule| rule["score"] != rule["default_score"]);
    let score = |rule: &Value| (text(&rule["name"]).to_owned(), rule["score"].clone());
    view["rules"] = changed.map(score).collect::<Map<_, _>>().into();
}

pub(super) fn two_factor_policy(view: &mut Value) {
    for scope in ["everyone", "administrators"] {
        view[scope] = view[scope].is_number().into();
    }
    view["groups"] = ids(&view["groups"]);
}

/// A group that has been removed has no name, and no effect.
pub(super) fn template(view: &mut Value) {
    let all = items(&view["groups"]).iter().zip(items(&view["group_names"]));
    view["groups"] = all.filter(|(_, name)| *name != "").map(|(id, _)| id.clone()).collect();
}

pub(super) fn disclaimer(view: &mut Value) {
    view["exempt_senders"] = items(&view["exempt_senders"]).into();
}

pub(super) fn hold(view: &mut Value) {
    view["address"] = view["address"].as_str().unwrap_or("*").into();
}

pub(super) fn spell_domain_aliases(fields: &mut Value, _: &Context<'_>) {
    let aliases = items(&fields["aliases"]).iter();
    let mut aliases = aliases.map(|alias| fold_domain(text(alias)).into()).collect();
    sort(&mut aliases);
    fields["aliases"] = aliases.into();
}

pub(super) fn spell_senders(fields: &mut Value, _: &Context<'_>) {
    for list in ["allow", "block"] {
        let all = items(&fields[list]).iter().map(|one| text(one).trim().trim_start_matches('@'));
        let mut all = all.map(|one| one.to_lowercase().into()).collect();
        sort(&mut all);
        fields[list] = all.into();
    }
}

/// The port follows the TLS mode and the user, unless it is an unusual one.
pub(super) fn omit_usual_port(relay: &mut Value) {
    let usual = match (text(&relay["tls"]), text(&relay["user"])) {
        ("tls", _) => 465,
        (_, "") => 25,
        _ => 587,
    };
    if relay["port"] == usual {
        relay["port"] = json!(0);
    }
}

pub(super) fn omit_usual_collection_port(fields: &mut Value, _: &Context<'_>) {
    let usual = match (text(&fields["protocol"]), text(&fields["tls"])) {
        ("pop3", "tls") => 995,
        ("pop3", _) => 110,
        (_, "tls") => 993,
        _ => 143,
    };
    if fields["port"] == usual {
        fields["port"] = json!(0);
    }
}
