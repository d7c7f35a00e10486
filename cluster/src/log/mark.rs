//! The tag that distinguishes a segment's records from all other bytes in its file. The segment
//! number excludes leftovers from an earlier use of the file, and the secret token excludes records
//! forged in user data.

use std::{io, path::Path};

use crate::{Environment, OpenError, secret::Secret};

/// The suffix of segment file names. The number is the format version.
pub(super) const SEGMENT: &str = ".v2.segment";
/// The suffix of segments from releases without tokens. They are read but never written.
pub(super) const OLD_SEGMENT: &str = ".v1.segment";

pub(super) const PROOF: usize = 6;

/// The tag of one segment, which is stored in each of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    /// The segment number.
    pub segment: u64,
    /// The token derived from the log's secret, or `None` in a version 1 segment.
    pub proof: Option<[u8; PROOF]>,
}

impl Mark {
    pub(super) fn name(&self) -> String {
        let version = if self.proof.is_some() { SEGMENT } else { OLD_SEGMENT };
        format!("{:016x}{version}", self.segment)
    }
}

/// Derives the tags of all segments of a log.
pub(super) struct Marks {
    secret: Secret,
    /// The number of the first segment that has a token.
    from: u64,
}

impl Marks {
    /// Opens the secret of a directory. `old` and `present` are the ascending numbers of its
    /// version 1 and version 2 segments.
    pub(super) fn open(
        env: &Environment,
        folder: &Path,
        old: &[u64],
        present: &[u64],
    ) -> Result<Self, OpenError> {
        let secret =
            Secret::open(env, folder, !present.is_empty()).map_err(|error| match error.kind() {
                io::ErrorKind::InvalidData => OpenError::Damaged(error.to_string()),
                _ => OpenError::Storage(error.to_string()),
            })?;
        let from = present.first().copied().or(old.last().map(|last| last + 1)).unwrap_or(0);
        Ok(Self { secret, from })
    }

    pub(super) fn of(&self, segment: u64) -> Mark {
        let [proof @ .., _, _] = self.secret.mark(segment);
        Mark { segment, proof: (segment >= self.from).then_some(proof) }
    }
}
