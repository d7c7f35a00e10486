//! A client connection: moves bytes between the socket and the session, and performs the session's
//! actions.

use std::{io, net::IpAddr, sync::Arc, time::Duration};

use posthouse_auth::{Ended, Exchange, Origin, Pass, Service, Standing, TlsFacts};
use posthouse_directory::key;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    Context,
    budget::Share,
    mail_limits::Sender,
    stream::{Stream, accept_tls},
};
use crate::{
    codec::{Refused, Reply},
    session::{Action, Answer, Expects, Limits, Mode, Session, Settings},
};

/// The read buffer size in bytes, which also bounds how much pipelined input is buffered.
const READ_SIZE: usize = 32 * 1024;

/// The client of a connection.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub(super) address: IpAddr,
    /// The local address of the connection.
    pub(super) local: Option<IpAddr>,
    /// The client's HELO name.
    pub(super) helo: String,
    /// The client sent EHLO.
    pub(super) extended: bool,
    /// The TLS version and cipher suite.
    pub(super) tls: Option<String>,
}

pub(super) struct Connection {
    pub(super) context: Arc<Context>,
    pub(super) exchange: Option<Exchange>,
    /// Signals when the authenticated user's access is revoked.
    pub(super) standing: Option<Standing>,
    mode: Mode,
    peer: Peer,
    tls: Option<TlsFacts>,
    session: Session,
    share: Share,
    pub(super) pass: Pass,
}

/// Serves a connection until it ends. An error affects only this connection.
pub(super) async fn run(
    socket: TcpStream,
    mode: Mode,
    context: Arc<Context>,
    stop: CancellationToken,
    pass: Pass,
) {
    let Ok(address) = socket.peer_addr().map(|peer| peer.ip().to_canonical()) else { return };
    let local = socket.local_addr().ok().map(|local| local.ip().to_canonical());
    let _ = socket.set_nodelay(true);
    let mut stream: Box<dyn Stream> = Box::new(socket);
    let (mut tls, mut facts) = (None, None);
    if mode == Mode::SubmissionTls {
        let secured = handshake(stream, &context, address).await;
        let Ok((secured, words, seen)) = secured else { return };
        (stream, tls, facts) = (secured, Some(words), Some(seen));
    }
    let peer = Peer { address, local, helo: String::new(), extended: false, tls };
    let limit = |name| context.directory.integer(name);
    let settings = Settings {
        host: context.host.clone(),
        mode,
        // An MTA with incompatible TLS would retry STARTTLS indefinitely, so STARTTLS is not
        // offered to it after a failed handshake.
        tls_available: mode != Mode::Transfer || !context.tls.has_failed_with(address),
        tls: peer.tls.is_some(),
        limits: Limits {
            message: limit(key::SMTP_MAX_MESSAGE),
            recipients: usize::try_from(limit(key::SMTP_MAX_RECIPIENTS)).unwrap_or(usize::MAX),
            hops: usize::try_from(limit(key::SMTP_MAX_HOPS)).unwrap_or(usize::MAX),
        },
        mechanisms: Vec::new(),
        home: context.home(&peer),
        literal: match address {
            IpAddr::V4(address) => format!("[{address}]"),
            IpAddr::V6(address) => format!("[IPv6:{address}]"),
        },
    };
    let share = Share::new(context.budget.clone());
    let session = Session::new(settings);
    let mut connection = Connection {
        context,
        exchange: None,
        standing: None,
        mode,
        peer,
        tls: facts,
        session,
        share,
        pass,
    };
    connection.offer();
    if let Err(error) = connection.talk(stream, stop).await {
        tracing::debug!(target: "debug", ?error, from = %address, "connection ended");
    }
}

async fn handshake(
    stream: Box<dyn Stream>,
    context: &Context,
    address: IpAddr,
) -> io::Result<(Box<dyn Stream>, String, TlsFacts)> {
    let accept = accept_tls(stream, &context.tls, address);
    let result = timeout(context.timeouts.handshake, accept).await.map_err(io::Error::from);
    result.flatten().inspect_err(|error| {
        tracing::info!(target: "security", from = %address, ?error, "TLS handshake failed");
    })
}

impl Connection {
    pub(super) fn origin(&self) -> Origin {
        Origin::over(Service::Submission, self.peer.address, self.tls.as_ref()).to(self.peer.local)
    }

    fn note_not_taken(&mut self) {
        for not in self.session.take_not_taken() {
            self.context.note_not_taken(self.peer.address, self.session.user(), not);
        }
    }

    /// Updates the SASL mechanisms that the session advertises.
    fn offer(&mut self) {
        if self.mode.is_submission() {
            let mechanisms = self.context.auth.offered(&self.origin());
            self.session.set_mechanisms(mechanisms);
        }
    }

