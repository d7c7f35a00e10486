//! Compaction, which copies the live bodies out of a file and then removes the file. It also
//! compresses the files that older releases wrote.

use std::collections::{BTreeMap, HashSet};

use super::{
    BodyLog, BodyLogError, header_file,
    load::FileFormat,
    record,
    writer::{self, NewRecord},
};
use crate::{BodyHash, Store};

/// The number of bytes that one step copies. Deliveries wait for the sync of a step.
const STEP_BYTES: usize = 256 << 10;
/// The number of live bytes that one run may copy out of files that it need not compact.
const OPTIONAL_BYTES: u64 = 4 << 30;
/// The free disk space that compaction leaves for new mail.
const RESERVED_BYTES: u64 = 4 * Store::MIN_FREE_BYTES;

/// How much copying a run accepts in return for disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effort {
    /// Compacts the files that are at least half garbage.
    Quick,
    /// Compacts the files that are at least a tenth garbage, and then files with any garbage.
    Thorough,
}

/// The compaction of one file.
pub(crate) struct Compaction {
    file: u32,
    live_bytes: u64,
    /// The bodies that remain to be copied, with their offsets, in descending order.
    bodies: Vec<(u64, BodyHash)>,
}

/// The result of [`BodyLog::compact_step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// This number of bytes was copied, and the compaction continues.
    Copied(u64),
    /// The file was removed, and this number of bytes in it was garbage.
    Removed(u64),
    /// The file is kept, because the disk is too full or a body in it awaits repair.
    Abandoned,
}

/// The size of a file and of the live records in it.
struct Usage {
    format: FileFormat,
    length: u64,
    live: u64,
}

impl Usage {
    fn garbage_per_million(&self) -> u64 {
        (self.length.saturating_sub(self.live) * 1_000_000).div_ceil(self.length.max(1))
    }
}

impl BodyLog {
    /// Selects the files to compact, those with the largest share of garbage first. Unless the
    /// replica `is_complete`, files with skipped records are kept, because these may be the last
    /// copies of the missing bodies. This function blocks.
    pub(crate) fn plan_compaction(
        &self,
        effort: Effort,
        is_complete: bool,
    ) -> Result<Vec<Compaction>, BodyLogError> {
        let mut selected = select(self.usage(), effort);
        let has_gaps =
            |file: &u32| self.shared.index.read().files.get(file).is_some_and(|f| f.has_gaps);
        selected.retain(|file| is_complete || !has_gaps(file));
        if let Some(newest) = selected.iter().max() {
            writer::seal(&self.shared, *newest)?;
        }
        let empty = |&file| (file, Compaction { file, live_bytes: 0, bodies: Vec::new() });
        let mut plans: BTreeMap<_, _> = selected.iter().map(empty).collect();
        if !plans.is_empty() {
            for (hash, location) in &self.shared.index.read().bodies {
                if let Some(plan) = plans.get_mut(&location.file) {
                    plan.live_bytes += record::record_len(location.length);
                    plan.bodies.push((location.offset, *hash));
                }
            }
        }
        for plan in plans.values_mut() {
            plan.bodies.sort_unstable_by_key(|(offset, _)| std::cmp::Reverse(*offset));
        }
        Ok(selected.iter().filter_map(|file| plans.remove(file)).collect())
    }

    fn usage(&self) -> BTreeMap<u32, Usage> {
        let index = self.shared.index.read();
        let mut usage = BTreeMap::new();
        for (number, file) in &index.files {
            usage.insert(*number, Usage { format: file.format, length: file.length, live: 0 });
        }
        for location in index.bodies.values() {
            if let Some(usage) = usage.get_mut(&location.file) {
                usage.live += record::record_len(location.length);
            }
        }
        usage
    }

