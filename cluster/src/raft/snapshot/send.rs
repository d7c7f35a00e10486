//! Sends a snapshot to a member that lags too far to catch up from the log.

use std::{
    io,
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use openraft::{
    errors::{NetworkError, StreamingError, Unreachable},
    raft::SnapshotResponse,
    vote::leader_id_adv::LeaderId,
};

use super::{
    CHUNK_SIZE, OUTGOING_SLOTS, OutgoingSnapshot, SnapshotFile, SnapshotTransfers, read_exact_at,
    wire::{
        self, BeginRequest, BeginResponse, ChunkRequest, EndRequest, EndResponse, ReadRequest,
        SnapshotOffer, SnapshotRequest,
    },
};
use crate::{
    NodeId,
    env::{Disk, OpenMode},
    network::{LinkError, Network, Service},
    raft::{Types, Vote},
};

/// The timeout for sending one chunk.
pub(super) const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for verifying and installing a snapshot on the receiver.
pub(super) const INSTALL_TIMEOUT: Duration = Duration::from_secs(1800);

type SendError = StreamingError<Types>;

/// Returns an error that openraft retries after a backoff.
fn retry_later(reason: impl ToString) -> SendError {
    StreamingError::Unreachable(Unreachable::from_string(reason))
}

fn to_send_error(error: LinkError) -> SendError {
    match error {
        LinkError::Lost(..) => StreamingError::Network(NetworkError::from_string(error)),
        error => retry_later(error),
    }
}

/// The node that receives a snapshot.
struct SnapshotTarget<'a> {
    network: &'a dyn Network,
    to: NodeId,
}

impl SnapshotTarget<'_> {
    async fn call(&self, request: SnapshotRequest, timeout: Duration) -> Result<Bytes, SendError> {
        let bytes = request.encode().map_err(retry_later)?;
        self.network
            .request(self.to, Service::SNAPSHOT, bytes, timeout)
            .await
            .map_err(to_send_error)
    }
}

/// Removes the progress entry when the transfer ends for any reason.
struct ProgressGuard<'a>(&'a SnapshotTransfers, NodeId);

impl Drop for ProgressGuard<'_> {
    fn drop(&mut self) {
        self.0.end_progress(self.1, true);
    }
}

impl SnapshotTransfers {
    /// Sends a snapshot that includes entry `min_index` and is recent enough for the local log to
    /// continue from it. Returns once the receiver has installed it.
    pub(crate) async fn send(
        &self,
        network: &dyn Network,
        to: NodeId,
        vote: Vote,
        min_index: u64,
    ) -> Result<SnapshotResponse<Types>, SendError> {
        let snapshot = self.get_or_build(min_index).await.map_err(retry_later)?;
        let (group, receiver) = (self.inner.group, SnapshotTarget { network, to });
        let term = vote.leader_id.term;
        let begin = SnapshotRequest::Begin(BeginRequest {
            group,
            snapshot_id: snapshot.id,
            term,
            index: snapshot.applied.index,
            opaque: snapshot.applied.opaque.clone(),
            files: snapshot.files.clone(),
            schema: self.inner.machine.schema.needed,
        });
        let begin_response = receiver.call(begin, CHUNK_TIMEOUT).await?;
        let BeginResponse::Received(received) =
            wire::from_bytes(&begin_response).map_err(retry_later)?
        else {
            return Ok(SnapshotResponse::new(vote));
        };
        let _progress = ProgressGuard(self, to);
        self.send_files(&receiver, &snapshot, &received).await?;
        let end = SnapshotRequest::End(EndRequest { group, snapshot_id: snapshot.id, term });
        let end_response = receiver.call(end, INSTALL_TIMEOUT).await?;
        let EndResponse { term, node, committed } =
            wire::from_bytes(&end_response).map_err(retry_later)?;
        let leader_id = LeaderId { term, node_id: node };
        tracing::info!(target: "operation", group = group.0, node = to.0, "snapshot installed");
        Ok(SnapshotResponse::new(Vote { leader_id, committed }))
    }

    async fn send_files(
        &self,
        receiver: &SnapshotTarget<'_>,
        snapshot: &Arc<OutgoingSnapshot>,
        received: &[u64],
    ) -> Result<(), SendError> {
        let io = &self.inner.io;
        let total = snapshot.files.iter().map(|file| file.size).sum();
        let mut done: u64 = snapshot
            .files
            .iter()
            .zip(received)
            .map(|(file, received)| file.size.min(*received))
            .sum();
        for (number, file) in snapshot.files.iter().enumerate() {
            let path = snapshot.snapshot_dir.dir.join(&file.name);
            let open = move |disk: &dyn Disk| disk.open(&path, OpenMode::Read);
            let opened = io.run(open).await.map_err(retry_later)?;
            let mut offset = received.get(number).copied().unwrap_or(0).min(file.size);
            while offset < file.size {
                self.set_progress(receiver.to, true, done, total);
                *snapshot.last_used.lock() = io.env.clock.monotonic();
                let len = (file.size - offset).min(CHUNK_SIZE as u64) as usize;
                let opened = opened.clone();
                let read = io.run(move |_| read_exact_at(opened.as_ref(), offset, len)).await;
                let data = Bytes::from(read.map_err(retry_later)?);
                io.rate.acquire(len as u64).await;
                let (group, snapshot) = (self.inner.group, snapshot.id);
                let chunk = ChunkRequest {
                    group,
                    snapshot_id: snapshot,
                    file: number as u32,
                    offset,
                    data,
                };
                receiver.call(SnapshotRequest::Chunk(chunk), CHUNK_TIMEOUT).await?;
                offset += len as u64;
                done += len as u64;
            }
        }
        Ok(())
    }

