//! The progress of the quarantine summary for administrators.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{AccountId, Document, DocumentSpace};

/// The newest held mail of one mailbox that a summary has covered. A message is new if it exceeds
/// either value, because a clock can go back, and a restored mailbox can reuse UIDs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuarantineSummaryMark {
    pub uid: u32,
    pub received: Timestamp,
}

impl Document for QuarantineSummaryMark {
    const SPACE: DocumentSpace = DocumentSpace::QuarantineSummaryMark;
    type Key = AccountId;
}
