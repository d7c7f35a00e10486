//! The low disk space threshold that the node and its console share.

/// The percentage of free space below which a warning is shown.
const LOW_SPACE_PERCENT: u64 = 10;

/// Returns whether free space is low enough to warn about.
pub fn nearly_full(free: u64, total: u64) -> bool {
    free.saturating_mul(100) < total.saturating_mul(LOW_SPACE_PERCENT)
}
