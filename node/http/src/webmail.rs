//! JMAP over the same listener: for our pages by their cookie, for other programs by name and password.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Request, State},
    http::{HeaderName, HeaderValue, StatusCode, header},
    middleware::{Next, from_fn, from_fn_with_state},
    response::{IntoResponse, Response},
};
use posthouse_auth::{Identity, Service};
use posthouse_directory::key;
use tower_http::{compression::CompressionLayer, timeout::RequestBodyTimeoutLayer};

use crate::{Context, Peer, access, headers, programs};

/// Names the release in each answer: a page that has been open since before an update offers to load itself anew.
const RELEASE: HeaderName = HeaderName::from_static("x-posthouse-release");

/// Pages with the answers of `jmap` beside them. Each request to it carries the client's address, and the [`Identity`] of whoever signed on.
pub fn with_jmap(pages: Router, jmap: Router, context: Arc<Context>) -> Router {
    let jmap = jmap
        .layer(from_fn_with_state(context, identify))
        .layer(RequestBodyTimeoutLayer::new(programs::BODY_SILENCE))
        .layer(CompressionLayer::new())
        .layer(from_fn(headers::add));
    pages.merge(jmap)
}

async fn identify(
    State(context): State<Arc<Context>>,
    mut request: Request,
    next: Next,
) -> Response {
    let peer = request.extensions().get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
    let (basic, sent) = (programs::basic(request.headers()), request.headers());
    let is_browser = sent.contains_key("sec-fetch-site") || sent.contains_key(header::ORIGIN);
    // browsers add cookies and passwords to whatever another page makes them ask
    if (is_browser || (basic.is_none() && access::session_token(sent).is_some()))
        && let Err(problem) = headers::check_same_origin(request.method(), request.uri(), sent)
    {
        return problem.into_response();
    }
    let identity: Option<Identity> = match basic {
        Some(token) => programs::sign_on(&context, peer.origin_for(Service::Jmap), &token).await,
        None => {
            access::session_token(sent).and_then(|one| context.auth.session(one, peer.address()))
        }
    };
    let release = identity.as_ref().and_then(|_| HeaderValue::from_str(&context.version).ok());
    if let Some(identity) = identity {
        peer.signed_on(identity.account.id, context.directory.integer(key::SESSIONS_PER_ADDRESS));
        request.extensions_mut().insert(identity);
        request.extensions_mut().insert(peer.address());
    }
    let mut response = next.run(request).await;
    response.headers_mut().extend(release.map(|value| (RELEASE, value)));
    // a browser would ask its user, beside the page that does
    if response.status() == StatusCode::UNAUTHORIZED && !is_browser {
        let ask = HeaderValue::from_static(programs::ASK);
        response.headers_mut().insert(header::WWW_AUTHENTICATE, ask);
    }
    response
}
