//! The intermediate result of a search.

use crate::{ModSeq, Uid};

/// The result of evaluating a query without reading messages.
#[derive(Default)]
pub(crate) struct Candidates {
    /// The items that match.
    pub found: Vec<(Uid, ModSeq)>,
    /// The items whose messages must be read to decide.
    pub undecided: Vec<Uid>,
}
