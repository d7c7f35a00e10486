//! Fetches a snapshot to replace a lost state before the group starts. The log and the vote are
//! intact, so with another member's state this node honours all its earlier votes and
//! acknowledgements.

use std::path::Path;

use bytes::Bytes;

use super::{
    CHUNK_SIZE, SnapshotFile, SnapshotTransfers,
    receive::{self, IncomingSnapshot},
    send::{CHUNK_TIMEOUT, INSTALL_TIMEOUT},
    wire::{self, FetchRequest, ReadRequest, SnapshotOffer, SnapshotRequest},
};
use crate::{
    AppliedPosition, NodeId,
    env::Disk,
    network::{Network, Service},
    raft::{LogId, codec, snapshot_dir::SnapshotDir},
};

/// The node from which a snapshot is fetched.
pub(crate) struct SnapshotSource<'a> {
    pub network: &'a dyn Network,
    pub node: NodeId,
}

impl SnapshotSource<'_> {
    async fn call(&self, request: SnapshotRequest) -> Result<Bytes, String> {
        // The source may have to build the snapshot first.
        let timeout = match request {
            SnapshotRequest::Fetch(_) => INSTALL_TIMEOUT,
            _ => CHUNK_TIMEOUT,
        };
        let response =
            self.network.request(self.node, Service::SNAPSHOT, request.encode()?, timeout).await;
        response.map_err(|error| error.to_string())
    }
}

/// A complete snapshot that has not been installed yet.
pub(crate) struct FetchedSnapshot {
    /// The last entry in the snapshot.
    pub last: LogId,
    applied: AppliedPosition,
    snapshot_dir: SnapshotDir,
}

impl SnapshotTransfers {
    /// Fetches a snapshot that includes entry `min_index`. Data already received for the same
    /// snapshot is reused.
    pub(crate) async fn fetch(
        &self,
        source: &SnapshotSource<'_>,
        min_index: u64,
    ) -> Result<FetchedSnapshot, String> {
        let (inner, group) = (&self.inner, self.inner.group);
        let response =
            source.call(SnapshotRequest::Fetch(FetchRequest { group, min_index })).await?;
        let SnapshotOffer { snapshot_id: id, index, opaque, files, schema } =
            wire::from_bytes(&response)?;
        self.check_installable(&files, schema)?;
        if index < min_index {
            return Err(format!(
                "its snapshot ends at entry {index}, but entry {min_index} is required"
            ));
        }
        let applied = AppliedPosition { index, opaque };
        let (last, _) =
            codec::decode_position(Some(&applied)).map_err(|error| error.to_string())?;
        let last = last.ok_or("the snapshot is empty")?;
        let dir = inner.dir.join(receive::INCOMING_DIR);
        let incoming = self.download_files(source, &dir, id, (files, applied.clone())).await?;
        receive::verify_and_rename(self, &incoming).await?;
        let snapshot_dir = SnapshotDir { dir, disk: inner.io.env.disk.clone() };
        Ok(FetchedSnapshot { last, applied, snapshot_dir })
    }

    async fn download_files(
        &self,
        source: &SnapshotSource<'_>,
        dir: &Path,
        id: u128,
        (files, applied): (Vec<SnapshotFile>, AppliedPosition),
    ) -> Result<IncomingSnapshot, String> {
        let (io, group) = (&self.inner.io, self.inner.group);
        let failed = |error: std::io::Error| format!("cannot store the snapshot: {error}");
        let (into, wanted) = (dir.to_owned(), files.clone());
        let prepared = io.run(move |disk| receive::open_files(disk, into, id, &wanted));
        let (opened, mut received) = prepared.await.map_err(failed)?;
        for (number, ((info, file), received)) in
            files.iter().zip(&opened).zip(&mut received).enumerate()
        {
            while *received < info.size {
                let len = (info.size - *received).min(CHUNK_SIZE as u64);
                let (file, offset, number) = (file.clone(), *received, number as u32);
                let read =
                    ReadRequest { group, snapshot_id: id, file: number, offset, len: len as u32 };
                // The receiver applies the rate limit, because a delay on the sender would count
                // against the request timeout.
                io.rate.acquire(len).await;
                let data = source.call(SnapshotRequest::Read(read)).await?;
                if data.len() as u64 != len {
                    return Err(format!(
                        "received {} bytes of {}, expected {len}",
                        data.len(),
                        info.name
                    ));
                }
                let write = move |_: &dyn Disk| receive::write_chunk(file.as_ref(), &data, offset);
                io.run(write).await.map_err(failed)?;
                *received += len;
            }
        }
        let (from, last_activity) = (source.node, io.env.clock.monotonic());
        Ok(IncomingSnapshot { id, from, applied, files, opened, received, last_activity })
    }

    /// Installs the snapshot as this member's state.
    pub(crate) async fn install(&self, fetched: FetchedSnapshot) -> Result<(), String> {
        let FetchedSnapshot { applied, snapshot_dir, .. } = fetched;
        let dir = snapshot_dir.dir.clone();
        let install = move |machine: &mut dyn crate::StateMachine| {
            // A snapshot that cannot be installed does not fail the state machine.
            let installed = machine.install(&dir).and_then(|()| {
                machine.checkpoint()?;
                machine.applied()
            });
            Ok(installed)
        };
        let installed = self.inner.machine.run(install).await.map_err(|error| error.to_string())?;
        match installed.map_err(|error| error.to_string())? {
            Some(position) if position == applied => Ok(()),
            _ => Err("the snapshot does not match the offered snapshot".into()),
        }
    }
}
