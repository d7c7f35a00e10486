//! The interface through which OAuth access tokens are verified.

use posthouse_cluster::env::BoxFuture;

use crate::{AuthError, LoginOrigin};

/// Verifies access tokens.
pub trait TokenVerifier: Send + Sync + 'static {
    /// Verifies that the token is genuine, currently valid and issued for this server. Returns the
    /// owner's login name, as accepted by [`crate::Authenticator::verify_password`].
    fn verify(&self, token: &str, origin: &LoginOrigin) -> BoxFuture<Result<String, TokenError>>;

    /// Returns the scope that a token needs, for a client that has no token yet.
    fn scope(&self) -> Option<String>;

    /// Returns the OpenID Connect Discovery URL, from which the client learns how to obtain a
    /// token.
    fn configuration(&self) -> Option<String>;
}

/// The reason why a token was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenError {
    /// The token is forged, expired or meant for another party. The field holds the message for the
    /// log.
    Invalid(String),
    /// The token is genuine but lacks the required scope.
    InsufficientScope,
    /// The identity provider could not be reached.
    Unavailable(String),
}

impl TokenError {
    /// Returns the error code for the client (RFC 6750 §3.1).
    pub(crate) fn status(&self) -> &'static str {
        match self {
            Self::Invalid(_) | Self::Unavailable(_) => "invalid_token",
            Self::InsufficientScope => "insufficient_scope",
        }
    }

    pub(crate) fn into_auth_error(self) -> AuthError {
        match self {
            Self::Invalid(text) => AuthError::Token(text),
            Self::InsufficientScope => AuthError::Token("its scope is insufficient".to_owned()),
            Self::Unavailable(text) => AuthError::DirectoryDown(text),
        }
    }
}
