//! Files that are written whole, read with care, and removed for good.

use std::{
    fs,
    io::{Read, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
};

use anyhow::{Context, Result, ensure};
use nix::fcntl::OFlag;

/// Writes a file whole or not at all, and syncs it and its folder. `private`: only the owner can read it.
pub fn write_file(path: &Path, content: &[u8], private: bool) -> Result<()> {
    let new = path.with_extension("new");
    let write = || -> std::io::Result<()> {
        let mode = if private { 0o600 } else { 0o644 };
        let mut file =
            fs::OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(&new)?;
        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&new, path)?;
        fs::File::open(path.parent().unwrap_or(Path::new(".")))?.sync_all()
    };
    write().with_context(|| format!("{} cannot be written", path.display()))
}

/// Longest file that is read from a folder of the node, in bytes.
pub const MAX_UNTRUSTED: u64 = 1 << 20;

/// Opens a plain file in a folder of the node: the node is not trusted with what root may read and write, so no link
/// is followed and no pipe is waited for.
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

/// The beginning of a file in a folder of the node.
pub fn read_untrusted(path: &Path) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    open_untrusted(path, false).ok()?.take(MAX_UNTRUSTED).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

/// Overwrites and removes a file that may hold passwords.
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
    fn a_link_in_the_folder_of_the_node_is_neither_read_nor_overwritten() {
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
    fn what_is_erased_was_overwritten_before() {
        let folder = tempfile::tempdir().unwrap();
        let (path, other) = (folder.path().join("answers.toml"), folder.path().join("other"));
        fs::write(&path, "geheim").unwrap();
        fs::hard_link(&path, &other).unwrap();
        erase(&path).unwrap();
        assert!(!path.exists());
        assert_eq!(fs::read(&other).unwrap(), b"\n\n\n\n\n\n");
    }
}
