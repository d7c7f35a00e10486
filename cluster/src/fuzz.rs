//! Fuzzer entry points, which treat arbitrary bytes as disk or network input and panic if an
//! invariant is violated.

/// Fuzzes the recovery of a log with one segment. The input is the raw segment or, after an odd
/// first byte, a recipe for valid records followed by arbitrary bytes. Recovery must be idempotent,
/// and every record payload that decodes must round-trip.
pub fn segment(data: &[u8]) {
    let Some((mode, rest)) = data.split_first() else { return };
    for payload in crate::log::fuzz::segment(rest, mode % 2 == 1) {
        crate::raft::fuzz::check_payload(&payload);
    }
}

/// Fuzzes link frames. The first byte is the size of the chunks in which they arrive.
pub fn link_frames(data: &[u8]) {
    crate::link::fuzz::frames(data);
}

/// Fuzzes the first message of a link.
pub fn link_hello(data: &[u8]) {
    crate::link::fuzz::hello(data);
}

/// Fuzzes join requests and responses.
pub fn join_message(data: &[u8]) {
    crate::join::fuzz::message(data);
}

/// Fuzzes the parser of invite codes.
pub fn invite_code(data: &[u8]) {
    crate::join::fuzz::code(data);
}
