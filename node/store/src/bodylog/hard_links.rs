//! Shares the files of a body log with another directory.

use std::{fs, io, path::Path};

use super::{DIRECTORY, header_file};

/// Links the body log of the store in `from` into `to`. Records are never overwritten, so the links
/// keep every current body even after garbage collection. An interrupted call can be repeated.
pub(crate) fn link_files(from: &Path, to: &Path) -> io::Result<()> {
    let source = from.join(DIRECTORY);
    let target = to.join(DIRECTORY);
    if !source.try_exists()? {
        return Ok(());
    }
    fs::create_dir_all(&target)?;
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        let link = target.join(entry.file_name());
        // Header files are caches that are rewritten in place.
        if link.extension() != Some(header_file::EXTENSION.as_ref()) && !link.try_exists()? {
            fs::hard_link(entry.path(), link)?;
        }
    }
    fs::File::open(target)?.sync_all()?;
    fs::File::open(to)?.sync_all()
}
