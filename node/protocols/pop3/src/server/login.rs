//! PASS and AUTH: relays the exchange between the client and the authenticator, then locks the
//! maildrop.

use bytes::Bytes;
use posthouse_auth::{AuthError, Base64Driver, Base64Step, Identity, SaslProfile};
use posthouse_mailbox::MailboxView;
use posthouse_store::MailboxId;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::connection::Pop3Connection;
use crate::{
    codec::{LineTooLongError, ResponseCode, limits},
    session::{ClosedError, LoginRequest},
};

/// The SASL profile of POP3 (RFC 5034 §4).
const SASL_PROFILE: SaslProfile = SaslProfile {
    equals_sign_is_empty: true,
    has_success_data: false,
    max_response: limits::MAX_SASL_MESSAGE,
};

impl Pop3Connection {
    /// Authenticates the client and sends the response. Returns whether the connection stays open.
    pub(super) async fn login(
        &mut self,
        request: LoginRequest,
        stop: &CancellationToken,
    ) -> Result<bool, ClosedError> {
        let mut sasl = Base64Driver::new(SASL_PROFILE);
        let mut step = self.client.start_login(request, &mut sasl).await;
        loop {
            step = match step {
                Base64Step::Challenge(challenge) => {
                    match self.send_challenge(&challenge, stop).await? {
                        Some(line) => sasl.step(&line).await,
                        None => return Ok(false),
                    }
                }
                Base64Step::Done { identity, .. } => return self.complete_login(&identity).await,
                Base64Step::Failed(reason) => return Ok(self.reject_login(&reason)),
                Base64Step::Aborted(text) => {
                    self.out.writer.err(None, text);
                    return Ok(self.client.count_failed_login());
                }
            };
        }
    }

    /// Sends a challenge and returns the client's response, still in base64. Returns `None` if the
    /// connection must be closed.
    async fn send_challenge(
        &mut self,
        challenge: &str,
        stop: &CancellationToken,
    ) -> Result<Option<Bytes>, ClosedError> {
        self.out.writer.line(format_args!("+ {challenge}"));
        let since = Instant::now();
        loop {
            match self.input.read_line(limits::MAX_SASL_LINE) {
                Ok(Some(line)) => return Ok(Some(line)),
                Ok(None) => {}
                Err(LineTooLongError) => {
                    self.out.writer.err(None, LineTooLongError);
                    return Ok(None);
                }
            }
            if !self.wait_for_input(since, stop).await? {
                return Ok(None);
            }
        }
    }

    /// Locks and loads the maildrop. Returns whether the connection stays open.
    async fn complete_login(&mut self, identity: &Identity) -> Result<bool, ClosedError> {
        self.out.writer.trace = self.client.trace(identity);
        if let Err(refused) = self.client.assign_to_user(identity) {
            self.out.writer.err(Some(ResponseCode::SysTemp), refused);
            return Ok(false);
        }
        let view = MailboxView::for_owner(identity.account.clone());
        let Ok(lock) = self.context.locks.acquire(view.mailbox()).await else {
            self.out
                .writer
                .err(Some(ResponseCode::InUse), "the mailbox is locked by another POP3 session");
            return Ok(true);
        };
        if let Err(error) = self.session.open(&view, &mut self.out).await {
            lock.release().await;
            error.write_response(&mut self.out.writer)?;
            return Ok(true);
        }
        self.client.set_authenticated(identity);
        self.lock = Some(lock);
        let user = identity.authenticated_user();
        let name = self.context.services.directory.address_of(user);
        let (id, name) = (MailboxId(user.id.0), name.unwrap_or_else(|| user.name.clone()));
        self.session.backend().set_actor(posthouse_store::Actor::client(
            id,
            name,
            "POP3",
            self.client.origin().address,
        ));
        Ok(true)
    }

    fn reject_login(&mut self, reason: &AuthError) -> bool {
        let code = match reason {
            AuthError::NotAvailable(_) | AuthError::Malformed(_) | AuthError::Cancelled => None,
            reason if reason.is_temporary() => Some(ResponseCode::SysTemp),
            _ => Some(ResponseCode::Auth),
        };
        self.out.writer.err(code, reason.client_message());
        self.client.count_failed_login()
    }
}
