//! The writer thread of the body log.

use std::{
    collections::HashSet,
    io,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use posthouse_cluster::{Timestamp, env::OpenMode, failpoint};
use tokio::sync::{mpsc, oneshot};

use super::{
    BodyLogError, Location, LogFile, Shared, file_path,
    record::{HEADER_LEN, LEGACY_MARKER, RecordHeader, padding},
};
use crate::{BodyHash, FAIL_POINTS};

/// The number of bytes at which a batch is closed and synced.
const MAX_BATCH_BYTES: usize = 64 << 20;
/// The maximum number of bodies written per sync.
const MAX_BATCH_BODIES: usize = 1024;

/// A body to be written.
pub(super) struct WriteJob {
    pub hash: BodyHash,
    pub body: Bytes,
    pub staged: Timestamp,
    pub done: Option<oneshot::Sender<Result<(), BodyLogError>>>,
}

/// The channel to the writer. The writer exits when the last sender is dropped.
pub(super) type WriteQueue = mpsc::UnboundedSender<WriteJob>;

pub(super) fn start(shared: Arc<Shared>) -> io::Result<WriteQueue> {
    let (queue, jobs) = mpsc::unbounded_channel();
    let spawner = shared.env.spawner.clone();
    spawner.worker("body-log", Box::pin(run(shared, jobs)))?;
    Ok(queue)
}

async fn run(shared: Arc<Shared>, mut jobs: mpsc::UnboundedReceiver<WriteJob>) {
    while let Some(first) = jobs.recv().await {
        let mut bytes = first.body.len();
        let mut batch = vec![first];
        while bytes < MAX_BATCH_BYTES && batch.len() < MAX_BATCH_BODIES {
            let Ok(job) = jobs.try_recv() else { break };
            bytes += job.body.len();
            batch.push(job);
        }
        let result = write(&shared, &batch);
        for done in batch.into_iter().filter_map(|job| job.done) {
            // The caller may have stopped waiting.
            let _ = done.send(result.clone());
        }
    }
}

/// Writes and syncs a batch. Either all of its bodies are added to the index or none.
fn write(shared: &Shared, batch: &[WriteJob]) -> Result<(), BodyLogError> {
    if shared.failed.load(Ordering::SeqCst) {
        return Err(BodyLogError::Storage("an earlier sync failed; restart the node".into()));
    }
    let (number, file) = current_file(shared)?;
    let mut end = file.length;
    let mut seen = HashSet::new();
    let mut written = Vec::with_capacity(batch.len());
    for job in batch {
        if !seen.insert(job.hash) || is_stored(shared, &job.hash) {
            continue;
        }
        let header = RecordHeader::new(&job.body, job.hash, job.staged, file.length);
        if let Err(error) = append(&file, end, &header, &job.body) {
            // The disk is probably full. Restore the previous length so that the next batch can
            // succeed.
            let cut = file.handle.set_len(file.length);
            cut.inspect_err(|error| shared.fail(error))?;
            return Err(error.into());
        }
        let length = header.length;
        written.push((job.hash, Location { file: number, offset: end, length, damaged: false }));
        end += header.record_len();
    }
    failpoint::hit(FAIL_POINTS[0]);
    if !written.is_empty() {
        file.handle.sync_data().inspect_err(|error| shared.fail(error))?;
    }
    failpoint::hit(FAIL_POINTS[1]);
    let mut index = shared.index.write();
    index.bodies.extend(written);
    if let Some(file) = index.files.get_mut(&number) {
        file.length = end;
    }
    Ok(())
}

fn is_stored(shared: &Shared, hash: &BodyHash) -> bool {
    shared.index.read().bodies.get(hash).is_some_and(|location| !location.damaged)
}

fn append(file: &LogFile, at: u64, header: &RecordHeader, body: &[u8]) -> io::Result<()> {
    let mut record = Vec::with_capacity(header.record_len() as usize);
    record.extend_from_slice(&header.encode(&file.marker));
    record.extend_from_slice(body);
    record.resize(HEADER_LEN + body.len() + padding(body.len()), 0);
    file.handle.write_at(&record, at)
}

/// Returns the file to append to, and creates a new one if the last is full.
fn current_file(shared: &Shared) -> Result<(u32, LogFile), BodyLogError> {
    let size = shared.file_size.load(Ordering::Relaxed);
    let last = shared.index.read().files.last_key_value().map(|(n, file)| (*n, file.clone()));
    let number = match last {
        Some((number, file)) if file.length < size && file.marker != LEGACY_MARKER => {
            return Ok((number, file));
        }
        Some((number, _)) => number + 1,
        None => 1,
    };
    let path = file_path(&shared.folder, number);
    let handle = shared.env.disk.open(&path, OpenMode::Create)?;
    handle.set_len(0)?;
    handle.sync_data().inspect_err(|error| shared.fail(error))?;
    shared.env.disk.sync_dir(&shared.folder).inspect_err(|error| shared.fail(error))?;
    let file = LogFile { handle, path, marker: shared.secret.tag(u64::from(number)), length: 0 };
    shared.index.write().files.insert(number, file.clone());
    Ok((number, file))
}
