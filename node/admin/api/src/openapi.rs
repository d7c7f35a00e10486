//! Builds the OpenAPI document from the operations.

use serde_json::{Value, json};
use utoipa::OpenApi;

use crate::{Problem, api::schema_limits, operations};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Posthouse administration",
        description = "The API that the admin console, webmail and the command line use. Errors \
            are problem documents (RFC 9457).",
        license(name = "AGPL-3.0-or-later", identifier = "AGPL-3.0-or-later"),
    ),
    servers((url = "/api/v1")),
    components(schemas(Problem)),
)]
struct Preamble;

/// Returns the OpenAPI document as JSON. Every operation states its required permission (`x-need`)
/// and its error format.
pub fn openapi() -> String {
    let mut document = document_from_types();
    let problem = json!({
        "description": "The request failed. The problem document gives the cause and the remedy.",
        "content": {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    });
    for operation in operations() {
        let entry = &mut document["paths"][operation.path][operation.method.to_lowercase()];
        entry["x-need"] = json!(operation.need);
        entry["responses"]["default"] = problem.clone();
    }
    schema_limits::add(&mut document);
    serde_json::to_string_pretty(&document).unwrap_or_default() + "\n"
}

fn document_from_types() -> Value {
    let mut document = Preamble::openapi();
    for operation in operations().iter().filter(|operation| operation.deprecation.is_none()) {
        (operation.describe)(&mut document);
    }
    let mut document = serde_json::to_value(document).unwrap_or_default();
    add_deprecated_paths(&mut document);
    document
}

/// Describes each deprecated path as a copy of its successor, whose path is in `x-successor`.
fn add_deprecated_paths(document: &mut Value) {
    for operation in operations() {
        let Some(deprecation) = operation.deprecation else { continue };
        let method = operation.method.to_lowercase();
        let mut entry = document["paths"][deprecation.successor][method.as_str()].clone();
        entry["operationId"] = json!(deprecation.operation_id);
        entry["deprecated"] = json!(true);
        entry["x-successor"] = json!(deprecation.successor);
        document["paths"][operation.path][method.as_str()] = entry;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_limit_refers_to_an_existing_field() {
        let mut document = document_from_types();
        assert_eq!(schema_limits::add(&mut document), [""; 0]);
        let name = &document["components"]["schemas"]["AccountInput"]["properties"]["name"];
        assert_eq!(name["maxLength"], 256);
    }

    #[test]
    fn operation_ids_are_unique() {
        let document = document_from_types();
        let mut seen = std::collections::HashSet::new();
        for operation in operations() {
            let entry = &document["paths"][operation.path][operation.method.to_lowercase()];
            assert!(seen.insert(entry["operationId"].as_str().unwrap()), "{operation:?}");
        }
    }

    #[test]
    fn only_the_old_path_is_deprecated() {
        let document = document_from_types();
        let old = &document["paths"]["/kept-mailboxes/{id}/give"]["post"];
        let new = &document["paths"]["/retained-mailboxes/{id}/transfer"]["post"];
        assert_eq!(old["operationId"], "give_kept");
        assert_eq!(old["deprecated"], true);
        assert_eq!(old["x-successor"], "/retained-mailboxes/{id}/transfer");
        assert_eq!(new["operationId"], "transfer_retained_mailbox");
        assert!(new["deprecated"].is_null());
        assert_eq!(old["requestBody"], new["requestBody"]);
    }
}
