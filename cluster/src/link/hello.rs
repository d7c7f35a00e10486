//! Exchanges the first frame of each side, without consuming any bytes that follow it.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::frame::{FrameError, FrameHeader, FrameKind, HEADER_LEN, Hello, VERSION};
use crate::network::TrafficClass;

/// An error from exchanging hellos.
#[derive(Debug, thiserror::Error)]
pub(super) enum HelloError {
    #[error("{}", crate::tls::describe_error(.0))]
    Io(#[from] io::Error),
    #[error("protocol violation: {0}")]
    Frame(#[from] FrameError),
    /// The peer refused the connection for this reason.
    #[error("{0}")]
    Closed(String),
}

/// Returns the number that represents a traffic class in a hello frame.
pub(super) fn encode_class(class: TrafficClass) -> u8 {
    match class {
        TrafficClass::Raft => 0,
        TrafficClass::Request => 1,
        TrafficClass::Bulk => 2,
    }
}

fn decode_class(number: u8) -> Option<TrafficClass> {
    [TrafficClass::Raft, TrafficClass::Request, TrafficClass::Bulk]
        .get(usize::from(number))
        .copied()
}

/// Validates a hello on the accepting side. Returns its class, or the reason for refusing it.
pub(super) fn validate(hello: &Hello, from: u64, own: u64) -> Result<TrafficClass, String> {
    if hello.version != VERSION {
        return Err(format!(
            "unsupported protocol version {}; this node supports version {VERSION}",
            hello.version
        ));
    }
    if hello.to != own || hello.from != from {
        return Err(format!("node ID mismatch: this is node {own}, and the peer is node {from}"));
    }
    decode_class(hello.class).ok_or_else(|| format!("unsupported traffic class {}", hello.class))
}

/// Sends one control frame.
pub(super) async fn send<S: AsyncWrite + Unpin>(
    stream: &mut S,
    kind: FrameKind,
    payload: &[u8],
) -> io::Result<()> {
    let length = payload.len() as u32;
    let header = FrameHeader { frame_len: length, message_len: length, id: 0, kind, service: 0 };
    stream.write_all(&[&header.encode()[..], payload].concat()).await?;
    stream.flush().await
}

/// Reads the peer's hello.
pub(super) async fn receive<S: AsyncRead + Unpin>(stream: &mut S) -> Result<Hello, HelloError> {
    let mut header = [0; HEADER_LEN];
    stream.read_exact(&mut header).await?;
    let header = FrameHeader::decode(&header)?;
    if !matches!(header.kind, FrameKind::Hello | FrameKind::Close)
        || header.frame_len != header.message_len
    {
        return Err(FrameError::BadHello.into());
    }
    let mut payload = vec![0; header.frame_len as usize];
    stream.read_exact(&mut payload).await?;
    match header.kind {
        FrameKind::Hello => Ok(Hello::decode(&payload)?),
        _ => Err(HelloError::Closed(String::from_utf8_lossy(&payload).into_owned())),
    }
}
