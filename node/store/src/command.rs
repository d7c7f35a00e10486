//! The commands in a store's Raft log: a write call with the metadata of its messages.

use bytes::Bytes;
use posthouse_cluster::{Timestamp, binary, variant_name};
use serde::{Deserialize, Serialize};

use crate::{BodyHash, Call, Response};

/// The first byte of an encoded command.
pub(crate) const VERSION: u8 = 1;

/// A write call as it is replicated.
#[derive(Debug, Serialize, Deserialize)]
pub struct Command {
    /// The call, with its messages emptied.
    pub call: Call,
    /// The messages of the call, in order.
    pub bodies: Vec<NewBody>,
}

/// A message in a command. The proposer computes the metadata, so that it is identical on every
/// replica.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewBody {
    pub hash: BodyHash,
    /// The size in bytes.
    pub size: u32,
    /// The Date header in seconds since the Unix epoch.
    pub sent: Option<i64>,
    /// The postcard-encoded [`crate::MessageStructure`].
    pub structure: Bytes,
    /// The message itself, unless it is in the body log. It is compressed if it is shorter than
    /// `size`.
    pub inline: Option<Bytes>,
}

/// An error from decoding a command.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DecodeError {
    #[error("empty command")]
    Empty,
    /// The command was written by an incompatible release.
    #[error("command of unknown version {0}")]
    Version(u8),
    #[error("command cannot be read: {0}")]
    Malformed(String),
}

impl Command {
    pub(crate) fn encode(&self) -> Result<Bytes, DecodeError> {
        binary::encode_after(vec![VERSION], self)
            .map(Bytes::from)
            .map_err(|error| DecodeError::Malformed(error.to_string()))
    }

    pub(crate) fn decode(data: &[u8]) -> Result<Self, DecodeError> {
        let (version, rest) = data.split_first().ok_or(DecodeError::Empty)?;
        if *version != VERSION {
            return Err(DecodeError::Version(*version));
        }
        match postcard::take_from_bytes(rest) {
            Ok((command, [])) => Ok(command),
            Ok((_, rest)) => Err(DecodeError::Malformed(format!("{} bytes too many", rest.len()))),
            Err(error) => Err(DecodeError::Malformed(error.to_string())),
        }
    }
}

/// Returns the time at which a command in a store's log was created, or `None` if this release
/// cannot decode it.
pub fn proposed_at(command: &[u8]) -> Option<Timestamp> {
    Command::decode(command).ok().map(|command| command.call.at)
}

/// Returns the name of the request in a command, without the requests that only wrap it.
pub(crate) fn command_kind(command: &[u8]) -> String {
    let Ok(command) = Command::decode(command) else { return "unknown".to_owned() };
    variant_name(command.call.request.inner())
}

/// Encodes a response as the state machine returns and caches it.
pub(crate) fn encode_response(response: &Response) -> Result<Vec<u8>, binary::EncodeError> {
    postcard::to_vec(response)
}

pub(crate) fn decode_response(bytes: &[u8]) -> Result<Response, binary::DecodeError> {
    postcard::from_bytes(bytes)
}
