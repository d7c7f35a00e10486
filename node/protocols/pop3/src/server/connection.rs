//! The command loop of one connection, from the greeting to QUIT. Commands run in order.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use posthouse_auth::{
    SessionEndReason,
    client::{Client, ClientStream},
};
use posthouse_directory::key;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{Pop3Context, backend::StoreBackend, lock::MaildropLock, transport::Transport};
use crate::{
    codec::{Command, LineBuffer, LineTooLongError, ParseError, ResponseCode, parse, trace},
    session::{ClosedError, NextAction, Pop3Session, ResponseOutput},
};

/// The interval at which an idle session is checked for a disabled account or a lost lock.
const SESSION_CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Pop3Connection {
    pub(super) context: Arc<Pop3Context>,
    pub(super) session: Pop3Session<StoreBackend>,
    pub(super) out: ResponseOutput<Transport>,
    pub(super) input: LineBuffer,
    pub(super) client: Client,
    /// The lock on the maildrop, which an authenticated client holds.
    pub(super) lock: Option<MaildropLock>,
}

impl Pop3Connection {
    pub(super) fn new(context: Arc<Pop3Context>, client: Client, stream: ClientStream) -> Self {
        Self {
            session: Pop3Session::new(StoreBackend::new(context.clone())),
            out: ResponseOutput::new(Transport::new(stream, context.timeouts)),
            context,
            input: LineBuffer::default(),
            client,
            lock: None,
        }
    }

    pub(super) async fn run(mut self) {
        let stop = self.client.stop_token();
        let _ = self.serve(&stop).await;
        // The lock is released first, so that a client that reconnects immediately is not blocked
        // by its own lock.
        if let Some(lock) = self.lock.take() {
            lock.release().await;
        }
        let _ = self.out.flush().await;
        self.client.close(&mut self.out.stream.socket).await;
    }

    /// Sends the greeting and handles commands until the connection ends.
    async fn serve(&mut self, stop: &CancellationToken) -> Result<(), ClosedError> {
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

    /// Reads the next command line. Returns `None` if the connection must be closed.
    async fn read_command(
        &mut self,
        stop: &CancellationToken,
    ) -> Result<Option<Bytes>, ClosedError> {
        let since = Instant::now();
        loop {
            match self.input.next_command(self.lock.is_none()) {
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
        if self.lock.is_none() {
            return (since + timeouts.pre_login).min(self.client.opened_at() + timeouts.login);
        }
        since + self.client.idle_timeout().min(timeouts.idle)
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
            tokio::select! {
                biased;
                () = stop.cancelled() => return Ok(false),
                _ = self.client.access_ended() => {}
                read = self.out.stream.socket.read(self.input.buffer_mut()) => return read.map(|()| true),
                () = sleep_until(deadline.min(Instant::now() + SESSION_CHECK_INTERVAL)) => {}
            }
            if let Some((code, text)) = self.termination_error(self.client.end_reason()) {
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

    /// Returns the error that ends the session if the user has lost access (`ended`) or another
    /// session holds the lock.
    fn termination_error(
        &self,
        ended: Option<SessionEndReason>,
    ) -> Option<(ResponseCode, &'static str)> {
        if let Some(reason) = ended {
            return Some((ResponseCode::SysPerm, self.client.report_end(&reason)));
        }
        if self.lock.as_ref()?.is_lost() {
            let account = self.client.account()?.0;
            tracing::info!(target: "operation", ?account, "POP3 session ended: the mailbox is locked by another session");
            return Some((ResponseCode::InUse, "the mailbox is locked by another POP3 session"));
        }
        None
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
        self.client.reset_bad_commands();
        // QUIT deletes messages, so access is checked again first. Other commands use the cached
        // result.
        let ended = match command {
            Command::Quit => self.client.current_end_reason(),
            _ => self.client.end_reason(),
        };
        if let Some((code, text)) = self.termination_error(ended) {
            self.out.writer.err(Some(code), text);
            return Ok(false);
        }
        metrics::counter!("posthouse_pop3_commands_total", "command" => command.name())
            .increment(1);
        self.session.capabilities.tls = self.client.origin().tls;
        if matches!(command, Command::Capa | Command::Auth { .. }) {
            let offered = self.context.services.auth.offered_mechanisms(self.client.origin());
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
        self.out.writer.err(None, error);
        self.client.count_bad_command()
    }

    async fn start_tls(&mut self) -> Result<(), ClosedError> {
        let (response, has_input) = (self.out.writer.take(), self.input.has_pending_input());
        self.client.start_tls(&mut self.out.stream.socket, &response, has_input).await?;
        self.input = LineBuffer::default();
        Ok(())
    }
}
