//! Receives, verifies and installs a snapshot.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use openraft::{async_runtime::WatchReceiver, storage::Snapshot, vote::leader_id_adv::LeaderId};
use parking_lot::RwLock;

use super::{
    MAX_FILES, MIN_FREE_SPACE, SnapshotFile, SnapshotTransfers,
    wire::{
        self, BeginRequest, BeginResponse, ChunkRequest, EndRequest, EndResponse, SnapshotRequest,
    },
};
use crate::{
    AppliedPosition, NodeId,
    env::{Disk, File, OpenMode},
    raft::{Raft, SnapshotMeta, Vote, codec, machine::SnapshotData, snapshot_dir::SnapshotDir},
};

/// The subdirectory of the group's snapshot directory that holds an incoming snapshot.
pub(super) const INCOMING_DIR: &str = "in";

/// The open files of a snapshot, in the order of its file list.
pub(super) type OpenFiles = Vec<Arc<dyn File>>;

/// A partly received snapshot.
pub(super) struct IncomingSnapshot {
    pub(super) id: u128,
    pub(super) from: NodeId,
    pub(super) applied: AppliedPosition,
    pub(super) files: Vec<SnapshotFile>,
    pub(super) opened: OpenFiles,
    pub(super) received: Vec<u64>,
    pub(super) last_activity: Duration,
}

impl IncomingSnapshot {
    fn progress(&self) -> (u64, u64) {
        (self.received.iter().sum(), self.files.iter().map(|file| file.size).sum())
    }
}

impl SnapshotTransfers {
    /// Handles a snapshot request from another member. `raft` installs the snapshot, and `next` is
    /// the first entry that is not applied locally.
    pub(crate) async fn handle_request(
        &self,
        raft: &RwLock<Raft>,
        next: u64,
        from: NodeId,
        request: SnapshotRequest,
    ) -> Result<Bytes, String> {
        match request {
            SnapshotRequest::Begin(begin) => {
                let term = raft.read().metrics().borrow_watched().current_term;
                handle_begin(self, (term, next), from, begin).await
            }
            SnapshotRequest::Chunk(chunk) => handle_chunk(self, from, chunk).await,
            SnapshotRequest::End(end) => handle_end(self, raft, from, end).await,
            SnapshotRequest::Fetch(fetch) => wire::to_bytes(&self.offer(fetch.min_index).await?),
            SnapshotRequest::Read(read) => self.read_chunk(&read).await,
        }
    }
}

fn storage_error(error: io::Error) -> String {
    format!("cannot store the snapshot: {error}")
}

/// Returns a file's name during the transfer. The name is stable, so that a restarted process finds
/// the data received earlier.
fn partial_file_name(id: u128, number: usize) -> String {
    format!("{id:032x}.{number}")
}

async fn handle_begin(
    transfers: &SnapshotTransfers,
    (term, next): (u64, u64),
    from: NodeId,
    begin: BeginRequest,
) -> Result<Bytes, String> {
    if begin.term < term {
        return Err(format!("term {} is stale; the current term is {term}", begin.term));
    }
    transfers.check_installable(&begin.files, begin.schema)?;
    let applied = AppliedPosition { index: begin.index, opaque: begin.opaque };
    codec::decode_position(Some(&applied)).map_err(|error| error.to_string())?;
    if next > begin.index {
        return wire::to_bytes(&BeginResponse::NotNeeded);
    }
    let mut slot = transfers.inner.incoming.lock().await;
    if let Some(incoming) = slot.as_mut().filter(|incoming| incoming.id == begin.snapshot_id) {
        incoming.from = from;
        return wire::to_bytes(&BeginResponse::Received(incoming.received.clone()));
    }
    if let Some(other) = slot.take() {
        transfers.end_progress(other.from, false);
    }
    let (dir, id, files) =
        (transfers.inner.dir.join(INCOMING_DIR), begin.snapshot_id, begin.files.clone());
    let prepared = transfers.inner.io.run(move |disk| open_files(disk, dir, id, &files)).await;
    let (opened, received) = prepared.map_err(storage_error)?;
    let last_activity = transfers.inner.io.env.clock.monotonic();
    let (id, files) = (begin.snapshot_id, begin.files);
    let incoming = IncomingSnapshot {
        id,
        from,
        applied,
        files,
        opened,
        received: received.clone(),
        last_activity,
    };
    let (done, total) = incoming.progress();
    transfers.set_progress(from, false, done, total);
    *slot = Some(incoming);
    wire::to_bytes(&BeginResponse::Received(received))
}

