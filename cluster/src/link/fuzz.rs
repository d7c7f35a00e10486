//! Fuzz targets for link frames. They panic if an invariant is violated.

use std::io::IoSlice;

use super::{
    frame::{FrameError, Hello},
    output::{MAX_SLICES, OutputBuffer},
    reassembly::{Message, Reassembler},
};
use crate::network::MAX_MESSAGE_SIZE;

const MAX_INCOMPLETE: usize = 16;

/// Feeds `bytes` in chunks, and returns the complete messages up to the first error.
fn messages(bytes: &[u8], chunk_size: usize) -> (Vec<Message>, Result<(), FrameError>) {
    let (mut reassembler, mut messages) = (Reassembler::new(MAX_INCOMPLETE), Vec::new());
    for mut data in bytes.chunks(chunk_size) {
        while !data.is_empty() {
            match reassembler.feed(&mut data) {
                Ok(message) => messages.extend(message),
                Err(error) => return (messages, Err(error)),
            }
        }
    }
    (messages, Ok(()))
}

fn encode_message(message: &Message) -> Vec<u8> {
    let (mut output, mut bytes) = (OutputBuffer::default(), Vec::new());
    output.push(message.clone());
    while !output.is_empty() {
        output.fill();
        let mut slices = [IoSlice::new(&[]); MAX_SLICES];
        let count = output.slices(&mut slices);
        let before = bytes.len();
        slices.iter().take(count).for_each(|slice| bytes.extend_from_slice(slice));
        output.advance(bytes.len() - before);
    }
    bytes
}

/// Checks that the messages do not depend on the chunk size, respect the size limit and round-trip.
pub(crate) fn frames(data: &[u8]) {
    let Some((chunk_size, bytes)) = data.split_first() else { return };
    let (whole, end) = messages(bytes, bytes.len().max(1));
    let (pieces, other_end) = messages(bytes, usize::from(*chunk_size).max(1));
    assert_eq!((&whole, &end), (&pieces, &other_end));
    for message in whole {
        assert!(message.payload.len() <= MAX_MESSAGE_SIZE);
        assert_eq!(messages(&encode_message(&message), 4096), (vec![message], Ok(())));
    }
}

/// Checks that the known fields of a hello encode to the original bytes.
pub(crate) fn hello(data: &[u8]) {
    if let Ok(hello) = Hello::decode(data) {
        assert!(data.starts_with(&hello.encode()));
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;
    use crate::link::frame::FrameKind;

    #[test]
    fn mutated_frames_and_hellos_round_trip_or_are_rejected() {
        let message = |kind, id, size: usize| Message {
            kind,
            service: 16,
            id,
            payload: vec![7; size].into(),
        };
        let instance = crate::link::frame::Instance { id: 7, is_duplicate: false };
        let hello = Hello { version: 1, level: 2, from: 1, to: 2, class: 1, instance };
        let large = encode_message(&message(FrameKind::Request, 1, 70_000));
        let mixed: Vec<u8> = [
            (FrameKind::Request, 3),
            (FrameKind::Response, 200),
            (FrameKind::Ping, 0),
            (FrameKind::Other(77), 5),
        ]
        .into_iter()
        .flat_map(|(kind, size)| encode_message(&message(kind, size as u64, size)))
        .collect();
        let seeds = [large[..5000].to_vec(), mixed, hello.encode()];
        let mut random = StdRng::seed_from_u64(41);
        let mut read = 0;
        for round in 0..6000 {
            let mut bytes = seeds[round % seeds.len()].clone();
            for _ in 0..random.random_range(0..4) {
                let at = random.random_range(0..bytes.len());
                match random.random_range(0..3) {
                    0 => bytes[at] = random.random(),
                    1 => bytes.insert(at, random.random()),
                    _ => bytes.truncate(at.max(1)),
                }
            }
            super::hello(&bytes);
            read += messages(&bytes, 64).0.len();
            bytes.insert(0, random.random());
            frames(&bytes);
        }
        assert!(read > 1000, "{read}");
    }
}
