//! Links the versions of a draft. A stored message never changes, so each version has its own UID.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{ModSeq, Uid, UidSet};

/// A draft that [`crate::Request::ReplaceDraft`] has replaced at least once. The record is kept
/// until the tombstone of its latest version is pruned or the folder's UIDVALIDITY changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EditedDraft {
    /// The UID of the first version.
    pub first: Uid,
    /// The UIDs between the first and the latest version. The oldest may have been dropped.
    pub intermediate: UidSet,
    pub latest: Uid,
    /// The INTERNALDATE of the first version.
    pub created: Timestamp,
    /// The modseq at which the latest version was stored.
    pub edited: ModSeq,
}

impl EditedDraft {
    /// Returns the UIDs of the known versions.
    pub fn versions(&self) -> UidSet {
        let ends = [(self.first, self.first), (self.latest, self.latest)];
        UidSet::from_ranges(self.intermediate.0.iter().copied().chain(ends))
    }
}
