//! The bounded request queue for one peer and traffic class. It tracks whether each request may
//! have reached the peer.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    task::Waker,
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::{
    frame::{FrameKind, truncate_reason},
    output::OutgoingMessage,
    reassembly::Message,
};
use crate::{
    Environment, NodeId,
    network::{LinkError, MAX_MESSAGE_SIZE, Service, TrafficClass},
};

/// Returns the maximum number of outstanding requests of a traffic class to one peer.
pub(crate) fn max_pending_requests(class: TrafficClass) -> usize {
    match class {
        TrafficClass::Raft => 512,
        TrafficClass::Request => 1024,
        TrafficClass::Bulk => 16,
    }
}

/// The maximum size of unsent requests, per peer and class.
pub(crate) const MAX_QUEUED_BYTES: usize = 64 << 20;
const BYTES_PER_PERMIT: usize = 1 << 10;

/// The connection status of a channel.
#[derive(Clone, Debug)]
enum ChannelStatus {
    /// The first attempt since the last connection is in progress.
    Connecting,
    Up,
    /// The last attempt failed for this reason.
    Down(String),
}

struct ChannelState {
    status: ChannelStatus,
    queue: VecDeque<OutgoingMessage>,
    pending: HashMap<u64, PendingRequest>,
    next_id: u64,
    /// The id of the connection that sends the queued requests. `waker` wakes that connection.
    current: u64,
    waker: Option<Waker>,
}

struct PendingRequest {
    reply: oneshot::Sender<Result<Bytes, LinkError>>,
    /// The connection that has started to send the request.
    sent_on: Option<u64>,
}

/// The requests to one peer in one class.
pub(crate) struct Channel {
    peer: NodeId,
    state: Mutex<ChannelState>,
    request_permits: Semaphore,
    byte_permits: Arc<Semaphore>,
}

impl Channel {
    pub(crate) fn new(peer: NodeId, class: TrafficClass) -> Self {
        let state = ChannelState {
            status: ChannelStatus::Connecting,
            queue: VecDeque::new(),
            pending: HashMap::new(),
            next_id: 1,
            current: 0,
            waker: None,
        };
        Self {
            peer,
            state: Mutex::new(state),
            request_permits: Semaphore::new(max_pending_requests(class)),
            byte_permits: Arc::new(Semaphore::new(MAX_QUEUED_BYTES / BYTES_PER_PERMIT)),
        }
    }

