//! The client side of the node-to-node protocol.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use posthouse_cluster::{
    Environment, GroupId, NodeId, Timestamp,
    network::{LinkError, Network, Service},
};

use super::{
    BulkRequest, BulkResponse, EventsRequest, EventsResponse, MAX_FRAME_BYTES, StoreRequest,
    StoreResponse, TransferHandle,
    chunked_transfer::{CHUNK_SIZE, MAX_TRANSFER_BYTES},
    decode, encode,
};
use crate::{BodyHash, Call};

/// The timeout for one chunk of a transfer.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(20);
/// The timeout for another node to make a body durable.
const STAGE_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum number of attempts for a chunk whose response is lost.
const MAX_ATTEMPTS: u32 = 3;

/// A client for the other nodes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct PeerClient {
    network: Arc<dyn Network>,
    env: Environment,
}

/// Returns the error for an invalid response, which indicates an incompatible or faulty peer.
fn protocol_error(node: NodeId, reason: impl Into<String>) -> LinkError {
    LinkError::Refused(node, reason.into())
}

impl PeerClient {
    pub(crate) fn new(network: Arc<dyn Network>, env: Environment) -> Self {
        Self { network, env }
    }

    /// Returns whether a node is known to be unreachable.
    pub(crate) fn is_unreachable(&self, node: NodeId) -> bool {
        self.all_unreachable(&[node])
    }

    /// Returns whether the list is not empty and all of its nodes are known to be unreachable.
    pub(crate) fn all_unreachable(&self, nodes: &[NodeId]) -> bool {
        let peers = self.network.peers();
        let is_lost =
            |node: &NodeId| peers.iter().any(|peer| peer.node == *node && !peer.reachable);
        !nodes.is_empty() && nodes.iter().all(is_lost)
    }

    /// Forwards a call to a store on another node.
    pub(crate) async fn call(
        &self,
        to: NodeId,
        store: GroupId,
        call: Call,
        timeout: Duration,
    ) -> Result<StoreResponse, LinkError> {
        let request = encode(&StoreRequest::Call { store, call: Box::new(call) });
        let mut request = request.map_err(|text| protocol_error(to, text))?;
        if request.len() > MAX_FRAME_BYTES {
            let transfer = self.send_chunked(to, request).await?;
            request = encode(&StoreRequest::Chunked { transfer: transfer.id })
                .map_err(|text| protocol_error(to, text))?;
        }
        self.store_request(to, request, timeout).await
    }

    async fn store_request(
        &self,
        to: NodeId,
        request: Bytes,
        timeout: Duration,
    ) -> Result<StoreResponse, LinkError> {
        let response = self.network.request(to, Service::STORE, request, timeout).await?;
        let response = match decode(&response) {
            Ok(StoreResponse::Chunked(transfer)) => {
                decode(&self.fetch_chunked(to, transfer).await?)
            }
            response => response,
        };
        match response {
            Ok(StoreResponse::Chunked(_)) => Err(protocol_error(to, "nested chunked transfer")),
            Ok(response) => Ok(response),
            // The peer processed the request, so an undecodable response is treated as a lost one.
            Err(text) => Err(LinkError::Lost(to, text)),
        }
    }

    /// Waits for the next change events of a store.
    pub(crate) async fn events(
        &self,
        to: NodeId,
        request: &EventsRequest,
        timeout: Duration,
    ) -> Result<EventsResponse, LinkError> {
        let request = encode(request).map_err(|text| protocol_error(to, text))?;
        let response = self.network.request(to, Service::STORE_EVENTS, request, timeout).await?;
        decode(&response).map_err(|text| protocol_error(to, text))
    }

    /// Sends a body and returns when it is durable on the other node.
    pub(crate) async fn stage(
        &self,
        to: NodeId,
        store: GroupId,
        (hash, body): (BodyHash, Bytes),
        at: Timestamp,
    ) -> Result<(), LinkError> {
        let request = if body.len() <= CHUNK_SIZE {
            BulkRequest::Stage { store, hash, at, bytes: body }
        } else {
            if let BulkResponse::Stored =
                self.bulk_request(to, &BulkRequest::Has { store, hash }).await?
            {
                return Ok(());
            }
            let transfer = self.send_chunked(to, body).await?.id;
            BulkRequest::StageChunked { store, hash, at, transfer }
        };
        match self.bulk_request_with_timeout(to, &request, STAGE_TIMEOUT).await? {
            BulkResponse::Stored => Ok(()),
            _ => Err(protocol_error(to, "the body was not stored")),
        }
    }

