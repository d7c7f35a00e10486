//! Commands that write to the data directory of a stopped node run as its owner, because the
//! service could not open files that root created.

use std::{os::unix::fs::MetadataExt, path::Path};

use anyhow::{Context, Result};
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};

/// Permanently switches to the user and group that own the data directory. Does nothing unless the
/// process runs as root and another user owns the directory.
pub(crate) fn switch_to_data_dir_owner(data: &Path) -> Result<()> {
    let Ok(folder) = std::fs::metadata(data) else { return Ok(()) };
    if !Uid::effective().is_root() || folder.uid() == 0 {
        return Ok(());
    }
    let (user, group) = (Uid::from_raw(folder.uid()), Gid::from_raw(folder.gid()));
    setgroups(&[group])
        .and_then(|()| setgid(group))
        .and_then(|()| setuid(user))
        .with_context(|| format!("cannot switch to user {user}, the owner of {}", data.display()))
}
