//! Receives, verifies and installs a snapshot.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use openraft::{async_runtime::WatchReceiver, storage::Snapshot, vote::leader_id_adv::LeaderId};
use parking_lot::RwLock;

use super::{
    Copies, Copy, FileInfo, MAX_FILES, MIN_FREE,
    wire::{self, Begin, Begun, End, Ended, Part, Question},
};
use crate::{
    Applied, NodeId,
    env::{Disk, File, Open},
    raft::{Raft, SnapshotMeta, Vote, codec, machine::SnapshotData},
};

/// The subdirectory of the group's snapshot directory that holds an incoming snapshot.
pub(super) const FOLDER: &str = "in";

/// The open files of a snapshot, in the order of its file list.
pub(super) type Opened = Vec<Arc<dyn File>>;

/// A partly received snapshot.
pub(super) struct Incoming {
    pub(super) id: u128,
    pub(super) from: NodeId,
    pub(super) applied: Applied,
    pub(super) files: Vec<FileInfo>,
    pub(super) opened: Opened,
    pub(super) have: Vec<u64>,
    pub(super) touched: Duration,
}

impl Incoming {
    fn done(&self) -> (u64, u64) {
        (self.have.iter().sum(), self.files.iter().map(|file| file.size).sum())
    }
}

impl Copies {
    /// Handles a snapshot request from another member. `raft` installs the snapshot, and `next` is
    /// the first entry that is not applied locally.
    pub(crate) async fn answer(
        &self,
        raft: &RwLock<Raft>,
        next: u64,
        from: NodeId,
        question: Question,
    ) -> Result<Bytes, String> {
        match question {
            Question::Begin(begin) => {
                let term = raft.read().metrics().borrow_watched().current_term;
                begun(self, (term, next), from, begin).await
            }
            Question::Part(part) => part_here(self, from, part).await,
            Question::End(end) => ended(self, raft, from, end).await,
            Question::Fetch(fetch) => wire::to_bytes(&self.offer(fetch.at_least).await?),
            Question::Read(read) => self.read(&read).await,
        }
    }
}

fn failed(error: io::Error) -> String {
    format!("the copy cannot be kept here: {error}")
}

/// Returns a file's name during the transfer. The name is stable, so that a restarted process finds
/// the data received earlier.
fn unfinished(id: u128, number: usize) -> String {
    format!("{id:032x}.{number}")
}

async fn begun(
    copies: &Copies,
    (term, next): (u64, u64),
    from: NodeId,
    begin: Begin,
) -> Result<Bytes, String> {
    if begin.term < term {
        return Err(format!("term {} is over, it is {term}", begin.term));
    }
    copies.can_take(&begin.files, begin.schema)?;
    let applied = Applied { index: begin.index, opaque: begin.opaque };
    codec::position(Some(&applied)).map_err(|error| error.to_string())?;
    if next > begin.index {
        return wire::to_bytes(&Begun::NotNeeded);
    }
    let mut slot = copies.inner.incoming.lock().await;
    if let Some(incoming) = slot.as_mut().filter(|incoming| incoming.id == begin.copy) {
        incoming.from = from;
        return wire::to_bytes(&Begun::Have(incoming.have.clone()));
    }
    if let Some(other) = slot.take() {
        copies.end_progress(other.from, false);
    }
    let (folder, id, files) = (copies.inner.folder.join(FOLDER), begin.copy, begin.files.clone());
    let prepared = copies.inner.bulk.run(move |disk| prepare(disk, folder, id, &files)).await;
    let (opened, have) = prepared.map_err(failed)?;
    let touched = copies.inner.bulk.env.clock.monotonic();
    let (id, files) = (begin.copy, begin.files);
    let incoming = Incoming { id, from, applied, files, opened, have: have.clone(), touched };
    let (done, total) = incoming.done();
    copies.set_progress(from, false, done, total);
    *slot = Some(incoming);
    wire::to_bytes(&Begun::Have(have))
}

impl Copies {
    /// Checks that a snapshot can be installed on this node. The sender retries until it can.
    pub(super) fn can_take(&self, files: &[FileInfo], schema: u32) -> Result<(), String> {
        if files.len() > MAX_FILES || !files.iter().all(FileInfo::is_sound) {
            return Err("the copy has impossible files".into());
        }
        let known = self.inner.machine.schema.known;
        match schema > known {
            true => Err(format!(
                "the copy needs {schema} schema steps, {known} are known here until this node is updated"
            )),
            false => Ok(()),
        }
    }
}

/// Opens the files of a snapshot, and keeps any data already received for it.
pub(super) fn prepare(
    disk: &dyn Disk,
    folder: PathBuf,
    id: u128,
    files: &[FileInfo],
) -> io::Result<(Opened, Vec<u64>)> {
    disk.create_dir_all(&folder)?;
    let ours: Vec<_> = (0..files.len()).map(|n| folder.join(unfinished(id, n))).collect();
    for path in disk.list(&folder)? {
        if !ours.contains(&path) {
            disk.remove(&path)?;
        }
    }
    let (mut opened, mut have, mut missing) = (Vec::new(), Vec::new(), 0);
    for (path, info) in ours.iter().zip(files) {
        let file = disk.open(path, Open::Create)?;
        let len = file.len()?.min(info.size);
        missing += info.size - len;
        have.push(len);
        opened.push(file);
    }
    let free = disk.free_space(&folder)?;
    // Installing writes all data twice more: to the database's WAL, and from there to the database.
    let total = files.iter().fold(0, |total: u64, file| total.saturating_add(file.size));
    let needed = missing.saturating_add(total.saturating_mul(2));
    if free < needed.saturating_add(MIN_FREE) {
        let text =
            format!("a copy needs {needed} more bytes until it is installed: {free} are free");
        return Err(io::Error::new(io::ErrorKind::StorageFull, text));
    }
    Ok((opened, have))
}

