//! Test support: nodes with real links over loopback, and a proxy that injects faults.

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicUsize, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use crate::{
    Environment, NodeId,
    ca::{CertificateAuthority, NodeKey, VALIDITY},
    env::{BoxFuture, Clock, Timestamp},
    link::{LinkOptions, LinkTiming, Links, Peer},
    network::{LinkError, Network, RequestHandler, Service},
};

pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// A wall clock with an offset in milliseconds.
struct SkewedClock(Arc<dyn Clock>, i64);

impl Clock for SkewedClock {
    fn now(&self) -> Timestamp {
        Timestamp(self.0.now().0.saturating_add_signed(self.1))
    }

    fn monotonic(&self) -> Duration {
        self.0.monotonic()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<()> {
        self.0.sleep(duration)
    }
}

pub(crate) fn skewed_env(by: i64) -> Environment {
    let mut env = Environment::real();
    env.clock = Arc::new(SkewedClock(env.clock, by));
    env
}

pub(crate) fn authority() -> CertificateAuthority {
    CertificateAuthority::generate("Example", Environment::real().clock.now()).unwrap()
}

/// Echoes requests and counts them.
#[derive(Default)]
pub(crate) struct Echo {
    pub(crate) seen: AtomicUsize,
}

impl RequestHandler for Echo {
    fn handle(&self, _: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        self.seen.fetch_add(1, Ordering::SeqCst);
        Box::pin(async move {
            match &request[..] {
                b"refuse" => Err("no".into()),
                b"explain" => Err("ä".repeat(1 << 20)),
                b"never" => std::future::pending().await,
                _ => Ok(request),
            }
        })
    }
}

pub(crate) fn timing() -> LinkTiming {
    LinkTiming {
        ping_interval: Duration::from_millis(20),
        handshake_timeout: Duration::from_secs(2),
        ..LinkTiming::default()
    }
}

/// Returns the timing for tests of the idle timeout. Other tests must not use it, because a descheduled thread can exceed it.
pub(crate) fn short_idle_timeout() -> LinkTiming {
    LinkTiming { idle_timeout: Duration::from_millis(300), ..timing() }
}

pub(crate) struct NodeBuilder<'a> {
    pub(crate) authority: &'a CertificateAuthority,
    pub(crate) env: Environment,
    pub(crate) validity: Duration,
    pub(crate) timing: LinkTiming,
    pub(crate) key: NodeKey,
}

impl<'a> NodeBuilder<'a> {
    pub(crate) fn new(authority: &'a CertificateAuthority) -> Self {
        let key = NodeKey::generate().unwrap();
        Self { authority, env: Environment::real(), validity: VALIDITY, timing: timing(), key }
    }

    pub(crate) async fn build(self, number: u64) -> TestNode {
        let id = NodeId(number);
        let now = Environment::real().clock.now();
        let certified =
            self.authority.issue_certificate(self.key.public_key(), id, now, self.validity);
        let options = LinkOptions {
            id,
            key: self.key.clone(),
            certificate: certified.unwrap(),
            ca_certificates: vec![self.authority.certificate_der().to_vec()],
            listener: TcpListener::bind("127.0.0.1:0").await.unwrap(),
            level: 2,
            timing: self.timing,
        };
        let links = Links::start(self.env, options).unwrap();
        let echo = Arc::new(Echo::default());
        for service in [Service::RAFT, Service::STORE, Service::BODIES] {
            links.serve(service, Arc::clone(&echo) as _);
        }
        TestNode { id, key: self.key, links, echo }
    }
}

pub(crate) struct TestNode {
    pub(crate) id: NodeId,
    pub(crate) key: NodeKey,
    pub(crate) links: Links,
    pub(crate) echo: Arc<Echo>,
}

impl TestNode {
    pub(crate) fn address(&self) -> SocketAddr {
        self.links.local_addr()
    }

    pub(crate) fn peer(&self) -> Peer {
        self.peer_at(self.address())
    }

    pub(crate) fn peer_at(&self, address: SocketAddr) -> Peer {
        let addresses = vec![address.to_string()];
        Peer { node: self.id, addresses, key: self.key.public_key_hash(), removed: false }
    }

    pub(crate) async fn request(&self, to: NodeId, request: &[u8]) -> Result<Bytes, LinkError> {
        let request = Bytes::copy_from_slice(request);
        self.links.request(to, Service::STORE, request, REQUEST_TIMEOUT).await
    }

