//! Scrubbing and garbage collection of the body log.

use std::{collections::HashSet, time::Duration};

use serde::{Deserialize, Serialize};

use super::{BodyLog, BodyLogError, Location};
use crate::BodyHash;

/// The number of bodies that are dropped per lock of the index.
const DROP_BATCH_SIZE: usize = 4096;

/// The place of a body in the order of the log. Compaction only moves a body to a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct BodyPosition {
    file: u32,
    offset: u64,
}

pub(crate) struct LoggedBody {
    pub hash: BodyHash,
    pub position: BodyPosition,
    /// The number of stored bytes.
    pub length: u32,
}

/// The result of verifying bodies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScrubStats {
    /// The number of intact bodies.
    pub intact: u64,
    /// The corrupt bodies, each with the error.
    pub damaged: Vec<(BodyHash, String)>,
}

impl BodyLog {
    /// Returns the bodies that follow `position`, or all, in the order of the log.
    pub(crate) fn bodies_after(&self, position: Option<BodyPosition>) -> Vec<LoggedBody> {
        let describe = |(hash, at): (&BodyHash, &Location)| LoggedBody {
            hash: *hash,
            position: BodyPosition { file: at.file, offset: at.offset },
            length: at.length,
        };
        let mut bodies: Vec<_> = self.shared.index.read().bodies.iter().map(describe).collect();
        bodies.retain(|body| Some(body.position) > position);
        bodies.sort_unstable_by_key(|body| body.position);
        bodies
    }

    /// Verifies bodies. `throttle` is called with the length of each body and may sleep. This
    /// function blocks.
    pub(crate) fn verify(&self, hashes: &[BodyHash], mut throttle: impl FnMut(u64)) -> ScrubStats {
        let mut result = ScrubStats::default();
        for &hash in hashes {
            match self.get(hash) {
                Ok(body) => {
                    result.intact += 1;
                    throttle(body.len() as u64);
                }
                // The body was garbage-collected in the meantime.
                Err(BodyLogError::Missing(_)) => {}
                Err(error) => result.damaged.push((hash, error.to_string())),
            }
        }
        result
    }

    /// Drops the bodies that are not `referenced` and have not been staged within `grace` from the
    /// index, and returns their number. Compaction reclaims their space. This function blocks.
    ///
    /// A body may safely be staged again meanwhile, because staging restarts the body's grace
    /// period before checking whether the body is already stored.
    pub(crate) fn drop_unreferenced(&self, referenced: &HashSet<BodyHash>, grace: Duration) -> u64 {
        let now = self.shared.env.clock.monotonic();
        // For bodies staged before this process started, the grace period runs from start-up,
        // because their commands may still be in the Raft log.
        if now.saturating_sub(self.shared.opened) < grace {
            return 0;
        }
        self.shared.index.write().touched.retain(|_, at| now.saturating_sub(*at) < grace);
        let mut unreferenced = self.hashes();
        unreferenced.retain(|hash| !referenced.contains(hash));
        let mut dropped = 0;
        for batch in unreferenced.chunks(DROP_BATCH_SIZE) {
            let mut index = self.shared.index.write();
            for hash in batch {
                if !index.touched.contains_key(hash) && index.bodies.remove(hash).is_some() {
                    dropped += 1;
                }
            }
        }
        dropped
    }
}
