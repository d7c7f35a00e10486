//! A client connection: moves bytes between the socket and the session, and performs the session's
//! actions.

use std::{io, net::IpAddr, sync::Arc, time::Duration};

use posthouse_auth::{
    ConnectionPermit, ConnectionTrace, LoginOrigin, RegisteredConnection, SaslDriver, ServerTls,
    Service, SessionEndReason, SessionWatch, TlsSessionInfo,
};
use posthouse_directory::key;
use posthouse_mta::{Accepted, Peer, Recipient, SenderKind};
use posthouse_net::{ClientSocket, Endpoints, Route, Stream};
use posthouse_smtp_proto::{DataError, RcptTo, Rejection, Reply};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{SmtpContext, greeting_delay, message_memory::MessageMemory};
use crate::session::{
    ActionResult, ExpectedInput, ListenerMode, Session, SessionAction, SessionConfig, SessionLimits,
};

/// The read buffer size in bytes, which also bounds how much pipelined input is buffered.
const READ_SIZE: usize = 32 * 1024;

pub(super) struct SmtpConnection {
    pub(super) context: Arc<SmtpContext>,
    pub(super) sasl: SaslDriver,
    /// Signals when the authenticated user's access is revoked.
    pub(super) auth_watch: Option<SessionWatch>,
    mode: ListenerMode,
    peer: Peer,
    tls: Option<TlsSessionInfo>,
    pub(super) session: Session,
    memory: MessageMemory,
    pub(super) permit: ConnectionPermit,
    pub(super) registered: RegisteredConnection,
}

/// A stream after the TLS handshake.
struct SecuredStream {
    stream: Box<dyn Stream>,
    /// The protocol version and cipher suite, such as `TLS1.3 TLS13_AES_256_GCM_SHA384`.
    description: String,
    /// The TLS details that authentication needs.
    info: TlsSessionInfo,
}

/// Serves a connection until it ends. An error affects only this connection.
pub(super) async fn run(
    socket: ClientSocket,
    mode: ListenerMode,
    context: Arc<SmtpContext>,
    permit: ConnectionPermit,
    registered: RegisteredConnection,
) {
    let stop = registered.stop_token();
    let Endpoints { remote, local, route } = socket.endpoints();
    let (address, local) = (remote.ip().to_canonical(), Some(local.ip().to_canonical()));
    let mut stream: Box<dyn Stream> = Box::new(socket);
    let (mut tls, mut facts) = (None, None);
    if mode == ListenerMode::SubmissionTls {
        let secured = match handshake(stream, &context, address).await {
            Ok(secured) => secured,
            // A TCP health check closes the connection without a handshake.
            Err(_) if route == Route::HealthCheck => return,
            Err(error) => return log_handshake_failure(address, &error),
        };
        (stream, tls, facts) = (secured.stream, Some(secured.description), Some(secured.info));
        registered.set_tls();
    }
    if mode == ListenerMode::Transfer
        && route != Route::HealthCheck
        && let Some(delay) = context.mta.greeting_delay(address)
        && !greeting_delay::wait(&mut stream, delay, address, &context, &stop).await
    {
        return;
    }
    let peer = Peer { address, local, helo: String::new(), extended: false, tls };
    let session = Session::new(session_config(&context, mode, &peer));
    let mut connection = SmtpConnection {
        context,
        sasl: SaslDriver::default(),
        auth_watch: None,
        mode,
        peer,
        tls: facts,
        session,
        memory: MessageMemory::default(),
        permit,
        registered,
    };
    connection.update_mechanisms();
    if let Err(error) = connection.run_session(stream, stop).await {
        tracing::debug!(target: "debug", ?error, from = %address, "connection closed");
    }
}

fn session_config(context: &SmtpContext, mode: ListenerMode, peer: &Peer) -> SessionConfig {
    let limit = |name| context.mta.directory().integer(name);
    SessionConfig {
        host: context.mta.host().to_owned(),
        names_product: context.mta.directory().flag(key::GREETING_PRODUCT_NAME),
        mode,
        // An MTA with incompatible TLS would retry STARTTLS indefinitely, so STARTTLS is not
        // offered to it after a failed handshake.
        tls_available: mode != ListenerMode::Transfer
            || !context.mta.tls().is_incompatible_peer(peer.address),
        tls: peer.tls.is_some(),
        limits: SessionLimits {
            max_message_size: limit(key::MESSAGE_SIZE_LIMIT),
            max_recipients: usize::try_from(limit(key::SMTP_MAX_RECIPIENTS)).unwrap_or(usize::MAX),
            max_hops: usize::try_from(limit(key::SMTP_MAX_HOPS)).unwrap_or(usize::MAX),
        },
        mechanisms: Vec::new(),
        default_domain: context.mta.default_domain(peer),
        client_literal: match peer.address {
            IpAddr::V4(address) => format!("[{address}]"),
            IpAddr::V6(address) => format!("[IPv6:{address}]"),
        },
    }
}

