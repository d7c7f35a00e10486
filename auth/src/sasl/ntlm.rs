//! Raw NTLM exchanges: SASL NTLM, HTTP NTLM (MS-NTHT), and Negotiate with clients that omit SPNEGO.

use std::sync::Arc;

use super::Step;
use crate::{
    Mechanism, Origin, Reason,
    inner::{Failure, Inner},
    prove::ntlm::Issued,
    sasl::ntlm_response::{self, Proven},
};

/// An NTLM exchange: NEGOTIATE, CHALLENGE and AUTHENTICATE.
pub(crate) struct Ntlm {
    inner: Arc<Inner>,
    origin: Origin,
    phase: Phase,
}

enum Phase {
    /// No message has been received yet.
    Begin,
    /// The CHALLENGE has been sent.
    Challenged(Box<Issued>),
    Over,
}

/// The result of processing an NTLM message.
pub(crate) enum Progress {
    Challenge(Vec<u8>),
    Proven(Proven),
}

impl Ntlm {
    pub(crate) fn new(inner: Arc<Inner>, origin: Origin) -> Self {
        Self { inner, origin, phase: Phase::Begin }
    }

    /// Processes the client's next message.
    pub(crate) async fn step(&mut self, input: &[u8]) -> Step {
        match self.advance(input).await {
            Ok(Progress::Challenge(challenge)) => Step::Challenge(challenge),
            Ok(Progress::Proven(proven)) => self.accept(proven, None),
            Err(reason) => Step::Failed(reason),
        }
    }

    /// Processes the client's next message. A failure is recorded here, but the caller must record
    /// a success.
    pub(crate) async fn advance(&mut self, input: &[u8]) -> Result<Progress, Reason> {
        match std::mem::replace(&mut self.phase, Phase::Over) {
            Phase::Begin => {
                let issued =
                    ntlm_response::challenge(&self.inner, input).map_err(|r| self.refuse(r))?;
                let message = issued.message().to_vec();
                self.phase = Phase::Challenged(Box::new(issued));
                Ok(Progress::Challenge(message))
            }
            Phase::Challenged(issued) => {
                let (inner, origin) = (self.inner.clone(), self.origin.clone());
                let proven = ntlm_response::prove(inner, *issued, input.to_vec(), origin).await?;
                Ok(Progress::Proven(proven))
            }
            Phase::Over => Err(self.refuse(Reason::Malformed("the exchange is over".to_owned()))),
        }
    }

    /// Records a successful login and completes the exchange.
    pub(crate) fn accept(&self, proven: Proven, last: Option<Vec<u8>>) -> Step {
        self.inner.accepted(&proven.identity, &self.origin);
        Step::Done { identity: proven.identity, last }
    }

    /// Counts and records a failure.
    pub(crate) fn refuse(&self, reason: Reason) -> Reason {
        self.inner.refused(Failure::new(reason, "", None), Mechanism::Ntlm, &self.origin)
    }
}
