//! Executes commands against the mailbox API. This module has no access to sockets, clocks or
//! passwords.
//!
//! A session sends requests to its [`SessionBackend`] and writes responses to a [`ResponseStream`].
//! Tests substitute an in-memory store and a vector.

mod maildrop;
mod out;
mod reply;
#[cfg(test)]
mod tests;

use std::future::Future;

use bytes::Bytes;
use posthouse_store::{MailboxId, Request, Response, StoreError};

use maildrop::{Maildrop, Message};
pub use out::{Closed, Out, Wire};
pub use reply::Fail;

use crate::{
    capability::Capabilities,
    codec::{Code, Command, Stuffer, limits::WRITE_CHUNK, top},
};

/// The services that a session depends on.
pub trait Port: Send + Sync {
    /// A reservation of memory for a message, which is released when dropped.
    type Room: Send;
    /// Sends a request to the store.
    fn call(&self, request: Request) -> impl Future<Output = Result<Response, StoreError>> + Send;
    /// Waits until `bytes` of memory are available. Returns `None` on timeout.
    fn room(&self, bytes: u32) -> impl Future<Output = Option<Self::Room>> + Send;
    /// Returns whether all nodes support [`Request::Remove`].
    fn can_remove(&self) -> bool;
}

/// The arguments of a login attempt.
#[derive(PartialEq, Eq)]
pub enum SignOn {
    /// USER and PASS.
    Password { user: String, password: String },
    /// AUTH.
    Sasl {
        mechanism: String,
        /// The initial response, in base64.
        initial: Option<Vec<u8>>,
    },
}

/// The action that the connection must take after a command.
pub enum Flow {
    /// Read the next command.
    Next,
    /// Perform the TLS handshake.
    StartTls,
    /// Authenticate the client, lock the maildrop, call [`Pop3Session::open`] and respond.
    SignOn(SignOn),
    /// Release the lock, then flush the output and close the connection.
    Close,
}

/// The protocol state of one POP3 client.
pub struct Session<P> {
    port: P,
    /// The connection keeps the capabilities up to date.
    pub capabilities: Capabilities,
    user: Option<String>,
    maildrop: Option<Maildrop>,
}

impl<P: Port> Session<P> {
    /// Creates a session in the AUTHORIZATION state.
    pub fn new(port: P) -> Self {
        Self { port, capabilities: Capabilities::default(), user: None, maildrop: None }
    }

    pub fn port(&self) -> &P {
        &self.port
    }

    /// Loads the maildrop and sends the `+OK` response. The client must be authenticated and hold
    /// the lock. The list of messages stays fixed for the rest of the session.
    pub async fn open<W: Wire>(
        &mut self,
        mailbox: MailboxId,
        out: &mut Out<W>,
    ) -> Result<(), Fail> {
        let maildrop = Maildrop::load(&self.port, mailbox).await?;
        let (count, size) = maildrop.total();
        out.writer.ok(format_args!("{count} messages ({size} octets)"));
        self.maildrop = Some(maildrop);
        Ok(())
    }

    /// Executes a command and writes its response, unless the returned action leaves the response
    /// to the connection.
    pub async fn run<W: Wire>(
        &mut self,
        command: Command,
        out: &mut Out<W>,
    ) -> Result<Flow, Closed> {
        let done = match command {
            Command::Capa => {
                out.writer.ok("capabilities follow");
                self.capabilities.lines().iter().for_each(|line| out.writer.line(line));
                out.writer.end();
                Ok(Flow::Next)
            }
            Command::Quit => return Ok(self.quit(out).await),
            command if self.maildrop.is_some() => self.transact(command, out).await,
            command => self.authorize(command, out),
        };
        match done {
            Ok(flow) => Ok(flow),
            Err(fail) => fail.answer(&mut out.writer).map(|()| Flow::Next),
        }
    }

    /// Executes a command in the AUTHORIZATION state (RFC 1939 §4).
    fn authorize<W: Wire>(&mut self, command: Command, out: &mut Out<W>) -> Result<Flow, Fail> {
        let tls = self.capabilities.tls;
        match command {
            Command::Stls if tls => Err(Fail::new("already under TLS")),
            Command::Stls => {
                self.user = None;
                out.writer.ok("begin TLS");
                Ok(Flow::StartTls)
            }
            Command::User(_) | Command::Pass(_) if !tls => Err(Fail::new("begin TLS first")),
            Command::User(name) => {
                self.user = Some(name);
                out.writer.ok("and the password");
                Ok(Flow::Next)
            }
            Command::Pass(password) => match self.user.take() {
                Some(user) => Ok(Flow::SignOn(SignOn::Password { user, password })),
                None => Err(Fail::new("USER comes first")),
            },
            Command::Auth { mechanism: Some(mechanism), initial } => {
                self.user = None;
                Ok(Flow::SignOn(SignOn::Sasl { mechanism, initial }))
            }
            // RFC 5034 does not define AUTH without arguments, but older clients use it to list the
            // mechanisms.
            Command::Auth { mechanism: None, .. } => {
                out.writer.ok("mechanisms follow");
                self.capabilities.mechanisms.iter().for_each(|name| out.writer.line(name));
                out.writer.end();
                Ok(Flow::Next)
            }
            Command::Utf8 => {
                out.writer.ok("UTF-8 it is");
                Ok(Flow::Next)
            }
            _ => Err(Fail::new("sign on first")),
        }
    }