async fn handshake(
    stream: Box<dyn Stream>,
    context: &SmtpContext,
    address: IpAddr,
) -> io::Result<SecuredStream> {
    let accept = accept_tls(stream, context.mta.tls(), address);
    let result = timeout(context.timeouts.handshake, accept).await.map_err(io::Error::from);
    result.flatten()
}

fn log_handshake_failure(address: IpAddr, error: &io::Error) {
    tracing::info!(target: "security", from = %address, ?error, "TLS handshake failed");
}

impl SmtpConnection {
    pub(super) fn origin(&self) -> LoginOrigin {
        LoginOrigin::from_connection(Service::Submission, self.peer.address, self.tls.as_ref())
            .with_local_address(self.peer.local)
    }

    fn track_rejections(&mut self) {
        for rejection in self.session.take_rejections() {
            self.context.mta.track_rejection(self.peer.address, self.session.user(), rejection);
        }
    }

    /// Updates the SASL mechanisms that the session advertises.
    fn update_mechanisms(&mut self) {
        if self.mode.is_submission() {
            let mechanisms = self.context.mta.auth().offered_mechanisms(&self.origin());
            self.session.set_mechanisms(mechanisms);
        }
    }

    async fn run_session(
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
                    SessionAction::Close => {
                        self.track_rejections();
                        self.flush(&mut stream).await?;
                        return stream.shutdown().await;
                    }
                    SessionAction::StartTls => {
                        self.flush(&mut stream).await?;
                        stream = self.start_tls(stream).await?;
                    }
                    action => self.perform(action).await,
                }
            }
            self.track_rejections();
            if self.flush(&mut stream).await? || expected != self.session.expects() {
                since = Instant::now();
                expected = self.session.expects();
            }
            self.memory.adjust(&mut self.session).await;
            match self.read(&mut stream, &mut buffer, since, &stop).await? {
                Some(0) => return Ok(()),
                Some(count) => self.session.receive(buffer.get(..count).unwrap_or_default()),
                None => {}
            }
        }
    }

    /// Reads from the client. If the read times out, the client's authentication is revoked or the
    /// server shuts down, this method notifies the session and returns `None`.
    async fn read(
        &mut self,
        stream: &mut Box<dyn Stream>,
        buffer: &mut [u8],
        since: Instant,
        stop: &CancellationToken,
    ) -> io::Result<Option<usize>> {
        let expects = self.session.expects();
        let (idle, total) = self.timeouts_for(expects);
        let deadline = (since + total).min(Instant::now() + idle);
        let revoked = async {
            match &self.auth_watch {
                Some(auth_watch) => auth_watch.ended().await,
                None => std::future::pending().await,
            }
        };
        // Shutdown waits for a message that is being received, but an administrator's disconnect
        // does not.
        let stopped = async {
            stop.cancelled().await;
            if expects != ExpectedInput::Line && !self.registered.is_disconnected() {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            read = stream.read(buffer) => read.map(Some),
            () = tokio::time::sleep_until(deadline) => {
                self.session.timed_out();
                Ok(None)
            }
            cause = revoked, if expects == ExpectedInput::Line => {
                self.session.revoke(revocation_reply(&cause));
                Ok(None)
            }
            () = stopped => {
                if expects != ExpectedInput::Line {
                    // The incomplete message was neither stored nor acknowledged, so the client
                    // will send it again.
                    return Err(io::ErrorKind::ConnectionAborted.into());
                }
                self.session.stop();
                Ok(None)
            }
        }
    }

    /// Returns the idle timeout and the total timeout.
    fn timeouts_for(&self, expects: ExpectedInput) -> (Duration, Duration) {
        let timeouts = &self.context.timeouts;
        match expects {
            ExpectedInput::Line => (timeouts.command, timeouts.command),
            ExpectedInput::Data => (timeouts.data_idle, timeouts.data_total),
            ExpectedInput::BareTerminator => (timeouts.bare_terminator, timeouts.data_total),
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
        let SecuredStream { stream, description, info } =
            handshake(stream, &self.context, self.peer.address)
                .await
                .inspect_err(|error| log_handshake_failure(self.peer.address, error))?;
        (self.peer.tls, self.tls) = (Some(description), Some(info));
        self.sasl.cancel();
        self.auth_watch = None;
        self.registered.set_tls();
        self.registered.set_user(None);
        self.session.trace = ConnectionTrace::default();
        self.session.tls_started(Vec::new());
        self.update_mechanisms();
        Ok(stream)
    }

    async fn perform(&mut self, action: SessionAction) {
        let answer = match action {
            SessionAction::StartAuth(auth) => ActionResult::Auth(self.start_auth(auth).await),
            SessionAction::Sasl(message) => ActionResult::Auth(self.continue_auth(&message).await),
            SessionAction::CheckSender(address) => self.check_sender(&address.to_string()),
            SessionAction::Flush(domain) => {
                ActionResult::Checked(self.context.mta.flush_domain(&domain).await)
            }
            SessionAction::Resolve { rcpt, size } => {
                ActionResult::Resolved(self.resolve(*rcpt, size).await)
            }
            SessionAction::Accept(mut transaction) => {
                let completed =
                    self.memory.complete(self.session.taken_at(), &mut transaction.message);
                if Box::pin(completed).await.is_err() {
                    return self
                        .session
                        .answer(ActionResult::Rejected(Reply::from(DataError::NoMemory).into()));
                }
                self.peer.helo = self.session.helo();
                self.peer.extended = self.session.is_extended();
                let user = self.session.user();
                match self.auth_watch.as_ref().map(SessionWatch::check) {
                    Some(Err(cause)) => ActionResult::Rejected(revocation_reply(&cause).into()),
                    _ => match self.context.mta.accept(&self.peer, user, *transaction).await {
                        Ok(Accepted { reply, id }) => ActionResult::Accepted(reply, id),
                        Err(rejection) => ActionResult::Rejected(rejection),
                    },
                }
            }
            SessionAction::CancelAuth => {
                self.sasl.cancel();
                return;
            }
            SessionAction::StartTls | SessionAction::Close => return,
        };
        self.session.answer(answer);
    }

    // The receiver is exclusive so that the future is `Send` without the connection being `Sync`.
    async fn resolve(&mut self, rcpt: RcptTo, size: u64) -> Result<Recipient, Reply> {
        let (mta, client) = (&self.context.mta, self.peer.address);
        if self.mode == ListenerMode::Transfer
            && let Some(transaction) = self.session.resolving_transaction()
        {
            mta.check_sender_tls(&self.peer, transaction)?;
            mta.check_client(client, transaction, &rcpt.path.address).await?;
        }
        let envelope = self.session.resolving_transaction().and_then(|mail| mail.sender());
        let from = (client, SenderKind::new(self.session.user(), envelope));
        mta.check_recipient(self.mode.channel(), from, rcpt, size).await
    }

    fn check_sender(&self, address: &str) -> ActionResult {
        if let Some(Err(cause)) = self.auth_watch.as_ref().map(SessionWatch::check) {
            return ActionResult::Checked(revocation_reply(&cause));
        }
        match self.session.user() {
            Some(user) if self.context.mta.may_send_from(user.account, address) => {
                ActionResult::Checked(Reply::SenderOk)
            }
            Some(user) => {
                let detail = Some(self.context.mta.explain_unowned_address(user.account, address));
                ActionResult::Rejected(Rejection { reply: Reply::SenderNotOwned, detail })
            }
            None => ActionResult::Checked(Reply::SenderNotOwned),
        }
    }
}

/// Logs the revocation of a user's access and returns the reply for it.
fn revocation_reply(cause: &SessionEndReason) -> Reply {
    tracing::info!(target: "security", cause = ?cause.to_string(), "submission session terminated");
    match cause {
        SessionEndReason::Removed | SessionEndReason::Disabled(_) | SessionEndReason::Expired => {
            Reply::AccountDisabled
        }
        SessionEndReason::PasswordChanged
        | SessionEndReason::Unconfirmed
        | SessionEndReason::CertificateCheckDue
        | SessionEndReason::CredentialRevoked
        | SessionEndReason::PasskeyRemoved
        | SessionEndReason::SecondFactorRequired
        | SessionEndReason::SignedOut
        | SessionEndReason::StaleConfiguration
        | SessionEndReason::NotAllowedHere
        | SessionEndReason::ProtocolDisabled
        | SessionEndReason::ProxyRevoked => Reply::AuthRevoked,
    }
}

/// Performs the server's TLS handshake.
async fn accept_tls(
    stream: Box<dyn Stream>,
    tls: &ServerTls,
    from: IpAddr,
) -> io::Result<SecuredStream> {
    let (stream, info) = tls.accept(stream, from).await?;
    let description = posthouse_net::tls::describe(stream.get_ref().1);
    Ok(SecuredStream { stream: Box::new(stream), description, info })
}
