//! Manages the files of a log: the segments in use, and the spare files. An obsolete segment
//! becomes a spare, which is reused for a later segment.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::RwLock;

use super::segment_tag::{SEGMENT_SUFFIX, SegmentTag, SegmentTags, V1_SEGMENT_SUFFIX};
use crate::{
    Environment, OpenError,
    env::{Disk, File, OpenMode},
};

/// The open segments by number, shared with readers.
pub(super) type OpenSegments = Arc<RwLock<BTreeMap<u64, Arc<dyn File>>>>;

/// The maximum number of spare files. Further files are deleted.
const MAX_SPARES: usize = 2;
/// A new segment is zero-filled this far ahead of its tail, so that not every sync waits for file
/// system metadata.
const ZERO_FILL_AHEAD: u64 = 1 << 20;
/// If a node starts with a full disk, its first segment has the normal size divided by this value.
const EMERGENCY_SEGMENT_DIVISOR: u64 = 16;

/// The segment that is being written.
pub(super) struct ActiveSegment {
    pub tag: SegmentTag,
    pub file: Arc<dyn File>,
    pub size: u64,
    pub tail: u64,
    /// The bytes before this offset have been written, in this or an earlier use of the file.
    pub filled: u64,
}

/// All files in the log directory.
pub(super) struct SegmentFiles {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    size: u64,
    min_free: u64,
    pub tags: Arc<SegmentTags>,
    pub files: OpenSegments,
    spares: Vec<PathBuf>,
    next_spare_number: u64,
}

const ANY_SEGMENT_SUFFIX: &str = ".segment";
const SPARE_SUFFIX: &str = ".spare";

fn storage(error: io::Error) -> OpenError {
    OpenError::Storage(error.to_string())
}

fn parse_file_number(path: &Path, suffix: &str) -> Option<u64> {
    let name = path.file_name()?.to_str()?;
    u64::from_str_radix(name.strip_suffix(suffix)?, 16).ok()
}

impl SegmentFiles {
    /// Scans `dir`, and also returns the segment numbers in ascending order.
    pub(super) fn open(
        env: &Environment,
        dir: &Path,
        size: u64,
        min_free: u64,
    ) -> Result<(Self, Vec<u64>), OpenError> {
        let disk = env.disk.clone();
        let (mut old, mut present, mut found) = (Vec::new(), Vec::new(), Vec::new());
        for path in disk.list(dir).map_err(storage)? {
            if let Some(number) = parse_file_number(&path, SEGMENT_SUFFIX) {
                present.push(number);
            } else if let Some(number) = parse_file_number(&path, V1_SEGMENT_SUFFIX) {
                old.push(number);
            } else if let Some(number) = parse_file_number(&path, SPARE_SUFFIX) {
                found.push((number, path));
            } else if path.to_str().is_some_and(|path| path.ends_with(ANY_SEGMENT_SUFFIX)) {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                let what = format!("{name} was written by another version of Posthouse");
                return Err(OpenError::Damaged(what));
            }
        }
        old.sort_unstable();
        present.sort_unstable();
        let tags = Arc::new(SegmentTags::open(env, dir, &old, &present)?);
        let next_spare_number = found.iter().map(|(number, _)| number + 1).max().unwrap_or(0);
        let mut segments = Self {
            disk,
            dir: dir.to_owned(),
            size,
            min_free,
            tags,
            files: OpenSegments::default(),
            spares: Vec::new(),
            next_spare_number,
        };
        for (_, path) in found {
            segments.keep_or_remove(path).map_err(storage)?;
        }
        old.extend(present);
        Ok((segments, old))
    }

    fn keep_or_remove(&mut self, spare: PathBuf) -> io::Result<()> {
        let whole = self.disk.open(&spare, OpenMode::Read)?.len()? == self.size;
        if whole && self.spares.len() < MAX_SPARES {
            self.spares.push(spare);
            return Ok(());
        }
        self.disk.remove(&spare)
    }

    pub(super) fn path(&self, number: u64) -> PathBuf {
        self.dir.join(self.tags.for_segment(number).file_name())
    }

    pub(super) fn open_segment(&self, number: u64) -> io::Result<Arc<dyn File>> {
        let file = self.disk.open(&self.path(number), OpenMode::Write)?;
        self.files.write().insert(number, file.clone());
        Ok(file)
    }

