//! The server side of an NTLMv2 exchange (MS-NLMP §3.2.5). This module performs no I/O and does not
//! read the clock.

use std::time::Duration;

use posthouse_cluster::Timestamp;
use subtle::ConstantTimeEq;

use super::{
    Flags, NtlmRefusal, TargetNames,
    av::Pairs,
    crypto::{self, Key},
    message::{self, Authenticate, Response},
};
use crate::Reason;

/// How long a challenge stays valid. The user may have to type a password in the meantime.
const CHALLENGE_LIFE: Duration = Duration::from_secs(120);
/// The Unix epoch as a FILETIME, in milliseconds.
const EPOCH_MILLIS: u64 = 11_644_473_600_000;

/// The requirements that a client must meet.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// The connection's tls-server-end-point channel binding.
    pub(crate) end_point: Option<Vec<u8>>,
    /// Whether a client without channel binding is rejected.
    pub(crate) require_binding: bool,
    /// The maximum clock skew of the timestamp in a response.
    pub(crate) max_skew: Duration,
}

impl Rules {
    /// Returns a policy without requirements, for fuzzing.
    pub(crate) const fn lenient() -> Self {
        Self { end_point: None, require_binding: false, max_skew: Duration::MAX }
    }
}

/// A challenge that awaits its response. It can be used only once.
pub(crate) struct Issued {
    negotiate: Vec<u8>,
    message: Vec<u8>,
    challenge: [u8; 8],
    info: Vec<u8>,
    flags: Flags,
    at: Timestamp,
}

impl Issued {
    /// Responds to a NEGOTIATE, using the given random bytes as the server challenge.
    pub(crate) fn new(
        negotiate: &[u8],
        names: &TargetNames,
        challenge: [u8; 8],
        now: Timestamp,
    ) -> Result<Self, Reason> {
        let asked = message::negotiate(negotiate)
            .ok_or_else(|| malformed("this is not an NTLM NEGOTIATE"))?;
        if !asked.has(Flags::UNICODE) && !asked.has(Flags::OEM) {
            return Err(malformed("no character set is offered"));
        }
        let flags = asked.challenge(names.member);
        let target = if names.member { &names.nb_domain } else { &names.nb_computer };
        let info = names.info(filetime(now));
        let message = message::challenge(flags, challenge, target, &info);
        Ok(Self { negotiate: negotiate.to_vec(), message, challenge, info, flags, at: now })
    }

    /// Returns the CHALLENGE message for the client.
    pub(crate) fn message(&self) -> &[u8] {
        &self.message
    }

    /// Parses an AUTHENTICATE and performs every check that does not require the password.
    pub(crate) fn answer(
        self,
        authenticate: &[u8],
        rules: &Rules,
        now: Timestamp,
    ) -> Result<Answer, Refused> {
        let unicode = self.flags.has(Flags::UNICODE);
        let parsed = Authenticate::parse(authenticate, unicode)
            .ok_or_else(|| Refused::nobody(malformed("this is not an NTLM AUTHENTICATE")))?;
        let user = parsed.user.clone();
        let checked = self.check(authenticate, parsed, rules, now);
        checked.map_err(|reason| Refused { reason, user })
    }

