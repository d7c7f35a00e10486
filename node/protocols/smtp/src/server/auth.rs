//! Runs the session's SASL exchanges with [`posthouse_auth`].

use posthouse_auth::{AuthError, Step};
use posthouse_directory::key;
use posthouse_smtp_proto::{Auth, Reply};

use super::connection::SmtpConnection;
use crate::session::AuthStep;

/// Returns the SMTP reply for an authentication failure.
fn failure_reply(reason: &AuthError) -> Reply {
    match reason {
        reason if reason.is_temporary() => Reply::AuthUnavailable,
        AuthError::Malformed(_) => Reply::SaslMalformed,
        AuthError::NotAvailable(_) => Reply::UnknownMechanism,
        AuthError::Cancelled => Reply::SaslCancelled,
        AuthError::PasswordExpired => Reply::PasswordExpired,
        _ => Reply::AuthFailed,
    }
}

impl SmtpConnection {
    pub(super) async fn start_auth(&mut self, auth: Auth) -> AuthStep {
        let (origin, initial) = (self.origin(), auth.initial.as_deref());
        let step = self.sasl.start(self.context.mta.auth(), &auth.mechanism, origin, initial).await;
        self.on_sasl_step(step)
    }

    pub(super) async fn continue_auth(&mut self, message: &[u8]) -> AuthStep {
        let step = self.sasl.step(message).await;
        self.on_sasl_step(step)
    }

    fn on_sasl_step(&mut self, step: Step) -> AuthStep {
        match step {
            Step::Challenge(challenge) => AuthStep::Challenge(challenge),
            Step::Done { identity, last } => {
                self.session.trace =
                    self.context.mta.auth().trace_connection(&self.registered, identity.account.id);
                let per_user = self.context.mta.directory().integer(key::SESSIONS_PER_ADDRESS);
                if let Err(refused) = self.permit.assign_to_user(identity.account.id, per_user) {
                    tracing::info!(target: "security", user = ?identity.account.name, %refused, "submission rejected");
                    return AuthStep::Failed(Reply::TooManyUserConnections);
                }
                self.registered.set_user(Some(identity.account.id));
                self.auth_watch =
                    Some(self.context.mta.auth().watch_session(&identity, &self.origin()));
                let acting = identity.proxy_user.as_ref().map(|person| person.id);
                AuthStep::Done(
                    self.context.mta.session_user(&identity.account, acting),
                    last.unwrap_or_default(),
                )
            }
            Step::Failed(reason) => AuthStep::Failed(failure_reply(&reason)),
        }
    }
}
