//! Executes commands against the mailbox API. This module has no access to sockets, clocks or
//! passwords.
//!
//! A session sends requests to its [`SessionBackend`] and writes responses to a [`ResponseStream`].
//! Tests substitute an in-memory store and a vector.

mod maildrop;
mod output;
mod reply;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use posthouse_mailbox::{MailboxView, MailboxWriter};
use posthouse_memory::{Share, WORKING};
use posthouse_store::StoreTransport;

use maildrop::{Maildrop, MaildropMessage};
pub use output::{ResponseOutput, ResponseStream};
pub use posthouse_auth::client::{ClosedError, LoginRequest};
pub use reply::CommandError;

use crate::{
    capability::Capabilities,
    codec::{Command, DotStuffer, ResponseCode, limits::WRITE_CHUNK, top},
};

/// The services that a session depends on. The session reads through the [`StoreTransport`].
pub trait SessionBackend: StoreTransport + Send {
    /// Returns the writer through which the authenticated user changes a mailbox.
    fn writer<'a>(&'a self, view: &'a MailboxView) -> MailboxWriter<'a>;
}

/// The action that the connection must take after a command.
pub enum NextAction {
    /// Read the next command.
    ReadCommand,
    /// Perform the TLS handshake.
    StartTls,
    /// Authenticate the client, lock the maildrop, call [`Pop3Session::open`] and respond.
    Login(LoginRequest),
    /// Release the lock, then flush the output and close the connection.
    Close,
}

/// The protocol state of one POP3 client.
pub struct Pop3Session<P> {
    backend: P,
    /// The capabilities that CAPA reports. The connection keeps them up to date.
    pub capabilities: Capabilities,
    user: Option<String>,
    maildrop: Option<Maildrop>,
}

impl<P: SessionBackend> Pop3Session<P> {
    /// Creates a session in the AUTHORIZATION state.
    pub fn new(backend: P) -> Self {
        Self { backend, capabilities: Capabilities::default(), user: None, maildrop: None }
    }

    pub fn backend(&self) -> &P {
        &self.backend
    }

    /// Loads the maildrop and sends the `+OK` response. The client must be authenticated and hold
    /// the lock. The list of messages stays fixed for the rest of the session.
    pub async fn open<W: ResponseStream>(
        &mut self,
        view: &MailboxView,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        let maildrop = Maildrop::load(&self.backend, view).await?;
        let (count, size) = maildrop.total();
        out.writer.ok(format_args!("{count} messages ({size} octets)"));
        self.maildrop = Some(maildrop);
        Ok(())
    }

    /// Executes a command and writes its response, unless the returned action leaves the response
    /// to the connection.
    pub async fn run<W: ResponseStream>(
        &mut self,
        command: Command,
        out: &mut ResponseOutput<W>,
    ) -> Result<NextAction, ClosedError> {
        let result = match command {
            Command::Capa => {
                out.writer.ok("capabilities follow");
                self.capabilities.lines().iter().for_each(|line| out.writer.line(line));
                out.writer.end_multiline();
                Ok(NextAction::ReadCommand)
            }
            Command::Quit => return Ok(self.quit(out).await),
            command if self.maildrop.is_some() => self.run_transaction(command, out).await,
            command => self.run_authorization(command, out),
        };
        match result {
            Ok(action) => Ok(action),
            Err(error) => error.write_response(&mut out.writer).map(|()| NextAction::ReadCommand),
        }
    }

    /// Executes a command in the AUTHORIZATION state (RFC 1939 §4).
    fn run_authorization<W: ResponseStream>(
        &mut self,
        command: Command,
        out: &mut ResponseOutput<W>,
    ) -> Result<NextAction, CommandError> {
        let tls = self.capabilities.tls;
        match command {
            Command::Stls if tls => Err(CommandError::new("TLS is already active")),
            Command::Stls => {
                self.user = None;
                out.writer.ok("begin TLS negotiation now");
                Ok(NextAction::StartTls)
            }
            Command::User(_) | Command::Pass(_) if !tls => {
                Err(CommandError::new("TLS required: use STLS first"))
            }
            Command::User(name) => {
                self.user = Some(name);
                out.writer.ok("send PASS");
                Ok(NextAction::ReadCommand)
            }
            Command::Pass(password) => match self.user.take() {
                Some(user) => Ok(NextAction::Login(LoginRequest::Password { user, password })),
                None => Err(CommandError::new("send USER first")),
            },
            Command::Auth { mechanism: Some(mechanism), initial } => {
                self.user = None;
                Ok(NextAction::Login(LoginRequest::Sasl { mechanism, initial }))
            }
            // RFC 5034 does not define AUTH without arguments, but older clients use it to list the
            // mechanisms.
            Command::Auth { mechanism: None, .. } => {
                out.writer.ok("mechanisms follow");
                self.capabilities.mechanisms.iter().for_each(|name| out.writer.line(name));
                out.writer.end_multiline();
                Ok(NextAction::ReadCommand)
            }
            Command::Utf8 => {
                out.writer.ok("UTF-8 enabled");
                Ok(NextAction::ReadCommand)
            }
            _ => Err(CommandError::new("log in first")),
        }
    }