    /// Executes a command in the TRANSACTION state (RFC 1939 §5).
    async fn transact<W: Wire>(
        &mut self,
        command: Command,
        out: &mut Out<W>,
    ) -> Result<Flow, Fail> {
        let maildrop = self.maildrop.as_mut().ok_or(Fail::new("sign on first"))?;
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
            Command::List(None) => list(maildrop, out, |message| message.size).await?,
            Command::Uidl(None) => {
                list(maildrop, out, |message| maildrop.unique_id(message)).await?
            }
            Command::Retr(number) => self.send(number, None, out).await?,
            Command::Top(number, lines) => self.send(number, Some(lines), out).await?,
            Command::Dele(number) => {
                maildrop.delete(number)?;
                out.writer.ok(format_args!("message {number} goes with QUIT"));
            }
            Command::Rset => {
                maildrop.reset();
                let (count, size) = maildrop.total();
                out.writer.ok(format_args!("{count} messages ({size} octets)"));
            }
            Command::Noop => out.writer.ok("nothing done"),
            _ => return Err(Fail::new("not after sign-on")),
        }
        Ok(Flow::Next)
    }

    /// Executes RETR or TOP.
    async fn send<W: Wire>(
        &mut self,
        number: u32,
        lines: Option<u32>,
        out: &mut Out<W>,
    ) -> Result<(), Fail> {
        let maildrop = self.maildrop.as_mut().ok_or(Fail::new("sign on first"))?;
        let message = *maildrop.message(number)?;
        let room = self.port.room(message.size).await;
        let mut room =
            Some(room.ok_or(Fail::later("too many messages are being read at the moment"))?);
        let mut shown = maildrop.body(&self.port, message).await?;
        if let Some(lines) = lines {
            shown.truncate(top(&shown, lines).len());
            if shown.len() <= WRITE_CHUNK {
                // A short result is copied, so that the whole message does not stay in memory while
                // the client reads.
                shown = Bytes::copy_from_slice(&shown);
                room.take();
            }
        }
        out.wire.message(Some(shown.len()));
        let sent = transmit(&shown, out).await;
        out.wire.message(None);
        Ok(sent?)
    }

    /// Enters the UPDATE state (RFC 1939 §6). The response says whether all marked messages were
    /// removed.
    async fn quit<W: Wire>(&mut self, out: &mut Out<W>) -> Flow {
        let removed = match self.maildrop.take() {
            Some(maildrop) => maildrop.update(&self.port).await,
            None => Ok(0),
        };
        match removed {
            Ok(0) => out.writer.ok("good bye"),
            Ok(count) => out.writer.ok(format_args!("{count} messages deleted, good bye")),
            Err(fail) => {
                let _ = fail.answer(&mut out.writer);
            }
        }
        Flow::Close
    }
}

/// Sends a message as a multi-line response.
async fn transmit<W: Wire>(message: &[u8], out: &mut Out<W>) -> Result<(), Closed> {
    out.writer.ok(format_args!("{} octets", message.len()));
    let mut stuffer = Stuffer::default();
    for piece in message.chunks(WRITE_CHUNK / 4) {
        stuffer.push(piece, &mut out.writer);
        out.flush_full().await?;
    }
    stuffer.finish(&mut out.writer);
    out.flush_full().await
}

/// Writes one line for each message that is not marked as deleted.
async fn list<W: Wire, T: std::fmt::Display>(
    maildrop: &Maildrop,
    out: &mut Out<W>,
    what: impl Fn(&Message) -> T,
) -> Result<(), Fail> {
    let (count, size) = maildrop.total();
    out.writer.ok(format_args!("{count} messages ({size} octets)"));
    for (number, message) in maildrop.messages() {
        out.writer.line(format_args!("{number} {}", what(message)));
        out.flush_full().await?;
    }
    out.writer.end();
    Ok(())
}

impl Fail {
    /// Returns a temporary failure (SYS/TEMP).
    pub(crate) fn later(text: &'static str) -> Self {
        Self::Refused(Some(Code::SysTemp), text.into())
    }
}
