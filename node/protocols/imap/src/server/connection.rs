//! The command loop of one connection, from the greeting to BYE. Commands run in order.

use std::sync::Arc;

use posthouse_auth::{
    SessionEndReason,
    client::{Client, ClientStream},
};
use posthouse_directory::key;
use posthouse_memory::{LARGE_BYTES, RECEIVING, Share, Spill};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::{ImapContext, backend::StoreBackend, notifier::FolderWatch, transport::Transport};
use crate::{
    codec::{
        self, CommandLimits, Frame, FrameError, Framer, InvalidCommandError, ParseError,
        RawCommand, ResponseCode, TaggedCommand, limits,
    },
    session::{ClosedError, ImapSession, NextAction, ResponseOutput, ServerInfo},
};

pub(super) struct ImapConnection {
    pub(super) context: Arc<ImapContext>,
    pub(super) session: ImapSession<StoreBackend>,
    pub(super) out: ResponseOutput<Transport>,
    pub(super) framer: Framer,
    pub(super) client: Client,
    pub(super) folder_watch: Option<FolderWatch>,
    pub(super) idling: bool,
    memory: Share,
}

impl ImapConnection {
    pub(super) fn new(context: Arc<ImapContext>, client: Client, stream: ClientStream) -> Self {
        let source_url = context.services.source_url.clone();
        let facts = ServerInfo { source_url, ..ServerInfo::default() };
        Self {
            session: ImapSession::new(StoreBackend::new(context.clone()), facts),
            out: ResponseOutput::new(Transport::new(stream, context.timeouts.write)),
            context,
            framer: Framer::default(),
            client,
            folder_watch: None,
            idling: false,
            memory: Share::default(),
        }
    }

    pub(super) async fn run(mut self) {
        let stop = self.client.stop_token();
        let _ = self.serve(&stop).await;
        let _ = self.out.flush().await;
        self.folder_watch = None;
        self.client.close(&mut self.out.stream.socket).await;
    }

    /// Updates the capabilities, because settings and SASL mechanisms can change at any time.
    pub(super) fn refresh_capabilities(&mut self) {
        let services = &self.context.services;
        let limit = services.directory.integer(key::MESSAGE_SIZE_LIMIT);
        let mechanisms = services.auth.offered_mechanisms(self.client.origin());
        let tls = self.client.origin().tls;
        let capabilities = self.session.capabilities();
        capabilities.append_limit = limit.min(posthouse_store::Store::MAX_MESSAGE as u64);
        capabilities.tls = tls;
        capabilities.mechanisms = mechanisms;
    }

    fn limits(&mut self) -> CommandLimits {
        match (self.session.mailbox(), self.client.origin().tls) {
            (Some(_), _) => {
                CommandLimits::authenticated(self.session.capabilities().append_limit as usize)
            }
            (None, true) => CommandLimits::PRE_LOGIN,
            (None, false) => CommandLimits::PLAINTEXT,
        }
    }

    /// Sends the greeting and handles commands until the connection ends.
    async fn serve(&mut self, stop: &CancellationToken) -> Result<(), ClosedError> {
        self.refresh_capabilities();
        let capabilities = self.session.capabilities().text();
        let names_product = self.context.services.directory.flag(key::GREETING_PRODUCT_NAME);
        let product = if names_product { " Posthouse" } else { "" };
        let greeting = format!("{}{product} ready", self.context.services.host);
        self.out.writer.status("*", "OK", Some(&format!("CAPABILITY {capabilities}")), &greeting);
        while let Some(raw) = self.read_command(stop).await? {
            let keep_open = self.handle_command(&raw, stop).await?;
            self.memory = Share::default();
            if !keep_open {
                break;
            }
        }
        Ok(())
    }

    /// Reads the next command. Returns `None` if the connection must be closed.
    async fn read_command(
        &mut self,
        stop: &CancellationToken,
    ) -> Result<Option<RawCommand>, ClosedError> {
        let since = Instant::now();
        self.refresh_capabilities();
        loop {
            let limits = self.limits();
            match self.framer.next(limits) {
                Frame::Command(raw) => return Ok(Some(raw)),
                Frame::Continue => self.send_continuation(),
                Frame::NeedsMemory { bytes } => {
                    // A command that already has a share must not wait for another without a limit.
                    if bytes >= LARGE_BYTES
                        && self.memory.bytes() == 0
                        && let Some(spill) = Spill::new().await
                    {
                        if !Box::pin(self.receive_literal(bytes, spill, stop)).await? {
                            return Ok(None);
                        }
                    } else if self.reserve_memory(bytes).await {
                        if self.framer.grant_memory() {
                            self.send_continuation();
                        }
                    } else if let Frame::Rejected { tag, error, close } = self.framer.deny_memory()
                        && !self.reject_command(tag, error, close)
                    {
                        return Ok(None);
                    }
                }
                Frame::Rejected { tag, error, close } => {
                    if !self.reject_command(tag, error, close) {
                        return Ok(None);
                    }
                }
                Frame::Incomplete => {
                    if !self.wait_for_input(since, stop).await? {
                        return Ok(None);
                    }
                }
            }
        }
    }

