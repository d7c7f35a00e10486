//! Simulated clients that write and read, and record their histories.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;

use super::{
    cluster::{RunningNode, SimCluster, ms},
    registers::Write,
};
use crate::{
    NodeId, ProposeError,
    sim::{
        Sequence,
        history::{Action, DeliveryTracker, History, Operation},
    },
};

const KEYS: u8 = 3;
/// How long a client waits for a node before it tries another.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a client retries a write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientRequest {
    Write(Write),
    /// A read after a read barrier, on any node.
    Read(u8),
    /// A read without a barrier, on the leader.
    LeaderRead(u8),
}

#[derive(Clone, Copy, Debug)]
enum Reply {
    /// The return time and the value read.
    Done(u64, Option<u64>),
    /// The request may or may not have taken effect.
    Failed,
}

struct InFlightRequest {
    request: ClientRequest,
    called: u64,
    started: Duration,
    since: Duration,
    at: Option<(NodeId, u64)>,
    reply: Arc<Mutex<Option<Reply>>>,
}

struct Client {
    id: u64,
    random: ChaCha12Rng,
    node: NodeId,
    next: Duration,
    in_flight: Option<InFlightRequest>,
}

/// All clients and their observations.
#[derive(Default)]
pub(super) struct Clients {
    clients: Vec<Client>,
    pub history: History<u8, u64>,
    pub deliveries: DeliveryTracker<u64>,
    pub done: BTreeMap<&'static str, u64>,
    /// The time of the last acknowledgement, followed by the longest interval without one.
    last_ack: Duration,
    pub longest_gap: Duration,
    serial: u64,
}

async fn perform(
    request: ClientRequest,
    running: RunningNode,
) -> Result<Option<u64>, ProposeError> {
    let RunningNode { group, view, .. } = running;
    match request {
        ClientRequest::Write(write) => {
            group.submit(write.encode()).await?;
            Ok(None)
        }
        ClientRequest::Read(key) => {
            group.read_barrier().await?;
            Ok(view.lock().values.get(&key).copied())
        }
        ClientRequest::LeaderRead(key) if group.leads() => {
            Ok(view.lock().values.get(&key).copied())
        }
        ClientRequest::LeaderRead(_) => Err(ProposeError::NotLeader { leader: None }),
    }
}

impl Client {
    fn new_request(
        &mut self,
        now: Duration,
        sequence: &Sequence,
        serial: &mut u64,
        nodes: &[NodeId],
    ) -> InFlightRequest {
        let key = self.random.random_range(0..KEYS);
        let request = match self.random.random_range(0..10) {
            0..4 => {
                *serial += 1;
                ClientRequest::Write(Write { key, id: *serial })
            }
            4..6 => ClientRequest::Read(key),
            _ => ClientRequest::LeaderRead(key),
        };
        if self.random.random_bool(0.3) {
            self.node = nodes[self.random.random_range(0..nodes.len())];
        }
        let called = sequence.next();
        InFlightRequest {
            request,
            called,
            started: now,
            since: now,
            at: None,
            reply: Arc::default(),
        }
    }
}

/// Sends a request to the client's node, if that node is running.
fn send(cluster: &SimCluster, node: NodeId, in_flight: &mut InFlightRequest) {
    let Some((incarnation, running)) = cluster.running(node) else { return };
    let Some(disk) = cluster.world.disk(node) else { return };
    in_flight.at = Some((node, incarnation));
    in_flight.since = cluster.world.now();
    in_flight.reply = Arc::default();
    let (reply, sequence, request) =
        (in_flight.reply.clone(), cluster.world.sequence().clone(), in_flight.request);
    cluster.world.spawn(node, async move {
        let outcome = perform(request, running).await;
        // If the power has failed in the meantime, the client never receives the response.
        if !disk.is_off() {
            *reply.lock() = Some(match outcome {
                Ok(value) => Reply::Done(sequence.next(), value),
                Err(_) => Reply::Failed,
            });
        }
    });
}

