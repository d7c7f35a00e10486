//! One connection from greeting to good bye. Commands run in order.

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

/// How often a silent session is looked at: its account may be disabled, or its lock lost.
const LOOK: Duration = Duration::from_secs(5);

/// A signed-on client's account, and its mailbox to itself.
pub(super) struct SignedOn {
    pub(super) account: AccountId,
    pub(super) held: Held,
    /// The right of who signed on to go on.
    pub(super) standing: Standing,
}

impl SignedOn {
    /// Why the session cannot go on: for what is known of the right to, or because the mailbox is another one's.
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

/// One connection.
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
    /// Takes a connection, under TLS if it begins so.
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

    /// From greeting to good bye.
    pub(super) async fn run(&mut self, stop: &CancellationToken) -> Result<(), Closed> {
        self.out.writer.ok(format_args!("{} Posthouse ready", self.context.services.host));
        while let Some(line) = self.command(stop).await? {
            if !self.answer(&line, stop).await? {
                break;
            }
        }
        Ok(())
    }

    /// Ends the connection.
    pub(super) async fn close(&mut self) {
        // first, so that a client that comes back at once is not kept out by itself
        if let Some(signed_on) = self.signed_on.take() {
            signed_on.held.release().await;
        }
        let _ = self.out.flush().await;
        self.out.wire.close().await;
    }

    /// The next command line; `None` if the connection is to be closed.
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

    /// Until when the client may be silent. RFC 1939 §3: then the connection ends without an answer, and nothing is
    /// deleted.
    fn deadline(&self, since: Instant) -> Instant {
        let waits = &self.context.waits;
        if self.signed_on.is_none() {
            return (since + waits.before).min(self.opened + waits.sign_on);
        }
        let idle = Duration::from_secs(self.context.services.directory.integer(key::SESSION_IDLE));
        since + idle.min(waits.idle)
    }

    /// Waits for bytes; whether there are any. Otherwise the connection ends.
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
                // nobody has asked, but it lies there for the next command to read
                self.out.writer.err(Some(code), text);
                return Ok(false);
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
        }
    }

    /// Why a signed-on session cannot go on, as far as that was found already.
    fn is_over(&self) -> Option<(Code, &'static str)> {
        let signed_on = self.signed_on.as_ref()?;
        signed_on.cause(signed_on.standing.over())
    }

    /// Why a signed-on session may remove nothing, as of now.
    fn may_not_remove(&self) -> Option<(Code, &'static str)> {
        let signed_on = self.signed_on.as_ref()?;
        signed_on.cause(signed_on.standing.check().err())
    }

    /// Does a command; whether the connection goes on.
    async fn answer(&mut self, line: &[u8], stop: &CancellationToken) -> Result<bool, Closed> {
        let command = match parse(line) {
            Ok(command) => command,
            Err(bad) => return Ok(self.bad(bad)),
        };
        self.bad_commands = 0;
        // right before anything is removed all is looked at anew; otherwise what was found already does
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
            // a man in the middle may have put commands in front of the client's (RFC 2595 §4)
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
