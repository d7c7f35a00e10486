//! The command loop of one connection, from the greeting to QUIT.

use std::{net::IpAddr, sync::Arc, time::Duration};

use bytes::BytesMut;
use posthouse_auth::{
    ConnectionPermit, LoginOrigin, RegisteredConnection, Service, SessionEndReason, SessionWatch,
};
use posthouse_directory::{AccountId, Share, key};
use posthouse_mime::utc;
use posthouse_net::ClientSocket;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{NntpContext, TlsMode, transport::Transport};
use crate::{
    codec::{MAX_LINE, parse},
    session::{ClosedError, NextAction, NntpSession},
};

/// The time in which a client must authenticate or select a group that is open to everyone.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(180);
const MAX_FAILED_LOGINS: u32 = 5;
/// The maximum number of consecutive lines that are not valid commands.
const MAX_BAD_COMMANDS: u32 = 20;

pub(super) struct Login {
    pub(super) account: AccountId,
    /// Reports when the user loses the right to continue the session.
    pub(super) watch: SessionWatch,
}

pub(super) struct NntpConnection {
    pub(super) context: Arc<NntpContext>,
    pub(super) session: NntpSession<Transport>,
    pub(super) origin: LoginOrigin,
    pub(super) login: Option<Login>,
    permit: ConnectionPermit,
    registered: RegisteredConnection,
    stop: CancellationToken,
    failed_logins: u32,
    bad_commands: u32,
    opened_at: Instant,
}

impl NntpConnection {
    pub(super) fn new(
        stream: ClientSocket,
        address: IpAddr,
        context: Arc<NntpContext>,
        permit: ConnectionPermit,
        registered: RegisteredConnection,
    ) -> Self {
        let local = Some(stream.endpoints().local.ip());
        let (news, memory) = (context.news.clone(), context.memory.clone());
        Self {
            session: NntpSession::new(Transport::new(stream), news, memory),
            origin: LoginOrigin::new(Service::Nntp, address).with_local_address(local),
            login: None,
            stop: registered.stop_token(),
            context,
            permit,
            registered,
            failed_logins: 0,
            bad_commands: 0,
            opened_at: Instant::now(),
        }
    }

    pub(super) async fn run(mut self, mode: TlsMode) {
        let _ = self.serve(mode).await;
        // The session has ended, although the socket lingers until the client closes it.
        drop(self.registered);
        self.session.sink.close().await;
    }

    async fn serve(&mut self, mode: TlsMode) -> Result<(), ClosedError> {
        if mode == TlsMode::Implicit {
            self.handshake().await?;
        }
        self.session.status("200 Posthouse ready, posting allowed").await?;
        loop {
            let line = self.read_line().await?;
            match self.execute(&line).await? {
                NextAction::ReadCommand => {}
                NextAction::Close => return Ok(()),
                NextAction::StartTls => self.start_tls().await?,
                NextAction::Login { user, password } => self.log_in(&user, &password).await?,
                NextAction::ReceiveArticle => self.post().await?,
            }
        }
    }

    /// Tells the client why the connection is closed (RFC 3977 §3.2.1).
    pub(super) async fn disconnect<T>(&mut self, reason: &str) -> Result<T, ClosedError> {
        self.session.status(&format!("400 {reason}")).await?;
        Err(ClosedError)
    }

    pub(super) async fn end_session<T>(
        &mut self,
        cause: SessionEndReason,
    ) -> Result<T, ClosedError> {
        let account = self.login.as_ref().map(|login| login.account.0);
        tracing::info!(target: "security", ?account, cause = ?cause.to_string(), "NNTP session ended");
        self.disconnect(cause.client_message()).await
    }

    async fn read_line(&mut self) -> Result<BytesMut, ClosedError> {
        let idle = Duration::from_secs(self.context.news.directory.integer(key::SESSION_IDLE));
        let deadline = match self.session.is_established() {
            true => Instant::now() + idle,
            false => self.opened_at + LOGIN_TIMEOUT,
        };
        loop {
            let input = &mut self.session.sink.input;
            match memchr::memchr(b'\n', input) {
                Some(end) if end <= MAX_LINE => {
                    let mut line = input.split_to(end + 1);
                    line.truncate(if line.ends_with(b"\r\n") { end - 1 } else { end });
                    return Ok(line);
                }
                None if input.len() <= MAX_LINE => self.wait_for_input(deadline).await?,
                _ => return self.disconnect("the command line is too long").await,
            }
        }
    }

