//! Names the unknown fields of a request that creates or replaces an object.
//!
//! Such requests have always succeeded, so they cannot be rejected. A misspelt restriction would
//! nevertheless go unnoticed, so the response lists the fields that the OpenAPI document lacks.

use std::{collections::HashMap, sync::LazyLock};

use axum::{
    body::{Body, Bytes, to_bytes},
    extract::{FromRequest, MatchedPath, Request},
    http::{HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use posthouse_api_types::IGNORED_FIELDS_HEADER;
use posthouse_net::percent;
use serde_json::{Map, Value};

use crate::{Operation, Problem};

/// The field of the response.
const FIELD: &str = "ignored_fields";
/// The maximum number of fields that a response names.
const MAX_NAMED: usize = 100;
/// The maximum size of the header's value in bytes. Proxies reject large response headers.
const MAX_HEADER_BYTES: usize = 1_024;

/// The schemas that declare the fields of requests, by path.
struct Schemas {
    creations: HashMap<String, Vec<Value>>,
    replacements: HashMap<String, Vec<Value>>,
    components: Value,
}

static SCHEMAS: LazyLock<Schemas> = LazyLock::new(|| {
    let mut document: Value = serde_json::from_str(&crate::openapi()).unwrap_or_default();
    let schema = |item: &Value, body: &str| {
        item.pointer(&format!("{body}/content/application~1json/schema")).cloned()
    };
    let creation = |(path, item): (&String, &Value)| {
        item.pointer("/post/responses/201")?;
        Some((path.clone(), vec![schema(item, "/post/requestBody")?]))
    };
    // Clients send back the object that they have read, including its read-only fields.
    let replacement = |(path, item): (&String, &Value)| {
        let mut schemas = vec![schema(item, "/put/requestBody")?];
        schemas.extend(schema(item, "/get/responses/200"));
        schemas.extend(schema(item, "/put/responses/200"));
        Some((path.clone(), schemas))
    };
    let paths = || document["paths"].as_object().into_iter().flatten();
    let creations = paths().filter_map(creation).collect();
    let replacements = paths().filter_map(replacement).collect();
    Schemas { creations, replacements, components: document["components"]["schemas"].take() }
});

impl Schemas {
    /// Collects `schema` and all that it refers to, includes or offers as alternatives.
    fn flatten<'a>(&'a self, schema: &'a Value, all: &mut Vec<&'a Value>) {
        all.push(schema);
        if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
            self.flatten(&self.components[name], all);
        }
        for keyword in ["allOf", "anyOf", "oneOf"] {
            for part in schema[keyword].as_array().into_iter().flatten() {
                self.flatten(part, all);
            }
        }
    }

    /// Collects the paths of the fields in `value` that none of `schemas` declares.
    fn unknown(&self, schemas: &[&Value], value: &Value, path: &str, found: &mut Vec<String>) {
        let mut parts = Vec::new();
        schemas.iter().for_each(|schema| self.flatten(schema, &mut parts));
        let declared = |select: &dyn Fn(&Value) -> Option<&Value>| -> Vec<&Value> {
            parts.iter().filter_map(|part| select(part)).collect()
        };
        for item in value.as_array().into_iter().flatten() {
            self.unknown(&declared(&|part| part.get("items")), item, path, found);
        }
        // An object without declared properties is a map, or has any content.
        if declared(&|part| part.get("properties")).is_empty() {
            return;
        }
        for (name, inner) in value.as_object().into_iter().flatten() {
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            match declared(&|part| part["properties"].get(name)).as_slice() {
                [] if found.len() < MAX_NAMED && !found.contains(&path) => found.push(path),
                [] => {}
                known => self.unknown(known, inner, &path, found),
            }
        }
    }
}

/// Returns the path of the operation if the request may create or replace an object from JSON.
fn checked_path(request: &Request) -> Option<&'static str> {
    let path = request.extensions().get::<MatchedPath>()?.as_str();
    let operation = Operation::find(request.method(), path)?;
    let media_type = request.headers().get(header::CONTENT_TYPE)?.as_bytes();
    // An upload has a limit of its own, which does not apply to this layer yet.
    let is_upload = operation.max_body.is_some() || !media_type.starts_with(b"application/json");
    (matches!(*request.method(), Method::POST | Method::PUT) && !is_upload)
        .then_some(operation.path)
}

fn ignored_fields(schemas: Option<&Vec<Value>>, body: &[u8]) -> Vec<String> {
    let mut found = Vec::new();
    if let (Some(schemas), Ok(value)) = (schemas, serde_json::from_slice(body)) {
        SCHEMAS.unknown(&Vec::from_iter(schemas), &value, "", &mut found);
    }
    found
}

/// Joins the percent-encoded names. `...` stands for those that exceed the size limit.
fn header_value(ignored: &[String]) -> Option<HeaderValue> {
    let mut names = Vec::new();
    let mut size = 0;
    for name in ignored.iter().map(|name| percent::encode(name)) {
        size += name.len() + ", ".len();
        if size > MAX_HEADER_BYTES {
            names.push("...".to_owned());
            break;
        }
        names.push(name);
    }
    HeaderValue::from_str(&names.join(", ")).ok().filter(|value| !value.is_empty())
}

pub(crate) async fn report(request: Request, next: Next) -> Response {
    let Some(path) = checked_path(&request) else { return next.run(request).await };
    let is_put = request.method() == Method::PUT;
    let (parts, body) = request.into_parts();
    let body = match Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await {
        Ok(body) => body,
        Err(rejection) => return Problem::from(rejection).into_response(),
    };
    let mut response = next.run(Request::from_parts(parts, Body::from(body.clone()))).await;
    let schemas = match response.status() {
        status if is_put && status.is_success() => &SCHEMAS.replacements,
        StatusCode::CREATED => &SCHEMAS.creations,
        _ => return response,
    };
    let ignored = ignored_fields(schemas.get(path), &body);
    if let Some(value) = header_value(&ignored) {
        response.headers_mut().insert(IGNORED_FIELDS_HEADER, value);
    }
    // The response to PUT may be sent back or compared with the request, so its body is unchanged.
    if is_put || ignored.is_empty() { response } else { with_field(response, ignored).await }
}

async fn with_field(response: Response, ignored: Vec<String>) -> Response {
    let (mut parts, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.unwrap_or_default();
    let Ok(mut object) = serde_json::from_slice::<Map<String, Value>>(&body) else {
        return Response::from_parts(parts, Body::from(body));
    };
    object.insert(FIELD.to_owned(), ignored.into());
    parts.headers.remove(header::CONTENT_LENGTH);
    Response::from_parts(parts, Body::from(Value::from(object).to_string()))
}
