//! Atomic file writes, safe reads of untrusted files, and secure deletion.

use std::{
    fs,
    io::{Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use anyhow::{Context, Result, ensure};
use nix::fcntl::OFlag;

/// Writes a file atomically, and syncs it and its directory. If `private` is set, only the owner
/// can read the file.
pub fn write_file(path: &Path, content: &[u8], private: bool) -> Result<()> {
    let new = path.with_extension("new");
    let write = || -> std::io::Result<()> {
        let mode = if private { 0o600 } else { 0o644 };
        let mut file =
            fs::OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(&new)?;
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&new, path)?;
        // The parent of a bare file name is the empty path, which cannot be opened.
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        fs::File::open(folder.unwrap_or(Path::new(".")))?.sync_all()
    };
    write().with_context(|| format!("{} cannot be written", path.display()))
}

/// The maximum number of bytes that root reads from a file that the unprivileged node can write.
pub const MAX_UNTRUSTED_BYTES: u64 = 1 << 20;

/// Opens a regular file, as root, in a directory that the unprivileged node can write to. The call
/// neither follows a symbolic link nor blocks on a FIFO, so that the node cannot exploit root's
/// file access.
fn open_untrusted(path: &Path, write: bool) -> Result<fs::File> {
    let flags = OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK;
    let file = fs::OpenOptions::new()
        .read(!write)
        .write(write)
        .custom_flags(flags.bits())
        .open(path)
        .with_context(|| format!("{} cannot be opened", path.display()))?;
    ensure!(file.metadata()?.is_file(), "{} is not a file", path.display());
    Ok(file)
}

/// Reads a file in a directory that the node controls, up to the size limit.
pub fn read_untrusted(path: &Path) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    open_untrusted(path, false).ok()?.take(MAX_UNTRUSTED_BYTES).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

/// Overwrites and removes a file that may contain passwords.
pub fn erase(path: &Path) -> Result<()> {
    let overwrite = || -> Result<()> {
        let mut file = open_untrusted(path, true)?;
        let length = file.metadata()?.len();
        std::io::copy(&mut std::io::repeat(b'\n').take(length), &mut file)?;
        file.flush()?;
        Ok(file.sync_all()?)
    };
    let overwritten = overwrite();
    fs::remove_file(path).with_context(|| format!("{} cannot be removed", path.display()))?;
    overwritten
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn symlink_is_neither_read_nor_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let (secret, link) = (folder.path().join("secret"), folder.path().join("answers.toml"));
        fs::write(&secret, "secret").unwrap();
        assert_eq!(read_untrusted(&secret).unwrap(), b"secret");
        std::os::unix::fs::symlink(&secret, &link).unwrap();
        assert_eq!(read_untrusted(&link), None);
        assert!(erase(&link).is_err() && !link.exists());
        assert_eq!(fs::read(&secret).unwrap(), b"secret");
    }

    #[test]
    fn erase_overwrites_before_unlinking() {
        let folder = tempfile::tempdir().unwrap();
        let (path, other) = (folder.path().join("answers.toml"), folder.path().join("other"));
        fs::write(&path, "geheim").unwrap();
        fs::hard_link(&path, &other).unwrap();
        erase(&path).unwrap();
        assert!(!path.exists());
        assert_eq!(fs::read(&other).unwrap(), b"\n\n\n\n\n\n");
    }
}
