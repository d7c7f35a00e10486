//! The encoding of join messages. One message travels in each direction, prefixed by its length (4
//! bytes, big-endian).
//!
//! The first byte of a message is its version, and the rest is postcard.

use serde::{Serialize, de::DeserializeOwned};

use super::{Admission, InviteId, JoinRefusal, JoinRequest};
use crate::binary;

/// The version of the message format.
pub(crate) const VERSION: u8 = 1;
/// The maximum size of a request in bytes.
pub(crate) const MAX_REQUEST_SIZE: usize = 16 << 10;
/// The maximum size of a response in bytes. A response lists all nodes.
pub(crate) const MAX_RESPONSE_SIZE: usize = 4 << 20;
/// The maximum length in bytes of a string in a request. It equals the maximum length of a host
/// name (RFC 1035 §2.3.4).
const MAX_TEXT_LEN: usize = 255;
const MAX_ADDRESSES: usize = 16;
/// The maximum length of a public key in bytes.
const MAX_KEY_LEN: usize = 256;

/// The message that a new node sends.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct SignedJoinRequest {
    pub(crate) invite: InviteId,
    /// An encoded [`JoinRequest`]. The signatures cover these exact bytes.
    pub(crate) request: Vec<u8>,
    /// The signature made with the key derived from the invite's secret.
    pub(crate) proof: Vec<u8>,
    /// The signature made with the node's own key.
    pub(crate) possession: Vec<u8>,
}

/// The message that a member returns.
pub(crate) type JoinResponse = Result<Admission, JoinRefusal>;

/// An error from encoding or decoding a join message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MessageError {
    #[error("unsupported join protocol version {0}; this node supports version {VERSION}")]
    Version(u8),
    #[error("malformed message")]
    Unreadable,
}

pub(crate) fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, MessageError> {
    binary::encode_after(vec![VERSION], message).map_err(|_| MessageError::Unreadable)
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, MessageError> {
    match bytes {
        [VERSION, message @ ..] => {
            postcard::from_bytes(message).map_err(|_| MessageError::Unreadable)
        }
        [other, ..] => Err(MessageError::Version(*other)),
        [] => Err(MessageError::Unreadable),
    }
}

/// Validates the fields of a request. The error names the invalid field.
pub(crate) fn validate_request(request: &JoinRequest) -> Result<(), &'static str> {
    let text = |text: &str| text.len() <= MAX_TEXT_LEN && !text.chars().any(char::is_control);
    let checks = [
        (text(&request.host) && !request.host.is_empty(), "invalid host name"),
        (request.site.as_deref().is_none_or(text), "invalid site"),
        (text(&request.version), "invalid version"),
        (request.addresses.len() <= MAX_ADDRESSES, "too many addresses"),
        (request.addresses.iter().all(|address| text(address)), "invalid address"),
        (request.public_key.len() <= MAX_KEY_LEN, "invalid key"),
    ];
    checks.iter().find(|(good, _)| !good).map_or(Ok(()), |(_, what)| Err(*what))
}
