//! SASL exchanges: one state machine for each mechanism, driven by [`Exchange`].

mod basic;
mod bearer;
#[cfg(test)]
mod directory_tests;
mod external;
#[cfg(test)]
mod kept_tests;
mod kerberos;
mod lately;
mod layer;
mod ntlm;
pub(crate) mod ntlm_response;
pub(crate) mod password;
#[cfg(test)]
mod password_tests;
mod plain;
pub(crate) mod scram;
mod spnego;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bearer::Bearer;
pub use bearer::{TokenRefusal, TokenVerifier};
use kerberos::Kerberos;
use ntlm::Ntlm;
use scram::Scram;
use spnego::Spnego;

use crate::{
    Identity, Mechanism, Origin, Reason,
    inner::{Failure, Inner},
    prove::password::text::Password,
    sasl::password::Claim,
};

/// The maximum length of one client message.
const MAX_INPUT: usize = 64 * 1024;

/// The next step of a SASL exchange.
#[derive(Debug)]
pub enum Step {
    /// The server sends this challenge and waits for the client's response.
    Challenge(Vec<u8>),
    /// Authentication succeeded. `last` is sent with the success reply, or as a final challenge if
    /// the protocol has no success data.
    Done {
        /// The authenticated user.
        identity: Identity,
        /// The additional data with success.
        last: Option<Vec<u8>>,
    },
    /// Authentication failed. The failure has already been counted, logged and recorded.
    Failed(Reason),
}

enum State {
    Plain,
    Basic,
    LoginName,
    LoginPassword(String),
    Kerberos(Box<Kerberos>),
    Spnego(Box<Spnego>),
    Ntlm(Box<Ntlm>),
    Scram(Box<Scram>),
    External,
    Bearer(Box<Bearer>),
    Over,
}

/// A SASL exchange. Dropping it cancels the exchange.
pub struct Exchange {
    inner: Arc<Inner>,
    mechanism: Mechanism,
    origin: Origin,
    state: State,
}

impl Exchange {
    pub(crate) fn new(inner: Arc<Inner>, mechanism: Mechanism, origin: Origin) -> Self {
        let state = match (mechanism, inner.keytabs.acceptor()) {
            (Mechanism::Plain, _) => State::Plain,
            (Mechanism::Basic, _) => State::Basic,
            (Mechanism::Login, _) => State::LoginName,
            (Mechanism::Ntlm, _) => State::Ntlm(Box::new(Ntlm::new(inner.clone(), origin.clone()))),
            (Mechanism::GssSpnego | Mechanism::Negotiate, _) => {
                State::Spnego(Box::new(Spnego::new(inner.clone(), mechanism, origin.clone())))
            }
            (Mechanism::ScramSha256 | Mechanism::ScramSha256Plus, _) => {
                State::Scram(Box::new(Scram::new(inner.clone(), mechanism, origin.clone())))
            }
            (Mechanism::External, _) => State::External,
            (Mechanism::OauthBearer, _) => match inner.bearer.get().cloned() {
                Some(verifier) => {
                    State::Bearer(Box::new(Bearer::new(inner.clone(), verifier, origin.clone())))
                }
                None => State::Over,
            },
            (Mechanism::Password, _) | (_, None) => State::Over,
            (Mechanism::Gssapi, Some(acceptor)) => {
                let kerberos = Kerberos::new(inner.clone(), acceptor, mechanism, origin.clone());
                State::Kerberos(Box::new(kerberos))
            }
        };
        Self { inner, mechanism, origin, state }
    }

    /// Returns the challenge to send if the client gave no initial response. It is a prompt for
    /// LOGIN and empty for other mechanisms.
    pub fn first_challenge(&mut self) -> Vec<u8> {
        match self.state {
            State::LoginName => b"Username:".to_vec(),
            _ => Vec::new(),
        }
    }

    /// Returns whether a missing initial response counts as an empty one, which is how LDAP clients
    /// send EXTERNAL (RFC 4513 §5.2.3.1).
    pub fn takes_nothing_first(&self) -> bool {
        matches!(self.state, State::External)
    }