    /// Executes a command in the TRANSACTION state (RFC 1939 §5).
    async fn run_transaction<W: ResponseStream>(
        &mut self,
        command: Command,
        out: &mut ResponseOutput<W>,
    ) -> Result<NextAction, CommandError> {
        let maildrop = self.maildrop.as_mut().ok_or(CommandError::new("log in first"))?;
        match command {
            Command::Stat => {
                let (count, size) = maildrop.total();
                out.writer.ok(format_args!("{count} {size}"));
            }
            Command::List(Some(number)) => {
                let size = maildrop.message(number)?.size;
                out.writer.ok(format_args!("{number} {size}"));
            }
            Command::Uidl(Some(number)) => {
                let id = maildrop.unique_id(maildrop.message(number)?);
                out.writer.ok(format_args!("{number} {id}"));
            }
            Command::List(None) => write_listing(maildrop, out, |message| message.size).await?,
            Command::Uidl(None) => {
                write_listing(maildrop, out, |message| maildrop.unique_id(message)).await?
            }
            Command::Retr(number) => self.retrieve(number, None, out).await?,
            Command::Top(number, lines) => self.retrieve(number, Some(lines), out).await?,
            Command::Dele(number) => {
                maildrop.mark_deleted(number)?;
                out.writer.ok(format_args!("message {number} marked for deletion"));
            }
            Command::Rset => {
                maildrop.reset();
                let (count, size) = maildrop.total();
                out.writer.ok(format_args!("{count} messages ({size} octets)"));
            }
            Command::Noop => out.writer.ok("NOOP completed"),
            _ => return Err(CommandError::new("command not valid after login")),
        }
        Ok(NextAction::ReadCommand)
    }

    /// Executes RETR or TOP.
    async fn retrieve<W: ResponseStream>(
        &mut self,
        number: u32,
        lines: Option<u32>,
        out: &mut ResponseOutput<W>,
    ) -> Result<(), CommandError> {
        let maildrop = self.maildrop.as_mut().ok_or(CommandError::new("log in first"))?;
        let message = *maildrop.message(number)?;
        let mut share = WORKING.reserve(message.size as usize).await;
        let mut content = maildrop.body(&self.backend, message).await?;
        if let Some(lines) = lines {
            content.truncate(top(&content, lines).len());
            if content.len() <= WRITE_CHUNK {
                // A short result is copied, so that the whole message does not stay in memory while
                // the client reads.
                (content, share) = (Bytes::copy_from_slice(&content), Share::default());
            }
        }
        out.stream.set_message_deadline(Some(content.len()));
        let sent = send_message(content, share, out).await;
        out.stream.set_message_deadline(None);
        Ok(sent?)
    }

    /// Enters the UPDATE state (RFC 1939 §6). The response says whether all marked messages were
    /// removed.
    async fn quit<W: ResponseStream>(&mut self, out: &mut ResponseOutput<W>) -> NextAction {
        let removed = match self.maildrop.take() {
            Some(maildrop) => maildrop.update(&self.backend).await,
            None => Ok(0),
        };
        match removed {
            Ok(0) => out.writer.ok("logging out"),
            Ok(count) => out.writer.ok(format_args!("{count} messages deleted, logging out")),
            Err(error) => {
                let _ = error.write_response(&mut out.writer);
            }
        }
        NextAction::Close
    }
}

/// Sends a message as a multi-line response.
async fn send_message<W: ResponseStream>(
    message: Bytes,
    share: Share,
    out: &mut ResponseOutput<W>,
) -> Result<(), ClosedError> {
    out.writer.ok(format_args!("{} octets", message.len()));
    let mut stuffer = DotStuffer::default();
    let mut pieces = posthouse_memory::send(stream::iter([Ok(message)]), share);
    while let Some(piece) = pieces.next().await {
        for chunk in piece.map_err(|_| ClosedError)?.chunks(WRITE_CHUNK / 4) {
            stuffer.push(chunk, &mut out.writer);
            out.flush_if_full().await?;
        }
    }
    stuffer.finish(&mut out.writer);
    out.flush_if_full().await
}

/// Writes one line for each message that is not marked as deleted.
async fn write_listing<W: ResponseStream, T: std::fmt::Display>(
    maildrop: &Maildrop,
    out: &mut ResponseOutput<W>,
    describe: impl Fn(&MaildropMessage) -> T,
) -> Result<(), CommandError> {
    let (count, size) = maildrop.total();
    out.writer.ok(format_args!("{count} messages ({size} octets)"));
    for (number, message) in maildrop.messages() {
        out.writer.line(format_args!("{number} {}", describe(message)));
        out.flush_if_full().await?;
    }
    out.writer.end_multiline();
    Ok(())
}

impl CommandError {
    /// Returns a temporary failure (SYS/TEMP).
    pub(crate) fn temporary(text: &'static str) -> Self {
        Self::Refused(Some(ResponseCode::SysTemp), text.into())
    }
}
