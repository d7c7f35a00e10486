//! Encodes messages as frames. Large messages are interleaved, and small ones are coalesced.

use std::{collections::VecDeque, io::IoSlice};

use bytes::{Buf, Bytes, BytesMut};
use tokio::sync::OwnedSemaphorePermit;

use super::{
    assembly::Message,
    frame::{HEADER, Header, MAX_PART},
};

/// The maximum number of messages that are sent in round-robin order.
const TURNS: usize = 8;
/// The number of bytes that are encoded at a time.
const BATCH: usize = 128 << 10;
/// The amount of encoded output at which the connection stops reading, because input could produce
/// more replies.
const FULL: usize = 4 * BATCH;
/// Payloads up to this size are copied into one buffer. Larger ones are written in place.
const SMALL: usize = 4 << 10;
/// The maximum number of slices in one vectored write.
pub(crate) const SLICES: usize = 32;

/// An outbound message, with the queue permit that it holds until its last frame is encoded.
#[derive(Debug)]
pub(crate) struct Outgoing {
    pub(crate) message: Message,
    #[expect(dead_code, reason = "held until it is dropped")]
    pub(crate) permit: Option<OwnedSemaphorePermit>,
}

impl From<Message> for Outgoing {
    fn from(message: Message) -> Self {
        Self { message, permit: None }
    }
}

/// The partly sent messages and the encoded bytes of a connection.
#[derive(Debug, Default)]
pub(crate) struct Output {
    turns: VecDeque<(Outgoing, usize)>,
    small: BytesMut,
    ready: VecDeque<Bytes>,
    bytes: usize,
}

impl Output {
    /// Returns whether another message can be started.
    pub(crate) fn has_room(&self) -> bool {
        self.turns.len() < TURNS && self.bytes < BATCH
    }

    /// Returns whether the buffer is too full even for immediate replies.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= FULL
    }

    /// Starts sending a message. Small, urgent messages may be pushed at any time.
    pub(crate) fn push(&mut self, message: impl Into<Outgoing>) {
        self.turns.push_back((message.into(), 0));
        if self.turns.len() == 1 || self.turns.back().is_some_and(|(new, _)| is_small(new)) {
            // A small message overtakes the remaining frames of large ones.
            if let Some(new) = self.turns.pop_back() {
                self.part(new);
            }
        }
    }

    /// Encodes more frames, up to the batch size.
    pub(crate) fn fill(&mut self) {
        while self.bytes < BATCH {
            let Some(turn) = self.turns.pop_front() else { return };
            self.part(turn);
        }
    }

    /// Encodes the next frame of a message, and requeues the remainder at the back.
    fn part(&mut self, (outgoing, at): (Outgoing, usize)) {
        let Message { kind, service, id, payload } = &outgoing.message;
        let part = payload.slice(at..payload.len().min(at + MAX_PART));
        let header = Header {
            part: part.len() as u32,
            total: payload.len() as u32,
            id: *id,
            kind: *kind,
            service: *service,
        };
        self.small.extend_from_slice(&header.encode());
        self.bytes += HEADER + part.len();
        let end = at + part.len();
        if part.len() <= SMALL {
            self.small.extend_from_slice(&part);
        } else {
            self.ready.push_back(self.small.split().freeze());
            self.ready.push_back(part);
        }
        if end < outgoing.message.payload.len() {
            self.turns.push_back((outgoing, end));
        }
    }

    /// Fills `slices` with the bytes to write next, and returns the number of slices used.
    pub(crate) fn slices<'a>(&'a mut self, slices: &mut [IoSlice<'a>; SLICES]) -> usize {
        if !self.small.is_empty() {
            self.ready.push_back(self.small.split().freeze());
        }
        let mut count = 0;
        for (slice, bytes) in slices.iter_mut().zip(&self.ready) {
            *slice = IoSlice::new(bytes);
            count += 1;
        }
        count
    }

    /// Discards `n` bytes that have been written.
    pub(crate) fn written(&mut self, mut n: usize) {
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
        self.turns.is_empty() && self.ready.is_empty() && self.small.is_empty()
    }
}

fn is_small(outgoing: &Outgoing) -> bool {
    outgoing.message.payload.len() <= SMALL
}