    /// Sends a request and waits at most `timeout` for the response.
    pub(crate) async fn request(
        &self,
        env: &Environment,
        service: Service,
        request: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, LinkError> {
        if request.len() > MAX_MESSAGE_SIZE {
            let text = format!("request of {} bytes is too large", request.len());
            return Err(LinkError::Refused(self.peer, text));
        }
        let mut guard = RequestGuard { channel: self, id: None };
        let response = async {
            let Ok(_open) = self.request_permits.acquire().await else {
                return Err(self.unreachable("closed"));
            };
            let units = request.len().div_ceil(BYTES_PER_PERMIT) as u32;
            let byte_permits = Arc::clone(&self.byte_permits).acquire_many_owned(units).await;
            let Ok(permit) = byte_permits else { return Err(self.unreachable("closed")) };
            let reply = self.enqueue(service, request, permit, &mut guard.id)?;
            reply.await.unwrap_or_else(|_| Err(self.unreachable("closed")))
        };
        tokio::select! {
            biased;
            response = response => response,
            () = env.clock.sleep(timeout) => Err(guard.timeout_error(timeout)),
        }
    }

    fn unreachable(&self, reason: &str) -> LinkError {
        LinkError::Unreachable(self.peer, reason.into())
    }

    fn enqueue(
        &self,
        service: Service,
        payload: Bytes,
        permit: OwnedSemaphorePermit,
        assigned_id: &mut Option<u64>,
    ) -> Result<oneshot::Receiver<Result<Bytes, LinkError>>, LinkError> {
        let (sender, receiver) = oneshot::channel();
        let waker = {
            let mut state = self.state.lock();
            if let ChannelStatus::Down(reason) = &state.status {
                return Err(self.unreachable(reason));
            }
            let id = state.next_id;
            state.next_id += 1;
            *assigned_id = Some(id);
            state.pending.insert(id, PendingRequest { reply: sender, sent_on: None });
            let message = Message { kind: FrameKind::Request, service: service.0, id, payload };
            state.queue.push_back(OutgoingMessage { message, permit: Some(permit) });
            state.waker.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(receiver)
    }

    /// Makes `connection` the one that sends new requests.
    pub(crate) fn set_up(&self, connection: u64) {
        let mut state = self.state.lock();
        state.status = ChannelStatus::Up;
        state.current = connection;
        state.waker = None;
    }

    /// Fails the requests that `connection` had started to send, which the peer may have received.
    /// Returns whether it was the current connection.
    pub(crate) fn connection_lost(&self, connection: u64, reason: &str) -> bool {
        let (lost, current) = {
            let mut state = self.state.lock();
            let begun: Vec<u64> = state.sent_on(connection).collect();
            let lost: Vec<_> = begun.iter().filter_map(|id| state.pending.remove(id)).collect();
            let current = state.current == connection;
            if current {
                state.status = ChannelStatus::Connecting;
                state.waker = None;
            }
            (lost, current)
        };
        for waiting in lost {
            let _ = waiting.reply.send(Err(LinkError::Lost(self.peer, reason.into())));
        }
        current
    }

    /// Records that no connection can be established, and fails all unsent requests as unreachable.
    pub(crate) fn set_down(&self, reason: &str) {
        let unsent = {
            let mut state = self.state.lock();
            state.status = ChannelStatus::Down(reason.into());
            state.queue.clear();
            let unsent: Vec<u64> = state
                .pending
                .iter()
                .filter(|(_, w)| w.sent_on.is_none())
                .map(|(id, _)| *id)
                .collect();
            unsent.iter().filter_map(|id| state.pending.remove(id)).collect::<Vec<_>>()
        };
        for waiting in unsent {
            let _ = waiting.reply.send(Err(self.unreachable(reason)));
        }
    }

    /// Returns the next request for `connection` to send. If there is none, `waker` is woken when
    /// one is queued.
    pub(crate) fn next_request(&self, connection: u64, waker: &Waker) -> Option<OutgoingMessage> {
        let mut state = self.state.lock();
        if state.current != connection {
            return None;
        }
        while let Some(outgoing) = state.queue.pop_front() {
            if let Some(waiting) = state.pending.get_mut(&outgoing.message.id) {
                waiting.sent_on = Some(connection);
                return Some(outgoing);
            }
        }
        state.waker = Some(waker.clone());
        None
    }

    /// Delivers a response to its waiting caller.
    pub(crate) fn complete_request(&self, message: Message) {
        let Some(waiting) = self.state.lock().pending.remove(&message.id) else { return };
        let text = |payload: &Bytes| truncate_reason(&String::from_utf8_lossy(payload)).to_owned();
        let response = match message.kind {
            FrameKind::Response => Ok(message.payload),
            FrameKind::Refused => Err(LinkError::Refused(self.peer, text(&message.payload))),
            FrameKind::Busy => Err(self.unreachable("it has too many pending requests")),
            _ => Err(LinkError::Refused(
                self.peer,
                "its version of Posthouse does not support this message type".into(),
            )),
        };
        let _ = waiting.reply.send(response);
    }

    #[cfg(test)]
    pub(crate) fn is_up(&self) -> bool {
        matches!(self.state.lock().status, ChannelStatus::Up)
    }

    /// Returns whether `connection` has been replaced and has received all its responses.
    pub(crate) fn is_drained(&self, connection: u64) -> bool {
        let state = self.state.lock();
        state.current != connection && state.sent_on(connection).next().is_none()
    }
}

impl ChannelState {
    fn sent_on(&self, connection: u64) -> impl Iterator<Item = u64> {
        let begun = self.pending.iter().filter(move |(_, w)| w.sent_on == Some(connection));
        begun.map(|(id, _)| *id)
    }
}

/// Removes a pending request when its caller stops waiting.
struct RequestGuard<'a> {
    channel: &'a Channel,
    id: Option<u64>,
}

impl RequestGuard<'_> {
    /// Returns the error for a request that has timed out.
    fn timeout_error(&self, timeout: Duration) -> LinkError {
        let peer = self.channel.peer;
        let state = self.channel.state.lock();
        let begun = self.id.and_then(|id| state.pending.get(&id)?.sent_on);
        match (begun, self.id) {
            (Some(_), _) => LinkError::Lost(peer, format!("timed out after {timeout:?}")),
            (None, Some(_)) => LinkError::Unreachable(
                peer,
                format!("the request could not be sent within {timeout:?}"),
            ),
            (None, None) => LinkError::Unreachable(
                peer,
                format!("timed out after {timeout:?} behind too many pending requests"),
            ),
        }
    }
}

impl Drop for RequestGuard<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.channel.state.lock().pending.remove(&id);
        }
    }
}
