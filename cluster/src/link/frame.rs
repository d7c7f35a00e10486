//! The wire format of links.
//!
//! A message is split into frames, so that a large message does not delay others. A frame consists
//! of the length of its payload (4 bytes, big-endian), the length of the whole message (4), the
//! request id (8), the kind (1), the service (1), zero (2) and the payload. The first frame in each
//! direction is [`FrameKind::Hello`].

use crate::network::MAX_MESSAGE_SIZE;

/// The version of the frame format.
pub(crate) const VERSION: u8 = 1;
pub(crate) const HEADER_LEN: usize = 20;
/// The maximum payload of a frame in bytes.
pub(crate) const MAX_FRAME_PAYLOAD: usize = 64 << 10;
/// The maximum payload in bytes of a control frame, such as a hello or a ping.
pub(crate) const MAX_CONTROL_PAYLOAD: usize = 1024;

/// The type of a frame. A server replies to an unrecognised type with [`FrameKind::Unknown`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameKind {
    /// The first frame of each side, which carries a [`Hello`].
    Hello,
    /// A request to a service.
    Request,
    /// The response to a request.
    Response,
    /// The service refused the request. The payload is the reason (UTF-8).
    Refused,
    /// Too many requests are outstanding. The service has not seen this one.
    Busy,
    /// The receiver does not recognise the type of the frame with this id.
    Unknown,
    /// Requests a pong.
    Ping,
    /// The reply to a ping. The payload is the wall-clock time in milliseconds (8 bytes).
    Pong,
    /// Sent while bytes are arriving, so that the sender of a long message knows that the receiver
    /// is alive.
    Keepalive,
    /// The connection is closing. The payload is the reason (UTF-8).
    Close,
    /// A type from a newer release.
    Other(u8),
}

const KINDS: [FrameKind; 10] = [
    FrameKind::Hello,
    FrameKind::Request,
    FrameKind::Response,
    FrameKind::Refused,
    FrameKind::Busy,
    FrameKind::Unknown,
    FrameKind::Ping,
    FrameKind::Pong,
    FrameKind::Keepalive,
    FrameKind::Close,
];

impl From<u8> for FrameKind {
    fn from(number: u8) -> Self {
        KINDS.get(usize::from(number)).copied().unwrap_or(Self::Other(number))
    }
}

impl From<FrameKind> for u8 {
    fn from(kind: FrameKind) -> Self {
        match kind {
            FrameKind::Other(number) => number,
            known => KINDS.iter().position(|kind| *kind == known).unwrap_or(0) as Self,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FrameHeader {
    pub(crate) frame_len: u32,
    pub(crate) message_len: u32,
    pub(crate) id: u64,
    pub(crate) kind: FrameKind,
    pub(crate) service: u8,
}

/// A protocol violation, which closes the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("invalid frame size of {0} bytes")]
    FrameSize(u32),
    #[error("invalid message size of {0} bytes")]
    MessageSize(u32),
    #[error("inconsistent frames")]
    Inconsistent,
    #[error("too many concurrent messages")]
    TooManyIncomplete,
    #[error("malformed hello message; if the peer runs a much older release, update it")]
    BadHello,
}

impl FrameHeader {
    pub(crate) fn encode(&self) -> [u8; HEADER_LEN] {
        let mut bytes = [0; HEADER_LEN];
        bytes[..4].copy_from_slice(&self.frame_len.to_be_bytes());
        bytes[4..8].copy_from_slice(&self.message_len.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.id.to_be_bytes());
        bytes[16] = self.kind.into();
        bytes[17] = self.service;
        bytes
    }

    /// Decodes a header and validates its lengths.
    pub(crate) fn decode(bytes: &[u8; HEADER_LEN]) -> Result<Self, FrameError> {
        let word = |at: usize| {
            bytes[at..at + 4].iter().fold(0u32, |sum, byte| sum << 8 | u32::from(*byte))
        };
        let header = Self {
            frame_len: word(0),
            message_len: word(4),
            id: u64::from(word(8)) << 32 | u64::from(word(12)),
            kind: bytes[16].into(),
            service: bytes[17],
        };
        if header.frame_len as usize > MAX_FRAME_PAYLOAD
            || (header.frame_len == 0 && header.message_len > 0)
        {
            return Err(FrameError::FrameSize(header.frame_len));
        }
        if header.message_len as usize > header.kind.max_message_len() {
            return Err(FrameError::MessageSize(header.message_len));
        }
        if header.frame_len > header.message_len {
            return Err(FrameError::Inconsistent);
        }
        Ok(header)
    }
}

/// The maximum length of a refusal's reason in bytes.
pub(crate) const MAX_REASON_LEN: usize = 16 << 10;

/// Truncates `text` to [`MAX_REASON_LEN`] bytes at a character boundary.
pub(crate) fn truncate_reason(text: &str) -> &str {
    text.get(..text.floor_char_boundary(MAX_REASON_LEN)).unwrap_or_default()
}

impl FrameKind {
    fn max_message_len(self) -> usize {
        match self {
            Self::Request | Self::Response | Self::Refused | Self::Other(_) => MAX_MESSAGE_SIZE,
            _ => MAX_CONTROL_PAYLOAD,
        }
    }
}

/// The first message of each side. Trailing bytes are ignored, and reserved for later versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hello {
    /// The version of the frame format.
    pub(crate) version: u8,
    /// The highest feature level that the sender supports.
    pub(crate) level: u32,
    /// The sender's node id.
    pub(crate) from: u64,
    /// The node id that the sender expects the receiver to have.
    pub(crate) to: u64,
    /// The traffic class of the connection.
    pub(crate) class: u8,
    /// The sender's process.
    pub(crate) instance: Instance,
}

/// One process that runs with a node's identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Instance {
    /// A random number that the process chooses at startup.
    pub(crate) id: u64,
    /// The process was refused as a duplicate, and connects only to report that it still runs.
    pub(crate) is_duplicate: bool,
}

impl Instance {
    fn decode(bytes: &[u8]) -> Option<Self> {
        let &[id @ .., flag] = bytes.first_chunk::<9>()?;
        (flag <= 1).then_some(Self { id: u64::from_be_bytes(id), is_duplicate: flag == 1 })
    }
}

const HELLO_LEN: usize = 22;

impl Hello {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![self.version];
        bytes.extend_from_slice(&self.level.to_be_bytes());
        bytes.extend_from_slice(&self.from.to_be_bytes());
        bytes.extend_from_slice(&self.to.to_be_bytes());
        bytes.push(self.class);
        bytes.extend_from_slice(&self.instance.id.to_be_bytes());
        bytes.push(self.instance.is_duplicate.into());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        let Some(&[version, ref level @ .., class]) = bytes.first_chunk::<HELLO_LEN>() else {
            return Err(FrameError::BadHello);
        };
        let number = |part: &[u8]| part.iter().fold(0u64, |sum, byte| sum << 8 | u64::from(*byte));
        Ok(Self {
            version,
            level: number(&level[..4]) as u32,
            from: number(&level[4..12]),
            to: number(&level[12..20]),
            class,
            instance: bytes
                .get(HELLO_LEN..)
                .and_then(Instance::decode)
                .ok_or(FrameError::BadHello)?,
        })
    }
}
