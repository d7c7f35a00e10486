//! The comparison of a node's clock with the guarded time, by which data expires.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The clock of a node and the guarded time.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ClockView {
    /// The time on the node's clock, in milliseconds since the Unix epoch.
    pub now: u64,
    /// The guarded time, in milliseconds since the Unix epoch.
    pub guarded_time: u64,
    /// Whether expiry is paused because the two times differ by more than three days.
    pub paused: bool,
}

/// The statement that the clock is correct.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClockConfirmation {
    /// The time to confirm, in milliseconds since the Unix epoch. The node's clock must agree with
    /// it within an hour.
    pub now: u64,
    /// Whether the age of all existing data counts from now, because the server was installed with
    /// a clock that was behind.
    #[serde(default)]
    pub restart_periods: bool,
}
