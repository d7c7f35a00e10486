//! Runs the session's SASL exchanges with [`posthouse_auth`].

use std::sync::Arc;

use posthouse_auth::{AuthError, Exchange, Step};
use posthouse_directory::{Account, AccountId, Domain, key};
use posthouse_smtp_proto::{Auth, Reply};

use super::{SmtpContext, connection::SmtpConnection};
use crate::session::{AuthStep, AuthenticatedUser};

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
        match self.context.auth.start(&auth.mechanism, self.origin()) {
            Ok(mut exchange) => match auth.initial {
                Some(initial) => self.step(exchange, &initial).await,
                None => {
                    let challenge = exchange.first_challenge();
                    self.exchange = Some(exchange);
                    AuthStep::Challenge(challenge)
                }
            },
            Err(reason) => AuthStep::Failed(failure_reply(&reason)),
        }
    }

    pub(super) async fn continue_auth(&mut self, message: &[u8]) -> AuthStep {
        match self.exchange.take() {
            Some(exchange) => self.step(exchange, message).await,
            None => AuthStep::Failed(Reply::SaslMalformed),
        }
    }

    async fn step(&mut self, mut exchange: Exchange, message: &[u8]) -> AuthStep {
        match exchange.step(message).await {
            Step::Challenge(challenge) => {
                self.exchange = Some(exchange);
                AuthStep::Challenge(challenge)
            }
            Step::Done { identity, last } => {
                let per_user = self.context.directory.integer(key::SESSIONS_PER_ADDRESS);
                if let Err(refused) = self.permit.assign_to_user(identity.account.id, per_user) {
                    tracing::info!(target: "security", user = ?identity.account.name, %refused, "submission refused");
                    return AuthStep::Failed(Reply::TooManyUserConnections);
                }
                self.auth_watch = Some(self.context.auth.watch_session(&identity, &self.origin()));
                let acting = identity.proxy_user.as_ref().map(|person| person.id);
                AuthStep::Done(
                    self.context.session_user(&identity.account, acting),
                    last.unwrap_or_default(),
                )
            }
            Step::Failed(reason) => AuthStep::Failed(failure_reply(&reason)),
        }
    }
}

impl SmtpContext {
    /// Builds the session's view of an authenticated account.
    pub(super) fn session_user(
        &self,
        account: &Account,
        acting: Option<AccountId>,
    ) -> AuthenticatedUser {
        let max_message_size = self.directory.own_mail_limits(account.id).message_bytes;
        let own = |domain: &Arc<Domain>| domain.id == account.domain;
        let default_domain = self.directory.domains().into_iter().find(own);
        let default_domain = default_domain.map(|domain| domain.name.clone()).unwrap_or_default();
        AuthenticatedUser {
            account: account.id,
            acting,
            name: account.name.clone(),
            max_message_size,
            default_domain,
        }
    }
}