    /// Processes the client's next message, which the caller has decoded from base64 and limited to
    /// 64 KiB.
    pub async fn step(&mut self, input: &[u8]) -> Step {
        if input.len() > MAX_INPUT {
            return self.refuse(Reason::Malformed("the message is too long".to_owned()));
        }
        match std::mem::replace(&mut self.state, State::Over) {
            State::Plain => match plain::parse(input) {
                Ok(message) => {
                    self.password(message.authzid, message.authcid, message.passwd).await
                }
                Err(reason) => self.refuse(reason),
            },
            State::Basic => match basic::parse(input) {
                Ok(claimed) => self.request(claimed).await,
                Err(reason) => self.refuse(reason),
            },
            State::LoginName => match std::str::from_utf8(input) {
                Ok(name) => {
                    self.state = State::LoginPassword(name.to_owned());
                    Step::Challenge(b"Password:".to_vec())
                }
                Err(_) => self.refuse(Reason::Malformed("the name is not UTF-8".to_owned())),
            },
            State::LoginPassword(name) => match std::str::from_utf8(input) {
                Ok(password) => self.password("", &name, password).await,
                Err(_) => self.refuse(Reason::Malformed("the password is not UTF-8".to_owned())),
            },
            State::Kerberos(mut kerberos) => {
                let step = kerberos.step(input).await;
                if matches!(step, Step::Challenge(_)) {
                    self.state = State::Kerberos(kerberos);
                }
                step
            }
            State::Spnego(mut spnego) => {
                let step = spnego.step(input).await;
                if matches!(step, Step::Challenge(_)) {
                    self.state = State::Spnego(spnego);
                }
                step
            }
            State::Ntlm(mut ntlm) => {
                let step = ntlm.step(input).await;
                if matches!(step, Step::Challenge(_)) {
                    self.state = State::Ntlm(ntlm);
                }
                step
            }
            State::Scram(mut scram) => {
                let step = scram.step(input).await;
                if matches!(step, Step::Challenge(_)) {
                    self.state = State::Scram(scram);
                }
                step
            }
            State::External => external::step(&self.inner, &self.origin, input).await,
            State::Bearer(mut bearer) => {
                let step = bearer.step(input).await;
                if matches!(step, Step::Challenge(_)) {
                    self.state = State::Bearer(bearer);
                }
                step
            }
            State::Over => self.refuse(Reason::Malformed("the exchange is over".to_owned())),
        }
    }

    /// Returns whether the exchange expects another NTLM message, raw or within SPNEGO.
    pub fn goes_on_with_ntlm(&self) -> bool {
        match &self.state {
            State::Ntlm(_) => true,
            State::Spnego(spnego) => spnego.goes_on_with_ntlm(),
            _ => false,
        }
    }

    /// Verifies the HTTP Basic credentials of one request. The result is cached, because the next
    /// request repeats them.
    async fn request(&mut self, claimed: (&str, &str)) -> Step {
        if let Some(identity) = self.inner.proven_lately(claimed, &self.origin) {
            return Step::Done { identity, last: None };
        }
        let step = self.password("", claimed.0, claimed.1).await;
        if let Step::Done { identity, .. } = &step {
            self.inner.keep_proof(claimed, identity);
        }
        step
    }

    async fn password(&mut self, authzid: &str, name: &str, password: &str) -> Step {
        let claim = Claim {
            mechanism: self.mechanism,
            origin: self.origin.clone(),
            name: name.to_owned(),
            password: Password::new(password),
            authzid: authzid.to_owned(),
            new_password: None,
        };
        match password::check(self.inner.clone(), claim).await {
            Ok(identity) => Step::Done { identity, last: None },
            Err(reason) => Step::Failed(reason),
        }
    }

    fn refuse(&mut self, reason: Reason) -> Step {
        let failure = Failure::new(reason, "", None);
        Step::Failed(self.inner.refused(failure, self.mechanism, &self.origin))
    }
}