    /// Offers a snapshot to a member that has requested one.
    pub(super) async fn offer(&self, min_index: u64) -> Result<SnapshotOffer, String> {
        let snapshot = self.get_or_build(min_index).await.map_err(|error| error.to_string())?;
        *snapshot.last_used.lock() = self.inner.io.env.clock.monotonic();
        Ok(SnapshotOffer {
            snapshot_id: snapshot.id,
            index: snapshot.applied.index,
            opaque: snapshot.applied.opaque.clone(),
            files: snapshot.files.clone(),
            schema: self.inner.machine.schema.needed,
        })
    }

    /// Reads a chunk of an offered snapshot.
    pub(super) async fn read_chunk(&self, read: &ReadRequest) -> Result<Bytes, String> {
        let io = &self.inner.io;
        let snapshot = self.inner.outgoing.lock().await.current.clone();
        let snapshot = snapshot
            .filter(|snapshot| snapshot.id == read.snapshot_id)
            .ok_or("the snapshot no longer exists")?;
        *snapshot.last_used.lock() = io.env.clock.monotonic();
        let file = snapshot.files.get(read.file as usize).ok_or("the snapshot has no such file")?;
        let (offset, len) = (read.offset, (read.len as usize).min(CHUNK_SIZE));
        let path = snapshot.snapshot_dir.dir.join(&file.name);
        let bytes = io.run(move |disk| {
            read_exact_at(disk.open(&path, OpenMode::Read)?.as_ref(), offset, len)
        });
        bytes.await.map(Bytes::from).map_err(|error| error.to_string())
    }

    /// Returns the cached snapshot if it includes entry `min_index` and is recent enough for the
    /// log to continue from it. Otherwise builds a new one.
    async fn get_or_build(&self, min_index: u64) -> io::Result<Arc<OutgoingSnapshot>> {
        let inner = &self.inner;
        if inner.disabled.load(Ordering::SeqCst) || inner.machine.damage().is_some() {
            return Err(io::Error::other("the database of this node is damaged"));
        }
        let mut slots = inner.outgoing.lock().await;
        let first = inner.engine.state(inner.group).first;
        if let Some(snapshot) = &slots.current
            && snapshot.applied.index + 1 >= first
            && snapshot.applied.index >= min_index
        {
            return Ok(snapshot.clone());
        }
        slots.current = None;
        inner.machine.set_cached_snapshot(None)?;
        let free = (0..OUTGOING_SLOTS)
            .find(|slot| slots.in_use.get(*slot).is_none_or(|used| used.strong_count() == 0));
        let slot = free.ok_or_else(|| io::Error::other("older snapshots are still being sent"))?;
        let snapshot = Arc::new(self.build(slot).await?);
        if let Some(used) = slots.in_use.get_mut(slot) {
            *used = Arc::downgrade(&snapshot);
        }
        inner.machine.set_cached_snapshot(Some(&snapshot.applied))?;
        slots.current = Some(snapshot.clone());
        Ok(snapshot)
    }

    async fn build(&self, slot: usize) -> io::Result<OutgoingSnapshot> {
        let (inner, io) = (&self.inner, &self.inner.io);
        let (snapshot, applied) = inner.machine.create_snapshot(&format!("out-{slot}")).await?;
        let dir = snapshot.dir.clone();
        let list = move |disk: &dyn Disk| {
            let open = |path: PathBuf| {
                let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
                let file = disk.open(&path, OpenMode::Read)?;
                let size = file.len()?;
                io::Result::Ok((name, size, file))
            };
            disk.list(&dir)?.into_iter().map(open).collect::<io::Result<Vec<_>>>()
        };
        let mut files = Vec::new();
        for (name, size, file) in io.run(list).await? {
            files.push(SnapshotFile { name, size, hash: io.hash(file, size).await? });
        }
        let last_used = parking_lot::Mutex::new(io.env.clock.monotonic());
        let id = io.env.random.u128();
        Ok(OutgoingSnapshot { id, applied, files, snapshot_dir: snapshot, last_used })
    }
}