async fn part_here(copies: &Copies, from: NodeId, part: Part) -> Result<Bytes, String> {
    let mut slot = copies.inner.incoming.lock().await;
    let Some(incoming) = slot.as_mut().filter(|incoming| incoming.id == part.copy) else {
        return Err("the copy is not expected here".into());
    };
    let number = part.file as usize;
    let (Some(info), Some(file), Some(have)) = (
        incoming.files.get(number),
        incoming.opened.get(number).cloned(),
        incoming.have.get_mut(number),
    ) else {
        return Err("the copy has no such file".into());
    };
    let end = part.offset.saturating_add(part.data.len() as u64);
    if part.offset > *have || end > info.size {
        return Err(format!("the part does not follow on the {have} bytes that are here"));
    }
    let write = move |_: &dyn Disk| file.write_at(&part.data, part.offset);
    copies.inner.bulk.run(write).await.map_err(failed)?;
    *have = end.max(*have);
    incoming.touched = copies.inner.bulk.env.clock.monotonic();
    let (done, total) = incoming.done();
    copies.set_progress(from, false, done, total);
    Ok(Bytes::new())
}

async fn ended(
    copies: &Copies,
    raft: &RwLock<Raft>,
    from: NodeId,
    end: End,
) -> Result<Bytes, String> {
    let mut slot = copies.inner.incoming.lock().await;
    let Some(incoming) = slot.take_if(|incoming| incoming.id == end.copy) else {
        return Err("the copy is not expected here".into());
    };
    // The lock stays held, so that no other snapshot uses the directory until this one is
    // installed.
    copies.end_progress(incoming.from, false);
    let checked = check(copies, &incoming).await;
    let folder = copies.inner.folder.join(FOLDER);
    let copy = Copy { folder, disk: copies.inner.bulk.env.disk.clone() };
    checked?;
    let meta = codec::position(Some(&incoming.applied)).map_err(|error| error.to_string())?;
    let meta = SnapshotMeta { last_log_id: meta.0, last_membership: meta.1 };
    let snapshot = Snapshot { meta, snapshot: SnapshotData::Copy(copy) };
    let vote = Vote { leader_id: LeaderId { term: end.term, node_id: from.0 }, committed: true };
    let raft = raft.read().clone();
    let installed = raft.install_full_snapshot(vote, snapshot).await;
    let answer = installed.map_err(|fatal| format!("the copy cannot be installed: {fatal}"))?;
    let Vote { leader_id, committed } = answer.vote;
    wire::to_bytes(&Ended { term: leader_id.term, node: leader_id.node_id, committed })
}

/// Checks that all files are complete, synced and match their hashes, then gives them their final
/// names.
pub(super) async fn check(copies: &Copies, incoming: &Incoming) -> Result<(), String> {
    let bulk = &copies.inner.bulk;
    for ((info, file), have) in incoming.files.iter().zip(&incoming.opened).zip(&incoming.have) {
        if *have != info.size {
            return Err(format!("{have} bytes of {} are here, not {}", info.name, info.size));
        }
        let synced = file.clone();
        bulk.run(move |_| synced.sync_data()).await.map_err(failed)?;
        if bulk.hash(file.clone(), info.size).await.map_err(failed)? != info.hash {
            return Err(format!("{} is not what was sent", info.name));
        }
    }
    let (folder, id) = (copies.inner.folder.join(FOLDER), incoming.id);
    let names: Vec<_> = incoming.files.iter().map(|file| file.name.clone()).collect();
    let rename = move |disk: &dyn Disk| {
        for (number, name) in names.iter().enumerate() {
            disk.rename(&folder.join(unfinished(id, number)), &folder.join(name))?;
        }
        disk.sync_dir(&folder)
    };
    bulk.run(rename).await.map_err(failed)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::sim::SimDisk;

    #[test]
    fn a_copy_is_taken_only_where_it_can_be_installed_too() {
        let (disk, folder) = (SimDisk::new(1), Path::new("/in").to_owned());
        let files = [FileInfo { name: "a".into(), size: 1000, hash: [0; 32] }];
        for (free, fits) in [(2999, false), (3000, true)] {
            disk.set_capacity(MIN_FREE + free);
            assert_eq!(prepare(&disk, folder.clone(), 1, &files).is_ok(), fits, "{free} free");
        }
        // Data that has already been received needs no further space.
        disk.open(&folder.join(unfinished(1, 0)), Open::Write).unwrap().set_len(600).unwrap();
        disk.set_capacity(MIN_FREE + 600 + 2400);
        assert_eq!(prepare(&disk, folder, 1, &files).unwrap().1, [600]);
    }
}
