//! The production [`Network`]: mutually authenticated TLS 1.3 between nodes, with certificates from
//! the cluster CA.
//!
//! A node sends requests over the connections that it opened, one per peer and traffic class, and
//! responds over those that the peer opened. A peer is authenticated by a certificate from a
//! cluster CA that names its id, and by the public key pinned for that id. [`frame`] defines the
//! wire format, [`connection`] performs the I/O, [`channel`] tracks which requests were sent, and
//! [`dial`] and [`accept`] establish connections.

mod accept;
mod channel;
mod connection;
mod dial;
mod frame;
pub(crate) mod fuzz;
mod hello;
mod instance;
mod limiter;
mod output;
mod peer;
mod peer_stats;
mod reassembly;
mod registry;
mod roles;
mod socket;
mod trust;
mod verifier;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use tokio::{
    net::TcpListener,
    sync::{Notify, oneshot, watch},
};

use self::{
    instance::Instances, limiter::HandshakeLimiter, peer::PeerLinks, registry::ConnectionRegistry,
    roles::Handlers, trust::TrustStore,
};
use crate::{
    Environment, NodeId,
    ca::NodeKey,
    env::BoxFuture,
    join::JoinHandler,
    network::{LinkError, Network, PeerEvent, PeerState, PeerWatcher, RequestHandler, Service},
};

pub use self::instance::DuplicateInstance;
pub use crate::network::Peer;

/// The configuration of a node's links.
#[derive(Debug)]
pub struct LinkOptions {
    /// This node's id.
    pub id: NodeId,
    /// This node's private key.
    pub key: NodeKey,
    /// This node's certificate (DER).
    pub certificate: Vec<u8>,
    /// The trusted CA certificates (DER).
    pub ca_certificates: Vec<Vec<u8>>,
    pub listener: TcpListener,
    /// The highest feature level that this release supports; see [`crate::LEVEL`].
    pub level: u32,
    pub timing: LinkTiming,
}

/// The intervals and timeouts of links.
#[derive(Clone, Copy, Debug)]
pub struct LinkTiming {
    /// How often a connection is pinged.
    pub ping_interval: Duration,
    /// How long a peer may send nothing before it is considered down.
    pub idle_timeout: Duration,
    /// The timeout from the first packet to the end of the handshake.
    pub handshake_timeout: Duration,
    /// The maximum delay between two connection attempts.
    pub max_backoff: Duration,
}

impl Default for LinkTiming {
    fn default() -> Self {
        Self {
            ping_interval: Duration::from_millis(200),
            idle_timeout: Duration::from_millis(1500),
            handshake_timeout: Duration::from_secs(5),
            max_backoff: Duration::from_secs(1),
        }
    }
}

/// An error from starting or reconfiguring the links.
#[derive(Debug, thiserror::Error)]
pub enum LinkConfigError {
    /// A certificate or key is unusable. The message says which.
    #[error("{0}")]
    Certificate(String),
    /// The listening socket is unusable.
    #[error("cannot use the cluster port: {0}")]
    Io(#[from] std::io::Error),
}

/// How often all connections are verified again, to catch expired certificates.
const REVALIDATE_INTERVAL: Duration = Duration::from_secs(30);
/// Refusals beyond this rate are only counted.
const MAX_REFUSALS_LOGGED_PER_MINUTE: u64 = 30;

/// The links of this node, which run until [`Self::stop`] is called. Cheap to clone.
#[derive(Clone)]
pub struct Links {
    inner: Arc<LinksInner>,
}

struct LinksInner {
    env: Environment,
    timing: LinkTiming,
    level: u32,
    address: RwLock<SocketAddr>,
    trust: Arc<TrustStore>,
    handlers: Arc<Handlers>,
    join_handler: RwLock<Option<Arc<dyn JoinHandler>>>,
    peers: RwLock<BTreeMap<NodeId, Arc<PeerLinks>>>,
    registry: ConnectionRegistry,
    limiter: Arc<HandshakeLimiter>,
    revalidate: Notify,
    stop: watch::Sender<bool>,
    /// One receiver per listener, which completes when its port is released.
    listening: Mutex<Vec<oneshot::Receiver<()>>>,
    watchers: RwLock<Vec<PeerWatcher>>,
    removed: AtomicBool,
    instances: Instances,
    /// The minute of the last refusal, and the number of refusals in that minute.
    refusals_logged: Mutex<(u64, u64)>,
}

impl std::fmt::Debug for Links {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Links of {} at {}", self.inner.trust.id, self.local_addr())
    }
}

