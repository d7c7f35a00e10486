//! The server side of chunked transfers: requests that arrive in chunks, and large responses that
//! wait to be fetched.

use std::{collections::HashMap, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_cluster::NodeId;

use super::TransferHandle;
use crate::Message;

/// The maximum size of a transfer, which fits a call with the largest message or several smaller
/// ones.
pub(super) const MAX_TRANSFER_BYTES: u64 = Message::MAX_SIZE as u64 + (64 << 20);
/// The maximum total size of all buffered transfers.
const MAX_BUFFERED_BYTES: u64 = 2 * MAX_TRANSFER_BYTES;
/// The maximum number of concurrent transfers per peer.
const MAX_TRANSFERS_PER_NODE: usize = 256;
/// A transfer that is idle for this long is discarded.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The size of a chunk in bytes.
pub(crate) const CHUNK_SIZE: usize = 2 << 20;

/// The peer that sends or fetches a transfer, and the transfer id.
type TransferKey = (NodeId, u128);

struct IncomingTransfer {
    total: u64,
    bytes: Vec<u8>,
    last_used: Duration,
}

struct OutgoingTransfer {
    bytes: Bytes,
    last_used: Duration,
}

#[derive(Default)]
struct TransferBuffers {
    incoming: HashMap<TransferKey, IncomingTransfer>,
    outgoing: HashMap<TransferKey, OutgoingTransfer>,
}

/// The chunked transfers that this node is buffering.
#[derive(Default)]
pub(crate) struct ChunkedTransfers(Mutex<TransferBuffers>);

impl ChunkedTransfers {
    /// Appends a chunk and returns the number of bytes received so far. A duplicate chunk has no
    /// effect.
    pub(crate) fn receive_chunk(
        &self,
        from: NodeId,
        transfer: TransferHandle,
        offset: u64,
        bytes: &[u8],
        now: Duration,
    ) -> Result<u64, String> {
        let mut buffers = self.0.lock();
        buffers.evict_idle(now);
        let key = (from, transfer.id);
        if !buffers.incoming.contains_key(&key) {
            buffers.check_capacity(from, transfer.total)?;
            let new = IncomingTransfer { total: transfer.total, bytes: Vec::new(), last_used: now };
            buffers.incoming.insert(key, new);
        }
        let Some(incoming) = buffers.incoming.get_mut(&key) else {
            return Err("no buffer is available for the transfer".into());
        };
        incoming.last_used = now;
        let received = incoming.bytes.len() as u64;
        if offset == received && bytes.len() as u64 <= incoming.total - received {
            incoming.bytes.extend_from_slice(bytes);
        }
        Ok(incoming.bytes.len() as u64)
    }

    /// Removes an incoming transfer and returns its bytes if it is complete.
    pub(crate) fn take_complete(&self, from: NodeId, id: u128) -> Option<Bytes> {
        let mut buffers = self.0.lock();
        let incoming = buffers.incoming.remove(&(from, id))?;
        (incoming.bytes.len() as u64 == incoming.total).then(|| incoming.bytes.into())
    }

    /// Buffers a large response for `to` to fetch.
    pub(crate) fn offer(
        &self,
        to: NodeId,
        id: u128,
        bytes: Bytes,
        now: Duration,
    ) -> Result<TransferHandle, String> {
        let mut buffers = self.0.lock();
        buffers.evict_idle(now);
        let total = bytes.len() as u64;
        buffers.check_capacity(to, total)?;
        buffers.outgoing.insert((to, id), OutgoingTransfer { bytes, last_used: now });
        Ok(TransferHandle { id, total })
    }

    /// Returns a chunk of a large response. A read at the end returns an empty chunk and releases
    /// the buffer.
    pub(crate) fn read_chunk(
        &self,
        to: NodeId,
        id: u128,
        offset: u64,
        now: Duration,
    ) -> Option<Bytes> {
        let mut buffers = self.0.lock();
        let outgoing = buffers.outgoing.get_mut(&(to, id))?;
        outgoing.last_used = now;
        let start = usize::try_from(offset).ok()?.min(outgoing.bytes.len());
        let end = start.saturating_add(CHUNK_SIZE).min(outgoing.bytes.len());
        let chunk = outgoing.bytes.slice(start..end);
        if start == outgoing.bytes.len() {
            buffers.outgoing.remove(&(to, id));
        }
        Some(chunk)
    }
}

impl TransferBuffers {
    fn evict_idle(&mut self, now: Duration) {
        let fresh = |last_used: Duration| now.saturating_sub(last_used) < IDLE_TIMEOUT;
        self.incoming.retain(|_, transfer| fresh(transfer.last_used));
        self.outgoing.retain(|_, transfer| fresh(transfer.last_used));
    }

    fn check_capacity(&self, node: NodeId, more: u64) -> Result<(), String> {
        let of_node =
            |keys: &mut dyn Iterator<Item = &TransferKey>| keys.filter(|key| key.0 == node).count();
        let count =
            of_node(&mut self.incoming.keys()).saturating_add(of_node(&mut self.outgoing.keys()));
        let incoming: u64 = self.incoming.values().map(|transfer| transfer.total).sum();
        let outgoing: u64 =
            self.outgoing.values().map(|transfer| transfer.bytes.len() as u64).sum();
        if more > MAX_TRANSFER_BYTES {
            return Err(format!("chunked transfer of {more} bytes is too large"));
        }
        if count >= MAX_TRANSFERS_PER_NODE || incoming + outgoing + more > MAX_BUFFERED_BYTES {
            return Err("too many concurrent chunked transfers".into());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: NodeId = NodeId(2);
    const NOW: Duration = Duration::from_secs(100);

    #[test]
    fn transfer_ignores_duplicate_and_out_of_order_chunks() {
        let transfers = ChunkedTransfers::default();
        let transfer = TransferHandle { id: 7, total: 6 };
        for (offset, bytes, received) in
            [(0, "abc", 3), (0, "abc", 3), (5, "f", 3), (3, "defg", 3), (3, "def", 6), (6, "x", 6)]
        {
            let have = transfers.receive_chunk(ME, transfer, offset, bytes.as_bytes(), NOW);
            assert_eq!(have, Ok(received), "{offset} {bytes}");
        }
        assert_eq!(transfers.take_complete(NodeId(3), 7), None, "of another node");
        assert_eq!(transfers.take_complete(ME, 7).as_deref(), Some(&b"abcdef"[..]));
        assert_eq!(transfers.take_complete(ME, 7), None);
    }

    #[test]
    fn transfers_are_bounded_and_expire() {
        let transfers = ChunkedTransfers::default();
        let huge = TransferHandle { id: 1, total: MAX_TRANSFER_BYTES + 1 };
        assert!(transfers.receive_chunk(ME, huge, 0, b"", NOW).unwrap_err().contains("too large"));
        for id in 0..2 {
            let transfer = TransferHandle { id, total: MAX_TRANSFER_BYTES };
            assert_eq!(transfers.receive_chunk(ME, transfer, 0, b"x", NOW), Ok(1));
        }
        let one = TransferHandle { id: 9, total: 1 };
        assert!(transfers.receive_chunk(ME, one, 0, b"x", NOW).is_err(), "all room is taken");
        assert_eq!(
            transfers.receive_chunk(ME, one, 0, b"x", NOW + IDLE_TIMEOUT),
            Ok(1),
            "and given back"
        );
    }

    #[test]
    fn large_response_is_kept_until_its_end_is_read() {
        let transfers = ChunkedTransfers::default();
        let bytes = Bytes::from(vec![5; CHUNK_SIZE + 10]);
        let transfer = transfers.offer(ME, 4, bytes.clone(), NOW).unwrap();
        assert_eq!(transfer.total, bytes.len() as u64);
        let first = transfers.read_chunk(ME, 4, 0, NOW).unwrap();
        assert_eq!(first.len(), CHUNK_SIZE);
        for _ in 0..2 {
            assert_eq!(
                transfers.read_chunk(ME, 4, CHUNK_SIZE as u64, NOW).unwrap().len(),
                10,
                "may be repeated"
            );
        }
        assert_eq!(transfers.read_chunk(ME, 4, transfer.total, NOW).unwrap().len(), 0);
        assert_eq!(transfers.read_chunk(ME, 4, 0, NOW), None);
    }
}