impl SnapshotTransfers {
    /// Checks that a snapshot can be installed on this node. The sender retries until it can.
    pub(super) fn check_installable(
        &self,
        files: &[SnapshotFile],
        schema: u32,
    ) -> Result<(), String> {
        if files.len() > MAX_FILES || !files.iter().all(SnapshotFile::has_safe_name) {
            return Err("the snapshot has an invalid file list".into());
        }
        let known = self.inner.machine.schema.known;
        match schema > known {
            true => Err(format!(
                "the snapshot requires schema version {schema}, but this node supports only \
                 version {known} until it is updated"
            )),
            false => Ok(()),
        }
    }
}

/// Opens the files of a snapshot, and keeps any data already received for it.
pub(super) fn open_files(
    disk: &dyn Disk,
    dir: PathBuf,
    id: u128,
    files: &[SnapshotFile],
) -> io::Result<(OpenFiles, Vec<u64>)> {
    disk.create_dir_all(&dir)?;
    let ours: Vec<_> = (0..files.len()).map(|n| dir.join(partial_file_name(id, n))).collect();
    for path in disk.list(&dir)? {
        if !ours.contains(&path) {
            disk.remove(&path)?;
        }
    }
    let (mut opened, mut received, mut missing) = (Vec::new(), Vec::new(), 0);
    for (path, info) in ours.iter().zip(files) {
        let file = disk.open(path, OpenMode::Create)?;
        let len = file.len()?.min(info.size);
        missing += info.size - len;
        received.push(len);
        opened.push(file);
    }
    let free = disk.free_space(&dir)?;
    // Installing writes all data twice more: to the database's WAL, and from there to the database.
    let total = files.iter().fold(0, |total: u64, file| total.saturating_add(file.size));
    let needed = missing.saturating_add(total.saturating_mul(2));
    if free < needed.saturating_add(MIN_FREE_SPACE) {
        let text = format!(
            "installing the snapshot requires {needed} more bytes, but only {free} are free"
        );
        return Err(io::Error::new(io::ErrorKind::StorageFull, text));
    }
    Ok((opened, received))
}

/// Writes and syncs a chunk. One sync for the whole file would delay the syncs of all deliveries on
/// the same disk until it ends.
pub(super) fn write_chunk(file: &dyn File, data: &[u8], offset: u64) -> io::Result<()> {
    file.write_at(data, offset)?;
    file.sync_data()
}

async fn handle_chunk(
    transfers: &SnapshotTransfers,
    from: NodeId,
    chunk: ChunkRequest,
) -> Result<Bytes, String> {
    let mut slot = transfers.inner.incoming.lock().await;
    let Some(incoming) = slot.as_mut().filter(|incoming| incoming.id == chunk.snapshot_id) else {
        return Err("this node is not expecting the snapshot".into());
    };
    let number = chunk.file as usize;
    let (Some(info), Some(file), Some(received)) = (
        incoming.files.get(number),
        incoming.opened.get(number).cloned(),
        incoming.received.get_mut(number),
    ) else {
        return Err("the snapshot has no such file".into());
    };
    let end = chunk.offset.saturating_add(chunk.data.len() as u64);
    if chunk.offset > *received || end > info.size {
        return Err(format!(
            "the chunk does not continue from the {received} bytes already received"
        ));
    }
    let write = move |_: &dyn Disk| write_chunk(file.as_ref(), &chunk.data, chunk.offset);
    transfers.inner.io.run(write).await.map_err(storage_error)?;
    *received = end.max(*received);
    incoming.last_activity = transfers.inner.io.env.clock.monotonic();
    let (done, total) = incoming.progress();
    transfers.set_progress(from, false, done, total);
    Ok(Bytes::new())
}

