//! The message handling of the two ends of a connection: the client sends requests, and the server
//! responds.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    task::Waker,
    time::Duration,
};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use super::{
    channel::{Channel, MAX_QUEUED_BYTES, max_pending_requests},
    connection::{CloseReason, ConnectionRole},
    frame::{FrameKind, truncate_reason},
    output::OutgoingMessage,
    peer_stats::PeerStats,
    reassembly::Message,
};
use crate::{
    Environment, NodeId,
    network::{MAX_MESSAGE_SIZE, RequestHandler, Service, TrafficClass},
};

/// The bit that is set in ping ids, so that they never collide with request ids.
const PING_ID_FLAG: u64 = 1 << 63;
/// The id of a message that needs none.
const NO_ID: u64 = u64::MAX;
/// The maximum number of outstanding pings.
const MAX_PINGS: usize = 16;

fn new_message(kind: FrameKind, id: u64, payload: impl Into<Bytes>) -> Message {
    Message { kind, service: 0, id, payload: payload.into() }
}

/// The end that sends requests.
pub(super) struct ClientRole {
    pub(super) env: Environment,
    pub(super) number: u64,
    pub(super) channel: Arc<Channel>,
    /// Receives the ping measurements, if this connection records them.
    pub(super) stats: Option<Arc<Mutex<PeerStats>>>,
    pub(super) pings: VecDeque<(u64, Duration)>,
    pub(super) next_ping: u64,
}

impl ClientRole {
    fn on_pong(&mut self, message: &Message) {
        let Some(at) = self.pings.iter().position(|(id, _)| *id == message.id) else { return };
        let sent = self.pings.drain(..=at).next_back();
        let (Some((_, sent)), Some(stats)) = (sent, &self.stats) else { return };
        let round_trip = self.env.clock.monotonic().saturating_sub(sent);
        let clock = message.payload.first_chunk().map(|bytes| u64::from_be_bytes(*bytes));
        stats.lock().add_sample(round_trip, clock, self.env.clock.now());
    }
}

impl ConnectionRole for ClientRole {
    fn next_outgoing(&mut self, waker: &Waker) -> Option<OutgoingMessage> {
        self.channel.next_request(self.number, waker)
    }

    fn on_message(&mut self, message: Message) -> Result<Option<Message>, CloseReason> {
        match message.kind {
            FrameKind::Response | FrameKind::Refused | FrameKind::Busy | FrameKind::Unknown => {
                self.channel.complete_request(message);
            }
            FrameKind::Pong => self.on_pong(&message),
            FrameKind::Close => {
                return Err(CloseReason::Closed(
                    String::from_utf8_lossy(&message.payload).into_owned(),
                ));
            }
            // The frame is a keepalive or comes from a newer release. It is ignored, because a
            // reply could cause an endless exchange.
            _ => {}
        }
        Ok(None)
    }

    fn on_tick(&mut self, _heard: bool) -> Option<Message> {
        if self.pings.len() >= MAX_PINGS {
            self.pings.pop_front();
        }
        let id = PING_ID_FLAG | self.next_ping;
        self.next_ping += 1;
        self.pings.push_back((id, self.env.clock.monotonic()));
        Some(new_message(FrameKind::Ping, id, Bytes::new()))
    }

    fn is_done(&self) -> bool {
        self.channel.is_drained(self.number)
    }
}

/// The request handlers, by service.
pub(super) type Handlers = RwLock<BTreeMap<Service, Arc<dyn RequestHandler>>>;

/// The end that handles requests.
pub(super) struct ServerRole {
    pub(super) env: Environment,
    pub(super) from: NodeId,
    pub(super) class: TrafficClass,
    pub(super) handlers: Arc<Handlers>,
    pub(super) responses: Arc<ResponseQueue>,
    pub(super) ponged: bool,
}

/// The responses that are waiting to be sent.
#[derive(Default)]
pub(super) struct ResponseQueue {
    running: AtomicUsize,
    state: Mutex<QueuedResponses>,
}

#[derive(Default)]
struct QueuedResponses {
    messages: VecDeque<Message>,
    bytes: usize,
    waker: Option<Waker>,
}

impl ResponseQueue {
    fn push(&self, message: Message) {
        let waker = {
            let mut state = self.state.lock();
            state.bytes += message.payload.len();
            state.messages.push_back(message);
            state.waker.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// Decrements the count of running requests on drop, even if the handler panics.
struct RunningGuard(Arc<ResponseQueue>);

impl Drop for RunningGuard {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::Relaxed);
    }
}

impl ServerRole {
    /// Passes a request to its service. Returns an immediate reply if the request was not
    /// dispatched.
    fn dispatch_request(&self, message: Message) -> Option<Message> {
        let Message { service, id, payload, .. } = message;
        let Some(handler) = self.handlers.read().get(&Service(service)).cloned() else {
            let text = format!("this node does not offer service {service}");
            return Some(new_message(FrameKind::Refused, id, text));
        };
        if self.responses.running.fetch_add(1, Ordering::Relaxed)
            >= max_pending_requests(self.class)
        {
            self.responses.running.fetch_sub(1, Ordering::Relaxed);
            return Some(new_message(FrameKind::Busy, id, Bytes::new()));
        }
        let running = RunningGuard(Arc::clone(&self.responses));
        let response = handler.handle(self.from, payload);
        let task = async move {
            let message = match response.await {
                Ok(response) if response.len() <= MAX_MESSAGE_SIZE => {
                    new_message(FrameKind::Response, id, response)
                }
                Ok(response) => {
                    let text = format!("response of {} bytes is too large", response.len());
                    new_message(FrameKind::Refused, id, text)
                }
                Err(text) => new_message(FrameKind::Refused, id, truncate_reason(&text).to_owned()),
            };
            running.0.push(message);
        };
        self.env.spawner.spawn("answer", Box::pin(task));
        None
    }
}

impl ConnectionRole for ServerRole {
    fn next_outgoing(&mut self, waker: &Waker) -> Option<OutgoingMessage> {
        let mut state = self.responses.state.lock();
        let Some(message) = state.messages.pop_front() else {
            state.waker = Some(waker.clone());
            return None;
        };
        state.bytes -= message.payload.len();
        Some(message.into())
    }

    fn on_message(&mut self, message: Message) -> Result<Option<Message>, CloseReason> {
        Ok(match message.kind {
            FrameKind::Request => self.dispatch_request(message),
            FrameKind::Ping => {
                self.ponged = true;
                let now = self.env.clock.now().0.to_be_bytes();
                Some(new_message(FrameKind::Pong, message.id, now.to_vec()))
            }
            FrameKind::Close => {
                return Err(CloseReason::Closed(
                    String::from_utf8_lossy(&message.payload).into_owned(),
                ));
            }
            _ => Some(new_message(FrameKind::Unknown, message.id, Bytes::new())),
        })
    }

    fn on_tick(&mut self, heard: bool) -> Option<Message> {
        let ponged = std::mem::take(&mut self.ponged);
        (heard && !ponged).then(|| new_message(FrameKind::Keepalive, NO_ID, Bytes::new()))
    }

    fn wants_input(&self) -> bool {
        self.responses.state.lock().bytes < MAX_QUEUED_BYTES
    }

    fn is_done(&self) -> bool {
        self.responses.running.load(Ordering::Relaxed) == 0
            && self.responses.state.lock().messages.is_empty()
    }
}
