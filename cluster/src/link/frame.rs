//! The wire format of links.
//!
//! A message is split into frames, so that a large message does not delay others. A frame consists
//! of the length of its payload (4 bytes, big-endian), the length of the whole message (4), the
//! request id (8), the kind (1), the service (1), zero (2) and the payload. The first frame in each
//! direction is [`FrameKind::Hello`].

use crate::network::MAX_MESSAGE;

/// The version of the frame format.
pub(crate) const VERSION: u8 = 1;
pub(crate) const HEADER: usize = 20;
/// The maximum payload of a frame in bytes.
pub(crate) const MAX_PART: usize = 64 << 10;
/// The maximum payload in bytes of a control frame, such as a hello or a ping.
pub(crate) const MAX_CONTROL: usize = 1024;

/// The type of a frame. A server replies to an unrecognised type with [`FrameKind::Unknown`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The first frame of each side, which carries a [`Hello`].
    Hello,
    /// A request to a service.
    Question,
    /// The response to a request.
    Answer,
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
    Alive,
    /// The connection is closing. The payload is the reason (UTF-8).
    Close,
    /// A type from a newer release.
    Other(u8),
}

const KINDS: [Kind; 10] = [
    Kind::Hello,
    Kind::Question,
    Kind::Answer,
    Kind::Refused,
    Kind::Busy,
    Kind::Unknown,
    Kind::Ping,
    Kind::Pong,
    Kind::Alive,
    Kind::Close,
];

impl From<u8> for Kind {
    fn from(number: u8) -> Self {
        KINDS.get(usize::from(number)).copied().unwrap_or(Self::Other(number))
    }
}

impl From<Kind> for u8 {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Other(number) => number,
            known => KINDS.iter().position(|kind| *kind == known).unwrap_or(0) as Self,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub(crate) part: u32,
    pub(crate) total: u32,
    pub(crate) id: u64,
    pub(crate) kind: Kind,
    pub(crate) service: u8,
}

/// A protocol violation, which closes the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameError {
    #[error("a part of {0} bytes")]
    Part(u32),
    #[error("a message of {0} bytes")]
    Message(u32),
    #[error("parts that do not fit together")]
    Parts,
    #[error("more messages at a time than allowed")]
    Open,
    #[error("a hello that cannot be read")]
    Hello,
}

impl Header {
    pub(crate) fn encode(&self) -> [u8; HEADER] {
        let mut bytes = [0; HEADER];
        bytes[..4].copy_from_slice(&self.part.to_be_bytes());
        bytes[4..8].copy_from_slice(&self.total.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.id.to_be_bytes());
        bytes[16] = self.kind.into();
        bytes[17] = self.service;
        bytes
    }

    /// Decodes a header and validates its lengths.
    pub(crate) fn decode(bytes: &[u8; HEADER]) -> Result<Self, FrameError> {
        let word = |at: usize| {
            bytes[at..at + 4].iter().fold(0u32, |sum, byte| sum << 8 | u32::from(*byte))
        };
        let header = Self {
            part: word(0),
            total: word(4),
            id: u64::from(word(8)) << 32 | u64::from(word(12)),
            kind: bytes[16].into(),
            service: bytes[17],
        };
        if header.part as usize > MAX_PART || (header.part == 0 && header.total > 0) {
            return Err(FrameError::Part(header.part));
        }
        if header.total as usize > header.kind.largest() {
            return Err(FrameError::Message(header.total));
        }
        if header.part > header.total {
            return Err(FrameError::Parts);
        }
        Ok(header)
    }
}

/// The maximum length of a refusal's reason in bytes.
pub(crate) const MAX_REASON: usize = 16 << 10;

/// Truncates `text` to [`MAX_REASON_LEN`] bytes at a character boundary.
pub(crate) fn reason(text: &str) -> &str {
    let mut end = text.len().min(MAX_REASON);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    text.get(..end).unwrap_or_default()
}

impl Kind {
    fn largest(self) -> usize {
        match self {
            Self::Question | Self::Answer | Self::Refused | Self::Other(_) => MAX_MESSAGE,
            _ => MAX_CONTROL,
        }
    }
}

/// The first message of each side. Trailing bytes are ignored, and reserved for later versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hello {
    /// The version of the frame format.
    pub(crate) version: u8,
    /// The highest level that the sender supports.
    pub(crate) level: u32,
    /// The sender's node id.
    pub(crate) from: u64,
    /// The node id that the sender expects the receiver to have.
    pub(crate) to: u64,
    /// The traffic class of the connection.
    pub(crate) class: u8,
}

const HELLO: usize = 22;

impl Hello {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![self.version];
        bytes.extend_from_slice(&self.level.to_be_bytes());
        bytes.extend_from_slice(&self.from.to_be_bytes());
        bytes.extend_from_slice(&self.to.to_be_bytes());
        bytes.push(self.class);
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, FrameError> {
        let Some(&[version, ref level @ .., class]) = bytes.first_chunk::<HELLO>() else {
            return Err(FrameError::Hello);
        };
        let number = |part: &[u8]| part.iter().fold(0u64, |sum, byte| sum << 8 | u64::from(*byte));
        Ok(Self {
            version,
            level: number(&level[..4]) as u32,
            from: number(&level[4..12]),
            to: number(&level[12..20]),
            class,
        })
    }
}