impl Clients {
    pub(super) fn new(count: u64, cluster: &mut SimCluster) -> Self {
        let client = |id| Client {
            id,
            random: ChaCha12Rng::seed_from_u64(cluster.random.random()),
            node: NodeId(1),
            next: ms(id * 10),
            in_flight: None,
        };
        Self { clients: (0..count).map(client).collect(), ..Self::default() }
    }

    /// Advances by one millisecond. No new requests start if `end` is set.
    pub(super) fn step(&mut self, cluster: &SimCluster, end: bool) {
        let mut clients = std::mem::take(&mut self.clients);
        for client in &mut clients {
            self.step_one(client, cluster, end);
        }
        self.clients = clients;
    }

    /// Returns whether no request is in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.clients.iter().all(|client| client.in_flight.is_none())
    }

    fn step_one(&mut self, client: &mut Client, cluster: &SimCluster, end: bool) {
        let (now, nodes) = (cluster.world.now(), cluster.nodes());
        let Some(mut in_flight) = client.in_flight.take() else {
            if now >= client.next && !end {
                let mut in_flight =
                    client.new_request(now, cluster.world.sequence(), &mut self.serial, &nodes);
                if let ClientRequest::Write(write) = in_flight.request {
                    self.deliveries.offer(write.id);
                }
                send(cluster, client.node, &mut in_flight);
                client.in_flight = Some(in_flight);
            }
            return;
        };
        let reply = *in_flight.reply.lock();
        let dead =
            in_flight.at.is_none_or(|(node, incarnation)| cluster.incarnation(node) != incarnation);
        match reply {
            Some(Reply::Done(at, value)) => {
                self.finish(client.id, &in_flight, Some((at, value)), now);
                client.next = now + ms(client.random.random_range(1..60));
            }
            // A node that is not the leader refuses a leader read immediately.
            Some(Reply::Failed) if matches!(in_flight.request, ClientRequest::LeaderRead(_)) => {
                client.node = nodes[client.random.random_range(0..nodes.len())];
                client.next = now + ms(client.random.random_range(1..20));
            }
            Some(Reply::Failed) | None
                if reply.is_some() || dead || now - in_flight.since > ATTEMPT_TIMEOUT =>
            {
                client.node = nodes[client.random.random_range(0..nodes.len())];
                let give_up =
                    now - in_flight.started > WRITE_TIMEOUT || client.random.random_bool(0.2);
                if give_up || !matches!(in_flight.request, ClientRequest::Write(_)) {
                    self.finish(client.id, &in_flight, None, now);
                    client.next = now + ms(client.random.random_range(1..60));
                } else {
                    send(cluster, client.node, &mut in_flight);
                    client.in_flight = Some(in_flight);
                }
            }
            _ => client.in_flight = Some(in_flight),
        }
    }

    fn finish(
        &mut self,
        client: u64,
        in_flight: &InFlightRequest,
        outcome: Option<(u64, Option<u64>)>,
        now: Duration,
    ) {
        let returned = outcome.map(|(at, _)| at);
        let (key, action, kind) = match (in_flight.request, outcome) {
            (ClientRequest::Write(write), _) => (write.key, Action::Write(write.id), "write"),
            (ClientRequest::Read(_) | ClientRequest::LeaderRead(_), None) => {
                *self.done.entry("read refused").or_default() += 1;
                return;
            }
            (ClientRequest::Read(key), Some((_, value))) => (key, Action::Read(value), "read"),
            (ClientRequest::LeaderRead(key), Some((_, value))) => {
                (key, Action::Read(value), "leader's read")
            }
        };
        let kind = if returned.is_none() { "write without answer" } else { kind };
        *self.done.entry(kind).or_default() += 1;
        if let (ClientRequest::Write(write), Some(_)) = (in_flight.request, outcome) {
            self.deliveries.acknowledge(write.id);
            self.longest_gap = self.longest_gap.max(now - self.last_ack);
            self.last_ack = now;
        }
        self.history.record(key, Operation { client, called: in_flight.called, returned, action });
    }
}
