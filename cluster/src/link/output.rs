//! Encodes messages as frames. Large messages are interleaved, and small ones are coalesced.

use std::{collections::VecDeque, io::IoSlice};

use bytes::{Buf, Bytes, BytesMut};
use tokio::sync::OwnedSemaphorePermit;

use super::{
    frame::{FrameHeader, HEADER_LEN, MAX_FRAME_PAYLOAD},
    reassembly::Message,
};

/// The maximum number of messages that are sent in round-robin order.
const MAX_INTERLEAVED: usize = 8;
/// The number of bytes that are encoded at a time.
const BATCH_BYTES: usize = 128 << 10;
/// The amount of encoded output at which the connection stops reading, because input could produce
/// more replies.
const BACKPRESSURE_BYTES: usize = 4 * BATCH_BYTES;
/// Payloads up to this size are copied into one buffer. Larger ones are written in place.
const MAX_COALESCED_PAYLOAD: usize = 4 << 10;
/// The maximum number of slices in one vectored write.
pub(crate) const MAX_SLICES: usize = 32;

/// An outbound message, with the queue permit that it holds until its last frame is encoded.
#[derive(Debug)]
pub(crate) struct OutgoingMessage {
    pub(crate) message: Message,
    #[expect(dead_code, reason = "held until it is dropped")]
    pub(crate) permit: Option<OwnedSemaphorePermit>,
}

impl From<Message> for OutgoingMessage {
    fn from(message: Message) -> Self {
        Self { message, permit: None }
    }
}

/// The partly sent messages and the encoded bytes of a connection.
#[derive(Debug, Default)]
pub(crate) struct OutputBuffer {
    interleaved: VecDeque<(OutgoingMessage, usize)>,
    coalesced: BytesMut,
    ready: VecDeque<Bytes>,
    bytes: usize,
}

impl OutputBuffer {
    /// Returns whether another message can be started.
    pub(crate) fn has_room(&self) -> bool {
        self.interleaved.len() < MAX_INTERLEAVED && self.bytes < BATCH_BYTES
    }

    /// Returns whether the buffer is too full even for immediate replies.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= BACKPRESSURE_BYTES
    }

    /// Starts sending a message. Small, urgent messages may be pushed at any time.
    pub(crate) fn push(&mut self, message: impl Into<OutgoingMessage>) {
        self.interleaved.push_back((message.into(), 0));
        if self.interleaved.len() == 1
            || self.interleaved.back().is_some_and(|(new, _)| is_small(new))
        {
            // A small message overtakes the remaining frames of large ones.
            if let Some(new) = self.interleaved.pop_back() {
                self.encode_frame(new);
            }
        }
    }

    /// Encodes more frames, up to the batch size.
    pub(crate) fn fill(&mut self) {
        while self.bytes < BATCH_BYTES {
            let Some(turn) = self.interleaved.pop_front() else { return };
            self.encode_frame(turn);
        }
    }

    /// Encodes the next frame of a message, and requeues the remainder at the back.
    fn encode_frame(&mut self, (outgoing, at): (OutgoingMessage, usize)) {
        let Message { kind, service, id, payload } = &outgoing.message;
        let part = payload.slice(at..payload.len().min(at + MAX_FRAME_PAYLOAD));
        let header = FrameHeader {
            frame_len: part.len() as u32,
            message_len: payload.len() as u32,
            id: *id,
            kind: *kind,
            service: *service,
        };
        self.coalesced.extend_from_slice(&header.encode());
        self.bytes += HEADER_LEN + part.len();
        let end = at + part.len();
        if part.len() <= MAX_COALESCED_PAYLOAD {
            self.coalesced.extend_from_slice(&part);
        } else {
            self.ready.push_back(self.coalesced.split().freeze());
            self.ready.push_back(part);
        }
        if end < outgoing.message.payload.len() {
            self.interleaved.push_back((outgoing, end));
        }
    }

    /// Fills `slices` with the bytes to write next, and returns the number of slices used.
    pub(crate) fn slices<'a>(&'a mut self, slices: &mut [IoSlice<'a>; MAX_SLICES]) -> usize {
        if !self.coalesced.is_empty() {
            self.ready.push_back(self.coalesced.split().freeze());
        }
        let mut count = 0;
        for (slice, bytes) in slices.iter_mut().zip(&self.ready) {
            *slice = IoSlice::new(bytes);
            count += 1;
        }
        count
    }

    /// Discards `n` bytes that have been written.
    pub(crate) fn advance(&mut self, mut n: usize) {
        self.bytes = self.bytes.saturating_sub(n);
        while let Some(front) = self.ready.front_mut() {
            let part = front.len().min(n);
            front.advance(part);
            n -= part;
            if !front.is_empty() {
                return;
            }
            self.ready.pop_front();
        }
    }

    /// Returns whether all started messages have been written.
    pub(crate) fn is_empty(&self) -> bool {
        self.interleaved.is_empty() && self.ready.is_empty() && self.coalesced.is_empty()
    }
}

fn is_small(outgoing: &OutgoingMessage) -> bool {
    outgoing.message.payload.len() <= MAX_COALESCED_PAYLOAD
}
