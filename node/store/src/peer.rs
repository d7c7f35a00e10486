//! The node-to-node protocol of the stores: forwarded calls, bodies and change events.
//!
//! Every exchange is one request and one response over [`Network`]. A payload larger than a frame
//! is sent as a chunked transfer over the bulk connections, so that it never delays a small
//! request.

mod chunked_transfer;
mod client;
mod wire;

pub(crate) use chunked_transfer::ChunkedTransfers;
pub(crate) use client::PeerClient;
pub(crate) use wire::{
    BulkRequest, BulkResponse, EventsRequest, EventsResponse, MAX_FRAME_BYTES, StoreRequest,
    StoreResponse, TransferHandle, decode, encode,
};
