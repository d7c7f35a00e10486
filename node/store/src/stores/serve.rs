//! The server side of the node-to-node protocol.

use std::sync::{Arc, Weak, atomic::Ordering};

use bytes::Bytes;
use posthouse_cluster::{
    GroupId, NodeId,
    env::BoxFuture,
    network::{Network, RequestHandler, Service},
};

use super::{DEFAULT_TIMEOUT, Inner, Stores};
use crate::{
    Call, Store, StoreError,
    peer::{
        BulkRequest, BulkResponse, MAX_FRAME_BYTES, StoreRequest, StoreResponse, decode, encode,
    },
    store::AttemptError,
};

/// Handles the requests of one service. It does not keep the stores alive.
struct ServiceHandler {
    service: Service,
    inner: Weak<Inner>,
}

impl RequestHandler for ServiceHandler {
    fn handle(&self, from: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let (service, inner) = (self.service, self.inner.upgrade());
        Box::pin(async move {
            let inner = inner.ok_or("the node is stopping")?;
            let stores = Stores {
                inner,
                origin: Default::default(),
                timeout: DEFAULT_TIMEOUT,
                is_audited: true,
            };
            match service {
                Service::STORE => stores.handle_store_request(from, &request).await,
                Service::BODIES => stores.handle_bulk_request(from, &request).await,
                _ => stores.handle_events_request(&request).await,
            }
        })
    }
}

/// Registers the handlers for requests from other nodes.
pub(super) fn start(inner: &Arc<Inner>, network: &dyn Network) {
    for service in [Service::STORE, Service::BODIES, Service::STORE_EVENTS] {
        network.serve(service, Arc::new(ServiceHandler { service, inner: Arc::downgrade(inner) }));
    }
}

impl Stores {
    /// Sets whether the stores of which this node is the only voter refuse the calls of other nodes,
    /// which retry them. Such a store may have been reverted, and must first skip its downtime.
    pub fn set_starting(&self, is_starting: bool) {
        self.inner.is_starting.store(is_starting, Ordering::SeqCst);
    }

    pub(super) fn local_store(&self, store: GroupId) -> Result<Store, String> {
        self.store(store).ok_or_else(|| format!("store {} is not on this node", store.0))
    }

    async fn handle_store_request(&self, from: NodeId, request: &[u8]) -> Result<Bytes, String> {
        let mut request = decode(request)?;
        if let StoreRequest::Chunked { transfer } = request {
            let sent = self
                .inner
                .transfers
                .take_complete(from, transfer)
                .ok_or("unknown chunked transfer")?;
            request = decode(&sent)?;
        }
        let response = match request {
            StoreRequest::Call { store, call } => {
                self.execute_call(&self.local_store(store)?, *call).await
            }
            StoreRequest::State { store } => StoreResponse::State(self.local_store(store)?.state()),
            StoreRequest::Chunked { .. } => return Err("nested chunked transfer".into()),
        };
        let response = encode(&response)?;
        if response.len() <= MAX_FRAME_BYTES {
            return Ok(response);
        }
        let env = &self.inner.env;
        let (id, now) = (env.random.u128(), env.clock.monotonic());
        let transfer = self.inner.transfers.offer(from, id, response, now);
        match transfer {
            Ok(transfer) => encode(&StoreResponse::Chunked(transfer)),
            Err(text) => encode(&StoreResponse::Failed(StoreError::Unavailable(text).into())),
        }
    }

    async fn execute_call(&self, store: &Store, call: Call) -> StoreResponse {
        if self.inner.is_starting.load(Ordering::SeqCst) && store.is_sole_voter() {
            let reason = format!("{} is starting", store.node());
            return StoreResponse::Failed(StoreError::Unreachable(reason).into());
        }
        match store.attempt(call).await {
            Ok(response) => StoreResponse::Done(response),
            Err(AttemptError::NotLeader(leader)) => StoreResponse::NotLeader(leader),
            Err(AttemptError::Failed(error)) => StoreResponse::Failed(error.into()),
        }
    }

    async fn handle_bulk_request(&self, from: NodeId, request: &[u8]) -> Result<Bytes, String> {
        let now = self.inner.env.clock.monotonic();
        let transfers = &self.inner.transfers;
        let response = match decode(request)? {
            BulkRequest::PutChunk { transfer, offset, bytes } => BulkResponse::Received(
                transfers.receive_chunk(from, transfer, offset, &bytes, now)?,
            ),
            BulkRequest::GetChunk { transfer, offset } => {
                match transfers.read_chunk(from, transfer, offset, now) {
                    Some(chunk) => BulkResponse::Bytes(chunk),
                    None => BulkResponse::Missing,
                }
            }
            BulkRequest::Stage { store, hash, at, bytes } => {
                let result = self.local_store(store)?.receive_body(hash, bytes, at).await;
                result.map(|()| BulkResponse::Stored).map_err(|error| error.to_string())?
            }
            BulkRequest::StageChunked { store, hash, at, transfer } => {
                match transfers.take_complete(from, transfer) {
                    Some(bytes) => {
                        let result = self.local_store(store)?.receive_body(hash, bytes, at).await;
                        result.map(|()| BulkResponse::Stored).map_err(|error| error.to_string())?
                    }
                    None => BulkResponse::Missing,
                }
            }
            BulkRequest::Has { store, hash } => match self.local_store(store)?.has_body(&hash) {
                true => BulkResponse::Stored,
                false => BulkResponse::Missing,
            },
            BulkRequest::Fetch { store, hash } => {
                match self.local_store(store)?.body_for_peer(hash).await {
                    Some(body) if body.len() <= MAX_FRAME_BYTES => BulkResponse::Bytes(body),
                    Some(body) => {
                        let id = self.inner.env.random.u128();
                        BulkResponse::Chunked(transfers.offer(from, id, body, now)?)
                    }
                    None => BulkResponse::Missing,
                }
            }
        };
        encode(&response)
    }
}
