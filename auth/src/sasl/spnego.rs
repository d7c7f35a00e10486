//! SPNEGO (RFC 4178), which selects Kerberos or NTLM. Kerberos tokens are passed unchanged to the
//! library, and NTLM is handled in this crate.

use std::sync::Arc;

use super::{
    Step,
    gssapi::KerberosExchange,
    ntlm::{NtlmExchange, NtlmStep},
};
use crate::{
    AuthError, LoginOrigin, Mechanism,
    auth_state::{AuthState, LoginFailure},
    sasl::ntlm_response::{self, NtlmLogin},
    verify::{
        ntlm::{self, NtlmError, Side},
        spnego::{Mech, NegState, NegTokenInit, NegTokenResp, encode_response},
    },
};

/// A SPNEGO exchange.
pub(crate) struct SpnegoExchange {
    inner: Arc<AuthState>,
    mechanism: Mechanism,
    origin: LoginOrigin,
    state: SpnegoState,
    /// Whether the client has bound a Kerberos authenticator to the TLS channel.
    pub(super) is_channel_bound: bool,
}

enum SpnegoState {
    /// No message has been received yet.
    Begin,
    Kerberos(Box<KerberosExchange>),
    /// NTLM without a SPNEGO wrapper.
    RawNtlm(NtlmExchange),
    Ntlm(Box<NtlmNegotiation>),
    Finished,
}

/// NTLM within SPNEGO.
struct NtlmNegotiation {
    ntlm: NtlmExchange,
    /// The MechTypeList as the client encoded it.
    mech_list: Vec<u8>,
    /// Whether a mechListMIC is required. It is required if NTLM was not the client's first choice,
    /// because an attacker may have altered the list.
    mic_needed: bool,
    /// Whether the reply that names the selected mechanism is still to be sent.
    first: bool,
}

impl SpnegoExchange {
    pub(crate) fn new(inner: Arc<AuthState>, mechanism: Mechanism, origin: LoginOrigin) -> Self {
        Self { inner, mechanism, origin, state: SpnegoState::Begin, is_channel_bound: false }
    }

    /// Processes the client's next message.
    pub(crate) async fn step(&mut self, input: &[u8]) -> Step {
        let state = match std::mem::replace(&mut self.state, SpnegoState::Finished) {
            SpnegoState::Begin => match self.select_mechanism(input) {
                Ok(state) => state,
                Err(reason) => return Step::Failed(self.record_failure(reason)),
            },
            state => state,
        };
        match state {
            SpnegoState::Kerberos(mut kerberos) => {
                let step = kerberos.step(input).await;
                self.is_channel_bound = kerberos.is_channel_bound;
                self.continue_with(step, SpnegoState::Kerberos(kerberos))
            }
            SpnegoState::RawNtlm(mut ntlm) => {
                let step = ntlm.step(input).await;
                self.continue_with(step, SpnegoState::RawNtlm(ntlm))
            }
            SpnegoState::Ntlm(mut negotiation) => {
                let step = match negotiation.step(input).await {
                    Ok(step) => step,
                    Err(reason) => Step::Failed(reason),
                };
                self.continue_with(step, SpnegoState::Ntlm(negotiation))
            }
            SpnegoState::Begin | SpnegoState::Finished => {
                let reason = AuthError::Malformed("the exchange has already finished".to_owned());
                Step::Failed(self.record_failure(reason))
            }
        }
    }

    /// Returns whether the exchange expects another NTLM message.
    pub(crate) fn awaits_ntlm_message(&self) -> bool {
        matches!(self.state, SpnegoState::RawNtlm(_) | SpnegoState::Ntlm(_))
    }

    fn continue_with(&mut self, step: Step, state: SpnegoState) -> Step {
        if matches!(step, Step::Challenge(_)) {
            self.state = state;
        }
        step
    }