async fn handle_end(
    transfers: &SnapshotTransfers,
    raft: &RwLock<Raft>,
    from: NodeId,
    end: EndRequest,
) -> Result<Bytes, String> {
    let mut slot = transfers.inner.incoming.lock().await;
    let Some(incoming) = slot.take_if(|incoming| incoming.id == end.snapshot_id) else {
        return Err("this node is not expecting the snapshot".into());
    };
    // The lock stays held, so that no other snapshot uses the directory until this one is
    // installed.
    transfers.end_progress(incoming.from, false);
    let checked = verify_and_rename(transfers, &incoming).await;
    let dir = transfers.inner.dir.join(INCOMING_DIR);
    let copy = SnapshotDir { dir, disk: transfers.inner.io.env.disk.clone() };
    checked?;
    let meta =
        codec::decode_position(Some(&incoming.applied)).map_err(|error| error.to_string())?;
    let meta = SnapshotMeta { last_log_id: meta.0, last_membership: meta.1 };
    let snapshot = Snapshot { meta, snapshot: SnapshotData::Received(copy) };
    let vote = Vote { leader_id: LeaderId { term: end.term, node_id: from.0 }, committed: true };
    let raft = raft.read().clone();
    let installed = raft.install_full_snapshot(vote, snapshot).await;
    let response = installed.map_err(|fatal| format!("cannot install the snapshot: {fatal}"))?;
    let Vote { leader_id, committed } = response.vote;
    wire::to_bytes(&EndResponse { term: leader_id.term, node: leader_id.node_id, committed })
}

/// Checks that all files are complete, synced and match their hashes, then gives them their final
/// names.
pub(super) async fn verify_and_rename(
    transfers: &SnapshotTransfers,
    incoming: &IncomingSnapshot,
) -> Result<(), String> {
    let bulk = &transfers.inner.io;
    for ((info, file), received) in
        incoming.files.iter().zip(&incoming.opened).zip(&incoming.received)
    {
        if *received != info.size {
            return Err(format!(
                "received {received} bytes of {}, expected {}",
                info.name, info.size
            ));
        }
        let synced = file.clone();
        bulk.run(move |_| synced.sync_data()).await.map_err(storage_error)?;
        if bulk.hash(file.clone(), info.size).await.map_err(storage_error)? != info.hash {
            return Err(format!("{} does not match the file that was sent", info.name));
        }
    }
    let (dir, id) = (transfers.inner.dir.join(INCOMING_DIR), incoming.id);
    let names: Vec<_> = incoming.files.iter().map(|file| file.name.clone()).collect();
    let rename = move |disk: &dyn Disk| {
        for (number, name) in names.iter().enumerate() {
            disk.rename(&dir.join(partial_file_name(id, number)), &dir.join(name))?;
        }
        disk.sync_dir(&dir)
    };
    bulk.run(rename).await.map_err(storage_error)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::sim::SimDisk;

    #[test]
    fn snapshot_is_accepted_only_with_space_to_install_it() {
        let (disk, dir) = (SimDisk::new(1), Path::new("/in").to_owned());
        let files = [SnapshotFile { name: "a".into(), size: 1000, hash: [0; 32] }];
        for (free, fits) in [(2999, false), (3000, true)] {
            disk.set_capacity(MIN_FREE_SPACE + free);
            assert_eq!(open_files(&disk, dir.clone(), 1, &files).is_ok(), fits, "{free} free");
        }
        // Data that has already been received needs no further space.
        disk.open(&dir.join(partial_file_name(1, 0)), OpenMode::Write)
            .unwrap()
            .set_len(600)
            .unwrap();
        disk.set_capacity(MIN_FREE_SPACE + 600 + 2400);
        assert_eq!(open_files(&disk, dir, 1, &files).unwrap().1, [600]);
    }
}
