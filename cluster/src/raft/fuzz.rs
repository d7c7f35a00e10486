//! The fuzz target for log record payloads and state machine positions.

use bytes::Bytes;

use super::codec;
use crate::AppliedPosition;

/// Tries every decoder, and checks that each decoded value round-trips.
pub(crate) fn check_payload(payload: &Bytes) {
    if let Ok(log_id) = codec::decode_log_id(payload) {
        let again = codec::encode_log_id(&log_id).and_then(|bytes| codec::decode_log_id(&bytes));
        assert_eq!(again.ok(), Some(log_id));
        position(log_id.index, payload);
    }
    if let Ok(vote) = codec::decode_vote(payload) {
        let again = codec::encode_vote(&vote).and_then(|bytes| codec::decode_vote(&bytes));
        assert_eq!(again.ok(), Some(vote));
    }
    if let Ok(entry) = codec::decode_entry(7, payload) {
        let again = codec::encode_entry(&entry).and_then(|bytes| codec::decode_entry(7, &bytes));
        assert!(again.is_ok_and(|again| again == entry), "{entry}");
    }
}

/// Checks that a position round-trips. Its encoding begins with the log id that supplied `index`.
fn position(index: u64, opaque: &[u8]) {
    let stored = AppliedPosition { index, opaque: opaque.to_vec() };
    let Ok((Some(log_id), membership)) = codec::decode_position(Some(&stored)) else { return };
    let history = codec::decode_history(Some(&stored));
    let again = codec::encode_position(&log_id, &membership).and_then(|mut applied| {
        codec::append_history(&mut applied, &history)?;
        Ok((codec::decode_position(Some(&applied))?, codec::decode_history(Some(&applied))))
    });
    assert_eq!(again.ok(), Some(((Some(log_id), membership), history)));
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn mutated_entries_votes_and_positions_round_trip_or_are_rejected() {
        // The seeds are a position with two voter sets, and an entry with the same membership.
        let members = b"\x02\x01\x01\x02\x01\x02\x02\x01\x03a:1\x02\x03b:2";
        let position = [&[3, 1, 172, 2, 1, 3, 1, 172, 2][..], members].concat();
        let entry = [&[3, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 2][..], members].concat();
        let seeds = [position, entry, vec![3, 1, 1]];
        let mut random = StdRng::seed_from_u64(23);
        let mut read = 0;
        for round in 0..30_000 {
            let mut bytes = seeds[round % seeds.len()].clone();
            for _ in 0..random.random_range(0..4) {
                let at = random.random_range(0..bytes.len());
                match random.random_range(0..3) {
                    0 => bytes[at] = random.random(),
                    1 => bytes.insert(at, random.random()),
                    _ => bytes.truncate(at.max(1)),
                }
            }
            let bytes = Bytes::from(bytes);
            read += usize::from(codec::decode_entry(7, &bytes).is_ok());
            check_payload(&bytes);
        }
        assert!(read > 1_000, "{read}");
    }
}
