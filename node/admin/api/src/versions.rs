//! Refuses a save that is based on an outdated read (RFC 9110 §13.1.1).
//!
//! The version of an object is a hash of the writable fields that GET returns, so it notices a
//! change by any route and needs no stored state. An object that can only be listed has the version
//! of its list.

use std::sync::Arc;

use axum::{
    body::{Body, Bytes, to_bytes},
    extract::{FromRequest, Request, State},
    http::{HeaderValue, Method, StatusCode, header, request::Parts},
    middleware::Next,
    response::Response,
};
use posthouse_directory::{ChangeGuard, Rights};
use posthouse_documents::unless_overtaken;
use serde_json::Value;
use tokio::sync::Mutex;

use crate::{Caller, HttpContext, Operation, Problem, help_desk, operations, schemas::Shape};

/// Makes the comparison and the save one step for what a mailbox stores. All objects of a kind have
/// the same lock. The directory has a [`ChangeGuard`], which also covers the other nodes.
static SAVES: [Mutex<()>; 256] = [const { Mutex::const_new(()) }; 256];

/// Unrelated changes also overtake a save, and must not prevent a slow one forever.
const GUARDED_ATTEMPTS: usize = 4;

/// The reads that return a status, each with the field that holds all that can be saved.
const SAVED_FIELDS: &[(&str, &str)] = &[("/services", "settings")];

/// Returns the operation that reads the object at `path`, or else its list.
fn reader(path: &str) -> Option<&'static Operation> {
    let list = || path.strip_suffix('}')?.rsplit_once("/{").map(|(list, _)| list);
    Operation::at("GET", path).or_else(|| Operation::at("GET", list()?))
}

/// Returns the shape of what can be saved after `read`.
fn writable_after(read: &Operation) -> Option<Shape> {
    let near = operations().iter().filter(|one| one.path.starts_with(read.path));
    near.filter(|one| matches!(one.method, "PUT" | "PATCH"))
        .filter(|one| reader(one.path).is_some_and(|reader| reader.path == read.path))
        .filter_map(|one| Shape::writable(one))
        .next_back()
}

/// Removes what changes by itself, such as the time of the last run. An object that shares no field
/// with the request is kept whole.
fn keep_writable(shape: &Shape, value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| keep_writable(shape, item)),
        Value::Object(fields) if shape.fields().any(|name| fields.contains_key(name)) => {
            fields.retain(|name, _| shape.field(name).is_some());
        }
        _ => {}
    }
}

/// Adds the `ETag` header to a successful JSON response of `read`.
async fn with_version(
    read: &Operation,
    shape: Shape,
    response: Response,
) -> Result<Response, Problem> {
    let media_type = response.headers().get(header::CONTENT_TYPE);
    if response.status() != StatusCode::OK || media_type.is_none_or(|it| it != "application/json") {
        return Ok(response);
    }
    let (mut parts, body) = response.into_parts();
    let body = to_bytes(body, usize::MAX).await.map_err(|it| Problem::internal(&it.to_string()))?;
    let mut value: Value = serde_json::from_slice(&body).unwrap_or_default();
    if let Some((_, field)) = SAVED_FIELDS.iter().find(|(path, _)| *path == read.path) {
        value = value[*field].take();
    }
    keep_writable(&shape, &mut value);
    value.sort_all_objects();
    let version = format!("\"{:.32}\"", blake3::hash(value.to_string().as_bytes()).to_hex());
    parts.headers.extend(HeaderValue::try_from(version).ok().map(|value| (header::ETAG, value)));
    Ok(Response::from_parts(parts, Body::from(body)))
}

/// Returns the version that the caller would get by reading now, or `None` if the object is gone.
pub(crate) async fn current_version(
    context: Arc<HttpContext>,
    save: &Operation,
    mut parts: Parts,
) -> Result<Option<HeaderValue>, Problem> {
    let may_read = |read: &&Operation| {
        parts.extensions.get::<Caller>().is_some_and(|caller| {
            read.need.is_granted_by(caller.rights)
                || (caller.rights == Rights::HelpDesk && help_desk::allows(read))
        })
    };
    let read = reader(save.path).filter(may_read);
    let Some((read, shape)) = read.and_then(|read| Some((read, writable_after(read)?))) else {
        let message = "this operation has no versions";
        return Err(Problem::new(StatusCode::BAD_REQUEST, "bad_request", message)
            .remedy("Send the request without If-Match."));
    };
    parts.method = Method::GET;
    let response = read.handler.0(Request::from_parts(parts, Body::empty()), context).await;
    Ok(with_version(read, shape, response).await?.headers_mut().remove(header::ETAG))
}

/// Returns whether `If-Match` names the version. A proxy that compresses marks versions as weak.
fn is_named(wanted: &HeaderValue, current: &HeaderValue) -> bool {
    let mut names = wanted.to_str().unwrap_or_default().split(',').map(str::trim);
    names.any(|name| name == "*" || name.trim_start_matches("W/") == current)
}

pub(crate) async fn check(
    State(context): State<Arc<HttpContext>>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let Some(operation) = Operation::of(&request) else { return Ok(next.run(request).await) };
    if operation.method == "GET" {
        let response = next.run(request).await;
        return match writable_after(operation) {
            Some(shape) => with_version(operation, shape, response).await,
            None => Ok(response),
        };
    }
    let Some(wanted) = request.headers().get(header::IF_MATCH).cloned() else {
        return Ok(next.run(request).await);
    };
    let (parts, body) = request.into_parts();
    // A client that sends slowly must not hold the lock.
    let body = Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await?;
    let lock = blake3::hash(operation.path.as_bytes()).as_bytes()[0];
    let _saving = SAVES[usize::from(lock)].lock().await;
    for attempt in 0..=GUARDED_ATTEMPTS {
        let guard = match attempt {
            GUARDED_ATTEMPTS => ChangeGuard::OFF,
            _ => context.directory.change_guard().await,
        };
        let save = async {
            let current = current_version(context.clone(), operation, parts.clone()).await?;
            if !current.is_some_and(|current| is_named(&wanted, &current)) {
                return Err(stale());
            }
            let request = Request::from_parts(parts.clone(), Body::from(body.clone()));
            Ok(guard.run(next.clone().run(request)).await)
        };
        if let Some(response) = unless_overtaken(save).await.transpose()?.flatten() {
            return Ok(response);
        }
    }
    Err(stale())
}

fn stale() -> Problem {
    Problem::new(
        StatusCode::PRECONDITION_FAILED,
        "stale",
        "the object has changed since it was read",
    )
    .remedy("Nothing was saved. Read it again and repeat your change.")
}
