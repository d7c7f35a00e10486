//! Compression of stored messages with zstd (decision 39).
//!
//! A message is first packed by [`base64_lines`] and then stored as one zstd frame, or two if it is
//! large. The first of two frames holds the header and has a checksum, so that the header can be
//! read without the rest.

mod base64_lines;

use std::{cell::RefCell, io};

use bytes::Bytes;
use posthouse_mime::Header;
use zstd::{
    bulk::{Compressor, Decompressor},
    zstd_safe::{self, CParameter},
};

use crate::Message;

/// Higher levels gain little, because most bytes of mail are files that are already compressed.
const ZSTD_LEVEL: i32 = 1;
/// The maximum size of a header that gets its own frame.
const MAX_SEPARATE_HEADER: usize = 16 << 10;
/// The number of stored bytes within which the frame of a header ends.
pub(crate) const MAX_HEADER_FRAME: usize = MAX_SEPARATE_HEADER + 1024;

thread_local! {
    // Creating a context takes longer than decompressing a small message.
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::default();
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// Compresses a message.
pub(crate) fn compress(message: &[u8]) -> io::Result<Vec<u8>> {
    let (header, rest) = message.split_at(separate_header_len(message));
    COMPRESSOR.with_borrow_mut(|compressor| {
        compressor.set_compression_level(ZSTD_LEVEL)?;
        let mut frames = io::Cursor::new(Vec::new());
        for (part, is_header) in [(header, true), (rest, false)] {
            if is_header && part.is_empty() {
                continue;
            }
            compressor.set_parameter(CParameter::ChecksumFlag(is_header))?;
            let packed = base64_lines::pack(part);
            frames.get_mut().reserve(zstd_safe::compress_bound(packed.len()));
            compressor.compress_to_buffer(&packed, &mut frames)?;
            frames.set_position(frames.get_ref().len() as u64);
        }
        Ok(frames.into_inner())
    })
}

/// Returns the length of the header if it gets its own frame, and otherwise zero.
fn separate_header_len(message: &[u8]) -> usize {
    if message.len() <= Message::SEPARATE_HEADER_SIZE {
        return 0;
    }
    let header = Header::parse(message);
    let length = header.bytes().len();
    if header.has_blank_line() && length <= MAX_SEPARATE_HEADER { length } else { 0 }
}

/// Decompresses complete frames. Returns `None` if they are corrupt or exceed the size limit of a
/// message.
pub(crate) fn decompress(frames: &[u8]) -> Option<Bytes> {
    let limit = Message::MAX_SIZE + 2 * base64_lines::MAX_OVERHEAD;
    let size = Decompressor::upper_bound(frames).filter(|size| *size <= limit)?;
    let packed = DECOMPRESSOR.with_borrow_mut(|context| context.decompress(frames, size)).ok()?;
    base64_lines::unpack(&packed, Message::MAX_SIZE).map(Bytes::from)
}

/// Returns the header of a message if it has its own, intact frame. `start` is the beginning of
/// the `length` stored bytes.
pub(crate) fn separate_header(start: &[u8], length: usize) -> Option<Bytes> {
    let end = zstd_safe::find_frame_compressed_size(start).ok().filter(|end| *end < length)?;
    decompress(start.get(..end)?)
}

/// Returns the form in which a message is stored in the database. It is compressed if and only if
/// it is shorter than the message.
pub(crate) fn encode_inline(message: Bytes) -> Bytes {
    let compressed = compress(&message).ok();
    compressed.filter(|frames| frames.len() < message.len()).map_or(message, Bytes::from)
}

/// Reverses [`encode_inline`] for a message of `size` bytes. Corrupt data is returned as it is, and
/// then fails the verification of its hash.
pub(crate) fn decode_inline(stored: &[u8], size: u32) -> Bytes {
    let decompressed = (stored.len() < size as usize).then(|| decompress(stored)).flatten();
    decompressed.unwrap_or_else(|| Bytes::copy_from_slice(stored))
}

/// Asserts that arbitrary bytes survive compression, and decodes them as stored data.
pub(crate) fn fuzz(data: &[u8]) {
    let frames = compress(data).unwrap_or_default();
    assert_eq!(decompress(&frames).as_deref(), Some(data));
    let _ = (decompress(data), separate_header(data, usize::MAX));
    assert!(base64_lines::unpack(data, 1000).is_none_or(|text| text.len() <= 1000));
}

#[cfg(test)]
mod tests {
    use rand::{Rng, RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    const HEADER: &[u8] = b"From: ada@example.test\r\nSubject: figures\r\n\r\n";

    fn message(random: &mut StdRng, header: &[u8], size: usize) -> Bytes {
        let mut body = vec![b'a'; size];
        let noise = random.random_range(0..=size);
        random.fill_bytes(&mut body[..noise]);
        [header, &body].concat().into()
    }

    #[test]
    fn any_message_comes_back_unchanged() {
        let mut random = StdRng::seed_from_u64(1);
        for round in 0..200 {
            let header = if round % 2 == 0 { HEADER } else { b"" };
            let size = random.random_range(0..1 << (round % 19));
            let message = message(&mut random, header, size);
            fuzz(&message);
            for stored in [message.clone(), encode_inline(message.clone())] {
                assert_eq!(decode_inline(&stored, message.len() as u32), message);
            }
        }
    }

    #[test]
    fn message_that_is_itself_a_frame_is_not_decompressed() {
        let frame = Bytes::from(compress(&[b'a'; 5000]).unwrap());
        let stored = encode_inline(frame.clone());
        assert_eq!(decode_inline(&stored, frame.len() as u32), frame);
    }

    #[test]
    fn header_of_a_large_message_is_read_alone_and_never_corrupt() {
        let mut random = StdRng::seed_from_u64(2);
        let small = compress(&message(&mut random, HEADER, 1000)).unwrap();
        assert_eq!(separate_header(&small, small.len()), None);
        let large = compress(&message(&mut random, HEADER, 200_000)).unwrap();
        assert_eq!(separate_header(&large[..100], large.len()).unwrap(), HEADER);
        for bit in 0..800 {
            let mut start = large[..100].to_vec();
            start[bit / 8] ^= 1 << (bit % 8);
            let header = separate_header(&start, large.len());
            assert!(header.is_none_or(|header| header == HEADER), "bit {bit}");
        }
    }

    #[test]
    fn frames_beyond_the_size_limit_are_rejected() {
        let frame = compress(&vec![0; 1 << 20]).unwrap();
        assert_eq!(decompress(&frame.repeat(2)).unwrap().len(), 2 << 20);
        assert_eq!(decompress(&frame.repeat((Message::MAX_SIZE >> 20) + 1)), None);
    }
}
