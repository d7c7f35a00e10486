//! A user-space TCP proxy that makes the links between nodes slow, lossy, bandwidth-limited or
//! partitioned, for each pair of nodes and direction. It is used because the kernel cannot be
//! relied on to delay packets.
//!
//! TCP turns a lost packet into a wait for its retransmission, which [`LinkConditions::stall`]
//! simulates. [`LinkConditions::blackhole`] silently blocks all traffic, like a cut cable, whereas
//! [`LinkProxy::reset`] aborts connections with an error.

use std::{
    collections::HashMap,
    net::{SocketAddr, TcpListener as StdListener, TcpStream as StdStream},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result};
use tokio::{
    net::{TcpListener, TcpSocket, TcpStream},
    runtime::Runtime,
    sync::watch,
};

mod pump;
mod socket_owner;

pub use socket_owner::NodePids;

/// The network conditions from one node to another.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct LinkConditions {
    /// The one-way delay.
    pub delay: Duration,
    /// The maximum random additional delay. Data is never reordered.
    pub jitter: Duration,
    /// The probability that a chunk of up to 16 KiB is delayed by
    /// [`LinkConditions::RETRANSMISSION_DELAY`], as if it had been lost.
    pub stall: f64,
    /// The bandwidth in bytes per second. Zero means unlimited.
    pub rate: u64,
    /// Whether all traffic is silently blocked.
    pub blackhole: bool,
}

impl LinkConditions {
    /// The delay that a lost packet causes, which is the usual minimum retransmission timeout on
    /// Linux.
    pub const RETRANSMISSION_DELAY: Duration = Duration::from_millis(200);

    /// A link that silently blocks all traffic.
    pub const BLACKHOLE: Self = Self {
        delay: Duration::ZERO,
        jitter: Duration::ZERO,
        stall: 0.0,
        rate: 0,
        blackhole: true,
    };

    /// Returns a link with this delay and jitter.
    pub fn slow(delay: Duration, jitter: Duration) -> Self {
        Self { delay, jitter, ..Self::default() }
    }
}

/// Creates the proxy's outgoing sockets, for example in another network namespace.
pub type SocketFactory = Arc<dyn Fn() -> std::io::Result<StdStream> + Send + Sync>;

/// Identifies the node that opened a connection to the proxy.
#[derive(Clone)]
pub enum ConnectionSource {
    /// All connections come from this node.
    Node(usize),
    /// The source is the process that owns the other end of the connection. Connections from
    /// unknown processes are forwarded without faults.
    Process(NodePids),
}

/// The node number for unknown processes, such as a joining node. Their link is never degraded.
const UNKNOWN_NODE: usize = usize::MAX;

/// The conditions of a link and the number of resets so far. Each reset aborts the open
/// connections.
type LinkState = (LinkConditions, u64);

/// The proxy for all links of a cluster. Dropping it closes all connections.
pub struct LinkProxy {
    runtime: Option<Runtime>,
    links: Arc<LinkTable>,
    /// The delays that links have even when they are healthy.
    base_delays: Mutex<HashMap<(usize, usize), Duration>>,
}

#[derive(Default)]
pub(crate) struct LinkTable(Mutex<HashMap<(usize, usize), watch::Sender<LinkState>>>);

impl LinkTable {
    fn with<T>(
        &self,
        from: usize,
        to: usize,
        act: impl FnOnce(&watch::Sender<LinkState>) -> T,
    ) -> T {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        act(all
            .entry((from, to))
            .or_insert_with(|| watch::channel((LinkConditions::default(), 0)).0))
    }

    fn watch(&self, from: usize, to: usize) -> watch::Receiver<LinkState> {
        self.with(from, to, watch::Sender::subscribe)
    }
}

