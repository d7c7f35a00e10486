//! The socket shell of IMAP, POP3, NNTP and ManageSieve: connection limits, TLS, and the record of
//! who has logged in. A protocol adds its framing and the wording of its responses.

pub mod limits;
mod server;
mod stream;

use std::{sync::Arc, time::Duration};

use posthouse_directory::{AccountId, key};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::{
    Base64Driver, Base64Step, ConnectionLimitError, ConnectionPermit, ConnectionTrace, Identity,
    LoginOrigin, RegisteredConnection, SessionEndReason, SessionWatch,
};

pub use server::{ClientServer, TlsMode};
pub use stream::{ClientStream, ClosedError};

/// The arguments of a login attempt.
#[derive(PartialEq, Eq)]
pub enum LoginRequest {
    Password {
        user: String,
        password: String,
    },
    Sasl {
        mechanism: String,
        /// The initial response, in base64.
        initial: Option<Vec<u8>>,
    },
}

struct Login {
    account: AccountId,
    watch: SessionWatch,
}

/// An admitted client. It is listed as a connection, and counts against the limits, until it is
/// closed or dropped.
pub struct Client {
    server: Arc<ClientServer>,
    origin: LoginOrigin,
    permit: ConnectionPermit,
    registered: RegisteredConnection,
    login: Option<Login>,
    opened_at: Instant,
    failed_logins: u32,
    bad_commands: u32,
}

impl Client {
    pub fn origin(&self) -> &LoginOrigin {
        &self.origin
    }

    pub fn opened_at(&self) -> Instant {
        self.opened_at
    }

    /// Returns the token that is cancelled at shutdown or when an administrator disconnects the
    /// client.
    pub fn stop_token(&self) -> CancellationToken {
        self.registered.stop_token()
    }

    /// Returns whether an administrator has disconnected the client.
    pub fn is_disconnected(&self) -> bool {
        self.registered.is_disconnected()
    }

    /// Sends the response to STARTTLS and performs the handshake.
    ///
    /// Input that followed the command closes the connection instead, because a man in the middle
    /// may have injected it (RFC 9051 §6.2.1).
    pub async fn start_tls(
        &mut self,
        stream: &mut ClientStream,
        response: &[u8],
        has_pending_input: bool,
    ) -> Result<(), ClosedError> {
        if has_pending_input {
            let (protocol, address) = (self.server.protocol, self.origin.address);
            tracing::warn!(target: "security", %address, "{protocol} commands pipelined after STARTTLS");
            return Err(ClosedError);
        }
        stream.write(response, Instant::now() + limits::WRITE_TIMEOUT).await?;
        self.handshake(stream).await
    }

    async fn handshake(&mut self, stream: &mut ClientStream) -> Result<(), ClosedError> {
        let (server, stop) = (&self.server, self.stop_token());
        let handshake = stream.start_tls(&server.tls, self.origin.address, server.tls_timeout);
        let info = stop.run_until_cancelled(handshake).await.ok_or(ClosedError)??;
        self.origin = self.origin.clone().with_tls(info);
        self.registered.set_tls();
        Ok(())
    }

    /// Checks a password, or starts an exchange that the caller continues with `sasl`.
    pub async fn start_login(&self, request: LoginRequest, sasl: &mut Base64Driver) -> Base64Step {
        let auth = &self.server.auth;
        match request {
            LoginRequest::Password { user, password } => {
                auth.verify_password(&user, &password, &self.origin).await.into()
            }
            LoginRequest::Sasl { mechanism, initial } => {
                sasl.start(auth, &mechanism, self.origin.clone(), initial.as_deref()).await
            }
        }
    }

    /// Counts a failed login, and returns whether the connection may stay open.
    pub fn count_failed_login(&mut self) -> bool {
        self.failed_logins += 1;
        self.failed_logins < limits::MAX_FAILED_LOGINS
    }

    /// Counts an invalid command, and returns whether the connection may stay open.
    pub fn count_bad_command(&mut self) -> bool {
        self.bad_commands += 1;
        self.bad_commands < limits::MAX_BAD_COMMANDS
    }

    /// Ends a series of invalid commands.
    pub fn reset_bad_commands(&mut self) {
        self.bad_commands = 0;
    }

    /// Returns the protocol trace for the mailbox of `identity`.
    pub fn trace(&self, identity: &Identity) -> ConnectionTrace {
        self.server.auth.trace_connection(&self.registered, identity.account.id)
    }

    /// Counts the connection against the user's limit instead of that of its address.
    pub fn assign_to_user(&mut self, identity: &Identity) -> Result<(), ConnectionLimitError> {
        let per_user = self.server.setting(key::SESSIONS_PER_ADDRESS);
        self.permit.assign_to_user(identity.account.id, per_user)
    }

    /// Records a completed login, and starts to watch the user's access.
    pub fn set_authenticated(&mut self, identity: &Identity) {
        let (protocol, account) = (self.server.protocol, identity.account.id);
        let watch = self.server.auth.watch_session(identity, &self.origin);
        self.login = Some(Login { account, watch });
        self.registered.set_user(Some(account));
        tracing::info!(target: "security", account = ?account.0, address = %self.origin.address,
            mechanism = ?identity.mechanism, "{protocol} login succeeded");
    }

    /// Makes the client anonymous again.
    pub fn set_unauthenticated(&mut self) {
        self.login = None;
        self.registered.set_user(None);
    }

    /// Returns the account that the client has logged in to.
    pub fn account(&self) -> Option<AccountId> {
        self.login.as_ref().map(|login| login.account)
    }

    /// Returns how long an authenticated client may be inactive between commands.
    pub fn idle_timeout(&self) -> Duration {
        Duration::from_secs(self.server.setting(key::SESSION_IDLE))
    }

    /// Completes when the user loses access. It never completes before login.
    pub async fn access_ended(&self) -> SessionEndReason {
        match &self.login {
            Some(login) => login.watch.ended().await,
            None => std::future::pending().await,
        }
    }

    /// Returns why the user has lost access, from the cached result of the last check.
    pub fn end_reason(&self) -> Option<SessionEndReason> {
        self.login.as_ref()?.watch.end_reason()
    }

    /// Returns why the user has lost access, from a new check.
    pub fn current_end_reason(&self) -> Option<SessionEndReason> {
        self.login.as_ref()?.watch.check().err()
    }

    /// Logs that the session ends because the user has lost access, and returns the text for the
    /// client.
    pub fn report_end(&self, reason: &SessionEndReason) -> &'static str {
        let (protocol, account) = (self.server.protocol, self.account().map(|account| account.0));
        tracing::info!(target: "security", ?account, cause = ?reason.to_string(), "{protocol} session ended");
        reason.client_message()
    }

    /// Closes the connection gracefully, so that the client receives all output.
    pub async fn close(self, stream: &mut ClientStream) {
        // The session has ended, although the socket lingers until the client closes it.
        drop(self.registered);
        stream.close().await;
    }
}
