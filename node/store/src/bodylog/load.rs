//! The names of the body log's files, and building its index from them at start-up.

use std::{
    collections::HashSet,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use posthouse_cluster::{DirSecret, Environment, env::OpenMode};

use super::{
    BodyLogError, Index, Location, LogFile, header_file,
    record::{LEGACY_MARKER, RecordHeader},
    scan::{ScanResult, scan},
};

/// The format of a file, which its name states. Only compressed files are appended to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileFormat {
    /// Records have no secret marker.
    Legacy,
    Plain,
    /// Every body is compressed.
    Compressed,
}

impl FileFormat {
    fn suffix(self) -> &'static str {
        match self {
            Self::Legacy => ".bodies",
            Self::Plain => ".v2.bodies",
            Self::Compressed => ".v3.bodies",
        }
    }
}

/// Returns the path of the file with this number.
pub(super) fn file_path(folder: &Path, number: u32, format: FileFormat) -> PathBuf {
    folder.join(format!("{number:08}{}", format.suffix()))
}

fn parse_file_name(path: &Path) -> Option<(u32, FileFormat)> {
    let name = path.file_name()?.to_str()?;
    let formats = [FileFormat::Legacy, FileFormat::Plain, FileFormat::Compressed];
    formats
        .into_iter()
        .find_map(|format| Some((name.strip_suffix(format.suffix())?.parse().ok()?, format)))
}

fn open_secret(env: &Environment, folder: &Path, used: bool) -> Result<DirSecret, BodyLogError> {
    DirSecret::open(env, folder, used).map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => BodyLogError::Damaged(error.to_string()),
        _ => error.into(),
    })
}

/// Builds the index from the record headers of all files. Every indexed body is durable on return,
/// even if a killed process wrote it without syncing.
pub(super) fn load(
    env: &Environment,
    folder: &Path,
    mode: OpenMode,
) -> Result<(DirSecret, Index), BodyLogError> {
    let paths = env.disk.list(folder)?;
    let mut files: Vec<_> =
        paths.iter().filter_map(|path| Some((parse_file_name(path)?, path))).collect();
    files.sort_unstable();
    let is_marked = files.iter().any(|((_, format), _)| *format != FileFormat::Legacy);
    let secret = open_secret(env, folder, is_marked)?;
    let mut index = Index::default();
    for (position, &((number, format), path)) in files.iter().enumerate() {
        let marker = match format {
            FileFormat::Legacy => LEGACY_MARKER,
            _ => secret.tag(u64::from(number)),
        };
        let handle = env.disk.open(path, mode)?;
        let length = handle.len()?;
        let path = Arc::from(path.as_path());
        let mut file = LogFile { handle, path, format, marker, length, has_gaps: false };
        let found = match position + 1 == files.len() {
            true if matches!(mode, OpenMode::Read) => {
                scan(&*file.handle, &marker, &file.name(), true)?
            }
            true => recover_last(&file)?,
            false => header_file::records(&*env.disk, &file)?,
        };
        (file.length, file.has_gaps) = (found.end, !found.gaps.is_empty());
        for offset in found.gaps {
            tracing::error!(target: "error", file = %file.name(), offset,
                "skipped a damaged record of the body log");
            metrics::counter!("posthouse_store_damaged_bodies_total").increment(1);
        }
        for (offset, RecordHeader { hash, length, .. }) in found.records {
            index.bodies.insert(hash, Location { file: number, offset, length, damaged: false });
        }
        if let Some(other) = index.files.insert(number, file) {
            return Err(BodyLogError::Damaged(format!(
                "two files are numbered like {}",
                other.name()
            )));
        }
    }
    remove_orphaned_header_files(env, &paths, &index)?;
    env.disk.sync_dir(folder)?;
    Ok((secret, index))
}

/// Truncates a torn tail of the last file, and makes the rest durable.
fn recover_last(file: &LogFile) -> Result<ScanResult, BodyLogError> {
    let name = file.name();
    let found = scan(&*file.handle, &file.marker, &name, true)?;
    if found.end < file.length {
        tracing::warn!(target: "warning", file = %name, at = found.end,
            "truncated an incomplete record at the end of the body log");
        file.handle.set_len(found.end)?;
    }
    file.handle.sync_data()?;
    Ok(found)
}

/// Removes the header files that a crash or an older release has left behind.
fn remove_orphaned_header_files(
    env: &Environment,
    paths: &[PathBuf],
    index: &Index,
) -> io::Result<()> {
    let in_use: HashSet<_> =
        index.files.values().map(|file| header_file::path_for(&file.path)).collect();
    let is_header_file = |path: &Path| path.extension() == Some(header_file::EXTENSION.as_ref());
    paths
        .iter()
        .filter(|path| is_header_file(path) && !in_use.contains(*path))
        .try_for_each(|path| env.disk.remove(path))
}