impl LinkProxy {
    /// Creates a proxy without any listeners.
    pub fn new() -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("relay")
            .enable_all()
            .build()?;
        Ok(Self { runtime: Some(runtime), links: Arc::default(), base_delays: Mutex::default() })
    }

    /// Forwards the connections on `listener` to `target`, which is node `to`. If `socket` is
    /// given, it creates the outgoing sockets.
    pub fn serve(
        &self,
        listener: StdListener,
        source: ConnectionSource,
        to: usize,
        target: SocketAddr,
        socket: Option<SocketFactory>,
    ) -> Result<()> {
        listener.set_nonblocking(true)?;
        let runtime = self.runtime.as_ref().context("the relay has ended")?;
        let _inside = runtime.enter();
        let listener = TcpListener::from_std(listener)?;
        let links = self.links.clone();
        runtime.spawn(async move {
            while let Ok((stream, peer)) = listener.accept().await {
                let Ok(local_addr) = stream.local_addr() else { continue };
                let from = match &source {
                    ConnectionSource::Node(node) => Some(*node),
                    ConnectionSource::Process(pids) => pids.owner(peer, local_addr),
                };
                let (links, socket) = (links.clone(), socket.clone());
                tokio::spawn(async move {
                    let _ = proxy_connection(&links, stream, from, to, target, socket).await;
                });
            }
        });
        Ok(())
    }

    /// Sets the conditions from `from` to `to`, including those of open connections.
    pub fn set(&self, from: usize, to: usize, link: LinkConditions) {
        let link = self.with_base_delay((from, to), link);
        self.links.with(from, to, |state| state.send_modify(|state| state.0 = link));
    }

    /// Sets the conditions in both directions between two nodes.
    pub fn set_both(&self, one: usize, other: usize, link: LinkConditions) {
        self.set(one, other, link);
        self.set(other, one, link);
    }

    /// Gives the link between two nodes a permanent one-way delay, to which faults add.
    pub fn set_base_delay(&self, one: usize, other: usize, delay: Duration) {
        let both = [((one, other), delay), ((other, one), delay)];
        self.base_delays.lock().unwrap_or_else(PoisonError::into_inner).extend(both);
        self.set_both(one, other, LinkConditions::default());
    }

    fn with_base_delay(&self, pair: (usize, usize), link: LinkConditions) -> LinkConditions {
        let all = self.base_delays.lock().unwrap_or_else(PoisonError::into_inner);
        LinkConditions { delay: link.delay + all.get(&pair).copied().unwrap_or_default(), ..link }
    }

    /// Aborts the open connections between two nodes.
    pub fn reset(&self, one: usize, other: usize) {
        for (from, to) in [(one, other), (other, one)] {
            self.links.with(from, to, |state| state.send_modify(|state| state.1 += 1));
        }
    }

    /// Aborts the open connections to a node whose source is unknown.
    pub fn reset_unattributed(&self, to: usize) {
        self.reset(UNKNOWN_NODE, to);
    }

    /// Restores the default conditions on all links.
    pub fn heal(&self) {
        let all = self.links.0.lock().unwrap_or_else(PoisonError::into_inner);
        for (pair, state) in all.iter() {
            let healthy = self.with_base_delay(*pair, LinkConditions::default());
            state.send_modify(|state| state.0 = healthy);
        }
    }
}

impl Drop for LinkProxy {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Forwards one connection until it closes.
async fn proxy_connection(
    links: &LinkTable,
    downstream: TcpStream,
    from: Option<usize>,
    to: usize,
    target: SocketAddr,
    socket: Option<SocketFactory>,
) -> Result<()> {
    downstream.set_nodelay(true)?;
    let from = from.unwrap_or(UNKNOWN_NODE);
    let (mut forward, mut reverse) = (links.watch(from, to), links.watch(to, from));
    let resets = (forward.borrow().1, reverse.borrow().1);
    // The TCP handshake needs both directions.
    forward.wait_for(|state| !state.0.blackhole).await?;
    reverse.wait_for(|state| !state.0.blackhole).await?;
    let upstream = match socket {
        None => TcpStream::connect(target).await?,
        Some(make) => {
            let made = tokio::task::spawn_blocking(move || make()).await??;
            made.set_nonblocking(true)?;
            TcpSocket::from_std_stream(made).connect(target).await?
        }
    };
    upstream.set_nodelay(true)?;
    pump::copy_bidirectional(downstream, upstream, forward, reverse, resets).await;
    Ok(())
}

#[cfg(test)]
mod tests;
