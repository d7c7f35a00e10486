//! The AUTH command (RFC 4954).

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_mta::AuthenticatedUser;
use posthouse_smtp_proto::{Auth, Reply, decode_sasl};

use super::{AuthStep, MAX_AUTH_FAILURES, Session, SessionAction, SessionState};

impl Session {
    /// Returns whether a SASL mechanism is available. A channel-binding (-PLUS) variant may be used
    /// even if only its base mechanism is advertised; see
    /// `docs/decisions/0021-scram-plus-unseen.md`.
    fn supports_mechanism(&self, mechanism: &str) -> bool {
        let is_advertised = |name: &str| self.settings.mechanisms.contains(&name);
        is_advertised(mechanism) || mechanism.strip_suffix("-PLUS").is_some_and(is_advertised)
    }

    pub(super) fn auth(&mut self, auth: Auth) -> Option<SessionAction> {
        let reply = match () {
            () if !self.settings.mode.is_submission() => Reply::NotImplemented,
            () if !self.extended || self.user.is_some() => Reply::BadSequence,
            () if !matches!(self.state, SessionState::Idle) => Reply::BadSequence,
            () if !self.supports_mechanism(&auth.mechanism) => {
                if self.settings.tls {
                    Reply::UnknownMechanism
                } else {
                    Reply::TlsRequired
                }
            }
            () => {
                self.state = SessionState::Authenticating;
                return Some(SessionAction::StartAuth(auth));
            }
        };
        self.reject(reply);
        None
    }

    pub(super) fn on_sasl_line(&mut self, line: &[u8]) -> Option<SessionAction> {
        let text = std::str::from_utf8(line).unwrap_or("\u{fffd}");
        if text == "*" {
            self.auth_failed(Reply::SaslCancelled);
            return Some(SessionAction::CancelAuth);
        }
        match decode_sasl(text) {
            Ok(message) => {
                self.state = SessionState::Authenticating;
                Some(SessionAction::Sasl(message))
            }
            Err(reply) => {
                self.auth_failed(reply);
                Some(SessionAction::CancelAuth)
            }
        }
    }

    pub(super) fn on_auth_step(&mut self, step: AuthStep) {
        match step {
            AuthStep::Challenge(bytes) => self.challenge(&bytes, SessionState::Sasl),
            AuthStep::Done(user, last) if last.is_empty() => self.auth_succeeded(user),
            AuthStep::Done(user, last) => self.challenge(&last, SessionState::SaslFinal(user)),
            AuthStep::Failed(reply) => self.auth_failed(reply),
        }
    }

    fn challenge(&mut self, bytes: &[u8], next: SessionState) {
        let line = format!("334 {}\r\n", STANDARD.encode(bytes));
        self.output.extend_from_slice(line.as_bytes());
        self.state = next;
    }

    pub(super) fn auth_succeeded(&mut self, user: AuthenticatedUser) {
        self.user = Some(user);
        self.state = SessionState::Idle;
        self.reply(Reply::AuthSucceeded);
    }

    fn auth_failed(&mut self, reply: Reply) {
        self.state = SessionState::Idle;
        self.reject(reply);
        self.auth_failures += 1;
        if self.auth_failures >= MAX_AUTH_FAILURES && !matches!(self.state, SessionState::Closed) {
            self.close(Reply::TooManyErrors);
        }
    }
}
