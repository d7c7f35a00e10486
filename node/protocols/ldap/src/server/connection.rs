//! Handles one LDAP connection from accept to close.

use std::{
    collections::{HashMap, VecDeque},
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use bytes::BytesMut;
use ldap3_proto::proto::{LdapCompareRequest, LdapMsg, LdapResultCode as Code};
use posthouse_auth::{
    AuthError, ConnectionPermit, Identity, LoginOrigin, RegisteredConnection, SaslDriver, Service,
    SessionWatch, Step, TlsSessionInfo,
};
use posthouse_directory::key;
use posthouse_net::ClientSocket;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::mpsc,
    time::{Instant, timeout},
};
use tokio_util::sync::CancellationToken;

use super::{
    LdapContext, LdapTimeouts, ListenerMode,
    compare::compare,
    root_dse::root_dse,
    search_task::{self, SearchOutput},
    stream::ClientStream,
};
use crate::{
    bind_names::resolve_bind_name,
    codec::{self, CodecError, MAX_MESSAGE, MAX_MESSAGE_UNBOUND, Operation, encode},
    session::{
        BindStep, BoundUser, LdapSession, Responder, SearchJob, SessionAction, disconnect_notice,
    },
    tree::DirectoryTree,
};

/// The timeout for verifying a bind, including any queries to external directory servers.
const BIND_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of result chunks that may wait to be written.
const OUTPUT_QUEUE_LEN: usize = 8;