    /// Waits until a connection attempt to `node` has failed, and returns the reason.
    pub(crate) async fn wait_for_link_error(&self, node: NodeId) -> String {
        eventually("a problem", || {
            let state = self.links.peers().into_iter().find(|state| state.node == node)?;
            state.problem.filter(|problem| !state.reachable && problem != "not connected yet")
        })
        .await
    }
}

/// Starts `count` nodes and waits until they are fully connected.
pub(crate) async fn nodes(authority: &CertificateAuthority, count: u64) -> Vec<TestNode> {
    let mut nodes = Vec::new();
    for number in 1..=count {
        nodes.push(NodeBuilder::new(authority).build(number).await);
    }
    introduce(&nodes);
    wait_until("all links", || nodes.iter().all(|node| node.links.all_up())).await;
    nodes
}

pub(crate) fn introduce(nodes: &[TestNode]) {
    for node in nodes {
        node.links.set_peers(nodes.iter().map(TestNode::peer).collect());
    }
}

/// Waits until `probe` returns a value.
pub(crate) async fn eventually<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    for _ in 0..2000 {
        if let Some(found) = probe() {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("waited in vain for {what}");
}

pub(crate) async fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    eventually(what, || holds().then_some(())).await;
}

/// The proxy forwards data unchanged.
pub(crate) const PASS: u8 = 0;
/// The proxy reads all data and forwards none.
pub(crate) const BLACK_HOLE: u8 = 1;
/// The proxy flips a bit in each chunk.
pub(crate) const FLIP_BIT: u8 = 2;
/// The proxy sends each chunk twice.
pub(crate) const DUPLICATE: u8 = 3;

/// A TCP proxy between two nodes that records traffic and injects faults.
pub(crate) struct FaultProxy {
    pub(crate) address: SocketAddr,
    pub(crate) fault: Arc<AtomicU8>,
    pub(crate) seen: Arc<Mutex<Vec<u8>>>,
}

impl FaultProxy {
    pub(crate) async fn start(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (fault, seen) = (Arc::new(AtomicU8::new(PASS)), Arc::new(Mutex::new(Vec::new())));
        let (task_fault, task_seen) = (Arc::clone(&fault), Arc::clone(&seen));
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let Ok(far) = TcpStream::connect(target).await else { continue };
                let (near_read, near_write) = near.into_split();
                let (far_read, far_write) = far.into_split();
                for (read, write) in [(near_read, far_write), (far_read, near_write)] {
                    let (fault, seen) = (Arc::clone(&task_fault), Arc::clone(&task_seen));
                    tokio::spawn(forward(read, write, fault, seen));
                }
            }
        });
        Self { address, fault, seen }
    }

    pub(crate) fn set_fault(&self, fault: u8) {
        self.fault.store(fault, Ordering::SeqCst);
    }
}

/// Starts two nodes. The first uses `timing` and reaches the second only through the proxy.
pub(crate) async fn with_proxy(timing: LinkTiming) -> (Vec<TestNode>, FaultProxy) {
    let authority = authority();
    let first = NodeBuilder { timing, ..NodeBuilder::new(&authority) }.build(1).await;
    let second = NodeBuilder::new(&authority).build(2).await;
    let proxy = FaultProxy::start(second.address()).await;
    first.links.set_peers(vec![second.peer_at(proxy.address)]);
    second.links.set_peers(vec![first.peer()]);
    wait_until("the link", || first.links.all_up()).await;
    first.request(NodeId(2), b"x").await.unwrap();
    (vec![first, second], proxy)
}

/// Waits until requests succeed again.
pub(crate) async fn wait_for_recovery(node: &TestNode, to: NodeId) {
    for _ in 0..2000 {
        if node.request(to, b"again").await.is_ok() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    panic!("{to} does not answer again");
}

async fn forward(
    mut read: tokio::net::tcp::OwnedReadHalf,
    mut write: tokio::net::tcp::OwnedWriteHalf,
    fault: Arc<AtomicU8>,
    seen: Arc<Mutex<Vec<u8>>>,
) {
    let mut buffer = vec![0; 64 << 10];
    while let Ok(n @ 1..) = read.read(&mut buffer).await {
        let chunk = &mut buffer[..n];
        seen.lock().extend_from_slice(chunk);
        let times = match fault.load(Ordering::SeqCst) {
            BLACK_HOLE => 0,
            DUPLICATE => 2,
            FLIP_BIT => {
                chunk[n / 2] ^= 0x10;
                1
            }
            _ => 1,
        };
        for _ in 0..times {
            if write.write_all(chunk).await.is_err() {
                return;
            }
        }
    }
}