impl Links {
    /// Starts listening. No peers are known until [`Self::set_peers`] is called. Must be called on
    /// a tokio runtime.
    pub fn start(env: Environment, options: LinkOptions) -> Result<Self, LinkConfigError> {
        let LinkOptions { id, key, certificate, ca_certificates, listener, level, timing } =
            options;
        let inner = Arc::new(LinksInner {
            trust: Arc::new(TrustStore::new(&env, id, key, certificate, ca_certificates)?),
            address: RwLock::new(listener.local_addr()?),
            instances: Instances::new(env.random.u64()),
            env,
            timing,
            level,
            handlers: Arc::default(),
            join_handler: RwLock::default(),
            peers: RwLock::default(),
            registry: ConnectionRegistry::default(),
            limiter: Arc::default(),
            revalidate: Notify::new(),
            stop: watch::Sender::new(false),
            listening: Mutex::default(),
            watchers: RwLock::default(),
            removed: AtomicBool::new(false),
            refusals_logged: Mutex::default(),
        });
        let checks = Arc::clone(&inner).revalidate_loop(inner.stop.subscribe());
        inner.env.spawner.spawn("check", Box::pin(checks));
        let links = Self { inner };
        links.listen(listener)?;
        Ok(links)
    }

    /// Adds a listener and makes its address the local address. This is for a port that was in use
    /// when the node started.
    pub fn listen(&self, listener: TcpListener) -> Result<(), LinkConfigError> {
        let inner = &self.inner;
        let mut listening = inner.listening.lock();
        if *inner.stop.borrow() {
            return Ok(());
        }
        *inner.address.write() = listener.local_addr()?;
        let (ended, free) = oneshot::channel();
        listening.push(free);
        let accept = accept::listen(Arc::clone(inner), ended, listener, inner.stop.subscribe());
        inner.env.spawner.spawn("accept", Box::pin(accept));
        Ok(())
    }

    /// Sets the nodes of the cluster, including removed ones. This node's own entry is ignored.
    /// Connections to a node that is removed, unlisted or has a different key are closed
    /// immediately. The call is cheap if nothing has changed.
    pub fn set_peers(&self, peers: Vec<Peer>) {
        let inner = &self.inner;
        let own = inner.trust.id;
        let peers: BTreeMap<NodeId, Peer> = peers
            .into_iter()
            .filter(|peer| peer.node != own)
            .map(|peer| (peer.node, peer))
            .collect();
        if !inner.trust.set_peers(&peers) {
            return;
        }
        let mut links = inner.peers.write();
        if *inner.stop.borrow() {
            return;
        }
        links.retain(|node, links| {
            let stays = peers.get(node).is_some_and(|peer| !peer.removed);
            if !stays {
                links.stop();
            }
            stays
        });
        for peer in peers.values().filter(|peer| !peer.removed) {
            match links.get(&peer.node) {
                Some(links) => links.set_addresses(&peer.addresses),
                None => {
                    links.insert(peer.node, dial::start_dialers(inner, peer));
                }
            }
        }
        drop(links);
        inner.registry.revalidate(&inner.trust, inner.env.clock.monotonic());
    }

    /// Installs a renewed certificate (DER) for the same key. Connections are replaced one by one,
    /// without interruption.
    pub fn set_certificate(&self, certificate: Vec<u8>) -> Result<(), LinkConfigError> {
        self.inner.trust.set_certificate(certificate)?;
        self.inner.registry.renew_all();
        Ok(())
    }

    /// Sets the trusted CA certificates (DER). There are several during a rotation. Connections
    /// that none of them validates are replaced without interruption if possible, and otherwise
    /// closed after a few seconds.
    pub fn set_ca_certificates(
        &self,
        ca_certificates: Vec<Vec<u8>>,
    ) -> Result<(), LinkConfigError> {
        self.inner.trust.set_ca_certificates(ca_certificates)?;
        self.inner.revalidate.notify_one();
        Ok(())
    }

    /// Starts accepting join requests.
    pub fn serve_join(&self, join_handler: Arc<dyn JoinHandler>) {
        *self.inner.join_handler.write() = Some(join_handler);
    }

    /// Returns the listening address.
    pub fn local_addr(&self) -> SocketAddr {
        *self.inner.address.read()
    }

    /// Returns the highest feature level that a peer advertises, or `None` if it has not connected
    /// yet.
    pub fn level(&self, node: NodeId) -> Option<u32> {
        self.inner.peers.read().get(&node)?.level()
    }

