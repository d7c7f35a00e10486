//! The authentication schemes Negotiate (RFC 4559) and NTLM (MS-NTHT), which carry Kerberos tickets
//! and NTLM messages.
//!
//! [`Negotiator`] runs one leg of an exchange. A protocol does not call it directly but wraps its
//! router in [`with_negotiate`]. The web UI's sign-in calls it, because a success there creates a
//! session and must not authenticate the connection.

mod middleware;

use axum::{
    http::{HeaderMap, HeaderValue, Version, header},
    response::Response,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_auth::{AuthError, Authenticator, Exchange, Identity, LoginOrigin, Service, Step};

use crate::{
    Peer,
    exchange::{ACTIVESYNC_SEGMENT, EWS_SEGMENT},
    http2::Http1Required,
};

pub use middleware::{ClientFilter, with_negotiate};

/// The authentication state of a connection (RFC 4559 §6).
pub struct Negotiation(ConnectionState);

enum ConnectionState {
    /// An exchange waits for the client's next token.
    Pending { scheme: Scheme, exchange: Exchange },
    /// Requests to this service that carry no credentials belong to this user.
    Authenticated { service: Service, identity: Identity },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scheme {
    Negotiate,
    Ntlm,
}

impl Scheme {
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

    /// Returns a `WWW-Authenticate` value without a token.
    const fn challenge(self) -> HeaderValue {
        HeaderValue::from_static(self.name())
    }

    /// Returns a `WWW-Authenticate` value that carries the server's token.
    fn reply(self, token: &[u8]) -> HeaderValue {
        let value = format!("{} {}", self.name(), STANDARD.encode(token));
        HeaderValue::try_from(value).unwrap_or(self.challenge())
    }
}

/// The result of one leg of an exchange.
pub enum Outcome {
    /// The request has no token for a scheme that is offered to the client.
    NoToken,
    /// The token cannot be decoded.
    InvalidBase64,
    /// The response must have the status 401 and this challenge.
    Continue(Challenge),
    /// The client is authenticated.
    Authenticated {
        identity: Identity,
        /// The `WWW-Authenticate` value with which the client authenticates the server.
        final_token: Option<HeaderValue>,
        /// Whether the client has bound a Kerberos authenticator to the server's certificate.
        is_channel_bound: bool,
    },
    /// Authentication failed. The failure has been logged and counted.
    Failed(AuthError),
}

/// The server's reply to a token that does not complete the exchange.
pub struct Challenge {
    value: HeaderValue,
    requires_http1: bool,
}

impl Challenge {
    /// Adds the challenge to a 401 response.
    pub fn add_to(self, mut response: Response) -> Response {
        response.headers_mut().append(header::WWW_AUTHENTICATE, self.value);
        if self.requires_http1 {
            response.extensions_mut().insert(Http1Required);
        }
        response
    }
}

/// Negotiate and NTLM for one request to one service.
pub struct Negotiator<'a> {
    auth: &'a Authenticator,
    peer: &'a Peer,
    origin: LoginOrigin,
}

impl<'a> Negotiator<'a> {
    pub fn new(auth: &'a Authenticator, peer: &'a Peer, service: Service) -> Self {
        Self { auth, peer, origin: peer.origin_for(service) }
    }

    /// Returns a `WWW-Authenticate` value for each scheme that can work for this client.
    pub fn challenges(&self) -> Vec<HeaderValue> {
        self.offered().into_iter().map(Scheme::challenge).collect()
    }

    fn offered(&self) -> Vec<Scheme> {
        let names = self.auth.offered_mechanisms(&self.origin);
        Scheme::ALL.into_iter().filter(|scheme| names.contains(&scheme.name())).collect()
    }

    /// Returns the request's scheme and encoded token, if that scheme is offered.
    fn offered_token<'h>(&self, headers: &'h HeaderMap) -> Option<(Scheme, &'h str)> {
        encoded_token(headers).filter(|(scheme, _)| self.offered().contains(scheme))
    }

    /// Processes the token of a request. Any token ends the connection's earlier authentication.
    pub async fn step(&self, version: Version, headers: &HeaderMap) -> Outcome {
        let Some((scheme, token)) = self.offered_token(headers) else { return Outcome::NoToken };
        let previous = self.peer.negotiation.lock().take();
        let Ok(token) = STANDARD.decode(token) else { return Outcome::InvalidBase64 };
        let mut exchange = match previous {
            Some(Negotiation(ConnectionState::Pending { scheme: pending, exchange }))
                if pending == scheme
                    && exchange.service() == self.origin.service
                    && !is_first_token(&token) =>
            {
                exchange
            }
            _ => match self.auth.start(scheme.name(), self.origin.clone()) {
                Ok(exchange) => exchange,
                Err(reason) => return Outcome::Failed(reason),
            },
        };
        match exchange.step(&token).await {
            // NTLM cannot be used over HTTP/2, which multiplexes requests on one connection.
            Step::Challenge(_) if exchange.awaits_ntlm_message() && version > Version::HTTP_11 => {
                Outcome::Continue(Challenge { value: scheme.challenge(), requires_http1: true })
            }
            Step::Challenge(challenge) => {
                self.store(ConnectionState::Pending { scheme, exchange });
                Outcome::Continue(Challenge {
                    value: scheme.reply(&challenge),
                    requires_http1: false,
                })
            }
            Step::Done { identity, last } => Outcome::Authenticated {
                identity,
                final_token: last.map(|token| scheme.reply(&token)),
                is_channel_bound: exchange.is_channel_bound(),
            },
            Step::Failed(reason) => Outcome::Failed(reason),
        }
    }

    fn store(&self, state: ConnectionState) {
        *self.peer.negotiation.lock() = Some(Negotiation(state));
    }

    /// Returns the user who has authenticated the connection for this service. The login is
    /// revalidated, so it ends with the user's other sessions.
    fn connection_identity(&self) -> Option<Identity> {
        let mut state = self.peer.negotiation.lock();
        let Some(Negotiation(ConnectionState::Authenticated { service, identity })) = &*state
        else {
            return None;
        };
        if *service != self.origin.service {
            return None;
        }
        let account = identity.account.id;
        let current = self.auth.revalidate(identity.clone(), &self.origin);
        if let Err(cause) = &current {
            tracing::info!(target: "security", account = ?account.0, address = %self.origin.address,
                cause = ?cause.to_string(), "authentication of an HTTP connection ended");
            *state = None;
        }
        current.ok()
    }
}

