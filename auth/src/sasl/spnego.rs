//! SPNEGO (RFC 4178), which selects Kerberos or NTLM. Kerberos tokens are passed unchanged to the
//! library, and NTLM is handled in this crate.

use std::sync::Arc;

use super::{
    Step,
    kerberos::Kerberos,
    ntlm::{Ntlm, Progress},
};
use crate::{
    Mechanism, Origin, Reason,
    inner::{Failure, Inner},
    prove::{
        ntlm::{self, NtlmRefusal, Side},
        spnego::{Answer, Init, Mech, NegState, answer},
    },
    sasl::ntlm_response::{self, Proven},
};

/// A SPNEGO exchange.
pub(crate) struct Spnego {
    inner: Arc<Inner>,
    mechanism: Mechanism,
    origin: Origin,
    state: State,
}

enum State {
    /// No message has been received yet.
    Begin,
    Kerberos(Box<Kerberos>),
    /// NTLM without a SPNEGO wrapper.
    Raw(Ntlm),
    Ntlm(Box<Negotiation>),
    Over,
}

/// NTLM within SPNEGO.
struct Negotiation {
    ntlm: Ntlm,
    /// The MechTypeList as the client encoded it.
    list: Vec<u8>,
    /// Whether a mechListMIC is required. It is required if NTLM was not the client's first choice,
    /// because an attacker may have altered the list.
    mic_needed: bool,
    /// Whether the reply that names the selected mechanism is still to be sent.
    first: bool,
}

impl Spnego {
    pub(crate) fn new(inner: Arc<Inner>, mechanism: Mechanism, origin: Origin) -> Self {
        Self { inner, mechanism, origin, state: State::Begin }
    }

    /// Processes the client's next message.
    pub(crate) async fn step(&mut self, input: &[u8]) -> Step {
        let state = match std::mem::replace(&mut self.state, State::Over) {
            State::Begin => match self.choose(input) {
                Ok(state) => state,
                Err(reason) => return Step::Failed(self.refuse(reason)),
            },
            state => state,
        };
        match state {
            State::Kerberos(mut kerberos) => {
                let step = kerberos.step(input).await;
                self.go_on(step, State::Kerberos(kerberos))
            }
            State::Raw(mut ntlm) => {
                let step = ntlm.step(input).await;
                self.go_on(step, State::Raw(ntlm))
            }
            State::Ntlm(mut negotiation) => {
                let step = match negotiation.step(input).await {
                    Ok(step) => step,
                    Err(reason) => Step::Failed(reason),
                };
                self.go_on(step, State::Ntlm(negotiation))
            }
            State::Begin | State::Over => {
                let reason = Reason::Malformed("the exchange is over".to_owned());
                Step::Failed(self.refuse(reason))
            }
        }
    }

    /// Returns whether the exchange expects another NTLM message.
    pub(crate) fn goes_on_with_ntlm(&self) -> bool {
        matches!(self.state, State::Raw(_) | State::Ntlm(_))
    }

    fn go_on(&mut self, step: Step, state: State) -> Step {
        if matches!(step, Step::Challenge(_)) {
            self.state = state;
        }
        step
    }

    /// Selects Kerberos if the client prefers it to NTLM or NTLM is not available to the client.
    /// The Kerberos exchange then reports any error.
    fn choose(&self, input: &[u8]) -> Result<State, Reason> {
        let acceptor = self.inner.keytabs.acceptor();
        if ntlm_response::is_offered(&self.inner, &self.origin) {
            let ntlm = || Ntlm::new(self.inner.clone(), self.origin.clone());
            if input.starts_with(ntlm::SIGNATURE) {
                return Ok(State::Raw(ntlm()));
            }
            if let Some(init) = Init::parse(input) {
                let usable = |mech: &&Mech| match mech {
                    Mech::Kerberos => acceptor.is_some(),
                    Mech::Ntlm => true,
                    Mech::Other => false,
                };
                if init.mechs.iter().find(usable) == Some(&Mech::Ntlm) {
                    return Ok(State::Ntlm(Box::new(Negotiation {
                        ntlm: ntlm(),
                        list: init.list.to_vec(),
                        mic_needed: init.mechs.first() != Some(&Mech::Ntlm),
                        first: true,
                    })));
                }
            }
        }
        let Some(acceptor) = acceptor else {
            return Err(Reason::NotAvailable("Kerberos".to_owned()));
        };
        let (inner, origin) = (self.inner.clone(), self.origin.clone());
        Ok(State::Kerberos(Box::new(Kerberos::new(inner, acceptor, self.mechanism, origin))))
    }

    fn refuse(&self, reason: Reason) -> Reason {
        self.inner.refused(Failure::new(reason, "", None), self.mechanism, &self.origin)
    }
}

impl Negotiation {
    async fn step(&mut self, input: &[u8]) -> Result<Step, Reason> {
        let first = std::mem::replace(&mut self.first, false);
        let state = if self.mic_needed { NegState::RequestMic } else { NegState::Incomplete };
        let (token, mic) = if let Some(init) = Init::parse(input).filter(|_| first) {
            // An optimistic token for another mechanism is discarded.
            (init.token.filter(|_| !self.mic_needed), None)
        } else {
            let parsed = Answer::parse(input).ok_or_else(|| {
                self.ntlm.refuse(Reason::Malformed("this is not a NegTokenResp".to_owned()))
            })?;
            (parsed.token, parsed.mic)
        };
        let Some(token) = token.filter(|token| !token.is_empty()) else {
            if first {
                return Ok(Step::Challenge(answer(state, true, None, None)));
            }
            let reason = Reason::Malformed("there is no NTLM message inside".to_owned());
            return Err(self.ntlm.refuse(reason));
        };
        match self.ntlm.advance(token).await? {
            Progress::Challenge(challenge) => {
                // Only the first reply names the mechanism and requests a MIC.
                let state = if first { state } else { NegState::Incomplete };
                Ok(Step::Challenge(answer(state, first, Some(&challenge), None)))
            }
            Progress::Proven(proven) => {
                let ours = self.signed(&proven, mic).map_err(|reason| self.ntlm.refuse(reason))?;
                let last = answer(NegState::Completed, false, None, ours.as_deref());
                Ok(self.ntlm.accept(proven, Some(last)))
            }
        }
    }

    /// Verifies the client's mechListMIC and computes the server's.
    fn signed(&self, proven: &Proven, mic: Option<&[u8]>) -> Result<Option<Vec<u8>>, Reason> {
        let altered = |text: &str| Reason::Ntlm(NtlmRefusal::Altered(text.to_owned()));
        let Some(mic) = mic else {
            if self.mic_needed {
                return Err(altered("the list of mechanisms is not signed"));
            }
            return Ok(None);
        };
        let (key, flags) = (&proven.session.key, proven.session.flags);
        if !ntlm::is_first_signature(key, flags, Side::Client, &self.list, mic) {
            return Err(altered("the list of mechanisms is signed wrongly"));
        }
        let ours = ntlm::first_signature(key, flags, Side::Server, &self.list);
        Ok(ours.map(|signature| signature.to_vec()))
    }
}
