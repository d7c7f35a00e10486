//! PASS and AUTH: relays the exchange between the client and the authenticator, then locks the
//! maildrop.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use posthouse_auth::{AuthError, Exchange, Identity, Step};
use posthouse_directory::key;
use posthouse_store::MailboxId;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::connection::{AuthenticatedState, Pop3Connection};
use crate::{
    codec::{LineTooLongError, ResponseCode, limits},
    session::{ClosedError, LoginRequest},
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

impl Pop3Connection {
    /// Authenticates the client and sends the response. Returns whether the connection stays open.
    pub(super) async fn login(
        &mut self,
        request: LoginRequest,
        stop: &CancellationToken,
    ) -> Result<bool, ClosedError> {
        let auth = self.context.services.auth.clone();
        let outcome = match request {
            LoginRequest::Password { user, password } => {
                match auth.verify_password(&user, &password, &self.origin).await {
                    Ok(identity) => AuthOutcome::Authenticated(Box::new(identity)),
                    Err(reason) => AuthOutcome::Failed(reason),
                }
            }
            LoginRequest::Sasl { mechanism, initial } => {
                match auth.start(&mechanism, self.origin.clone()) {
                    Ok(exchange) => self.run_sasl_exchange(exchange, initial, stop).await?,
                    Err(reason) => AuthOutcome::Failed(reason),
                }
            }
        };
        match outcome {
            AuthOutcome::Authenticated(identity) => self.complete_login(&identity).await,
            AuthOutcome::Failed(reason) => {
                let code = match &reason {
                    AuthError::NotAvailable(_) | AuthError::Malformed(_) | AuthError::Cancelled => {
                        None
                    }
                    reason if reason.is_temporary() => Some(ResponseCode::SysTemp),
                    _ => Some(ResponseCode::Auth),
                };
                self.out.writer.err(code, reason.client_message());
                Ok(self.count_failure())
            }
            AuthOutcome::Aborted(text) => {
                self.out.writer.err(None, text);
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
            // `=` denotes an empty initial response (RFC 5034 §4).
            Some(initial) if initial == b"=" => Bytes::new(),
            Some(initial) => initial.into(),
            None => {
                let challenge = exchange.first_challenge();
                match self.send_challenge(&challenge, stop).await? {
                    Some(line) => line,
                    None => return Ok(AuthOutcome::Closed),
                }
            }
        };
        loop {
            if *line == *b"*" {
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
                    // POP3 cannot send additional data with success, so the data goes in a final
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
    ) -> Result<Option<Bytes>, ClosedError> {
        self.out.writer.line(format_args!("+ {}", STANDARD.encode(challenge)));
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
        let account = identity.account.id;
        let per_user = self.context.services.directory.integer(key::SESSIONS_PER_ADDRESS);
        if let Err(refused) = self.permit.assign_to_user(account, per_user) {
            self.out.writer.err(Some(ResponseCode::SysTemp), refused);
            return Ok(false);
        }
        let mailbox = MailboxId(account.0);
        let Ok(lock) = self.context.locks.acquire(mailbox).await else {
            self.out.writer.err(Some(ResponseCode::InUse), "another session has the mailbox");
            return Ok(true);
        };
        if let Err(error) = self.session.open(mailbox, &mut self.out).await {
            lock.release().await;
            error.write_response(&mut self.out.writer)?;
            return Ok(true);
        }
        let session_watch = self.context.services.auth.watch_session(identity, &self.origin);
        self.authenticated = Some(AuthenticatedState { account, lock, session_watch });
        let user = identity.proxy_user.as_ref().unwrap_or(&identity.account);
        let name = self.context.services.directory.address_of(user);
        let (id, name) = (MailboxId(user.id.0), name.unwrap_or_else(|| user.name.clone()));
        self.session.backend().set_actor(posthouse_store::Actor::client(
            id,
            name,
            "POP3",
            self.origin.address,
        ));
        tracing::info!(target: "security", account = ?account.0, address = %self.origin.address,
            mechanism = ?identity.mechanism, "signed on to POP3");
        Ok(true)
    }

    fn count_failure(&mut self) -> bool {
        self.failed_logins += 1;
        self.failed_logins < limits::MAX_FAILED_LOGINS
    }
}
