//! The command loop of one connection, from the greeting to QUIT. Commands run in order.

use std::{net::IpAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use posthouse_auth::{Ended, Origin, Pass, Service, Standing};
use posthouse_directory::{AccountId, key};
use tokio::{
    net::TcpStream,
    time::{Instant, sleep_until},
};
use tokio_util::sync::CancellationToken;

use super::{Context, Mode, lock::Held, port::StorePort, transport::Transport};
use crate::{
    codec::{BadCommand, Code, Command, Input, TooLong, limits, parse},
    session::{Closed, Flow, Out, Session},
};

/// The interval at which an idle session is checked for a disabled account or a lost lock.
const LOOK: Duration = Duration::from_secs(5);

/// The account of an authenticated client and its maildrop lock.
pub(super) struct SignedOn {
    pub(super) account: AccountId,
    pub(super) held: Held,
    /// Reports when the authenticated user loses the right to continue the session.
    pub(super) standing: Standing,
}

impl SignedOn {
    /// Returns the error that ends the session if the user has lost access (`ended`) or another
    /// session holds the lock.
    fn cause(&self, over: Option<Ended>) -> Option<(Code, &'static str)> {
        let account = self.account.0;
        if let Some(cause) = over {
            tracing::info!(target: "security", ?account, cause = ?cause.to_string(), "POP3 session ended");
            return Some((Code::SysPerm, cause.public()));
        }
        if self.held.is_lost() {
            tracing::info!(target: "operation", ?account, "POP3 session ended: another one has the mailbox");
            return Some((Code::InUse, "another session has the mailbox"));
        }
        None
    }
}

pub(super) struct Connection {
    pub(super) context: Arc<Context>,
    pub(super) session: Session<StorePort>,
    pub(super) out: Out<Transport>,
    pub(super) input: Input,
    pub(super) origin: Origin,
    pub(super) signed_on: Option<SignedOn>,
    pub(super) failed_sign_ons: u32,
    pub(super) pass: Pass,
    bad_commands: u32,
    opened: Instant,
}

impl Connection {
    /// Sets up an accepted connection, including the handshake for implicit TLS.
    pub(super) async fn open(
        stream: TcpStream,
        address: IpAddr,
        mode: Mode,
        context: Arc<Context>,
        pass: Pass,
    ) -> Option<Self> {
        let local = stream.local_addr().ok().map(|local| local.ip());
        let transport = Transport::new(stream, context.waits);
        let origin = Origin::new(Service::Pop3, address).to(local);
        let mut connection = Self {
            session: Session::new(StorePort::new(context.clone())),
            context,
            out: Out::new(transport),
            input: Input::default(),
            origin,
            signed_on: None,
            failed_sign_ons: 0,
            pass,
            bad_commands: 0,
            opened: Instant::now(),
        };
        if mode == Mode::Tls {
            connection.handshake().await.ok()?;
        }
        Some(connection)
    }

    /// Sends the greeting and handles commands until the connection ends.
    pub(super) async fn run(&mut self, stop: &CancellationToken) -> Result<(), Closed> {
        self.out.writer.ok(format_args!("{} Posthouse ready", self.context.services.host));
        while let Some(line) = self.command(stop).await? {
            if !self.answer(&line, stop).await? {
                break;
            }
        }
        Ok(())
    }

    /// Releases the lock, flushes pending output and closes the connection.
    pub(super) async fn close(&mut self) {
        // The lock is released first, so that a client that reconnects immediately is not blocked
        // by its own lock.
        if let Some(signed_on) = self.signed_on.take() {
            signed_on.held.release().await;
        }
        let _ = self.out.flush().await;
        self.out.wire.close().await;
    }

    /// Reads the next command line. Returns `None` if the connection must be closed.
    async fn command(&mut self, stop: &CancellationToken) -> Result<Option<Bytes>, Closed> {
        let since = Instant::now();
        loop {
            match self.input.next(self.signed_on.is_none()) {
                Ok(Some(line)) => return Ok(Some(line)),
                Ok(None) => {}
                Err(TooLong) => {
                    self.out.writer.err(None, TooLong);
                    return Ok(None);
                }
            }
            if !self.wait(since, stop).await? {
                return Ok(None);
            }
        }
    }

    /// Returns the time by which the client must send more input. After that, the connection closes
    /// without a response and nothing is deleted (RFC 1939 §3).
    fn deadline(&self, since: Instant) -> Instant {
        let waits = &self.context.waits;
        if self.signed_on.is_none() {
            return (since + waits.before).min(self.opened + waits.sign_on);
        }
        let idle = Duration::from_secs(self.context.services.directory.integer(key::SESSION_IDLE));
        since + idle.min(waits.idle)
    }

    /// Waits for input. Returns `false` if the connection must be closed instead.
    pub(super) async fn wait(
        &mut self,
        since: Instant,
        stop: &CancellationToken,
    ) -> Result<bool, Closed> {
        self.out.flush().await?;
        let deadline = self.deadline(since);
        loop {
            let over = async {
                match &self.signed_on {
                    Some(signed_on) => signed_on.standing.ended().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => return Ok(false),
                _ = over => {}
                read = self.out.wire.read(self.input.bytes()) => return read.map(|()| true),
                () = sleep_until(deadline.min(Instant::now() + LOOK)) => {}
            }
            if let Some((code, text)) = self.is_over() {
                // The response is unsolicited. The client reads it as the response to its next
                // command.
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
    fn is_over(&self) -> Option<(Code, &'static str)> {
        let signed_on = self.signed_on.as_ref()?;
        signed_on.cause(signed_on.standing.over())
    }

    /// Returns the error that ends an authenticated session, using a fresh access check.
    fn may_not_remove(&self) -> Option<(Code, &'static str)> {
        let signed_on = self.signed_on.as_ref()?;
        signed_on.cause(signed_on.standing.check().err())
    }

    /// Parses and executes a command. Returns whether the connection stays open.
    async fn answer(&mut self, line: &[u8], stop: &CancellationToken) -> Result<bool, Closed> {
        let command = match parse(line) {
            Ok(command) => command,
            Err(bad) => return Ok(self.bad(bad)),
        };
        self.bad_commands = 0;
        // QUIT deletes messages, so access is checked again first. Other commands use the cached
        // result.
        let over = match command {
            Command::Quit => self.may_not_remove(),
            _ => self.is_over(),
        };
        if let Some((code, text)) = over {
            self.out.writer.err(Some(code), text);
            return Ok(false);
        }
        metrics::counter!("posthouse_pop3_commands_total", "command" => command.name())
            .increment(1);
        self.session.capabilities.tls = self.origin.tls;
        if matches!(command, Command::Capa | Command::Auth { .. }) {
            let offered = self.context.services.auth.offered(&self.origin);
            self.session.capabilities.mechanisms = offered;
        }
        match self.session.run(command, &mut self.out).await? {
            Flow::Next => {}
            Flow::Close => return Ok(false),
            Flow::StartTls => self.start_tls().await?,
            Flow::SignOn(how) => return self.sign_on(how, stop).await,
        }
        self.out.flush_full().await?;
        Ok(true)
    }

    fn bad(&mut self, bad: BadCommand) -> bool {
        self.bad_commands += 1;
        self.out.writer.err(None, bad);
        self.bad_commands < limits::BAD_COMMANDS
    }

    async fn start_tls(&mut self) -> Result<(), Closed> {
        if self.input.has_begun() {
            // A man in the middle may have injected plaintext commands ahead of the client's
            // (RFC 2595 §4).
            let address = self.origin.address;
            tracing::warn!(target: "security", %address, "POP3 commands sent before TLS began");
            drop(self.out.writer.take());
            return Err(Closed);
        }
        self.out.flush().await?;
        self.handshake().await?;
        self.input = Input::default();
        Ok(())
    }

    async fn handshake(&mut self) -> Result<(), Closed> {
        let facts =
            self.out.wire.start_tls(&self.context.services.tls, self.origin.address).await?;
        self.origin = self.origin.clone().under_tls(facts);
        Ok(())
    }
}
