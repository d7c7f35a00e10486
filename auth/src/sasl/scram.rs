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
use rand::RngCore;
use tokio::time::Instant;

use super::Step;
use crate::{
    Mechanism, Origin, Reason,
    decide::lockout::Subject,
    inner::{Failure, Inner},
    prove::scram::{
        Keys,
        keys::{ITERATIONS, SALT_LEN},
        message::{self, ClientFirst, Flag, HASH_LEN},
    },
};

/// The length of the server's part of the nonce, in octets.
const NONCE_LEN: usize = 18;
/// The purpose strings of the keyed hashes that generate dummy credentials.
const FAKE_SALT: &str = "salt of SCRAM for names without keys";
const FAKE_KEYS: &str = "keys of SCRAM for names without keys";

/// Returns the channel binding data of type `kind` (RFC 5929, RFC 9266) if the connection has it.
fn binding<'a>(origin: &'a Origin, kind: &str) -> Option<&'a [u8]> {
    match kind {
        "tls-exporter" => origin.exporter.as_deref(),
        "tls-server-end-point" => origin.channel_binding.as_deref(),
        _ => None,
    }
}

/// Returns whether the connection supports channel binding.
pub(crate) fn can_bind(origin: &Origin) -> bool {
    origin.exporter.is_some() || origin.channel_binding.is_some()
}

/// A SCRAM exchange.
pub(crate) struct Scram {
    inner: Arc<Inner>,
    mechanism: Mechanism,
    origin: Origin,
    phase: Phase,
}

enum Phase {
    First,
    Final(Box<Pending>),
    Over,
}

/// The state against which the client-final-message is verified.
struct Pending {
    name: String,
    authzid: String,
    account: Option<Arc<Account>>,
    keys: Keys,
    /// Whether `keys` holds dummy keys.
    fake: bool,
    /// The gs2-header followed by the channel binding data.
    binding: Vec<u8>,
    nonce: String,
    /// The start of the AuthMessage: client-first-message-bare and server-first-message, each
    /// followed by a comma.
    signed: String,
}

impl Scram {
    pub(crate) fn new(inner: Arc<Inner>, mechanism: Mechanism, origin: Origin) -> Self {
        Self { inner, mechanism, origin, phase: Phase::First }
    }

    /// Processes the client's next message.
    pub(crate) async fn step(&mut self, input: &[u8]) -> Step {
        let started = Instant::now();
        let result = match std::mem::replace(&mut self.phase, Phase::Over) {
            Phase::First => self.first(input).map(Step::Challenge),
            Phase::Final(pending) => self.last(&pending, input).await,
            Phase::Over => Err(early(Reason::Malformed("the exchange is over".to_owned()))),
        };
        match result {
            Ok(step) => step,
            Err(failure) => {
                let reason = self.inner.refused(failure, self.mechanism, &self.origin);
                tokio::time::sleep_until(started + self.inner.tuning.floor).await;
                Step::Failed(reason)
            }
        }
    }

    fn first(&mut self, input: &[u8]) -> Result<Vec<u8>, Failure> {
        let mut message = message::client_first(input).map_err(early)?;
        message.name = self.inner.full_name(&message.name, &self.origin);
        let binding = self.bound(&message).map_err(|r| Failure::new(r, &message.name, None))?;
        let account = self.inner.people.login(&message.name).filter(|a| a.user().is_some());
        // The dummy keys are always computed, so that the timing does not depend on the user.
        let nobody = self.nobody(&message.name, account.as_deref());
        let own = account.as_deref().and_then(|account| Keys::of(&self.inner, account));
        let fake = own.is_none();
        let keys = own.unwrap_or(nobody);
        let mut random = [0; NONCE_LEN];
        rand::rng().fill_bytes(&mut random);
        let nonce = format!("{}{}", message.nonce, STANDARD.encode(random));
        let challenge = message::server_first(&nonce, &keys.salt, keys.iterations);
        let signed = format!("{},{challenge},", message.bare);
        let ClientFirst { name, authzid, .. } = message;
        let pending = Pending { name, authzid, account, keys, fake, binding, nonce, signed };
        self.phase = Phase::Final(Box::new(pending));
        Ok(challenge.into_bytes())
    }

