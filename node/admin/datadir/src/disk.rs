//! What a node and its console say of the room that is left.

/// Free part of a disk, in percent, below which there is a warning.
const WARNING: u64 = 10;

/// Whether so few of a disk's bytes are free that somebody should know.
pub fn nearly_full(free: u64, total: u64) -> bool {
    free.saturating_mul(100) < total.saturating_mul(WARNING)
}
