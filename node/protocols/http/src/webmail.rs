//! Serves JMAP on the same listener. Webmail authenticates with its session cookie, and other
//! clients with a name and password.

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
use posthouse_auth::{Identity, Origin, Service};
use posthouse_directory::key;
use tower_http::{
    compression::{CompressionLayer, DefaultPredicate, Predicate},
    timeout::RequestBodyTimeoutLayer,
};

use crate::{Context, Peer, Problem, access, headers, programs};

/// The header that carries the server version, so that a page that was loaded before an update can
/// offer to reload.
const RELEASE: HeaderName = HeaderName::from_static("x-posthouse-release");

/// How often the session of an open event source is checked.
const LOOK: Duration = Duration::from_secs(10);

/// Merges the JMAP routes with the web UI. Each authenticated request to `jmap` carries the
/// client's address and the user's [`Identity`].
pub fn with_jmap(pages: Router, jmap: Router, context: Arc<Context>) -> Router {
    let jmap = jmap
        .layer(from_fn_with_state(context, identify))
        .layer(RequestBodyTimeoutLayer::new(programs::BODY_SILENCE))
        .layer(CompressionLayer::new().compress_when(DefaultPredicate::new().and(is_no_file)))
        .layer(from_fn(headers::add));
    pages.merge(jmap)
}

/// Excludes downloads from compression. Most files are compressed already, and some clients save a
/// download without decoding it.
fn is_no_file(_: StatusCode, _: Version, headers: &HeaderMap, _: &Extensions) -> bool {
    !headers.contains_key(header::CONTENT_DISPOSITION)
}

async fn identify(
    State(context): State<Arc<Context>>,
    mut request: Request,
    next: Next,
) -> Response {
    let peer = request.extensions().get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
    let (basic, sent) = (programs::basic(request.headers()), request.headers());
    let is_browser = sent.contains_key("sec-fetch-site") || sent.contains_key(header::ORIGIN);
    // Browsers attach cookies and passwords to requests that other sites trigger.
    if (is_browser || (basic.is_none() && access::session_token(sent).is_some()))
        && let Err(problem) = headers::check_same_origin(request.method(), request.uri(), sent)
    {
        return problem.into_response();
    }
    let session = access::session_token(sent).filter(|_| basic.is_none()).map(str::to_owned);
    let as_jmap = peer.origin_for(Service::Jmap);
    let identity: Option<Identity> = match basic {
        Some(token) => programs::sign_on(&context, as_jmap.clone(), &token).await,
        None => session.as_ref().and_then(|token| context.auth.session(token, peer.address())),
    };
    if identity.as_ref().is_some_and(|one| !context.auth.is_allowed(one.account.id, &as_jmap)) {
        let why = "a rule of your administrator does not let you read mail from this network";
        return Problem::forbidden(why).into_response();
    }
    let release = identity.as_ref().and_then(|_| HeaderValue::from_str(&context.version).ok());
    if let Some(identity) = identity.clone() {
        peer.signed_on(identity.account.id, context.directory.integer(key::SESSIONS_PER_ADDRESS));
        request.extensions_mut().insert(identity);
        request.extensions_mut().insert(peer.address());
    }
    let person = identity.as_ref().map(|one| &**one.acting.as_ref().unwrap_or(&one.account));
    let actor = access::actor(&context, person, "JMAP", (Some(&peer), request.headers()));
    let mut response = actor.does(next.run(request)).await;
    response.headers_mut().extend(release.map(|value| (RELEASE, value)));
    let kind = response.headers().get(header::CONTENT_TYPE);
    let is_endless = kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"));
    if let Some(identity) = identity.filter(|_| is_endless) {
        let over = over(context, identity, as_jmap, session);
        return response.map(|body| Body::from_stream(body.into_data_stream().take_until(over)));
    }
    // Browsers get no challenge, because they would show their own prompt on top of the sign-in
    // page.
    if response.status() == StatusCode::UNAUTHORIZED && !is_browser {
        let ask = HeaderValue::from_static(programs::ASK);
        response.headers_mut().insert(header::WWW_AUTHENTICATE, ask);
    }
    response
}

/// Resolves when the user's login ends, after which no more push events may be sent.
async fn over(context: Arc<Context>, identity: Identity, origin: Origin, session: Option<String>) {
    let standing = context.auth.watch(&identity, &origin);
    let left = async {
        while session.as_ref().is_none_or(|one| context.auth.session(one, origin.address).is_some())
        {
            tokio::time::sleep(LOOK).await;
        }
    };
    tokio::select! { _ = standing.ended() => {}, () = left => {} }
}