    /// Copies the next bodies to the end of the log, or removes the file if none remain. This
    /// function blocks.
    pub(crate) fn compact_step(&self, plan: &mut Compaction) -> Result<Step, BodyLogError> {
        let Some((offset, _)) = plan.bodies.last() else { return self.remove_file(plan) };
        let shared = &self.shared;
        let length = shared.index.read().files.get(&plan.file).map_or(0, |file| file.length);
        let needed = plan.live_bytes.min(length.saturating_sub(*offset)) + RESERVED_BYTES;
        if shared.env.disk.free_space(&shared.folder)? < needed {
            return Ok(Step::Abandoned);
        }
        let (mut batch, mut bytes, staged) = (Vec::new(), 0, shared.env.clock.now());
        while bytes < STEP_BYTES
            && let Some((_, hash)) = plan.bodies.pop()
        {
            let body = match self.get(hash) {
                Ok(body) => body,
                Err(BodyLogError::Missing(_)) => continue,
                Err(BodyLogError::Damaged(_)) => return Ok(Step::Abandoned),
                Err(error) => return Err(error),
            };
            bytes += body.len();
            batch.push(NewRecord { hash, body, staged, moved_from: Some(plan.file) });
        }
        writer::write(shared, batch)?;
        Ok(Step::Copied(bytes as u64))
    }

    fn remove_file(&self, plan: &Compaction) -> Result<Step, BodyLogError> {
        let Some(file) = self.shared.index.write().files.remove(&plan.file) else {
            return Ok(Step::Abandoned);
        };
        let disk = &self.shared.env.disk;
        disk.remove(&file.path)?;
        // The header file may not exist, and start-up removes one that remains.
        let _ = disk.remove(&header_file::path_for(&file.path));
        disk.sync_dir(&self.shared.folder)?;
        Ok(Step::Removed(file.length.saturating_sub(plan.live_bytes)))
    }

    /// Writes the missing header files. This function blocks.
    pub(crate) fn write_header_files(&self) -> Result<(), BodyLogError> {
        let disk = &*self.shared.env.disk;
        let present: HashSet<_> = disk.list(&self.shared.folder)?.into_iter().collect();
        let sealed: Vec<_> =
            self.shared.index.read().files.values().rev().skip(1).cloned().collect();
        for file in sealed {
            if !present.contains(&header_file::path_for(&file.path)) {
                header_file::records(disk, &file)?;
            }
        }
        Ok(())
    }
}

/// Returns the numbers of the files to compact.
fn select(usage: BTreeMap<u32, Usage>, effort: Effort) -> Vec<u32> {
    let last = usage.last_key_value().map(|(number, _)| *number);
    let mut files: Vec<_> = usage.into_iter().collect();
    files.sort_by_key(|(_, usage)| std::cmp::Reverse(usage.garbage_per_million()));
    let mut budget = OPTIONAL_BYTES;
    files.retain(|(number, usage)| {
        if usage.length == 0 {
            return Some(*number) != last;
        }
        let garbage = usage.garbage_per_million();
        let (is_required, is_worthwhile) = match effort {
            Effort::Quick => (garbage >= 500_000, false),
            Effort::Thorough => (garbage >= 100_000, garbage > 0),
        };
        let would_shrink = usage.format != FileFormat::Compressed;
        if is_required {
            return true;
        }
        let is_selected = (is_worthwhile || would_shrink) && usage.live <= budget;
        if is_selected {
            budget -= usage.live;
        }
        is_selected
    });
    files.into_iter().map(|(number, _)| number).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    /// Returns files of 1 GiB with these percentages of garbage, numbered from 1.
    fn files(format: FileFormat, garbage: &[u64]) -> BTreeMap<u32, Usage> {
        let usage = |percent| Usage { format, length: GIB, live: GIB * (100 - percent) / 100 };
        (1..).zip(garbage.iter().map(usage)).collect()
    }

    #[test]
    fn thorough_run_takes_all_files_with_much_garbage_and_others_within_a_budget() {
        let usage = || files(FileFormat::Compressed, &[0, 1, 2, 3, 4, 5, 11, 12, 60, 100]);
        assert_eq!(select(usage(), Effort::Quick), [10, 9]);
        assert_eq!(select(usage(), Effort::Thorough), [10, 9, 8, 7, 6, 5, 4, 3]);
    }

    #[test]
    fn plain_files_are_compressed_gradually() {
        let usage = || files(FileFormat::Plain, &[0; 6]);
        assert_eq!(select(usage(), Effort::Quick), [1, 2, 3, 4]);
    }
}
