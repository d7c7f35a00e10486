//! The network between simulated nodes, with separate faults for each direction of a link.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha12Rng;
use tokio::{runtime, sync::oneshot};

use super::SimDisk;
use crate::{
    NodeId,
    env::BoxFuture,
    network::{self, Handler, LinkError, Network, PeerState, Service},
};

type Answer = Result<Bytes, LinkError>;

/// The behaviour of one direction of a link.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Link {
    /// Whether messages pass. A closed link drops them silently.
    pub open: bool,
    /// Whether messages are held. When this is cleared, they arrive at once and in order.
    pub clogged: bool,
    /// The fraction of messages that are lost.
    pub loss: f64,
    /// The fraction of requests that arrive twice.
    pub twice: f64,
    /// The minimum and maximum latency. Messages can be reordered.
    pub delay: (Duration, Duration),
    /// The fraction of messages that take ten times as long.
    pub late: f64,
}

impl Default for Link {
    fn default() -> Self {
        let delay = (Duration::from_millis(1), Duration::from_millis(3));
        Self { open: true, clogged: false, loss: 0.0, twice: 0.0, delay, late: 0.0 }
    }
}

/// A request and its response, as passed to a watcher.
pub struct Exchange<'a> {
    /// The requesting node.
    pub from: NodeId,
    /// The responding node.
    pub to: NodeId,
    pub service: Service,
    pub question: &'a Bytes,
    pub answer: &'a Bytes,
}

