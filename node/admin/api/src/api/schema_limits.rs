//! Length and range limits of request fields, for the OpenAPI document. The handlers enforce them.

use posthouse_accounts::demo::{MAX_DEMO_OBJECTS, MAX_DEMO_USERS};
use posthouse_api_types::NewInvite;
use serde_json::{Value, json};

use crate::validate::{MAX_LINE_BYTES, MAX_LIST_LEN, MAX_TEXT_BYTES};

/// Single-line strings and lists of them, by schema.
const LINE_FIELDS: &[(&str, &[&str])] = &[
    ("AccountInput", &["name", "display_name", "addresses"]),
    ("AdministratorInput", &["user"]),
    ("NodeApprovalInput", &["fingerprint"]),
    ("AliasInput", &["targets"]),
    ("DirectoryLocation", &["domain", "controllers"]),
    ("DomainInput", &["name", "aliases"]),
    ("MappingPreviewInput", &["entry"]),
    ("InviteInput", &["host"]),
    ("JoinInput", &["computer", "ou", "names"]),
    ("LeaverMailInput", &["to"]),
    ("AccountStateInput", &["because"]),
    ("RelayInput", &["host", "user", "spf_include"]),
    ("RelayOAuthClient", &["token_url", "client_id", "scope"]),
    ("ResourceInput", &["place"]),
    ("SourceInput", &["directory_domain", "name", "controllers", "bind_name"]),
];

/// Multi-line strings and other strings with the same length limit.
const TEXT_FIELDS: &[(&str, &[&str])] = &[
    ("AccountInput", &["description"]),
    ("DomainInput", &["description"]),
    ("DomainLeaverPolicy", &["reply_text"]),
    ("UpdateDownloadInput", &["url"]),
    ("JoinInput", &["base", "user_filter"]),
    ("RelayInput", &["ca"]),
    ("SourceInput", &["base", "user_filter"]),
    ("UserChange", &["description"]),
];

/// Numeric fields with their minimum and maximum.
const NUMBER_FIELDS: &[(&str, &str, u64, u64)] = &[
    ("DemoInput", "count", 1, MAX_DEMO_USERS as u64),
    ("DemoInput", "events", 0, MAX_DEMO_OBJECTS as u64),
    ("DemoInput", "contacts", 0, MAX_DEMO_OBJECTS as u64),
    ("InviteInput", "minutes", 1, NewInvite::MAX_LIFETIME.as_secs() / 60),
    ("SourceInput", "removal_threshold_percent", 0, 100),
];

/// Writes the limits into the OpenAPI document. Returns the names of the fields that have a limit
/// but were not found in the document.
pub(crate) fn add(document: &mut Value) -> Vec<String> {
    let mut missing = Vec::new();
    let mut set = |schema: &str, name: &str, limits: &[(&str, u64)]| {
        let schema = &mut document["components"]["schemas"][schema];
        let Some(field) = field(schema, name) else {
            missing.push(name.to_owned());
            return;
        };
        let is_list = field.get("items").is_some();
        if is_list {
            field["maxItems"] = json!(MAX_LIST_LEN);
        }
        let target = if is_list { &mut field["items"] } else { field };
        for (limit, value) in limits {
            target[*limit] = json!(value);
        }
    };
    for (table, length) in [(LINE_FIELDS, MAX_LINE_BYTES), (TEXT_FIELDS, MAX_TEXT_BYTES)] {
        for (schema, name) in table.iter().flat_map(|(s, names)| names.iter().map(move |n| (s, n)))
        {
            set(schema, name, &[("maxLength", length as u64)]);
        }
    }
    for (schema, name, min, max) in NUMBER_FIELDS {
        set(schema, name, &[("minimum", *min), ("maximum", *max)]);
    }
    missing
}

/// Finds a field in a schema or in one of its `allOf` parts.
fn field<'a>(schema: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    if schema.get("properties").is_some_and(|all| all.get(name).is_some()) {
        return schema.get_mut("properties")?.get_mut(name);
    }
    schema.get_mut("allOf")?.as_array_mut()?.iter_mut().find_map(|part| field(part, name))
}
