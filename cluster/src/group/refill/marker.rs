//! The file that preserves a refill across restarts. Releases that do not know it ignore it.

use std::{
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{
    GroupId,
    env::{Disk, OpenMode},
    raft::{
        LogId,
        codec::{self, StoredLogId},
        storage::IoThread,
    },
};

/// An upper bound for the size of the file.
const MAX_SIZE: usize = 64;

/// The goal of a refill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RefillTarget {
    /// The committed entry that the replica must apply, once a leader has announced one.
    pub position: Option<LogId>,
    /// Whether a leader has confirmed that the replica lost acknowledged entries.
    pub is_revert: bool,
}

/// The marker file of one group, in the directory of the Raft log.
#[derive(Clone)]
pub(crate) struct RefillMarker {
    disk: Arc<dyn Disk>,
    files: IoThread,
    directory: PathBuf,
    path: PathBuf,
}

impl RefillMarker {
    pub(crate) fn new(disk: Arc<dyn Disk>, files: IoThread, log: &Path, group: GroupId) -> Self {
        let path = log.join(format!("refill-{}", group.0));
        Self { disk, files, directory: log.to_owned(), path }
    }

    /// Returns the stored target. A damaged file yields a target that the next leader completes.
    pub(crate) async fn read(&self) -> io::Result<Option<RefillTarget>> {
        self.run(|this| {
            let file = match this.disk.open(&this.path, OpenMode::Read) {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
                opened => opened?,
            };
            let mut bytes = [0; MAX_SIZE];
            file.read_at(&mut bytes, 0)?;
            let (position, is_revert): (Option<StoredLogId>, bool) =
                codec::from_bytes(&bytes).unwrap_or_default();
            Ok(Some(RefillTarget { position: position.map(codec::load_log_id), is_revert }))
        })
        .await
    }

    pub(super) async fn write(&self, target: RefillTarget) -> io::Result<()> {
        let position = target.position.as_ref().map(codec::store_log_id);
        let bytes = codec::to_bytes(&(position, target.is_revert))?;
        self.run(move |this| {
            let temporary = this.path.with_extension("partial");
            let file = this.disk.open(&temporary, OpenMode::Create)?;
            file.write_at(&bytes, 0)?;
            file.sync_data()?;
            this.disk.rename(&temporary, &this.path)?;
            this.disk.sync_dir(&this.directory)
        })
        .await
    }

    pub(crate) async fn remove(&self) -> io::Result<()> {
        self.run(|this| match this.disk.remove(&this.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.and_then(|()| this.disk.sync_dir(&this.directory)),
        })
        .await
    }

    async fn run<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let this = self.clone();
        self.files.run(move || Ok(operation(&this))).await.map_err(io::Error::other)?
    }
}
