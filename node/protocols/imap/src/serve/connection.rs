//! The command loop of one connection, from the greeting to BYE. Commands run in order.

use std::{net::IpAddr, sync::Arc, time::Duration};

use posthouse_auth::{Ended, Origin, Pass, Service, Standing};
use posthouse_directory::{Share, key};
use tokio::{
    net::TcpStream,
    sync::OwnedSemaphorePermit,
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{Context, MEMORY_UNIT, Mode, hub::Watch, port::StorePort, transport::Transport};
use crate::{
    codec::{
        self, BadCommand, Code, Frame, Framer, Limits, ParseError, RawCommand, Refusal, limits,
    },
    session::{Closed, Facts, Flow, Out, Session},
};

pub(super) struct Connection {
    pub(super) context: Arc<Context>,
    pub(super) session: Session<StorePort>,
    pub(super) out: Out<Transport>,
    pub(super) framer: Framer,
    pub(super) origin: Origin,
    pub(super) watch: Option<Watch>,
    /// Reports when the authenticated user loses the right to continue the session.
    pub(super) standing: Option<Standing>,
    pub(super) failed_sign_ons: u32,
    pub(super) pass: Pass,
    pub(super) idling: bool,
    bad_commands: u32,
    opened: Instant,
    memory: Option<OwnedSemaphorePermit>,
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
        let mut transport = Transport::new(stream, context.waits);
        let mut origin = Origin::new(Service::Imap, address).to(local);
        if mode == Mode::Tls {
            let facts = transport.start_tls(&context.services.tls, address).await.ok()?;
            origin = origin.under_tls(facts);
        }
        let source = context.services.source.clone();
        let facts = Facts { source, ..Facts::default() };
        let session = Session::new(StorePort::new(context.clone()), facts);
        Some(Self {
            context,
            session,
            out: Out::new(transport),
            framer: Framer::default(),
            origin,
            watch: None,
            standing: None,
            failed_sign_ons: 0,
            pass,
            idling: false,
            bad_commands: 0,
            opened: Instant::now(),
            memory: None,
        })
    }

    /// Updates the capabilities, because settings and SASL mechanisms can change at any time.
    pub(super) fn refresh(&mut self) {
        let services = &self.context.services;
        let limit = services.directory.integer(key::SMTP_MAX_MESSAGE);
        let mechanisms = services.auth.offered(&self.origin);
        let tls = self.origin.tls;
        let sorts = services.stores.level() >= posthouse_store::Request::SORT_LEVEL;
        let shares = services.directory.reaches(Share::LEVEL);
        let capabilities = self.session.capabilities();
        capabilities.shares = shares;
        capabilities.append_limit = limit.min(posthouse_store::Store::MAX_MESSAGE as u64);
        capabilities.tls = tls;
        capabilities.sorts = sorts;
        capabilities.mechanisms = mechanisms;
    }

    fn limits(&mut self) -> Limits {
        match (self.session.mailbox(), self.origin.tls) {
            (Some(_), _) => Limits::after(self.session.capabilities().append_limit as usize),
            (None, true) => Limits::BEFORE,
            (None, false) => Limits::CLEAR,
        }
    }

    /// Sends the greeting and handles commands until the connection ends.
    pub(super) async fn run(&mut self, stop: &CancellationToken) -> Result<(), Closed> {
        self.refresh();
        let capabilities = self.session.capabilities().text();
        let greeting = format!("{} Posthouse ready", self.context.services.host);
        self.out.writer.status("*", "OK", Some(&format!("CAPABILITY {capabilities}")), &greeting);
        while let Some(raw) = self.command(stop).await? {
            let go_on = self.answer(&raw, stop).await?;
            self.memory = None;
            if !go_on {
                break;
            }
        }
        Ok(())
    }

    /// Flushes pending output and closes the connection.
    pub(super) async fn close(&mut self) {
        let _ = self.out.flush().await;
        self.watch = None;
        self.out.wire.close().await;
    }

    /// Reads the next command. Returns `None` if the connection must be closed.
    async fn command(&mut self, stop: &CancellationToken) -> Result<Option<RawCommand>, Closed> {
        let since = Instant::now();
        self.refresh();
        loop {
            let limits = self.limits();
            match self.framer.next(limits) {
                Frame::Command(raw) => return Ok(Some(raw)),
                Frame::Continue => self.invite(),
                Frame::WantsMemory { bytes } => {
                    if self.reserve(bytes).await {
                        if self.framer.grant() {
                            self.invite();
                        }
                    } else if let Frame::Refused { tag, refusal, close } = self.framer.deny()
                        && !self.refuse(tag, refusal, close)
                    {
                        return Ok(None);
                    }
                }
                Frame::Refused { tag, refusal, close } => {
                    if !self.refuse(tag, refusal, close) {
                        return Ok(None);
                    }
                }
                Frame::Incomplete => {
                    if !self.wait(since, stop).await? {
                        return Ok(None);
                    }
                }
            }
        }
    }

    fn invite(&mut self) {
        self.out.writer.text("+ go on\r\n");
    }

    async fn reserve(&mut self, bytes: usize) -> bool {
        let units = u32::try_from(bytes.div_ceil(MEMORY_UNIT)).unwrap_or(u32::MAX);
        let memory = self.context.memory.clone().acquire_many_owned(units);
        match timeout(limits::WAIT_MEMORY, memory).await {
            Ok(Ok(permit)) => {
                match &mut self.memory {
                    Some(held) => held.merge(permit),
                    None => self.memory = Some(permit),
                }
                true
            }
            _ => false,
        }
    }

    /// Tells the client why its command was rejected. Returns whether the connection stays open.
    fn refuse(&mut self, tag: Option<String>, refusal: Refusal, close: bool) -> bool {
        metrics::counter!("posthouse_imap_refused_commands_total").increment(1);
        let address = self.origin.address;
        tracing::info!(target: "security", %address, ?refusal, "IMAP command refused");
        let (kind, code, text) = match refusal {
            Refusal::LineTooLong => ("BAD", None, "the command line is too long"),
            Refusal::TooManyLiterals => ("BAD", None, "too many literals"),
            Refusal::TooBig => ("NO", Some(Code::TooBig), "the literal is too large"),
            Refusal::PrivacyRequired => ("NO", Some(Code::PrivacyRequired), "begin TLS first"),
        };
        if let Some(tag) = tag {
            self.out.writer.status(&tag, kind, code.map(Code::text), text);
        }
        if close {
            self.out.writer.untagged(format_args!("BYE {text}"));
        }
        !close
    }

    /// Sends BYE to a user who may not continue the session.
    fn put_out(&mut self, cause: &Ended) {
        let account = self.session.mailbox().map(|mailbox| mailbox.0);
        tracing::info!(target: "security", ?account, cause = ?cause.to_string(), "IMAP session ended");
        self.out.writer.untagged(format_args!("BYE {}", cause.public()));
    }

    fn idle(&self) -> Duration {
        Duration::from_secs(self.context.services.directory.integer(key::SESSION_IDLE))
    }

    /// Returns the time by which the client must send more input.
    fn deadline(&self, since: Instant) -> Instant {
        let waits = &self.context.waits;
        if self.session.mailbox().is_none() {
            return (since + waits.before).min(self.opened + waits.sign_on);
        }
        if self.framer.has_begun() { Instant::now() + waits.within } else { since + self.idle() }
    }

    /// Returns the time of the next keepalive response, if the client is in IDLE.
    fn still_here(&self) -> Option<Instant> {
        let mailbox = self.session.mailbox().filter(|_| self.idling)?;
        Some(self.context.rounds.next(mailbox, Instant::now()))
    }

    /// Waits for input or, in IDLE, for a folder change. Returns `false` if the connection must be
    /// closed, in which case a BYE response has been written.
    pub(super) async fn wait(
        &mut self,
        since: Instant,
        stop: &CancellationToken,
    ) -> Result<bool, Closed> {
        self.out.flush().await?;
        let deadline = self.deadline(since);
        let mut still_here = self.still_here();
        loop {
            let account = async {
                match &self.watch {
                    Some(watch) => watch.notified().await,
                    None => std::future::pending().await,
                }
            };
            let over = async {
                match &self.standing {
                    Some(standing) => standing.ended().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => {
                    self.out.writer.untagged("BYE the server is going down");
                    return Ok(false);
                }
                cause = over => {
                    self.put_out(&cause);
                    return Ok(false);
                }
                read = self.out.wire.read(self.framer.input()) => return read.map(|()| true),
                () = account => {}
                () = tokio::time::sleep_until(still_here.unwrap_or(deadline)), if still_here.is_some() => {
                    self.out.writer.untagged("OK still here");
                    self.out.flush().await?;
                    still_here = self.still_here();
                    continue;
                }
                () = tokio::time::sleep_until(deadline) => {
                    self.out.writer.untagged("BYE you were silent for too long");
                    return Ok(false);
                }
            }
            // Changes are reported with the next command, or immediately during IDLE.
            if self.notice() && self.idling {
                return Ok(true);
            }
        }
    }

    /// Passes a pending change notification to the session. Returns whether the selected folder may
    /// have changed.
    pub(super) fn notice(&mut self) -> bool {
        let changed = self.watch.as_ref().is_some_and(Watch::take_changed);
        if changed {
            self.session.touch();
        }
        changed
    }

    /// Points the watch at the selected folder, which may be in another account's mailbox.
    fn follow_selection(&mut self) {
        let Some(watch) = &mut self.watch else { return };
        let (mailbox, folder) = self.session.selected().unzip();
        if let Some(mailbox) = mailbox.filter(|mailbox| *mailbox != watch.mailbox()) {
            *watch = self.context.hub.watch(mailbox);
        }
        if watch.folder(folder) {
            self.session.touch();
        }
    }

    /// Parses and executes a command. Returns whether the connection stays open.
    async fn answer(&mut self, raw: &RawCommand, stop: &CancellationToken) -> Result<bool, Closed> {
        let tagged = match codec::parse(raw) {
            Ok(tagged) => tagged,
            Err(bad) => return Ok(self.bad(&bad)),
        };
        self.bad_commands = 0;
        self.notice();
        if let Some(cause) = self.standing.as_ref().and_then(Standing::over) {
            self.put_out(&cause);
            return Ok(false);
        }
        metrics::counter!("posthouse_imap_commands_total", "command" => tagged.command.name())
            .increment(1);
        let flow = self.session.run(tagged, &mut self.out).await?;
        self.follow_selection();
        match flow {
            Flow::Next => Ok(true),
            Flow::Close => Ok(false),
            Flow::StartTls => self.start_tls().await,
            Flow::Compress => self.compress().await,
            Flow::SignOn { tag, how } => self.sign_on(&tag, how, stop).await,
            Flow::Idle { tag } => self.idle_until_done(&tag, stop).await,
        }
    }

    fn bad(&mut self, bad: &BadCommand) -> bool {
        self.bad_commands += 1;
        let tag = bad.tag.as_deref().unwrap_or("*");
        let (kind, code) = match &bad.error {
            ParseError::Bad(_) | ParseError::UnknownCommand => ("BAD", None),
            ParseError::BadCharset => ("NO", Some(Code::BadCharset.text())),
            ParseError::UseAttr => ("NO", Some(Code::UseAttr.text())),
        };
        self.out.writer.status(tag, kind, code, &bad.text);
        if self.bad_commands >= limits::BAD_COMMANDS {
            self.out.writer.untagged("BYE too many bad commands");
            return false;
        }
        true
    }

    async fn start_tls(&mut self) -> Result<bool, Closed> {
        if self.framer.has_begun() {
            // A man in the middle may have injected plaintext commands ahead of the client's
            // (RFC 9051 §6.2.1).
            let address = self.origin.address;
            tracing::warn!(target: "security", %address, "IMAP commands sent before TLS began");
            drop(self.out.writer.take());
            return Err(Closed);
        }
        self.out.flush().await?;
        let tls = self.context.services.tls.clone();
        let facts = self.out.wire.start_tls(&tls, self.origin.address).await?;
        self.framer = Framer::default();
        self.origin = self.origin.clone().under_tls(facts);
        Ok(true)
    }

    async fn compress(&mut self) -> Result<bool, Closed> {
        if self.framer.has_begun() {
            self.out.writer.untagged("BYE commands before compression began");
            return Ok(false);
        }
        self.out.flush().await?;
        self.out.wire.start_deflate();
        Ok(true)
    }
}
