//! Scrubbing and garbage collection of the body log.

use std::{collections::HashSet, time::Duration};

use super::{BodyLog, BodyLogError, Location, writer::WriteJob};
use crate::BodyHash;

/// The result of verifying all bodies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ScrubStats {
    /// The number of intact bodies.
    pub intact: u64,
    /// The corrupt bodies, each with the error.
    pub damaged: Vec<(BodyHash, String)>,
}

/// The result of a garbage collection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GcStats {
    /// The number of bodies removed.
    pub bodies: u64,
    /// The number of files removed.
    pub files: u64,
    /// The number of bytes reclaimed.
    pub bytes: u64,
}

impl BodyLog {
    /// Verifies each body in turn. `throttle` is called with the length of each body and may sleep.
    /// This function blocks.
    pub(crate) fn scrub(&self, mut throttle: impl FnMut(u64)) -> ScrubStats {
        let mut result = ScrubStats::default();
        for hash in self.hashes() {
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

    /// Drops the bodies that are not `referenced` and have not been staged within `grace`, then
    /// compacts the files that are more than half garbage. This function blocks.
    ///
    /// A body may safely be staged again during a collection, because staging restarts the body's
    /// grace period before checking whether the body is already stored.
    pub(crate) fn collect(
        &self,
        referenced: &HashSet<BodyHash>,
        grace: Duration,
    ) -> Result<GcStats, BodyLogError> {
        let mut result =
            GcStats { bodies: self.drop_unreferenced(referenced, grace), ..Default::default() };
        for number in self.files_to_compact() {
            let Some(bytes) = self.compact_file(number)? else { continue };
            result.files += 1;
            result.bytes += bytes;
        }
        Ok(result)
    }

    fn drop_unreferenced(&self, referenced: &HashSet<BodyHash>, grace: Duration) -> u64 {
        let now = self.shared.env.clock.monotonic();
        let mut index = self.shared.index.write();
        let index = &mut *index;
        // For bodies staged before this process started, the grace period runs from start-up,
        // because their commands may still be in the Raft log.
        if now.saturating_sub(self.shared.opened) < grace {
            return 0;
        }
        index.touched.retain(|_, at| now.saturating_sub(*at) < grace);
        let before = index.bodies.len();
        index
            .bodies
            .retain(|hash, _| referenced.contains(hash) || index.touched.contains_key(hash));
        (before - index.bodies.len()) as u64
    }

    /// Returns the files, other than the last, of which less than half is live data.
    fn files_to_compact(&self) -> Vec<u32> {
        let index = self.shared.index.read();
        let last = index.files.last_key_value().map(|(number, _)| *number);
        let mut used = std::collections::BTreeMap::<u32, u64>::new();
        for location in index.bodies.values() {
            *used.entry(location.file).or_default() += u64::from(location.length);
        }
        let is_garbage = |number: &u32, length: u64| {
            Some(*number) != last && used.get(number).copied().unwrap_or(0) < length / 2
        };
        index
            .files
            .iter()
            .filter(|(number, file)| is_garbage(number, file.length))
            .map(|(number, _)| *number)
            .collect()
    }

    /// Copies the live bodies of a file to the end of the log, removes the file and returns its
    /// size. Returns `None` if the file holds a corrupt body, in which case the file is kept so
    /// that the body can be repaired.
    fn compact_file(&self, number: u32) -> Result<Option<u64>, BodyLogError> {
        for (hash, _) in self.bodies_in_file(number) {
            let body = match self.get(hash) {
                Ok(body) => body,
                Err(BodyLogError::Damaged(_)) => return Ok(None),
                Err(error) => return Err(error),
            };
            // Once the body is marked, the writer appends a new copy.
            self.shared.mark_for_rewrite(hash, number);
            let staged = self.shared.env.clock.now();
            self.put_blocking(WriteJob { hash, body, staged, done: None })?;
        }
        let Some(file) = self.shared.index.write().files.remove(&number) else { return Ok(None) };
        self.shared.env.disk.remove(&file.path)?;
        self.shared.env.disk.sync_dir(&self.shared.folder)?;
        Ok(Some(file.length))
    }

    fn bodies_in_file(&self, number: u32) -> Vec<(BodyHash, Location)> {
        let index = self.shared.index.read();
        let in_file = |location: &Location| location.file == number;
        index.bodies.iter().filter(|(_, at)| in_file(at)).map(|(h, at)| (*h, *at)).collect()
    }
}

impl super::Shared {
    /// Marks a body so that the next write stores it again.
    fn mark_for_rewrite(&self, hash: BodyHash, from: u32) {
        if let Some(location) = self.index.write().bodies.get_mut(&hash)
            && location.file == from
        {
            location.damaged = true;
        }
    }
}
