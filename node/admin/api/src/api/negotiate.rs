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
use posthouse_directory::{key, parse_networks};
use posthouse_http::{
    Peer,
    negotiate::{Negotiator, Outcome},
};
use serde::Deserialize;
use utoipa::IntoParams;

use super::session::{CurrentUser, login_error, session_client, start_session};
use crate::{HttpContext, Problem, problem::Params};

/// The kind of session to start.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SessionOptions {
    /// Whether this is a public computer, as for a sign-in with a password.
    public: Option<bool>,
    /// Whether to stay signed in, as for a sign-in with a password.
    #[serde(default)]
    stay_signed_in: bool,
}

/// Returns whether any scheme is offered to this client.
pub(super) fn is_offered(context: &HttpContext, peer: &Peer) -> bool {
    !Negotiator::new(&context.auth, peer, Service::Http).challenges().is_empty()
}

/// Returns whether webmail should try single sign-on without being asked. Outside the office, a
/// browser on Windows has no ticket and answers the challenge with its own password dialog.
pub(super) fn is_automatic(context: &HttpContext, peer: &Peer) -> bool {
    let address = peer.address().to_canonical();
    let networks = parse_networks(&context.directory.text(key::KERBEROS_AUTOMATIC_NETWORKS));
    networks.is_ok_and(|all| all.iter().any(|network| network.contains(&address)))
        && is_offered(context, peer)
}

/// Signs in with a Kerberos ticket (RFC 4559), or with NTLM if it is enabled. A request without a
/// token receives a challenge.
#[operation(GET "/session/negotiate", Anonymous, tag = "session",
    responses((status = 200, body = CurrentUser), (status = 401, description = "A token is required, or the token was rejected")))]
pub(crate) async fn negotiate(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    version: Version,
    headers: HeaderMap,
    Params(options): Params<SessionOptions>,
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
            let client = session_client(&context, &peer, options.public, options.stay_signed_in);
            let response = start_session(&context, client, &peer, &headers, identity).await?;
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
