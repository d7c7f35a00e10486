//! Queries the memory of the other nodes.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_cluster::{
    NodeId,
    env::BoxFuture,
    network::{PeerState, RequestHandler, Service},
};
use posthouse_directory::AccountId;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    DeviceKey, DeviceService, Trace, TraceEntry,
    record::{StoredKey, device_key, stored_key},
};

const SYNC_KEY_TIMEOUT: Duration = Duration::from_secs(5);
const TRACE_TIMEOUT: Duration = Duration::from_secs(5);

/// The position of a variant is its tag on the wire, so new variants must be appended.
#[derive(Serialize, Deserialize)]
enum Query {
    SyncKeys(StoredKey),
    Trace(AccountId),
}

/// The reference is weak because the network, which owns the handler, belongs to the service.
struct QueryHandler(Weak<DeviceService>);

impl RequestHandler for QueryHandler {
    fn handle(&self, _: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let response = match self.0.upgrade() {
            Some(service) => service.respond(&request),
            None => Err("the node is stopping".to_owned()),
        };
        Box::pin(async move { response.map(Bytes::from) })
    }
}

impl DeviceService {
    pub(crate) fn serve_peers(self: &Arc<Self>) {
        self.network.serve(Service::DEVICES, Arc::new(QueryHandler(Arc::downgrade(self))));
    }

    fn respond(&self, request: &[u8]) -> Result<Vec<u8>, String> {
        let response = match postcard::from_bytes(request).map_err(|error| error.to_string())? {
            Query::SyncKeys(key) => postcard::to_vec(&self.local_sync_keys(device_key(key))),
            Query::Trace(account) => postcard::to_vec(&self.local_trace(account)),
        };
        response.map_err(|error| error.to_string())
    }

    /// Sends a query to all other nodes at once. A node that is known to be unreachable, or that
    /// fails, has the response `None`.
    async fn ask_peers<T: DeserializeOwned>(
        &self,
        query: Query,
        timeout: Duration,
    ) -> Vec<(NodeId, Option<T>)> {
        let ask = |peer: PeerState| {
            let request = postcard::to_vec(&query).ok().filter(|_| peer.reachable);
            let pending = request.map(|request| {
                self.network.request(peer.node, Service::DEVICES, request.into(), timeout)
            });
            async move {
                let Some(pending) = pending else { return (peer.node, None) };
                (peer.node, pending.await.ok().and_then(|bytes| postcard::from_bytes(&bytes).ok()))
            }
        };
        let pending: Vec<_> = self.network.peers().into_iter().map(ask).collect();
        join_all(pending).await
    }

    /// Returns the pairs of collection and sync key that the other nodes have noted. Nodes that are
    /// known to be unreachable are skipped, and so are those that do not respond in time.
    pub async fn peer_sync_keys(&self, device: DeviceKey) -> Vec<(String, String)> {
        let query = Query::SyncKeys(stored_key(device));
        let responses = self.ask_peers::<Vec<(String, String)>>(query, SYNC_KEY_TIMEOUT).await;
        responses.into_iter().filter_map(|(_, keys)| keys).flatten().collect()
    }

    pub(crate) async fn peer_traces(&self, account: AccountId) -> Trace {
        let mut trace = Trace { entries: Vec::new(), silent: Vec::new() };
        let responses = self.ask_peers::<Vec<TraceEntry>>(Query::Trace(account), TRACE_TIMEOUT);
        for (node, entries) in responses.await {
            match entries {
                Some(entries) => trace.entries.extend(entries),
                None => trace.silent.push(node),
            }
        }
        trace
    }
}
