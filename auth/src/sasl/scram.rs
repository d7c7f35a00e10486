//! SCRAM-SHA-256 and SCRAM-SHA-256-PLUS (RFC 5802, RFC 7677). A local user and the server prove to
//! each other that they know the password, without transmitting it. The -PLUS variant also detects
//! a man in the middle.
//!
//! A name without stored keys (an unknown user, a mapped user or an older password) is treated like
//! any other: it receives a stable salt and fails at the final step.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::Account;
use rand::Rng;
use tokio::time::Instant;

use super::Step;
use crate::{
    AuthError, LoginOrigin, Mechanism,
    auth_state::{AuthState, LoginFailure},
    policy::lockout::LockoutSubject,
    verify::scram::{
        ScramKeys,
        keys::{ITERATIONS, SALT_LEN},
        message::{self, CbindFlag, ClientFirst, HASH_LEN},
    },
};

/// The length of the server's part of the nonce, in octets.
const NONCE_LEN: usize = 18;
/// The purpose strings of the keyed hashes that generate dummy credentials.
const DUMMY_SALT_PURPOSE: &str = "salt of SCRAM for names without keys";
const DUMMY_KEYS_PURPOSE: &str = "keys of SCRAM for names without keys";

/// Returns the channel binding data of type `kind` (RFC 5929, RFC 9266) if the connection has it.
fn binding<'a>(origin: &'a LoginOrigin, kind: &str) -> Option<&'a [u8]> {
    match kind {
        "tls-exporter" => origin.exporter.as_deref(),
        "tls-server-end-point" => origin.channel_binding.as_deref(),
        _ => None,
    }
}

/// Returns whether the connection supports channel binding.
pub(crate) fn can_bind(origin: &LoginOrigin) -> bool {
    origin.exporter.is_some() || origin.channel_binding.is_some()
}

/// A SCRAM exchange.
pub(crate) struct ScramExchange {
    inner: Arc<AuthState>,
    mechanism: Mechanism,
    origin: LoginOrigin,
    phase: ScramPhase,
}

enum ScramPhase {
    First,
    Final(Box<PendingExchange>),
    Finished,
}

/// The state against which the client-final-message is verified.
struct PendingExchange {
    name: String,
    authzid: String,
    account: Option<Arc<Account>>,
    keys: ScramKeys,
    /// Whether `keys` holds dummy keys.
    is_dummy: bool,
    /// The gs2-header followed by the channel binding data.
    binding: Vec<u8>,
    nonce: String,
    /// The start of the AuthMessage: client-first-message-bare and server-first-message, each
    /// followed by a comma.
    signed: String,
}

impl ScramExchange {
    pub(crate) fn new(inner: Arc<AuthState>, mechanism: Mechanism, origin: LoginOrigin) -> Self {
        Self { inner, mechanism, origin, phase: ScramPhase::First }
    }

    /// Processes the client's next message.
    pub(crate) async fn step(&mut self, input: &[u8]) -> Step {
        let started = Instant::now();
        let result = match std::mem::replace(&mut self.phase, ScramPhase::Finished) {
            ScramPhase::First => self.handle_client_first(input).map(Step::Challenge),
            ScramPhase::Final(pending) => self.handle_client_final(&pending, input).await,
            ScramPhase::Finished => Err(anonymous_failure(AuthError::Malformed(
                "the exchange has already finished".to_owned(),
            ))),
        };
        match result {
            Ok(step) => step,
            Err(failure) => {
                let reason = self.inner.record_failure(failure, self.mechanism, &self.origin);
                tokio::time::sleep_until(started + self.inner.tuning.min_failure_delay).await;
                Step::Failed(reason)
            }
        }
    }

    fn handle_client_first(&mut self, input: &[u8]) -> Result<Vec<u8>, LoginFailure> {
        let mut message = message::client_first(input).map_err(anonymous_failure)?;
        message.name = self.inner.qualify_name(&message.name, &self.origin);
        let binding = self
            .expected_binding(&message)
            .map_err(|r| LoginFailure::new(r, &message.name, None))?;
        let account = self.inner.directory.login(&message.name).filter(|a| a.user().is_some());
        // The dummy keys are always computed, so that the timing does not depend on the user.
        let nobody = self.dummy_keys(&message.name, account.as_deref());
        let own = account.as_deref().and_then(|account| ScramKeys::load(&self.inner, account));
        let is_dummy = own.is_none();
        let keys = own.unwrap_or(nobody);
        let mut random = [0; NONCE_LEN];
        rand::rng().fill_bytes(&mut random);
        let nonce = format!("{}{}", message.nonce, STANDARD.encode(random));
        let challenge = message::server_first(&nonce, &keys.salt, keys.iterations);
        let signed = format!("{},{challenge},", message.bare);
        let ClientFirst { name, authzid, .. } = message;
        let pending =
            PendingExchange { name, authzid, account, keys, is_dummy, binding, nonce, signed };
        self.phase = ScramPhase::Final(Box::new(pending));
        Ok(challenge.into_bytes())
    }

