//! SASL exchanges: one state machine for each mechanism, driven by [`Exchange`].

mod basic;
mod cached_login;
#[cfg(test)]
mod directory_tests;
mod driver;
mod external;
mod gssapi;
mod new_password;
mod ntlm;
pub(crate) mod ntlm_response;
mod oauthbearer;
pub(crate) mod password;
#[cfg(test)]
mod password_tests;
mod plain;
pub(crate) mod scram;
mod security_layer;
mod spnego;
#[cfg(test)]
mod stored_credential_tests;
#[cfg(test)]
mod tests;

use std::sync::Arc;

pub use driver::{Base64Driver, Base64Step, SaslDriver, SaslProfile};
use ntlm::NtlmExchange;
use scram::ScramExchange;
use spnego::SpnegoExchange;

use crate::{
    AuthError, Identity, LoginOrigin, Mechanism, Service,
    auth_state::{AuthState, LoginFailure},
    sasl::password::PasswordAttempt,
    verify::password::text::Password,
};
use gssapi::KerberosExchange;
use oauthbearer::BearerExchange;

/// The maximum length of one client message.
const MAX_INPUT_LEN: usize = 64 * 1024;

/// The next step of a SASL exchange.
#[derive(Debug)]
pub enum Step {
    /// The server sends this challenge and waits for the client's response.
    Challenge(Vec<u8>),
    /// Authentication succeeded. `last` is sent with the success reply, or as a final challenge if
    /// the protocol's success reply cannot carry data.
    Done {
        /// The authenticated user.
        identity: Identity,
        /// The final data for the client ("additional data with success" in RFC 4422).
        last: Option<Vec<u8>>,
    },
    /// Authentication failed. The failure has already been counted, logged and recorded.
    Failed(AuthError),
}

enum ExchangeState {
    Plain,
    Basic,
    LoginName,
    LoginPassword(String),
    Kerberos(Box<KerberosExchange>),
    Spnego(Box<SpnegoExchange>),
    Ntlm(Box<NtlmExchange>),
    Scram(Box<ScramExchange>),
    External,
    Bearer(Box<BearerExchange>),
    Finished,
}

/// A SASL exchange. Dropping it cancels the exchange.
pub struct Exchange {
    inner: Arc<AuthState>,
    mechanism: Mechanism,
    origin: LoginOrigin,
    state: ExchangeState,
    is_channel_bound: bool,
}

impl Exchange {
    pub(crate) fn new(inner: Arc<AuthState>, mechanism: Mechanism, origin: LoginOrigin) -> Self {
        let state = match (mechanism, inner.keytabs.acceptor()) {
            (Mechanism::Plain, _) => ExchangeState::Plain,
            (Mechanism::Basic, _) => ExchangeState::Basic,
            (Mechanism::Login, _) => ExchangeState::LoginName,
            (Mechanism::Ntlm, _) => {
                ExchangeState::Ntlm(Box::new(NtlmExchange::new(inner.clone(), origin.clone())))
            }
            (Mechanism::GssSpnego | Mechanism::Negotiate, _) => ExchangeState::Spnego(Box::new(
                SpnegoExchange::new(inner.clone(), mechanism, origin.clone()),
            )),
            (Mechanism::ScramSha256 | Mechanism::ScramSha256Plus, _) => ExchangeState::Scram(
                Box::new(ScramExchange::new(inner.clone(), mechanism, origin.clone())),
            ),
            (Mechanism::External, _) => ExchangeState::External,
            (Mechanism::OauthBearer | Mechanism::XOauth2, _) => ExchangeState::Bearer(Box::new(
                BearerExchange::new(inner.clone(), mechanism, origin.clone()),
            )),
            (Mechanism::Password | Mechanism::OpenId | Mechanism::Passkey, _) | (_, None) => {
                ExchangeState::Finished
            }
            (Mechanism::Gssapi, Some(acceptor)) => {
                let kerberos =
                    KerberosExchange::new(inner.clone(), acceptor, mechanism, origin.clone());
                ExchangeState::Kerberos(Box::new(kerberos))
            }
        };
        Self { inner, mechanism, origin, state, is_channel_bound: false }
    }

    /// Returns the challenge to send if the client gave no initial response. It is a prompt for
    /// LOGIN and empty for other mechanisms.
    fn first_challenge(&self) -> Vec<u8> {
        match self.state {
            ExchangeState::LoginName => b"Username:".to_vec(),
            _ => Vec::new(),
        }
    }

