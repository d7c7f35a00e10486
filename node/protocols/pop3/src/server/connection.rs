//! The command loop of one connection, from the greeting to QUIT. Commands run in order.

use std::{net::IpAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use posthouse_auth::{
    ConnectionPermit, LoginOrigin, RegisteredConnection, Service, SessionEndReason, SessionWatch,
};
use posthouse_directory::{AccountId, key};
use posthouse_net::ClientSocket;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{
    Pop3Context, TlsMode, backend::StoreBackend, lock::MaildropLock, transport::Transport,
};
use crate::{
    codec::{
        Command, LineBuffer, LineTooLongError, ParseError, ResponseCode, limits, parse, trace,
    },
    session::{ClosedError, NextAction, Pop3Session, ResponseOutput},
};

/// The interval at which an idle session is checked for a disabled account or a lost lock.
const SESSION_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The account of an authenticated client and its maildrop lock.
pub(super) struct AuthenticatedState {
    pub(super) account: AccountId,
    pub(super) lock: MaildropLock,
    /// Reports when the authenticated user loses the right to continue the session.
    pub(super) session_watch: SessionWatch,
}

impl AuthenticatedState {
    /// Returns the error that ends the session if the user has lost access (`ended`) or another
    /// session holds the lock.
    fn termination_error(
        &self,
        ended: Option<SessionEndReason>,
    ) -> Option<(ResponseCode, &'static str)> {
        let account = self.account.0;
        if let Some(reason) = ended {
            tracing::info!(target: "security", ?account, cause = ?reason.to_string(), "POP3 session ended");
            return Some((ResponseCode::SysPerm, reason.client_message()));
        }
        if self.lock.is_lost() {
            tracing::info!(target: "operation", ?account, "POP3 session ended: the mailbox is locked by another session");
            return Some((ResponseCode::InUse, "the mailbox is locked by another POP3 session"));
        }
        None
    }
}

pub(super) struct Pop3Connection {
    pub(super) context: Arc<Pop3Context>,
    pub(super) session: Pop3Session<StoreBackend>,
    pub(super) out: ResponseOutput<Transport>,
    pub(super) input: LineBuffer,
    pub(super) origin: LoginOrigin,
    pub(super) authenticated: Option<AuthenticatedState>,
    pub(super) failed_logins: u32,
    pub(super) permit: ConnectionPermit,
    pub(super) registered: RegisteredConnection,
    bad_commands: u32,
    opened_at: Instant,
}

impl Pop3Connection {
    /// Sets up an accepted connection, including the handshake for implicit TLS.
    pub(super) async fn open(
        stream: ClientSocket,
        address: IpAddr,
        mode: TlsMode,
        context: Arc<Pop3Context>,
        permit: ConnectionPermit,
        registered: RegisteredConnection,
    ) -> Option<Self> {
        let local = Some(stream.endpoints().local.ip());
        let transport = Transport::new(stream, context.timeouts);
        let origin = LoginOrigin::new(Service::Pop3, address).with_local_address(local);
        let mut connection = Self {
            session: Pop3Session::new(StoreBackend::new(context.clone())),
            context,
            out: ResponseOutput::new(transport),
            input: LineBuffer::default(),
            origin,
            authenticated: None,
            failed_logins: 0,
            permit,
            registered,
            bad_commands: 0,
            opened_at: Instant::now(),
        };
        if mode == TlsMode::Implicit {
            connection.handshake().await.ok()?;
        }
        Some(connection)
    }

    /// Sends the greeting and handles commands until the connection ends.
    pub(super) async fn run(&mut self, stop: &CancellationToken) -> Result<(), ClosedError> {
        let names_product = self.context.services.directory.flag(key::GREETING_PRODUCT_NAME);
        let product = if names_product { " Posthouse" } else { "" };
        self.out.writer.ok(format_args!("{}{product} ready", self.context.services.host));
        while let Some(line) = self.read_command(stop).await? {
            if !self.handle_command(&line, stop).await? {
                break;
            }
        }
        Ok(())
    }

    /// Releases the lock, flushes pending output and closes the connection.
    pub(super) async fn close(mut self) {
        // The lock is released first, so that a client that reconnects immediately is not blocked
        // by its own lock.
        if let Some(authenticated) = self.authenticated.take() {
            authenticated.lock.release().await;
        }
        let _ = self.out.flush().await;
        // The session has ended, although the socket lingers until the client closes it.
        drop(self.registered);
        self.out.stream.close().await;
    }

    /// Reads the next command line. Returns `None` if the connection must be closed.
    async fn read_command(
        &mut self,
        stop: &CancellationToken,
    ) -> Result<Option<Bytes>, ClosedError> {
        let since = Instant::now();
        loop {
            match self.input.next_command(self.authenticated.is_none()) {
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

    /// Returns the time by which the client must send more input. After that, the connection closes
    /// without a response and nothing is deleted (RFC 1939 §3).
    fn read_deadline(&self, since: Instant) -> Instant {
        let timeouts = &self.context.timeouts;
        if self.authenticated.is_none() {
            return (since + timeouts.pre_login).min(self.opened_at + timeouts.login);
        }
        let idle = Duration::from_secs(self.context.services.directory.integer(key::SESSION_IDLE));
        since + idle.min(timeouts.idle)
    }

    /// Waits for input. Returns `false` if the connection must be closed instead.
    pub(super) async fn wait_for_input(
        &mut self,
        since: Instant,
        stop: &CancellationToken,
    ) -> Result<bool, ClosedError> {
        self.out.flush().await?;
        let deadline = self.read_deadline(since);
        loop {
            let ended = async {
                match &self.authenticated {
                    Some(authenticated) => authenticated.session_watch.ended().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => return Ok(false),
                _ = ended => {}
                read = self.out.stream.read(self.input.buffer_mut()) => return read.map(|()| true),
                () = sleep_until(deadline.min(Instant::now() + SESSION_CHECK_INTERVAL)) => {}
            }
            if let Some((code, text)) = self.cached_termination_error() {
                // The error is sent although no command is pending. The client reads it as the
                // response to its next command.
                self.out.writer.err(Some(code), text);
                return Ok(false);
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
        }
    }

    /// Returns the error that ends an authenticated session, using the cached result of the access
    /// check.
    fn cached_termination_error(&self) -> Option<(ResponseCode, &'static str)> {
        let authenticated = self.authenticated.as_ref()?;
        authenticated.termination_error(authenticated.session_watch.end_reason())
    }

    /// Returns the error that ends an authenticated session, using a fresh access check.
    fn current_termination_error(&self) -> Option<(ResponseCode, &'static str)> {
        let authenticated = self.authenticated.as_ref()?;
        authenticated.termination_error(authenticated.session_watch.check().err())
    }

    /// Parses and executes a command. Returns whether the connection stays open.
    async fn handle_command(
        &mut self,
        line: &[u8],
        stop: &CancellationToken,
    ) -> Result<bool, ClosedError> {
        let parsed = parse(line);
        self.out.writer.trace.command(|| trace::describe(line, &parsed));
        let command = match parsed {
            Ok(command) => command,
            Err(error) => return Ok(self.reject_invalid_command(error)),
        };
        self.bad_commands = 0;
        // QUIT deletes messages, so access is checked again first. Other commands use the cached
        // result.
        let ended = match command {
            Command::Quit => self.current_termination_error(),
            _ => self.cached_termination_error(),
        };
        if let Some((code, text)) = ended {
            self.out.writer.err(Some(code), text);
            return Ok(false);
        }
        metrics::counter!("posthouse_pop3_commands_total", "command" => command.name())
            .increment(1);
        self.session.capabilities.tls = self.origin.tls;
        if matches!(command, Command::Capa | Command::Auth { .. }) {
            let offered = self.context.services.auth.offered_mechanisms(&self.origin);
            self.session.capabilities.mechanisms = offered;
        }
        let actor = self.session.backend().actor();
        let action = actor.scope(self.session.run(command, &mut self.out)).await?;
        match action {
            NextAction::ReadCommand => {}
            NextAction::Close => return Ok(false),
            NextAction::StartTls => self.start_tls().await?,
            NextAction::Login(request) => return self.login(request, stop).await,
        }
        self.out.flush_if_full().await?;
        Ok(true)
    }

    fn reject_invalid_command(&mut self, error: ParseError) -> bool {
        self.bad_commands += 1;
        self.out.writer.err(None, error);
        self.bad_commands < limits::MAX_BAD_COMMANDS
    }

    async fn start_tls(&mut self) -> Result<(), ClosedError> {
        if self.input.has_pending_input() {
            // Input that was pipelined after STLS may have been injected by a man in the middle, so
            // the connection is closed (RFC 2595 §4).
            let address = self.origin.address;
            tracing::warn!(target: "security", %address, "POP3 commands pipelined after STLS");
            drop(self.out.writer.take());
            return Err(ClosedError);
        }
        self.out.flush().await?;
        self.handshake().await?;
        self.input = LineBuffer::default();
        Ok(())
    }

    async fn handshake(&mut self) -> Result<(), ClosedError> {
        let facts =
            self.out.stream.start_tls(&self.context.services.tls, self.origin.address).await?;
        self.origin = self.origin.clone().with_tls(facts);
        self.registered.set_tls();
        Ok(())
    }
}
