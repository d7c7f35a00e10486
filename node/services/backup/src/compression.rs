//! Compression of message bodies in packs and of the chunks of single-file backups.
//!
//! Compression precedes encryption. Each block is compressed independently, so a restore reads only
//! the blocks that it needs and damage does not spread. A block starts with a byte that states its
//! encoding. The functions that process blocks must not run on an async worker thread.

use std::borrow::Cow;

use crate::Result;

/// The fastest zstd level that entropy-codes literals. Negative levels do not shrink base64.
const ZSTD_LEVEL: i32 = 1;
/// The values of the first byte of a block.
const STORED: u8 = 0;
const ZSTD_FRAME: u8 = 1;
/// The maximum number of bytes by which a block exceeds its content.
pub(crate) const MAX_BLOCK_OVERHEAD: usize = 1;

/// The form in which a file holds its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compression {
    /// The data is unchanged and has no encoding byte, as in manifests and old backups.
    None,
    Zstd,
}

impl Compression {
    /// Encodes a block. The content is stored uncompressed if it does not shrink, or if it exceeds
    /// the `limit` that the reader passes to [`Self::decode`].
    pub(crate) fn encode(self, content: &[u8], limit: usize) -> Result<Cow<'_, [u8]>> {
        if self == Self::None {
            return Ok(content.into());
        }
        let frame = zstd::bulk::compress(content, ZSTD_LEVEL)?;
        Ok(Cow::Owned(match frame.len() < content.len() && content.len() <= limit {
            true => [&[ZSTD_FRAME], frame.as_slice()].concat(),
            false => [&[STORED], content].concat(),
        }))
    }

    /// Decodes a block. Returns `None` if it is invalid or expands to more than `limit` bytes.
    pub(crate) fn decode(self, block: Vec<u8>, limit: usize) -> Option<Vec<u8>> {
        match (self, block.split_first()) {
            (Self::None, _) => Some(block),
            (Self::Zstd, Some((&STORED, content))) => Some(content.to_vec()),
            (Self::Zstd, Some((&ZSTD_FRAME, frame))) => zstd::bulk::decompress(frame, limit).ok(),
            (Self::Zstd, _) => None,
        }
    }
}

/// Asserts that arbitrary bytes survive a round trip, and that they respect the limit when they are
/// decoded as a block.
pub(crate) fn fuzz(data: &[u8]) {
    const LIMIT: usize = 1 << 10;
    let decode = |block: &[u8]| Compression::Zstd.decode(block.to_vec(), LIMIT);
    assert!(decode(data).is_none_or(|content| content.len() <= LIMIT.max(data.len())));
    assert!(Compression::Zstd.encode(data, LIMIT).is_ok_and(|block| {
        block.len() <= data.len() + MAX_BLOCK_OVERHEAD && decode(&block).as_deref() == Some(data)
    }));
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn decompression_stops_at_the_limit() {
        let content = vec![b'x'; 5000];
        // A streamed frame does not declare the size of its content.
        let streamed = [vec![ZSTD_FRAME], zstd::encode_all(&content[..], 1).unwrap()].concat();
        for block in [Compression::Zstd.encode(&content, 5000).unwrap().into_owned(), streamed] {
            assert_eq!(Compression::Zstd.decode(block.clone(), 4999), None);
            assert_eq!(Compression::Zstd.decode(block, 5000).as_ref(), Some(&content));
        }
    }

    proptest! {
        #[test]
        fn blocks_round_trip_and_corrupt_blocks_respect_the_limit(
            pattern in any::<Vec<u8>>(),
            repeats in 1..40usize,
            flipped in any::<prop::sample::Index>(),
            mask: u8,
        ) {
            let content = pattern.repeat(repeats);
            fuzz(&content);
            let mut block = Compression::Zstd.encode(&content, usize::MAX).unwrap().into_owned();
            *flipped.get_mut(&mut block) ^= mask;
            fuzz(&block);
        }
    }
}