    fn check(
        self,
        authenticate: &[u8],
        parsed: Authenticate<'_>,
        rules: &Rules,
        now: Timestamp,
    ) -> Result<Answer, Reason> {
        let refused = |refusal| Err(Reason::Ntlm(refusal));
        if parsed.flags.has(Flags::ANONYMOUS) || parsed.user.is_empty() {
            return refused(NtlmRefusal::Anonymous);
        }
        let short = parsed.nt_response.len() < message::MIN_RESPONSE;
        if short && (!parsed.lm_response.is_empty() || !parsed.nt_response.is_empty()) {
            return refused(NtlmRefusal::OldVersion);
        }
        let response = Response::parse(parsed.nt_response)
            .ok_or_else(|| malformed("there is no NTLMv2 response"))?;
        let pairs = Pairs::parse(response.pairs)
            .ok_or_else(|| malformed("the target information is damaged"))?;
        if !pairs.hold(&self.info) {
            return refused(NtlmRefusal::Altered("it answers another challenge".to_owned()));
        }
        self.check_times(&response, rules, now)?;
        check_binding(&pairs, rules)?;
        let flags = self.agreed(parsed.flags)?;
        let mic = match (pairs.announce_mic(), parsed.mic) {
            (false, _) => None,
            (true, Some(mic)) => Some(mic),
            (true, None) => {
                return refused(NtlmRefusal::Altered("the announced MIC is missing".to_owned()));
            }
        };
        Ok(Answer {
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
    fn agreed(&self, flags: Flags) -> Result<Flags, Reason> {
        const NEGOTIATED: u32 = Flags::EXTENDED_SESSION_SECURITY.0
            | Flags::KEY_128.0
            | Flags::KEY_EXCHANGE.0
            | Flags::KEY_56.0
            | Flags::UNICODE.0;
        let extra = flags.0 & NEGOTIATED & !self.flags.0;
        let wants = |flag| flags.has(flag) == self.flags.has(flag);
        if extra != 0 || !wants(Flags::UNICODE) {
            return Err(malformed("the client chose what was not offered"));
        }
        Ok(flags)
    }

    fn check_times(
        &self,
        response: &Response<'_>,
        rules: &Rules,
        now: Timestamp,
    ) -> Result<(), Reason> {
        let stale = |text: String| Err(Reason::Ntlm(NtlmRefusal::Stale(text)));
        let waited = now.0.saturating_sub(self.at.0);
        if u128::from(waited) > CHALLENGE_LIFE.as_millis() {
            return stale(format!("the challenge is {} s old", waited / 1000));
        }
        let off = (response.time / 10_000).abs_diff(filetime(now) / 10_000);
        if u128::from(off) > rules.max_skew.as_millis() {
            return stale(format!("its time is {} s off", off / 1000));
        }
        Ok(())
    }
}

fn check_binding(pairs: &Pairs<'_>, rules: &Rules) -> Result<(), Reason> {
    let expected = rules.end_point.as_deref().map(crypto::channel_binding);
    match (pairs.channel_bindings(), expected) {
        (Some(found), Some(expected)) => {
            let fits: bool = expected.as_slice().ct_eq(found).into();
            fits.then_some(()).ok_or(Reason::ChannelBinding)
        }
        // The client is bound to a TLS connection that does not terminate at this server.
        (Some(_), None) => Err(Reason::ChannelBinding),
        (None, _) if rules.require_binding => Err(Reason::Ntlm(NtlmRefusal::NoChannelBinding)),
        (None, _) => Ok(()),
    }
}

/// A response that matches its challenge but has not been verified against the password.
pub(crate) struct Answer {
    pub(crate) user: String,
    pub(crate) domain: String,
    pub(crate) workstation: String,
    pub(crate) nt_response: Vec<u8>,
    encrypted_key: Vec<u8>,
    authenticate: Vec<u8>,
    mic: Option<[u8; 16]>,
    flags: Flags,
    issued: Issued,
}

impl Answer {
    pub(crate) fn challenge(&self) -> [u8; 8] {
        self.issued.challenge
    }

    /// Returns the session base key if the response was computed with this NT hash.
    pub(crate) fn verify(&self, nt_hash: &[u8; 16]) -> Option<Key> {
        let key = crypto::response_key(nt_hash, &self.user, &self.domain);
        crypto::verify(&key, &self.issued.challenge, &Response::parse(&self.nt_response)?)
    }

    /// Verifies the MIC, if one was announced, after the response has been verified.
    pub(crate) fn finish(self, base: &Key) -> Result<Session, Reason> {
        let key = crypto::exported_key(base, self.flags, &self.encrypted_key)
            .ok_or_else(|| malformed("there is no session key"))?;
        if let Some(mic) = self.mic {
            let Issued { negotiate, message, .. } = &self.issued;
            if !crypto::mic_fits(&key, [negotiate, message, &self.authenticate], &mic) {
                let text = "the MIC is wrong".to_owned();
                return Err(Reason::Ntlm(NtlmRefusal::Altered(text)));
            }
        }
        Ok(Session { key, flags: self.flags })
    }
}

/// The key and flags negotiated with an authenticated client.
pub(crate) struct Session {
    pub(crate) key: Key,
    pub(crate) flags: Flags,
}

/// A rejected AUTHENTICATE, with the user name that it claimed.
#[derive(Debug)]
pub(crate) struct Refused {
    pub(crate) reason: Reason,
    pub(crate) user: String,
}

impl Refused {
    fn nobody(reason: Reason) -> Self {
        Self { reason, user: String::new() }
    }
}

fn malformed(text: &str) -> Reason {
    Reason::Malformed(text.to_owned())
}

/// Converts a timestamp to a FILETIME, which counts 100 ns intervals since 1601.
pub(crate) fn filetime(at: Timestamp) -> u64 {
    at.0.saturating_add(EPOCH_MILLIS).saturating_mul(10_000)
}
