//! Refuses a request that creates or changes an object and has an unknown field. A misspelt
//! condition or restriction would otherwise be stored as none.

use axum::{
    body::{Body, Bytes},
    extract::{FromRequest, Request},
    http::header,
    middleware::Next,
    response::Response,
};
use serde_json::Value;

use crate::{Operation, Problem, schemas::Shape};

/// The number of characters of a name that are compared and shown.
const MAX_NAME_CHARS: usize = 64;

/// Fails for the first field of `value` that `shape` lacks. `parent` is empty or ends with a dot.
fn check(shape: &Shape, value: &Value, parent: &str) -> Result<(), Problem> {
    match value {
        Value::Array(items) => {
            let shape = shape.items();
            items.iter().try_for_each(|item| check(&shape, item, parent))
        }
        Value::Object(fields) if shape.fields().next().is_some() => {
            fields.iter().try_for_each(|(name, inner)| match shape.field(name) {
                Some(shape) => check(&shape, inner, &format!("{parent}{name}.")),
                None => Err(unknown(shape, name, parent)),
            })
        }
        _ => Ok(()),
    }
}

fn unknown(shape: &Shape, name: &str, parent: &str) -> Problem {
    let name: String = name.chars().take(MAX_NAME_CHARS).collect();
    let distance = |known: &&str| strsim::damerau_levenshtein(known, &name.to_lowercase());
    let nearest = shape.fields().min_by_key(distance).unwrap_or_default();
    let path = format!("{parent}{name}");
    Problem::invalid(&path, format!("the field {path:?} is unknown")).remedy(format!(
        "Remove it or correct it. The nearest known field is \"{parent}{nearest}\"."
    ))
}

fn accepted_shape(request: &Request) -> Option<Shape> {
    let operation = Operation::of(request)?;
    let media_type = request.headers().get(header::CONTENT_TYPE)?.as_bytes();
    // An upload is too large to be parsed twice.
    let is_upload = operation.max_body.is_some() || !media_type.starts_with(b"application/json");
    if is_upload { None } else { Shape::accepted(operation) }
}

pub(crate) async fn refuse(request: Request, next: Next) -> Result<Response, Problem> {
    let Some(shape) = accepted_shape(&request) else { return Ok(next.run(request).await) };
    let (parts, body) = request.into_parts();
    let body = Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await?;
    // The handler reports a syntax error.
    if let Ok(value) = serde_json::from_slice(&body) {
        check(&shape, &value, "")?;
    }
    Ok(next.run(Request::from_parts(parts, Body::from(body))).await)
}