    /// Selects Kerberos if the client prefers it to NTLM or NTLM is not available to the client.
    /// The Kerberos exchange then reports any error.
    fn select_mechanism(&self, input: &[u8]) -> Result<SpnegoState, AuthError> {
        let acceptor = self.inner.keytabs.acceptor();
        if ntlm_response::is_offered(&self.inner, &self.origin) {
            let ntlm = || NtlmExchange::new(self.inner.clone(), self.origin.clone());
            if input.starts_with(ntlm::SIGNATURE) {
                return Ok(SpnegoState::RawNtlm(ntlm()));
            }
            if let Some(init) = NegTokenInit::parse(input) {
                let usable = |mech: &&Mech| match mech {
                    Mech::Kerberos => acceptor.is_some(),
                    Mech::Ntlm => true,
                    Mech::Other => false,
                };
                if init.mechs.iter().find(usable) == Some(&Mech::Ntlm) {
                    return Ok(SpnegoState::Ntlm(Box::new(NtlmNegotiation {
                        ntlm: ntlm(),
                        mech_list: init.mech_list.to_vec(),
                        mic_needed: init.mechs.first() != Some(&Mech::Ntlm),
                        first: true,
                    })));
                }
            }
        }
        let Some(acceptor) = acceptor else {
            return Err(AuthError::NotAvailable("Kerberos".to_owned()));
        };
        let (inner, origin) = (self.inner.clone(), self.origin.clone());
        Ok(SpnegoState::Kerberos(Box::new(KerberosExchange::new(
            inner,
            acceptor,
            self.mechanism,
            origin,
        ))))
    }

    fn record_failure(&self, reason: AuthError) -> AuthError {
        self.inner.record_failure(LoginFailure::new(reason, "", None), self.mechanism, &self.origin)
    }
}

impl NtlmNegotiation {
    async fn step(&mut self, input: &[u8]) -> Result<Step, AuthError> {
        let first = std::mem::replace(&mut self.first, false);
        let state = if self.mic_needed { NegState::RequestMic } else { NegState::Incomplete };
        let (token, mic) = if let Some(init) = NegTokenInit::parse(input).filter(|_| first) {
            // If the client sent its first token for a mechanism other than NTLM (the "optimistic"
            // token), that token is discarded.
            (init.token.filter(|_| !self.mic_needed), None)
        } else {
            let parsed = NegTokenResp::parse(input).ok_or_else(|| {
                self.ntlm.record_failure(AuthError::Malformed(
                    "the token is not a NegTokenResp".to_owned(),
                ))
            })?;
            (parsed.token, parsed.mic)
        };
        let Some(token) = token.filter(|token| !token.is_empty()) else {
            if first {
                return Ok(Step::Challenge(encode_response(state, true, None, None)));
            }
            let reason = AuthError::Malformed("the token contains no NTLM message".to_owned());
            return Err(self.ntlm.record_failure(reason));
        };
        match self.ntlm.advance(token).await? {
            NtlmStep::Challenge(challenge) => {
                // Only the first reply names the mechanism and requests a MIC.
                let state = if first { state } else { NegState::Incomplete };
                Ok(Step::Challenge(encode_response(state, first, Some(&challenge), None)))
            }
            NtlmStep::Authenticated(login) => {
                let server_mic = self
                    .exchange_mech_list_mic(&login, mic)
                    .map_err(|reason| self.ntlm.record_failure(reason))?;
                let last = encode_response(NegState::Completed, false, None, server_mic.as_deref());
                Ok(self.ntlm.accept(login, Some(last)))
            }
        }
    }

    /// Verifies the client's mechListMIC and computes the server's.
    fn exchange_mech_list_mic(
        &self,
        login: &NtlmLogin,
        mic: Option<&[u8]>,
    ) -> Result<Option<Vec<u8>>, AuthError> {
        let altered = |text: &str| AuthError::Ntlm(NtlmError::Altered(text.to_owned()));
        let Some(mic) = mic else {
            if self.mic_needed {
                return Err(altered("the mechListMIC is missing"));
            }
            return Ok(None);
        };
        let (key, flags) = (&login.session.key, login.session.flags);
        if !ntlm::is_first_signature(key, flags, Side::Client, &self.mech_list, mic) {
            return Err(altered("the mechListMIC is invalid"));
        }
        let server_mic = ntlm::first_signature(key, flags, Side::Server, &self.mech_list);
        Ok(server_mic.map(|signature| signature.to_vec()))
    }
}
