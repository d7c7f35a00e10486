//! Serves JMAP on the same listener. Webmail authenticates with its session cookie, and other
//! clients with Basic, Negotiate or NTLM.

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    http::{Extensions, HeaderMap, HeaderName, HeaderValue, StatusCode, Version, header},
    middleware::{Next, from_fn, from_fn_with_state},
    response::{IntoResponse, Response},
};
use futures_util::StreamExt;
use posthouse_api_types::CSRF_HEADER;
use posthouse_auth::{Identity, LoginOrigin, Service, WebSessionId};
use posthouse_directory::key;
use posthouse_http::{
    Peer, UPLOAD_READ_TIMEOUT, headers, login, negotiate::with_negotiate, run_traced,
};
use tower_http::{
    compression::{CompressionLayer, DefaultPredicate, Predicate},
    timeout::RequestBodyTimeoutLayer,
};

use crate::{HttpContext, Problem, caller::session_token, csrf, repetition};

/// The header that carries the server version, so that a page that was loaded before an update can
/// offer to reload.
const RELEASE_HEADER: HeaderName = HeaderName::from_static("x-posthouse-release");

/// How often the session of an open event source is checked.
const SESSION_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Merges the JMAP routes with the web UI. Each authenticated request to `jmap` carries the
/// client's address and the user's [`Identity`].
pub fn with_jmap(web_ui: Router, jmap: Router, context: Arc<HttpContext>) -> Router {
    let auth = context.auth.clone();
    let repetitions = repetition::Repetitions::new(context.clone());
    let jmap = jmap.layer(from_fn_with_state(repetitions, repetition::answer_once));
    let jmap = jmap.layer(from_fn_with_state(context, authenticate));
    let jmap = with_negotiate(jmap, auth, Service::Jmap, may_negotiate)
        .layer(RequestBodyTimeoutLayer::new(UPLOAD_READ_TIMEOUT))
        .layer(CompressionLayer::new().compress_when(DefaultPredicate::new().and(is_not_download)))
        .layer(from_fn(headers::add));
    web_ui.merge(jmap)
}

/// Excludes downloads from compression. Most files are compressed already, and some clients save a
/// download without decoding it.
fn is_not_download(_: StatusCode, _: Version, headers: &HeaderMap, _: &Extensions) -> bool {
    !headers.contains_key(header::CONTENT_DISPOSITION)
}

fn is_browser(headers: &HeaderMap) -> bool {
    headers.contains_key("sec-fetch-site") || headers.contains_key(header::ORIGIN)
}

/// Excludes webmail from Negotiate and NTLM. A browser would answer the challenge by itself, and
/// thereby give the page access to the mailbox after its session has ended. The cookie and the CSRF
/// header identify webmail in browsers that send no fetch metadata.
fn may_negotiate(headers: &HeaderMap) -> bool {
    !is_browser(headers) && !headers.contains_key(CSRF_HEADER) && session_token(headers).is_none()
}

async fn authenticate(
    State(context): State<Arc<HttpContext>>,
    mut request: Request,
    next: Next,
) -> Response {
    let peer = request.extensions().get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
    let (basic, request_headers) = (login::basic_credentials(request.headers()), request.headers());
    let is_browser = is_browser(request_headers);
    // Check the origin to prevent CSRF, because browsers attach cookies and cached Basic
    // credentials even to requests that other sites trigger.
    if (is_browser || (basic.is_none() && session_token(request_headers).is_some()))
        && let Err(problem) =
            csrf::check_same_origin(request.method(), request.uri(), request_headers)
    {
        return problem.into_response();
    }
    if let Err(problem) = crate::access::require_current_configuration(&context) {
        return problem.into_response();
    }
    let session = session_token(request_headers).filter(|_| basic.is_none()).map(str::to_owned);
    let jmap_origin = peer.origin_for(Service::Jmap);
    let identity: Option<Identity> = match basic {
        Some(token) => login::verify_basic(&context.auth, jmap_origin.clone(), &token).await,
        None => match &session {
            Some(token) => context.auth.session(token, peer.address()),
            // Negotiate or NTLM may have authenticated the request already.
            None => request.extensions_mut().remove::<Identity>(),
        },
    };
    if identity.as_ref().is_some_and(|one| !context.auth.is_allowed(one.account.id, &jmap_origin)) {
        let reason = "an access rule does not allow you to read mail from this network";
        return Problem::forbidden(reason).into_response();
    }
    let release = identity.as_ref().and_then(|_| HeaderValue::from_str(&context.version).ok());
    if let Some(identity) = identity.clone() {
        peer.mark_authenticated(
            identity.account.id,
            context.directory.integer(key::SESSIONS_PER_ADDRESS),
        );
        request.extensions_mut().insert(identity);
        request.extensions_mut().insert(peer.address());
        if let Some(id) = session.as_deref().and_then(WebSessionId::from_token) {
            request.extensions_mut().insert(id);
        }
    }
    let person = identity.as_ref().map(|one| &**one.proxy_user.as_ref().unwrap_or(&one.account));
    let actor =
        login::audit_actor(&context.directory, person, "JMAP", (Some(&peer), request.headers()));
    let mut response = actor.scope(run_traced(&context.auth, Service::Jmap, request, next)).await;
    response.headers_mut().extend(release.map(|value| (RELEASE_HEADER, value)));
    let kind = response.headers().get(header::CONTENT_TYPE);
    let is_event_stream =
        kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"));
    if let Some(identity) = identity.filter(|_| is_event_stream) {
        let ended = session_ended(context, identity, jmap_origin, session);
        return response.map(|body| Body::from_stream(body.into_data_stream().take_until(ended)));
    }
    // Browsers get no challenge, because they would show their own prompt on top of the sign-in
    // page.
    if response.status() == StatusCode::UNAUTHORIZED && !is_browser {
        let challenge = HeaderValue::from_static(login::BASIC_CHALLENGE);
        response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
    }
    response
}

/// Resolves when the user's login ends, after which no more push events may be sent.
async fn session_ended(
    context: Arc<HttpContext>,
    identity: Identity,
    origin: LoginOrigin,
    session: Option<String>,
) {
    let watch = context.auth.watch_session(&identity, &origin);
    let logged_out = async {
        while session.as_ref().is_none_or(|one| context.auth.session(one, origin.address).is_some())
        {
            tokio::time::sleep(SESSION_CHECK_INTERVAL).await;
        }
    };
    tokio::select! { _ = watch.ended() => {}, () = logged_out => {} }
}