    /// Receives a literal into a file, so that a slow client holds no share of the memory budget.
    /// Returns whether the connection stays open.
    async fn receive_literal(
        &mut self,
        bytes: usize,
        mut spill: Spill,
        stop: &CancellationToken,
    ) -> Result<bool, ClosedError> {
        let failed = |error: std::io::Error| {
            tracing::warn!(target: "warning", %error, "cannot buffer an IMAP literal");
            ClosedError
        };
        if self.framer.grant_memory() {
            self.send_continuation();
        }
        while spill.size() < bytes {
            let input = self.framer.input();
            let part = input.split_to(input.len().min(bytes - spill.size()));
            if part.is_empty() && !self.wait_for_input(Instant::now(), stop).await? {
                return Ok(false);
            }
            spill.write(&part).await.map_err(failed)?;
        }
        let Some(Some(share)) = stop.run_until_cancelled(RECEIVING.reserve_in_time(bytes)).await
        else {
            self.out.writer.untagged("BYE the server is busy; try again later");
            return Ok(false);
        };
        self.memory = share;
        self.framer.put_literal(spill.read(Vec::new()).await.map_err(failed)?.into());
        Ok(true)
    }

    fn send_continuation(&mut self) {
        self.out.writer.text("+ ready for literal data\r\n");
    }

    async fn reserve_memory(&mut self, bytes: usize) -> bool {
        let share = timeout(limits::MEMORY_TIMEOUT, RECEIVING.reserve(bytes)).await;
        share.map(|share| self.memory.merge(share)).is_ok()
    }

    /// Tells the client why its command was rejected. Returns whether the connection stays open.
    fn reject_command(&mut self, tag: Option<String>, error: FrameError, close: bool) -> bool {
        metrics::counter!("posthouse_imap_refused_commands_total").increment(1);
        let address = self.client.origin().address;
        tracing::info!(target: "security", %address, refusal = ?error, "IMAP command rejected");
        let (kind, code, text) = match error {
            FrameError::LineTooLong => ("BAD", None, "the command line is too long"),
            FrameError::TooManyLiterals => ("BAD", None, "too many literals"),
            FrameError::TooBig => ("NO", Some(ResponseCode::TooBig), "the literal is too large"),
            FrameError::PrivacyRequired => {
                ("NO", Some(ResponseCode::PrivacyRequired), "TLS required: use STARTTLS first")
            }
        };
        self.out.writer.trace.command(|| format!("? (invalid: {text})"));
        if let Some(tag) = tag {
            self.out.writer.status(&tag, kind, code.map(ResponseCode::as_str), text);
        }
        if close {
            self.out.writer.untagged(format_args!("BYE {text}"));
        }
        !close
    }

    /// Sends BYE to a user who may not continue the session.
    fn terminate_session(&mut self, reason: &SessionEndReason) {
        self.out.writer.untagged(format_args!("BYE {}", self.client.report_end(reason)));
    }

    /// Returns the time of the next keepalive response, if the client is in IDLE.
    fn next_keepalive(&self) -> Option<Instant> {
        let mailbox = self.session.mailbox().filter(|_| self.idling)?;
        Some(self.context.keepalive.next_after(mailbox, Instant::now()))
    }