    /// Returns whether a peer has reported that this node was removed from the cluster.
    pub fn is_removed(&self) -> bool {
        self.inner.removed.load(Ordering::Relaxed)
    }

    /// Closes the listeners and all connections. Pending requests fail.
    pub async fn stop(&self) {
        self.inner.stop.send_replace(true);
        let peers = std::mem::take(&mut *self.inner.peers.write());
        for peer in peers.values() {
            peer.stop();
        }
        self.inner.registry.abort_all("this node is stopping");
        let listening = std::mem::take(&mut *self.inner.listening.lock());
        for free in listening {
            let _ = free.await;
        }
        // The connection tasks notice the stop at their next poll.
        while !self.inner.registry.is_empty() {
            self.inner.env.clock.sleep(Duration::from_millis(1)).await;
        }
    }
}

#[cfg(test)]
impl Links {
    /// Returns whether all peers are connected in all traffic classes.
    fn all_up(&self) -> bool {
        self.inner.peers.read().values().all(|peer| peer.is_up())
    }

    /// Returns the number of open connections in both directions.
    fn connections(&self) -> usize {
        self.inner.registry.len()
    }

    /// Returns the number of connections whose peer is not authenticated yet.
    fn unauthenticated_count(&self) -> usize {
        self.inner.limiter.len()
    }

    fn trust(&self) -> Arc<TrustStore> {
        Arc::clone(&self.inner.trust)
    }

    /// Returns whether all connections, or only the inbound ones if `accepted` is set, would stay
    /// valid with only these CAs.
    fn all_valid_under(&self, ca_certificates: &[&[u8]], accepted: bool) -> bool {
        self.inner.registry.all_valid_under(ca_certificates, accepted, self.inner.env.clock.now())
    }
}

impl LinksInner {
    async fn revalidate_loop(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        loop {
            self.registry.revalidate(&self.trust, self.env.clock.monotonic());
            let wait = if self.registry.has_invalid_certificates() {
                registry::RENEWAL_GRACE_PERIOD
            } else {
                REVALIDATE_INTERVAL
            };
            tokio::select! {
                biased;
                _ = stop.wait_for(|stop| *stop) => return,
                () = self.revalidate.notified() => {}
                () = self.env.clock.sleep(wait) => {}
            }
        }
    }

    /// Records an inbound connection from a peer. The peer is evidently up, so the reconnection
    /// backoff is skipped.
    fn peer_connected(&self, node: NodeId, level: u32) {
        if let Some(peer) = self.peers.read().get(&node) {
            peer.level.store(level, Ordering::Relaxed);
            peer.reconnect_now();
        }
    }

    fn note_removed(&self, by: NodeId) {
        if !self.removed.swap(true, Ordering::Relaxed) {
            tracing::error!(target: "security", %by, "this node was removed from the cluster");
        }
    }

    fn notify_watchers(&self, node: NodeId, hint: PeerEvent) {
        let watchers = self.watchers.read().clone();
        for watcher in watchers {
            watcher(node, hint);
        }
    }

    /// Returns whether another refusal may be logged. Unauthenticated clients must not flood the
    /// log.
    fn may_log_refusal(&self) -> bool {
        let minute = self.env.clock.monotonic().as_secs() / 60;
        let mut refusals_logged = self.refusals_logged.lock();
        if refusals_logged.0 != minute {
            *refusals_logged = (minute, 0);
        }
        refusals_logged.1 += 1;
        refusals_logged.1 <= MAX_REFUSALS_LOGGED_PER_MINUTE
    }
}

impl Network for Links {
    fn request(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<Result<Bytes, LinkError>> {
        let peer = self.inner.peers.read().get(&to).cloned();
        let env = self.inner.env.clone();
        Box::pin(async move {
            match peer {
                Some(peer) => {
                    peer.channel(service.class()).request(&env, service, request, timeout).await
                }
                None => Err(LinkError::Unreachable(to, "it is not a member of the cluster".into())),
            }
        })
    }

    fn serve(&self, service: Service, handler: Arc<dyn RequestHandler>) {
        self.inner.handlers.write().insert(service, handler);
    }

    fn peers(&self) -> Vec<PeerState> {
        self.inner.peers.read().values().map(|peer| peer.stats.lock().state()).collect()
    }

    fn recent_round_trip(&self, node: NodeId) -> Option<Duration> {
        self.inner.peers.read().get(&node)?.stats.lock().recent_round_trip()
    }

    fn watch(&self, watcher: PeerWatcher) {
        self.inner.watchers.write().push(watcher);
    }
}

#[cfg(test)]
pub(crate) mod tests;