    /// Processes the client's next message, which the caller has decoded from base64 and limited to
    /// 64 KiB.
    pub async fn step(&mut self, input: &[u8]) -> Step {
        if input.len() > MAX_INPUT_LEN {
            return self.fail(AuthError::Malformed("the message is too long".to_owned()));
        }
        match std::mem::replace(&mut self.state, ExchangeState::Finished) {
            ExchangeState::Plain => match plain::parse(input) {
                Ok(message) => {
                    self.password(message.authzid, message.authcid, message.passwd).await
                }
                Err(reason) => self.fail(reason),
            },
            ExchangeState::Basic => match basic::parse(input) {
                Ok(credentials) => self.verify_basic(credentials).await,
                Err(reason) => self.fail(reason),
            },
            ExchangeState::LoginName => match std::str::from_utf8(input) {
                Ok(name) => {
                    self.state = ExchangeState::LoginPassword(name.to_owned());
                    Step::Challenge(b"Password:".to_vec())
                }
                Err(_) => self.fail(AuthError::Malformed("the name is not UTF-8".to_owned())),
            },
            ExchangeState::LoginPassword(name) => match std::str::from_utf8(input) {
                Ok(password) => self.password("", &name, password).await,
                Err(_) => self.fail(AuthError::Malformed("the password is not UTF-8".to_owned())),
            },
            ExchangeState::Kerberos(mut kerberos) => {
                let step = kerberos.step(input).await;
                self.resume_after(step, ExchangeState::Kerberos(kerberos))
            }
            ExchangeState::Spnego(mut spnego) => {
                let step = spnego.step(input).await;
                self.is_channel_bound = spnego.is_channel_bound;
                self.resume_after(step, ExchangeState::Spnego(spnego))
            }
            ExchangeState::Ntlm(mut ntlm) => {
                let step = ntlm.step(input).await;
                self.resume_after(step, ExchangeState::Ntlm(ntlm))
            }
            ExchangeState::Scram(mut scram) => {
                let step = scram.step(input).await;
                self.resume_after(step, ExchangeState::Scram(scram))
            }
            ExchangeState::External => external::step(&self.inner, &self.origin, input).await,
            ExchangeState::Bearer(mut bearer) => {
                let step = bearer.step(input).await;
                self.resume_after(step, ExchangeState::Bearer(bearer))
            }
            ExchangeState::Finished => {
                self.fail(AuthError::Malformed("the exchange has already finished".to_owned()))
            }
        }
    }

    /// Keeps the mechanism's state if `step` is a challenge. Any other step ends the exchange.
    fn resume_after(&mut self, step: Step, state: ExchangeState) -> Step {
        if matches!(step, Step::Challenge(_)) {
            self.state = state;
        }
        step
    }

    /// Returns the service to which the client authenticates.
    pub fn service(&self) -> Service {
        self.origin.service
    }

    /// Returns whether the exchange expects another NTLM message, raw or within SPNEGO.
    pub fn awaits_ntlm_message(&self) -> bool {
        match &self.state {
            ExchangeState::Ntlm(_) => true,
            ExchangeState::Spnego(spnego) => spnego.awaits_ntlm_message(),
            _ => false,
        }
    }

    /// Returns whether a Negotiate or GSS-SPNEGO exchange has accepted a Kerberos authenticator that
    /// is bound to this server's TLS certificate.
    pub fn is_channel_bound(&self) -> bool {
        self.is_channel_bound
    }

    /// Verifies the HTTP Basic credentials of one request. The result is cached, because the next
    /// request repeats them.
    async fn verify_basic(&mut self, credentials: (&str, &str)) -> Step {
        if let Some(identity) = self.inner.cached_identity(credentials, &self.origin) {
            return Step::Done { identity, last: None };
        }
        let step = self.password("", credentials.0, credentials.1).await;
        if let Step::Done { identity, .. } = &step {
            self.inner.cache_login(credentials, identity);
        }
        step
    }

    async fn password(&mut self, authzid: &str, name: &str, password: &str) -> Step {
        let attempt = PasswordAttempt {
            mechanism: self.mechanism,
            origin: self.origin.clone(),
            name: name.to_owned(),
            password: Password::new(password),
            authzid: authzid.to_owned(),
            new_password: None,
        };
        match password::check(self.inner.clone(), attempt).await {
            Ok(identity) => Step::Done { identity, last: None },
            Err(reason) => Step::Failed(reason),
        }
    }

    fn fail(&mut self, reason: AuthError) -> Step {
        let failure = LoginFailure::new(reason, "", None);
        Step::Failed(self.inner.record_failure(failure, self.mechanism, &self.origin))
    }
}
