//! The server side of SASL (RFC 4422 §3) for all application protocols.
//!
//! The drivers perform no I/O: each call returns what the protocol must send next. [`SaslDriver`]
//! works with decoded messages. [`Base64Driver`] adds the encoding that text protocols use.

#[cfg(test)]
mod tests;

use base64::{Engine as _, engine::general_purpose::STANDARD};

use crate::{AuthError, Authenticator, Exchange, Identity, LoginOrigin, Step};

/// Runs the SASL exchanges of one connection, one at a time.
#[derive(Default)]
pub struct SaslDriver {
    /// The exchange that is waiting for a response.
    exchange: Option<Exchange>,
}

impl SaslDriver {
    /// Starts an exchange, which replaces any that is in progress. Without an initial response, the
    /// result is the mechanism's first challenge.
    pub async fn start(
        &mut self,
        auth: &Authenticator,
        mechanism: &str,
        origin: LoginOrigin,
        initial: Option<&[u8]>,
    ) -> Step {
        match (self.select_mechanism(auth, mechanism, origin), initial) {
            (Ok(_), Some(response)) => self.step(response).await,
            (Ok(challenge), None) => Step::Challenge(challenge),
            (Err(reason), _) => Step::Failed(reason),
        }
    }

    /// Processes the client's response to the last challenge.
    pub async fn step(&mut self, response: &[u8]) -> Step {
        let Some(mut exchange) = self.exchange.take() else {
            return Step::Failed(AuthError::Malformed("no exchange is in progress".into()));
        };
        let step = exchange.step(response).await;
        if matches!(step, Step::Challenge(_)) {
            self.exchange = Some(exchange);
        }
        step
    }

    /// Abandons the exchange that is in progress.
    pub fn cancel(&mut self) {
        self.exchange = None;
    }

    /// Creates the exchange and returns its first challenge.
    fn select_mechanism(
        &mut self,
        auth: &Authenticator,
        mechanism: &str,
        origin: LoginOrigin,
    ) -> Result<Vec<u8>, AuthError> {
        self.cancel();
        Ok(self.exchange.insert(auth.start(mechanism, origin)?).first_challenge())
    }
}

/// The choices that a text protocol makes in its SASL profile (RFC 4422 §4).
#[derive(Clone, Copy, Debug)]
pub struct SaslProfile {
    /// Whether `=` denotes an empty initial response.
    pub equals_sign_is_empty: bool,
    /// Whether the success reply can carry additional data. If it cannot, the data is sent as a
    /// final challenge, which requires an empty response.
    pub has_success_data: bool,
    /// The size in bytes above which a decoded response aborts the exchange.
    pub max_response: usize,
}

/// The next step of an exchange in base64.
#[derive(Debug)]
pub enum Base64Step {
    /// The server sends this encoded challenge and waits for the client's response.
    Challenge(String),
    /// Authentication succeeded.
    Done {
        /// The authenticated user.
        identity: Identity,
        /// The encoded additional data, which requires [`SaslProfile::has_success_data`].
        data: Option<String>,
    },
    /// Authentication failed. The failure has already been counted, logged and recorded.
    Failed(AuthError),
    /// The client cancelled the exchange or violated the profile. The field is the message for the
    /// client. No login failure has been recorded.
    Aborted(&'static str),
}

/// Converts the result of a password login, so that a protocol can use the same code to reply to
/// password logins and SASL exchanges.
impl From<Result<Identity, AuthError>> for Base64Step {
    fn from(result: Result<Identity, AuthError>) -> Self {
        result.map_or_else(Self::Failed, |identity| Self::Done { identity, data: None })
    }
}

/// Runs one SASL exchange whose messages are in base64, and which the client can cancel with `*`.
pub struct Base64Driver {
    profile: SaslProfile,
    driver: SaslDriver,
    /// The user who is authenticated once the client acknowledges the final challenge.
    unacknowledged: Option<Identity>,
}

impl Base64Driver {
    /// Creates a driver for a protocol with this profile.
    pub fn new(profile: SaslProfile) -> Self {
        Self { profile, driver: SaslDriver::default(), unacknowledged: None }
    }

    /// Starts the exchange. An unavailable mechanism is reported before an invalid initial
    /// response.
    pub async fn start(
        &mut self,
        auth: &Authenticator,
        mechanism: &str,
        origin: LoginOrigin,
        initial: Option<&[u8]>,
    ) -> Base64Step {
        match (self.driver.select_mechanism(auth, mechanism, origin), initial) {
            (Ok(_), Some(b"=")) if self.profile.equals_sign_is_empty => self.step(b"").await,
            (Ok(_), Some(response)) => self.step(response).await,
            (Ok(challenge), None) => Base64Step::Challenge(STANDARD.encode(challenge)),
            (Err(reason), _) => Base64Step::Failed(reason),
        }
    }

    /// Processes the client's encoded response to the last challenge.
    pub async fn step(&mut self, line: &[u8]) -> Base64Step {
        match self.unacknowledged.take() {
            Some(identity) if line.is_empty() => return Base64Step::Done { identity, data: None },
            Some(_) => return Base64Step::Aborted("expected an empty response"),
            None if line == b"*" => return Base64Step::Aborted("cancelled"),
            None => {}
        }
        let response = match STANDARD.decode(line) {
            Ok(response) if response.len() <= self.profile.max_response => response,
            _ => return Base64Step::Aborted("invalid base64 or response too long"),
        };
        let step = self.driver.step(&response).await;
        self.encode(step)
    }

    fn encode(&mut self, step: Step) -> Base64Step {
        match step {
            Step::Challenge(challenge) => Base64Step::Challenge(STANDARD.encode(challenge)),
            Step::Done { identity, last: Some(data) } if !self.profile.has_success_data => {
                self.unacknowledged = Some(identity);
                Base64Step::Challenge(STANDARD.encode(data))
            }
            Step::Done { identity, last } => {
                Base64Step::Done { identity, data: last.map(|data| STANDARD.encode(data)) }
            }
            Step::Failed(reason) => Base64Step::Failed(reason),
        }
    }
}
