//! LOGIN and AUTHENTICATE: relays the exchange between the client and the authenticator.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use posthouse_auth::{AuthError, Exchange, Identity, Step};
use posthouse_directory::key;
use posthouse_store::{MailboxId, Quota, Refusal, Request, Response};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::connection::ImapConnection;
use crate::{
    codec::{ResponseCode, limits},
    session::{ClosedError, CommandError, LoginRequest, SessionBackend as _},
};

/// The outcome of an authentication attempt.
enum AuthOutcome {
    Authenticated(Box<Identity>),
    Failed(AuthError),
    /// The client cancelled the exchange or sent a malformed response.
    Aborted(&'static str),
    /// The connection must be closed.
    Closed,
}

impl ImapConnection {
    /// Authenticates the client and sends the tagged response. Returns whether the connection stays
    /// open.
    pub(super) async fn login(
        &mut self,
        tag: &str,
        request: LoginRequest,
        stop: &CancellationToken,
    ) -> Result<bool, ClosedError> {
        let outcome = match request {
            LoginRequest::Password { user, password } => {
                let auth = &self.context.services.auth;
                match auth.verify_password(&user, &password, &self.origin).await {
                    Ok(identity) => AuthOutcome::Authenticated(Box::new(identity)),
                    Err(reason) => AuthOutcome::Failed(reason),
                }
            }
            LoginRequest::Sasl { mechanism, initial } => {
                match self.context.services.auth.start(&mechanism, self.origin.clone()) {
                    Ok(exchange) => self.run_sasl_exchange(exchange, initial, stop).await?,
                    Err(reason) => AuthOutcome::Failed(reason),
                }
            }
        };
        match outcome {
            AuthOutcome::Authenticated(identity) => self.complete_login(tag, &identity).await,
            AuthOutcome::Failed(reason) => Ok(self.reject_login(tag, &reason)),
            AuthOutcome::Aborted(text) => {
                self.out.writer.status(tag, "BAD", None, text);
                Ok(self.count_failure())
            }
            AuthOutcome::Closed => Ok(false),
        }
    }

    async fn run_sasl_exchange(
        &mut self,
        mut exchange: Exchange,
        initial: Option<Vec<u8>>,
        stop: &CancellationToken,
    ) -> Result<AuthOutcome, ClosedError> {
        let mut line = match initial {
            // `=` denotes an empty initial response (RFC 4959).
            Some(initial) if initial == b"=" => Vec::new(),
            Some(initial) => initial,
            None => {
                let challenge = exchange.first_challenge();
                match self.send_challenge(&challenge, stop).await? {
                    Some(line) => line,
                    None => return Ok(AuthOutcome::Closed),
                }
            }
        };
        loop {
            if line == b"*" {
                return Ok(AuthOutcome::Aborted("cancelled"));
            }
            let input = match STANDARD.decode(&line) {
                Ok(input) if input.len() <= limits::MAX_SASL_MESSAGE => input,
                _ => return Ok(AuthOutcome::Aborted("no base64, or too long")),
            };
            let challenge = match exchange.step(&input).await {
                Step::Challenge(challenge) => challenge,
                Step::Failed(reason) => return Ok(AuthOutcome::Failed(reason)),
                Step::Done { identity, last: None } => {
                    return Ok(AuthOutcome::Authenticated(Box::new(identity)));
                }
                Step::Done { identity, last: Some(last) } => {
                    // IMAP cannot send additional data with success, so the data goes in a final
                    // challenge that requires an empty response.
                    return Ok(match self.send_challenge(&last, stop).await? {
                        Some(response) if response.is_empty() => {
                            AuthOutcome::Authenticated(Box::new(identity))
                        }
                        Some(_) => AuthOutcome::Aborted("an empty answer is expected"),
                        None => AuthOutcome::Closed,
                    });
                }
            };
            line = match self.send_challenge(&challenge, stop).await? {
                Some(line) => line,
                None => return Ok(AuthOutcome::Closed),
            };
        }
    }

