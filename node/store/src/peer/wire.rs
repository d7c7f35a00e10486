//! The wire format of the node-to-node protocol: a version byte followed by postcard.

use bytes::Bytes;
use posthouse_cluster::{GroupId, NodeId, Timestamp, binary};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{BodyHash, Call, Event, ReplicaState, Response, StoreError};

/// The first byte of every request and response.
const VERSION: u8 = 1;
/// The size above which an encoded request or response is sent as a chunked transfer.
pub(crate) const MAX_FRAME_BYTES: usize = 256 << 10;

/// Identifies a chunked transfer that is buffered on the responding node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TransferHandle {
    /// A random id.
    pub id: u128,
    /// The total length in bytes.
    pub total: u64,
}

/// A request to [`Service::STORE`](posthouse_cluster::network::Service::STORE).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum StoreRequest {
    /// A call for the leader to execute.
    Call { store: GroupId, call: Box<Call> },
    /// A request that was sent earlier as a chunked transfer.
    Chunked { transfer: u128 },
    /// A request for the state of the node's replica.
    State { store: GroupId },
}

/// The response to a [`StoreRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum StoreResponse {
    /// The response of the store.
    Done(Response),
    /// The node is not the leader. The value is the leader, if known.
    NotLeader(Option<NodeId>),
    /// The store returned an error.
    Failed(WireError),
    /// The response must be fetched as a chunked transfer.
    Chunked(TransferHandle),
    State(ReplicaState),
}

/// The wire form of a [`StoreError`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WireError {
    Unavailable(String),
    Unreachable(String),
    Storage(String),
    Damaged(String),
}

/// A request to [`Service::BODIES`](posthouse_cluster::network::Service::BODIES).
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum BulkRequest {
    /// Sends the chunk of a transfer at `offset`. Returns [`BulkResponse::Received`].
    PutChunk { transfer: TransferHandle, offset: u64, bytes: Bytes },
    /// Fetches the chunk of a large response at `offset`. Returns [`BulkResponse::Bytes`].
    GetChunk { transfer: u128, offset: u64 },
    /// Makes a body durable. Returns [`BulkResponse::Stored`].
    Stage { store: GroupId, hash: BodyHash, at: Timestamp, bytes: Bytes },
    /// Makes a body durable that was sent as a chunked transfer. Returns [`BulkResponse::Stored`].
    StageChunked { store: GroupId, hash: BodyHash, at: Timestamp, transfer: u128 },
    /// Checks for an intact copy of a body. Returns [`BulkResponse::Stored`] or
    /// [`BulkResponse::Missing`].
    Has { store: GroupId, hash: BodyHash },
    /// Fetches a body. Returns [`BulkResponse::Bytes`], [`BulkResponse::Chunked`] or
    /// [`BulkResponse::Missing`].
    Fetch { store: GroupId, hash: BodyHash },
}

/// The response to a [`BulkRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum BulkResponse {
    /// The number of bytes of the transfer that have been received.
    Received(u64),
    Bytes(Bytes),
    /// The body must be fetched as a chunked transfer.
    Chunked(TransferHandle),
    /// The body is on disk.
    Stored,
    /// The body or transfer does not exist.
    Missing,
}

/// A long-poll request to
/// [`Service::STORE_EVENTS`](posthouse_cluster::network::Service::STORE_EVENTS). It returns when
/// there are events, or empty after a timeout.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EventsRequest {
    pub store: GroupId,
    /// The epoch of the event buffer that assigned the sequence numbers, or 0 in the first request.
    pub epoch: u64,
    /// The sequence number of the next event to return.
    pub next: u64,
}

/// The response to an [`EventsRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EventsResponse {
    /// The epoch of the responding event buffer, which changes on restart.
    pub epoch: u64,
    /// The sequence number of the event that follows these.
    pub next: u64,
    /// Events were missed, because they have been evicted or the epoch has changed.
    pub missed: bool,
    pub events: Vec<Event>,
}

pub(crate) fn encode<T: Serialize>(value: &T) -> Result<Bytes, String> {
    binary::encode_after(vec![VERSION], value).map(Bytes::from).map_err(|error| error.to_string())
}

/// Decodes a message from the network. Allocation is bounded by the length of the input.
pub(crate) fn decode<T: DeserializeOwned>(data: &[u8]) -> Result<T, String> {
    let (version, rest) = data.split_first().ok_or("empty message")?;
    if *version != VERSION {
        return Err(format!("unsupported message version {version}"));
    }
    match postcard::take_from_bytes(rest) {
        Ok((value, [])) => Ok(value),
        Ok((_, rest)) => Err(format!("{} trailing bytes in a message", rest.len())),
        Err(error) => Err(format!("malformed message: {error}")),
    }
}

impl From<StoreError> for WireError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Unavailable(text) => Self::Unavailable(text),
            StoreError::Unreachable(text) => Self::Unreachable(text),
            StoreError::Storage(text) => Self::Storage(text),
            StoreError::Damaged(text) => Self::Damaged(text),
        }
    }
}

impl From<WireError> for StoreError {
    fn from(error: WireError) -> Self {
        match error {
            WireError::Unavailable(text) => Self::Unavailable(text),
            WireError::Unreachable(text) => Self::Unreachable(text),
            WireError::Storage(text) => Self::Storage(text),
            WireError::Damaged(text) => Self::Damaged(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decode_rejects_malformed_messages_with_reason() {
        let state = encode(&StoreRequest::State { store: GroupId(1) }).unwrap();
        let with = |extra: &[u8]| [&state[..], extra].concat();
        for (bytes, reason) in [
            (Vec::new(), "empty message"),
            (vec![9, 0], "unsupported message version 9"),
            (vec![VERSION, 200], "malformed message"),
            (with(b"x"), "1 trailing bytes"),
            (state[..state.len() - 1].to_vec(), "malformed message"),
            // This call has a string whose declared length exceeds the message.
            (vec![VERSION, 0, 1, 0, 0, 1, 0, 0xff, 0xff, 0xff, 0x7f], "malformed message"),
        ] {
            let error = decode::<StoreRequest>(&bytes).unwrap_err();
            assert!(error.contains(reason), "{bytes:?}: {error}");
        }
        assert!(matches!(decode(&state), Ok(StoreRequest::State { store: GroupId(1) })));
    }
}