    /// Creates a spare if necessary. Returns whether a spare is available and the file system has
    /// enough free space.
    pub(super) fn ensure_space(&mut self) -> io::Result<bool> {
        if self.disk.free_space(&self.dir)? < self.min_free {
            return Ok(false);
        }
        if !self.spares.is_empty() {
            return Ok(true);
        }
        match self.create_spare(self.size) {
            Ok(()) => Ok(true),
            Err(error) if is_no_space(&error) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn spare_path(&mut self) -> PathBuf {
        self.next_spare_number += 1;
        self.dir.join(format!("{:016x}{SPARE_SUFFIX}", self.next_spare_number - 1))
    }

    fn create_spare(&mut self, size: u64) -> io::Result<()> {
        let path = self.spare_path();
        let created =
            self.disk.open(&path, OpenMode::CreateNew).and_then(|file| file.set_len(size));
        if let Err(error) = created {
            let _ = self.disk.remove(&path);
            return Err(error);
        }
        self.spares.push(path);
        Ok(())
    }

    /// Like [`Self::start`], but falls back to a small segment if one of the normal size does not
    /// fit. A node with a full disk must be able to start, so that it can serve its data. It then
    /// accepts votes but no proposals.
    pub(super) fn start_first(&mut self, number: u64) -> io::Result<ActiveSegment> {
        match self.start(number) {
            Err(error) if is_no_space(&error) => {
                self.create_spare(self.size / EMERGENCY_SEGMENT_DIVISOR)?;
                self.start(number)
            }
            started => started,
        }
    }

    /// Renames a spare file to segment `number`. The new name is durable on return. Stale records
    /// in the file are harmless, because they carry other segment numbers.
    pub(super) fn start(&mut self, number: u64) -> io::Result<ActiveSegment> {
        if self.spares.is_empty() {
            self.create_spare(self.size)?;
        }
        let Some(spare) = self.spares.last() else { return Err(io::ErrorKind::NotFound.into()) };
        self.disk.rename(spare, &self.path(number))?;
        self.spares.pop();
        self.disk.sync_dir(&self.dir)?;
        let file = self.open_segment(number)?;
        let mut first = [0; super::record::HEADER_LEN];
        file.read_at(&mut first, 0)?;
        let size = file.len()?;
        let filled = if first.iter().all(|byte| *byte == 0) { 0 } else { size };
        Ok(ActiveSegment { tag: self.tags.for_segment(number), file, size, tail: 0, filled })
    }

    /// Recycles or deletes the segments before `keep`. The records that make them obsolete must
    /// already be on disk.
    pub(super) fn release_before(&mut self, keep: u64) -> io::Result<()> {
        loop {
            let oldest = self.files.read().first_key_value().map(|(n, f)| (*n, f.clone()));
            let Some((number, file)) = oldest.filter(|(number, _)| *number < keep) else {
                return Ok(());
            };
            self.files.write().remove(&number);
            let path = self.path(number);
            if self.spares.len() < MAX_SPARES && file.len()? == self.size {
                let spare = self.spare_path();
                self.disk.rename(&path, &spare)?;
                self.spares.push(spare);
            } else {
                self.disk.remove(&path)?;
            }
            // Segments are released one at a time and in order, so that a crash cannot leave a gap
            // between segments.
            self.disk.sync_dir(&self.dir)?;
        }
    }

    pub(super) fn size(&self) -> u64 {
        self.size
    }
}

impl ActiveSegment {
    /// Returns how many zeros to write after `data` bytes, to keep the segment filled ahead of its
    /// tail.
    pub(super) fn zeros_after(&self, data: u64) -> u64 {
        let end = self.tail + data;
        if end <= self.filled {
            return 0;
        }
        let step = ZERO_FILL_AHEAD.min(self.size / 8).max(1);
        (end + step).min(self.size).saturating_sub(end)
    }

    /// Returns whether `bytes` more bytes and a seal record fit.
    pub(super) fn fits(&self, bytes: usize) -> bool {
        self.tail + (bytes + super::record::HEADER_LEN) as u64 <= self.size
    }
}

/// Returns whether the error means that the disk is full.
pub(super) fn is_no_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
