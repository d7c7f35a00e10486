//! An in-process network whose links can be cut and can drop responses.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_cluster::{
    NodeId,
    env::BoxFuture,
    network::{LinkError, Network, PeerState, RequestHandler, Service},
};

#[derive(Default)]
struct NetworkState {
    handlers: BTreeMap<(NodeId, Service), Arc<dyn RequestHandler>>,
    nodes: BTreeSet<NodeId>,
    cut: BTreeSet<(NodeId, NodeId)>,
    responses_to_drop: BTreeMap<Service, u32>,
    max_message_size: BTreeMap<Service, usize>,
}

/// The links between all nodes. This handle is cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Wires(Arc<Mutex<NetworkState>>);

struct Endpoint {
    me: NodeId,
    wires: Wires,
}

impl Wires {
    /// Registers a node and returns its network endpoint.
    pub(crate) fn end(&self, me: NodeId) -> Arc<dyn Network> {
        self.0.lock().nodes.insert(me);
        Arc::new(Endpoint { me, wires: self.clone() })
    }

    /// Disconnects a node from all other nodes, or only from `from`.
    pub(crate) fn cut(&self, node: NodeId, from: Option<NodeId>) {
        let mut state = self.0.lock();
        let others: Vec<_> =
            state.nodes.iter().copied().filter(|o| from.is_none_or(|f| f == *o)).collect();
        for other in others {
            state.cut.extend([(node, other), (other, node)]);
        }
    }

    /// Restores all links.
    pub(crate) fn heal(&self) {
        self.0.lock().cut.clear();
    }

    /// Drops the next `count` responses of this service.
    pub(crate) fn lose(&self, service: Service, count: u32) {
        self.0.lock().responses_to_drop.insert(service, count);
    }

    /// Returns whether all responses that were scheduled to be dropped have been dropped.
    pub(crate) fn all_responses_dropped(&self, service: Service) -> bool {
        self.0.lock().responses_to_drop.get(&service).is_none_or(|left| *left == 0)
    }

    /// Returns the size of the largest request or response of this service so far.
    pub(crate) fn max_message_size(&self, service: Service) -> usize {
        self.0.lock().max_message_size.get(&service).copied().unwrap_or(0)
    }
}

impl NetworkState {
    fn record_size(&mut self, service: Service, length: usize) {
        let max_message_size = self.max_message_size.entry(service).or_default();
        *max_message_size = length.max(*max_message_size);
    }

    fn should_drop_response(&mut self, service: Service) -> bool {
        let left = self.responses_to_drop.entry(service).or_default();
        let loses = *left > 0;
        *left = left.saturating_sub(1);
        loses
    }
}

impl Network for Endpoint {
    fn request(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<Result<Bytes, LinkError>> {
        let (me, wires) = (self.me, self.wires.clone());
        Box::pin(async move {
            if super::cluster::is_paused() {
                // A request would otherwise take no time at all.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            let handler = {
                let mut state = wires.0.lock();
                state.record_size(service, request.len());
                let open = !state.cut.contains(&(me, to));
                state.handlers.get(&(to, service)).cloned().filter(|_| open)
            };
            let Some(handler) = handler else {
                tokio::time::sleep(Duration::from_millis(5)).await;
                return Err(LinkError::Unreachable(to, "the line is cut".into()));
            };
            // The handler keeps running even if the caller stops waiting for the response.
            let task = tokio::spawn(handler.handle(me, request));
            let response = match tokio::time::timeout(timeout, task).await {
                Ok(Ok(response)) => response,
                _ => return Err(LinkError::Lost(to, "no answer in time".into())),
            };
            let mut state = wires.0.lock();
            if state.cut.contains(&(to, me)) || state.should_drop_response(service) {
                return Err(LinkError::Lost(to, "the answer was lost".into()));
            }
            let response = response.map_err(|text| LinkError::Refused(to, text))?;
            state.record_size(service, response.len());
            Ok(response)
        })
    }

    fn serve(&self, service: Service, handler: Arc<dyn RequestHandler>) {
        self.wires.0.lock().handlers.insert((self.me, service), handler);
    }

    fn recent_round_trip(&self, node: NodeId) -> Option<Duration> {
        (!self.wires.0.lock().cut.contains(&(self.me, node))).then_some(Duration::ZERO)
    }

    fn peers(&self) -> Vec<PeerState> {
        let state = self.wires.0.lock();
        let others = state.nodes.iter().filter(|node| **node != self.me);
        others
            .map(|node| PeerState {
                node: *node,
                reachable: !state.cut.contains(&(self.me, *node)),
                round_trip: None,
                since: Duration::ZERO,
                clock_difference: None,
                problem: None,
            })
            .collect()
    }
}
