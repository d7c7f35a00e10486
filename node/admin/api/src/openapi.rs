//! Builds the OpenAPI document from the operations.

use serde_json::{Value, json};
use utoipa::OpenApi;

use crate::{Problem, api::schema_limits, operations};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Posthouse administration",
        description = "The API that the admin console, webmail and the command line use. Errors \
            are problem documents (RFC 9457).\n\n\
            A change with the header `If-Match` fails with status 412 unless the header has the \
            `ETag` that reading the object, or else its list, returns now. A POST request that is \
            repeated within 15 minutes with the same `Idempotency-Key` header and body does not \
            run again. It gets the first response, or status 409 if that is no longer known.",
        license(name = "AGPL-3.0-or-later", identifier = "AGPL-3.0-or-later"),
    ),
    servers((url = "/api/v1")),
    components(schemas(Problem)),
)]
struct Preamble;

/// Returns the OpenAPI document as JSON.
pub fn openapi() -> String {
    serde_json::to_string_pretty(&document()).unwrap_or_default() + "\n"
}

/// Builds the OpenAPI document. Every operation states its required permission (`x-need`) and its
/// error format.
pub(crate) fn document() -> Value {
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
    document
}

fn document_from_types() -> Value {
    let mut document = Preamble::openapi();
    for operation in operations() {
        (operation.describe)(&mut document);
    }
    serde_json::to_value(document).unwrap_or_default()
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
}
