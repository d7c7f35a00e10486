//! Maintains the outbound connection to one peer in one traffic class: establishes it, renews it
//! and reconnects after a failure.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use rustls::{
    AlertDescription,
    pki_types::{CertificateDer, ServerName},
};
use tokio::{
    net::TcpStream,
    sync::{Notify, oneshot, watch},
};
use tokio_rustls::{TlsConnector, TlsStream};

use super::{
    LinksInner, Peer,
    channel::Channel,
    connection::{CloseReason, Connection, ConnectionControl, KeepaliveConfig},
    frame::{FrameKind, Hello, VERSION},
    hello::{self, HelloError},
    instance::{DUPLICATE_CODE, OTHER_INSTANCE},
    peer::{CLASSES, PeerLinks},
    registry::LiveConnection,
    roles::ClientRole,
    verifier::{self, PeerCertVerifier},
};
use crate::{
    Backoff,
    network::{PeerEvent, TrafficClass},
    tls::{self, PeerVerifyError},
};

/// The delay before the second connection attempt. It doubles up to the maximum backoff.
const INITIAL_BACKOFF: Duration = Duration::from_millis(25);
/// The delay before the next address is tried in parallel with those that have not responded yet.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// How long a replaced connection may wait for its last responses.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(60);
/// The retry delay after a peer reports that this node was removed.
const REMOVED_RETRY_DELAY: Duration = Duration::from_secs(30);
/// Connections of the Raft and bulk classes are pinged less often, by this factor.
const SLOW_PING_FACTOR: u32 = 5;

/// An established connection.
struct OutboundConnection {
    stream: TlsStream<TcpStream>,
    certificate: CertificateDer<'static>,
    instance: u64,
}

/// The reason why a connection attempt failed.
#[derive(Debug)]
struct DialError {
    message: String,
    /// The connection was refused: the host is up, but the process is not.
    refused: bool,
    /// The peer reports that this node was removed.
    removed: bool,
    /// One side rejects the other's certificate, which is not a transient failure.
    untrusted: bool,
}

impl DialError {
    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), refused: false, removed: false, untrusted: false }
    }

    fn from_io(error: &io::Error) -> Self {
        Self {
            message: tls::describe_error(error),
            refused: error.kind() == io::ErrorKind::ConnectionRefused,
            removed: tls::received_alert(error) == Some(AlertDescription::CertificateRevoked),
            untrusted: matches!(
                tls::received_alert(error),
                Some(AlertDescription::UnknownCA | AlertDescription::CertificateExpired)
            ),
        }
    }
}

/// Starts connecting to a peer in all classes.
pub(super) fn start_dialers(inner: &Arc<LinksInner>, peer: &Peer) -> Arc<PeerLinks> {
    let links = Arc::new(PeerLinks::new(inner, peer));
    for class in CLASSES {
        let (inner, peer) = (Arc::clone(inner), Arc::clone(&links));
        let dialer = Dialer { inner, peer, class, stop: links.stop_signal.subscribe() };
        let spawner = Arc::clone(&dialer.inner.env.spawner);
        spawner.spawn("dial", Box::pin(dialer.run()));
    }
    links
}

/// The task that keeps one peer connected in one class.
pub(super) struct Dialer {
    pub(super) inner: Arc<LinksInner>,
    pub(super) peer: Arc<PeerLinks>,
    pub(super) class: TrafficClass,
    /// Becomes true when the link to the peer is stopped.
    pub(super) stop: watch::Receiver<bool>,
}

impl Dialer {
    fn channel(&self) -> &Arc<Channel> {
        self.peer.channel(self.class)
    }