/// The reason why a connection closed, for the debug log.
#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    #[error("the client disconnected")]
    ClientDisconnected,
    #[error("unbind or too many failures")]
    Closed,
    #[error("session revoked: {0}")]
    SessionRevoked(posthouse_auth::SessionEndReason),
    #[error("read timeout")]
    ReadTimeout,
    #[error("write timeout")]
    WriteTimeout,
    #[error("the node is shutting down or an administrator disconnected the client")]
    Shutdown,
    #[error("plain text after StartTLS")]
    StartTlsInjection,
    #[error(transparent)]
    Codec(#[from] CodecError),
    #[error("{0}")]
    Io(#[from] std::io::Error),
}

/// What happens after the request loop returns.
enum Transition {
    StartTls,
    Close(CloseReason),
}

impl From<CloseReason> for Transition {
    fn from(reason: CloseReason) -> Self {
        Self::Close(reason)
    }
}

pub(super) struct Connection {
    context: Arc<LdapContext>,
    peer: SocketAddr,
    /// The local address of the socket.
    local: Option<IpAddr>,
    stop: CancellationToken,
    session: LdapSession,
    tls: Option<TlsSessionInfo>,
    sasl: SaslDriver,
    /// Signals when the bound user's session is revoked.
    session_watch: Option<SessionWatch>,
    permit: ConnectionPermit,
    registered: RegisteredConnection,
    searches: HashMap<i32, CancellationToken>,
    output: mpsc::Sender<SearchOutput>,
    results: mpsc::Receiver<SearchOutput>,
    /// Encoded entries that are written in front of the next message.
    unsent: BytesMut,
}

impl Connection {
    pub(super) fn new(
        context: Arc<LdapContext>,
        peer: SocketAddr,
        permit: ConnectionPermit,
        registered: RegisteredConnection,
    ) -> Self {
        let (output, results) = mpsc::channel(OUTPUT_QUEUE_LEN);
        Self {
            context,
            peer,
            local: None,
            stop: registered.stop_token(),
            session: LdapSession::new(false),
            tls: None,
            sasl: SaslDriver::default(),
            session_watch: None,
            permit,
            registered,
            searches: HashMap::new(),
            output,
            results,
            unsent: BytesMut::new(),
        }
    }

    pub(super) async fn run(mut self, socket: ClientSocket, mode: ListenerMode) -> CloseReason {
        self.local = Some(socket.endpoints().local.ip());
        let mut stream = ClientStream::Plain(socket);
        if mode == ListenerMode::ImplicitTls {
            stream = match self.handshake(stream).await {
                Ok(stream) => stream,
                Err(reason) => return reason,
            };
        }
        let mut buffer = BytesMut::with_capacity(4_096);
        loop {
            match self.request_loop(&mut stream, &mut buffer).await {
                // Plaintext that was pipelined after the StartTLS request is not protected by TLS
                // and may have been injected.
                Transition::StartTls if !buffer.is_empty() => {
                    tracing::warn!(
                        target: "security", address = %self.peer.ip(),
                        "LDAP connection closed: plain text after StartTLS"
                    );
                    return CloseReason::StartTlsInjection;
                }
                Transition::StartTls => match self.handshake(stream).await {
                    Ok(tls) => stream = tls,
                    Err(reason) => return reason,
                },
                Transition::Close(reason) => {
                    self.send_disconnect_notice(&mut stream, &reason).await;
                    return reason;
                }
            }
        }
    }

    async fn handshake(&mut self, stream: ClientStream) -> Result<ClientStream, CloseReason> {
        let handshake = stream.start_tls(&self.context.tls);
        let (stream, facts) = tokio::select! {
            () = self.stop.cancelled() => return Err(CloseReason::Shutdown),
            done = timeout(self.context.timeouts.handshake, handshake) => done.map_err(|_| CloseReason::ReadTimeout)??,
        };
        self.session.on_tls();
        self.tls = Some(facts);
        self.registered.set_tls();
        Ok(stream)
    }

    /// Sends a notice of disconnection, if the client can still receive it.
    async fn send_disconnect_notice(&mut self, stream: &mut ClientStream, reason: &CloseReason) {
        let notice = match reason {
            CloseReason::Codec(error) => disconnect_notice(Code::ProtocolError, &error.to_string()),
            CloseReason::Shutdown if self.registered.is_disconnected() => {
                disconnect_notice(Code::Unavailable, "disconnected by an administrator")
            }
            CloseReason::Shutdown => disconnect_notice(Code::Unavailable, "server shutting down"),
            CloseReason::SessionRevoked(cause) => {
                disconnect_notice(Code::StrongerAuthRequired, cause.client_message())
            }
            CloseReason::ReadTimeout => {
                disconnect_notice(Code::Busy, "disconnected for inactivity")
            }
            CloseReason::ClientDisconnected
            | CloseReason::WriteTimeout
            | CloseReason::Io(_)
            | CloseReason::StartTlsInjection => return,
            CloseReason::Closed => {
                let _ = timeout(Duration::from_secs(1), stream.shutdown()).await;
                return;
            }
        };
        if let CloseReason::Codec(error) = reason {
            metrics::counter!("posthouse_ldap_malformed_total").increment(1);
            tracing::warn!(target: "security", address = %self.peer.ip(), "LDAP: {error}");
        }
        let mut bytes = BytesMut::new();
        encode(notice, &mut bytes);
        let _ = timeout(Duration::from_secs(1), async {
            stream.write_all(&bytes).await?;
            stream.shutdown().await
        })
        .await;
    }

    /// Returns the deadline for the client's next input. `unbound_since` applies only while the
    /// connection is not bound.
    fn deadline(&self, since: Instant, partial: bool, unbound_since: Instant) -> Instant {
        let idle = Duration::from_secs(self.context.directory.integer(key::SESSION_IDLE));
        let LdapTimeouts { message, bind, .. } = self.context.timeouts;
        match (self.session.bound(), partial) {
            (None, true) => (unbound_since + bind).min(since + message),
            (None, false) => unbound_since + bind,
            (Some(_), true) => since + message,
            (Some(_), false) if self.session.is_busy() => since + Duration::from_secs(86_400),
            (Some(_), false) => since + idle,
        }
    }

    /// Handles requests until StartTLS is accepted or the connection ends.
    async fn request_loop(
        &mut self,
        stream: &mut ClientStream,
        buffer: &mut BytesMut,
    ) -> Transition {
        let mut unbound_since = Instant::now();
        let mut since = unbound_since;
        loop {
            let deadline = self.deadline(since, !buffer.is_empty(), unbound_since);
            let was_empty = buffer.is_empty();
            let revoked = async {
                match &self.session_watch {
                    Some(session_watch) => session_watch.ended().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = self.stop.cancelled() => return CloseReason::Shutdown.into(),
                Some(output) = self.results.recv() => {
                    since = Instant::now();
                    if let Err(next) = self.on_output(stream, output).await {
                        return next;
                    }
                }
                read = stream.read_buf(buffer) => match read {
                    Ok(0) => return CloseReason::ClientDisconnected.into(),
                    Ok(_) => {
                        let previous = self.session.bound().map(|bound| bound.account);
                        match self.on_bytes(stream, buffer).await {
                            Ok(0) => {}
                            Ok(_) => since = Instant::now(),
                            Err(next) => return next,
                        }
                        let user = self.session.bound().map(|bound| bound.account);
                        if user != previous {
                            self.registered.set_user(user);
                        }
                        // When a new bind resets the connection to anonymous, the timeout for
                        // completing a bind starts again.
                        if previous.is_some() && user.is_none() {
                            unbound_since = Instant::now();
                        }
                        // The message timeout starts at the first byte, so trickling bytes does not
                        // extend it.
                        if was_empty {
                            since = Instant::now();
                        }
                    }
                    Err(error) => return CloseReason::from(error).into(),
                },
                cause = revoked, if self.session.bound().is_some() => return CloseReason::SessionRevoked(cause).into(),
                () = tokio::time::sleep_until(deadline) => return CloseReason::ReadTimeout.into(),
            }
        }
    }

    /// Handles all complete requests in the buffer and returns their number.
    async fn on_bytes(
        &mut self,
        stream: &mut ClientStream,
        buffer: &mut BytesMut,
    ) -> Result<usize, Transition> {
        let mut handled = 0;
        loop {
            let bound = self.session.bound();
            let limit = if bound.is_some() { MAX_MESSAGE } else { MAX_MESSAGE_UNBOUND };
            let Some(request) = codec::decode(buffer, limit).map_err(CloseReason::from)? else {
                return Ok(handled);
            };
            handled += 1;
            let revoked = self.session_watch.as_ref().and_then(|watch| watch.check().err());
            if let Some(cause) = revoked.filter(|_| bound.is_some()) {
                return Err(CloseReason::SessionRevoked(cause).into());
            }
            let actions = self.session.on_request(request);
            self.perform(stream, actions).await?;
        }
    }

    async fn on_output(
        &mut self,
        stream: &mut ClientStream,
        output: SearchOutput,
    ) -> Result<(), Transition> {
        match output {
            SearchOutput::Bytes(bytes) => self.write(stream, &bytes).await,
            SearchOutput::Done(bytes, done) => {
                self.searches.remove(&done.id);
                let nonce = self.context.directory.environment().random.u128();
                let actions = self.session.on_search_done(done, nonce);
                // The last entries and SearchResultDone go out in one write.
                self.unsent = bytes;
                self.perform(stream, actions).await?;
                self.unsent.clear();
                Ok(())
            }
        }
    }

    async fn write(&mut self, stream: &mut ClientStream, bytes: &[u8]) -> Result<(), Transition> {
        let write = async {
            stream.write_all(bytes).await?;
            stream.flush().await
        };
        match timeout(self.context.timeouts.write, write).await {
            Ok(written) => Ok(written.map_err(CloseReason::from)?),
            Err(_) => Err(CloseReason::WriteTimeout.into()),
        }
    }

    /// Performs the session's actions, and any actions that result from them.
    async fn perform(
        &mut self,
        stream: &mut ClientStream,
        actions: Vec<SessionAction>,
    ) -> Result<(), Transition> {
        let mut pending = VecDeque::from(actions);
        while let Some(action) = pending.pop_front() {
            match action {
                SessionAction::Send(message) => self.send(stream, *message).await?,
                SessionAction::StartTls => return Err(Transition::StartTls),
                SessionAction::Close => return Err(CloseReason::Closed.into()),
                SessionAction::VerifyPassword { id, name, password } => {
                    let step = self.simple_bind(&name, &password).await;
                    pending.extend(self.session.on_bind(id, step));
                }
                SessionAction::Sasl { id, mechanism, token } => {
                    let step = self.sasl_bind(mechanism, &token).await;
                    pending.extend(self.session.on_bind(id, step));
                }
                SessionAction::Search(job) => self.spawn_search(*job),
                SessionAction::Compare { id, request } => {
                    let (code, text) = self.compare(&request);
                    pending.extend(Responder::new(id, Operation::Compare).result(code, &text));
                }
                SessionAction::AbandonSearch(id) => {
                    if let Some(cancel) = self.searches.remove(&id) {
                        cancel.cancel();
                    }
                }
            }
        }
        Ok(())
    }

    async fn send(
        &mut self,
        stream: &mut ClientStream,
        message: LdapMsg,
    ) -> Result<(), Transition> {
        let mut bytes = std::mem::take(&mut self.unsent);
        encode(message, &mut bytes);
        self.write(stream, &bytes).await
    }

    fn origin(&self) -> LoginOrigin {
        LoginOrigin::from_connection(Service::Ldap, self.peer.ip(), self.tls.as_ref())
            .with_local_address(self.local)
    }

    async fn simple_bind(&mut self, name: &str, password: &str) -> BindStep {
        self.sasl.cancel();
        let name = resolve_bind_name(name, &DirectoryTree::new(&self.context.directory));
        let origin = self.origin();
        let verified = self.context.authenticator.verify_password(&name, password, &origin);
        match timeout(BIND_TIMEOUT, verified).await {
            Ok(Ok(identity)) => self.complete_bind(identity, None),
            Ok(Err(reason)) => BindStep::Failed(reason),
            Err(_) => BindStep::Failed(AuthError::DirectoryDown("timed out".into())),
        }
    }

    async fn sasl_bind(&mut self, mechanism: Option<String>, token: &[u8]) -> BindStep {
        let origin = self.origin();
        let step = async {
            let Some(mechanism) = mechanism else { return self.sasl.step(token).await };
            // Empty credentials mean that there is no initial response, except with EXTERNAL
            // (RFC 4513 §5.2.3.1).
            let has_initial = !token.is_empty() || mechanism.eq_ignore_ascii_case("EXTERNAL");
            let initial = has_initial.then_some(token);
            self.sasl.start(&self.context.authenticator, &mechanism, origin, initial).await
        };
        match timeout(BIND_TIMEOUT, step).await {
            Ok(Step::Challenge(data)) => BindStep::Challenge(data),
            Ok(Step::Done { identity, last }) => self.complete_bind(identity, last),
            Ok(Step::Failed(reason)) => BindStep::Failed(reason),
            Err(_) => BindStep::Failed(AuthError::DirectoryDown("timed out".into())),
        }
    }

    fn complete_bind(&mut self, identity: Identity, last: Option<Vec<u8>>) -> BindStep {
        let directory = &self.context.directory;
        // The connection is moved from its IP address's connection count to the user's. If the user
        // already has too many connections, it continues to count against the IP address.
        let per_user = directory.integer(key::SESSIONS_PER_ADDRESS);
        let _ = self.permit.assign_to_user(identity.account.id, per_user);
        let address = directory.address_of(&identity.account);
        self.session_watch =
            Some(self.context.authenticator.watch_session(&identity, &self.origin()));
        let identity_text =
            format!("u:{}", address.unwrap_or_else(|| identity.account.name.clone()));
        BindStep::Done(BoundUser { account: identity.account.id, identity: identity_text }, last)
    }

    fn compare(&self, request: &LdapCompareRequest) -> (Code, String) {
        let account = self.session.bound().map(|bound| bound.account);
        if let Err(refused) = search_task::charge_search(&self.context, account) {
            return refused;
        }
        let tree = DirectoryTree::new(&self.context.directory).with_viewer(account);
        let (code, text) = compare(&tree, request);
        (code, text.to_owned())
    }

    fn spawn_search(&mut self, job: SearchJob) {
        let cancel = self.stop.child_token();
        self.searches.insert(job.id, cancel.clone());
        let (context, output) = (self.context.clone(), self.output.clone());
        let (origin, is_tls) = (self.origin(), self.session.is_tls());
        self.context.search_limiter.spawn(async move {
            let root = root_dse(&context, &origin, is_tls);
            search_task::run(job, root, context, cancel, output).await;
        });
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // Cancel the searches that are still running.
        self.stop.cancel();
    }
}
