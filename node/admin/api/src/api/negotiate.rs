//! Single sign-on with a Kerberos ticket (RFC 4559), or with NTLM (MS-NTHT) if it is enabled.
//!
//! A successful exchange creates an ordinary session. It does not authenticate the connection,
//! because the user could then not sign out.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderMap, HeaderValue, StatusCode, Version, header},
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_auth::{AuthError, Service};
use posthouse_http::{
    Peer,
    negotiate::{Negotiator, Outcome},
};

use super::session::{WhoAmI, login_error, start_session};
use crate::{HttpContext, Problem};

/// Returns whether any scheme is offered to this client.
pub(super) fn is_offered(context: &HttpContext, peer: &Peer) -> bool {
    !Negotiator::new(&context.auth, peer, Service::Http).challenges().is_empty()
}

/// Signs in with a Kerberos ticket (RFC 4559), or with NTLM if it is enabled. A request without a
/// token receives a challenge.
#[operation(GET "/session/negotiate", Anonymous, tag = "session",
    responses((status = 200, body = WhoAmI), (status = 401, description = "A token is required, or the token was rejected")))]
pub(crate) async fn negotiate(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    version: Version,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let negotiator = Negotiator::new(&context.auth, &peer, Service::Http);
    let challenges = negotiator.challenges();
    if challenges.is_empty() {
        return Err(login_error(&AuthError::NotAvailable("Negotiate".to_owned())));
    }
    let unauthenticated = || Problem::unauthenticated().into_response();
    match negotiator.step(version, &headers).await {
        Outcome::NoToken => Ok(with_www_authenticate(unauthenticated(), challenges)),
        Outcome::InvalidBase64 => Err(Problem::new(
            StatusCode::BAD_REQUEST,
            "bad_request",
            "the token is not valid Base64",
        )),
        Outcome::Continue(challenge) => Ok(challenge.add_to(unauthenticated())),
        Outcome::Authenticated { identity, final_token, .. } => {
            let response =
                start_session(&context, peer.address().into(), &headers, identity).await?;
            // A browser would take a token in a 401 response for a further challenge.
            let final_token = final_token.filter(|_| response.status().is_success());
            Ok(with_www_authenticate(response, final_token))
        }
        Outcome::Failed(reason) => Err(login_error(&reason)),
    }
}

fn with_www_authenticate(
    mut response: Response,
    values: impl IntoIterator<Item = HeaderValue>,
) -> Response {
    for value in values {
        response.headers_mut().append(header::WWW_AUTHENTICATE, value);
    }
    response
}
