//! The server side of an NTLMv2 exchange (MS-NLMP §3.2.5). This module performs no I/O and does not
//! read the clock. It rejects LM and NTLMv1 responses.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use subtle::ConstantTimeEq;

use super::{
    NegotiateFlags, NtlmError, TargetNames,
    av_pairs::AvPairs,
    crypto::{self, Key},
    message::{self, Authenticate, NtlmV2Response},
};
use crate::AuthError;

/// How long a challenge stays valid. The user may have to type a password in the meantime.
const CHALLENGE_LIFETIME: Duration = Duration::from_secs(120);
/// The Unix epoch as a FILETIME, in milliseconds.
const EPOCH_MILLIS: u64 = 11_644_473_600_000;

/// The requirements that a client must meet.
#[derive(Clone, Debug)]
pub(crate) struct NtlmPolicy {
    /// The connection's tls-server-end-point channel binding.
    pub(crate) end_point: Option<Vec<u8>>,
    /// Whether a client without channel binding is rejected.
    pub(crate) require_binding: bool,
    /// The beginnings of the service classes that a client without channel binding may name as its
    /// target, in lower case. If there are none, it may name any.
    pub(crate) unbound_targets: &'static [&'static str],
    /// The maximum clock skew of the timestamp in a response.
    pub(crate) max_skew: Duration,
}

impl NtlmPolicy {
    /// Returns a policy without requirements, for fuzzing.
    pub(crate) const fn lenient() -> Self {
        Self {
            end_point: None,
            require_binding: false,
            unbound_targets: &[],
            max_skew: Duration::MAX,
        }
    }
}

/// A challenge that awaits its response. It can be used only once.
pub(crate) struct PendingChallenge {
    negotiate: Vec<u8>,
    message: Vec<u8>,
    challenge: [u8; 8],
    info: Vec<u8>,
    flags: NegotiateFlags,
    at: Timestamp,
}

impl PendingChallenge {
    /// Responds to a NEGOTIATE, using the given random bytes as the server challenge.
    pub(crate) fn new(
        negotiate: &[u8],
        names: &TargetNames,
        challenge: [u8; 8],
        now: Timestamp,
    ) -> Result<Self, AuthError> {
        let requested = message::parse_negotiate(negotiate)
            .ok_or_else(|| malformed("the message is not an NTLM NEGOTIATE message"))?;
        if !requested.has(NegotiateFlags::UNICODE) && !requested.has(NegotiateFlags::OEM) {
            return Err(malformed("no character set is offered"));
        }
        let flags = requested.challenge(names.member);
        let target = if names.member { &names.nb_domain } else { &names.nb_computer };
        let info = names.target_info(filetime(now));
        let message = message::challenge(flags, challenge, target, &info);
        Ok(Self { negotiate: negotiate.to_vec(), message, challenge, info, flags, at: now })
    }

    /// Returns the CHALLENGE message for the client.
    pub(crate) fn message(&self) -> &[u8] {
        &self.message
    }

    /// Parses an AUTHENTICATE and performs every check that does not require the password.
    pub(crate) fn parse_authenticate(
        self,
        authenticate: &[u8],
        policy: &NtlmPolicy,
        now: Timestamp,
    ) -> Result<UnverifiedResponse, AuthenticateError> {
        let unicode = self.flags.has(NegotiateFlags::UNICODE);
        let parsed = Authenticate::parse(authenticate, unicode).ok_or_else(|| {
            AuthenticateError::without_user(malformed(
                "the message is not an NTLM AUTHENTICATE message",
            ))
        })?;
        let user = parsed.user.clone();
        let checked = self.check(authenticate, parsed, policy, now);
        checked.map_err(|reason| AuthenticateError { reason, user })
    }

    fn check(
        self,
        authenticate: &[u8],
        parsed: Authenticate<'_>,
        policy: &NtlmPolicy,
        now: Timestamp,
    ) -> Result<UnverifiedResponse, AuthError> {
        let refused = |refusal| Err(AuthError::Ntlm(refusal));
        if parsed.flags.has(NegotiateFlags::ANONYMOUS) || parsed.user.is_empty() {
            return refused(NtlmError::Anonymous);
        }
        let short = parsed.nt_response.len() < message::MIN_RESPONSE_LEN;
        if short && (!parsed.lm_response.is_empty() || !parsed.nt_response.is_empty()) {
            return refused(NtlmError::OldVersion);
        }
        let response = NtlmV2Response::parse(parsed.nt_response)
            .ok_or_else(|| malformed("there is no NTLMv2 response"))?;
        let pairs = AvPairs::parse(response.pairs)
            .ok_or_else(|| malformed("the target information is invalid"))?;
        if !pairs.contains_all(&self.info) {
            return refused(NtlmError::Altered(
                "the response is for a different challenge".to_owned(),
            ));
        }
        self.check_times(&response, policy, now)?;
        check_binding(&pairs, policy)?;
        let flags = self.check_flags(parsed.flags)?;
        let mic = match (pairs.announces_mic(), parsed.mic) {
            (false, _) => None,
            (true, Some(mic)) => Some(mic),
            (true, None) => {
                return refused(NtlmError::Altered("the announced MIC is missing".to_owned()));
            }
        };
        Ok(UnverifiedResponse {
            user: parsed.user,
            domain: parsed.domain,
            workstation: parsed.workstation,
            nt_response: parsed.nt_response.to_vec(),
            encrypted_key: parsed.session_key.to_vec(),
            authenticate: authenticate.to_vec(),
            mic,
            flags,
            issued: self,
        })
    }