    /// Sends pending output and waits for more input.
    pub(super) async fn wait_for_input(&mut self, deadline: Instant) -> Result<(), ClosedError> {
        self.session.sink.flush(&[]).await?;
        let ended = tokio::select! {
            biased;
            ended = interruption(&self.stop, self.login.as_ref()) => ended,
            // A timeout closes the connection without a response (RFC 3977 §3.1).
            () = sleep_until(deadline) => return Err(ClosedError),
            read = self.session.sink.read() => return read,
        };
        match ended {
            Some(cause) => self.end_session(cause).await,
            None => self.disconnect("the server has closed the connection").await,
        }
    }

    async fn execute(&mut self, line: &[u8]) -> Result<NextAction, ClosedError> {
        let now = self.context.news.directory.environment().clock.now().seconds();
        let year = utc::date_time(now).unwrap_or(utc::EPOCH).year().unsigned_abs();
        let command = match parse(line, year.into()) {
            Ok(command) => command,
            Err(error) => {
                self.bad_commands += 1;
                self.session.status(&error.to_string()).await?;
                let is_over = self.bad_commands >= MAX_BAD_COMMANDS;
                return Ok(if is_over { NextAction::Close } else { NextAction::ReadCommand });
            }
        };
        self.bad_commands = 0;
        if let Some(cause) = self.login.as_ref().and_then(|login| login.watch.end_reason()) {
            return self.end_session(cause).await;
        }
        // An anonymous client is a member of no group, so the rules for all users apply to it.
        self.session.allows_anonymous =
            self.login.is_none() && self.context.auth.is_allowed(Share::EVERYBODY, &self.origin);
        tokio::select! {
            biased;
            _ = interruption(&self.stop, self.login.as_ref()) => Err(ClosedError),
            action = self.session.run(command, now) => action,
        }
    }

    async fn log_in(&mut self, user: &str, password: &str) -> Result<(), ClosedError> {
        let identity = match self.context.auth.verify_password(user, password, &self.origin).await {
            Ok(identity) => identity,
            Err(error) => {
                // Clients discard the stored password after 481, which an outage must not cause.
                let code = if error.is_temporary() { 403 } else { 481 };
                self.session.status(&format!("{code} {}", error.client_message())).await?;
                self.failed_logins += 1;
                return (self.failed_logins < MAX_FAILED_LOGINS).then_some(()).ok_or(ClosedError);
            }
        };
        let account = identity.account.id;
        let per_user = self.context.news.directory.integer(key::SESSIONS_PER_ADDRESS);
        if let Err(refused) = self.permit.assign_to_user(account, per_user) {
            return self.disconnect(&refused.to_string()).await;
        }
        let watch = self.context.auth.watch_session(&identity, &self.origin);
        self.login = Some(Login { account, watch });
        self.registered.set_user(Some(account));
        self.session.set_user(account);
        tracing::info!(target: "security", account = ?account.0, address = %self.origin.address,
            mechanism = ?identity.mechanism, "NNTP login succeeded");
        self.session.status("281 authentication accepted").await
    }

    async fn start_tls(&mut self) -> Result<(), ClosedError> {
        // Input that follows STARTTLS may have been injected by a man in the middle.
        if !self.session.sink.input.is_empty() {
            let address = self.origin.address;
            tracing::warn!(target: "security", %address, "NNTP commands pipelined after STARTTLS");
            return Err(ClosedError);
        }
        self.session.sink.flush(&[]).await?;
        self.handshake().await
    }

    async fn handshake(&mut self) -> Result<(), ClosedError> {
        let handshake = self.session.sink.start_tls(&self.context.tls, self.origin.address);
        let info = self.stop.run_until_cancelled(handshake).await.ok_or(ClosedError)??;
        self.origin = self.origin.clone().with_tls(info);
        self.session.is_tls = true;
        self.registered.set_tls();
        Ok(())
    }
}

/// Completes when the user loses access, or with `None` when the server closes the connection.
async fn interruption(stop: &CancellationToken, login: Option<&Login>) -> Option<SessionEndReason> {
    let ended = async {
        match login {
            Some(login) => login.watch.ended().await,
            None => std::future::pending().await,
        }
    };
    stop.run_until_cancelled(ended).await
}
