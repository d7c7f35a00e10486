//! The fail points of the write path, for crash tests.

/// The fail points at which tests terminate the process, in the order in which a delivery passes
/// them.
pub const FAIL_POINTS: &[&str] = &[
    "store-body-written",
    "store-body-synced",
    "store-body-staged",
    "store-applying",
    "store-applied",
    "store-answered",
];
