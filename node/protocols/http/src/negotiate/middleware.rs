//! Adds Negotiate and NTLM to the router of a protocol, and decides when a connection stays
//! authenticated.

use std::{future::poll_fn, pin::Pin};

use axum::{
    Router,
    body::{Body, HttpBody},
    extract::{Request, State},
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, Version, header},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
};
use posthouse_auth::{Authenticator, Mechanism, Service};

use super::{ConnectionState, Negotiator, Outcome};
use crate::{
    Peer, UPLOAD_READ_TIMEOUT,
    headers::{self, is_proxied},
};

/// Tells the client whether later requests on the connection need a token (MS-N2HT §2.2.1).
const PERSISTENT_AUTH: HeaderName = HeaderName::from_static("persistent-auth");

/// Decides from the headers of a request whether its client may use Negotiate and NTLM.
pub type ClientFilter = fn(&HeaderMap) -> bool;

/// Lets the clients that `filter` selects authenticate to `service` with Negotiate or NTLM.
///
/// An authenticated request reaches `router` with a [`posthouse_auth::Identity`] extension. A
/// request without a token, or with one that was rejected, reaches it without the extension. If the
/// router responds with 401 to the former, the available schemes are put before its own challenges.
pub fn with_negotiate(
    router: Router,
    auth: Authenticator,
    service: Service,
    filter: ClientFilter,
) -> Router {
    router.layer(from_fn_with_state((auth, service, filter), authenticate))
}

async fn authenticate(
    State((auth, service, filter)): State<(Authenticator, Service, ClientFilter)>,
    peer: Peer,
    mut request: Request,
    next: Next,
) -> Response {
    if !filter(request.headers()) {
        return next.run(request).await;
    }
    let negotiator = Negotiator::new(&auth, &peer, service);
    // Browsers answer a challenge without asking the user, also for a request that another site has
    // triggered. Such a request gets no challenge and does not inherit the connection's user.
    if headers::is_cross_site(request.headers())
        || headers::has_foreign_origin(request.uri(), request.headers())
    {
        if negotiator.offered_token(request.headers()).is_none() {
            return next.run(request).await;
        }
        tracing::warn!(target: "security", address = %peer.address(), method = %request.method(),
            service = service.keyword(), "cross-origin request with a Negotiate or NTLM token rejected");
        return (StatusCode::FORBIDDEN, "cross-origin requests are not allowed\n").into_response();
    }
    // The future is large, and boxing frees it before a long poll starts.
    let outcome = Box::pin(negotiator.step(request.version(), request.headers())).await;
    match outcome {
        Outcome::NoToken => run_without_token(&negotiator, request, next).await,
        Outcome::InvalidBase64 => {
            (StatusCode::BAD_REQUEST, "the token is not valid Base64\n").into_response()
        }
        Outcome::Continue(challenge) => {
            discard(request.into_body()).await;
            challenge.add_to(StatusCode::UNAUTHORIZED.into_response())
        }
        Outcome::Authenticated { identity, final_token, is_channel_bound } => {
            // A proxy may send the next request of another client over the same connection. Kerberos
            // needs no opt-in by the administrator, so it must show by channel binding that the TLS
            // connection of the client ends here.
            let persists = request.version() <= Version::HTTP_11
                && !is_proxied(request.headers())
                && (is_channel_bound || identity.mechanism == Mechanism::Ntlm);
            if persists {
                negotiator
                    .store(ConnectionState::Authenticated { service, identity: identity.clone() });
            }
            request.headers_mut().remove(header::AUTHORIZATION);
            request.extensions_mut().insert(identity);
            let mut response = next.run(request).await;
            let headers = response.headers_mut();
            headers.extend(final_token.map(|token| (header::WWW_AUTHENTICATE, token)));
            headers.insert(
                PERSISTENT_AUTH,
                HeaderValue::from_static(if persists { "true" } else { "false" }),
            );
            response
        }
        Outcome::Failed(reason) if reason.is_temporary() => {
            (StatusCode::SERVICE_UNAVAILABLE, reason.client_message()).into_response()
        }
        // The schemes are not offered again, so the client falls back to a password and does not loop.
        Outcome::Failed(_) => next.run(request).await,
    }
}

/// Runs a request as the connection's user, if there is one, and adds the challenges to a 401.
async fn run_without_token(
    negotiator: &Negotiator<'_>,
    mut request: Request,
    next: Next,
) -> Response {
    if !request.headers().contains_key(header::AUTHORIZATION)
        && !is_proxied(request.headers())
        && let Some(identity) = negotiator.connection_identity()
    {
        request.extensions_mut().insert(identity);
    }
    let mut response = next.run(request).await;
    if response.status() == StatusCode::UNAUTHORIZED {
        // Some clients choose the first scheme that they support.
        let mut challenges = negotiator.challenges();
        let headers = response.headers_mut();
        challenges.extend(headers.get_all(header::WWW_AUTHENTICATE).iter().cloned());
        headers.remove(header::WWW_AUTHENTICATE);
        for challenge in challenges {
            headers.append(header::WWW_AUTHENTICATE, challenge);
        }
    }
    response
}

/// Reads a body to its end. An unread body would close the connection, and the exchange with it.
async fn discard(mut body: Body) {
    let read =
        async { while let Some(Ok(_)) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {} };
    let _ = tokio::time::timeout(UPLOAD_READ_TIMEOUT, read).await;
}