type Watcher = Arc<dyn Fn(&Exchange<'_>) + Send + Sync>;

/// A message in flight.
#[derive(Clone)]
enum Parcel {
    Question {
        from: NodeId,
        to: NodeId,
        service: Service,
        body: Bytes,
        number: u64,
    },
    Answer {
        from: NodeId,
        to: NodeId,
        answer: Answer,
        number: u64,
    },
    /// Notifies the requester that no response will arrive.
    Broken {
        to: NodeId,
        number: u64,
    },
}

impl Parcel {
    fn way(&self) -> (NodeId, NodeId) {
        match self {
            Self::Question { from, to, .. } | Self::Answer { from, to, .. } => (*from, *to),
            Self::Broken { to, .. } => (*to, *to),
        }
    }

    fn number(&self) -> u64 {
        match self {
            Self::Question { number, .. }
            | Self::Answer { number, .. }
            | Self::Broken { number, .. } => *number,
        }
    }

    /// Returns the node that responds, or would have responded.
    fn answerer(&self) -> NodeId {
        match self {
            Self::Question { to, .. } | Self::Broken { to, .. } => *to,
            Self::Answer { from, .. } => *from,
        }
    }
}

/// The time after which a real link detects a silent peer and fails its pending requests.
const SILENCE: Duration = Duration::from_millis(1_500);

/// The network endpoint of one incarnation of a node.
struct End {
    life: u64,
    disk: SimDisk,
    runtime: runtime::Handle,
    handlers: BTreeMap<Service, Arc<dyn Handler>>,
    watchers: Vec<network::Watcher>,
}

struct State {
    now: Duration,
    random: ChaCha12Rng,
    usual: Link,
    links: BTreeMap<(NodeId, NodeId), Link>,
    ends: BTreeMap<NodeId, End>,
    under_way: BTreeMap<(Duration, u64), Parcel>,
    held: BTreeMap<(NodeId, NodeId), VecDeque<Parcel>>,
    asking: BTreeMap<u64, (NodeId, oneshot::Sender<Answer>)>,
    /// The requests that a process has received and not yet responded to.
    answering: BTreeMap<u64, NodeId>,
    next: u64,
    trace: DefaultHasher,
    counts: BTreeMap<&'static str, u64>,
    watcher: Option<Watcher>,
}

/// All links between simulated nodes. Cheap to clone.
#[derive(Clone)]
pub struct Wires(Arc<Mutex<State>>);

/// The network interface of one incarnation of a node on the [`SimFabric`].
pub struct SimNetwork {
    wires: Wires,
    me: NodeId,
    life: u64,
    disk: SimDisk,
}

impl State {
    fn link(&self, way: (NodeId, NodeId)) -> Link {
        self.links.get(&way).copied().unwrap_or(self.usual)
    }

    fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    fn travel(&mut self, link: &Link) -> Duration {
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
    fn send(&mut self, parcel: Parcel) {
        let link = self.link(parcel.way());
        if !link.open {
            self.count("message cut off");
            return self.broken(&parcel);
        }
        if self.random.random_bool(link.loss) {
            self.count("message lost");
            return self.broken(&parcel);
        }
        let question = matches!(parcel, Parcel::Question { .. });
        if question && self.random.random_bool(link.twice) {
            self.count("message twice");
            let at = self.now + self.travel(&link);
            self.put(at, parcel.clone());
        }
        let at = self.now + self.travel(&link);
        self.put(at, parcel);
    }

    /// Fails the request after the idle timeout, because the request or its response was lost.
    fn broken(&mut self, parcel: &Parcel) {
        let (to, number) = (parcel.answerer(), parcel.number());
        self.put(self.now + SILENCE, Parcel::Broken { to, number });
    }

    fn put(&mut self, at: Duration, parcel: Parcel) {
        self.next += 1;
        self.under_way.insert((at, self.next), parcel);
    }

    /// Returns the next message that is due.
    fn due(&mut self) -> Option<Parcel> {
        loop {
            let entry = self.under_way.first_entry()?;
            if entry.key().0 > self.now {
                return None;
            }
            let parcel = entry.remove();
            if matches!(parcel, Parcel::Broken { .. }) {
                return Some(parcel);
            }
            let link = self.link(parcel.way());
            if !link.open {
                self.count("message cut off");
                self.broken(&parcel);
            } else if link.clogged {
                self.count("message held back");
                self.held.entry(parcel.way()).or_default().push_back(parcel);
            } else {
                return Some(parcel);
            }
        }
    }

    fn note(&mut self, what: impl Hash) {
        (self.now, what).hash(&mut self.trace);
    }
}

impl Wires {
    /// Creates a network without nodes. The seed determines the fate of each message.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(State {
            now: Duration::ZERO,
            random: ChaCha12Rng::seed_from_u64(seed),
            usual: Link::default(),
            links: BTreeMap::new(),
            ends: BTreeMap::new(),
            under_way: BTreeMap::new(),
            held: BTreeMap::new(),
            asking: BTreeMap::new(),
            answering: BTreeMap::new(),
            next: 0,
            trace: DefaultHasher::new(),
            counts: BTreeMap::new(),
            watcher: None,
        })))
    }

    /// Sets the conditions of all links that have no override.
    pub fn set_usual(&self, link: Link) {
        self.0.lock().usual = link;
    }

    /// Returns the current conditions of one direction of a link.
    pub fn link(&self, from: NodeId, to: NodeId) -> Link {
        self.0.lock().link((from, to))
    }

    /// Changes one direction of a link. Held messages that may now pass arrive immediately.
    pub fn change(&self, from: NodeId, to: NodeId, change: impl FnOnce(&mut Link)) {
        let mut state = self.0.lock();
        let mut link = state.link((from, to));
        change(&mut link);
        state.links.insert((from, to), link);
        if !link.clogged {
            let now = state.now;
            for parcel in state.held.remove(&(from, to)).unwrap_or_default() {
                state.put(now, parcel);
            }
        }
    }

    /// Restores the default conditions on all links.
    pub fn heal(&self) {
        let mut state = self.0.lock();
        state.links.clear();
        let now = state.now;
        for parcel in std::mem::take(&mut state.held).into_values().flatten() {
            state.put(now, parcel);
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
        let life = state.next;
        let (disk, runtime) = (disk.clone(), runtime.clone());
        let end = End {
            life,
            disk: disk.clone(),
            runtime,
            handlers: BTreeMap::new(),
            watchers: Vec::new(),
        };
        state.ends.insert(me, end);
        SimNetwork { wires: self.clone(), me, life, disk }
    }

    /// Detaches a node whose process has exited.
    pub(super) fn detach(&self, me: NodeId) {
        let mut state = self.0.lock();
        state.ends.remove(&me);
        state.asking.retain(|_, (node, _)| *node != me);
        let answering = std::mem::take(&mut state.answering);
        let (gone, rest): (BTreeMap<_, _>, _) =
            answering.into_iter().partition(|(_, node)| *node == me);
        state.answering = rest;
        let at = state.now + SILENCE;
        for (number, to) in gone {
            state.put(at, Parcel::Broken { to, number });
        }
    }

    /// Notifies all connected peers immediately that the node's host refuses connections.
    pub(super) fn refuse(&self, gone: NodeId) {
        let state = self.0.lock();
        for (me, end) in &state.ends {
            if state.link((*me, gone)).open && state.link((gone, *me)).open {
                let watchers = end.watchers.clone();
                // The watchers run in the node's own process, like all its other code.
                end.runtime.spawn(async move {
                    watchers.iter().for_each(|watcher| watcher(gone, network::Hint::Died));
                });
            }
        }
    }

    /// Advances the time and delivers the messages that are due.
    pub(super) fn deliver(&self, now: Duration) {
        self.0.lock().now = now;
        loop {
            let Some(parcel) = self.0.lock().due() else { return };
            match parcel {
                Parcel::Question { from, to, service, body, number } => {
                    self.question(from, to, service, body, number);
                }
                Parcel::Broken { to, number } => {
                    let asking = self.0.lock().asking.remove(&number);
                    if let Some((_, asking)) = asking {
                        let _ = asking.send(Err(LinkError::Lost(to, "the link was silent".into())));
                    }
                }
                Parcel::Answer { from, answer, number, .. } => {
                    let asking = {
                        let mut state = self.0.lock();
                        let len = answer.as_ref().map(Bytes::len).map_err(drop);
                        state.note((from, number, len));
                        state.asking.remove(&number)
                    };
                    if let Some((_, asking)) = asking {
                        let _ = asking.send(answer);
                    }
                }
            }
        }
    }

    fn question(&self, from: NodeId, to: NodeId, service: Service, body: Bytes, number: u64) {
        let mut state = self.0.lock();
        state.note((from, to, service, number, &body));
        let refuse = |state: &mut State, error| {
            state.send(Parcel::Answer { from: to, to: from, answer: Err(error), number });
        };
        let Some(end) = state.ends.get(&to) else {
            // The host refuses the connection, because no process is listening.
            let error = LinkError::Unreachable(to, "connection refused".into());
            return refuse(&mut state, error);
        };
        let Some(handler) = end.handlers.get(&service).cloned() else {
            let error = LinkError::Refused(to, "nobody serves that".into());
            return refuse(&mut state, error);
        };
        let (runtime, life, disk) = (end.runtime.clone(), end.life, end.disk.clone());
        state.answering.insert(number, to);
        drop(state);
        let wires = self.clone();
        runtime.spawn(async move {
            let outcome = handler.handle(from, body.clone()).await;
            wires.answer(Asked { from, to, service, body, number, life, disk }, outcome);
        });
    }

    fn answer(&self, asked: Asked, outcome: Result<Bytes, String>) {
        let Asked { from, to, service, body, number, life, disk } = asked;
        {
            let mut state = self.0.lock();
            // The power may have failed while the request was being handled.
            if disk.is_off() || state.ends.get(&to).is_none_or(|end| end.life != life) {
                return;
            }
            state.answering.remove(&number);
        }
        let watcher = self.0.lock().watcher.clone();
        if let (Some(watcher), Ok(answer)) = (watcher, &outcome) {
            watcher(&Exchange { from, to, service, question: &body, answer });
        }
        let answer = outcome.map_err(|reason| LinkError::Refused(to, reason));
        self.0.lock().send(Parcel::Answer { from: to, to: from, answer, number });
    }
}

