//! Collects the change events of all stores, from the local replica if there is one and otherwise
//! by long-polling another node.

use std::{
    collections::{BTreeMap, VecDeque},
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::{Either, select};
use parking_lot::Mutex;
use posthouse_cluster::{GroupId, NodeId, network::LinkError};
use tokio::sync::{Notify, broadcast::error::RecvError};

use super::{Inner, Stores};
use crate::{
    Event, Store,
    peer::{EventsRequest, EventsResponse, decode, encode},
};

/// The number of events per store that are buffered for other nodes.
const BUFFER_CAPACITY: usize = 4096;
const MAX_EVENTS_PER_RESPONSE: usize = 1024;
/// The time for which a request waits for an event.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(20);
/// The additional time that the response may take.
const RESPONSE_GRACE: Duration = Duration::from_secs(5);
/// The interval between checks of the list of stores, and the delay after a failed request.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The most recent events of a local store, with sequence numbers.
pub(super) struct EventBuffer {
    epoch: u64,
    events: Mutex<(u64, VecDeque<Event>)>,
    added: Notify,
}

impl EventBuffer {
    pub(super) fn new(epoch: u64) -> Self {
        // Epoch 0 is reserved for a client's first request.
        Self { epoch: epoch.max(1), events: Mutex::default(), added: Notify::new() }
    }

    pub(super) fn add(&self, event: Event) {
        let mut events = self.events.lock();
        events.1.push_back(event);
        if events.1.len() > BUFFER_CAPACITY {
            events.1.pop_front();
            events.0 += 1;
        }
        drop(events);
        self.added.notify_waiters();
    }

    fn since(&self, epoch: u64, next: u64) -> EventsResponse {
        let events = self.events.lock();
        let (first, end) = (events.0, events.0 + events.1.len() as u64);
        if epoch != self.epoch || next < first || next > end {
            return EventsResponse {
                epoch: self.epoch,
                next: end,
                missed: true,
                events: Vec::new(),
            };
        }
        let skip = (next - first) as usize;
        let events: Vec<_> =
            events.1.iter().skip(skip).take(MAX_EVENTS_PER_RESPONSE).cloned().collect();
        EventsResponse { epoch, next: next + events.len() as u64, missed: false, events }
    }
}

/// Forwards the events of a local store to this node's subscribers, as long as the replica is
/// registered.
pub(super) fn forward_local_events(inner: &Arc<Inner>, store: &Store, buffer: Arc<EventBuffer>) {
    let id = store.id();
    // The receiver outlives a restart of the job, so that later events are not lost.
    let changes = Arc::new(tokio::sync::Mutex::new(store.events()));
    let state = (Arc::downgrade(inner), changes, buffer);
    inner.env.spawn_group_job(
        "store-events",
        id,
        state,
        move |(weak, changes, buffer)| async move {
            let mut changes = changes.lock().await;
            loop {
                let event = match changes.recv().await {
                    Ok(event) => event,
                    Err(RecvError::Lagged(_)) => Event::Missed,
                    Err(RecvError::Closed) => return,
                };
                let Some(inner) = weak.upgrade() else { return };
                let is_local = inner
                    .local
                    .read()
                    .get(&id)
                    .is_some_and(|local| Arc::ptr_eq(&local.event_buffer, &buffer));
                if !is_local {
                    return;
                }
                buffer.add(event.clone());
                // Sending fails only if there are no subscribers.
                let _ = inner.events.send(event);
            }
        },
    );
}

/// Starts the task that polls the events of remote stores. It exits when the last `Stores` handle
/// is dropped.
pub(super) fn start(inner: &Arc<Inner>) {
    let weak = Arc::downgrade(inner);
    inner.env.spawner.spawn("store-feeds", inner.env.supervise("store-feeds", weak, watch));
}

async fn watch(weak: Weak<Inner>) {
    let mut running: BTreeMap<GroupId, Arc<()>> = BTreeMap::new();
    loop {
        let Some(inner) = weak.upgrade() else { return };
        // A feed exits by itself when its store becomes local or is removed.
        running.retain(|_, alive| Arc::strong_count(alive) > 1);
        for store in inner.locator.stores() {
            if inner.is_remote(store) && !running.contains_key(&store) {
                let alive = Arc::new(());
                running.insert(store, alive.clone());
                let run = move |weak| feed(weak, store, alive.clone());
                inner.env.spawn_group_job("store-feed", store, weak.clone(), run);
            }
        }
        let clock = inner.env.clock.clone();
        drop(inner);
        clock.sleep(POLL_INTERVAL).await;
    }
}

async fn feed(weak: Weak<Inner>, store: GroupId, _alive: Arc<()>) {
    let mut request = EventsRequest { store, epoch: 0, next: 0 };
    let mut attempt = 0;
    loop {
        let Some(inner) = weak.upgrade() else { return };
        if !inner.is_remote(store) {
            return;
        }
        let replicas = inner.locator.replicas(store);
        let node = replicas.get(attempt % replicas.len().max(1)).copied();
        let result = match node {
            Some(node) => inner.poll_events(node, &request).await,
            None => Err("there is no replica".into()),
        };
        match result {
            Ok(response) => {
                // The first response always reports missed events, because it only establishes the
                // current position in the event buffer.
                if response.missed {
                    let _ = inner.events.send(Event::Missed);
                }
                for event in response.events {
                    let _ = inner.events.send(event);
                }
                (request.epoch, request.next) = (response.epoch, response.next);
            }
            Err(reason) => {
                tracing::debug!(target: "debug", store = store.0, reason,
                    "cannot fetch events from a store");
                attempt += 1;
                let clock = inner.env.clock.clone();
                drop(inner);
                clock.sleep(POLL_INTERVAL).await;
            }
        }
    }
}

impl Inner {
    fn is_remote(&self, store: GroupId) -> bool {
        !self.local.read().contains_key(&store) && self.locator.stores().contains(&store)
    }

    async fn poll_events(
        &self,
        node: NodeId,
        request: &EventsRequest,
    ) -> Result<EventsResponse, String> {
        let result = self.peers.events(node, request, LONG_POLL_TIMEOUT + RESPONSE_GRACE);
        let lost = async {
            loop {
                self.env.clock.sleep(POLL_INTERVAL).await;
                if self.peers.is_unreachable(node) {
                    return LinkError::Lost(node, "the node became unreachable".into());
                }
            }
        };
        match select(pin!(result), pin!(lost)).await {
            Either::Left((response, _)) => response.map_err(|error| error.to_string()),
            Either::Right((error, _)) => Err(error.to_string()),
        }
    }
}

impl Stores {
    pub(super) async fn handle_events_request(&self, request: &[u8]) -> Result<Bytes, String> {
        let EventsRequest { store, epoch, next } = decode(request)?;
        let buffer = {
            let local = self.inner.local.read();
            local.get(&store).map(|local| local.event_buffer.clone())
        };
        let buffer = buffer.ok_or_else(|| format!("store {} is not on this node", store.0))?;
        let clock = self.inner.env.clock.clone();
        let group = self.local_store(store)?.group().clone();
        let until = clock.monotonic() + LONG_POLL_TIMEOUT;
        loop {
            let added = buffer.added.notified();
            let mut added = pin!(added);
            added.as_mut().enable();
            let response = buffer.since(epoch, next);
            let now = clock.monotonic();
            if response.missed || !response.events.is_empty() || now >= until {
                return encode(&response);
            }
            if !group.watch().borrow().quorum {
                return Err("this replica has no contact with a quorum".into());
            }
            select(added, clock.sleep(POLL_INTERVAL.min(until - now))).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_buffer_reports_missed_events() {
        let buffer = EventBuffer::new(7);
        let response = buffer.since(0, 0);
        assert!(response.missed && response.events.is_empty());
        assert_eq!((response.epoch, response.next), (7, 0));
        buffer.add(Event::Spool);
        let response = buffer.since(7, 0);
        assert_eq!(
            (response.next, response.missed, response.events),
            (1, false, vec![Event::Spool])
        );
        for _ in 0..BUFFER_CAPACITY {
            buffer.add(Event::Missed);
        }
        let end = BUFFER_CAPACITY as u64 + 1;
        for (epoch, next, missed) in
            [(7, 0, true), (7, 1, false), (7, end, false), (7, end + 1, true), (8, end, true)]
        {
            assert_eq!(buffer.since(epoch, next).missed, missed, "{epoch} {next}");
        }
        assert_eq!(buffer.since(7, 1).events.len(), MAX_EVENTS_PER_RESPONSE);
    }
}
