//! Message processing in transit: header fields, trace fields, submission checks and fix-ups, DSNs
//! and MDNs.

pub(crate) mod attached;
mod dedup;
mod dsn;
mod instruction;
mod long_lines;
mod mdn;
mod notification;
mod originator;
pub(crate) mod srs;
mod submission;
mod trace;

pub use dedup::{dedup_key, log_id};
pub(crate) use dsn::used_address;
pub use dsn::{DsnAction, DsnRecipient, DsnSpec, ReturnedContent, build_dsn};
pub(crate) use instruction::Instruction;
pub use long_lines::{has_long_line, wrap_long_lines};
pub(crate) use long_lines::{is_composite, quoted_printable};
pub use mdn::{MdnSpec, build_mdn, mdn_recipients};
pub(crate) use notification::Notification;
pub(crate) use originator::{may_be_resent, parse_strict};
pub use submission::{CompletedMessage, complete_submission};
pub use trace::{ReceivedField, date_time, strip_delivery_fields, with_delivered_to, with_trace};
pub(crate) use trace::{with_private_mark, with_sensitivity};

/// Maximum size of a header in bytes.
pub const MAX_HEADER: usize = 512 * 1024;

/// The header field that is added to redirected mail to detect loops.
pub(crate) const LOOP_FIELD: &str = "X-Loop";

#[cfg(test)]
mod tests;
