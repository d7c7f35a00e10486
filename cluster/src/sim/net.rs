//! The network between simulated nodes, with separate faults for each direction of a link.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;
use tokio::{runtime, sync::oneshot};

use super::SimDisk;
use crate::{
    NodeId,
    env::BoxFuture,
    network::{self, LinkError, Network, PeerState, RequestHandler, Service},
};

type RequestResult = Result<Bytes, LinkError>;

/// The behaviour of one direction of a link.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LinkConditions {
    /// Whether messages pass. A closed link drops them silently.
    pub open: bool,
    /// Whether messages are held. When this is cleared, they arrive at once and in order.
    pub clogged: bool,
    /// The fraction of messages that are lost.
    pub loss: f64,
    /// The fraction of requests that arrive twice.
    pub duplication: f64,
    /// The minimum and maximum latency. Messages can be reordered.
    pub delay: (Duration, Duration),
    /// The fraction of messages that take ten times as long.
    pub late: f64,
}

impl Default for LinkConditions {
    fn default() -> Self {
        let delay = (Duration::from_millis(1), Duration::from_millis(3));
        Self { open: true, clogged: false, loss: 0.0, duplication: 0.0, delay, late: 0.0 }
    }
}

/// A request and its response, as passed to a watcher.
pub struct Exchange<'a> {
    /// The requesting node.
    pub from: NodeId,
    /// The responding node.
    pub to: NodeId,
    pub service: Service,
    pub request: &'a Bytes,
    pub response: &'a Bytes,
}