    async fn talk(
        &mut self,
        mut stream: Box<dyn Stream>,
        stop: CancellationToken,
    ) -> io::Result<()> {
        let mut buffer = vec![0; READ_SIZE];
        let mut since = Instant::now();
        let mut expected = self.session.expects();
        loop {
            while let Some(action) = self.session.advance() {
                match action {
                    Action::Close => {
                        self.note_not_taken();
                        self.flush(&mut stream).await?;
                        return stream.shutdown().await;
                    }
                    Action::StartTls => {
                        self.flush(&mut stream).await?;
                        stream = self.start_tls(stream).await?;
                    }
                    action => self.perform(action).await,
                }
            }
            self.note_not_taken();
            if self.flush(&mut stream).await? || expected != self.session.expects() {
                since = Instant::now();
                expected = self.session.expects();
            }
            if !self.share.set(self.session.held()) {
                self.session.drop_message();
                self.share.set(self.session.held());
            }
            match self.read(&mut stream, &mut buffer, since, &stop).await? {
                Some(0) => return Ok(()),
                Some(count) => self.session.receive(buffer.get(..count).unwrap_or_default()),
                None => {}
            }
        }
    }

    /// Reads from the client. Returns `None` after notifying the session of a timeout, a revocation
    /// or a shutdown.
    async fn read(
        &mut self,
        stream: &mut Box<dyn Stream>,
        buffer: &mut [u8],
        since: Instant,
        stop: &CancellationToken,
    ) -> io::Result<Option<usize>> {
        let expects = self.session.expects();
        let (idle, total) = self.patience(expects);
        let deadline = (since + total).min(Instant::now() + idle);
        let over = async {
            match &self.standing {
                Some(standing) => standing.ended().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            read = stream.read(buffer) => read.map(Some),
            () = tokio::time::sleep_until(deadline) => {
                self.session.timed_out();
                Ok(None)
            }
            cause = over, if expects == Expects::Line => {
                self.session.put_out(put_out(&cause));
                Ok(None)
            }
            () = stop.cancelled(), if expects == Expects::Line => {
                self.session.stop();
                Ok(None)
            }
        }
    }

    /// Returns the idle timeout and the total timeout.
    fn patience(&self, expects: Expects) -> (Duration, Duration) {
        let timeouts = &self.context.timeouts;
        match expects {
            Expects::Line => (timeouts.command, timeouts.command),
            Expects::Data => (timeouts.data_idle, timeouts.data_total),
            Expects::BrokenData => (timeouts.broken_data, timeouts.data_total),
        }
    }

    /// Sends the session's pending output and returns whether there was any.
    async fn flush(&mut self, stream: &mut Box<dyn Stream>) -> io::Result<bool> {
        let output = self.session.take_output();
        if output.is_empty() {
            return Ok(false);
        }
        let write = async {
            stream.write_all(&output).await?;
            stream.flush().await
        };
        timeout(self.context.timeouts.write, write).await.map_err(io::Error::from).flatten()?;
        Ok(true)
    }

    async fn start_tls(&mut self, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let secured = handshake(stream, &self.context, self.peer.address).await?;
        let (stream, words, facts) = secured;
        (self.peer.tls, self.tls) = (Some(words), Some(facts));
        (self.exchange, self.standing) = (None, None);
        self.session.tls_started(Vec::new());
        self.offer();
        Ok(stream)
    }

    async fn perform(&mut self, action: Action) {
        let answer = match action {
            Action::SignOn(auth) => Answer::SignOn(self.sign_on(auth).await),
            Action::Sasl(message) => Answer::SignOn(self.sasl(&message).await),
            Action::CheckSender(address) => self.check_sender(&address.to_string()),
            Action::Flush(domain) => Answer::Checked(self.context.flush(&domain).await),
            Action::Resolve { rcpt, size, from_nobody } => {
                let from = (self.peer.address, Sender::of(self.session.user(), from_nobody));
                Answer::Resolved(self.context.recipient(self.mode, from, *rcpt, size).await)
            }
            Action::Accept(transaction) => {
                self.peer.helo = self.session.helo();
                self.peer.extended = self.session.is_extended();
                let user = self.session.user();
                match self.standing.as_ref().map(Standing::check) {
                    Some(Err(cause)) => Answer::Refused(put_out(&cause).into()),
                    _ => self.context.accept(&self.peer, user, *transaction, None).await,
                }
            }
            Action::CancelSignOn => {
                self.exchange = None;
                return;
            }
            Action::StartTls | Action::Close => return,
        };
        self.session.answer(answer);
    }

    fn check_sender(&self, address: &str) -> Answer {
        if let Some(Err(cause)) = self.standing.as_ref().map(Standing::check) {
            return Answer::Checked(put_out(&cause));
        }
        match self.session.user() {
            Some(user) if self.context.may_send_from(user.account, address) => {
                Answer::Checked(Reply::SenderOk)
            }
            Some(user) => {
                let word = Some(self.context.whose(user.account, address));
                Answer::Refused(Refused { reply: Reply::SenderNotYours, word })
            }
            None => Answer::Checked(Reply::SenderNotYours),
        }
    }
}

/// Logs the revocation of a user's access and returns the reply for it.
fn put_out(cause: &Ended) -> Reply {
    tracing::info!(target: "security", cause = ?cause.to_string(), "submission ended");
    match cause {
        Ended::Removed | Ended::Disabled(_) | Ended::Expired => Reply::AccountOver,
        Ended::PasswordChanged
        | Ended::CredentialRevoked
        | Ended::SignedOut
        | Ended::NotAllowedHere
        | Ended::ProxyRevoked => Reply::SignOnOver,
    }
}