    /// Returns the expected value of the channel binding attribute `c=` (RFC 5802 §6). Fails if
    /// SCRAM-SHA-256-PLUS is advertised but the client believes that the server lacks channel
    /// binding, because the mechanism list must then have been tampered with.
    fn expected_binding(&self, message: &ClientFirst<'_>) -> Result<Vec<u8>, AuthError> {
        let plus = self.mechanism == Mechanism::ScramSha256Plus;
        let data = match message.flag {
            CbindFlag::Used(kind) if plus => {
                let unknown = || AuthError::NotAvailable(format!("channel binding type {kind}"));
                binding(&self.origin, kind).ok_or_else(unknown)?
            }
            CbindFlag::Used(_) => {
                return Err(AuthError::Malformed("channel binding without -PLUS".to_owned()));
            }
            CbindFlag::Unsupported | CbindFlag::Unused if plus => {
                return Err(AuthError::Malformed("-PLUS without channel binding".to_owned()));
            }
            CbindFlag::Unused if can_bind(&self.origin) && self.inner.scram.advertises_plus() => {
                return Err(AuthError::ChannelBinding);
            }
            CbindFlag::Unsupported | CbindFlag::Unused => &[],
        };
        Ok([message.gs2_header.as_bytes(), data].concat())
    }

    /// Returns keys that match no password, for a name without stored keys. They are the same for
    /// all names of an account, and for an unknown name with or without its domain, so that the
    /// salt does not reveal whether the account exists.
    fn dummy_keys(&self, name: &str, account: Option<&Account>) -> ScramKeys {
        let subject = match account {
            Some(account) => account.id.0.to_string(),
            None => self.inner.directory.canonical_name(name),
        };
        let salt = self.inner.keyed_hash(DUMMY_SALT_PURPOSE, &[subject.as_bytes()]);
        let stored = self.inner.keyed_hash(DUMMY_KEYS_PURPOSE, &[subject.as_bytes()]);
        let salt = salt.iter().copied().take(SALT_LEN).collect();
        ScramKeys { salt, iterations: ITERATIONS, stored, server: [0; HASH_LEN] }
    }

    async fn handle_client_final(
        &self,
        pending: &PendingExchange,
        input: &[u8],
    ) -> Result<Step, LoginFailure> {
        let failed = |reason| LoginFailure::new(reason, &pending.name, pending.account.clone());
        let (account, signature) = self.verify_proof(pending, input).map_err(failed)?;
        let identity = self.inner.admission.admit(account.clone(), self.mechanism, &self.origin);
        let identity = identity.map_err(failed)?;
        let identity = self
            .inner
            .proxy
            .authorize(identity, &pending.authzid, &self.origin)
            .await
            .map_err(failed)?;
        self.inner.reset_password_failures(account.id, &self.origin);
        self.inner.record_success(&identity, &self.origin);
        Ok(Step::Done { identity, last: Some(message::server_final(&signature)) })
    }

    fn verify_proof(
        &self,
        pending: &PendingExchange,
        input: &[u8],
    ) -> Result<(Arc<Account>, [u8; HASH_LEN]), AuthError> {
        let message = message::client_final(input)?;
        if message.nonce != pending.nonce {
            return Err(AuthError::Malformed("the nonce does not match".to_owned()));
        }
        if message.binding != pending.binding {
            return Err(AuthError::ChannelBinding);
        }
        let signed = [pending.signed.as_str(), message.without_proof].concat();
        let accepted = pending.keys.verify_proof(&message.proof, signed.as_bytes());
        self.check_lockout(pending.account.as_deref())?;
        let account = pending.account.clone().ok_or(AuthError::UnknownUser)?;
        if pending.is_dummy {
            return Err(AuthError::NotKept("SCRAM keys".to_owned()));
        }
        // The password may have been changed since the first message, so the current state is
        // checked.
        let current =
            ScramKeys::load(&self.inner, &account).is_some_and(|k| k.stored == pending.keys.stored);
        if !accepted || !current {
            return Err(AuthError::WrongPassword);
        }
        Ok((account, pending.keys.server_signature(signed.as_bytes())))
    }

    fn check_lockout(&self, account: Option<&Account>) -> Result<(), AuthError> {
        let (inner, origin) = (&self.inner, &self.origin);
        if inner.lockout.is_locked(LockoutSubject::network(origin.address), inner.now()) {
            return Err(AuthError::LockedOut("too many failures from this address".to_owned()));
        }
        account.map_or(Ok(()), |account| inner.check_password_lockout(account.id, origin))
    }
}

fn anonymous_failure(reason: AuthError) -> LoginFailure {
    LoginFailure::new(reason, "", None)
}
