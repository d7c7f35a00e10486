//! Authentication and authorisation of API requests. This is the only place where rights are
//! enforced.

use std::sync::Arc;

use axum::{
    extract::{MatchedPath, Request, State},
    http::{HeaderMap, StatusCode, header, request::Parts},
    middleware::Next,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{API_TOKEN_PREFIX, ApiTokenError, Identity, Step};
use posthouse_directory::{Rights, key};
use posthouse_http::{Peer, login::audit_actor};
use zeroize::Zeroizing;

use crate::{
    Caller, HttpContext, Operation, Permission, Problem, admin_factor, api, caller::session_token,
    csrf, help_desk,
};

/// Marks a request that the node makes to itself for a caller whom it has authenticated. It is an
/// extension, so no header or body can set it.
#[derive(Clone)]
pub(crate) enum InProcess {
    /// The request changes nothing, and runs with the rights that the caller had at the start.
    Authenticated(Caller),
    /// The request has the caller's credentials, which must still be valid.
    Revalidate(Caller),
}

/// Authenticates and authorises a request before its handler runs. An operation that is not
/// declared is rejected.
pub(crate) async fn enforce(
    State(context): State<Arc<HttpContext>>,
    request: Request,
    next: Next,
) -> Response {
    let (mut parts, body) = request.into_parts();
    match authorize(&context, &parts).await {
        Ok(caller) => {
            let account = caller.as_ref().and_then(|caller| caller.account.as_deref());
            let peer = parts.extensions.get::<Peer>();
            let mut actor = audit_actor(&context.directory, account, "API", (peer, &parts.headers));
            if let Some(caller) = caller {
                actor.name = caller.actor.describe(|_| actor.name);
                parts.extensions.insert(caller);
            }
            actor.scope(next.run(Request::from_parts(parts, body))).await
        }
        Err(problem) => problem.into_response(),
    }
}

async fn authorize(context: &HttpContext, request: &Parts) -> Result<Option<Caller>, Problem> {
    let path = request.extensions.get::<MatchedPath>().map(MatchedPath::as_str);
    let operation =
        path.and_then(|path| Operation::find(&request.method, path)).ok_or_else(|| {
            Problem::new(
                StatusCode::METHOD_NOT_ALLOWED,
                "no_such_operation",
                "there is no such operation",
            )
        })?;
    let permission = operation.need;
    let caller = identify(context, request).await?;
    let account = caller.as_ref().and_then(|caller| caller.account.as_ref());
    if let (Some(peer), Some(account)) = (request.extensions.get::<Peer>(), account) {
        peer.mark_authenticated(account.id, context.directory.integer(key::SESSIONS_PER_ADDRESS));
    }
    if caller.as_ref().is_some_and(Caller::uses_api_token) && !operation.accepts_api_tokens() {
        return Err(Problem::forbidden("an API token cannot be used for this operation")
            .remedy("Sign in to the admin console or to webmail instead."));
    }
    if permission == Permission::Anonymous {
        return Ok(caller);
    }
    let mut caller = caller.ok_or_else(Problem::unauthenticated)?;
    if caller.repair_rights != Rights::None && admin_factor::is_repair(operation) {
        caller.rights = caller.repair_rights;
    }
    match (permission, &caller.account) {
        (Permission::SearchArchive, Some(_)) => {
            drop(api::authorize_search(context, &caller, None)?)
        }
        // The local command line has no account. It names a user in the request, and the handler
        // checks that user's right to search.
        (Permission::SearchArchive, None) => {}
        _ if caller.rights == Rights::HelpDesk && help_desk::allows(operation) => {}
        _ => caller.require(permission)?,
    }
    if caller.uses_app_password && !request.method.is_safe() {
        return Err(Problem::forbidden("app passwords have read-only access to this API")
            .remedy("Sign in with the account password to make changes."));
    }
    if caller.is_password_in_doubt && operation.creates_credential() {
        return Err(password_in_doubt());
    }
    if !request.method.is_safe() && !operation.without_quorum {
        api::check_writable(context)?;
    }
    // The web UI sends read requests in the background, so only changes count as user activity.
    if !request.method.is_safe()
        && let (Some(token), Some(peer)) =
            (session_token(&request.headers), request.extensions.get::<Peer>())
    {
        context.auth.touch_session(token, peer.address());
    }
    Ok(Some(caller))
}

async fn identify(context: &HttpContext, request: &Parts) -> Result<Option<Caller>, Problem> {
    match request.extensions.get::<InProcess>() {
        Some(InProcess::Authenticated(caller)) => return Ok(Some(caller.clone())),
        Some(InProcess::Revalidate(Caller { basic_login: Some(identity), .. })) => {
            return revalidate_basic(context, request, identity).map(Some);
        }
        // A token or a session is checked without a slow hash.
        Some(InProcess::Revalidate(_)) => {}
        None if credentials(request, "bearer").is_some() => {}
        // Check the origin before any password, because browsers resend Basic credentials on
        // requests that other sites trigger.
        None => csrf::check_same_origin(&request.method, &request.uri, &request.headers)?,
    }
    authenticate(context, request).await
}

/// Returns the error for a new credential after a login that may have used the previous password.
pub(crate) fn password_in_doubt() -> Problem {
    Problem::forbidden("your password has just changed, and no KDC has confirmed the new one")
        .remedy("Sign in again an hour after the change, or when a KDC responds on port 88.")
}

/// Authenticates a request by its session cookie, the local command-line token, an API token or
/// Basic credentials (RFC 7617). A wrong token or password is an error, while a missing or expired
/// session yields `None`. The API never sends a Basic challenge, because browsers would prompt the
/// user and then attach the credentials to cross-site requests.
pub(crate) async fn authenticate(
    context: &HttpContext,
    request: &Parts,
) -> Result<Option<Caller>, Problem> {
    let peer = request.extensions.get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
    if let Some(token) = credentials(request, "bearer") {
        if peer.is_local() && context.token.verify(token) {
            return Ok(Some(Caller::command_line()));
        }
        if token.starts_with(API_TOKEN_PREFIX) {
            return authenticate_api_token(context, &peer, token).map(Some);
        }
        tracing::warn!(target: "security", from = %peer.address(), "invalid command-line token \
            rejected");
        return Err(Problem::unauthenticated());
    }
    require_current_configuration(context)?;
    if let Some(token) = credentials(request, "basic") {
        return authenticate_basic(context, &peer, &request.headers, token).await.map(Some);
    }
    Ok(Caller::from_cookie(context, &peer, &request.headers))
}

/// Fails with status 503 while no session can be validated. Status 401 would sign the user out.
pub(crate) fn require_current_configuration(context: &HttpContext) -> Result<(), Problem> {
    match context.directory.is_stale() {
        true => Err(api::login_error(&posthouse_auth::AuthError::stale_configuration())),
        false => Ok(()),
    }
}

fn authenticate_api_token(
    context: &HttpContext,
    peer: &Peer,
    text: &str,
) -> Result<Caller, Problem> {
    require_current_configuration(context)?;
    let (token, owner) = context.auth.verify_api_token(text, &peer.origin()).map_err(|error| {
        let remedy = match error {
            ApiTokenError::Unknown | ApiTokenError::Expired | ApiTokenError::Outdated => {
                "Create a new token under Authentication › API tokens."
            }
            ApiTokenError::Network(_) => "Connect from one of the token's networks.",
            ApiTokenError::Owner(_) => "Check the owner's account and the access rules.",
        };
        Problem::new(StatusCode::UNAUTHORIZED, "invalid_token", error.to_string()).remedy(remedy)
    })?;
    Ok(Caller::from_api_token(context, &token, owner, peer.address()))
}

/// Verifies the Basic credentials of a single request. No session is created.
async fn authenticate_basic(
    context: &HttpContext,
    peer: &Peer,
    headers: &HeaderMap,
    token: &str,
) -> Result<Caller, Problem> {
    let refused = |reason| api::login_error(&reason);
    let mut exchange = context.auth.start("Basic", peer.origin()).map_err(refused)?;
    // Invalid Base64 is rejected and recorded like any other malformed message.
    let message = Zeroizing::new(STANDARD.decode(token).unwrap_or_default());
    match exchange.step(&message).await {
        Step::Done { identity, .. } => Ok(basic_caller(context, identity, peer, headers)),
        Step::Failed(reason) => Err(refused(reason)),
        Step::Challenge(_) => Err(Problem::unauthenticated()),
    }
}

fn revalidate_basic(
    context: &HttpContext,
    request: &Parts,
    identity: &Identity,
) -> Result<Caller, Problem> {
    require_current_configuration(context)?;
    let peer = request.extensions.get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
    let identity = context.auth.revalidate(identity.clone(), &peer.origin());
    let identity = identity.map_err(|_| Problem::unauthenticated())?;
    Ok(basic_caller(context, identity, &peer, &request.headers))
}

fn basic_caller(
    context: &HttpContext,
    identity: Identity,
    peer: &Peer,
    headers: &HeaderMap,
) -> Caller {
    let uses_app_password = identity.credential().is_some();
    let basic_login = Some(Arc::new(identity.clone()));
    let caller = Caller::from_identity(context, identity, peer, headers);
    let rights = if uses_app_password { Rights::None } else { caller.rights };
    Caller { rights, uses_app_password, basic_login, ..caller }
}

/// Returns the credentials in the `Authorization` header if it uses `scheme`, ignoring case.
fn credentials<'a>(request: &'a Parts, scheme: &str) -> Option<&'a str> {
    let value = request.headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (name, token) = value.split_once(' ')?;
    name.eq_ignore_ascii_case(scheme).then(|| token.trim())
}
