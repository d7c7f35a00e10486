//! The STARTTLS command (RFC 3207). The connection performs the handshake.

use posthouse_smtp_proto::{LineReader, Reply};

use super::{Session, SessionAction, SessionState};

impl Session {
    pub(super) fn start_tls(&mut self) -> Option<SessionAction> {
        let settings = &self.settings;
        let reply = match () {
            () if settings.tls || !matches!(self.state, SessionState::Idle) => Reply::BadSequence,
            () if !settings.tls_available => Reply::TlsUnavailable,
            // Plaintext that is pipelined before the handshake could be an injection attack
            // (RFC 3207 §6).
            () if !self.buffer.is_empty() => {
                self.close(Reply::PipelinedTls);
                return None;
            }
            () => {
                self.reply(Reply::ReadyForTls);
                self.state = SessionState::StartingTls;
                return Some(SessionAction::StartTls);
            }
        };
        self.reject(reply);
        None
    }

    /// Resets the session after the TLS handshake, discarding everything that the client sent
    /// before it (RFC 3207 §4.2).
    pub fn tls_started(&mut self, mechanisms: Vec<&'static str>) {
        self.settings.tls = true;
        self.settings.mechanisms = mechanisms;
        self.buffer.clear();
        self.lines = LineReader::default();
        self.helo = None;
        self.extended = false;
        self.user = None;
        self.state = SessionState::Idle;
    }
}