type ExchangeWatcher = Arc<dyn Fn(&Exchange<'_>) + Send + Sync>;

/// A message in flight.
#[derive(Clone)]
enum Packet {
    Request {
        from: NodeId,
        to: NodeId,
        service: Service,
        body: Bytes,
        number: u64,
    },
    Response {
        from: NodeId,
        to: NodeId,
        response: RequestResult,
        number: u64,
    },
    /// Notifies the requester that no response will arrive.
    Broken {
        to: NodeId,
        number: u64,
    },
}

impl Packet {
    fn direction(&self) -> (NodeId, NodeId) {
        match self {
            Self::Request { from, to, .. } | Self::Response { from, to, .. } => (*from, *to),
            Self::Broken { to, .. } => (*to, *to),
        }
    }

    fn number(&self) -> u64 {
        match self {
            Self::Request { number, .. }
            | Self::Response { number, .. }
            | Self::Broken { number, .. } => *number,
        }
    }

    /// Returns the node that responds, or would have responded.
    fn responder(&self) -> NodeId {
        match self {
            Self::Request { to, .. } | Self::Broken { to, .. } => *to,
            Self::Response { from, .. } => *from,
        }
    }
}

/// The time after which a real link detects a silent peer and fails its pending requests.
const IDLE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The network endpoint of one incarnation of a node.
struct Endpoint {
    incarnation: u64,
    disk: SimDisk,
    runtime: runtime::Handle,
    handlers: BTreeMap<Service, Arc<dyn RequestHandler>>,
    watchers: Vec<network::PeerWatcher>,
}

struct FabricState {
    now: Duration,
    random: ChaCha12Rng,
    default_link: LinkConditions,
    links: BTreeMap<(NodeId, NodeId), LinkConditions>,
    endpoints: BTreeMap<NodeId, Endpoint>,
    in_flight: BTreeMap<(Duration, u64), Packet>,
    held: BTreeMap<(NodeId, NodeId), VecDeque<Packet>>,
    waiting: BTreeMap<u64, (NodeId, oneshot::Sender<RequestResult>)>,
    /// The requests that a process has received and not yet responded to.
    handling: BTreeMap<u64, NodeId>,
    next: u64,
    trace: DefaultHasher,
    counts: BTreeMap<&'static str, u64>,
    watcher: Option<ExchangeWatcher>,
}

/// All links between simulated nodes. Cheap to clone.
#[derive(Clone)]
pub struct SimFabric(Arc<Mutex<FabricState>>);

/// The network interface of one incarnation of a node on the [`SimFabric`].
pub struct SimNetwork {
    fabric: SimFabric,
    me: NodeId,
    incarnation: u64,
    disk: SimDisk,
}

impl FabricState {
    fn link(&self, way: (NodeId, NodeId)) -> LinkConditions {
        self.links.get(&way).copied().unwrap_or(self.default_link)
    }

    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    fn sample_delay(&mut self, link: &LinkConditions) -> Duration {
        let (shortest, longest) = link.delay;
        let micros = self.random.random_range(shortest..=longest.max(shortest)).as_micros();
        let time = Duration::from_micros(micros as u64);
        if self.random.random_bool(link.late) {
            self.count("message late");
            return time * 10;
        }
        time
    }

    /// Sends a message, subject to the faults of its link.
    fn send(&mut self, packet: Packet) {
        let link = self.link(packet.direction());
        if !link.open {
            self.count("message cut off");
            return self.schedule_failure(&packet);
        }
        if self.random.random_bool(link.loss) {
            self.count("message lost");
            return self.schedule_failure(&packet);
        }
        let is_request = matches!(packet, Packet::Request { .. });
        if is_request && self.random.random_bool(link.duplication) {
            self.count("message twice");
            let at = self.now + self.sample_delay(&link);
            self.schedule(at, packet.clone());
        }
        let at = self.now + self.sample_delay(&link);
        self.schedule(at, packet);
    }

    /// Fails the request after the idle timeout, because the request or its response was lost.
    fn schedule_failure(&mut self, packet: &Packet) {
        let (to, number) = (packet.responder(), packet.number());
        self.schedule(self.now + IDLE_TIMEOUT, Packet::Broken { to, number });
    }

    fn schedule(&mut self, at: Duration, packet: Packet) {
        self.next += 1;
        self.in_flight.insert((at, self.next), packet);
    }

    /// Returns the next message that is due.
    fn pop_due(&mut self) -> Option<Packet> {
        loop {
            let entry = self.in_flight.first_entry()?;
            if entry.key().0 > self.now {
                return None;
            }
            let packet = entry.remove();
            if matches!(packet, Packet::Broken { .. }) {
                return Some(packet);
            }
            let link = self.link(packet.direction());
            if !link.open {
                self.count("message cut off");
                self.schedule_failure(&packet);
            } else if link.clogged {
                self.count("message held back");
                self.held.entry(packet.direction()).or_default().push_back(packet);
            } else {
                return Some(packet);
            }
        }
    }

    fn add_to_trace(&mut self, what: impl Hash) {
        (self.now, what).hash(&mut self.trace);
    }
}

impl SimFabric {
    /// Creates a network without nodes. The seed determines the fate of each message.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(FabricState {
            now: Duration::ZERO,
            random: ChaCha12Rng::seed_from_u64(seed),
            default_link: LinkConditions::default(),
            links: BTreeMap::new(),
            endpoints: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            held: BTreeMap::new(),
            waiting: BTreeMap::new(),
            handling: BTreeMap::new(),
            next: 0,
            trace: DefaultHasher::new(),
            counts: BTreeMap::new(),
            watcher: None,
        })))
    }

    /// Sets the conditions of all links that have no override.
    pub fn set_default_link(&self, link: LinkConditions) {
        self.0.lock().default_link = link;
    }

    /// Returns the current conditions of one direction of a link.
    pub fn link(&self, from: NodeId, to: NodeId) -> LinkConditions {
        self.0.lock().link((from, to))
    }

    /// Changes one direction of a link. Held messages that may now pass arrive immediately.
    pub fn change(&self, from: NodeId, to: NodeId, change: impl FnOnce(&mut LinkConditions)) {
        let mut state = self.0.lock();
        let mut link = state.link((from, to));
        change(&mut link);
        state.links.insert((from, to), link);
        if !link.clogged {
            let now = state.now;
            for packet in state.held.remove(&(from, to)).unwrap_or_default() {
                state.schedule(now, packet);
            }
        }
    }

    /// Restores the default conditions on all links.
    pub fn heal(&self) {
        let mut state = self.0.lock();
        state.links.clear();
        let now = state.now;
        for packet in std::mem::take(&mut state.held).into_values().flatten() {
            state.schedule(now, packet);
        }
    }

    /// Returns the number of message faults, by kind.
    pub fn counts(&self) -> BTreeMap<&'static str, u64> {
        self.0.lock().counts.clone()
    }

    /// Returns a hash of all network events, for comparing runs.
    pub fn trace(&self) -> u64 {
        self.0.lock().trace.finish()
    }

    /// Calls `watcher` for each response when it leaves its node.
    pub fn watch(&self, watcher: impl Fn(&Exchange<'_>) + Send + Sync + 'static) {
        self.0.lock().watcher = Some(Arc::new(watcher));
    }

    /// Attaches a new incarnation of a node. Requests to an earlier incarnation get no response.
    pub(super) fn attach(
        &self,
        me: NodeId,
        disk: &SimDisk,
        runtime: &runtime::Handle,
    ) -> SimNetwork {
        let mut state = self.0.lock();
        state.next += 1;
        let incarnation = state.next;
        let (disk, runtime) = (disk.clone(), runtime.clone());
        let end = Endpoint {
            incarnation,
            disk: disk.clone(),
            runtime,
            handlers: BTreeMap::new(),
            watchers: Vec::new(),
        };
        state.endpoints.insert(me, end);
        SimNetwork { fabric: self.clone(), me, incarnation, disk }
    }

    /// Detaches a node whose process has exited.
    pub(super) fn detach(&self, me: NodeId) {
        let mut state = self.0.lock();
        state.endpoints.remove(&me);
        state.waiting.retain(|_, (node, _)| *node != me);
        let handling = std::mem::take(&mut state.handling);
        let (gone, rest): (BTreeMap<_, _>, _) =
            handling.into_iter().partition(|(_, node)| *node == me);
        state.handling = rest;
        let at = state.now + IDLE_TIMEOUT;
        for (number, to) in gone {
            state.schedule(at, Packet::Broken { to, number });
        }
    }

    /// Notifies all connected peers immediately that the node's host refuses connections.
    pub(super) fn report_process_exit(&self, gone: NodeId) {
        let state = self.0.lock();
        for (me, end) in &state.endpoints {
            if state.link((*me, gone)).open && state.link((gone, *me)).open {
                let watchers = end.watchers.clone();
                // The watchers run in the node's own process, like all its other code.
                end.runtime.spawn(async move {
                    watchers.iter().for_each(|watcher| watcher(gone, network::PeerEvent::Died));
                });
            }
        }
    }

    /// Advances the time and delivers the messages that are due.
    pub(super) fn deliver(&self, now: Duration) {
        self.0.lock().now = now;
        loop {
            let Some(packet) = self.0.lock().pop_due() else { return };
            match packet {
                Packet::Request { from, to, service, body, number } => {
                    self.deliver_request(from, to, service, body, number);
                }
                Packet::Broken { to, number } => {
                    let waiting = self.0.lock().waiting.remove(&number);
                    if let Some((_, waiting)) = waiting {
                        let _ =
                            waiting.send(Err(LinkError::Lost(to, "the link was silent".into())));
                    }
                }
                Packet::Response { from, response, number, .. } => {
                    let waiting = {
                        let mut state = self.0.lock();
                        let len = response.as_ref().map(Bytes::len).map_err(drop);
                        state.add_to_trace((from, number, len));
                        state.waiting.remove(&number)
                    };
                    if let Some((_, waiting)) = waiting {
                        let _ = waiting.send(response);
                    }
                }
            }
        }
    }

    fn deliver_request(
        &self,
        from: NodeId,
        to: NodeId,
        service: Service,
        body: Bytes,
        number: u64,
    ) {
        let mut state = self.0.lock();
        state.add_to_trace((from, to, service, number, &body));
        let refuse = |state: &mut FabricState, error| {
            state.send(Packet::Response { from: to, to: from, response: Err(error), number });
        };
        let Some(end) = state.endpoints.get(&to) else {
            // The host refuses the connection, because no process is listening.
            let error = LinkError::Unreachable(to, "connection refused".into());
            return refuse(&mut state, error);
        };
        let Some(handler) = end.handlers.get(&service).cloned() else {
            let error = LinkError::Refused(to, "nobody serves that".into());
            return refuse(&mut state, error);
        };
        let (runtime, incarnation, disk) = (end.runtime.clone(), end.incarnation, end.disk.clone());
        state.handling.insert(number, to);
        drop(state);
        let fabric = self.clone();
        runtime.spawn(async move {
            let outcome = handler.handle(from, body.clone()).await;
            fabric.send_response(
                ActiveRequest { from, to, service, body, number, incarnation, disk },
                outcome,
            );
        });
    }

    fn send_response(&self, active: ActiveRequest, outcome: Result<Bytes, String>) {
        let ActiveRequest { from, to, service, body, number, incarnation, disk } = active;
        {
            let mut state = self.0.lock();
            // The power may have failed while the request was being handled.
            if disk.is_off()
                || state.endpoints.get(&to).is_none_or(|end| end.incarnation != incarnation)
            {
                return;
            }
            state.handling.remove(&number);
        }
        let watcher = self.0.lock().watcher.clone();
        if let (Some(watcher), Ok(response)) = (watcher, &outcome) {
            watcher(&Exchange { from, to, service, request: &body, response });
        }
        let response = outcome.map_err(|reason| LinkError::Refused(to, reason));
        self.0.lock().send(Packet::Response { from: to, to: from, response, number });
    }
}