    /// Runs until the link to the peer is stopped.
    pub(super) async fn run(self) {
        let mut stop = self.stop.clone();
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => {}
            () = self.reconnect_loop() => {}
        }
        self.channel()
            .set_down("it is no longer a member of the cluster, or this node is stopping");
    }

    async fn reconnect_loop(&self) {
        let backoff =
            Backoff::Exponential { initial: INITIAL_BACKOFF, max: self.inner.timing.max_backoff };
        let mut retries = 0;
        let mut was_up = false;
        loop {
            match self.dial().await {
                Ok(outbound) => {
                    (retries, was_up) = (0, true);
                    let close_reason = self.run_connections(outbound).await;
                    self.on_closed(&close_reason);
                }
                Err(failure) => {
                    self.on_dial_error(&failure, std::mem::take(&mut was_up));
                    let wait = if failure.removed {
                        REMOVED_RETRY_DELAY
                    } else {
                        self.jittered(backoff.delay(retries))
                    };
                    retries = retries.saturating_add(1);
                    tokio::select! {
                        () = self.inner.env.clock.sleep(wait) => {}
                        () = self.peer.redial[self.class as usize].notified() => {
                            retries = 0;
                        }
                    }
                }
            }
        }
    }

    /// Returns a random delay between half and all of `backoff`.
    fn jittered(&self, backoff: Duration) -> Duration {
        let part = self.inner.env.random.u64() % 512;
        backoff.mul_f64(0.5 + part as f64 / 1024.0)
    }

    fn on_closed(&self, close_reason: &CloseReason) {
        tracing::debug!(target: "debug", peer = %self.peer.node, class = ?self.class, why = %close_reason,
            "link closed");
        if matches!(close_reason, CloseReason::IdleTimeout(_)) {
            let text = close_reason.to_string();
            self.channel().set_down(&text);
            if self.class == TrafficClass::Request {
                self.mark_down(&text, Some(PeerEvent::Silent));
                self.inner.registry.abort_outbound(self.peer.node, Some(self.class), &text);
            }
        }
    }

    fn on_dial_error(&self, failure: &DialError, was_up: bool) {
        self.channel().set_down(&failure.message);
        if failure.removed {
            self.inner.note_removed(self.peer.node);
        }
        let died = failure.refused && was_up;
        if self.class == TrafficClass::Request {
            let changed = self.peer.stats.lock().problem() != Some(&failure.message);
            if !self.mark_down(&failure.message, died.then_some(PeerEvent::Died))
                && failure.untrusted
                && changed
            {
                self.log_unreachable(&failure.message);
            }
        } else if died {
            self.inner.notify_watchers(self.peer.node, PeerEvent::Died);
        }
    }

    /// Marks the peer as unreachable, and returns whether it was reachable before.
    fn mark_down(&self, reason: &str, hint: Option<PeerEvent>) -> bool {
        let new = self.peer.stats.lock().mark_down(self.inner.env.clock.monotonic(), reason);
        if new {
            self.log_unreachable(reason);
        }
        if let Some(hint) = hint.filter(|hint| new || *hint == PeerEvent::Died) {
            self.inner.notify_watchers(self.peer.node, hint);
        }
        new
    }

    fn log_unreachable(&self, reason: &str) {
        tracing::warn!(target: "operation", peer = %self.peer.node, why = ?reason,
            "node is unreachable");
    }

    fn mark_up(&self) {
        if self.class == TrafficClass::Request
            && self.peer.stats.lock().mark_up(self.inner.env.clock.monotonic())
        {
            tracing::info!(target: "operation", peer = %self.peer.node, "node is reachable");
            self.inner.notify_watchers(self.peer.node, PeerEvent::Up);
        }
    }

    /// Runs a connection and its renewals until one of them fails.
    async fn run_connections(&self, mut outbound: OutboundConnection) -> CloseReason {
        let mut old: Option<Arc<ConnectionControl>> = None;
        loop {
            let renew = Arc::new(Notify::new());
            let (control, mut done) = self.spawn_connection(outbound, &renew);
            self.mark_up();
            if let Some(old) = old.replace(control) {
                self.drain(old);
            }
            outbound = loop {
                tokio::select! {
                    biased;
                    close_reason = &mut done => return close_reason.unwrap_or(CloseReason::Drained),
                    () = renew.notified() => {}
                }
                match self.dial().await {
                    Ok(new) => break new,
                    Err(failure) => {
                        tracing::warn!(target: "operation", peer = %self.peer.node, why = ?failure.message,
                            "cannot renew the connection");
                        self.inner.env.clock.sleep(self.inner.timing.max_backoff).await;
                        renew.notify_one();
                    }
                }
            };
        }
    }

    /// Closes a connection once its responses have arrived. Its replacement must already be sending
    /// new requests.
    fn drain(&self, control: Arc<ConnectionControl>) {
        control.drain();
        let env = self.inner.env.clone();
        let late = async move {
            env.clock.sleep(DRAIN_TIMEOUT).await;
            control.abort("the connection was replaced, and its pending responses timed out");
        };
        self.inner.env.spawner.spawn("drain", Box::pin(late));
    }

    fn spawn_connection(
        &self,
        outbound: OutboundConnection,
        renew: &Arc<Notify>,
    ) -> (Arc<ConnectionControl>, oneshot::Receiver<CloseReason>) {
        let inner = &self.inner;
        let number = inner.registry.next_id();
        let control = Arc::new(ConnectionControl::default());
        let live = LiveConnection {
            node: self.peer.node,
            class: self.class,
            certificate: outbound.certificate,
            instance: outbound.instance,
            control: Arc::clone(&control),
            renew: Some(Arc::clone(renew)),
            invalid_since: None,
        };
        inner.registry.add(number, live);
        inner.registry.abort_other_instances(self.peer.node, outbound.instance, OTHER_INSTANCE);
        let request = self.class == TrafficClass::Request;
        let tick = inner.timing.ping_interval * if request { 1 } else { SLOW_PING_FACTOR };
        let max_idle_ticks =
            inner.timing.idle_timeout.as_nanos().div_ceil(tick.as_nanos().max(1)).max(1) as u32;
        let role = ClientRole {
            env: inner.env.clone(),
            number,
            channel: Arc::clone(self.channel()),
            stats: request.then(|| Arc::clone(&self.peer.stats)),
            pings: VecDeque::new(),
            next_ping: 0,
        };
        let keepalive = KeepaliveConfig { tick, max_idle_ticks };
        let connection =
            Connection::new(&inner.env, outbound.stream, role, Arc::clone(&control), keepalive);
        self.channel().set_up(number);
        let (sender, done) = oneshot::channel();
        let (channel, inner, mut stop) =
            (Arc::clone(self.channel()), Arc::clone(inner), self.stop.clone());
        let task = async move {
            let reason = tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => CloseReason::Aborted("the link was closed".into()),
                reason = connection => reason,
            };
            inner.registry.remove(number);
            channel.connection_lost(number, &reason.to_string());
            let _ = sender.send(reason);
        };
        self.inner.env.spawner.spawn("link", Box::pin(task));
        (control, done)
    }

    /// Tries all addresses concurrently, with staggered starts.
    async fn dial(&self) -> Result<OutboundConnection, DialError> {
        let addresses = self.peer.addresses();
        let mut attempts: FuturesUnordered<_> = addresses
            .iter()
            .enumerate()
            .map(|(at, address)| async move {
                self.inner.env.clock.sleep(ATTEMPT_DELAY * at as u32).await;
                (address, self.attempt(address).await)
            })
            .collect();
        let mut failures = Vec::new();
        while let Some((address, result)) = attempts.next().await {
            match result {
                Ok(outbound) => return Ok(outbound),
                Err(failure) => failures.push((address, failure)),
            }
        }
        // A stable order lets the caller recognise a repeated error message.
        failures.sort_by_key(|(address, _)| *address);
        let text =
            failures.iter().map(|(address, failure)| format!("{address}: {}", failure.message));
        let text = text.collect::<Vec<_>>().join("; ");
        Err(DialError {
            message: if text.is_empty() { "it has no address".into() } else { text },
            refused: !failures.is_empty() && failures.iter().all(|(_, failure)| failure.refused),
            removed: failures.iter().any(|(_, failure)| failure.removed),
            untrusted: failures.iter().any(|(_, failure)| failure.untrusted),
        })
    }

    async fn attempt(&self, address: &str) -> Result<OutboundConnection, DialError> {
        let limit = self.inner.timing.handshake_timeout;
        tokio::select! {
            outbound = self.connect(address) => outbound,
            () = self.inner.env.clock.sleep(limit) => {
                Err(DialError::new(format!("connection timed out after {limit:?}")))
            }
        }
    }

    async fn connect(&self, address: &str) -> Result<OutboundConnection, DialError> {
        let inner = &self.inner;
        let tcp = super::socket::connect(&*inner.env.clock, address)
            .await
            .map_err(|error| DialError::from_io(&error))?;
        super::socket::configure(&tcp, &inner.timing);
        let verifier = PeerCertVerifier::new(&inner.trust, Some(self.peer.node));
        let config = verifier::client_config(&inner.trust, Arc::clone(&verifier))
            .map_err(|error| DialError::new(error.to_string()))?;
        // rustls requires a server name, but this placeholder is never sent. Nodes are identified
        // by id and key.
        let name =
            ServerName::try_from("node.invalid").map_err(|e| DialError::new(e.to_string()))?;
        let stream = TlsConnector::from(Arc::new(config)).connect(name, tcp).await;
        let stream = stream.map_err(|error| match verifier.outcome() {
            Some(Err(rejection)) => DialError {
                untrusted: matches!(rejection, PeerVerifyError::Certificate(_)),
                ..DialError::new(rejection.to_string())
            },
            _ => DialError::from_io(&error),
        })?;
        let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let certificate = presented.ok_or_else(|| DialError::new("it presented no certificate"))?;
        let certificate = certificate.clone().into_owned();
        let mut stream = TlsStream::from(stream);
        let theirs = self.exchange_hello(&mut stream).await.map_err(|error| match error {
            HelloError::Io(error) => DialError::from_io(&error),
            HelloError::Closed(reason) if reason == DUPLICATE_CODE => {
                inner.note_duplicate();
                DialError::new(reason)
            }
            other => DialError::new(other.to_string()),
        })?;
        // Another peer may have refused this process during the handshake.
        if inner.instances.own().is_duplicate {
            return Err(DialError::new(DUPLICATE_CODE));
        }
        self.peer.level.store(theirs.level, Ordering::Relaxed);
        let instance = theirs.instance.id;
        Ok(OutboundConnection { stream, certificate, instance })
    }

    async fn exchange_hello(&self, stream: &mut TlsStream<TcpStream>) -> Result<Hello, HelloError> {
        let ours = Hello {
            version: VERSION,
            level: self.inner.level,
            from: self.inner.trust.id.0,
            to: self.peer.node.0,
            class: hello::encode_class(self.class),
            instance: self.inner.instances.own(),
        };
        // If the peer refuses the connection, its reason can be read even if sending failed.
        let sent = hello::send(stream, FrameKind::Hello, &ours.encode()).await;
        let received = hello::receive(stream).await;
        received.or_else(|error| sent.map_err(HelloError::from).and(Err(error)))
    }
}
