//! Reassembles messages from frames. The frames of several messages may be interleaved.

use std::collections::HashMap;

use bytes::{Bytes, BytesMut};

use super::frame::{FrameError, FrameHeader, FrameKind, HEADER_LEN};

/// A complete message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Message {
    pub(crate) kind: FrameKind,
    pub(crate) service: u8,
    pub(crate) id: u64,
    pub(crate) payload: Bytes,
}

/// The capacity reserved when a message begins. More is reserved only as data arrives.
const INITIAL_CAPACITY: usize = 256 << 10;

/// Turns a byte stream into messages.
#[derive(Debug)]
pub(crate) struct Reassembler {
    /// The maximum number of incomplete messages.
    max_incomplete: usize,
    header: [u8; HEADER_LEN],
    filled: usize,
    current: Option<CurrentFrame>,
    incomplete: HashMap<u64, PartialMessage>,
}

#[derive(Debug)]
struct PartialMessage {
    kind: FrameKind,
    service: u8,
    total: usize,
    bytes: BytesMut,
}

/// The frame being received, and the message to which it belongs.
#[derive(Debug)]
struct CurrentFrame {
    id: u64,
    left: usize,
    message: PartialMessage,
}

impl Reassembler {
    pub(crate) fn new(max_incomplete: usize) -> Self {
        let (header, filled, current) = ([0; HEADER_LEN], 0, None);
        Self { max_incomplete, header, filled, current, incomplete: HashMap::new() }
    }

    /// Consumes bytes from `data` up to the end of one message. Returns `None` if all bytes were
    /// consumed without completing a message.
    pub(crate) fn feed(&mut self, data: &mut &[u8]) -> Result<Option<Message>, FrameError> {
        loop {
            if self.current.is_none() && !self.read_header(data)? {
                return Ok(None);
            }
            let Some(current) = &mut self.current else { return Ok(None) };
            let (part, rest) = data.split_at(current.left.min(data.len()));
            current.message.bytes.extend_from_slice(part);
            current.left -= part.len();
            *data = rest;
            if let Some(message) = self.finish_frame() {
                return Ok(Some(message));
            }
            if data.is_empty() {
                return Ok(None);
            }
        }
    }

    /// Returns the buffer and the remaining length of the current frame, so that the caller can
    /// read into it without copying.
    pub(crate) fn direct_buffer(&mut self) -> Option<(&mut BytesMut, usize)> {
        let current = self.current.as_mut()?;
        Some((&mut current.message.bytes, current.left))
    }

    /// Records that `n` bytes were read into the buffer from [`Self::direct_buffer`].
    pub(crate) fn advance_direct(&mut self, n: usize) -> Option<Message> {
        if let Some(current) = &mut self.current {
            current.left = current.left.saturating_sub(n);
        }
        self.finish_frame()
    }

    /// Returns whether no message is incomplete.
    #[cfg(test)]
    pub(crate) fn is_idle(&self) -> bool {
        self.filled == 0 && self.current.is_none() && self.incomplete.is_empty()
    }

    /// Reads header bytes. Returns `false` if the header is still incomplete.
    fn read_header(&mut self, data: &mut &[u8]) -> Result<bool, FrameError> {
        let (taken, rest) = data.split_at((HEADER_LEN - self.filled).min(data.len()));
        self.header[self.filled..self.filled + taken.len()].copy_from_slice(taken);
        self.filled += taken.len();
        *data = rest;
        if self.filled < HEADER_LEN {
            return Ok(false);
        }
        self.filled = 0;
        self.current = Some(self.begin_frame(FrameHeader::decode(&self.header)?)?);
        Ok(true)
    }

    fn begin_frame(&mut self, header: FrameHeader) -> Result<CurrentFrame, FrameError> {
        let (left, total) = (header.frame_len as usize, header.message_len as usize);
        let incomplete = match self.incomplete.remove(&header.id) {
            Some(incomplete) if left < total => {
                let fits = incomplete.kind == header.kind
                    && incomplete.service == header.service
                    && incomplete.total == total
                    && incomplete.bytes.len() + left <= total;
                let mut incomplete = fits.then_some(incomplete).ok_or(FrameError::Inconsistent)?;
                let filled = incomplete.bytes.len();
                // Memory for the whole message is reserved only after the peer has sent
                // `INITIAL_CAPACITY` bytes of it, so that a header alone cannot cause a large
                // allocation.
                incomplete.bytes.reserve(if filled >= INITIAL_CAPACITY {
                    total - filled
                } else {
                    left
                });
                incomplete
            }
            Some(_) => return Err(FrameError::Inconsistent),
            None if self.incomplete.len() >= self.max_incomplete => {
                return Err(FrameError::TooManyIncomplete);
            }
            None => {
                let bytes = BytesMut::with_capacity(total.min(INITIAL_CAPACITY));
                PartialMessage { kind: header.kind, service: header.service, total, bytes }
            }
        };
        Ok(CurrentFrame { id: header.id, left, message: incomplete })
    }

    fn finish_frame(&mut self) -> Option<Message> {
        let CurrentFrame { id, message: incomplete, .. } =
            self.current.take_if(|current| current.left == 0)?;
        if incomplete.bytes.len() < incomplete.total {
            self.incomplete.insert(id, incomplete);
            return None;
        }
        let PartialMessage { kind, service, bytes, .. } = incomplete;
        Some(Message { kind, service, id, payload: bytes.freeze() })
    }
}