    /// Fetches a body from another node without verifying it. Returns `None` if the node has no
    /// intact copy.
    pub(crate) async fn fetch(
        &self,
        from: NodeId,
        store: GroupId,
        hash: BodyHash,
    ) -> Result<Option<Bytes>, LinkError> {
        match self.bulk_request(from, &BulkRequest::Fetch { store, hash }).await? {
            BulkResponse::Bytes(bytes) => Ok(Some(bytes)),
            BulkResponse::Chunked(transfer) => self.fetch_chunked(from, transfer).await.map(Some),
            BulkResponse::Missing => Ok(None),
            _ => Err(protocol_error(from, "the response contains no body")),
        }
    }

    /// Sends bytes as a chunked transfer.
    async fn send_chunked(&self, to: NodeId, bytes: Bytes) -> Result<TransferHandle, LinkError> {
        let transfer = TransferHandle { id: self.env.random.u128(), total: bytes.len() as u64 };
        let mut offset = 0;
        let mut stalled_attempts = 0;
        while offset < bytes.len() {
            let chunk = bytes.slice(offset..offset.saturating_add(CHUNK_SIZE).min(bytes.len()));
            let request = BulkRequest::PutChunk { transfer, offset: offset as u64, bytes: chunk };
            let received = match self.bulk_request(to, &request).await? {
                BulkResponse::Received(received) => usize::try_from(received).unwrap_or(usize::MAX),
                _ => return Err(protocol_error(to, "the response contains no transfer ID")),
            };
            stalled_attempts = if received > offset { 0 } else { stalled_attempts + 1 };
            if received > bytes.len() || stalled_attempts >= MAX_ATTEMPTS {
                return Err(protocol_error(to, "a chunk was rejected"));
            }
            offset = received;
        }
        Ok(transfer)
    }

    async fn fetch_chunked(
        &self,
        from: NodeId,
        transfer: TransferHandle,
    ) -> Result<Bytes, LinkError> {
        if transfer.total > MAX_TRANSFER_BYTES {
            return Err(protocol_error(from, "the chunked response is too long"));
        }
        let mut bytes: Vec<u8> = Vec::new();
        loop {
            let offset = bytes.len() as u64;
            let request = BulkRequest::GetChunk { transfer: transfer.id, offset };
            match self.bulk_request(from, &request).await? {
                BulkResponse::Bytes(chunk) if chunk.is_empty() => break,
                BulkResponse::Bytes(chunk) => bytes.extend_from_slice(&chunk),
                _ => return Err(LinkError::Lost(from, "the chunked response was aborted".into())),
            }
            if bytes.len() as u64 > transfer.total {
                return Err(protocol_error(from, "the chunked response is longer than announced"));
            }
        }
        if (bytes.len() as u64) < transfer.total {
            return Err(protocol_error(from, "the chunked response is shorter than announced"));
        }
        Ok(bytes.into())
    }

    /// Sends a bulk request and retries if the response is lost. All bulk requests are idempotent.
    async fn bulk_request(
        &self,
        to: NodeId,
        request: &BulkRequest,
    ) -> Result<BulkResponse, LinkError> {
        self.bulk_request_with_timeout(to, request, CHUNK_TIMEOUT).await
    }

    async fn bulk_request_with_timeout(
        &self,
        to: NodeId,
        request: &BulkRequest,
        timeout: Duration,
    ) -> Result<BulkResponse, LinkError> {
        let request = encode(request).map_err(|text| protocol_error(to, text))?;
        let mut attempts = 1;
        loop {
            let result = self.network.request(to, Service::BODIES, request.clone(), timeout).await;
            match result {
                Ok(response) => return decode(&response).map_err(|text| protocol_error(to, text)),
                Err(LinkError::Lost(..)) if attempts < MAX_ATTEMPTS && !self.is_unreachable(to) => {
                    attempts += 1
                }
                Err(error) => return Err(error),
            }
        }
    }
}