    /// Checks the client's final flags. They may drop offered options, but must not add options or
    /// change the character set.
    fn check_flags(&self, flags: NegotiateFlags) -> Result<NegotiateFlags, AuthError> {
        const NEGOTIATED: u32 = NegotiateFlags::EXTENDED_SESSION_SECURITY.0
            | NegotiateFlags::KEY_128.0
            | NegotiateFlags::KEY_EXCHANGE.0
            | NegotiateFlags::KEY_56.0
            | NegotiateFlags::UNICODE.0;
        let extra = flags.0 & NEGOTIATED & !self.flags.0;
        let wants = |flag| flags.has(flag) == self.flags.has(flag);
        if extra != 0 || !wants(NegotiateFlags::UNICODE) {
            return Err(malformed("the client selected options that were not offered"));
        }
        Ok(flags)
    }

    fn check_times(
        &self,
        response: &NtlmV2Response<'_>,
        policy: &NtlmPolicy,
        now: Timestamp,
    ) -> Result<(), AuthError> {
        let stale = |text: String| Err(AuthError::Ntlm(NtlmError::Stale(text)));
        let waited = now.0.saturating_sub(self.at.0);
        if u128::from(waited) > CHALLENGE_LIFETIME.as_millis() {
            return stale(format!("the challenge is {} s old", waited / 1000));
        }
        let skew = (response.time / 10_000).abs_diff(filetime(now) / 10_000);
        if u128::from(skew) > policy.max_skew.as_millis() {
            return stale(format!("its timestamp is off by {} s", skew / 1000));
        }
        Ok(())
    }
}

fn check_binding(pairs: &AvPairs<'_>, policy: &NtlmPolicy) -> Result<(), AuthError> {
    let expected = policy.end_point.as_deref().map(crypto::channel_binding);
    match (pairs.channel_bindings(), expected) {
        (Some(found), Some(expected)) => {
            let is_match: bool = expected.as_slice().ct_eq(found).into();
            is_match.then_some(()).ok_or(AuthError::ChannelBinding)
        }
        // The client sent a channel binding although this connection has none, so its TLS
        // connection does not terminate at this server.
        (Some(_), None) => Err(AuthError::ChannelBinding),
        (None, _) if policy.require_binding => Err(AuthError::Ntlm(NtlmError::NoChannelBinding)),
        (None, _) => check_target(pairs, policy.unbound_targets),
    }
}

/// Rejects a response that its client computed for another kind of service, such as a file server.
/// Windows names the target in the signed part of the response, so a relay cannot change it.
fn check_target(pairs: &AvPairs<'_>, allowed: &[&str]) -> Result<(), AuthError> {
    let target = pairs.target_name().unwrap_or_default().to_lowercase();
    let Some((class, _)) = target.split_once('/') else { return Ok(()) };
    if allowed.is_empty() || allowed.iter().any(|start| class.starts_with(start)) {
        return Ok(());
    }
    let text = format!("the response is for the service {}", crate::error::escaped(&target));
    Err(AuthError::Ntlm(NtlmError::Altered(text)))
}

/// A response that matches its challenge but has not been verified against the password.
pub(crate) struct UnverifiedResponse {
    pub(crate) user: String,
    pub(crate) domain: String,
    pub(crate) workstation: String,
    pub(crate) nt_response: Vec<u8>,
    encrypted_key: Vec<u8>,
    authenticate: Vec<u8>,
    mic: Option<[u8; 16]>,
    flags: NegotiateFlags,
    issued: PendingChallenge,
}

impl UnverifiedResponse {
    pub(crate) fn challenge(&self) -> [u8; 8] {
        self.issued.challenge
    }

    /// Returns the session base key if the response was computed with this NT hash.
    pub(crate) fn verify(&self, nt_hash: &[u8; 16]) -> Option<Key> {
        let key = crypto::response_key(nt_hash, &self.user, &self.domain);
        crypto::verify(&key, &self.issued.challenge, &NtlmV2Response::parse(&self.nt_response)?)
    }

    /// Verifies the MIC, if one was announced, after the response has been verified.
    pub(crate) fn finish(self, base: &Key) -> Result<NtlmSession, AuthError> {
        let key = crypto::exported_key(base, self.flags, &self.encrypted_key)
            .ok_or_else(|| malformed("there is no session key"))?;
        if let Some(mic) = self.mic {
            let PendingChallenge { negotiate, message, .. } = &self.issued;
            if !crypto::verify_mic(&key, [negotiate, message, &self.authenticate], &mic) {
                let text = "the MIC is invalid".to_owned();
                return Err(AuthError::Ntlm(NtlmError::Altered(text)));
            }
        }
        Ok(NtlmSession { key, flags: self.flags })
    }
}

/// The key and flags negotiated with an authenticated client.
pub(crate) struct NtlmSession {
    pub(crate) key: Key,
    pub(crate) flags: NegotiateFlags,
}

/// A rejected AUTHENTICATE, with the user name that it claimed.
#[derive(Debug)]
pub(crate) struct AuthenticateError {
    pub(crate) reason: AuthError,
    pub(crate) user: String,
}

impl AuthenticateError {
    fn without_user(reason: AuthError) -> Self {
        Self { reason, user: String::new() }
    }
}

fn malformed(text: &str) -> AuthError {
    AuthError::Malformed(text.to_owned())
}

/// Converts a timestamp to a FILETIME, which counts 100 ns intervals since 1601.
pub(crate) fn filetime(at: Timestamp) -> u64 {
    at.0.saturating_add(EPOCH_MILLIS).saturating_mul(10_000)
}