/// A request that is being handled.
struct ActiveRequest {
    from: NodeId,
    to: NodeId,
    service: Service,
    body: Bytes,
    number: u64,
    incarnation: u64,
    disk: SimDisk,
}

impl SimNetwork {
    fn send(&self, to: NodeId, service: Service, body: Bytes) -> oneshot::Receiver<RequestResult> {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.fabric.0.lock();
        state.next += 1;
        let (number, from) = (state.next, self.me);
        state.waiting.insert(number, (from, sender));
        let alive =
            state.endpoints.get(&from).is_some_and(|end| end.incarnation == self.incarnation);
        if alive && !self.disk.is_off() {
            state.send(Packet::Request { from, to, service, body, number });
        }
        receiver
    }
}

impl Network for SimNetwork {
    fn request(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<RequestResult> {
        let network = Self { fabric: self.fabric.clone(), disk: self.disk.clone(), ..*self };
        Box::pin(async move {
            let response = network.send(to, service, request);
            match tokio::time::timeout(timeout, response).await {
                Ok(Ok(response)) => response,
                Ok(Err(_)) => Err(LinkError::Lost(to, "the connection broke".into())),
                Err(_) => Err(LinkError::Lost(to, "it takes too long".into())),
            }
        })
    }

    fn serve(&self, service: Service, handler: Arc<dyn RequestHandler>) {
        if let Some(end) = self.fabric.0.lock().endpoints.get_mut(&self.me)
            && end.incarnation == self.incarnation
        {
            end.handlers.insert(service, handler);
        }
    }

    fn peers(&self) -> Vec<PeerState> {
        let state = self.fabric.0.lock();
        let peer = |node: NodeId| {
            let (outbound, inbound) = (state.link((self.me, node)), state.link((node, self.me)));
            let passes = |link: LinkConditions| link.open && !link.clogged;
            let reachable =
                passes(outbound) && passes(inbound) && state.endpoints.contains_key(&node);
            PeerState {
                node,
                reachable,
                round_trip: reachable.then_some(outbound.delay.1 + inbound.delay.1),
                since: Duration::ZERO,
                clock_difference: None,
                problem: (!reachable).then(|| "no answer".into()),
            }
        };
        let known = state.endpoints.keys().chain(state.links.keys().map(|(from, _)| from));
        let others: BTreeSet<_> = known.filter(|id| **id != self.me).collect();
        others.into_iter().map(|id| peer(*id)).collect()
    }

    fn watch(&self, watcher: network::PeerWatcher) {
        if let Some(end) = self.fabric.0.lock().endpoints.get_mut(&self.me)
            && end.incarnation == self.incarnation
        {
            end.watchers.push(watcher);
        }
    }
}