    /// Sends a challenge and returns the client's response, still in base64. Returns `None` if the
    /// connection must be closed.
    async fn send_challenge(
        &mut self,
        challenge: &[u8],
        stop: &CancellationToken,
    ) -> Result<Option<Vec<u8>>, ClosedError> {
        self.out.writer.text("+ ").text(STANDARD.encode(challenge)).text("\r\n");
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
        let per_user = self.context.services.directory.integer(key::SESSIONS_PER_ADDRESS);
        if let Err(refused) = self.permit.assign_to_user(identity.account.id, per_user) {
            self.out.writer.untagged(format!("BYE [UNAVAILABLE] {refused}"));
            return Ok(false);
        }
        let mailbox = MailboxId(identity.account.id.0);
        if let Err(error) = self.ensure_mailbox(mailbox, identity).await {
            return error.write_response(tag, &mut self.out.writer);
        }
        self.folder_watch = Some(self.context.notifier.watch(mailbox));
        self.session_watch = Some(self.context.services.auth.watch_session(identity, &self.origin));
        self.session.set_authenticated(mailbox);
        let user = identity.proxy_user.as_ref().unwrap_or(&identity.account);
        let name = self.context.services.directory.address_of(user);
        let (id, name) = (MailboxId(user.id.0), name.unwrap_or_else(|| user.name.clone()));
        self.session.backend().set_actor(posthouse_store::Actor::client(
            id,
            name,
            "IMAP",
            self.origin.address,
        ));
        if let Some(user) = &identity.proxy_user {
            self.session.set_acting_user(user.id);
        }
        self.refresh_capabilities();
        tracing::info!(target: "security", account = ?mailbox.0, address = %self.origin.address,
            mechanism = ?identity.mechanism, "signed on to IMAP");
        let capabilities = self.session.capabilities().text();
        let code = format!("CAPABILITY {capabilities}");
        self.out.writer.status(tag, "OK", Some(&code), "signed on");
        Ok(true)
    }

    /// Creates the user's mailbox if it does not exist yet.
    async fn ensure_mailbox(
        &mut self,
        mailbox: MailboxId,
        identity: &Identity,
    ) -> Result<(), CommandError> {
        let to_error = |response| match response {
            Response::Refused(refusal) => CommandError::from(refusal),
            _ => CommandError::unexpected_response(),
        };
        if identity.account.user().is_none() {
            return Err(CommandError::no(ResponseCode::Unavailable, "there is no mailbox"));
        }
        let port = self.session.backend();
        match port.call(Request::Quota { mailbox }).await? {
            Response::Refused(Refusal::NoSuchMailbox(_)) => {}
            Response::Quota { .. } => return Ok(()),
            other => return Err(to_error(other)),
        }
        let (bytes, items) = self.context.services.directory.quota(&identity.account);
        let quota = Quota { bytes, items };
        match port.call(Request::CreateMailbox { mailbox, quota }).await? {
            refused @ Response::Refused(_) => Err(to_error(refused)),
            _ => Ok(()),
        }
    }

    fn reject_login(&mut self, tag: &str, reason: &AuthError) -> bool {
        let code = match reason {
            AuthError::NotAvailable(_) if !self.origin.tls => Some(ResponseCode::PrivacyRequired),
            AuthError::NotAvailable(_) | AuthError::Malformed(_) | AuthError::Cancelled => None,
            reason if reason.is_temporary() => Some(ResponseCode::Unavailable),
            AuthError::PasswordExpired => Some(ResponseCode::Expired),
            _ => Some(ResponseCode::AuthenticationFailed),
        };
        self.out.writer.status(tag, "NO", code.map(ResponseCode::as_str), reason.client_message());
        self.count_failure()
    }

    fn count_failure(&mut self) -> bool {
        self.failed_logins += 1;
        if self.failed_logins >= limits::MAX_FAILED_LOGINS {
            self.out.writer.untagged("BYE too many failed sign-ons");
            return false;
        }
        true
    }
}
