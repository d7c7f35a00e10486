//! An in-process network that connects nodes by function calls, for benchmarks and tests.
#![allow(dead_code, missing_docs, unreachable_pub)]

use std::{
    collections::{HashMap, HashSet},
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

/// How a node fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Failure {
    /// Connections to the node are refused immediately, as if its process had been killed.
    Refuses,
    /// Requests get no response, as if the host were down.
    Silent,
}

#[derive(Default)]
struct SwitchState {
    handlers: HashMap<(NodeId, Service), Arc<dyn RequestHandler>>,
    failed: HashMap<NodeId, Failure>,
    cut: HashSet<(NodeId, NodeId)>,
    delay: Duration,
    request_counts: HashMap<Service, u64>,
}

/// Connects the nodes.
#[derive(Clone, Default)]
pub struct Switch(Arc<Mutex<SwitchState>>);

impl Switch {
    /// Returns the network interface of node `id`.
    pub fn port(&self, id: u64) -> Arc<dyn Network> {
        Arc::new(Port { switch: self.clone(), me: NodeId(id) })
    }

    /// Injects a node failure, or clears it if `failure` is `None`.
    pub fn fail(&self, id: u64, failure: Option<Failure>) {
        let mut state = self.0.lock();
        match failure {
            Some(failure) => drop(state.failed.insert(NodeId(id), failure)),
            None => drop(state.failed.remove(&NodeId(id))),
        }
    }

    /// Sets whether requests from one node to another are dropped.
    pub fn cut(&self, from: u64, to: u64, cut: bool) {
        let pair = (NodeId(from), NodeId(to));
        let mut state = self.0.lock();
        match cut {
            true => drop(state.cut.insert(pair)),
            false => drop(state.cut.remove(&pair)),
        }
    }

    /// Sets the one-way latency.
    pub fn delay(&self, delay: Duration) {
        self.0.lock().delay = delay;
    }

    /// Returns the number of requests sent to `service` so far.
    pub fn asked(&self, service: Service) -> u64 {
        self.0.lock().request_counts.get(&service).copied().unwrap_or(0)
    }

    /// Removes a node's handlers, as if its process had exited.
    pub fn forget(&self, id: u64) {
        self.0.lock().handlers.retain(|(node, _), _| *node != NodeId(id));
    }
}

struct Port {
    switch: Switch,
    me: NodeId,
}

impl Network for Port {
    fn request(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<Result<Bytes, LinkError>> {
        let (me, switch) = (self.me, self.switch.clone());
        Box::pin(async move {
            let lost = |reason: &str| LinkError::Lost(to, reason.to_owned());
            let (handler, failed, delay) = {
                let mut state = switch.0.lock();
                *state.request_counts.entry(service).or_default() += 1;
                let failed = [me, to].iter().find_map(|node| state.failed.get(node)).copied();
                let cut = state.cut.contains(&(me, to)).then_some(Failure::Silent);
                let handler = state.handlers.get(&(to, service)).cloned();
                (handler, cut.or(failed), state.delay)
            };
            match (handler, failed) {
                (_, Some(Failure::Silent)) => {
                    tokio::time::sleep(timeout).await;
                    Err(lost("timeout"))
                }
                (None, _) | (_, Some(Failure::Refuses)) => {
                    Err(LinkError::Unreachable(to, "connection refused".into()))
                }
                (Some(handler), None) => {
                    let response = tokio::spawn(async move {
                        if !delay.is_zero() {
                            tokio::time::sleep(delay).await;
                        }
                        let response = handler.handle(me, request).await;
                        if !delay.is_zero() {
                            tokio::time::sleep(delay).await;
                        }
                        response
                    });
                    let response = tokio::time::timeout(timeout, response).await;
                    let gone = {
                        let state = switch.0.lock();
                        state.failed.contains_key(&me)
                            || state.failed.contains_key(&to)
                            || state.cut.contains(&(to, me))
                    };
                    match response {
                        _ if gone => Err(lost("the connection broke")),
                        Err(_) => Err(lost("timeout")),
                        Ok(Err(_)) => Err(lost("the handler ended")),
                        Ok(Ok(response)) => {
                            response.map_err(|reason| LinkError::Refused(to, reason))
                        }
                    }
                }
            }
        })
    }

    fn serve(&self, service: Service, handler: Arc<dyn RequestHandler>) {
        self.switch.0.lock().handlers.insert((self.me, service), handler);
    }

    fn peers(&self) -> Vec<PeerState> {
        let state = self.switch.0.lock();
        let nodes: HashSet<NodeId> = state.handlers.keys().map(|(node, _)| *node).collect();
        let peer = |node: NodeId| PeerState {
            node,
            reachable: !state.failed.contains_key(&node),
            round_trip: Some(state.delay * 2),
            since: Duration::ZERO,
            clock_difference: Some(0),
            problem: None,
        };
        nodes.into_iter().filter(|node| *node != self.me).map(peer).collect()
    }
}
