//! The durable record of the log entries that an administrator has decided to skip.
//!
//! Each marker is an empty file whose name identifies the entry and its mark.

use std::{collections::BTreeSet, io, path::PathBuf, sync::Arc};

use parking_lot::RwLock;
use ring::digest::{SHA256, digest};

use crate::{
    FailedEntry, GroupId,
    env::{Disk, OpenMode},
};

/// What a replica has recorded about an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// The replica has promised not to apply the entry.
    Held,
    /// All replicas have made that promise. The entry is read as a blank entry.
    Skipped,
}

/// Returns the hash that identifies a command in a marker.
pub(crate) fn command_digest(command: &[u8]) -> u64 {
    digest(&SHA256, command).as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// The markers of one group. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct SkipMarkers {
    dir: PathBuf,
    names: Arc<RwLock<BTreeSet<String>>>,
}

impl SkipMarkers {
    /// Reads the markers of `group` from the log directory. This function blocks.
    pub(crate) fn load(disk: &dyn Disk, log: PathBuf, group: GroupId) -> io::Result<Self> {
        let dir = log.join("skipped").join(group.0.to_string());
        let files = match disk.list(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            files => files?,
        };
        let names = files.iter().filter_map(|file| file.file_name()?.to_str()).map(str::to_owned);
        Ok(Self { dir, names: Arc::new(RwLock::new(names.collect())) })
    }

    /// Returns the mark of the command at `index`. Only a command at a marked index is hashed.
    pub(crate) fn of_command(&self, index: u64, command: &[u8]) -> Option<Mark> {
        let has_index = |name: &String| {
            name.split_once('-').is_some_and(|(number, _)| number.parse() == Ok(index))
        };
        let is_marked = self.names.read().iter().any(has_index);
        if is_marked { self.get(index, command_digest(command)) } else { None }
    }

    pub(crate) fn get(&self, index: u64, digest: u64) -> Option<Mark> {
        let names = self.names.read();
        let exists = |mark: &Mark| names.contains(&file_name(index, digest, *mark));
        [Mark::Skipped, Mark::Held].into_iter().find(exists)
    }

    /// Durably marks an entry. This function blocks.
    pub(crate) fn add(&self, disk: &dyn Disk, entry: &FailedEntry, mark: Mark) -> io::Result<()> {
        let name = file_name(entry.index, entry.digest, mark);
        disk.create_dir_all(&self.dir)?;
        disk.open(&self.dir.join(&name), OpenMode::Create)?.sync_data()?;
        // Both directories below the log directory may be new.
        self.dir.ancestors().take(3).try_for_each(|dir| disk.sync_dir(dir))?;
        self.names.write().insert(name);
        Ok(())
    }

    /// Durably removes the mark [`Mark::Held`]. This function blocks.
    pub(crate) fn release(&self, disk: &dyn Disk, entry: &FailedEntry) -> io::Result<()> {
        let name = file_name(entry.index, entry.digest, Mark::Held);
        disk.remove(&self.dir.join(&name))?;
        self.names.write().remove(&name);
        disk.sync_dir(&self.dir)
    }
}

fn file_name(index: u64, digest: u64, mark: Mark) -> String {
    let extension = match mark {
        Mark::Held => "held",
        Mark::Skipped => "skipped",
    };
    format!("{index}-{digest:016x}.{extension}")
}
