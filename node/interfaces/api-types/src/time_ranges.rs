//! Named time ranges.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A named time range.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ScheduleView {
    /// The name of the time range.
    pub name: String,
    /// The times, such as `Mon-Fri 08:00-18:00, Sat 09:00-12:00`.
    pub times: String,
    /// A description for administrators.
    pub description: String,
    /// The settings that refer to this time range.
    pub used_by: Vec<String>,
}

/// All time ranges.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ScheduleList {
    /// The time ranges, sorted by name.
    pub items: Vec<ScheduleView>,
}

/// The definition of a time range.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScheduleInput {
    /// Comma-separated intervals, such as `Mon-Fri 08:00-18:00`, `weekend`, `Fri 18:00 - Mon 08:00`
    /// or `2026-12-24 - 2027-01-01`. If both date intervals and weekly intervals are given, a time
    /// must fall within one of each kind.
    pub times: String,
    /// A description for administrators.
    #[serde(default)]
    pub description: String,
}
