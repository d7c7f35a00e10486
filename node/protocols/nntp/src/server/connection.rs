//! The command loop of one connection, from the greeting to QUIT.

use std::{sync::Arc, time::Duration};

use bytes::BytesMut;
use posthouse_auth::{
    SessionEndReason,
    client::{
        Client, ClientStream,
        limits::{LINGER_TIMEOUT, WRITE_TIMEOUT},
    },
};
use posthouse_directory::Share;
use posthouse_mime::utc;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{NntpContext, transport::Transport};
use crate::{
    codec::{MAX_LINE, parse},
    session::{ClosedError, NextAction, NntpSession},
};

/// The time in which a client must authenticate or select a group that is open to everyone.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(180);

pub(super) struct NntpConnection {
    pub(super) context: Arc<NntpContext>,
    pub(super) session: NntpSession<Transport>,
    pub(super) client: Client,
    stop: CancellationToken,
}

impl NntpConnection {
    pub(super) fn new(context: Arc<NntpContext>, client: Client, stream: ClientStream) -> Self {
        let mut session = NntpSession::new(Transport::new(stream), context.news.clone());
        session.is_tls = client.origin().tls;
        Self { context, session, stop: client.stop_token(), client }
    }

    pub(super) async fn run(mut self) {
        let _ = self.serve().await;
        let _ = self.session.sink.flush(LINGER_TIMEOUT).await;
        self.client.close(&mut self.session.sink.socket).await;
    }

    async fn serve(&mut self) -> Result<(), ClosedError> {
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
        let text = self.client.report_end(&cause);
        self.disconnect(text).await
    }

    async fn read_line(&mut self) -> Result<BytesMut, ClosedError> {
        let deadline = match self.session.is_established() {
            true => Instant::now() + self.client.idle_timeout(),
            false => self.client.opened_at() + LOGIN_TIMEOUT,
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
        self.session.sink.flush(WRITE_TIMEOUT).await?;
        let ended = tokio::select! {
            biased;
            ended = self.stop.run_until_cancelled(self.client.access_ended()) => ended,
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
                self.session.status(&error.to_string()).await?;
                let is_over = !self.client.count_bad_command();
                return Ok(if is_over { NextAction::Close } else { NextAction::ReadCommand });
            }
        };
        self.client.reset_bad_commands();
        if let Some(cause) = self.client.end_reason() {
            return self.end_session(cause).await;
        }
        // An anonymous client is a member of no group, so the rules for all users apply to it.
        self.session.allows_anonymous = self.client.account().is_none()
            && self.context.auth.is_allowed(Share::EVERYBODY, self.client.origin());
        tokio::select! {
            biased;
            _ = self.stop.run_until_cancelled(self.client.access_ended()) => Err(ClosedError),
            action = self.session.run(command, now) => action,
        }
    }

    async fn log_in(&mut self, user: &str, password: &str) -> Result<(), ClosedError> {
        let verified =
            self.context.auth.verify_password(user, password, self.client.origin()).await;
        let identity = match verified {
            Ok(identity) => identity,
            Err(error) => {
                // Clients discard the stored password after 481, which an outage must not cause.
                let code = if error.is_temporary() { 403 } else { 481 };
                self.session.status(&format!("{code} {}", error.client_message())).await?;
                return self.client.count_failed_login().then_some(()).ok_or(ClosedError);
            }
        };
        if let Err(refused) = self.client.assign_to_user(&identity) {
            return self.disconnect(&refused.to_string()).await;
        }
        self.client.set_authenticated(&identity);
        self.session.set_user(identity.account.id);
        self.session.status("281 authentication accepted").await
    }

    async fn start_tls(&mut self) -> Result<(), ClosedError> {
        let sink = &mut self.session.sink;
        sink.flush(WRITE_TIMEOUT).await?;
        self.client.start_tls(&mut sink.socket, &[], !sink.input.is_empty()).await?;
        self.session.is_tls = true;
        Ok(())
    }
}
