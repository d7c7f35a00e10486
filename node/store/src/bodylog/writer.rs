//! Appending to the body log, and the thread that batches the writes of concurrent callers.

use std::{
    collections::HashSet,
    io,
    sync::{Arc, atomic::Ordering},
};

use bytes::Bytes;
use posthouse_cluster::{Timestamp, env::OpenMode, failpoint};
use tokio::sync::{mpsc, oneshot};

use super::{
    BodyLogError, Location, LogFile, Shared,
    load::{FileFormat, file_path},
    record::{RecordHeader, padding},
};
use crate::{BodyHash, FAIL_POINTS, compression};

/// The number of bytes at which a batch is closed and synced.
const MAX_BATCH_BYTES: usize = 64 << 20;
/// The maximum number of bodies written per sync.
const MAX_BATCH_BODIES: usize = 1024;

/// A body to be written.
pub(super) struct NewRecord {
    pub hash: BodyHash,
    pub body: Bytes,
    pub staged: Timestamp,
    /// The file out of which compaction moves the body. A copy there does not count as stored.
    pub moved_from: Option<u32>,
}

/// A record with the channel for its result.
pub(super) type WriteJob = (NewRecord, oneshot::Sender<Result<(), BodyLogError>>);

/// The channel to the writer. The writer exits when the last sender is dropped.
pub(super) type WriteQueue = mpsc::UnboundedSender<WriteJob>;

pub(super) fn start(shared: Arc<Shared>) -> io::Result<WriteQueue> {
    let (queue, jobs) = mpsc::unbounded_channel();
    let spawner = shared.env.spawner.clone();
    spawner.worker("body-log", Box::pin(run(shared, jobs)))?;
    Ok(queue)
}

async fn run(shared: Arc<Shared>, mut jobs: mpsc::UnboundedReceiver<WriteJob>) {
    while let Some((first, done)) = jobs.recv().await {
        let mut bytes = first.body.len();
        let (mut batch, mut callers) = (vec![first], vec![done]);
        while bytes < MAX_BATCH_BYTES && batch.len() < MAX_BATCH_BODIES {
            let Ok((record, done)) = jobs.try_recv() else { break };
            bytes += record.body.len();
            batch.push(record);
            callers.push(done);
        }
        let result = write(&shared, batch);
        for done in callers {
            // The caller may have stopped waiting.
            let _ = done.send(result.clone());
        }
    }
}

/// Encodes, writes and syncs a batch. Either all of its bodies are added to the index or none.
pub(super) fn write(shared: &Shared, mut batch: Vec<NewRecord>) -> Result<(), BodyLogError> {
    let mut seen = HashSet::new();
    batch.retain(|record| seen.insert(record.hash) && !is_stored(shared, record));
    if batch.is_empty() {
        return Ok(());
    }
    for record in &mut batch {
        record.body = compression::compress(&record.body)?.into();
    }
    let _guard = shared.append_lock.lock();
    let (number, file) = current_file(shared)?;
    let (mut bytes, mut written) = (Vec::new(), Vec::with_capacity(batch.len()));
    for NewRecord { hash, body, staged, .. } in batch {
        let header = RecordHeader::new(&body, hash, staged, file.length);
        let (offset, length) = (file.length + bytes.len() as u64, header.length);
        written.push((hash, Location { file: number, offset, length, damaged: false }));
        bytes.reserve(header.record_len() as usize);
        bytes.extend_from_slice(&header.encode(&file.marker));
        bytes.extend_from_slice(&body);
        bytes.resize(bytes.len() + padding(body.len()), 0);
    }
    if let Err(error) = file.handle.write_at(&bytes, file.length) {
        // The disk is probably full. Restore the previous length so that the next batch can succeed.
        file.handle.set_len(file.length).inspect_err(|error| shared.fail(error))?;
        return Err(error.into());
    }
    failpoint::hit(FAIL_POINTS[0]);
    file.handle.sync_data().inspect_err(|error| shared.fail(error))?;
    failpoint::hit(FAIL_POINTS[1]);
    let mut index = shared.index.write();
    index.bodies.extend(written);
    if let Some(file) = index.files.get_mut(&number) {
        file.length += bytes.len() as u64;
    }
    Ok(())
}

/// Ensures that nothing more is appended to the file with this number.
pub(super) fn seal(shared: &Shared, number: u32) -> Result<(), BodyLogError> {
    let _guard = shared.append_lock.lock();
    if last_file(shared)?.is_some_and(|(last, _)| last == number) {
        create_file(shared, number + 1)?;
    }
    Ok(())
}

fn is_stored(shared: &Shared, record: &NewRecord) -> bool {
    let is_kept = |at: &Location| !at.damaged && Some(at.file) != record.moved_from;
    shared.index.read().bodies.get(&record.hash).is_some_and(is_kept)
}

/// Returns the last file, unless the log no longer accepts writes.
fn last_file(shared: &Shared) -> Result<Option<(u32, LogFile)>, BodyLogError> {
    if shared.failure.borrow().is_some() {
        return Err(BodyLogError::Storage("an earlier sync failed; restart the node".into()));
    }
    Ok(shared.index.read().files.last_key_value().map(|(number, file)| (*number, file.clone())))
}

/// Returns the file to append to, and creates a new one if the last is full or has an old format.
fn current_file(shared: &Shared) -> Result<(u32, LogFile), BodyLogError> {
    let size = shared.file_size.load(Ordering::Relaxed);
    let number = match last_file(shared)? {
        Some((number, file)) if file.length < size && file.format == FileFormat::Compressed => {
            return Ok((number, file));
        }
        Some((number, _)) => number + 1,
        None => 1,
    };
    Ok((number, create_file(shared, number)?))
}

fn create_file(shared: &Shared, number: u32) -> Result<LogFile, BodyLogError> {
    let format = FileFormat::Compressed;
    let path = file_path(&shared.folder, number, format);
    let handle = shared.env.disk.open(&path, OpenMode::Create)?;
    // From here on a failure is fatal. The file may survive a crash, and a torn tail of its
    // predecessor would then count as corruption.
    let created = handle.set_len(0).and_then(|()| handle.sync_data());
    created
        .and_then(|()| shared.env.disk.sync_dir(&shared.folder))
        .inspect_err(|error| shared.fail(error))?;
    let marker = shared.secret.tag(u64::from(number));
    let file = LogFile { handle, path: path.into(), format, marker, length: 0, has_gaps: false };
    shared.index.write().files.insert(number, file.clone());
    Ok(file)
}