/// A request that is being handled.
struct Asked {
    from: NodeId,
    to: NodeId,
    service: Service,
    body: Bytes,
    number: u64,
    life: u64,
    disk: SimDisk,
}

impl SimNetwork {
    fn send(&self, to: NodeId, service: Service, body: Bytes) -> oneshot::Receiver<Answer> {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.wires.0.lock();
        state.next += 1;
        let (number, from) = (state.next, self.me);
        state.asking.insert(number, (from, sender));
        let alive = state.ends.get(&from).is_some_and(|end| end.life == self.life);
        if alive && !self.disk.is_off() {
            state.send(Parcel::Question { from, to, service, body, number });
        }
        receiver
    }
}

impl Network for SimNetwork {
    fn ask(
        &self,
        to: NodeId,
        service: Service,
        question: Bytes,
        patience: Duration,
    ) -> BoxFuture<Answer> {
        let network = Self { wires: self.wires.clone(), disk: self.disk.clone(), ..*self };
        Box::pin(async move {
            let answer = network.send(to, service, question);
            match tokio::time::timeout(patience, answer).await {
                Ok(Ok(answer)) => answer,
                Ok(Err(_)) => Err(LinkError::Lost(to, "the connection broke".into())),
                Err(_) => Err(LinkError::Lost(to, "it takes too long".into())),
            }
        })
    }

    fn serve(&self, service: Service, handler: Arc<dyn Handler>) {
        if let Some(end) = self.wires.0.lock().ends.get_mut(&self.me)
            && end.life == self.life
        {
            end.handlers.insert(service, handler);
        }
    }

    fn peers(&self) -> Vec<PeerState> {
        let state = self.wires.0.lock();
        let peer = |node: NodeId| {
            let (there, back) = (state.link((self.me, node)), state.link((node, self.me)));
            let passes = |link: Link| link.open && !link.clogged;
            let reachable = passes(there) && passes(back) && state.ends.contains_key(&node);
            PeerState {
                node,
                reachable,
                round_trip: reachable.then_some(there.delay.1 + back.delay.1),
                since: Duration::ZERO,
                clock_difference: None,
                problem: (!reachable).then(|| "no answer".into()),
            }
        };
        let known = state.ends.keys().chain(state.links.keys().map(|(from, _)| from));
        let others: BTreeSet<_> = known.filter(|id| **id != self.me).collect();
        others.into_iter().map(|id| peer(*id)).collect()
    }

    fn watch(&self, watcher: network::Watcher) {
        if let Some(end) = self.wires.0.lock().ends.get_mut(&self.me)
            && end.life == self.life
        {
            end.watchers.push(watcher);
        }
    }
}
