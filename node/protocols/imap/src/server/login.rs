//! LOGIN and AUTHENTICATE: relays the exchange between the client and the authenticator.

use posthouse_auth::{AuthError, Base64Driver, Base64Step, Identity, SaslProfile};
use posthouse_store::{CallError, MailboxId, Quota, Refusal};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::connection::ImapConnection;
use crate::{
    codec::{ResponseCode, limits},
    session::{ClosedError, CommandError, LoginRequest},
};

/// The SASL profile of IMAP (RFC 9051 §6.2.2).
const SASL_PROFILE: SaslProfile = SaslProfile {
    equals_sign_is_empty: true,
    has_success_data: false,
    max_response: limits::MAX_SASL_MESSAGE,
};

impl ImapConnection {
    /// Authenticates the client and sends the tagged response. Returns whether the connection stays
    /// open.
    pub(super) async fn login(
        &mut self,
        tag: &str,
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
                Base64Step::Done { identity, .. } => {
                    return self.complete_login(tag, &identity).await;
                }
                Base64Step::Failed(reason) => return Ok(self.reject_login(tag, &reason)),
                Base64Step::Aborted(text) => {
                    self.out.writer.status(tag, "BAD", None, text);
                    return Ok(self.count_failure());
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
    ) -> Result<Option<Vec<u8>>, ClosedError> {
        self.out.writer.text("+ ").text(challenge).text("\r\n");
        let since = Instant::now();
        loop {
            match self.framer.read_line(limits::MAX_SASL_LINE) {
                Ok(Some(line)) => return Ok(Some(line.to_vec())),
                Ok(None) => {}
                Err(_) => {
                    self.out.writer.untagged("BYE the line is too long");
                    return Ok(None);
                }
            }
            if !self.wait_for_input(since, stop).await? {
                return Ok(None);
            }
        }
    }

    async fn complete_login(
        &mut self,
        tag: &str,
        identity: &Identity,
    ) -> Result<bool, ClosedError> {
        self.out.writer.trace = self.client.trace(identity);
        if let Err(refused) = self.client.assign_to_user(identity) {
            self.out.writer.untagged(format!("BYE [UNAVAILABLE] {refused}"));
            return Ok(false);
        }
        let mailbox = MailboxId(identity.account.id.0);
        if let Err(error) = self.ensure_mailbox(mailbox, identity).await {
            return error.write_response(tag, &mut self.out.writer);
        }
        self.folder_watch = Some(self.context.notifier.watch(mailbox));
        self.client.set_authenticated(identity);
        self.session.set_authenticated(mailbox);
        let user = identity.authenticated_user();
        let name = self.context.services.directory.address_of(user);
        let (id, name) = (MailboxId(user.id.0), name.unwrap_or_else(|| user.name.clone()));
        self.session.backend().set_actor(posthouse_store::Actor::client(
            id,
            name,
            "IMAP",
            self.client.origin().address,
        ));
        self.refresh_capabilities();
        let capabilities = self.session.capabilities().text();
        let code = format!("CAPABILITY {capabilities}");
        self.out.writer.status(tag, "OK", Some(&code), "logged in");
        Ok(true)
    }

    /// Creates the user's mailbox if it does not exist yet.
    async fn ensure_mailbox(
        &mut self,
        mailbox: MailboxId,
        identity: &Identity,
    ) -> Result<(), CommandError> {
        if identity.account.user().is_none() {
            return Err(CommandError::no(
                ResponseCode::Unavailable,
                "the mailbox is not available",
            ));
        }
        let client = self.session.client(mailbox);
        match client.quota().await {
            Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => {}
            Err(error) => return Err(error.into()),
            Ok(_) => return Ok(()),
        }
        let (bytes, items) = self.context.services.directory.quota(&identity.account);
        Ok(client.create(Quota { bytes, items }).await?)
    }

    fn reject_login(&mut self, tag: &str, reason: &AuthError) -> bool {
        let code = match reason {
            AuthError::NotAvailable(_) if !self.client.origin().tls => {
                Some(ResponseCode::PrivacyRequired)
            }
            AuthError::NotAvailable(_) | AuthError::Malformed(_) | AuthError::Cancelled => None,
            reason if reason.is_temporary() => Some(ResponseCode::Unavailable),
            AuthError::PasswordExpired => Some(ResponseCode::Expired),
            _ => Some(ResponseCode::AuthenticationFailed),
        };
        self.out.writer.status(tag, "NO", code.map(ResponseCode::as_str), reason.client_message());
        self.count_failure()
    }

    fn count_failure(&mut self) -> bool {
        if !self.client.count_failed_login() {
            self.out.writer.untagged("BYE too many failed logins");
            return false;
        }
        true
    }
}
