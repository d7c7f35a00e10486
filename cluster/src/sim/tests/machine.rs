//! A state machine on the simulated disk with the durability of SQLite in WAL mode: the journal is
//! not synced, and a checkpoint is.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{
    AppliedPosition, Command, MachineError, SnapshotJob, StateMachine,
    env::{Disk, File, OpenMode},
    sim::SimDisk,
};

/// The state in a checkpoint, which the journal extends.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct JournalContent {
    generation: u64,
    pub applied: Option<AppliedPosition>,
    pub entries: Vec<(u64, Vec<u8>)>,
}

#[derive(Serialize, Deserialize)]
struct Batch {
    applied: AppliedPosition,
    entries: Vec<(u64, Vec<u8>)>,
}

pub(super) struct Journal {
    disk: SimDisk,
    dir: PathBuf,
    pub content: JournalContent,
    file: Arc<dyn File>,
    tail: u64,
}

fn encode_checked<T: Serialize>(value: &T) -> Vec<u8> {
    let body = postcard::to_vec(value).unwrap();
    let mut bytes = (body.len() as u32).to_le_bytes().to_vec();
    bytes.extend(crc32fast::hash(&body).to_le_bytes());
    bytes.extend(body);
    bytes
}

fn decode_checked<T: for<'a> Deserialize<'a>>(bytes: &[u8]) -> Option<(T, usize)> {
    let len = u32::from_le_bytes(bytes.get(..4)?.try_into().ok()?) as usize;
    let crc = u32::from_le_bytes(bytes.get(4..8)?.try_into().ok()?);
    let body = bytes.get(8..8 + len)?;
    if len == 0 || crc32fast::hash(body) != crc {
        return None;
    }
    Some((postcard::from_bytes(body).ok()?, 8 + len))
}

fn read(file: &Arc<dyn File>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.len()? as usize];
    file.read_at(&mut bytes, 0)?;
    Ok(bytes)
}

impl Journal {
    pub(super) fn open(disk: &SimDisk, dir: &Path) -> io::Result<Self> {
        disk.create_dir_all(dir)?;
        let mut content = match disk.open(&dir.join("state"), OpenMode::Read) {
            Ok(file) => {
                decode_checked(&read(&file)?).map(|(content, _)| content).unwrap_or_default()
            }
            Err(_) => JournalContent::default(),
        };
        let file = disk.open(&journal(dir, content.generation), OpenMode::Create)?;
        let bytes = read(&file)?;
        let mut tail = 0;
        while let Some((batch, size)) = decode_checked::<Batch>(&bytes[tail..]) {
            content.applied = Some(batch.applied);
            content.entries.extend(batch.entries);
            tail += size;
        }
        file.set_len(tail as u64)?;
        let (disk, dir) = (disk.clone(), dir.to_owned());
        Ok(Self { disk, dir, content, file, tail: tail as u64 })
    }
}

fn journal(dir: &Path, generation: u64) -> PathBuf {
    dir.join(format!("journal-{generation}"))
}

impl StateMachine for Journal {
    fn applied(&mut self) -> Result<Option<AppliedPosition>, MachineError> {
        Ok(self.content.applied.clone())
    }

    fn apply(
        &mut self,
        batch: &[Command],
        applied: &AppliedPosition,
    ) -> Result<Vec<Bytes>, MachineError> {
        let entries: Vec<_> = batch.iter().map(|c| (c.index, c.data.to_vec())).collect();
        let bytes = encode_checked(&Batch { applied: applied.clone(), entries: entries.clone() });
        self.file.write_at(&bytes, self.tail)?;
        self.tail += bytes.len() as u64;
        self.content.applied = Some(applied.clone());
        self.content.entries.extend(entries);
        Ok(batch.iter().map(|command| command.data.clone()).collect())
    }

    fn checkpoint(&mut self) -> Result<(), MachineError> {
        self.write_checkpoint()?;
        Ok(())
    }

    fn snapshot(&mut self, into: &Path) -> Result<SnapshotJob, MachineError> {
        let (disk, into, content) =
            (self.disk.clone(), into.to_owned(), encode_checked(&self.content));
        Ok(Box::new(move || {
            let file = disk.open(&into.join("state"), OpenMode::Create)?;
            file.set_len(0)?;
            file.write_at(&content, 0)?;
            file.sync_data()?;
            disk.sync_dir(&into)?;
            Ok(())
        }))
    }

    fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        let bytes = read(&self.disk.open(&from.join("state"), OpenMode::Read)?)?;
        let Some((content, _)) = decode_checked::<JournalContent>(&bytes) else {
            return Err(MachineError::Corrupt("the copy cannot be read".into()));
        };
        let generation = self.content.generation;
        self.content = JournalContent { generation, ..content };
        self.write_checkpoint()?;
        Ok(())
    }
}

impl Journal {
    /// Durably replaces the checkpoint with the current content.
    fn write_checkpoint(&mut self) -> io::Result<()> {
        let old = journal(&self.dir, self.content.generation);
        self.content.generation += 1;
        let new = self.dir.join("state.new");
        let file = self.disk.open(&new, OpenMode::Create)?;
        file.set_len(0)?;
        file.write_at(&encode_checked(&self.content), 0)?;
        file.sync_data()?;
        let next = journal(&self.dir, self.content.generation);
        self.file = self.disk.open(&next, OpenMode::Create)?;
        self.file.set_len(0)?;
        self.tail = 0;
        self.disk.rename(&new, &self.dir.join("state"))?;
        self.disk.sync_dir(&self.dir)?;
        self.disk.remove(&old)
    }
}
