//! Single sign-on with a Kerberos ticket (RFC 4559), or with NTLM (MS-NTHT) if it is enabled.
//!
//! All requests of one authentication exchange must use the same connection. A successful exchange
//! creates an ordinary session and does not authenticate the connection itself.

use std::sync::Arc;

use axum::{
    extract::State,
    http::{HeaderMap, HeaderValue, StatusCode, Version, header},
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_api_macros::operation;
use posthouse_auth::{AuthError, Step};
use posthouse_http::{Negotiation, Peer};

use super::session::{WhoAmI, login_error, start_session};
use crate::{HttpContext, Problem};

/// An authentication scheme that takes several requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AuthScheme {
    Negotiate,
    Ntlm,
}

impl AuthScheme {
    /// All schemes, in order of preference.
    const ALL: [Self; 2] = [Self::Negotiate, Self::Ntlm];

    /// Returns the scheme's name, as used in HTTP authentication headers and in the table of
    /// authentication mechanisms.
    const fn name(self) -> &'static str {
        match self {
            Self::Negotiate => "Negotiate",
            Self::Ntlm => "NTLM",
        }
    }
}

fn offered(context: &HttpContext, peer: &Peer) -> Vec<AuthScheme> {
    let names = context.auth.offered_mechanisms(&peer.origin());
    AuthScheme::ALL.into_iter().filter(|scheme| names.contains(&scheme.name())).collect()
}

/// Returns whether any scheme is offered to this client.
pub(super) fn is_offered(context: &HttpContext, peer: &Peer) -> bool {
    !offered(context, peer).is_empty()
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
    let offered = offered(&context, &peer);
    if offered.is_empty() {
        return Err(login_error(&AuthError::NotAvailable("Negotiate".to_owned())));
    }
    let Some((scheme, token)) = authorization(&headers, &offered)? else {
        return Ok(challenge_response(&offered));
    };
    // NTLM is tied to a connection, so it cannot be used over HTTP/2, which multiplexes requests on
    // one connection. The challenge is repeated, and clients fall back to HTTP/1.1.
    if scheme == AuthScheme::Ntlm && version > Version::HTTP_11 {
        return Ok(challenge_response(&[AuthScheme::Ntlm]));
    }
    let pending = peer.negotiation.lock().take().filter(|pending| pending.scheme == scheme.name());
    let mut exchange = match pending {
        Some(pending) => pending.exchange,
        None => context
            .auth
            .start(scheme.name(), peer.origin())
            .map_err(|reason| login_error(&reason))?,
    };
    match exchange.step(&token).await {
        // NTLM inside Negotiate cannot be used over HTTP/2 either, but it is detected only after
        // the exchange has processed the token.
        Step::Challenge(_) if exchange.awaits_ntlm_message() && version > Version::HTTP_11 => {
            Ok(challenge_response(&[scheme]))
        }
        Step::Challenge(challenge) => {
            *peer.negotiation.lock() = Some(Negotiation { scheme: scheme.name(), exchange });
            let mut response = Problem::unauthenticated().into_response();
            add_www_authenticate(&mut response, scheme, Some(&challenge));
            Ok(response)
        }
        Step::Done { identity, last } => {
            let mut response =
                start_session(&context, peer.address().into(), &headers, identity).await?;
            if let Some(last) = last {
                add_www_authenticate(&mut response, scheme, Some(&last));
            }
            Ok(response)
        }
        Step::Failed(reason) => Err(login_error(&reason)),
    }
}

/// Returns the client's scheme and token, or `None` if the client used none of the offered schemes.
fn authorization(
    headers: &HeaderMap,
    offered: &[AuthScheme],
) -> Result<Option<(AuthScheme, Vec<u8>)>, Problem> {
    let value = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let Some((name, token)) = value.and_then(|value| value.split_once(' ')) else {
        return Ok(None);
    };
    let mut schemes = offered.iter().copied();
    let Some(scheme) = schemes.find(|scheme| scheme.name().eq_ignore_ascii_case(name)) else {
        return Ok(None);
    };
    let bad =
        |_| Problem::new(StatusCode::BAD_REQUEST, "bad_request", "the token is not valid Base64");
    Ok(Some((scheme, STANDARD.decode(token.trim()).map_err(bad)?)))
}

fn challenge_response(schemes: &[AuthScheme]) -> Response {
    let mut response = Problem::unauthenticated().into_response();
    schemes.iter().for_each(|scheme| add_www_authenticate(&mut response, *scheme, None));
    response
}

fn add_www_authenticate(response: &mut Response, scheme: AuthScheme, token: Option<&[u8]>) {
    let name = scheme.name();
    let value = match token {
        Some(token) => format!("{name} {}", STANDARD.encode(token)),
        None => name.to_owned(),
    };
    if let Ok(value) = HeaderValue::from_str(&value) {
        response.headers_mut().append(header::WWW_AUTHENTICATE, value);
    }
}
