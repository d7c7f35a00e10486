//! Decides what runs when a write is rehearsed, so that its own validation reports errors before
//! anything is applied. Every rehearsal passes the access checks.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    handler::Handler,
    http::StatusCode,
    response::IntoResponse,
};
use posthouse_accounts::users::{self, GroupCache};
use posthouse_api_types::UserInput;
use posthouse_directory::ChangeGuard;

use crate::{Caller, HttpContext, Input, Operation, Problem, operation::ErasedHandler};

/// Marks a request as a rehearsal.
#[derive(Clone, Copy)]
pub(super) struct Rehearsal;

/// The operations whose first effect is a change of the directory in the request's own task, which
/// is where a rehearsal ends. Before it, they may only read from the cluster. That excludes backup
/// jobs and the identity provider, which contact their servers, and whatever a mailbox stores.
pub const REHEARSED: &[(&str, &str)] = &[
    ("POST", "/access-rules"),
    ("PUT", "/access-rules/{id}"),
    ("POST", "/alerts/channels"),
    ("PUT", "/alerts/channels/{id}"),
    ("POST", "/aliases"),
    ("PUT", "/aliases/{id}"),
    ("PUT", "/appearance"),
    ("POST", "/collection"),
    ("PUT", "/collection/{id}"),
    ("POST", "/contacts"),
    ("PUT", "/contacts/{id}"),
    ("PUT", "/deliverability/routes/{provider}"),
    ("POST", "/domains"),
    ("PUT", "/domains/{id}"),
    ("PUT", "/domains/{id}/appearance"),
    ("PUT", "/domains/{id}/disclaimer"),
    ("PUT", "/domains/{id}/relay"),
    ("PUT", "/domains/{id}/retention"),
    ("PUT", "/domains/{id}/script"),
    ("PUT", "/domains/{id}/senders"),
    ("PUT", "/domains/{id}/split-domain"),
    ("POST", "/etrn"),
    ("PUT", "/etrn/{id}"),
    ("POST", "/groups"),
    ("PUT", "/groups/{id}"),
    ("PUT", "/http-proxy"),
    ("PUT", "/journaling"),
    ("PUT", "/mail-rules"),
    ("POST", "/mailing-lists"),
    ("PUT", "/mailing-lists/{id}"),
    ("PUT", "/networks/{name}"),
    ("PUT", "/relay"),
    ("POST", "/resources"),
    ("PUT", "/resources/{id}"),
    ("PUT", "/retention"),
    ("PUT", "/schedules/{name}"),
    ("PUT", "/script"),
    ("PUT", "/senders"),
    ("PUT", "/settings/{name}"),
    ("POST", "/sources"),
    ("PUT", "/sources/{id}"),
    ("PATCH", "/spam-filter"),
    ("POST", "/templates"),
    ("PUT", "/templates/{id}"),
    ("PUT", "/tls-policies/{domain}"),
    ("PUT", "/two-factor-policy"),
    ("PUT", "/users/{id}"),
    ("PUT", "/users/{id}/forwarding"),
];

const SKIP: ErasedHandler =
    ErasedHandler(|_, _| Box::pin(async { StatusCode::NO_CONTENT.into_response() }));

/// Returns what runs in place of the handler, if the request is a rehearsal that must not reach it.
pub(crate) fn substitute(request: &Request) -> Option<ErasedHandler> {
    request.extensions().get::<Rehearsal>()?;
    // In another task than that of the rehearsal, nothing would stop the handler.
    let operation = Operation::of(request).filter(|_| ChangeGuard::is_rehearsal());
    match operation.map(|operation| (operation.method, operation.path)) {
        Some(operation) if REHEARSED.contains(&operation) => None,
        Some(("POST", "/users")) => {
            Some(ErasedHandler(|request, context| Handler::call(check_new_user, request, context)))
        }
        _ => Some(SKIP),
    }
}

/// Validates a new user. The real handler hashes the password and creates the mailbox before it
/// changes the directory.
async fn check_new_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<UserInput>,
) -> Result<StatusCode, Problem> {
    users::plan(&context.admin(&caller), input, &[], &mut GroupCache::default()).await?;
    Ok(StatusCode::NO_CONTENT)
}
