//! The wire format of snapshot requests: the version (1 byte), the kind (1), then postcard. A chunk
//! instead has fixed-size fields followed by its data.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::SnapshotFile;
use crate::GroupId;
use crate::binary;

const VERSION: u8 = 1;
const BEGIN: u8 = 1;
const CHUNK: u8 = 2;
const END: u8 = 3;
const FETCH: u8 = 4;
const READ: u8 = 5;

/// Starts or resumes a snapshot transfer.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BeginRequest {
    pub group: GroupId,
    pub snapshot_id: u128,
    /// The leader's term.
    pub term: u64,
    /// The last index applied in the snapshot.
    pub index: u64,
    /// Raft's own state, as in [`crate::AppliedPosition`].
    pub opaque: Vec<u8>,
    pub files: Vec<SnapshotFile>,
    /// See [`crate::SchemaVersion::needed`].
    pub schema: u32,
}

/// The response to [`BeginRequest`]. It says either that no snapshot is needed, or how many bytes
/// of each file the receiver already has.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum BeginResponse {
    NotNeeded,
    Received(Vec<u64>),
}

/// The next chunk of a file.
#[derive(Debug)]
pub(crate) struct ChunkRequest {
    pub group: GroupId,
    pub snapshot_id: u128,
    pub file: u32,
    pub offset: u64,
    pub data: Bytes,
}

/// Asks the receiver to install the snapshot after all chunks have been sent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EndRequest {
    pub group: GroupId,
    pub snapshot_id: u128,
    pub term: u64,
}

/// The vote of the member that installed the snapshot.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct EndResponse {
    pub term: u64,
    pub node: u64,
    pub committed: bool,
}

/// Requests a snapshot for a member that has lost its state.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FetchRequest {
    pub group: GroupId,
    /// The snapshot must include this entry.
    pub min_index: u64,
}

/// The response to [`FetchRequest`]. The fields are as in [`BeginRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SnapshotOffer {
    pub snapshot_id: u128,
    pub index: u64,
    pub opaque: Vec<u8>,
    pub files: Vec<SnapshotFile>,
    pub schema: u32,
}

/// Requests a range of a file of an offered snapshot. The response is the raw bytes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadRequest {
    pub group: GroupId,
    pub snapshot_id: u128,
    pub file: u32,
    pub offset: u64,
    pub len: u32,
}

/// A snapshot request between members.
#[derive(Debug)]
pub(crate) enum SnapshotRequest {
    Begin(BeginRequest),
    Chunk(ChunkRequest),
    End(EndRequest),
    Fetch(FetchRequest),
    Read(ReadRequest),
}

fn encode_postcard(kind: u8, value: &impl Serialize) -> Result<Bytes, String> {
    let out =
        binary::encode_after(vec![VERSION, kind], value).map_err(|error| error.to_string())?;
    Ok(out.into())
}

impl SnapshotRequest {
    pub(super) fn encode(&self) -> Result<Bytes, String> {
        match self {
            Self::Begin(begin) => encode_postcard(BEGIN, begin),
            Self::End(end) => encode_postcard(END, end),
            Self::Fetch(fetch) => encode_postcard(FETCH, fetch),
            Self::Read(read) => encode_postcard(READ, read),
            Self::Chunk(chunk) => {
                let mut out = BytesMut::with_capacity(40 + chunk.data.len());
                out.put_slice(&[VERSION, CHUNK]);
                out.put_u64_le(chunk.group.0);
                out.put_u128_le(chunk.snapshot_id);
                out.put_u32_le(chunk.file);
                out.put_u64_le(chunk.offset);
                out.put_slice(&chunk.data);
                Ok(out.freeze())
            }
        }
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<Self, String> {
        let short = |_| "the snapshot request is truncated".to_owned();
        let version = bytes.try_get_u8().map_err(short)?;
        if version != VERSION {
            return Err(format!("unsupported snapshot request version {version}"));
        }
        match bytes.try_get_u8().map_err(short)? {
            BEGIN => from_bytes(&bytes).map(Self::Begin),
            END => from_bytes(&bytes).map(Self::End),
            FETCH => from_bytes(&bytes).map(Self::Fetch),
            READ => from_bytes(&bytes).map(Self::Read),
            CHUNK => Ok(Self::Chunk(ChunkRequest {
                group: GroupId(bytes.try_get_u64_le().map_err(short)?),
                snapshot_id: bytes.try_get_u128_le().map_err(short)?,
                file: bytes.try_get_u32_le().map_err(short)?,
                offset: bytes.try_get_u64_le().map_err(short)?,
                data: bytes,
            })),
            kind => Err(format!("unsupported snapshot request type {kind}")),
        }
    }

    /// Returns the group that the request concerns.
    pub(crate) fn group(&self) -> GroupId {
        match self {
            Self::Begin(begin) => begin.group,
            Self::Chunk(chunk) => chunk.group,
            Self::End(end) => end.group,
            Self::Fetch(fetch) => fetch.group,
            Self::Read(read) => read.group,
        }
    }
}

const MALFORMED: &str = "malformed snapshot request or response";

pub(super) fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    postcard::from_bytes(bytes).map_err(|_| MALFORMED.into())
}

pub(super) fn to_bytes(value: &impl Serialize) -> Result<Bytes, String> {
    postcard::to_vec(value).map(Bytes::from).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn begin_request_keeps_its_encoding() {
        let (opaque, files) = (vec![1, 2], Vec::new());
        let begin = BeginRequest {
            group: GroupId(3),
            snapshot_id: 9,
            term: 2,
            index: 70,
            opaque,
            files,
            schema: 300,
        };
        let bytes = SnapshotRequest::Begin(begin).encode().unwrap();
        let Ok(SnapshotRequest::Begin(decoded)) = SnapshotRequest::decode(bytes.clone()) else {
            panic!()
        };
        assert_eq!((decoded.index, decoded.schema), (70, 300));
        assert_eq!(bytes[..], [1, 1, 3, 9, 2, 70, 2, 1, 2, 0, 172, 2]);
    }
}
