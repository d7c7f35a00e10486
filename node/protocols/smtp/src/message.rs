//! Message processing in transit: header fields, trace fields, submission checks and fix-ups, and
//! DSNs.

mod claims;
mod identity;
mod long_lines;
mod notice;
mod report;
pub(crate) mod srs;
mod submission;
mod trace;

pub use identity::{identity, log_id};
pub use long_lines::{has_long_line, shorten};
pub(crate) use notice::notice;
pub use report::{Action as ReportAction, ReportSpec, Reported, build_report};
pub use submission::{Completed, complete};
pub use trace::{Trace, date_time, strip_last_hop, with_delivered_to, with_trace};

/// Maximum size of a header in bytes.
pub const MAX_HEADER: usize = 512 * 1024;

#[cfg(test)]
mod tests;
