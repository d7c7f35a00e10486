//! Runs the session's SASL exchanges with [`posthouse_auth`].

use std::sync::Arc;

use posthouse_auth::{Exchange, Reason, Step};
use posthouse_directory::{Account, AccountId, Domain, key};

use super::{Context, connection::Connection};
use crate::{
    codec::{Auth, Reply},
    session::{SignOn, User},
};

/// Returns the SMTP reply for an authentication failure.
fn reply(reason: &Reason) -> Reply {
    match reason {
        reason if reason.is_temporary() => Reply::SignOnUnavailable,
        Reason::Malformed(_) => Reply::SaslMalformed,
        Reason::NotAvailable(_) => Reply::UnknownMechanism,
        Reason::Cancelled => Reply::SaslCancelled,
        Reason::PasswordExpired => Reply::PasswordExpired,
        _ => Reply::SignOnFailed,
    }
}

impl Connection {
    pub(super) async fn sign_on(&mut self, auth: Auth) -> SignOn {
        match self.context.auth.start(&auth.mechanism, self.origin()) {
            Ok(mut exchange) => match auth.initial {
                Some(initial) => self.step(exchange, &initial).await,
                None => {
                    let challenge = exchange.first_challenge();
                    self.exchange = Some(exchange);
                    SignOn::Challenge(challenge)
                }
            },
            Err(reason) => SignOn::Failed(reply(&reason)),
        }
    }

    pub(super) async fn sasl(&mut self, message: &[u8]) -> SignOn {
        match self.exchange.take() {
            Some(exchange) => self.step(exchange, message).await,
            None => SignOn::Failed(Reply::SaslMalformed),
        }
    }

    async fn step(&mut self, mut exchange: Exchange, message: &[u8]) -> SignOn {
        match exchange.step(message).await {
            Step::Challenge(challenge) => {
                self.exchange = Some(exchange);
                SignOn::Challenge(challenge)
            }
            Step::Done { identity, last } => {
                let per_user = self.context.directory.integer(key::SESSIONS_PER_ADDRESS);
                if let Err(refused) = self.pass.signed_on(identity.account.id, per_user) {
                    tracing::info!(target: "security", user = ?identity.account.name, %refused, "submission refused");
                    return SignOn::Failed(Reply::TooManyOfUser);
                }
                self.standing = Some(self.context.auth.watch(&identity, &self.origin()));
                let acting = identity.acting.as_ref().map(|person| person.id);
                SignOn::Done(self.context.user(&identity.account, acting), last.unwrap_or_default())
            }
            Step::Failed(reason) => SignOn::Failed(reply(&reason)),
        }
    }
}

impl Context {
    /// Builds the session's view of an authenticated account.
    pub(super) fn user(&self, account: &Account, acting: Option<AccountId>) -> User {
        let largest = self.directory.own_mail_limits(account.id).message_bytes;
        let own = |domain: &Arc<Domain>| domain.id == account.domain;
        let home = self.directory.domains().into_iter().find(own);
        let home = home.map(|domain| domain.name.clone()).unwrap_or_default();
        User { account: account.id, acting, name: account.name.clone(), largest, home }
    }
}