/// Returns the scheme and the encoded token of the `Authorization` header.
fn encoded_token(headers: &HeaderMap) -> Option<(Scheme, &str)> {
    let (name, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let scheme = Scheme::ALL.into_iter().find(|scheme| scheme.name().eq_ignore_ascii_case(name))?;
    Some((scheme, token.trim()))
}

/// Returns whether a token starts an exchange: a GSS-API initial context token (RFC 2743 §3.1) or an
/// NTLM NEGOTIATE message. A client may abandon an exchange and reuse the connection.
fn is_first_token(token: &[u8]) -> bool {
    token.starts_with(&[0x60]) || token.starts_with(b"NTLMSSP\0\x01")
}

/// Returns whether a request carries a token to a path that checks it before it reads the body. Such
/// a request may exceed the usual limit on the header size.
pub(crate) fn may_have_large_token(path: &str, headers: &HeaderMap) -> bool {
    const PATHS: [&str; 5] =
        ["/", "/principals", "/principals/", "/.well-known/jmap", "/api/v1/session/negotiate"];
    const FIRST_SEGMENTS: [&str; 5] =
        ["dav", "jmap", "autodiscover", ACTIVESYNC_SEGMENT, EWS_SEGMENT];
    let first_segment = path.split('/').nth(1).unwrap_or_default();
    encoded_token(headers).is_some()
        && (PATHS.contains(&path)
            || FIRST_SEGMENTS.iter().any(|known| known.eq_ignore_ascii_case(first_segment)))
}
