//! Raw NTLM exchanges: SASL NTLM, HTTP NTLM (MS-NTHT), and Negotiate with clients that omit SPNEGO.

use std::sync::Arc;

use super::Step;
use crate::{
    AuthError, LoginOrigin, Mechanism,
    auth_state::{AuthState, LoginFailure},
    sasl::ntlm_response::{self, NtlmLogin},
    verify::ntlm::PendingChallenge,
};

/// An NTLM exchange: NEGOTIATE, CHALLENGE and AUTHENTICATE.
pub(crate) struct NtlmExchange {
    inner: Arc<AuthState>,
    origin: LoginOrigin,
    phase: NtlmPhase,
}

enum NtlmPhase {
    /// No message has been received yet.
    Begin,
    /// The CHALLENGE has been sent.
    Challenged(Box<PendingChallenge>),
    Finished,
}

/// The result of processing an NTLM message.
pub(crate) enum NtlmStep {
    Challenge(Vec<u8>),
    Authenticated(NtlmLogin),
}

impl NtlmExchange {
    pub(crate) fn new(inner: Arc<AuthState>, origin: LoginOrigin) -> Self {
        Self { inner, origin, phase: NtlmPhase::Begin }
    }

    /// Processes the client's next message.
    pub(crate) async fn step(&mut self, input: &[u8]) -> Step {
        match self.advance(input).await {
            Ok(NtlmStep::Challenge(challenge)) => Step::Challenge(challenge),
            Ok(NtlmStep::Authenticated(login)) => self.accept(login, None),
            Err(reason) => Step::Failed(reason),
        }
    }

    /// Processes the client's next message. A failure is recorded here, but the caller must record
    /// a success.
    pub(crate) async fn advance(&mut self, input: &[u8]) -> Result<NtlmStep, AuthError> {
        match std::mem::replace(&mut self.phase, NtlmPhase::Finished) {
            NtlmPhase::Begin => {
                let pending = ntlm_response::challenge(&self.inner, input)
                    .map_err(|r| self.record_failure(r))?;
                let message = pending.message().to_vec();
                self.phase = NtlmPhase::Challenged(Box::new(pending));
                Ok(NtlmStep::Challenge(message))
            }
            NtlmPhase::Challenged(pending) => {
                let (inner, origin) = (self.inner.clone(), self.origin.clone());
                let login = ntlm_response::verify(inner, *pending, input.to_vec(), origin).await?;
                Ok(NtlmStep::Authenticated(login))
            }
            NtlmPhase::Finished => Err(self.record_failure(AuthError::Malformed(
                "the exchange has already finished".to_owned(),
            ))),
        }
    }

    /// Records a successful login and completes the exchange.
    pub(crate) fn accept(&self, login: NtlmLogin, last: Option<Vec<u8>>) -> Step {
        self.inner.record_success(&login.identity, &self.origin);
        Step::Done { identity: login.identity, last }
    }

    /// Counts and records a failure.
    pub(crate) fn record_failure(&self, reason: AuthError) -> AuthError {
        self.inner.record_failure(
            LoginFailure::new(reason, "", None),
            Mechanism::Ntlm,
            &self.origin,
        )
    }
}
