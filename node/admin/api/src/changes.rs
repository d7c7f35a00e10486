//! Tells the client whether a request has changed anything.
//!
//! The answer is `false` only if that has been checked. An action whose effect nothing reports,
//! such as flushing the queue, counts as a change.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    http::{HeaderValue, Uri},
    middleware::Next,
    response::Response,
};
use posthouse_api_types::{CHANGED_HEADER, REPEATABLE_HEADER};
use posthouse_directory::{Writes, observe_writes};

use crate::{HttpContext, Operation, Permission, versions};

/// The ends of the paths at which POST only asks a question.
const QUESTIONS: &[&str] = &[
    "/config/plan",
    "/discover",
    "/entry",
    "/history/{id}/plan",
    "/import/directory",
    "/import/text",
    "/preview",
    "/test",
    "/tls/export",
    "/updates/check",
];

/// Marks a request that had [`REPEATABLE_HEADER`].
#[derive(Clone, Copy)]
pub(crate) struct Repeatable;

fn can_change(operation: &Operation, uri: &Uri) -> bool {
    let is_dry_run = uri.query().is_some_and(|all| all.split('&').any(|one| one == "dry_run=true"));
    operation.method != "GET"
        && operation.need != Permission::Anonymous
        && !is_dry_run
        && !QUESTIONS.iter().any(|end| operation.path.ends_with(end))
}

/// Adds [`CHANGED_HEADER`] to the successful response to a write.
pub(crate) async fn report(
    State(context): State<Arc<HttpContext>>,
    request: Request,
    next: Next,
) -> Response {
    let operation = Operation::of(&request).filter(|one| can_change(one, request.uri()));
    let Some(operation) = operation else { return next.run(request).await };
    let (mut parts, body) = request.into_parts();
    // The operations that a handler calls in turn inherit the headers, but not the extensions.
    let is_repeatable = parts.headers.remove(REPEATABLE_HEADER).is_some();
    if is_repeatable {
        parts.extensions.insert(Repeatable);
    }
    if is_repeatable && context.directory.read_only_reason().is_none() {
        // A handler may skip a write that the local replica has. Without a quorum, it fails itself.
        let _ = context.directory.catch_up().await;
    }
    // Folders and calendars do not report their writes, so their versions are compared.
    let is_compared = is_repeatable && operation.method == "PUT";
    let version = || {
        let read = is_compared.then(|| (context.clone(), parts.clone()));
        async move {
            let (context, parts) = read?;
            versions::current_version(context, operation, parts).await.ok().flatten()
        }
    };
    let before = version().await;
    let request = Request::from_parts(parts.clone(), body);
    let (mut response, writes) = observe_writes(next.run(request)).await;
    if response.status().is_success() {
        let changed = match writes {
            Writes::Changed => true,
            _ if before.is_some() => before != version().await,
            Writes::Unchanged => false,
            Writes::Unseen => true,
        };
        let value = HeaderValue::from_static(if changed { "true" } else { "false" });
        response.headers_mut().insert(CHANGED_HEADER, value);
    }
    response
}
