//! The tag that distinguishes a segment's records from all other bytes in its file. The segment
//! number excludes leftovers from an earlier use of the file, and the secret token excludes records
//! forged in user data.

use std::{io, path::Path};

use crate::{Environment, OpenError, secret::DirSecret};

/// The suffix of segment file names. The number is the format version.
pub(super) const SEGMENT_SUFFIX: &str = ".v2.segment";
/// The suffix of segments from releases without tokens. They are read but never written.
pub(super) const V1_SEGMENT_SUFFIX: &str = ".v1.segment";

pub(super) const TOKEN_LEN: usize = 6;

/// The tag of one segment, which is stored in each of its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentTag {
    /// The segment number.
    pub segment: u64,
    /// The token derived from the log's secret, or `None` in a version 1 segment.
    pub token: Option<[u8; TOKEN_LEN]>,
}

impl SegmentTag {
    pub(super) fn file_name(&self) -> String {
        let version = if self.token.is_some() { SEGMENT_SUFFIX } else { V1_SEGMENT_SUFFIX };
        format!("{:016x}{version}", self.segment)
    }
}

/// Derives the tags of all segments of a log.
pub(super) struct SegmentTags {
    secret: DirSecret,
    /// The number of the first segment that has a token.
    first_with_token: u64,
}

impl SegmentTags {
    /// Opens the secret of a directory. `old` and `present` are the ascending numbers of its
    /// version 1 and version 2 segments.
    pub(super) fn open(
        env: &Environment,
        dir: &Path,
        old: &[u64],
        present: &[u64],
    ) -> Result<Self, OpenError> {
        let secret =
            DirSecret::open(env, dir, !present.is_empty()).map_err(|error| match error.kind() {
                io::ErrorKind::InvalidData => OpenError::Damaged(error.to_string()),
                _ => OpenError::Storage(error.to_string()),
            })?;
        let first_with_token =
            present.first().copied().or(old.last().map(|last| last + 1)).unwrap_or(0);
        Ok(Self { secret, first_with_token })
    }

    pub(super) fn for_segment(&self, segment: u64) -> SegmentTag {
        let [token @ .., _, _] = self.secret.tag(segment);
        SegmentTag { segment, token: (segment >= self.first_with_token).then_some(token) }
    }
}