    /// Waits for input or, in IDLE, for a folder change. Returns `false` if the connection must be
    /// closed, in which case a BYE response has been written.
    pub(super) async fn wait_for_input(
        &mut self,
        since: Instant,
        stop: &CancellationToken,
    ) -> Result<bool, ClosedError> {
        self.out.flush().await?;
        let deadline = self.read_deadline(since);
        let mut keepalive_at = self.next_keepalive();
        loop {
            let folder_changed = async {
                match &self.folder_watch {
                    Some(folder_watch) => folder_watch.notified().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                () = stop.cancelled() => {
                    self.out.writer.untagged(match self.client.is_disconnected() {
                        true => "BYE disconnected by an administrator",
                        false => "BYE server shutting down",
                    });
                    return Ok(false);
                }
                reason = self.client.access_ended() => {
                    self.terminate_session(&reason);
                    return Ok(false);
                }
                read = self.out.stream.read(self.framer.input()) => return read.map(|()| true),
                () = folder_changed => {}
                () = tokio::time::sleep_until(keepalive_at.unwrap_or(deadline)), if keepalive_at.is_some() => {
                    self.out.writer.untagged("OK still here");
                    self.out.flush().await?;
                    keepalive_at = self.next_keepalive();
                    continue;
                }
                () = tokio::time::sleep_until(deadline) => {
                    self.out.writer.untagged("BYE disconnected for inactivity");
                    return Ok(false);
                }
            }
            // Changes are reported with the next command, or immediately during IDLE.
            if self.poll_changes() && self.idling {
                return Ok(true);
            }
        }
    }

    /// Passes a pending change notification to the session. Returns whether the selected folder may
    /// have changed.
    pub(super) fn poll_changes(&mut self) -> bool {
        let changed = self.folder_watch.as_ref().is_some_and(FolderWatch::take_changed);
        if changed {
            self.session.mark_dirty();
        }
        changed
    }

    /// Points the watch at the selected folder, which may be in another account's mailbox.
    fn watch_selected_folder(&mut self) {
        let Some(folder_watch) = &mut self.folder_watch else { return };
        let (mailbox, folder) = self.session.selected().unzip();
        if let Some(mailbox) = mailbox.filter(|mailbox| *mailbox != folder_watch.mailbox()) {
            *folder_watch = self.context.notifier.watch(mailbox);
        }
        if folder_watch.set_folder(folder) {
            self.session.mark_dirty();
        }
    }

    /// Parses and executes a command. Returns whether the connection stays open.
    async fn handle_command(
        &mut self,
        raw: &RawCommand,
        stop: &CancellationToken,
    ) -> Result<bool, ClosedError> {
        let tagged = match self.parse_command(raw) {
            Ok(tagged) => tagged,
            Err(invalid) => return Ok(self.reject_invalid_command(&invalid)),
        };
        self.client.reset_bad_commands();
        self.poll_changes();
        if let Some(reason) = self.client.end_reason() {
            self.terminate_session(&reason);
            return Ok(false);
        }
        metrics::counter!("posthouse_imap_commands_total", "command" => tagged.command.name())
            .increment(1);
        let actor = self.session.backend().actor();
        let flow = actor.scope(self.session.run(tagged, &mut self.out)).await?;
        self.watch_selected_folder();
        match flow {
            NextAction::ReadCommand => Ok(true),
            NextAction::Close => Ok(false),
            NextAction::StartTls => self.start_tls().await,
            NextAction::Compress => self.start_compression().await,
            NextAction::Login { tag, request } => self.login(&tag, request, stop).await,
            NextAction::Idle { tag } => self.idle_until_done(&tag, stop).await,
        }
    }

    fn parse_command(&self, raw: &RawCommand) -> Result<TaggedCommand, InvalidCommandError> {
        let parsed = codec::parse(raw);
        codec::trace::record_command(&self.out.writer.trace, raw, &parsed);
        parsed
    }

    fn reject_invalid_command(&mut self, invalid: &InvalidCommandError) -> bool {
        let tag = invalid.tag.as_deref().unwrap_or("*");
        let (kind, code) = match &invalid.error {
            ParseError::Syntax(_) | ParseError::UnknownCommand => ("BAD", None),
            ParseError::BadCharset => ("NO", Some(ResponseCode::BadCharset.as_str())),
            ParseError::UseAttr => ("NO", Some(ResponseCode::UseAttr.as_str())),
        };
        self.out.writer.status(tag, kind, code, &invalid.text);
        if !self.client.count_bad_command() {
            self.out.writer.untagged("BYE too many invalid commands");
            return false;
        }
        true
    }

    async fn start_tls(&mut self) -> Result<bool, ClosedError> {
        let has_input = self.framer.has_pending_input() || self.out.stream.has_read_ahead();
        let response = self.out.writer.take();
        self.client.start_tls(&mut self.out.stream.socket, &response, has_input).await?;
        self.framer = Framer::default();
        Ok(true)
    }

    async fn start_compression(&mut self) -> Result<bool, ClosedError> {
        if self.framer.has_pending_input() {
            self.out.writer.untagged("BYE commands pipelined after COMPRESS");
            return Ok(false);
        }
        self.out.flush().await?;
        self.out.stream.start_deflate();
        Ok(true)
    }
}