    /// Returns the expected value of `c=` (§6). If -PLUS is advertised and the client believes that
    /// the server lacks channel binding, the mechanism list has been tampered with.
    fn bound(&self, message: &ClientFirst<'_>) -> Result<Vec<u8>, Reason> {
        let plus = self.mechanism == Mechanism::ScramSha256Plus;
        let data = match message.flag {
            Flag::Used(kind) if plus => {
                let unknown = || Reason::NotAvailable(format!("channel binding by {kind}"));
                binding(&self.origin, kind).ok_or_else(unknown)?
            }
            Flag::Used(_) => {
                return Err(Reason::Malformed("channel binding without -PLUS".to_owned()));
            }
            Flag::Unable | Flag::Unused if plus => {
                return Err(Reason::Malformed("-PLUS without channel binding".to_owned()));
            }
            Flag::Unused if can_bind(&self.origin) && self.inner.scram.lists_plus() => {
                return Err(Reason::ChannelBinding);
            }
            Flag::Unable | Flag::Unused => &[],
        };
        Ok([message.gs2_header.as_bytes(), data].concat())
    }

    /// Returns keys that match no password. They are the same for all names of an account, and for
    /// an unknown name with or without its domain.
    fn nobody(&self, name: &str, account: Option<&Account>) -> Keys {
        let who = match account {
            Some(account) => account.id.0.to_string(),
            None => self.inner.people.canonical(name),
        };
        let salt = self.inner.keyed_hash(FAKE_SALT, &[who.as_bytes()]);
        let stored = self.inner.keyed_hash(FAKE_KEYS, &[who.as_bytes()]);
        let salt = salt.iter().copied().take(SALT_LEN).collect();
        Keys { salt, iterations: ITERATIONS, stored, server: [0; HASH_LEN] }
    }

    async fn last(&self, pending: &Pending, input: &[u8]) -> Result<Step, Failure> {
        let failed = |reason| Failure::new(reason, &pending.name, pending.account.clone());
        let (account, signature) = self.proven(pending, input).map_err(failed)?;
        let identity = self.inner.admission.identity(account.clone(), self.mechanism, &self.origin);
        let identity = identity.map_err(failed)?;
        let identity = self
            .inner
            .acting
            .act(identity, &pending.authzid, &self.origin)
            .await
            .map_err(failed)?;
        self.inner.lockout.succeed(account.id);
        self.inner.accepted(&identity, &self.origin);
        Ok(Step::Done { identity, last: Some(message::server_final(&signature)) })
    }

    fn proven(
        &self,
        pending: &Pending,
        input: &[u8],
    ) -> Result<(Arc<Account>, [u8; HASH_LEN]), Reason> {
        let message = message::client_final(input)?;
        if message.nonce != pending.nonce {
            return Err(Reason::Malformed("the nonce is not that of this exchange".to_owned()));
        }
        if message.binding != pending.binding {
            return Err(Reason::ChannelBinding);
        }
        let signed = [pending.signed.as_str(), message.without_proof].concat();
        let accepted = pending.keys.accept(&message.proof, signed.as_bytes());
        self.check_locks(pending.account.as_deref())?;
        let account = pending.account.clone().ok_or(Reason::UnknownUser)?;
        if pending.fake {
            return Err(Reason::NotKept("keys for SCRAM".to_owned()));
        }
        // The password may have been changed since the first message.
        let current =
            Keys::of(&self.inner, &account).is_some_and(|k| k.stored == pending.keys.stored);
        if !accepted || !current {
            return Err(Reason::WrongPassword);
        }
        Ok((account, pending.keys.signature(signed.as_bytes())))
    }

    fn check_locks(&self, account: Option<&Account>) -> Result<(), Reason> {
        let (lockout, now) = (&self.inner.lockout, self.inner.now());
        if lockout.is_locked(Subject::network(self.origin.address), now) {
            return Err(Reason::LockedOut("too many failures from this address".to_owned()));
        }
        match account {
            Some(account) if lockout.is_locked(Subject::Account(account.id), now) => {
                Err(Reason::LockedOut("too many failures for this account".to_owned()))
            }
            _ => Ok(()),
        }
    }
}

fn early(reason: Reason) -> Failure {
    Failure::new(reason, "", None)
}
